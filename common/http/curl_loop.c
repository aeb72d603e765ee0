// libcurl says which sockets to watch and when to call it again (on_socket, on_set_timer). Only the poll and timer
// callbacks drive it, and drain_messages collects the results afterwards, so it is never entered recursively.
#include "common/http/curl_loop.h"
#include "common/base/memory.h"
#include "common/net/socket_watch.h"
#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

struct curl_watch {
    struct socket_watch socket;
    struct curl_loop *owner;
    CURL *easy;                              // the handle that opened the socket
    bool ours;                               // from curl_loop_open_socket, so curl_loop_close_socket will come
    void (*on_event)(void *arg, int events); // set by curl_loop_take; NULL: libcurl has it
    void *event_arg;
    void (*connected)(void *arg); // NULL once called
    void *connected_arg;
};

struct curl_loop {
    uv_loop_t *loop;
    CURLM *multi;
    void (*connected)(void *easy_private, CURLcode code);
    uv_timer_t timer;
    struct curl_watch **watches; // by descriptor
    size_t watch_slots;
    uint64_t connections_opened;
    size_t handles; // of libuv, not closed yet
    void (*on_closed)(void *arg);
    void *on_closed_arg;
};

static void on_handle_closed(struct curl_loop *curl) {
    if (--curl->handles > 0) {
        return;
    }
    assert(curl->on_closed); // the timer is one of them, and curl_loop_close closes it
    void (*on_closed)(void *) = curl->on_closed;
    void *arg = curl->on_closed_arg;
    free(curl->watches);
    free(curl);
    on_closed(arg);
}

// ---- watches

static struct curl_watch *watch_at(struct curl_loop *curl, curl_socket_t fd) {
    return (size_t)fd < curl->watch_slots ? curl->watches[fd] : nullptr;
}

// After an address fails, libcurl 7.88 may wait for half of the timeout before it tries the next. This skips the wait.
static void wake(CURL *easy) {
    curl_easy_pause(easy, CURLPAUSE_RECV);
    curl_easy_pause(easy, CURLPAUSE_CONT);
}

static void on_watch_closed(void *arg) {
    struct curl_watch *watch = arg;
    struct curl_loop *curl = watch->owner;
    if (watch->connected && !curl->on_closed) { // TCP never connected
        wake(watch->easy);
    }
    free(watch);
    on_handle_closed(curl);
}

static void watch_close(struct curl_watch *watch) {
    watch->owner->watches[watch->socket.fd] = nullptr;
    socket_watch_close(&watch->socket, on_watch_closed);
}

static socket_watch_ready on_socket_ready;

static struct curl_watch *watch_new(struct curl_loop *curl, curl_socket_t fd, bool ours) {
    if ((size_t)fd >= curl->watch_slots) {
        size_t slots = (size_t)fd * 2 + 64;
        curl->watches = memory_resize(curl->watches, slots, sizeof *curl->watches);
        memset(curl->watches + curl->watch_slots, 0, (slots - curl->watch_slots) * sizeof *curl->watches);
        curl->watch_slots = slots;
    }
    if (curl->watches[fd]) { // left from a closed descriptor
        watch_close(curl->watches[fd]);
    }
    struct curl_watch *watch = memory_alloc(sizeof *watch);
    if (socket_watch_init(&watch->socket, curl->loop, fd, on_socket_ready) != 0) {
        free(watch);
        return nullptr;
    }
    watch->owner = curl;
    watch->ours = ours;
    curl->watches[fd] = watch;
    curl->handles++;
    return watch;
}

static void watch_connected(struct curl_watch *watch) {
    void (*connected)(void *) = watch->connected;
    watch->connected = nullptr;
    if (connected) {
        connected(watch->connected_arg);
    }
}

static void drain_messages(struct curl_loop *curl) {
    int left;
    for (CURLMsg *message; (message = curl_multi_info_read(curl->multi, &left));) {
        if (message->msg != CURLMSG_DONE) {
            continue;
        }
        CURLcode code = message->data.result; // the message is freed with the handle
        void *easy_private = nullptr;
        curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, (char **)&easy_private);
        curl->connected(easy_private, code);
    }
}

static void on_socket_ready(struct socket_watch *socket, int events, bool failed) {
    struct curl_watch *watch = (struct curl_watch *)socket;
    if (watch->on_event) {
        watch->on_event(watch->event_arg, events);
        return;
    }
    int flags = CURL_CSELECT_ERR;
    if (!failed) {
        watch_connected(watch);
        flags = (events & UV_READABLE ? CURL_CSELECT_IN : 0) | (events & UV_WRITABLE ? CURL_CSELECT_OUT : 0);
    }
    int running;
    curl_multi_socket_action(watch->owner->multi, socket->fd, flags, &running);
    drain_messages(watch->owner);
}

// ---- libcurl's callbacks

static int on_socket(CURL *easy, curl_socket_t fd, int what, void *arg, void *socket_arg) {
    struct curl_loop *curl = arg;
    (void)easy, (void)socket_arg;
    struct curl_watch *watch = watch_at(curl, fd);
    if (watch && watch->on_event) {
        return 0;
    }
    if (what == CURL_POLL_REMOVE) {
        // Either the socket connected and will be taken, or it failed and libcurl closed it without a callback.
        if (watch && watch->ours && fcntl(fd, F_GETFD) >= 0) {
            socket_watch_want(&watch->socket, 0);
        } else if (watch) {
            watch_close(watch);
        }
        return 0;
    }
    if (!watch) {
        watch = watch_new(curl, fd, false);
    }
    if (!watch) {
        return 0;
    }
    if (what & CURL_POLL_IN) { // while TCP connects, only writing is waited for
        watch_connected(watch);
    }
    socket_watch_want(&watch->socket,
                      (what & CURL_POLL_IN ? UV_READABLE : 0) | (what & CURL_POLL_OUT ? UV_WRITABLE : 0));
    return 0;
}

static void on_timer(uv_timer_t *timer) {
    struct curl_loop *curl = timer->data;
    int running;
    curl_multi_socket_action(curl->multi, CURL_SOCKET_TIMEOUT, 0, &running);
    drain_messages(curl);
}

static int on_set_timer(CURLM *multi, long timeout_ms, void *arg) {
    struct curl_loop *curl = arg;
    (void)multi;
    if (timeout_ms < 0) {
        uv_timer_stop(&curl->timer);
    } else {
        uv_timer_start(&curl->timer, on_timer, (uint64_t)timeout_ms, 0);
    }
    return 0;
}

curl_socket_t curl_loop_adopt_socket(struct curl_loop *curl, CURL *easy, int fd) {
    struct curl_watch *watch = watch_new(curl, fd, true);
    if (!watch) {
        close(fd);
        return CURL_SOCKET_BAD;
    }
    watch->easy = easy;
    curl->connections_opened++;
    return fd;
}

curl_socket_t curl_loop_open_socket(struct curl_loop *curl, CURL *easy, const struct curl_sockaddr *address,
                                    void (*connected)(void *arg), void *arg) {
    int fd = socket(address->family, address->socktype | SOCK_CLOEXEC | SOCK_NONBLOCK, address->protocol);
    if (fd < 0 || curl_loop_adopt_socket(curl, easy, fd) == CURL_SOCKET_BAD) {
        return CURL_SOCKET_BAD;
    }
    curl->watches[fd]->connected = connected;
    curl->watches[fd]->connected_arg = arg;
    return fd;
}

// Close the watch first. Otherwise libuv would poll the next socket that gets this number.
int curl_loop_close_socket(void *curl, curl_socket_t fd) {
    struct curl_watch *watch = watch_at(curl, fd);
    if (watch && watch->on_event) {
        return 0;
    }
    if (watch) {
        watch_close(watch);
    }
    return close(fd);
}

uint64_t curl_loop_connections_opened(const struct curl_loop *curl) {
    return curl->connections_opened;
}

// ---- sockets that were taken

struct curl_watch *curl_loop_take(struct curl_loop *curl, curl_socket_t fd, void (*on_event)(void *arg, int events),
                                  void *arg) {
    struct curl_watch *watch = watch_at(curl, fd);
    assert(watch && watch->ours);
    watch->connected = nullptr;
    watch->on_event = on_event;
    watch->event_arg = arg;
    return watch;
}

curl_socket_t curl_watch_socket(const struct curl_watch *watch) {
    return watch->socket.fd;
}

void curl_watch_want(struct curl_watch *watch, int events) {
    socket_watch_want(&watch->socket, events);
}

void curl_watch_close(struct curl_watch *watch) {
    curl_socket_t fd = watch->socket.fd;
    watch_close(watch);
    close(fd);
}

// ---- life

void curl_loop_add(struct curl_loop *curl, CURL *easy) {
    CURLMcode code = curl_multi_add_handle(curl->multi, easy); // it asks for the timer, and starts from there
    assert(code == CURLM_OK);
}

void curl_loop_remove(struct curl_loop *curl, CURL *easy) {
    curl_multi_remove_handle(curl->multi, easy);
}

struct curl_loop *curl_loop_new(uv_loop_t *loop, void (*connected)(void *easy_private, CURLcode code)) {
    struct curl_loop *curl = memory_alloc(sizeof *curl);
    curl->loop = loop;
    curl->connected = connected;
    curl->multi = curl_multi_init();
    assert(curl->multi);
    uv_timer_init(loop, &curl->timer);
    curl->timer.data = curl;
    curl->handles = 1;
    curl_multi_setopt(curl->multi, CURLMOPT_SOCKETFUNCTION, on_socket);
    curl_multi_setopt(curl->multi, CURLMOPT_SOCKETDATA, curl);
    curl_multi_setopt(curl->multi, CURLMOPT_TIMERFUNCTION, on_set_timer);
    curl_multi_setopt(curl->multi, CURLMOPT_TIMERDATA, curl);
    return curl;
}

static void on_timer_closed(uv_handle_t *handle) {
    on_handle_closed(handle->data);
}

void curl_loop_close(struct curl_loop *curl, void (*on_closed)(void *arg), void *arg) {
    curl->on_closed = on_closed;
    curl->on_closed_arg = arg;
    curl_multi_cleanup(curl->multi); // closes the idle connections, and with them their watches
    for (size_t fd = 0; fd < curl->watch_slots; fd++) {
        if (curl->watches[fd]) {
            watch_close(curl->watches[fd]);
        }
    }
    uv_close((uv_handle_t *)&curl->timer, on_timer_closed);
}
