#include "common/net/search_list.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char blanks[] = " \t\r\n";

// Replaces the domains by the words of the text, if there is one.
static void domains_read(struct search_list *list, const char *text) {
    if (!text) {
        return;
    }
    list->count = 0;
    for (text += strspn(text, blanks); *text && list->count < SEARCH_DOMAINS_MOST; text += strspn(text, blanks)) {
        int length = (int)strcspn(text, blanks);
        snprintf(list->domains[list->count++], SEARCH_NAME_BYTES, "%.*s", length - (text[length - 1] == '.'), text);
        text += length;
    }
}

// Takes the last ndots of the text, if there is one.
static void options_read(struct search_list *list, const char *text) {
    while (text && (text = strstr(text, "ndots:"))) {
        text += strlen("ndots:");
        list->ndots = strtol(text, nullptr, 10);
    }
}

// The rest of a line that begins with the keyword, or NULL.
static const char *value_of(const char *line, const char *keyword) {
    size_t length = strlen(keyword);
    return strcspn(line, blanks) == length && strncmp(line, keyword, length) == 0 ? line + length : nullptr;
}

void search_list_read(struct search_list *ret_list, const char *path) {
    *ret_list = (struct search_list){.ndots = 1};
    char line[4096] = "";
    const char *dot = gethostname(line, SEARCH_NAME_BYTES) == 0 ? strchr(line, '.') : nullptr;
    domains_read(ret_list, dot ? dot + 1 : nullptr);
    FILE *file = fopen(path, "re");
    if (file) {
        while (fgets(line, sizeof line, file)) {
            line[strcspn(line, "#;")] = '\0';
            domains_read(ret_list, value_of(line, "domain"));
            domains_read(ret_list, value_of(line, "search"));
            options_read(ret_list, value_of(line, "options"));
        }
        fclose(file);
    }
    domains_read(ret_list, getenv("LOCALDOMAIN"));
    options_read(ret_list, getenv("RES_OPTIONS"));
}

bool search_list_name(const struct search_list *list, const char *host, size_t turn, char ret_name[SEARCH_NAME_BYTES]) {
    long dots = 0;
    bool absolute = false;
    for (const char *at = host; *at; at++) {
        absolute = *at == '.';
        dots += absolute;
    }
    size_t count = absolute ? 0 : list->count, plain_place = dots >= list->ndots ? 0 : count;
    for (size_t i = 0; i <= count; i++) {
        const char *domain = i == plain_place ? "" : list->domains[i - (i > plain_place)];
        int length =
            snprintf(ret_name, SEARCH_NAME_BYTES, "%s%s%s%s", host, absolute ? "" : ".", domain, *domain ? "." : "");
        if ((i == plain_place || length < SEARCH_NAME_BYTES - 1) && turn-- == 0) { // a longer name cannot exist
            return true;
        }
    }
    return false;
}
