// parameter_name: fuzzy matching of query parameter names. Pure. Polyfills, caches and proxies add their own
// parameters. These are ignored, because a 400 ends an EventSource permanently. A misspelled filter is refused, because
// ignoring it would widen the stream.
#pragma once

// Compares letters and digits, ignoring case and punctuation: Last-Event-ID equals last_event_id.
bool parameter_name_same(const char *name, const char *ours);
// True if name begins with ours, or is one edit away from it or its plural: tables, table[], Table, tabel. ours is in
// lower case. If it has fewer than four letters, only the same word matches.
bool parameter_name_near(const char *name, const char *ours);
