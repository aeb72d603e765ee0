#include "tests/dispatcher/broker/sqs/server.h"
#include "tests/support/support.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

static pid_t pid;
static int port;

void sqs_clear_variables(void) {
    for (size_t i = 0; environ[i];) {
        char name[200];
        snprintf(name, sizeof name, "%.*s", (int)strcspn(environ[i], "="), environ[i]);
        if (strncmp(name, "AWS_", 4) == 0) {
            unsetenv(name);
        } else {
            i++;
        }
    }
    setenv("AWS_EC2_METADATA_DISABLED", "true", 1);
}

void sqs_server_start(void) {
    const char *python = getenv("ROWBELL_TEST_MOTO_PYTHON");
    int ends[2] = {-1, -1};
    ck_assert(python && pipe(ends) == 0);
    pid = fork();
    if (pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        dup2(ends[1], STDOUT_FILENO);
        // This is its whole environment. The count turns moto's signature check on.
        execle(python, python, SOURCE_ROOT "/tests/dispatcher/broker/sqs/server.py", (char *)nullptr,
               WITH("AWS_EC2_METADATA_DISABLED=true", "INITIAL_NO_AUTH_ACTION_COUNT=0", "HOME=/nonexistent"));
        _exit(127);
    }
    close(ends[1]);
    char line[16] = "";
    ck_assert_msg(read(ends[0], line, sizeof line - 1) > 0, "moto did not start");
    close(ends[0]);
    port = atoi(line);
}

void sqs_server_stop(void) {
    if (pid > 0) {
        kill(pid, SIGKILL);
        waitpid(pid, nullptr, 0);
    }
}

const char *sqs_server_url(const char *route) {
    char url[200];
    snprintf(url, sizeof url, "http://127.0.0.1:%d%s", port, route);
    return support_keep_text(url);
}

const char *sqs_server_get(const char *route) {
    const char *body;
    ck_assert_int_eq(http_get(sqs_server_url(route), &body), 200);
    return body;
}

void sqs_server_reset(void) {
    char route[100];
    snprintf(route, sizeof route, "/reset?%s", server.folder);
    server.port = port;
    server.tls_port = atoi(sqs_server_get(route));
    server.proxy = tcp_proxy_start("127.0.0.1", port);
    snprintf(server.direct_url, sizeof server.direct_url, "%s", sqs_server_url(SQS_ACCOUNT));
    snprintf(server.url, sizeof server.url, "http://127.0.0.1:%d" SQS_ACCOUNT, tcp_proxy_port(server.proxy));
    sqs_clear_variables();
    setenv("AWS_ACCESS_KEY_ID", "own", 1);
    setenv("AWS_SECRET_ACCESS_KEY", "own/secret+1\n", 1);
    setenv("AWS_ENDPOINT_URL", server.url, 1);
}

void sqs_server_read(json_object *rows) {
    json_object *stored = json_tokener_parse(sqs_server_get("/messages"));
    for (size_t i = 0; i < json_object_array_length(stored); i++) {
        json_object_array_add(rows, json_object_get(json_object_array_get_idx(stored, i)));
    }
    json_object_put(stored);
}
