#!/usr/bin/env bash
# What row values cost a writer: a table that includes five short columns, against a published table without values.
# [--seconds N] per run (3); [--rounds N] (5). Single-row INSERT and UPDATE transactions, and one statement of 100,000 rows of each.
# Then a drain of [--jobs N] updates (40000) to a receiver without delay: with a template, against the usual body with the same five values.
# [--only PART,...] of writes, template.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
seconds=3 rounds=5 jobs=40000 parts=(writes template)
while [ $# -gt 0 ]; do
    case $1 in
    --seconds) seconds=$2 ;;
    --rounds) rounds=$2 ;;
    --jobs) jobs=$2 ;;
    --only) choose_parts "$2" ;;
    *) die "there is no option $1" 2 ;;
    esac
    shift 2
done
# shellcheck disable=SC2119 # it takes settings of the server
bench_start
sql "select rowbell.set_wake('notify')" >/dev/null
for table in addresses with_values; do
    sql "create table $table (id bigint generated always as identity primary key, tenant int not null, status text not null default 'open',
                              total numeric not null default 19.90, items int not null default 1, paid boolean not null default false,
                              created_at timestamptz not null default now(),
                              note text not null default 'a row of some hundred bytes, as most tables have them');
         create index on $table (tenant); select rowbell.publish('$table', scope => 'tenant')" >/dev/null
    echo "insert into $table (tenant) values (1);" >"$run/insert_$table.sql"
    printf '%s\n' '\set id random(1, 100000)' "update $table set items = items + 1 where id = :id;" >"$run/update_$table.sql"
done
sql "select rowbell.set_published('with_values', '{\"include\": [\"status\", \"total\", \"items\", \"paid\", \"created_at\"]}')" >/dev/null

fill='(tenant) select i % 100 from generate_series(1, 100000) i'
# start_over TABLE: 100,000 rows, and an empty outbox.
start_over() {
    sql "truncate $1 restart identity; set local rowbell.capture = 'collection'; insert into $1 $fill;
         truncate rowbell.events, rowbell.event_values"
    sql "vacuum analyze $1"
    sql checkpoint
}
# rows_per_second STATEMENT
rows_per_second() { divide 100000000 "$(psql -qXAt "$database_url" -c '\timing on' -c "$1" | sed -n 's/^Time: \([0-9.]*\) ms.*/\1/p')"; }

part_writes() {
    session "select pg_advisory_lock_shared(x'726f7766'::int, 0)" # what an awake relay holds
    declare -A rate
    printf '%-14s %12s %14s %8s\n' write addresses/s with_values/s ratio
    for write in insert_1 insert_4 update_1 update_4 insert_bulk update_bulk; do
        : >"$run/ratios"
        for ((round = 0; round < rounds; round++)); do
            for table in addresses with_values; do
                start_over $table
                case $write in
                insert_bulk) rate[$table]=$(rows_per_second "insert into $table $fill") ;;
                update_bulk) rate[$table]=$(rows_per_second "update $table set items = items + 1") ;;
                *) rate[$table]=$(tps "$run/${write%_*}_$table.sql" "${write#*_}" "$seconds") ;;
                esac
            done
            divide "${rate[with_values]}" "${rate[addresses]}" >>"$run/ratios"
            printf '%-14s %12.0f %14.0f %8s\n' $write "${rate[addresses]}" "${rate[with_values]}" "$(tail -n 1 "$run/ratios")"
        done
        results+=("$(ratio values_$write "$(median <"$run/ratios")")")
    done
    session_end
}

template='{"id": "{{id}}", "event": "order.updated", "time": "{{timestamp|unix}}", "order": {"id": "{{data.key}}",
 "status": "{{data.new.status}}", "total": "{{data.new.total}}", "items": "{{data.new.items}}", "paid": "{{data.new.paid}}",
 "created_at": "{{data.new.created_at}}"}}'
# drain BODY: prints the deliveries per second. BODY is SQL for the option.
drain() {
    sql "select rowbell.set_webhook('drain', jsonb_build_object('body', $1));
         truncate rowbell.events, rowbell.event_values, rowbell.jobs, rowbell.attempts_stored;
         update with_values set items = items + 1 where id <= $jobs" >/dev/null
    "$build_directory/relay/rowbell-relay" --database-url "$database_url" --log-level error --once
    sql 'vacuum analyze' && sql checkpoint
    "$build_directory/dispatcher/rowbell-dispatcher" --database-url "$database_url" --lanes webhook --allow-egress 127.0.0.1 \
        --log-level error --once
    [ "$(sql "select count(*) from rowbell.attempts where class = 'delivered'")" = "$jobs" ] || die 'deliveries are missing'
    sql "select count(*) / extract(epoch from max(started_at + total_ms * interval '1 ms') - min(started_at)) from rowbell.attempts"
}
part_template() {
    local usual rendered
    packages_need bench_webhook
    nginx_receiver ''
    background+=("$receiver_pid")
    start_over with_values
    sql "select rowbell.add_webhook('drain', 'http://127.0.0.1:$receiver_port/', '{with_values.update}', null, '{\"allow_http\": true,
           \"max_in_flight\": 64, \"include\": [\"status\", \"total\", \"items\", \"paid\", \"created_at\"]}',
             all_scopes => true)" >/dev/null
    printf '%-14s %12s %14s %8s\n' drain usual/s template/s ratio
    : >"$run/ratios"
    for ((round = 0; round < rounds; round++)); do
        usual=$(drain null)
        rendered=$(drain "'$template'")
        divide "$rendered" "$usual" >>"$run/ratios"
        printf '%-14s %12.0f %14.0f %8s\n' webhook "$usual" "$rendered" "$(tail -n 1 "$run/ratios")"
    done
    results+=("$(ratio template_rate "$(median <"$run/ratios")")")
    sql "select rowbell.remove_subscription('drain')" >/dev/null
}

for part in "${parts[@]}"; do
    "part_$part"
    echo
done
printf '%s\n' "${results[@]}"
