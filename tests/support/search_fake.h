// search_fake: a search engine on loopback, in a thread of its own, with faults that a test can switch on. A model
// answers the requests (search_model.h). In dev/test --suite engines, a real engine answers instead (search_real.h).
//
// FAKE_BULK is OpenSearch or Elasticsearch, with mappings, external versions and tombstones. FAKE_MEILISEARCH has
// tasks, which run one after the other some requests later. A request that breaks a rule of the protocol is noted as a
// complaint. A document whose column `_geo` is a JSON string is refused by itself, without a complaint.
#pragma once
#include <stddef.h>

enum search_fake_kind { FAKE_BULK, FAKE_MEILISEARCH };

struct search_fake;
struct search_fake *search_fake_start(enum search_fake_kind kind, const char *authorization); // NULL: none is wanted
const char *search_fake_url(const struct search_fake *fake);
// A request of the test itself, without faults. It must succeed; a task is waited for. Returns the answer.
const char *search_fake_call(struct search_fake *fake, const char *method, const char *path, const char *body);
int search_fake_count(struct search_fake *fake, const char *index); // documents
// A field of the document of a key, as text; NULL when there is no such document. Owned by the fixture.
const char *search_fake_field(struct search_fake *fake, const char *index, const char *key, const char *field);
const char *search_fake_complaint(struct search_fake *fake); // the first one; "" for none
int search_fake_requests(struct search_fake *fake);          // that write documents
int search_fake_largest_batch(struct search_fake *fake);     // documents in one request

int search_fake_most_open(struct search_fake *fake);     // Meilisearch: tasks that had not run when one more came
int search_fake_most_requests(struct search_fake *fake); // that waited for their answers at a time
int search_fake_overlaps(struct search_fake *fake);      // _bulk: documents that two requests wanted to write at a time

void search_fake_down(struct search_fake *fake, bool down);    // connections are closed without an answer
void search_fake_busy(struct search_fake *fake, int requests); // the next ones are answered 429
// Each request is handled after a random delay up to this: requests on different connections overtake each other.
void search_fake_jitter(struct search_fake *fake, unsigned max_ms, unsigned seed);
void search_fake_limit(struct search_fake *fake, size_t max_bytes); // larger bodies are answered 413
// Requests whose path has this text (kept; NULL: none) are answered with the status.
void search_fake_refuse(struct search_fake *fake, const char *text, int status);
// on_request is called in the fake's thread before each request is answered. It must not call the fake. NULL: stop.
void search_fake_watch(struct search_fake *fake, void (*on_request)(void *arg, const char *path, const char *body),
                       void *arg);
