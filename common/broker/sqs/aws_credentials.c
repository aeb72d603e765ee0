#include "common/broker/sqs/aws_credentials.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/memory.h"
#include "common/base/text_file.h"
#include "common/broker/sqs/aws_hosts.h"
#include "common/broker/sqs/aws_link.h"
#include <ctype.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

constexpr int EARLY_S = 15 * 60;
constexpr int RETRY_S = 30;   // after a failed renewal, while the old keys serve
constexpr int REST_MS = 1000; // after any failed renewal, so that the threads that waited do not each repeat it
constexpr int REQUEST_MS = 5000;
constexpr int TOKEN_MOST_BYTES = 20000;

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct {
    struct aws_keys keys;
    int64_t renew_s, expires_s;
    uint64_t rest_until_ms;
    struct error error; // of the last renewal
} own;

// A request for keys.
struct question {
    struct http_target endpoint;
    struct buffer token, headers, form;
};

// Takes the keys if they are whole. A secret store often leaves a line's end on a variable.
static bool keep(char *id, char *secret, char *token) {
    char *const parts[] = {id, secret, token};
    for (size_t i = 0; i < 3; i++) {
        if (parts[i]) {
            size_t blanks = strspn(parts[i], " \t\r\n"), length = strcspn(parts[i] + blanks, " \t\r\n");
            memmove(parts[i], parts[i] + blanks, length);
            parts[i][length] = '\0';
        }
    }
    bool is_whole = id && *id && secret && *secret;
    if (is_whole) {
        aws_keys_set(&own.keys, id, secret, token && *token ? token : nullptr);
    }
    aws_keys_set(&(struct aws_keys){id, secret, token}, nullptr, nullptr, nullptr);
    return is_whole;
}

// ---- the sources. The platform replaces a token's file, so it is read for each request.

[[nodiscard]] static bool read_variables(struct error *ret_error) {
    if (!keep(memory_copy_text(aws_variable("AWS_ACCESS_KEY_ID")),
              memory_copy_text(aws_variable("AWS_SECRET_ACCESS_KEY")),
              memory_copy_text(aws_variable("AWS_SESSION_TOKEN")))) {
        return error_set(ret_error, ERROR_USAGE, "AWS_ACCESS_KEY_ID needs AWS_SECRET_ACCESS_KEY");
    }
    own.renew_s = own.expires_s = INT64_MAX;
    return true;
}

static void write_parameter(struct buffer *form, const char *name, const char *value) {
    buffer_format(form, "&%s=", name);
    for (const char *at = value; *at; at++) {
        buffer_format(form, isalnum((unsigned char)*at) ? "%c" : "%%%02X", (unsigned char)*at);
    }
}

[[nodiscard]] static bool prepare_web_identity(struct question *question, const char *file, const char *region,
                                               struct error *ret_error) {
    const char *role = aws_variable("AWS_ROLE_ARN"), *session = aws_variable("AWS_ROLE_SESSION_NAME");
    if (!role) {
        return error_set(ret_error, ERROR_USAGE, "AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN");
    }
    if (!text_file_read_line(file, TOKEN_MOST_BYTES, &question->token, ret_error)) {
        return error_wrap(ret_error, "AWS_WEB_IDENTITY_TOKEN_FILE");
    }
    buffer_text(&question->headers, "content-type: application/x-www-form-urlencoded\r\n");
    buffer_text(&question->form, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15");
    write_parameter(&question->form, "RoleArn", role);
    write_parameter(&question->form, "RoleSessionName", session ? session : "rowbell");
    write_parameter(&question->form, "WebIdentityToken", buffer_cstr(&question->token));
    return aws_hosts_sts(region, &question->endpoint, ret_error);
}

[[nodiscard]] static bool prepare_container(struct question *question, struct error *ret_error) {
    const char *file = aws_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    if (file && !text_file_read_line(file, TOKEN_MOST_BYTES, &question->token, ret_error)) {
        return error_wrap(ret_error, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    }
    const char *token = file ? question->token.bytes : aws_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN");
    if (token) {
        buffer_format(&question->headers, "authorization: %.*s\r\n", (int)strcspn(token, "\r\n"), token);
    }
    return aws_hosts_container(&question->endpoint, ret_error);
}

// ---- renewing

// The address comes from the environment, so it has a policy of its own: --allow-egress would open it to webhooks.
// A subscription's certificates do not apply.
[[nodiscard]] static bool ask(const struct question *question, const struct broker_target *asker, struct aws_link *link,
                              struct error *ret_error) {
    const char *ranges[] = {AWS_CONTAINER_ADDRESSES, "10.0.0.0/8", "100.64.0.0/10", "172.16.0.0/12", "192.168.0.0/16"};
    const struct http_target *endpoint = &question->endpoint;
    struct egress_policy egress;
    (void)egress_policy_init(&egress, &(struct config_list){ranges, sizeof ranges / sizeof *ranges}, nullptr);
    struct broker_target source = {.url = {.kind = BROKER_SQS, .tls = endpoint->secure, .host_count = 1},
                                   .egress = &egress,
                                   .authorities = asker->values.ca ? (struct buffer){0} : asker->authorities};
    memcpy(source.url.hosts[0].name, endpoint->host, sizeof endpoint->host);
    memcpy(source.url.hosts[0].port, endpoint->port, sizeof endpoint->port);
    struct broker_batch batch = {.target = &source, .title = "their source", .deadline_ms = clock_ms() + REQUEST_MS};
    bool ok = aws_link_send(link, &batch, endpoint, buffer_cstr(&question->headers),
                            question->form.bytes ? &question->form : nullptr) &&
              aws_link_receive(link, &batch);
    egress_policy_close(&egress);
    if (!ok && batch.fault.class == CLASS_EGRESS_DENIED) {
        return error_set(ret_error, ERROR_USAGE, "%s has a reserved address, which is never asked", endpoint->host);
    }
    return ok || error_set(ret_error, ERROR_CONNECT, "%s", batch.fault.text);
}

// The form is 2026-11-29T20:00:05.123Z, with or without the fraction. Returns 0 if the answer has none.
static int64_t read_expiry_s(const struct aws_link *link) {
    char *text = aws_link_field(link, "Expiration", "Expiration");
    struct tm parts = {0}, zone = {0};
    const char *rest = text ? strptime(text, "%Y-%m-%dT%T", &parts) : nullptr;
    if (rest) {
        rest += strspn(rest, ".0123456789");
    }
    bool ok = rest && (*rest == '\0' || strptime(rest, "%z", &zone));
    free(text);
    return ok ? timegm(&parts) - zone.tm_gmtoff : 0;
}

// The error quotes only the answer's code, because its message could repeat the token.
[[nodiscard]] static bool read_answer(const struct aws_link *link, const char *source, int64_t now_s,
                                      struct error *ret_error) {
    int64_t expires_s = read_expiry_s(link);
    if (link->answer.status == 200 && expires_s > now_s &&
        keep(aws_link_field(link, "AccessKeyId", "AccessKeyId"),
             aws_link_field(link, "SecretAccessKey", "SecretAccessKey"),
             aws_link_field(link, "Token", "SessionToken"))) {
        own.expires_s = expires_s;
        own.renew_s = expires_s - MIN(EARLY_S, (expires_s - now_s) / 2);
        return true;
    }
    char *code = aws_link_field(link, "code", "Code");
    error_set(ret_error, ERROR_PROTOCOL, "their source at %s answers %d %.80s", source, link->answer.status,
              code ? code : "without keys that are still valid");
    free(code);
    return false;
}

[[nodiscard]] static bool renew(const struct broker_target *asker, const char *region, int64_t now_s,
                                struct error *ret_error) {
    if (aws_variable("AWS_ACCESS_KEY_ID")) {
        return read_variables(ret_error);
    }
    const char *identity = aws_variable("AWS_WEB_IDENTITY_TOKEN_FILE");
    struct question question = {0};
    struct aws_link link = {0};
    bool ok = identity ? prepare_web_identity(&question, identity, region, ret_error)
                       : prepare_container(&question, ret_error);
    ok = ok && ask(&question, asker, &link, ret_error) &&
         read_answer(&link, question.endpoint.authority, now_s, ret_error);
    aws_link_close(&link);
    buffer_free(&question.token);
    buffer_free(&question.headers);
    buffer_free(&question.form);
    return ok;
}

bool aws_credentials_get(struct broker_batch *batch, const char *region, int64_t now_s, struct aws_keys *ret_keys) {
    pthread_mutex_lock(&mutex);
    if (now_s >= own.renew_s && clock_ms() >= own.rest_until_ms && !renew(batch->target, region, now_s, &own.error)) {
        own.renew_s = MIN(now_s + RETRY_S, own.expires_s);
        own.rest_until_ms = clock_ms() + REST_MS;
        if (now_s < own.expires_s) { // no attempt fails yet, so nothing else would tell
            log_warn("credentials_not_renewed", LOG_TEXT("error", own.error.text),
                     LOG_INT("expires_in_s", own.expires_s - now_s));
        }
    }
    bool ok = now_s < own.expires_s;
    if (ok) {
        aws_keys_set(ret_keys, own.keys.id, own.keys.secret, own.keys.token);
    } else {
        broker_fault_set(&batch->fault, CLASS_CONNECT, "no credentials for SQS: %s", own.error.text);
    }
    pthread_mutex_unlock(&mutex);
    return ok;
}

void aws_credentials_doubt(void) {
    pthread_mutex_lock(&mutex);
    own.renew_s = 0;
    pthread_mutex_unlock(&mutex);
}
