// Fresh databases, as frameworks make them for developers and tests.
#pragma once
#include "tests/system/restore/world.h"

// Writes structure.sql of the newest fixture_database. Returns its path; the file is removed when the test exits.
const char *structure_file(void);
const char *plain_sql(const char *flag); // of `migrate --sql`, with this flag or NULL
void add_empty_schema(Suite *suite);
void add_plain_sql(Suite *suite);
void add_server_version(Suite *suite);
void add_structure(Suite *suite);
