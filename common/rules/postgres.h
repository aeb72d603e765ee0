// postgres: facts about the server and its extensions. SQL names them as in :CHUNK_SCHEMA (common/base/embed.py).
#pragma once

// On a newer major version, migrate and doctor warn. .ci/release reads this line, and tests this version.
#define NEWEST_TESTED_MAJOR 19

// Where TimescaleDB keeps the chunks of hypertables. Capture leaves them out: they cannot have its triggers, and those
// of the hypertable see their rows.
#define CHUNK_SCHEMA "_timescaledb_internal"
