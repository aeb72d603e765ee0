// prepared: databases for a set-up that many tests share. Publishing a table costs three times as much as a clone.
#pragma once

// As fixture_database, after this SQL has run in it as the tests' login. The SQL runs once on each server, in a
// template, and in a session of its own. So it can make tables and types, also with their builders, but no role,
// other subscription or event.
const char *prepared_database(const char *setup);
