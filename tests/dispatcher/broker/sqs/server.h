// The SQS of server.py. It starts slowly, so tests take turns at one.
#pragma once
#include "tests/dispatcher/broker/servers.h"
#include <json-c/json.h>

#define SQS_ACCOUNT "/123456789012"

void sqs_server_start(void); // for tcase_add_unchecked_fixture
void sqs_server_stop(void);
void sqs_clear_variables(void); // all of AWS
// Empties it, fills `server`, and gives this process and its children own credentials for server.url.
void sqs_server_reset(void);
// /sts and /container give keys for the token "SECONDS+&".
const char *sqs_server_url(const char *route);
// Returns JSON. /asked: requests for keys. /key: the last that signed. /most_in_flight: full requests to the queue
// `slow`, which answers after 20 ms.
const char *sqs_server_get(const char *route);
// A topic has a dot for each _ of its queue, as the shared tests expect. The header `group` is the MessageGroupId.
void sqs_server_read(json_object *rows);
