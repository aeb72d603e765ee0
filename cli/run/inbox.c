#include "cli/run/inbox.h"
#include "cli/line/arguments.h"
#include "cli/line/connect.h"
#include "cli/line/output.h"
#include "cli/line/parameters.h"
#include "cli/line/patterns.h"
#include "cli/sql.h"
#include "common/http/http_server.h"
#include "common/rules/names.h"
#include "common/webhook/webhook_signature.h"
#include <openssl/crypto.h>
#include <stdlib.h>
#include <string.h>

static const char subscription[] = DEV_INBOX;

static bool is_signed(const struct inbox *inbox, const struct http_request *request) {
    const char *id = http_request_header(request, "webhook-id");
    const char *timestamp = http_request_header(request, "webhook-timestamp");
    const char *signature = http_request_header(request, "webhook-signature");
    if (!inbox->signer || !id || !timestamp || !signature || request->body_length == 0) {
        return false;
    }
    struct buffer expected = {0};
    webhook_signer_sign(inbox->signer, id, strtoll(timestamp, nullptr, 10), request->body, request->body_length,
                        &expected);
    bool same = strlen(signature) == expected.length && CRYPTO_memcmp(signature, expected.bytes, expected.length) == 0;
    buffer_free(&expected);
    return same;
}

static void handle(void *arg, struct http_exchange *exchange, const struct http_request *request) {
    bool verified = is_signed(arg, request);
    if (verified) {
        struct buffer body = {0};
        buffer_append(&body, request->body, request->body_length);
        fputs("inbox: signature verified: ", stdout);
        output_text(buffer_cstr(&body));
        putchar('\n');
        buffer_free(&body);
    } else {
        puts("inbox: refused a request without a valid signature");
    }
    fflush(stdout);
    http_exchange_respond(exchange, verified ? 200 : 401, nullptr, nullptr, "", 0);
}

[[nodiscard]] static bool unsubscribe(struct cli *cli, struct error *ret_error) {
    return cli_query(cli, &sql_subscription_remove, DB_VALUES(subscription), nullptr, ret_error);
}

bool inbox_init(struct inbox *inbox, uv_loop_t *loop, struct cli *cli, struct error *ret_error) {
    struct http_server_options options = {.listen = "127.0.0.1:0", .arg = inbox, .handle = handle};
    inbox->server = http_server_new(loop, &options, ret_error);
    if (!inbox->server) {
        return false;
    }
    char url[64];
    snprintf(url, sizeof url, "http://%s/", http_server_address(inbox->server));
    struct buffer array = {0}, list = {0};
    const char *types = patterns_array(cli, "inbox", &array);
    PGresult *added = nullptr;
    // A run that was killed has left its subscription behind.
    bool ok = unsubscribe(cli, ret_error) &&
              cli_query(cli, &sql_inbox_add, DB_VALUES(subscription, url, types), &added, ret_error);
    buffer_free(&array);
    if (!ok) {
        return error_wrap(ret_error, "--inbox");
    }
    const char *secret = PQgetvalue(added, 0, 0);
    inbox->signer = webhook_signer_new("standard", &secret, 1, ret_error);
    PQclear(added);
    printf("inbox: subscription %s sends %s to %s\n", subscription, parameter_list(cli, "inbox", &list), url);
    buffer_free(&list);
    return inbox->signer != nullptr;
}

void inbox_close(struct inbox *inbox, struct cli *cli) {
    struct error error;
    if (inbox->signer && (!cli_connect(cli, CONNECT_FOR_WORK, &error) || !unsubscribe(cli, &error))) {
        fprintf(stderr, "rowbell: %s\nrowbell: run this later: rowbell subscription remove %s\n", error.text,
                subscription);
    }
    http_server_close(inbox->server, nullptr, nullptr);
    webhook_signer_free(inbox->signer);
    *inbox = (struct inbox){0};
}
