// sealer: seals plain secrets. SQL functions and the portal store them plain, because they never have the key.
//
// It looks for them every two seconds. It does not need the housekeeper's lock, whose holder may have no key: if
// several dispatchers seal the same secret, one of them stores it. With a wrong key it seals nothing
// (schema/secrets/key_check.sql).
#pragma once
#include "common/base/closing.h"
#include "common/db/db_conn.h"
#include "common/secrets/seal.h"

struct sealer {
    uv_timer_t timer;
    struct db_conn *conn; // NULL unless it runs
    struct seal_keys keys;
    bool in_flight;
    bool may_seal;           // the keys have been checked for this pass
    int after_id;            // where the pass continues, so that locked ones hold up no others
    uint64_t quiet_until_ms; // limits the warnings
};

// Borrows conn. Does nothing if secret_key, the text of ROWBELL_SECRET_KEY, is NULL or has no valid key. The sealer's
// memory must live until conn has closed.
void sealer_start(struct sealer *sealer, uv_loop_t *loop, struct db_conn *conn, const char *secret_key);
void sealer_close(struct sealer *sealer, struct closing *closing); // call it before closing the connection
