#include "dispatcher/broker/errand.h"
#include "common/base/closing.h"
#include "common/base/memory.h"
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <utlist.h>

constexpr int THREADS_MOST = 1000;
constexpr int SPARE_MOST = 8; // threads that wait for the next errand: a hot key makes one for each message

// A thread, and what it does now.
struct errand {
    struct errand *next;
    struct errands *errands;
    pthread_t thread;
    uv_sem_t begin;
    errand_step *work, *after; // without work, the thread ends
    void *arg;
};

struct errands {
    uv_async_t wake;
    uv_timer_t patience;
    int running, spare_count;
    struct errand *spare;
    void (*on_closed)(void *arg); // set while it closes
    void *closed_arg;
    pthread_mutex_t mutex; // guards the next two
    struct errand *ended;
    bool closed;
};

static void *run(void *arg) {
    struct errand *errand = arg;
    struct errands *errands = errand->errands;
    for (bool closed = false; !closed;) {
        uv_sem_wait(&errand->begin);
        if (!errand->work) {
            break;
        }
        errand->work(errand->arg);
        pthread_mutex_lock(&errands->mutex);
        LL_PREPEND(errands->ended, errand);
        closed = errands->closed;
        if (!closed) {
            uv_async_send(&errands->wake);
        }
        pthread_mutex_unlock(&errands->mutex);
    }
    return nullptr;
}

static void errand_free(struct errand *errand) {
    uv_sem_destroy(&errand->begin);
    free(errand);
}

// Starts a thread that waits for work. NULL if there can be no more.
static struct errand *errand_new(struct errands *errands) {
    struct errand *errand = memory_alloc(sizeof *errand);
    errand->errands = errands;
    uv_sem_init(&errand->begin, 0);
    sigset_t all, before; // signals are for the loop's thread
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    bool started = errands->running < THREADS_MOST && pthread_create(&errand->thread, nullptr, run, errand) == 0;
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
    if (!started) {
        errand_free(errand);
        return nullptr;
    }
    return errand;
}

static void spare_add(struct errand *errand) {
    errand->work = nullptr;
    LL_PREPEND(errand->errands->spare, errand);
    errand->errands->spare_count++;
}

static struct errand *spare_take(struct errands *errands) {
    struct errand *errand = errands->spare;
    errands->spare = errand->next;
    errands->spare_count--;
    return errand;
}

// Ends the spare threads beyond this many.
static void spare_trim(struct errands *errands, int most) {
    while (errands->spare_count > most) {
        struct errand *errand = spare_take(errands);
        uv_sem_post(&errand->begin);
        pthread_join(errand->thread, nullptr);
        errand_free(errand);
    }
}

static void release(void *arg) {
    struct errands *errands = arg;
    if (errands->running == 0) { // else a thread still needs it
        pthread_mutex_destroy(&errands->mutex);
        free(errands);
    }
}

static void close_now(uv_timer_t *timer) {
    struct errands *errands = timer->data;
    pthread_mutex_lock(&errands->mutex);
    errands->closed = true;
    pthread_mutex_unlock(&errands->mutex);
    spare_trim(errands, 0);
    struct closing *closing = closing_begin(release, errands, errands->on_closed, errands->closed_arg);
    closing_handle(closing, &errands->wake);
    closing_handle(closing, &errands->patience);
    closing_done(closing);
}

static void on_wake(uv_async_t *wake) {
    struct errands *errands = wake->data;
    pthread_mutex_lock(&errands->mutex);
    struct errand *ended = errands->ended;
    errands->ended = nullptr;
    pthread_mutex_unlock(&errands->mutex);
    for (struct errand *errand = ended, *next; errand; errand = next) {
        next = errand->next;
        errands->running--;
        errand->after(errand->arg);
        spare_add(errand);
    }
    spare_trim(errands, SPARE_MOST);
    if (errands->on_closed && errands->running == 0) {
        close_now(&errands->patience);
    }
}

struct errands *errands_new(uv_loop_t *loop) {
    struct errands *errands = memory_alloc(sizeof *errands);
    pthread_mutex_init(&errands->mutex, nullptr);
    uv_async_init(loop, &errands->wake, on_wake);
    uv_timer_init(loop, &errands->patience);
    errands->wake.data = errands->patience.data = errands;
    return errands;
}

bool errand_start(struct errands *errands, errand_step *work, errand_step *after, void *arg) {
    struct errand *errand = errands->spare ? spare_take(errands) : errand_new(errands);
    if (!errand) {
        return false;
    }
    errand->work = work;
    errand->after = after;
    errand->arg = arg;
    errands->running++;
    uv_sem_post(&errand->begin);
    return true;
}

void errands_close(struct errands *errands, unsigned wait_ms, void (*on_closed)(void *arg), void *arg) {
    errands->on_closed = on_closed;
    errands->closed_arg = arg;
    uv_timer_start(&errands->patience, close_now, errands->running > 0 ? wait_ms : 0, 0);
}
