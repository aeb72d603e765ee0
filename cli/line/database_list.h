// database_list: the file of --databases. Its lines are NAME=URL, as env_line.h reads them. A URL may refer to
// variables (expansion.h). Reports use the names, so they never show a URL.
#pragma once
#include "common/base/error.h"

constexpr int DATABASES_MOST = 256;
constexpr int DATABASE_NAME_MOST = 63;

struct database_list {
    struct listed_database {
        char name[DATABASE_NAME_MOST + 1];
        char *url; // owned
    } items[DATABASES_MOST];
    int count;
};

// The list must be zeroed. Close it also after a failure, which is ERROR_USAGE and names the line.
[[nodiscard]] bool database_list_read(struct database_list *list, const char *path, struct error *ret_error);
void database_list_close(struct database_list *list);
