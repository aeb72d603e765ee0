// auth_health: whether the callout or the JWK Set turns every client away. One state for the process.
//
// Only a failure to get an answer counts. A refusal says nothing either way: strangers get one from a server that
// works, and also from an application that fails for all its users.
#pragma once
#include <stdint.h>

void auth_health_note_failure(uint64_t now_ms);
void auth_health_note_success(void); // a client was admitted, or the keys were read
// For how long there have been failures and no success. 0 unless that has outlasted a few retries of a client, and
// again 0 when no failure has followed for a while.
uint64_t auth_health_failing_ms(uint64_t now_ms);
