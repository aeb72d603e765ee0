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
// One long hold makes a receiver with little traffic slow for minutes, and the slow half may be taken for as long as a
// request can last. So a receiver that has been quick before may borrow a few slots, until it has been slow several
// times in a row. At most an eighth of the slots is lent.
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    FAIR_SHARE_SLOW_MS = 1000,
    FAIR_SHARE_WEIGHT_MOST = 16,
};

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

struct slot_pool {
    int total;                  // of the process
    int held[SLOT_CLASSES];     // by the class of their holder
    int lent;                   // of those, held by slow receivers that borrow
    size_t bytes_most;          // of event data in memory; a class that holds as much gets no slot
    size_t bytes[SLOT_CLASSES]; // held now
};

struct slot_want {
    enum slot_class class;
    double held_ms;
    int holds, wants;           // wants: in addition to those that it holds
    const struct slot_use *use; // its past; without one it cannot borrow
    int granted;                // the answer
    bool borrows;               // the granted slots are lent
};
// Grants at most `room` slots. Slots that remain after equal shares go to the first wants.
void fair_share(const struct slot_pool *pool, int room, struct slot_want *wants, size_t count);
