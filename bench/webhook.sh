#!/usr/bin/env bash
# Signed deliveries compared with graphile-worker and undici: rate and CPU by receiver delay, for 1 or 1,000 endpoints; isolation; spans.
# [--jobs N] per run (20000; tripled when the receiver has no delay or gets batches, so that a run takes seconds); [--rounds N] (3);
# [--seconds N] of the isolation runs (15). CPU is that of the sending process.
# [--only PART,...] of https, 0ms, 20ms, 100ms, batched, varying, isolation, traces; [--baseline PROGRAM] alternates the https runs with another build of the dispatcher.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
usual=20000 rounds=3 seconds=15 parts=(https 0ms 20ms 100ms batched varying isolation traces) baseline='' traced=''
while [ $# -gt 0 ]; do
    case $1 in
    --jobs) usual=$2 ;;
    --rounds) rounds=$2 ;;
    --seconds) seconds=$2 ;;
    --only) choose_parts "$2" ;;
    --baseline) baseline=$2 ;;
    *) die "there is no option $1" 2 ;;
    esac
    shift 2
done
packages_need bench_webhook
bench_npm
bench_start
pg_psql -c 'create database graphile'
sql "create table posts (id int primary key); select rowbell.publish('posts')" >/dev/null
in_flight=256

# receiver DELAY [REQUESTS]: sets receiver_url. Without a delay it uses nginx, so that the receiver is not the bottleneck.
# With REQUESTS it speaks https and closes a connection after that many requests.
receiver() {
    if [ -n "${receiver_pid:-}" ]; then kill "$receiver_pid" 2>/dev/null && wait "$receiver_pid" 2>/dev/null || true; fi
    if [ "$1" = 0 ]; then
        nginx_receiver "${2:-}"
    else
        : >"$run/port"
        "$node" "$root/bench/receiver.mjs" "$1" >"$run/port" &
        receiver_pid=$!
        until [ -s "$run/port" ]; do kill -0 $receiver_pid; done
        receiver_port=$(cat "$run/port")
    fi
    background+=("$receiver_pid")
    receiver_url=http${2:+s}://127.0.0.1:$receiver_port
}
# endpoints N: creates N subscriptions, and gives the same URLs to the other queues.
endpoints() {
    sql "delete from rowbell.subscriptions where kind = 'webhook'; truncate rowbell.jobs, rowbell.jobs_waiting, rowbell.attempts_stored, rowbell.events;
         select count(a.*) from generate_series(1, $1) i,
                rowbell.add_webhook('w' || i, '$receiver_url/' || i, '{posts.*}', null, '{\"allow_http\": true}') a;
         update rowbell.subscriptions set settings = settings || '{\"max_in_flight\": $(($1 == 1 ? in_flight : 64))}' where kind = 'webhook'" >/dev/null
    sql 'vacuum analyze rowbell.subscriptions'
    seq -f "$receiver_url/%.0f" 1 "$1" >"$run/urls"
}
fill() {
    sql "with e as (insert into rowbell.events (type_id, key, op, subject, fanned_out_at)
           select t.id, i::text, 'create', 'posts/' || i, now() from rowbell.event_types t, generate_series(1, $1) i
            where t.type = 'posts.create' returning seq),
         ${traced:+"t as (insert into rowbell.event_values (event_seq, traceparent)
           select seq, '00-' || md5(seq::text) || '-b7ad6b7169203331-01' from e),"}
         s as (select id, row_number() over (order by id) - 1 as n, count(*) over () as total from rowbell.subscriptions where kind = 'webhook'),
         j as (insert into rowbell.jobs (subscription_id, event_seq) select s.id, e.seq from e join s on s.n = e.seq % s.total
           returning subscription_id % 64 as shard, event_seq)
         select pg_notify('rowbell_jobs', string_agg('webhook ' || shard || ' ' || lowest, ' '))
           from (select shard, min(event_seq) as lowest from j group by shard) w" >/dev/null
}
dispatcher=("$build_directory/dispatcher/rowbell-dispatcher" --database-url "$database_url" --lanes webhook --allow-egress 127.0.0.1
    --concurrency webhook=$in_flight --log-level error)
# The CPU seconds of PostgreSQL's sessions that have ended.
server_seconds() {
    awk -v ticks="$(getconf CLK_TCK)" '{print ($16 + $17) / ticks}' "/proc/$(sql "select split_part(pg_read_file('postmaster.pid'), e'\n', 1)")/stat"
}
# Each sets speed and cpu (microseconds a delivery). `ours` also sets server_cpu.
ours() { # [PROGRAM [OPTION...]]
    fill "$jobs" && sql checkpoint
    local since spent before
    before=$(server_seconds)
    since=$(sql 'select clock_timestamp()')
    spent=$( { TIMEFORMAT='%U %S'; time "${1:-${dispatcher[0]}}" "${dispatcher[@]:1}" "${@:2}" --once; } 2>&1)
    server_cpu=$(awk -v n="$jobs" -v a="$before" -v b="$(server_seconds)" 'BEGIN {print (b - a) * 1e6 / n}')
    [ "$(sql "select count(*) from rowbell.attempts where class = 'delivered' and started_at >= '$since'")" = "$jobs" ] || die 'deliveries are missing'
    speed=$(sql "select count(*) / extract(epoch from max(started_at + total_ms * interval '1 ms') - min(started_at)) from rowbell.attempts where started_at >= '$since'")
    cpu=$(awk -v n="$jobs" '{print ($1 + $2) * 1e6 / n}' <<<"$spent")
}
theirs() {
    local url=$pg_url/graphile
    "$node" "$root/bench/queues.mjs" graphile fill "$url" --jobs "$jobs" && pg_psql -c checkpoint
    read -r speed cpu < <("$node" "$root/bench/queues.mjs" graphile run "$url" --jobs "$jobs" --urls "$run/urls" --concurrency $in_flight | tail -n 1)
    cpu=$(awk -v n="$jobs" -v s="$cpu" 'BEGIN {print s * 1e6 / n}')
}

# https_rows LABEL REQUESTS ENDPOINTS JOBS: sets https_speed to the median.
https_rows() {
    receiver 0 "$2" && endpoints "$3"
    jobs=$4
    : >"$run/speeds"
    for ((round = 0; round < rounds; round++)); do
        ours "${dispatcher[0]}" --ca-file "$run/cert.pem"
        echo "$speed" >>"$run/speeds"
        printf '%-22s %10s %10.0f %14.1f' "$1" "$3" "$speed" "$cpu"
        if [ -n "$baseline" ]; then
            ours "$baseline" --ca-file "$run/cert.pem"
            printf ' %10.0f %14.1f' "$speed" "$cpu"
        fi
        echo
    done
    https_speed=$(median <"$run/speeds")
}
part_https() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bench -addext subjectAltName=IP:127.0.0.1 \
        -keyout "$run/key.pem" -out "$run/cert.pem" 2>/dev/null
    printf '%-22s %10s %10s %14s %10s %14s\n' 'https connections' endpoints rowbell/s 'rowbell us' "${baseline:+baseline/s}" "${baseline:+baseline us}"
    https_rows 'none (plain http)' '' 1 $((3 * usual))
    local plain=$https_speed
    https_rows kept 10000000 1 $((3 * usual))
    results+=("$(ratio webhook_https_vs_http "$(divide "$https_speed" "$plain")")")
    https_rows kept 10000000 1000 $((3 * usual))
    https_rows 'one per delivery' 1 1 $((usual / 10))
    results+=("$(ratio webhook_handshake_vs_http "$(divide "$https_speed" "$plain")")")
}

# part_delay MILLISECONDS
part_delay() {
    local delay=$1
    printf '%-22s %10s %10s %10s %14s %14s\n' receiver endpoints rowbell/s graphile/s 'rowbell us' 'graphile us'
    receiver $delay
    jobs=$((delay == 0 ? 3 * usual : usual))
    for count in 1 1000; do
        endpoints $count
        : >"$run/speeds" && : >"$run/cpus"
        for ((round = 0; round < rounds; round++)); do
            ours && a=$speed x=$cpu
            theirs
            divide "$a" "$speed" >>"$run/speeds" && divide "$cpu" "$x" >>"$run/cpus"
            printf '%-22s %10s %10.0f %10.0f %14.1f %14.1f\n' "after $delay ms" $count "$a" "$speed" "$x" "$cpu"
        done
        name=$delay$([ $count = 1 ] && echo ms || echo ms_1000)
        results+=("$(ratio webhook_vs_graphile_$name "$(median <"$run/speeds")")" "$(ratio webhook_cpu_vs_graphile_$name "$(median <"$run/cpus")")")
    done
}

# One endpoint that needs 20 ms for a request, with default settings: single events against batches of 100.
part_batched() {
    local single
    printf '%-22s %10s %10s\n' receiver single/s batched/s
    receiver 20
    : >"$run/speeds"
    for ((round = 0; round < rounds; round++)); do
        endpoints 1
        sql "select rowbell.set_webhook('w1', '{\"max_in_flight\": null}')" >/dev/null
        jobs=$usual
        ours
        single=$speed
        sql "select rowbell.set_webhook('w1', '{\"batch_size\": 100}')" >/dev/null
        jobs=$((3 * usual))
        ours
        divide "$speed" "$single" >>"$run/speeds"
        printf '%-22s %10.0f %10.0f\n' 'after 20 ms' "$single" "$speed"
    done
    results+=("$(ratio webhook_batched "$(median <"$run/speeds")")")
}

# One endpoint with default settings, and a quarter of the jobs: a receiver that needs 100 to 300 ms against one that always needs 200.
part_varying() {
    local delay rates
    printf '%-22s %10s %10s\n' receiver constant/s varying/s
    jobs=$((usual / 4))
    : >"$run/speeds"
    for ((round = 0; round < rounds; round++)); do
        rates=()
        for delay in 200 100-300; do
            receiver $delay && endpoints 1
            sql "select rowbell.set_webhook('w1', '{\"max_in_flight\": null}')" >/dev/null
            ours
            rates+=("$speed")
        done
        divide "${rates[1]}" "${rates[0]}" >>"$run/speeds"
        printf '%-22s %10.0f %10.0f\n' 'after 200 ms' "${rates[@]}"
    done
    results+=("$(ratio webhook_varying "$(median <"$run/speeds")")")
}

# 100 endpoints get 200 jobs per second. Either all are healthy, or one refuses connections and one answers after 30 s.
late() {
    sql "truncate rowbell.jobs, rowbell.jobs_waiting, rowbell.attempts_stored, rowbell.events"
    "${dispatcher[@]}" &
    local pid=$! i ends=$((SECONDS + seconds))
    background+=("$pid")
    while [ $SECONDS -lt $ends ]; do fill 20 && sleep 0.1; done
    awk '/^VmHWM/ {print $2}' "/proc/$pid/status" >"$run/peak_kb"
    kill $pid && wait $pid || true
    sql "select percentile_cont(0.99) within group (order by extract(epoch from a.started_at - e.occurred_at) * 1000 + a.total_ms)
           from rowbell.attempts a join rowbell.events e on e.seq = a.event_seq join rowbell.subscriptions s on s.id = a.subscription_id
          where a.class = 'delivered' and s.name not in ('w1', 'w2')"
}
part_isolation() {
    receiver 5
    : >"$run/isolation"
    for ((round = 0; round < rounds; round++)); do
        endpoints 100 && well=$(late)
        sql "update rowbell.subscriptions set settings = settings || '{\"url\": \"http://127.0.0.1:1/\"}' where name = 'w1';
             update rowbell.subscriptions set settings = settings || '{\"url\": \"$receiver_url/slow\"}' where name = 'w2'"
        ill=$(late)
        divide "$ill" "$well" >>"$run/isolation"
        printf 'p99 of the healthy: %.1f ms; beside 1 %% dead and 1 %% slow: %.1f ms\n' "$well" "$ill"
    done
    results+=("$(ratio webhook_p99_isolation "$(median <"$run/isolation")")")
}

# Each event has a sampled trace. Without a collector against one that takes all spans, and then against one that hangs.
part_traces() {
    local traced=yes plain plain_kb hung
    : >"$run/speeds" && : >"$run/delays" && : >"$run/peaks"
    printf '%-22s %10s %14s %14s\n' collector rowbell/s 'rowbell us' 'PostgreSQL us'
    receiver 0 && endpoints 1
    jobs=$((3 * usual))
    for ((round = 0; round < rounds; round++)); do
        ours && plain=$speed
        printf '%-22s %10.0f %14.1f %14.1f\n' none "$speed" "$cpu" "$server_cpu"
        OTEL_EXPORTER_OTLP_ENDPOINT=$receiver_url OTEL_BSP_MAX_QUEUE_SIZE=$((2 * jobs)) ours # a dropped span would cost less
        printf '%-22s %10.0f %14.1f %14.1f\n' 'takes all spans' "$speed" "$cpu" "$server_cpu"
        divide "$speed" "$plain" >>"$run/speeds"
    done
    receiver 5 && endpoints 100
    for ((round = 0; round < rounds; round++)); do
        plain=$(late) plain_kb=$(cat "$run/peak_kb")
        hung=$(OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=$receiver_url/slow late)
        printf 'without a collector: p99 %.1f ms, peak %s kB; with one that hangs: p99 %.1f ms, peak %s kB\n' \
            "$plain" "$plain_kb" "$hung" "$(cat "$run/peak_kb")"
        divide "$hung" "$plain" >>"$run/delays" && divide "$(cat "$run/peak_kb")" "$plain_kb" >>"$run/peaks"
    done
    results+=("$(ratio webhook_traced "$(median <"$run/speeds")")" "$(ratio webhook_p99_hung_collector "$(median <"$run/delays")")"
        "$(ratio webhook_memory_hung_collector "$(median <"$run/peaks")")")
}

results=()
for part in "${parts[@]}"; do
    case $part in
    *ms) part_delay "${part%ms}" ;;
    *) "part_$part" ;;
    esac
    echo
done
printf '%s\n' "${results[@]}"
