#include "common/broker/sqs/sqs_answer.h"
#include "common/base/json_read.h"
#include <stdlib.h>
#include <string.h>

// The first row counts whose texts are parts of the error's code and message. JSON and XML spell some codes
// differently.
static const struct {
    const char *code, *message;
    enum sqs_blame blame;
} errors[] = {
    {"InvalidMessageContents", "", SQS_BLAME_MESSAGE},
    {"BatchRequestTooLong", "", SQS_BLAME_MESSAGE},
    {"InvalidParameterValue", "must be shorter", SQS_BLAME_MESSAGE}, // than the queue's own limit
    {"Throttl", "", SQS_BLAME_NOTHING},
    {"QueueDoesNotExist", "", SQS_BLAME_QUEUE},
    {"NonExistentQueue", "", SQS_BLAME_QUEUE},
    {"AccessDenied", "", SQS_BLAME_QUEUE},
    {"Kms", "", SQS_BLAME_QUEUE},
    {"Signature", "", SQS_BLAME_LOGIN},
    {"Token", "", SQS_BLAME_LOGIN},
    {"UnrecognizedClient", "", SQS_BLAME_LOGIN},
    {"InvalidSecurity", "", SQS_BLAME_LOGIN},
    {"RequestExpired", "", SQS_BLAME_LOGIN},
};

// `code` and `message` may be NULL.
[[nodiscard]] static enum sqs_blame judge(int status, const char *code, const char *message, const char *queue,
                                          struct broker_fault *ret_fault) {
    const char *prefix_end = code ? strchr(code, '#') : nullptr;
    code = prefix_end ? prefix_end + 1 : code ? code : "no error code";
    message = message ? message : "";
    enum sqs_blame blame = status == 413 ? SQS_BLAME_MESSAGE : SQS_BLAME_NOTHING;
    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        if (strcasestr(code, errors[i].code) && strstr(message, errors[i].message)) {
            blame = errors[i].blame;
            break;
        }
    }
    // After a wrong signature, the further lines repeat the request with its session token.
    int length = (int)strcspn(message, "\r\n");
    if (blame == SQS_BLAME_LOGIN) {
        broker_fault_set(ret_fault, CLASS_CONNECT, "SQS refuses the login: %s: %.*s", code, length, message);
    } else {
        broker_fault_set(ret_fault, status >= 500 ? CLASS_HTTP_5XX : CLASS_REJECTED,
                         "SQS answers %d for the queue %s: %s%s%.*s", status, queue, code, length > 0 ? ": " : "",
                         length, message);
        ret_fault->of_destination = status < 500;
    }
    return blame;
}

static const struct json_value *find_entry(const struct json_value *list, size_t index) {
    const char wanted[] = {(char)('0' + index), '\0'};
    for (const struct json_value *entry = list ? list->first : nullptr; entry; entry = entry->next) {
        const char *id = json_member_text(entry, "Id");
        if (id && strcmp(id, wanted) == 0) {
            return entry;
        }
    }
    return nullptr;
}

static void apply_entries(const struct buffer *body, const struct sqs_request *request) {
    struct json_document *json = json_read(buffer_cstr(body), body->length, &(struct error){0});
    const struct json_value *root = json ? json_root(json) : nullptr;
    for (size_t i = 0; i < request->count; i++) {
        struct broker_message *message = request->messages[i];
        const struct json_value *failed = find_entry(json_member(root, "Failed"), i);
        if (!failed && find_entry(json_member(root, "Successful"), i)) {
            broker_message_end(message, BROKER_STORED, nullptr);
            continue;
        }
        struct broker_fault fault;
        enum sqs_blame blame = judge(200, failed ? json_member_text(failed, "Code") : "it does not list the message",
                                     json_member_text(failed, "Message"), message->topic, &fault);
        broker_message_end(message, blame == SQS_BLAME_MESSAGE ? BROKER_REFUSED : BROKER_FAILED, &fault);
    }
    json_free(json);
}

enum sqs_blame sqs_answer_apply(const struct aws_link *link, const struct sqs_request *request,
                                struct broker_fault *ret_fault) {
    if (link->answer.status == 200) {
        apply_entries(&link->answer.body, request);
        return SQS_BLAME_NOTHING;
    }
    char *code = aws_link_field(link, "__type", "Code"), *message = aws_link_field(link, "message", "Message");
    message = message ? message : aws_link_field(link, "Message", "Message");
    enum sqs_blame blame = judge(link->answer.status, code, message, request->messages[0]->topic, ret_fault);
    for (size_t i = 0; i < request->count && (blame != SQS_BLAME_MESSAGE || request->count == 1); i++) {
        broker_message_end(request->messages[i], blame == SQS_BLAME_MESSAGE ? BROKER_REFUSED : BROKER_FAILED,
                           ret_fault);
    }
    free(code);
    free(message);
    return blame;
}
