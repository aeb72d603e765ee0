// broker_target: a broker subscription's checked settings and opened secrets. Pure, but it reads the authorities' file.
//
//   url = scheme "://" host[":" port] {"," host[":" port]} ["/" path]
//
// rowbell.broker_url_problem has the same rules in SQL. Both are tested with tests/dispatcher/broker/test_settings.c.
#pragma once
#include "common/net/egress.h"
#include "common/rules/brokers.h"
#include "common/rules/settings.h"
#include "common/secrets/seal.h"

struct broker_url {
    enum broker_kind kind;
    bool tls;
    int host_count;
    struct broker_host {
        char name[256]; // without brackets
        char port[8];
    } hosts[BROKER_HOSTS_MOST];
    const char *path; // view of the text, without the first slash; "" if the URL has none
};

// The error never quotes the URL, which may hold a password by mistake.
[[nodiscard]] bool broker_url_parse(const char *text, struct broker_url *ret_url, struct error *ret_error);

// What a process offers to all its brokers.
struct broker_rules {
    const struct egress_policy *egress; // keeps
    const char *ca_file;                // keeps; PEM, trusted besides the system's authorities; may be NULL
    bool ca_only;                       // trusts only ca_file
};

struct broker_target {
    struct settings values;
    struct broker_url url;
    const struct egress_policy *egress;
    const char *topic;                  // the template
    char seal_id[40], source[65];       // as stored
    struct buffer password, client_key; // opened; empty if there is none
    struct buffer authorities;          // PEM; empty: the system's
    char *types;                        // owned; as stored
    bool of_operator;                   // as stored
    bool counts_replicas;               // wait_replicas is not set, which differs from 0
    bool shares_keys;                   // the option key can give two subjects the same key
};

// What the database has.
struct broker_stored {
    const char *settings;
    const char *secret;  // NULL if there is none
    const char *seal_id; // tells the subscription from all others
    const char *source;  // the id of the installation
    bool of_operator;    // its owner is one, so it may use the credentials of this process
    const char *types;   // its patterns, with spaces between them
};

// Errors never contain a secret. Close the target also after a failure.
[[nodiscard]] bool broker_target_init(struct broker_target *target, const struct broker_stored *stored,
                                      const struct seal_keys *keys, const struct broker_rules *rules,
                                      struct error *ret_error);
void broker_target_close(struct broker_target *target);

// What to append to an error of TLS: a remedy if the target has no authorities at all, else "".
const char *broker_target_tls_hint(const struct broker_target *target);
