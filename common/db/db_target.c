#include "common/db/db_target.h"
#include "common/base/buffer.h"
#include "common/base/config.h"
#include "common/base/memory.h"
#include "common/base/random.h"
#include "common/base/rotation.h"
#include "common/db/db_array.h"
#include "common/db/db_url.h"
#include "common/net/dead_addresses.h"
#include <arpa/inet.h>
#include <errno.h>
#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int DEFAULT_TIMEOUT_MS = 10000;
constexpr int MAX_ADDRESS_BYTES = 64;
constexpr int REASONS_MOST_BYTES = 340; // leaves room in an error for its context and remedy

// One item of the lists host, hostaddr and port. "": libpq's default.
struct host {
    char *name, *address, *port; // owned
};

struct db_target {
    enum db_target_owner owner;
    const char *followed_url;  // NULL: the URL never changes
    PQconninfoOption *options; // NULL: the URL is invalid, and error says why
    struct error error;

    // Of one round.
    PQconninfoOption *defaults;
    struct host *hosts;
    size_t host_count, hosts_taken;
    struct resolver_answer answer; // of the current host, if it has a name
    size_t addresses_taken;
    char address[MAX_ADDRESS_BYTES];
    enum { PASS_ONLY, PASS_STANDBYS, PASS_ANY } pass; // prefer-standby goes through the hosts twice
    bool shuffles, ended;
    uint64_t timeout_ms;
    struct buffer place, addresses;
};

struct db_target *db_target_new(const char *url, enum db_target_owner owner) {
    struct db_target *target = memory_alloc(sizeof *target);
    target->owner = owner;
    target->followed_url = rotation_is_followed(url) ? url : nullptr;
    target->options = db_url_read(url, &target->error);
    return target;
}

static void round_free(struct db_target *target) {
    for (size_t i = 0; i < target->host_count; i++) {
        free(target->hosts[i].name);
        free(target->hosts[i].address);
        free(target->hosts[i].port);
    }
    free(target->hosts);
    PQconninfoFree(target->defaults);
    buffer_free(&target->place);
    buffer_free(&target->addresses);
    *target = (struct db_target){.owner = target->owner,
                                 .followed_url = target->followed_url,
                                 .options = target->options,
                                 .error = target->error};
}

void db_target_free(struct db_target *target) {
    round_free(target);
    PQconninfoFree(target->options);
    free(target);
}

// ---- parameters

// libpq's defaults for values missing from the URL: environment variables and the service file.
static PQconninfoOption *defaults_read(const struct db_target *target) {
    const char *service = db_url_value(target->options, "service");
    char *before = memory_copy_text(getenv("PGSERVICE"));
    if (service) {
        setenv("PGSERVICE", service, 1);
    }
    PQconninfoOption *defaults = PQconndefaults();
    if (service && before) {
        setenv("PGSERVICE", before, 1);
    } else if (service) {
        unsetenv("PGSERVICE");
    }
    free(before);
    return defaults;
}

// The value that libpq would use, or "".
static const char *parameter(const struct db_target *target, const char *keyword) {
    const char *value = db_url_value(target->options, keyword);
    value = value ? value : db_url_value(target->defaults, keyword);
    return value ? value : "";
}

[[nodiscard]] static bool timeout_read(struct db_target *target) {
    const char *text = parameter(target, "connect_timeout");
    char *end;
    errno = 0;
    long seconds = strtol(text, &end, 10), ms;
    if (!*text) {
        target->timeout_ms = DEFAULT_TIMEOUT_MS;
    } else if (end != text && !end[strspn(end, " \t\r\n")] && errno == 0 && seconds <= INT_MAX) {
        seconds += seconds == 1 && PQlibVersion() < 170000; // the least that these versions wait
        target->timeout_ms = seconds > 0 ? (uint64_t)seconds * 1000 : 0;
    } else if (config_parse_duration_ms(text, &ms, nullptr)) {
        target->timeout_ms = (uint64_t)ms;
    } else {
        return error_set(&target->error, ERROR_USAGE,
                         "connect_timeout of the database URL, or PGCONNECT_TIMEOUT, is not a number of seconds: write "
                         "connect_timeout=5");
    }
    return true;
}

static bool replication_is_off(struct db_target *target) {
    static const char *const off[] = {"", "0", "off", "false", "no"};
    for (size_t i = 0; i < sizeof off / sizeof *off; i++) {
        if (strcasecmp(parameter(target, "replication"), off[i]) == 0) {
            return true;
        }
    }
    return error_set(&target->error, ERROR_USAGE,
                     "the database URL asks for a replication connection, which cannot run Rowbell's statements: "
                     "remove the parameter replication");
}

// ---- the list of hosts

static size_t list_count(const char *list) {
    size_t count = *list != '\0';
    for (; *list; list++) {
        count += *list == ',';
    }
    return count;
}

// Returns a copy of one item of a comma-separated list, or of "" if it is missing.
static char *list_item(const char *list, size_t index) {
    for (; index > 0; index--) {
        list += strcspn(list, ",");
        list += *list == ',';
    }
    char *item = memory_copy_text(list);
    item[strcspn(item, ",")] = '\0';
    return item;
}

static void shuffle(void *items, size_t count, size_t size) {
    unsigned char *bytes = items;
    for (size_t last = count; last-- > 1;) {
        size_t other = (size_t)(random_unit() * (double)(last + 1));
        for (size_t i = 0; i < size; i++) {
            unsigned char byte = bytes[last * size + i];
            bytes[last * size + i] = bytes[other * size + i];
            bytes[other * size + i] = byte;
        }
    }
}

[[nodiscard]] static bool hosts_read(struct db_target *target) {
    const char *names = parameter(target, "host"), *addresses = parameter(target, "hostaddr");
    const char *ports = parameter(target, "port");
    size_t count = *addresses ? list_count(addresses) : *names ? list_count(names) : 1;
    if (*names && list_count(names) != count) {
        return error_set(&target->error, ERROR_USAGE,
                         "the database URL has %zu in host and %zu in hostaddr: give one address for each host",
                         list_count(names), count);
    }
    if (list_count(ports) > 1 && list_count(ports) != count) {
        return error_set(&target->error, ERROR_USAGE,
                         "the database URL has %zu in host and %zu in port: give one port, or one for each host", count,
                         list_count(ports));
    }
    target->hosts = memory_array(count, sizeof *target->hosts);
    target->host_count = count;
    for (size_t i = 0; i < count; i++) {
        target->hosts[i] = (struct host){.name = list_item(names, i),
                                         .address = list_item(addresses, i),
                                         .port = list_item(ports, list_count(ports) > 1 ? i : 0)};
        const char *name = target->hosts[i].name;
        if (*name && *name != '/' && strchr(name + 1, '@')) { // messages would show a part of the password as a host
            return error_set(&target->error, ERROR_USAGE,
                             "the database URL is malformed: write an @ in the user or the password as %%40");
        }
    }
    if (target->shuffles) {
        shuffle(target->hosts, count, sizeof *target->hosts);
    }
    return true;
}

static void addresses_write(struct db_target *target) {
    const char *database = *parameter(target, "dbname") ? parameter(target, "dbname") : parameter(target, "user");
    struct buffer one = {0};
    db_array_begin(&target->addresses);
    for (size_t i = 0; i < target->host_count; i++) {
        const struct host *host = &target->hosts[i];
        buffer_clear(&one);
        buffer_format(&one, "%s:%s/%s?user=%s", *host->name ? host->name : host->address,
                      *host->port ? host->port : "5432", database, parameter(target, "user"));
        db_array_text(&target->addresses, one.bytes);
    }
    db_array_end(&target->addresses);
    buffer_free(&one);
}

const char *db_target_addresses(const struct db_target *target) {
    return target->addresses.bytes;
}

void db_target_begin(struct db_target *target) {
    round_free(target);
    target->ended = true;
    if (target->followed_url) {
        PQconninfoFree(target->options);
        target->options = db_url_read(target->followed_url, &target->error);
    }
    if (!target->options) {
        return;
    }
    target->error = (struct error){0};
    target->defaults = defaults_read(target);
    target->shuffles = strcmp(parameter(target, "load_balance_hosts"), "random") == 0;
    target->pass = strcmp(parameter(target, "target_session_attrs"), "prefer-standby") == 0 ? PASS_STANDBYS : PASS_ONLY;
    target->ended = !timeout_read(target) || !replication_is_off(target) || !hosts_read(target);
    addresses_write(target);
}

// Open connections stay, so another name would put one process into two databases. The name is also what a URL that was
// cut off has lost.
[[nodiscard]] static bool take_url(void *old_url, const char *url, struct error *ret_error) {
    struct db_target *old = db_target_new(old_url, DB_TARGET_PROCESS), *next = db_target_new(url, DB_TARGET_PROCESS);
    const char *old_name = db_url_value(old->options, "dbname"), *name = db_url_value(next->options, "dbname");
    db_target_begin(next);
    *ret_error = next->error;
    bool ok = !next->ended && (strcmp(old_name ? old_name : "", name ? name : "") == 0 ||
                               error_set(ret_error, ERROR_USAGE,
                                         "the URL is cut off, or names another database, which needs a restart"));
    db_target_free(old);
    db_target_free(next);
    return ok;
}

void db_target_allow_rotation(const char *url) {
    rotation_allow(url, take_url, (void *)url);
}

// The URL wins over the service file, that over PGPASSWORD, and that over the password file.
bool db_target_password_is_fixed(const struct db_target *target) {
    const char *in_url = db_url_value(target->options, "password"), *variable = getenv("PGPASSWORD");
    if (in_url && *in_url) {
        return !rotation_can_change(target->followed_url);
    }
    return variable && *variable && strcmp(parameter(target, "password"), variable) == 0;
}

static const struct host *host_now(const struct db_target *target) {
    return &target->hosts[target->hosts_taken - 1];
}

// Neither a socket's directory nor an address.
static bool is_name(const char *host) {
    unsigned char address[sizeof(struct in_addr)];
    return *host && *host != '/' && *host != '@' && !strchr(host, ':') && inet_pton(AF_INET, host, address) != 1;
}

enum db_target_step db_target_next(struct db_target *target) {
    if (target->ended) {
        return DB_TARGET_END;
    }
    while (target->addresses_taken < target->answer.count) {
        const union resolver_address *address = &target->answer.addresses[target->addresses_taken++];
        socklen_t size = address->any.sa_family == AF_INET6 ? sizeof address->v6 : sizeof address->v4;
        if (getnameinfo(&address->any, size, target->address, sizeof target->address, nullptr, 0, NI_NUMERICHOST) ==
            0) {
            return DB_TARGET_TRY;
        }
    }
    if (target->hosts_taken == target->host_count && target->pass == PASS_STANDBYS) {
        target->pass = PASS_ANY;
        target->hosts_taken = 0;
        target->error = (struct error){0};
    }
    if (target->hosts_taken == target->host_count) {
        return DB_TARGET_END;
    }
    const struct host *host = &target->hosts[target->hosts_taken++];
    snprintf(target->address, sizeof target->address, "%s", host->address);
    return !*host->address && is_name(host->name) ? DB_TARGET_LOOK_UP : DB_TARGET_TRY;
}

const char *db_target_name(const struct db_target *target) {
    return host_now(target)->name;
}

void db_target_found(struct db_target *target, const struct resolver_answer *answer) {
    target->answer = *answer;
    target->addresses_taken = 0;
    if (target->shuffles) {
        shuffle(target->answer.addresses, answer->count, sizeof *answer->addresses);
    }
    dead_addresses_put_last(&target->answer, atoi(host_now(target)->port));
}

// ---- one place

static void place_add(struct buffer *place, const char *keyword, const char *value) {
    buffer_format(place, "%s='", keyword);
    for (; *value; value++) {
        buffer_format(place, "%s%c", *value == '\'' || *value == '\\' ? "\\" : "", *value);
    }
    buffer_text(place, "' ");
}

// Looking for Kerberos credentials can block, so a process does it only on request. In a service file, prefer cannot be
// told from the default.
static bool gss_is_wanted(const struct db_target *target) {
    return db_url_value(target->options, "gssencmode") || getenv("PGGSSENCMODE") ||
           strcmp(parameter(target, "gssencmode"), "prefer") != 0;
}

// The last of two equal keywords wins. Only in a string does an empty value keep libpq from using its variables, which
// may hold whole lists. No application_name: a transaction pooler would leave it behind.
PGconn *db_target_start(struct db_target *target) {
    struct buffer *place = &target->place;
    bool process = target->owner == DB_TARGET_PROCESS;
    buffer_clear(place);
    for (const PQconninfoOption *option = target->options; option->keyword; option++) {
        if (option->val && *option->val) {
            place_add(place, option->keyword, option->val);
        }
    }
    place_add(place, "host", host_now(target)->name); // certificates and the password file go by the name
    place_add(place, "hostaddr", target->address);
    place_add(place, "port", host_now(target)->port);
    if (target->pass != PASS_ONLY) {
        place_add(place, "target_session_attrs", target->pass == PASS_STANDBYS ? "standby" : "any");
    }
    if (process || !*parameter(target, "client_encoding")) {
        place_add(place, "client_encoding", "UTF8");
    }
    if (process && !gss_is_wanted(target)) {
        place_add(place, "gssencmode", "disable");
    }
    // TCP gives up a machine that has acknowledged nothing for 5 s, also during a connect. keepalives=0 turns that off.
    static const char *const tcp[][2] = {
        {"keepalives_idle", "2"}, {"keepalives_interval", "1"}, {"tcp_user_timeout", "5000"}};
    for (size_t i = 0; process && i < sizeof tcp / sizeof *tcp; i++) {
        if (!*parameter(target, tcp[i][0])) {
            place_add(place, tcp[i][0], tcp[i][1]);
        }
    }
    PGconn *pg = PQconnectStart(buffer_cstr(place));
    PQsetErrorVerbosity(pg, PQERRORS_VERBOSE); // for db_error_from_conn
    return pg;
}

const char *db_target_place(const struct db_target *target) {
    return target->place.bytes;
}

uint64_t db_target_timeout_ms(const struct db_target *target) {
    return target->timeout_ms;
}

// ---- failures

// libpq names only the address if it was given one.
static struct error with_name(const struct db_target *target, const struct error *error) {
    static const char lead[] = "connection to server at ";
    const char *name = host_now(target)->name;
    struct error named = *error;
    size_t length = strlen(lead) + strlen(target->address) + 2;
    if (is_name(name) && *target->address && strncmp(error->text, lead, strlen(lead)) == 0 &&
        strlen(error->text) > length && error->text[length - 1] == '"') {
        error_set(&named, error->code, "%s\"%s\" (%s)%s", lead, name, target->address, error->text + length);
        memcpy(named.sqlstate, error->sqlstate, sizeof named.sqlstate);
    }
    return named;
}

// The error lists the reasons of all places, as far as they fit. What a server itself said comes first.
void db_target_failed(struct db_target *target, const struct error *failure) {
    const struct error named = with_name(target, failure), *error = &named;
    target->ended = error->code == ERROR_AUTH || error->code == ERROR_USAGE;
    if (target->ended || target->error.code == ERROR_NONE) {
        target->error = *error;
        return;
    }
    struct error earlier = target->error;
    bool leads = *error->sqlstate && !*earlier.sqlstate;
    const struct error *first = leads ? error : &earlier, *second = leads ? &earlier : error;
    if (strlen(first->text) + strlen(second->text) > REASONS_MOST_BYTES) {
        target->error = *first;
        return;
    }
    error_set(&target->error, first->code, "%s; %s", first->text, second->text);
    memcpy(target->error.sqlstate, first->sqlstate, sizeof first->sqlstate);
}

void db_target_silent(struct db_target *target, uint64_t waited_ms) {
    const struct host *host = host_now(target);
    if (!*host->address && is_name(host->name) && target->addresses_taken > 0) {
        dead_addresses_add(&target->answer.addresses[target->addresses_taken - 1], atoi(host->port));
    }
    bool both = *host->name && *target->address;
    const char *name = *host->name ? host->name : *target->address ? target->address : "the local socket";
    struct error error;
    error_set(&error, ERROR_TIMEOUT, "no answer within %llu ms from %.100s%s%s%s, port %s",
              (unsigned long long)waited_ms, name, both ? " (" : "", both ? target->address : "", both ? ")" : "",
              *host->port ? host->port : "5432");
    db_target_failed(target, &error);
}

const struct error *db_target_error(const struct db_target *target) {
    return &target->error;
}
