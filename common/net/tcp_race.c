#include "common/net/tcp_race.h"
#include "common/base/closing.h"
#include "common/base/memory.h"
#include "common/net/dead_addresses.h"
#include "common/net/socket_watch.h"
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

constexpr int HEAD_START_MS = 200;
constexpr int RUNNERS_MOST = 4;

// A socket that is connecting.
struct runner {
    struct socket_watch socket;
    struct tcp_race *race;
    size_t index;
};

struct tcp_race {
    struct resolver_answer answer;
    int port;
    struct runner *runners[RESOLVER_MAX_ADDRESSES]; // by address; NULL unless it is connecting
    size_t started, running;
    int failure; // minus an errno
    size_t failure_index;
    uv_timer_t next, deadline;
    tcp_race_done *done;
    void *arg;
};

// Takes a runner out of the race, and returns its open socket.
static int runner_leave(struct runner *runner) {
    int fd = runner->socket.fd;
    runner->race->runners[runner->index] = nullptr;
    runner->race->running--;
    socket_watch_close(&runner->socket, free);
    return fd;
}

// Ends the attempt at an address, if it still runs, and remembers that it did not answer.
static void give_up(struct tcp_race *race, size_t index) {
    if (race->runners[index]) {
        dead_addresses_add(&race->answer.addresses[index], race->port);
        close(runner_leave(race->runners[index]));
    }
}

void tcp_race_cancel(struct tcp_race *race) {
    for (size_t i = 0; i < race->started; i++) {
        give_up(race, i);
    }
    struct closing *closing = closing_begin(free, race, nullptr, nullptr);
    closing_handle(closing, &race->next);
    closing_handle(closing, &race->deadline);
    closing_done(closing);
}

// Reports the result of one address. Those that started later had less time, so they are not taken for dead.
static void finish(struct tcp_race *race, size_t index, int fd) {
    for (size_t i = index + 1; i < race->started; i++) {
        if (race->runners[i]) {
            close(runner_leave(race->runners[i]));
        }
    }
    tcp_race_cancel(race); // its memory lasts until the loop has closed the timers
    race->done(race->arg, fd, &race->answer.addresses[index]);
}

// That this machine has no route for a family says less than what another address answered.
static void note_failure(struct tcp_race *race, size_t index, int failure) {
    if (race->failure == 0 || (failure != -ENETUNREACH && failure != -EADDRNOTAVAIL && failure != -EAFNOSUPPORT)) {
        race->failure = failure;
        race->failure_index = index;
    }
}

static void on_next(uv_timer_t *timer);

// A socket has connected or failed.
static void on_ready(struct socket_watch *socket, int events, bool failed) {
    struct runner *runner = (struct runner *)socket;
    struct tcp_race *race = runner->race;
    size_t index = runner->index;
    int fd = runner_leave(runner), code = 0;
    getsockopt(fd, SOL_SOCKET, SO_ERROR, &code, &(socklen_t){sizeof code});
    if (code == 0) {
        finish(race, index, fd);
        return;
    }
    close(fd);
    note_failure(race, index, -code);
    on_next(&race->next);
}

// Begins to connect to an address. False: it failed at once.
[[nodiscard]] static bool runner_start(struct tcp_race *race, size_t index) {
    union resolver_address address = race->answer.addresses[index];
    bool v6 = address.any.sa_family == AF_INET6;
    *(v6 ? &address.v6.sin6_port : &address.v4.sin_port) = htons((uint16_t)race->port);
    int fd = socket(address.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        note_failure(race, index, -errno);
        return false;
    }
    struct runner *runner = memory_alloc(sizeof *runner);
    bool started = connect(fd, &address.any, v6 ? sizeof address.v6 : sizeof address.v4) == 0 || errno == EINPROGRESS;
    int status = started ? socket_watch_init(&runner->socket, race->next.loop, fd, on_ready) : -errno;
    if (status < 0) {
        close(fd);
        free(runner);
        note_failure(race, index, status);
        return false;
    }
    runner->race = race;
    runner->index = index;
    race->runners[index] = runner;
    race->running++;
    socket_watch_want(&runner->socket, UV_WRITABLE);
    return true;
}

// Starts one more address, or ends the race if all have failed. The first is never given up for another, so a host
// whose addresses are all slow is still reached.
static void on_next(uv_timer_t *timer) {
    struct tcp_race *race = timer->data;
    while (race->started < race->answer.count) {
        if (runner_start(race, race->started++)) {
            uv_timer_start(timer, on_next, HEAD_START_MS, 0);
            break;
        }
    }
    for (size_t i = 1; i < race->started && race->running > RUNNERS_MOST; i++) {
        give_up(race, i);
    }
    if (race->running == 0) {
        finish(race, race->failure_index, race->failure);
    }
}

// No address has answered in time.
static void on_deadline(uv_timer_t *timer) {
    struct tcp_race *race = timer->data;
    finish(race, race->started > 0 ? race->started - 1 : 0, -ETIMEDOUT);
}

struct tcp_race *tcp_race_start(uv_loop_t *loop, const struct resolver_answer *addresses, int port, unsigned timeout_ms,
                                tcp_race_done *done, void *arg) {
    struct tcp_race *race = memory_alloc(sizeof *race);
    *race = (struct tcp_race){.answer = *addresses, .port = port, .done = done, .arg = arg};
    dead_addresses_put_last(&race->answer, port);
    uv_timer_init(loop, &race->next);
    uv_timer_init(loop, &race->deadline);
    race->next.data = race->deadline.data = race;
    uv_update_time(loop);
    uv_timer_start(&race->next, on_next, 0, 0);
    uv_timer_start(&race->deadline, on_deadline, timeout_ms, 0);
    return race;
}
