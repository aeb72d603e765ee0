#include "cli/line/progress.h"
#include "common/base/clock.h"
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

constexpr int REDRAW_MS = 100;
constexpr int POLL_MS = 50;

static struct {
    bool enabled;
    char text[160];
    uint64_t drawn_ms; // 0: nothing is on the screen
} line;

void progress_enable(void) {
    const char *terminal = getenv("TERM");
    line.enabled = isatty(STDERR_FILENO) && !(terminal && strcmp(terminal, "dumb") == 0);
}

// A line that wraps could not be replaced.
static void draw(const char *text) {
    struct winsize size;
    int width = ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 ? size.ws_col : 80;
    fprintf(stderr, "\r\033[K%.*s", width - 1, text);
    line.drawn_ms = clock_ms();
}

void progress_show(const char *format, ...) {
    if (!line.enabled) {
        return;
    }
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line.text, sizeof line.text, format, arguments);
    va_end(arguments);
    if (line.drawn_ms == 0 || clock_ms() - line.drawn_ms >= REDRAW_MS) {
        draw(line.text);
    }
}

void progress_clear(void) {
    if (line.drawn_ms != 0) {
        fputs("\r\033[K", stderr);
    }
    line.drawn_ms = 0;
    line.text[0] = '\0';
}

void progress_await(PGconn *conn) {
    uint64_t began_ms = clock_ms();
    int shown_seconds = 0;
    while (line.enabled && PQisBusy(conn)) {
        // TLS may hold bytes that poll does not see, so the input is also read after a timeout.
        int ready = poll(&(struct pollfd){.fd = PQsocket(conn), .events = POLLIN}, 1, POLL_MS);
        if (ready < 0 || !PQconsumeInput(conn)) {
            break; // PQgetResult goes on waiting, or reports the error
        }
        int seconds = (int)((clock_ms() - began_ms) / 1000);
        if (seconds > shown_seconds) {
            char text[sizeof line.text + 64];
            snprintf(text, sizeof text, "%s%swaiting for the database, %d s", line.text, line.text[0] ? ": " : "",
                     seconds);
            draw(text);
            shown_seconds = seconds;
        }
    }
    if (line.text[0] == '\0') {
        progress_clear();
    }
}
