// resume: decides from a Last-Event-ID whether a client starts fresh, gets a replay, or is reset. Pure. The rules are
// in docs/browsers/stream.md.
#pragma once
#include <stddef.h>
#include <stdint.h>

enum resume_ask_kind { RESUME_ASK_FRESH, RESUME_ASK_POSITION, RESUME_ASK_UNREADABLE };
struct resume_ask {
    enum resume_ask_kind kind;
    int64_t position; // with RESUME_ASK_POSITION
    bool is_bookmark;
    uint64_t access; // of a bookmark: the digest of the rights with which the client reached the position
};

// text is untrusted. NULL, "" and "0" are fresh. A position is a decimal int64_t without a sign or a leading zero.
// A bookmark is a position, a dash and 16 lower-case hexadecimal digits. Everything else is unreadable.
struct resume_ask resume_ask_parse(const char *text);
// Chooses between two ids of one request. A position wins over an unreadable id, which wins over no id. At the same
// position, a bookmark wins.
struct resume_ask resume_ask_newer(struct resume_ask a, struct resume_ask b);

enum reset_reason {
#define REASON(id, name, meaning) RESET_##id,
#include "gateway/stream/reset_reasons.def"
#undef REASON
    RESET_REASON_COUNT
};
const char *reset_reason_name(enum reset_reason reason);

// The log's answer about a position.
struct resume_facts {
    bool primary;     // the answer is from the primary; a standby may lag
    bool holds_head;  // the log holds the gateway's head, so both have the same history
    bool holds;       // the log holds the position asked for
    int64_t oldest;   // of the log; used only if !holds
    int64_t newest;   // of the log
    size_t missed;    // events after it that this client may see; may stop counting at max_replay + 1
    bool over_budget; // there were too many rows to look through
};

enum resume_kind {
    RESUME_REPLAY,
    RESUME_RESET,
    RESUME_LAGGING, // this database cannot decide: ask again, or ask the primary
};
struct resume_decision {
    enum resume_kind kind;
    enum reset_reason reason; // with RESUME_RESET
};
struct resume_decision resume_decide(int64_t asked, int64_t head, size_t max_replay, const struct resume_facts *facts);
