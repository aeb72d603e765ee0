// fair_share: shares free slots among the subscriptions that want them. Pure.
//
// A slot costs the time for which it is held, so receivers are classed by that time. held_ms is a mean weighted by the
// time itself (the sum of squares divided by the sum). So a thousand fast answers do not hide two long ones, and one
// slow answer among thousands does not make a receiver slow.
//
//   quick    holds slots briefly. Quick receivers may use 7/8 of the slots. The last eighth is for receivers with
//            nothing in flight, because many quick ones can become slow at once
//   unknown  has not answered yet. Unknown and slow receivers together may use 3/4 of the slots
//   slow     holds slots for more than a second. Slow receivers together may use half of the slots
//
// So slow receivers never fill the process, and a healthy one starts at once. Within these limits the sharing is
// max-min fair: the subscription with the fewest slots comes first. A slow receiver's slot counts once for each second.
//
// A request cannot be interrupted, so fairness needs free slots. A *holder* is a customer with all its endpoints, or
// one of the application's own subscriptions:
//
//   - A slow holder gets its first slot even if the slow half is taken, unless there are as many holders as that half
//   - A customer gets a quarter of the slots for its quick endpoints, and a quarter for its others. Beyond their first
//     slots, all customers together get 3/4 of the slots, and 3/8 for slow and unknown endpoints
//   - Beside customers, the application's slow and unknown subscriptions can have a sixteenth of the slots. Customers
//     never take the last 1/32, even if hundreds of them hang at once
//
// One long hold makes a receiver with little traffic slow for minutes, and the slow half may be taken for as long as a
// request can last. So a receiver that has been quick before may borrow a few slots, until it has been slow several
// times in a row. At most an eighth of the slots is lent.
#pragma once
#include <stddef.h>
#include <stdint.h>

constexpr int FAIR_SHARE_SLOW_MS = 1000;
constexpr int FAIR_SHARE_WEIGHT_MOST = 16;

// How long one subscription holds its slots.
struct slot_use {
    int running;
    uint64_t started_sum, started_sum2; // of running requests: sums of start times (ms) and their squares, modulo 2^64
    double held_s, held_s2;             // of ended holds: sums of time and of its square, halved every minute
    uint64_t decayed_ms;
    bool aged;          // its running requests made it slow, and no quick one has ended since
    bool was_quick;     // some hold was
    int lapses;         // slow holds since the last quick one; those that overlap count once
    uint64_t lapsed_ms; // when the last of them ended
    bool borrows;       // its latest slots were lent
};
void slot_use_begin(struct slot_use *use, uint64_t started_ms);
void slot_use_end(struct slot_use *use, uint64_t started_ms, uint64_t now_ms);
double slot_use_held_ms(const struct slot_use *use, uint64_t now_ms);

enum slot_class { SLOT_QUICK, SLOT_UNKNOWN, SLOT_SLOW, SLOT_CLASSES };
enum slot_class slot_use_class(const struct slot_use *use, uint64_t now_ms);
// Returns the class and held_ms. Call it before granting slots: it remembers old requests, so that new ones do not make
// the receiver look quick.
enum slot_class slot_use_note(struct slot_use *use, uint64_t now_ms, double *ret_held_ms);

// What the endpoints of one customer hold.
struct slot_customer {
    struct slot_share {
        int slots;
        size_t bytes;
    } quick, others;
};

struct slot_pool {
    int total;                  // of the process
    int held[SLOT_CLASSES];     // by the class of their holder
    int lent;                   // of those, held by slow receivers that borrow
    int slow_holders;           // holders with a slow or unknown receiver in flight
    int of_customers;           // slots that customers hold
    int slow_of_customers;      // of those, slots of slow and unknown receivers
    size_t bytes_most;          // of event data in memory; a class that holds as much gets no slot
    size_t bytes[SLOT_CLASSES]; // held now
};

struct slot_want {
    enum slot_class class;
    double held_ms;
    int holds, wants;               // wants: in addition to those that it holds
    const struct slot_use *use;     // its past; without one it cannot borrow
    struct slot_customer *customer; // borrows; NULL for the application's own
    struct slot_want *next;         // working memory of fair_share
    int granted;                    // the answer
    bool borrows;                   // the granted slots are lent
};
// Counts what a subscription holds, in the pool and for its customer. Call it also for those that want nothing.
void slot_pool_add(struct slot_pool *pool, const struct slot_want *want, size_t bytes);
// Grants at most `room` slots. Slots that remain after equal shares go to the first wants.
void fair_share(const struct slot_pool *pool, int room, struct slot_want *wants, size_t count);
