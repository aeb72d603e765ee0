// rabbitmq_server: the RabbitMQ that dev/test has started (dev/rabbitmq.sh), as the server of one test at a time.
#pragma once
#include "tests/dispatcher/broker/servers.h"
#include <json-c/json.h>

// Expressions of Erlang.
#define RABBITMQ_NO_USER(name) "catch rabbit_auth_backend_internal:delete_user(<<\"" name "\">>, <<\"test\">>)"
#define RABBITMQ_USER(name, password)                                                                                  \
    RABBITMQ_NO_USER(name)                                                                                             \
    ", U = <<\"" name "\">>, All = <<\".*\">>, "                                                                       \
    "ok = rabbit_auth_backend_internal:add_user(U, <<\"" password "\">>, <<\"test\">>), "                              \
    "ok = rabbit_auth_backend_internal:set_permissions(U, <<\"/\">>, All, All, All, <<\"test\">>)"
// It may write only the routing keys that begin with rowbell.
#define RABBITMQ_TENANT_USER                                                                                           \
    (RABBITMQ_USER("app", "secret") ", ok = rabbit_auth_backend_internal:set_topic_permissions("                       \
                                    "U, <<\"/\">>, <<\"amq.topic\">>, <<\"^rowbell\">>, All, <<\"test\">>)")
#define RABBITMQ_ALARM "vm_memory_monitor:set_vm_memory_high_watermark({absolute, 1}), [_] = rabbit_alarm:get_alarms()"
#define RABBITMQ_NO_ALARM "vm_memory_monitor:set_vm_memory_high_watermark(0.4)"

enum queue_kind {
    QUEUE_CLASSIC,
    QUEUE_QUORUM,
    QUEUE_FULL,   // it refuses each message
    QUEUE_SILENT, // its process is suspended
};

// Undoes what the last test has left, and then evaluates the expression, which may be NULL. The queue `all` is empty,
// and takes rowbell.# and outbox.# from server.exchange. The certificates in server.folder become those of the server.
void rabbitmq_server_reset(const char *expression);
// Replaces the queue `all` or `audit` with a durable one that has these bindings.
void rabbitmq_server_declare(const char *name, enum queue_kind kind, const char *const *bindings);
// Calls a function of dev/rabbitmq.sh for the server. The argument may be NULL.
void rabbitmq_server_call(const char *function, const char *argument);
// Appends all that the queue `all` has got in this test. Each message must be persistent, and have AMQP's properties.
void rabbitmq_server_read(json_object *rows);
