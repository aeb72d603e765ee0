// source_redis: a feed of the entries that dispatchers publish on Redis, in front of a log. It may lose any entry. The
// log is checked more often while Redis is down or delivers nothing.
#pragma once
#include "gateway/stream/stream_source.h"
#include <uv.h>

// Takes log, and accepts only messages signed with one of its keys. Keeps url and ca_file (NULL: the system's CAs).
struct stream_source source_redis_new(uv_loop_t *loop, const char *url, const char *ca_file, struct stream_source log);
