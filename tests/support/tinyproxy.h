// tinyproxy: Debian's HTTP proxy on 127.0.0.1. It dies with the test's process.
#pragma once
#include <sys/types.h>

struct tinyproxy {
    pid_t pid;
    int port;
    int log_fd;
};

// port 0: any. more_config: lines of tinyproxy.conf. Returns when it listens.
struct tinyproxy tinyproxy_start(int port, const char *more_config);
int tinyproxy_tunnels(const struct tinyproxy *proxy, const char *host, int port); // CONNECT requests for these so far
void tinyproxy_stop(struct tinyproxy *proxy);
