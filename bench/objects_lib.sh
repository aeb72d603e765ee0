# Shared by the benchmarks objects and shops: a relay and a dispatcher, and rounds that compare two figures.
# shellcheck shell=bash disable=SC2154,SC2034 # lib.sh sets these variables, and the benchmarks use the others

cli() { DATABASE_URL=$database_url "$build_directory/cli/rowbell" "$@" >"$run/cli.log" 2>&1 || die "$(cat "$run/cli.log")"; }

# Adds a relay and a dispatcher to the array `processes`.
processes=()
processes_start() {
    local flags=(--database-url "$database_url" --log-level error --admin-listen 127.0.0.1:0)
    "$build_directory/relay/rowbell-relay" "${flags[@]}" &
    processes+=($!)
    "$build_directory/dispatcher/rowbell-dispatcher" "${flags[@]}" --allow-egress 127.0.0.1 &
    processes+=($!)
    background+=("${processes[@]: -2}")
}

processes_stop() {
    kill "${processes[@]}"
    wait "${processes[@]}"
    mapfile -t background < <(printf '%s\n' "${background[@]}" | grep -vxFf <(printf '%s\n' "${processes[@]}"))
    processes=()
}

# Waits until no event or job is left, except a worker's. One session polls, because each connection would cost CPU time.
drain() {
    sql "do \$\$ begin
           set enable_seqscan = off;
           set enable_bitmapscan = off;
           while exists (select from rowbell.first_pending(0)) or exists (select from rowbell.events_set_aside)
                 or exists (select from rowbell.subscriptions s where s.kind <> 'worker' and (
                              select true from rowbell.jobs j where j.subscription_id = s.id order by j.event_seq limit 1))
                 or exists (select from rowbell.jobs_waiting where state = 'waiting') loop
             assert clock_timestamp() < statement_timestamp() + interval '30 min', 'the queues do not become empty';
             commit;
             perform pg_sleep(0.1);
           end loop;
         end \$\$"
}

# SQL for the CPU microseconds of the backend `pid`.
backend_us="split_part(pg_read_file('/proc/' || pid || '/schedstat'), ' ', 1)::bigint / 1000"

heading() {
    printf '%-12s %14s %14s %8s\n' "$@" ratio
    : >"$run/ratios"
}
# compare WHAT BASE MEASURED: prints a round.
compare() { printf '%-12s %14.2f %14.2f %8s\n' "$@" "$(divide "$3" "$2" | tee -a "$run/ratios")"; }
conclude() { results+=("$(ratio "$1" "$(median <"$run/ratios")")"); }
