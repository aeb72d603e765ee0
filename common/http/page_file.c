#include "common/http/page_file.h"
#include <string.h>

const struct embedded_file *page_file_find(const struct embedded_file *files, size_t count, const char *path) {
    const char *name = strcmp(path, "/") == 0 ? "index.html" : path + 1;
    for (size_t i = 0; path[0] == '/' && i < count; i++) {
        if (strcmp(files[i].name, name) == 0) {
            return &files[i];
        }
    }
    return nullptr;
}

const char *page_file_type(const struct embedded_file *file) {
    static const struct {
        const char *extension, *type;
    } types[] = {
        {".html", "text/html; charset=utf-8"},
        {".css", "text/css; charset=utf-8"},
        {".js", "text/javascript; charset=utf-8"},
        {".json", "application/json"},
    };
    const char *extension = strrchr(file->name, '.');
    for (size_t i = 0; extension && i < sizeof types / sizeof *types; i++) {
        if (strcmp(types[i].extension, extension) == 0) {
            return types[i].type;
        }
    }
    return "application/octet-stream";
}
