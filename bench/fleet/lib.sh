# Starts the servers for a benchmark of the whole fleet. Sourced after bench/lib.sh.
postgres_settings=()

# fleet_bench NAME [ARGUMENT...]: runs bench/fleet/NAME.mjs with a private PostgreSQL and Redis.
fleet_bench() {
    bench_npm
    bench_start "${postgres_settings[@]}"
    redis_start "$run"
    at_end+=('redis_stop "$run"')
    ulimit -n "$(ulimit -Hn)"
    BENCH_POSTGRES=$pg_url BENCH_REDIS=$redis_url BENCH_BINARIES=$build_directory BENCH_DIRECTORY=$run \
        "$node" "$root/bench/fleet/$1.mjs" "${@:2}"
}
