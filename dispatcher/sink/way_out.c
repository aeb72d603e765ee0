#include "dispatcher/sink/way_out.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/http/http_tunnel.h"
#include "common/net/resolver.h"
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

constexpr int PROBE_EVERY_MS = 2000;
constexpr int PROXY_MS = 3000;
constexpr int DISPROVED_MS = 10000;
constexpr int PROBE_NAMES = NAME_FAULT_MOST_MS / PROBE_EVERY_MS + 1; // in turns, so that no answer comes from the cache

// In the order of their reports: each fault can cause the later ones.
enum probe_id { PROBE_MACHINE, PROBE_NAMES_ANSWER, PROBE_PROXY, PROBES };

struct way_out {
    uv_loop_t *loop;
    const struct http_proxy *proxy; // NULL: none is used
    struct resolver *resolver;
    struct probe {
        bool wanted;        // an attempt has failed in its way since it last began
        uint64_t failed_ms; // when the last did
        const char *fault;  // what it last found
    } probes[PROBES];
    uint64_t due_ms, answered_ms;
    char reached[64]; // the address that answered last, as in struct attempt_outcome; "": none
    struct resolver_wait *wait;
    unsigned lookups;
    struct http_tunnel *tunnel;
};

// ---- the probes

// Connecting a datagram socket only asks the kernel for a route. Nothing is sent.
static void probe_machine(struct way_out *way) {
    union resolver_address address = {.any.sa_family = AF_INET};
    char host[sizeof way->reached];
    bool v6 = sscanf(way->reached, "[%63[^]]", host) == 1 && uv_ip6_addr(host, 1, &address.v6) == 0;
    bool v4 = !v6 && sscanf(way->reached, "%63[^:]", host) == 1 && uv_ip4_addr(host, 1, &address.v4) == 0;
    const char *fault = nullptr;
    int fd = socket(address.any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        fault = errno == EMFILE || errno == ENFILE ? "way out: no file descriptor is left" : nullptr;
    } else {
        bool failed = (v4 || v6) && connect(fd, &address.any, v6 ? sizeof address.v6 : sizeof address.v4) < 0;
        fault = failed && (errno == ENETUNREACH || errno == EHOSTUNREACH) ? "way out: the route is gone" : nullptr;
        close(fd);
    }
    way->probes[PROBE_MACHINE].fault = fault;
}

static void on_resolved(void *arg, const struct resolver_answer *answer, const struct error *error) {
    struct way_out *way = arg;
    enum name_fault fault = resolver_fault(way->wait);
    way->wait = nullptr;
    bool silent = fault == NAME_TIMEOUT || fault == NAME_UNREACHABLE;
    way->probes[PROBE_NAMES_ANSWER].fault = silent ? "way out: no name server answers" : nullptr;
}

// The name does not exist (RFC 6761), and any answer will do.
static void probe_names(struct way_out *way) {
    char name[40];
    if (!way->wait) {
        snprintf(name, sizeof name, "rowbell-probe-%u.invalid.", way->lookups++ % PROBE_NAMES);
        way->wait = resolver_lookup(way->resolver, name, true, on_resolved, way);
    }
}

static void on_tunnel(void *arg, const struct http_tunnel_result *result) {
    struct way_out *way = arg;
    way->tunnel = nullptr;
    if (result->fd >= 0) {
        close(result->fd);
    }
    const char *fault = result->status == 0                              ? "way out: the proxy does not answer"
                        : result->status == 401 || result->status == 407 ? "way out: the proxy refuses the login"
                                                                         : nullptr;
    way->probes[PROBE_PROXY].fault = result->failure == HTTP_PROXY ? fault : nullptr;
}

// Asks the proxy for a tunnel to itself. It may well refuse that.
static void probe_proxy(struct way_out *way) {
    if (!way->tunnel) {
        way->tunnel = http_tunnel_open(way->loop, &(struct http_tunnel_options){
                                                      .proxy = way->proxy,
                                                      .resolver = way->resolver,
                                                      .target = &way->proxy->at,
                                                      .addresses = &(struct resolver_answer){.count = 0},
                                                      .timeout_ms = PROXY_MS,
                                                      .done = on_tunnel,
                                                      .arg = way,
                                                  });
    }
}

// ---- the port

static bool may_be_silence(const char *code) {
    return !code || strcmp(code, CODE_DNS_TIMEOUT) == 0 || strcmp(code, CODE_DNS_UNREACHABLE) == 0;
}

static void suspect(struct probe *probe, bool applies) {
    if (applies) {
        probe->wanted = true;
        probe->failed_ms = clock_ms();
    }
}

static void note(void *arg, const struct attempt_outcome *outcome) {
    struct way_out *way = arg;
    if (outcome->status == 0 && outcome->verdict == VERDICT_RETRY) {
        suspect(&way->probes[PROBE_MACHINE], true);
        suspect(&way->probes[PROBE_NAMES_ANSWER], outcome->class == CLASS_DNS && may_be_silence(outcome->code));
        suspect(&way->probes[PROBE_PROXY], outcome->unsent && way->proxy);
    } else if (outcome->status > 0) {
        way->answered_ms = clock_ms();
        if (outcome->peer && !way->proxy) { // only the proxy needs a route to its peers
            snprintf(way->reached, sizeof way->reached, "%s", outcome->peer);
        }
    }
}

static const char *find_fault(void *arg) {
    static void (*const starts[PROBES])(struct way_out *way) = {probe_machine, probe_names, probe_proxy};
    struct way_out *way = arg;
    bool due = clock_ms() >= way->due_ms;
    const char *fault = nullptr;
    for (int id = 0; id < PROBES; id++) {
        struct probe *probe = &way->probes[id];
        // A name server or a proxy may ignore only the probe.
        if (way->answered_ms > probe->failed_ms + DISPROVED_MS) {
            probe->fault = nullptr;
        }
        if (due && (probe->wanted || probe->fault)) {
            probe->wanted = false;
            way->due_ms = clock_ms() + PROBE_EVERY_MS;
            starts[id](way);
        }
        fault = fault ? fault : probe->fault;
    }
    return fault;
}

struct lane_way_out way_out_port(struct way_out *way) {
    return (struct lane_way_out){.arg = way, .note = note, .find_fault = find_fault};
}

// ---- life

struct way_out *way_out_new(uv_loop_t *loop, const struct http_proxy *proxy) {
    struct way_out *way = memory_alloc(sizeof *way);
    *way =
        (struct way_out){.loop = loop, .proxy = proxy && proxy->used ? proxy : nullptr, .resolver = resolver_get(loop)};
    return way;
}

void way_out_stop(struct way_out *way) {
    if (!way) {
        return;
    }
    resolver_cancel(way->wait);
    if (way->tunnel) {
        http_tunnel_cancel(way->tunnel);
    }
    resolver_release(way->resolver);
}

void way_out_free(struct way_out *way) {
    free(way);
}
