// search_list: the names under which a host is looked for in the DNS, by the rules of resolv.conf(5).
#pragma once
#include <stddef.h>

constexpr int SEARCH_DOMAINS_MOST = 32;
constexpr int SEARCH_NAME_BYTES = 256;

struct search_list {
    char domains[SEARCH_DOMAINS_MOST][SEARCH_NAME_BYTES]; // without a final dot; "" is the root
    size_t count;
    long ndots; // a host with so many dots is first tried as it is
};

// Reads the file, LOCALDOMAIN and RES_OPTIONS. If they name no domain, that of this machine's name is searched.
void search_list_read(struct search_list *ret_list, const char *path);
// Writes the name for a turn, counted from 0, with a final dot. False: no name is left.
bool search_list_name(const struct search_list *list, const char *host, size_t turn, char ret_name[SEARCH_NAME_BYTES]);
