// scope_text: the scope of an event as a header and as a part of a topic. Different scopes have different texts. Pure.
//
//   scope       header     topic                     plain topic (common/rules/brokers.h)
//   acme-1      acme-1     acme-1                    acme-1
//   a_b.c       a_b.c      a_b%2Ec                   a--5Fb--2Ec
//   all ("*")   *          --all                     --all
//   none (NULL)            --none                    --none
#pragma once
#include "common/base/buffer.h"

constexpr int SCOPE_TOPIC_MOST_BYTES = 80;

// True for the scope of an event that concerns every tenant, as that of a TRUNCATE does. `scope` may be NULL.
bool scope_text_is_all(const char *scope);
// Appends the scope in percent-encoding (RFC 3986, 2.1).
void scope_text_write_header(struct buffer *text, const char *scope);
// Appends what {scope} stands for. A text that would be too long becomes --sha256-HEX. rowbell.scope_topic_problem
// relies on the characters that it can have. `scope` may be NULL.
void scope_text_write_topic(struct buffer *text, const char *scope, bool plain);
