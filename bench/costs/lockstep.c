// Preloaded into PostgreSQL and into the programs, so that neither time nor the scheduler changes their work.
// lockstep.mjs is its other end.
#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>
#include <valgrind/callgrind.h>

// ---- All clocks show the milliseconds in the file $COSTS_CLOCK.

static const volatile int64_t *clock_file;

static int64_t now_ms(void) {
    if (!clock_file) {
        const char *path = getenv("COSTS_CLOCK");
        int file = path ? open(path, O_RDONLY) : -1;
        clock_file = mmap(nullptr, sizeof *clock_file, PROT_READ, MAP_SHARED, file, 0);
        if (clock_file == MAP_FAILED) {
            abort();
        }
        close(file);
    }
    return *clock_file;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    *time = (struct timespec){now_ms() / 1000, now_ms() % 1000 * 1000000};
    return 0;
}

int gettimeofday(struct timeval *time, void *zone) {
    *time = (struct timeval){now_ms() / 1000, now_ms() % 1000 * 1000};
    return 0;
}

static int wait_really(int epoll, struct epoll_event *events, int most, int timeout_ms) {
    return (int)syscall(SYS_epoll_pwait, epoll, events, most, timeout_ms, nullptr, 0);
}

#ifdef SERVER
// ---- An idle session begins to count at SIGWINCH, and writes its counts at SIGVTALRM. PostgreSQL uses neither.

extern struct {
    int64_t records, images, bytes;
} pgWalUsage [[gnu::weak]]; // valgrind's launcher loads this library too

static volatile sig_atomic_t request;

// Callgrind cannot begin inside a signal handler.
static void note_request(int number) {
    request = number;
}

[[gnu::constructor]] static void handle_signals(void) {
    signal(SIGWINCH, note_request);
    signal(SIGVTALRM, note_request);
}

int epoll_wait(int epoll, struct epoll_event *events, int most, int timeout_ms) {
    static int64_t wal_before;
    if (request == SIGWINCH) {
        wal_before = pgWalUsage.bytes;
        CALLGRIND_START_INSTRUMENTATION;
        CALLGRIND_ZERO_STATS;
    } else if (request == SIGVTALRM) {
        char note[40];
        snprintf(note, sizeof note, "wal=%lld", (long long)(pgWalUsage.bytes - wal_before));
        CALLGRIND_DUMP_STATS_AT(note);
    }
    request = 0;
    return wait_really(epoll, events, most, timeout_ms);
}

// The alarms of timeouts would come by the kernel's clock.
int setitimer(__itimer_which_t which, const struct itimerval *next, struct itimerval *last) {
    return 0;
}

#else
// ---- A program's event loop turns once for each byte from descriptor 3. It answers 1 if it had something to do.

constexpr int TURNS = 3;

int epoll_pwait(int epoll, struct epoll_event *events, int most, int timeout_ms, const sigset_t *mask) {
    if (gettid() != getpid()) {
        return wait_really(epoll, events, most, timeout_ms);
    }
    int64_t due_ms = timeout_ms < 0 ? INT64_MAX : now_ms() + timeout_ms;
    for (char answer = 1;; answer = 0) {
        if (write(TURNS, &answer, 1) != 1 || read(TURNS, &answer, 1) != 1) {
            _exit(1);
        }
        int count = wait_really(epoll, events, most, 0);
        if (count != 0 || now_ms() >= due_ms) {
            return count;
        }
    }
}

int epoll_wait(int epoll, struct epoll_event *events, int most, int timeout_ms) {
    return epoll_pwait(epoll, events, most, timeout_ms, nullptr);
}
#endif
