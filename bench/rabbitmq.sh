#!/usr/bin/env bash
# Into RabbitMQ: one dispatcher drains a backlog, beside a bare publisher with confirms that sends the same message.
# [--events N] per run (100000); [--rounds N] (3); [--only classic,quorum] the types of queue.
# Two figures show where the limit is: the share of the drain's time in which PostgreSQL computed, which has one session for
# the lane, and the same drain into Redis, which costs a broker almost nothing.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=dev/rabbitmq.sh
. "$root/dev/rabbitmq.sh"
events=100000 rounds=3 parts=(classic quorum)
while [ $# -gt 0 ]; do
    case $1 in
    --events) events=$2 ;;
    --rounds) rounds=$2 ;;
    --only) choose_parts "$2" ;;
    *) die "there is no option $1" 2 ;;
    esac
    shift 2
done
packages_need rabbitmq
# shellcheck disable=SC2119 # it takes settings of the server
bench_start
at_end+=("rabbitmq_stop ${run@Q}/rabbitmq" "redis_stop ${run@Q}")
rabbitmq_start "$run/rabbitmq"
redis_start "$run"
$(compiler_find) -O2 -std=gnu23 -o "$run/publisher" "$root/bench/rabbitmq_publisher.c" -lrabbitmq
sql "select rowbell.declare_type('order.paid', webhook => true),
            rowbell.add_broker('bus', '$redis_url', '{order.paid}', options => '{\"topic\": \"bench\"}')" >/dev/null

# cpu_seconds PID_FILE: of that process, and of its children that have ended.
cpu_seconds() { awk -v hz="$(getconf CLK_TCK)" '{print ($14 + $15 + $16 + $17) / hz}' "/proc/$(head -n 1 "$1")/stat"; }
# micros BEFORE AFTER: CPU time for each event.
micros() { awk "BEGIN {print ($2 - $1) * 1e6 / $events}"; }
# The postmaster counts the time of a session when that has ended.
postgres_seconds() {
    until [ "$(sql "select count(*) from pg_stat_activity where backend_type = 'client backend'")" = 1 ]; do sleep 0.05; done
    cpu_seconds "$run/pg/postmaster.pid"
}

# drain NAME URL PID_FILE: prints a row, and sets rate and postgres_us. Each event has a subject of its own.
drain() {
    local postgres broker user system TIMEFORMAT='%U %S'
    sql "truncate rowbell.events, rowbell.jobs, rowbell.attempts_stored; select rowbell.set_broker('bus', '{\"url\": \"$2\"}');
         select count(rowbell.record('order.paid', 'order/' || i, jsonb_build_object('total', i, 'status', 'paid')))
           from generate_series(1, $events) i" >/dev/null
    "$build_directory/relay/rowbell-relay" --database-url "$database_url" --once --log-level error
    sql 'vacuum analyze rowbell.events, rowbell.jobs, rowbell.attempts_stored' && sql checkpoint
    postgres=$(postgres_seconds) broker=$(cpu_seconds "$3")
    { time "$build_directory/dispatcher/rowbell-dispatcher" --database-url "$database_url" --once --lanes broker \
        --allow-egress 127.0.0.1 --log-level error 2>&3; } 3>&2 2>"$run/time"
    read -r user system <"$run/time"
    postgres_us=$(micros "$postgres" "$(postgres_seconds)")
    rate=$(sql "select count(*) / extract(epoch from max(started_at + total_ms * interval '1 ms') - min(started_at))
                  from rowbell.attempts having count(*) filter (where class = 'delivered') = $events")
    [ -n "$rate" ] || die "not all events were delivered: $(sql 'select max(error) from rowbell.attempts')"
    printf '%-18s %10.0f %14.1f %10.1f %14.1f\n' "$1" "$rate" "$postgres_us" "$(micros "$broker" "$(cpu_seconds "$3")")" \
        "$(micros 0 "$user + $system")"
}

server=$run/rabbitmq/server.pid
printf '%-18s %10s %14s %10s %14s\n' run events/s 'PostgreSQL µs' 'broker µs' 'dispatcher µs'
for ((round = 0; round < rounds; round++)); do
    drain 'drain, Redis' "$redis_url" "$run/redis.pid"
    into_redis=$rate
    for queue in "${parts[@]}"; do
        "$run/publisher" "$rabbitmq_port" declare "$queue"
        drain "drain, $queue" "amqp://127.0.0.1:$rabbitmq_port" "$server"
        before=$(cpu_seconds "$server")
        bare=$("$run/publisher" "$rabbitmq_port" copy "$events")
        printf '%-18s %10.0f %14s %10.1f\n' "bare, $queue" "$bare" '' "$(micros "$before" "$(cpu_seconds "$server")")"
        divide "$rate" "$bare" >>"$run/${queue}_vs_bare"
        divide "$rate" "$into_redis" >>"$run/${queue}_vs_redis"
        divide "$postgres_us" "$(divide 1000000 "$rate")" >>"$run/${queue}_postgres_busy"
    done
done
echo
for queue in "${parts[@]}"; do
    for name in vs_bare vs_redis postgres_busy; do ratio "rabbitmq_${queue}_$name" "$(median <"$run/${queue}_$name")"; done
done
