#include "tests/support/search_fake.h"
#include "tests/support/fixture.h"
#include "tests/support/search_real.h"
#include "tests/support/support.h"
#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

constexpr int MAX_CONNECTIONS = 256;

struct connection {
    int fd;
    char *bytes;
    size_t length;
    uint64_t due_ms; // what arrived is looked at from then on
    bool deaf;       // Meilisearch may answer nothing more on a connection after a 413
};

struct search_fake {
    char *authorization;
    char url[64];
    int listen_fd;
    pthread_t thread;
    pthread_mutex_t lock; // guards what follows
    struct search_model model;
    struct search_real *real; // NULL: the model answers
    int most_requests, overlaps, busy;
    const char *refused_text;
    int refused_status;
    void (*on_request)(void *arg, const char *path, const char *body);
    void *on_request_arg;
    bool down;
    size_t max_bytes;
    unsigned jitter_ms, seed;
    struct connection connections[MAX_CONNECTIONS]; // the thread's own
    int connection_count;
    const struct connection *current; // whose request is looked at
};

static struct search_fake *fakes[8];
static int fake_count;

static struct search_answer engine_answer(struct search_fake *fake, const struct search_request *request) {
    struct search_answer answer =
        (fake->model.kind == FAKE_BULK ? search_model_bulk : search_model_meilisearch)(&fake->model, request);
    return fake->real ? search_real_answer(fake->real, &fake->model, request, answer) : answer;
}

// Counts the documents of a _bulk request that another request, which has arrived and is not answered, writes too.
static void note_overlaps(struct search_fake *fake, const char *body, size_t length) {
    static const char mark[] = "\"_id\":\"";
    const char *end = body + length;
    for (const char *at = body; (at = memmem(at, (size_t)(end - at), mark, sizeof mark - 1)); at++) {
        size_t item = sizeof mark + strcspn(at + sizeof mark - 1, "\"");
        for (int i = 0; i < fake->connection_count; i++) {
            const struct connection *other = &fake->connections[i];
            fake->overlaps +=
                other != fake->current && other->length > 0 && memmem(other->bytes, other->length, at, item);
        }
    }
}

// ---- HTTP

static bool head_line(const char *head, const char *name, char *ret_value, size_t size) {
    char wanted[64];
    snprintf(wanted, sizeof wanted, "\r\n%s:", name);
    const char *at = strcasestr(head, wanted);
    ret_value[0] = '\0';
    if (!at) {
        return false;
    }
    at += strlen(wanted);
    at += strspn(at, " ");
    snprintf(ret_value, size, "%.*s", (int)strcspn(at, "\r"), at);
    return true;
}

static struct search_answer handle(struct search_fake *fake, char *head, const char *body, size_t length) {
    char method[16], target[4096], type[100], authorization[300];
    if (sscanf(head, "%15s %4095s", method, target) != 2) {
        return search_model_complain(&fake->model, 400, "no request line");
    }
    char *query = strchr(target, '?');
    if (query) {
        *query++ = '\0';
    }
    head_line(head, "content-type", type, sizeof type);
    head_line(head, "authorization", authorization, sizeof authorization);
    if (fake->authorization && strcmp(authorization, fake->authorization) != 0) {
        return search_model_reply(401, "{\"message\":\"missing or wrong authorization\"}");
    }
    if (fake->busy > 0) {
        fake->busy--;
        return search_model_reply(429, "{\"message\":\"too many requests\"}");
    }
    if (fake->max_bytes && length > fake->max_bytes) {
        return search_model_reply(413, "{\"message\":\"payload too large\",\"code\":\"payload_too_large\"}");
    }
    if (fake->refused_text && strstr(target, fake->refused_text)) {
        return search_model_reply(fake->refused_status, "{\"message\":\"refused by the test\"}");
    }
    note_overlaps(fake, body, length);
    if (fake->on_request) {
        char *text = strndup(body, length);
        fake->on_request(fake->on_request_arg, target, text);
        free(text);
    }
    return engine_answer(fake, &(struct search_request){method, target, query ? query : "", type, body, length});
}

// True while there was a whole request.
static bool request_take(struct search_fake *fake, struct connection *connection) {
    const char *blank = connection->length ? memmem(connection->bytes, connection->length, "\r\n\r\n", 4) : nullptr;
    if (!blank || connection->deaf) {
        return false;
    }
    size_t head_length = (size_t)(blank - connection->bytes) + 4;
    char *head = strndup(connection->bytes, head_length);
    char value[32];
    size_t length = head_line(head, "content-length", value, sizeof value) ? strtoul(value, nullptr, 10) : 0;
    if (connection->length < head_length + length) {
        free(head);
        return false;
    }
    pthread_mutex_lock(&fake->lock);
    fake->current = connection;
    struct search_answer answer = handle(fake, head, connection->bytes + head_length, length);
    pthread_mutex_unlock(&fake->lock);
    char *text;
    int size =
        asprintf(&text, "HTTP/1.1 %d Fake\r\n%sContent-Type: application/json\r\nContent-Length: %zu\r\n\r\n%s",
                 answer.status, answer.status == 429 ? "Retry-After: 1\r\n" : "", strlen(answer.body), answer.body);
    for (int sent = 0; sent < size;) {
        ssize_t now = send(connection->fd, text + sent, (size_t)(size - sent), MSG_NOSIGNAL);
        if (now <= 0) {
            break;
        }
        sent += (int)now;
    }
    free(text);
    free(answer.body);
    free(head);
    connection->length -= head_length + length;
    memmove(connection->bytes, connection->bytes + head_length + length, connection->length);
    connection->deaf = answer.status == 413 && fake->model.kind == FAKE_MEILISEARCH;
    return true;
}

static bool connection_turn(struct search_fake *fake, struct connection *connection) {
    char chunk[65536];
    ssize_t got = recv(connection->fd, chunk, sizeof chunk, MSG_DONTWAIT);
    if (got <= 0) {
        return got < 0 && (errno == EAGAIN || errno == EINTR);
    }
    connection->bytes = realloc(connection->bytes, connection->length + (size_t)got + 1);
    memcpy(connection->bytes + connection->length, chunk, (size_t)got);
    connection->length += (size_t)got;
    pthread_mutex_lock(&fake->lock);
    bool down = fake->down;
    if (fake->jitter_ms) {
        connection->due_ms = support_now_ms() + (unsigned)rand_r(&fake->seed) % fake->jitter_ms;
    }
    pthread_mutex_unlock(&fake->lock);
    return !down;
}

static void requests_answer(struct search_fake *fake) {
    for (int i = 0; i < fake->connection_count; i++) {
        if (fake->connections[i].length > 0 && support_now_ms() >= fake->connections[i].due_ms) {
            while (request_take(fake, &fake->connections[i])) {
            }
        }
    }
}

static bool any_late(const struct search_fake *fake) {
    for (int i = 0; i < fake->connection_count; i++) {
        if (fake->connections[i].length > 0 && fake->connections[i].due_ms > support_now_ms()) {
            return true;
        }
    }
    return false;
}

static void note_open(struct search_fake *fake) {
    int open = 0;
    for (int i = 0; i < fake->connection_count; i++) {
        open += fake->connections[i].length > 0;
    }
    pthread_mutex_lock(&fake->lock);
    fake->most_requests = open > fake->most_requests ? open : fake->most_requests;
    pthread_mutex_unlock(&fake->lock);
}

static void *fake_run(void *arg) {
    struct search_fake *fake = arg;
    struct pollfd fds[MAX_CONNECTIONS + 1];
    for (;;) {
        int polled = fake->connection_count;
        fds[0] = (struct pollfd){.fd = fake->listen_fd, .events = polled < MAX_CONNECTIONS ? POLLIN : 0};
        for (int i = 0; i < polled; i++) {
            fds[i + 1] = (struct pollfd){.fd = fake->connections[i].fd, .events = POLLIN};
        }
        poll(fds, (nfds_t)polled + 1, any_late(fake) ? 1 : -1);
        for (int i = polled - 1; i >= 0; i--) {
            if (!fds[i + 1].revents || connection_turn(fake, &fake->connections[i])) {
                continue;
            }
            close(fake->connections[i].fd);
            free(fake->connections[i].bytes);
            fake->connections[i] = fake->connections[--fake->connection_count];
        }
        note_open(fake);
        requests_answer(fake);
        if (fds[0].revents) {
            int fd = accept4(fake->listen_fd, nullptr, nullptr, SOCK_CLOEXEC);
            if (fd >= 0) {
                fake->connections[fake->connection_count++] = (struct connection){.fd = fd};
            }
        }
    }
    return nullptr;
}

// ---- For tests. The thread ends with the test's process.

struct search_fake *search_fake_start(enum search_fake_kind kind, const char *authorization) {
    struct search_fake *fake = fakes[fake_count++] = calloc(1, sizeof *fake);
    fake->model.kind = kind;
    fake->real = search_real_new(kind);
    fake->authorization = authorization ? strdup(authorization) : nullptr;
    fake->listen_fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    ck_assert_int_eq(bind(fake->listen_fd, (struct sockaddr *)&address, size), 0);
    ck_assert_int_eq(listen(fake->listen_fd, 128), 0);
    ck_assert_int_eq(getsockname(fake->listen_fd, (struct sockaddr *)&address, &size), 0);
    snprintf(fake->url, sizeof fake->url, "http://127.0.0.1:%d", ntohs(address.sin_port));
    pthread_mutex_init(&fake->lock, nullptr);
    ck_assert_int_eq(pthread_create(&fake->thread, nullptr, fake_run, fake), 0);
    return fake;
}

const char *search_fake_url(const struct search_fake *fake) {
    return fake->url;
}

static struct search_answer call(struct search_fake *fake, const char *method, const char *path, const char *body) {
    pthread_mutex_lock(&fake->lock);
    struct search_answer answer =
        engine_answer(fake, &(struct search_request){method, path, "", "application/json", body, strlen(body)});
    pthread_mutex_unlock(&fake->lock);
    support_keep(answer.body);
    ck_assert_msg(answer.status < 300, "%s %s: %d %s", method, path, answer.status, answer.body);
    return answer;
}

struct awaited_task {
    struct search_fake *fake;
    char path[40];
};

static bool task_has_succeeded(void *arg) {
    struct awaited_task *task = arg;
    const char *answer = call(task->fake, "GET", task->path, "").body;
    ck_assert_msg(!strstr(answer, "\"failed\""), "%s", answer);
    return strstr(answer, "\"succeeded\"");
}

const char *search_fake_call(struct search_fake *fake, const char *method, const char *path, const char *body) {
    struct search_answer answer = call(fake, method, path, body);
    if (answer.status == 202) {
        struct awaited_task task = {.fake = fake};
        json_object *root = json_tokener_parse(answer.body);
        snprintf(task.path, sizeof task.path, "/tasks/%s", search_model_text(root, "taskUid"));
        json_object_put(root);
        wait_for(task_has_succeeded, &task, HANG_MS, "the task");
    }
    return answer.body;
}

int search_fake_count(struct search_fake *fake, const char *index) {
    struct search_model *model = &fake->model;
    int count = 0;
    pthread_mutex_lock(&fake->lock);
    search_model_run_tasks(model, model->task_count);
    for (size_t i = 0; i < model->document_count; i++) {
        count += model->documents[i].source && strcmp(model->documents[i].index, index) == 0;
    }
    count = fake->real ? search_real_count(fake->real, index) : count;
    pthread_mutex_unlock(&fake->lock);
    return count;
}

static json_object *source_of(struct search_model *model, const char *index, const char *key) { // owned
    search_model_run_tasks(model, model->task_count);
    for (size_t i = 0; i < model->document_count; i++) {
        const struct search_document *document = &model->documents[i];
        const char *its_key = search_model_text(document->source, "rowbell_key");
        if (its_key && strcmp(its_key, key) == 0 && strcmp(document->index, index) == 0) {
            return json_object_get(document->source);
        }
    }
    return nullptr;
}

const char *search_fake_field(struct search_fake *fake, const char *index, const char *key, const char *field) {
    pthread_mutex_lock(&fake->lock);
    json_object *source = fake->real ? search_real_source(fake->real, index, key) : source_of(&fake->model, index, key);
    const char *found = source ? support_keep_text(search_model_text(source, field)) : nullptr;
    json_object_put(source);
    pthread_mutex_unlock(&fake->lock);
    return found;
}

const char *search_fake_complaint(struct search_fake *fake) {
    pthread_mutex_lock(&fake->lock);
    char *text = strdup(fake->model.complaint);
    pthread_mutex_unlock(&fake->lock);
    return support_keep(text);
}

static int read_int(struct search_fake *fake, const int *field) {
    pthread_mutex_lock(&fake->lock);
    int value = *field;
    pthread_mutex_unlock(&fake->lock);
    return value;
}

int search_fake_requests(struct search_fake *fake) {
    return read_int(fake, &fake->model.requests);
}

int search_fake_largest_batch(struct search_fake *fake) {
    return read_int(fake, &fake->model.largest_batch);
}

int search_fake_most_open(struct search_fake *fake) {
    return read_int(fake, &fake->model.most_open);
}

int search_fake_most_requests(struct search_fake *fake) {
    return read_int(fake, &fake->most_requests);
}

int search_fake_overlaps(struct search_fake *fake) {
    return read_int(fake, &fake->overlaps);
}

void search_fake_down(struct search_fake *fake, bool down) {
    pthread_mutex_lock(&fake->lock);
    fake->down = down;
    pthread_mutex_unlock(&fake->lock);
}

void search_fake_busy(struct search_fake *fake, int requests) {
    pthread_mutex_lock(&fake->lock);
    fake->busy = requests;
    pthread_mutex_unlock(&fake->lock);
}

void search_fake_limit(struct search_fake *fake, size_t max_bytes) {
    pthread_mutex_lock(&fake->lock);
    fake->max_bytes = max_bytes;
    pthread_mutex_unlock(&fake->lock);
}

void search_fake_jitter(struct search_fake *fake, unsigned max_ms, unsigned seed) {
    pthread_mutex_lock(&fake->lock);
    fake->jitter_ms = max_ms;
    fake->seed = seed;
    pthread_mutex_unlock(&fake->lock);
}

void search_fake_refuse(struct search_fake *fake, const char *text, int status) {
    pthread_mutex_lock(&fake->lock);
    fake->refused_text = text;
    fake->refused_status = status;
    pthread_mutex_unlock(&fake->lock);
}

void search_fake_watch(struct search_fake *fake, void (*on_request)(void *arg, const char *path, const char *body),
                       void *arg) {
    pthread_mutex_lock(&fake->lock);
    fake->on_request = on_request;
    fake->on_request_arg = arg;
    pthread_mutex_unlock(&fake->lock);
}
