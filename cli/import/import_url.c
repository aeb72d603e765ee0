#include "cli/import/import_url.h"
#include "common/base/base64.h"
#include "common/base/buffer.h"
#include "common/base/percent.h"
#include <ctype.h>
#include <string.h>

// RFC 7617. Beside a header Authorization, some libraries send the login, and others the header.
static void add_login(json_object *line, const char *login, size_t length) {
    struct buffer pair = {0}, value = {0};
    buffer_append(&pair, login, length);
    // A % that begins no escape stands for itself, as in the WHATWG URL Standard.
    (void)percent_decode(pair.bytes, &pair.length);
    buffer_text(&pair, memchr(login, ':', length) ? "" : ":");
    buffer_text(&value, "Basic ");
    base64_encode(&value, pair.bytes, pair.length);

    const char *given = import_line_header(line, "Authorization");
    if (!given) {
        import_line_add_header(line, "Authorization", value.bytes);
    } else if (strcmp(given, value.bytes) != 0) {
        import_line_refuse(line, "the URL has a login, and the header Authorization has another: keep the one that "
                                 "your sender sends");
    }
    buffer_free(&pair);
    buffer_free(&value);
}

void import_url_tidy(json_object *line) {
    const char *url = import_line_text(line, "url"), *scheme_end = url ? strstr(url, "://") : nullptr;
    if (!scheme_end) {
        return;
    }
    const char *authority = scheme_end + strlen("://"), *resource = authority + strcspn(authority, "/?#\\");
    const char *at_sign = memrchr(authority, '@', (size_t)(resource - authority));
    const char *host = at_sign ? at_sign + 1 : authority;
    if (*resource == '#' && strchr(resource, '@')) { // a part of the login would become the host
        import_line_refuse(line, "url: write a # in a login as %%23");
    } else if (at_sign && at_sign > authority) {
        add_login(line, authority, (size_t)(at_sign - authority));
    }

    struct buffer tidy = {0};
    buffer_append(&tidy, url, (size_t)(authority - url));
    buffer_append(&tidy, host, (size_t)(resource - host));
    for (const char *at = resource; *at && *at != '#'; at++) {
        if (*at == ' ' || !isascii((unsigned char)*at)) {
            buffer_format(&tidy, "%%%02X", (unsigned char)*at);
        } else {
            buffer_char(&tidy, *at);
        }
    }
    json_object_object_add(line, "url", json_object_new_string(tidy.bytes));
    buffer_free(&tidy);
}
