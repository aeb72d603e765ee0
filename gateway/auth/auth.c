#include "gateway/auth/auth.h"
#include "common/base/memory.h"
#include "gateway/auth/auth_method.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct auth {
    const struct auth_method *method; // NULL: --auth none
    void *state;
    int64_t max_age_ms;
};

struct auth *auth_new(uv_loop_t *loop, const struct gateway_config *config, struct error *ret_error) {
    static const struct auth_method *const methods[] = {&auth_jwt, &auth_callout, &auth_header};
    struct auth *auth = memory_alloc(sizeof *auth);
    auth->max_age_ms = config->auth_max_age_ms;
    for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++) {
        if (strcmp(methods[i]->name, config->auth) == 0) {
            auth->method = methods[i];
            auth->state = methods[i]->start(loop, config, ret_error);
        }
    }
    assert(auth->method || strcmp(config->auth, "none") == 0); // config.def lists the same names
    if (auth->method && !auth->state) {
        free(auth);
        return nullptr;
    }
    return auth;
}

bool auth_is_open(const struct auth *auth) {
    return !auth->method;
}

void auth_check(struct auth *auth, struct auth_request *request) {
    request->max_age_ms = auth->max_age_ms;
    if (auth->method) {
        auth->method->check(auth->state, request);
    } else {
        request->done(request, &(struct auth_answer){AUTH_ADMITTED, .grant = &(struct grant){.open = true}});
    }
}

void auth_try_server(struct auth *auth, struct auth_trial trial) {
    if (auth->method && auth->method->try_server) {
        auth->method->try_server(auth->state, trial);
    } else {
        trial.done(trial.arg, nullptr);
    }
}

void auth_close(struct auth *auth) {
    if (auth && auth->method) {
        auth->method->stop(auth->state);
    }
    free(auth);
}
