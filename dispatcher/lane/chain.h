// chain: the jobs of one subject that a lane has claimed for an ordered broker, oldest first. Each is sent when the one
// before it is delivered. A job stays in its chain until its end or return is committed, so the chain knows all that a
// claim cannot see in the database yet. README.md has the rules.
#pragma once

struct chain;

// A job's part of its chain. All zero for a job that has none.
struct chain_link {
    struct chain *chain;
    struct chain_link *earlier, *later;
    int ahead;     // jobs of the chain that held a slot when it joined
    bool follows;  // it joined before the end of an earlier job was committed
    bool in_doubt; // since it joined, a round has failed or the session has ended
};

// `chains` is a hash table; NULL is an empty one.
void chain_join(struct chain **chains, struct chain_link *link, int subscription_id,
                const char *subject); // as the last
void chain_leave(struct chain **chains, const struct chain_link *link);
void chain_doubt_all(struct chain *chains);

void chain_count_slot(const struct chain_link *link, int change); // it takes a slot (1), or returns it (-1)
int chain_slots(const struct chain_link *link);                   // held by the jobs of its chain; 0 without a chain
