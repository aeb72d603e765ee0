// database: a model of what dispatcher/store/sql does: job rows, leases, and advisory locks that belong to sessions.
// It leaves out the limit on bytes, and a poisoned job counts as cancelled. Its clock is sim_now().
#pragma once
#include "dispatcher/lane/job_store.h"

constexpr int SUBSCRIPTIONS = 3;
constexpr int SEQS = 16;
constexpr int SUBJECTS = 4;
constexpr int MOST_SESSIONS = 16;

struct row {
    enum { ROW_UNWRITTEN, ROW_READY, ROW_WAITING, ROW_HELD, ROW_BLOCKED, ROW_POISONED, ROW_DELIVERED } state;
    uint64_t lease_until_ms, run_at_ms;
    int64_t token; // 0: no lease
    int attempts, uncounted, lost, lost_alone;
};

constexpr int VERSION_BYTES = 12; // as text

struct model_subscription {
    int id, max_in_flight;
    int rate;       // a second; 0: no limit
    int batch_size; // 0: no batches
    bool paused, ordered;
    int64_t customer; // 0: none
    char settings[160];
    int version;
    uint64_t last_end_ms;
    struct row rows[SEQS]; // by seq
    int subjects[SEQS];
    bool large[SEQS]; // a simple claim leaves it
    bool bad[SEQS];   // the receiver rejects each request that has it
};

struct session {
    int64_t owner;
    uint64_t shards;
    bool counted;
    char loaded[SUBSCRIPTIONS][VERSION_BYTES]; // the version of each subscription when its changes were last read
};

extern struct database {
    struct model_subscription subscriptions[SUBSCRIPTIONS];
    struct session *sessions[MOST_SESSIONS]; // NULL: a free place
    bool vacuum_is_held;                     // a delivered job then counts as many entries
    int timeline;                            // counts failovers
    void (*notify)(int subscription_id, int64_t lowest);
    void (*on_cut)(int64_t token);
} database;

// An answer, with the memory that it points to.
struct reply {
    struct store_answer answer;
    struct store_item items[SUBSCRIPTIONS * 5];
    struct subscription_change changes[SUBSCRIPTIONS];
    char versions[SUBSCRIPTIONS][VERSION_BYTES];
    struct job_ref ended[SUBSCRIPTIONS * SEQS], renewed[SUBSCRIPTIONS * SEQS];
    struct claimed_job claimed[SUBSCRIPTIONS * SEQS];
};

int database_index(int subscription_id); // in database.subscriptions
struct row *database_row(struct job_ref job);
void database_connect(struct session *session);
void database_disconnect(const struct session *session); // releases its locks; may be called twice
bool database_is_connected(const struct session *session);
void database_unblock_subjects(void); // the housekeeper's chore
void database_execute(struct session *session, const struct store_request *request, struct reply *ret_reply);
