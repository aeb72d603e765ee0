#include "tests/support/tinyproxy.h"
#include "tests/support/fixture.h"
#include "tests/support/support.h"
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

static int log_count(const struct tinyproxy *proxy, const char *text) {
    static char log[1 << 18];
    ssize_t length = pread(proxy->log_fd, log, sizeof log - 1, 0);
    ck_assert_int_ge(length, 0);
    log[length] = '\0';
    int count = 0;
    for (const char *at = log; (at = strstr(at, text)); at++) {
        count++;
    }
    return count;
}

static bool listens(void *arg) {
    return log_count(arg, "Accepting connections") > 0;
}

struct tinyproxy tinyproxy_start(int port, const char *more_config) {
    char config[] = "/tmp/rowbell-tinyproxy-XXXXXX", log[] = "/tmp/rowbell-tinyproxy-XXXXXX";
    struct tinyproxy proxy = {.port = port ? port : support_port(), .log_fd = mkostemp(log, O_CLOEXEC)};
    int file = mkstemp(config);
    ck_assert(file >= 0 && proxy.log_fd >= 0);
    dprintf(file, "Listen 127.0.0.1\nPort %d\nLogLevel Info\n%s\n", proxy.port, more_config);
    close(file);
    proxy.pid = fork();
    ck_assert_int_ge(proxy.pid, 0);
    if (proxy.pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        dup2(proxy.log_fd, STDOUT_FILENO);
        dup2(proxy.log_fd, STDERR_FILENO);
        closefrom(STDERR_FILENO + 1); // else it would keep the test's sockets open
        execlp("tinyproxy", "tinyproxy", "-d", "-c", config, nullptr);
        _exit(127);
    }
    unlink(log);
    wait_for(listens, &proxy, HANG_MS, "tinyproxy listens");
    unlink(config);
    return proxy;
}

int tinyproxy_tunnels(const struct tinyproxy *proxy, const char *host, int port) {
    char line[300];
    snprintf(line, sizeof line, "CONNECT %s:%d HTTP/1.1", host, port);
    return log_count(proxy, line);
}

void tinyproxy_stop(struct tinyproxy *proxy) {
    kill(proxy->pid, SIGKILL);
    waitpid(proxy->pid, nullptr, 0);
    close(proxy->log_fd);
}
