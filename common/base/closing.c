#include "common/base/closing.h"
#include "common/base/memory.h"
#include <stdlib.h>
#include <uv.h>

struct closing {
    int open_parts;
    void (*release)(void *object);
    void *object;
    void (*on_closed)(void *arg);
    void *arg;
};

struct closing *closing_begin(void (*release)(void *object), void *object, void (*on_closed)(void *arg), void *arg) {
    struct closing *closing = memory_alloc(sizeof *closing);
    *closing = (struct closing){1, release, object, on_closed, arg};
    return closing;
}

static void on_handle_closed(uv_handle_t *handle) {
    closing_done(handle->data);
}

void closing_handle(struct closing *closing, void *handle) {
    uv_handle_set_data(handle, closing_add(closing));
    uv_close(handle, on_handle_closed);
}

struct closing *closing_add(struct closing *closing) {
    closing->open_parts++;
    return closing;
}

void closing_done(void *arg) {
    struct closing *closing = arg;
    if (--closing->open_parts > 0) {
        return;
    }
    if (closing->release) {
        closing->release(closing->object);
    }
    if (closing->on_closed) {
        closing->on_closed(closing->arg);
    }
    free(closing);
}
