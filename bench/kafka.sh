#!/usr/bin/env bash
# Into Kafka, beside Debezium's outbox router: draining a backlog, latency, the writers' rate, CPU and memory (bench/kafka/README.md).
# [--events N] in the backlog (1000000); [--keys N] distinct keys (10000); [--seconds N] of each latency and writers' run (10);
# [--hot-events N] in the backlog of one key (3000); [--only PART,...] of writers, latency, drain, bursts, hot_key, values;
# [--beside release|PROGRAM] also measures the last release, or the build of this cli/rowbell;
# [--systems NAME,...] of rowbell, beside, debezium;
# [--heap SIZE] of Kafka Connect (2g).
set -euo pipefail
# shellcheck source=bench/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=dev/kafka.sh
. "$root/dev/kafka.sh"

take_beside "$@"
beside_url=''
beside=$(bench_beside "$beside")
kafka_need
debezium=$(maven_need debezium io.debezium:debezium-connector-postgres:3.8.0.Final)
bench_npm
bench_start wal_level=replica
plain_url=$pg_url
if [ -n "$beside" ]; then
    build_directory=$beside bench_server "$run/beside" wal_level=replica
    beside_url=$pg_url
fi
bench_server "$run/logical" wal_level=logical
at_end+=("kafka_stop ${run@Q}")
kafka_jvm=(-Xms1g -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20) # as kafka-server-start.sh
kafka_start "$run" 1

BENCH_POSTGRES=$plain_url BENCH_POSTGRES_LOGICAL=$pg_url BENCH_BINARIES=$build_directory BENCH_DIRECTORY=$run BENCH_KAFKA=$kafka_brokers \
    BENCH_POSTGRES_BESIDE=$beside_url BENCH_BINARIES_BESIDE=$beside \
    BENCH_CLASSPATH=$kafka_classpath BENCH_DEBEZIUM=$debezium BENCH_CONNECT_PORT=$(free_port) "$node" "$root/bench/kafka/main.mjs" "${options[@]}" &
background+=($!)
wait $!
