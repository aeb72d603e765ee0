// world: the webhook sink, one subscription and a real receiver.
#pragma once
#include "dispatcher/sink/sinks.h"
#include "tests/support/fixture.h"
#include <check.h>

#define SEAL_ID "0f8fad5b-d9cb-469f-a165-70867728950e"

#define SECRET_1 "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
#define SECRET_2 "C2FVsBQIhrscChlQIMV+b5sSYspob7oD"
#define KEY_1 "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="
#define KEY_2 "//////////////////////////////////////////8="

extern uv_loop_t loop;
extern struct egress_policy egress;
extern const struct database_clock clock_unknown; // then it is the wall clock
extern struct sink sink;
extern struct receiver *receiver;
extern char *secrets[];
extern struct subscription subscription;
extern const char *secret_key; // ROWBELL_SECRET_KEY of the next start, or NULL
extern const struct delivery usual;

struct result {
    struct attempt_outcome outcome;
    char error[512];
    char response_head[128];
    int calls;
};

void start(bool allow_http);
void stop(void);
void on_sink_closed(void *arg); // arg is a bool

// Gives the subscription these settings. Returns false if the sink refuses them.
[[nodiscard, gnu::format(printf, 2, 3)]]
bool prepare(struct error *ret_error, const char *format, ...);
void prepare_usual(void);
char *sealed_for(const char *key, const char *purpose, const char *text); // returns owned

void on_done(void *arg, const struct attempt_outcome *outcome); // arg is a struct result
struct result send_delivery(const struct delivery *delivery);   // waits for its outcome

void requests_tests(Suite *suite);
void answers_tests(Suite *suite);
void certificates_tests(Suite *suite);
void settings_tests(Suite *suite);
void in_flight_tests(Suite *suite);
