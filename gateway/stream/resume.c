#include "gateway/stream/resume.h"
#include <assert.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

constexpr size_t ACCESS_DIGITS = 16;

static const char *const reason_names[RESET_REASON_COUNT] = {
#define REASON(id, name, meaning) name,
#include "gateway/stream/reset_reasons.def"
#undef REASON
};

const char *reset_reason_name(enum reset_reason reason) {
    assert((unsigned)reason < RESET_REASON_COUNT);
    return reason_names[reason];
}

struct resume_ask resume_ask_parse(const char *text) {
    const struct resume_ask unreadable = {.kind = RESUME_ASK_UNREADABLE};
    if (!text || text[0] == '\0' || (text[0] == '0' && text[1] == '\0')) {
        return (struct resume_ask){.kind = RESUME_ASK_FRESH};
    }
    if (text[0] < '1' || text[0] > '9') {
        return unreadable;
    }
    int64_t position = 0;
    const char *end = text + strcspn(text, "-");
    for (const char *c = text; c < end; c++) {
        if (*c < '0' || *c > '9' || ckd_mul(&position, position, 10) || ckd_add(&position, position, *c - '0')) {
            return unreadable;
        }
    }
    if (*end == '\0') {
        return (struct resume_ask){.kind = RESUME_ASK_POSITION, .position = position};
    }
    const char *digest = end + 1;
    if (strspn(digest, "0123456789abcdef") != ACCESS_DIGITS || digest[ACCESS_DIGITS] != '\0') {
        return unreadable;
    }
    return (struct resume_ask){.kind = RESUME_ASK_POSITION,
                               .position = position,
                               .is_bookmark = true,
                               .access = strtoull(digest, nullptr, 16)};
}

struct resume_ask resume_ask_newer(struct resume_ask a, struct resume_ask b) {
    static const int ranks[] = {[RESUME_ASK_FRESH] = 0, [RESUME_ASK_UNREADABLE] = 1, [RESUME_ASK_POSITION] = 2};
    if (a.kind != b.kind) {
        return ranks[b.kind] > ranks[a.kind] ? b : a;
    }
    return b.position > a.position || (b.position == a.position && b.is_bookmark) ? b : a;
}

static enum reset_reason reason_for_absence(int64_t position, int64_t oldest, int64_t newest) {
    if (position < oldest) {
        return RESET_HISTORY_EXPIRED;
    }
    return position > newest ? RESET_ID_AHEAD : RESET_STREAM_REWOUND;
}

struct resume_decision resume_decide(int64_t asked, int64_t head, size_t max_replay, const struct resume_facts *facts) {
    if (facts->newest < head || !facts->holds_head) {
        return (struct resume_decision){.kind = RESUME_LAGGING};
    }
    if (!facts->holds) {
        // Another gateway may have sent a position that this standby does not have yet.
        if (asked > facts->newest && !facts->primary) {
            return (struct resume_decision){.kind = RESUME_LAGGING};
        }
        return (struct resume_decision){RESUME_RESET, reason_for_absence(asked, facts->oldest, facts->newest)};
    }
    if (facts->missed > max_replay || facts->over_budget) {
        return (struct resume_decision){RESUME_RESET, RESET_REPLAY_LIMIT};
    }
    return (struct resume_decision){.kind = RESUME_REPLAY};
}
