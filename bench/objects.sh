#!/usr/bin/env bash
# What net changes and object events cost. [--only PART,...] of those below; [--rounds N] (3).
#   writer       a writer's CPU time for an update with `net`, against without; [--updates N] in a round (5000)
#   orders       PostgreSQL's CPU time at 50 orders a second, each with nine writes and three lines: one object webhook,
#                against twelve webhooks with values; [--seconds N] for each run (8)
#   compute      the same at 20 orders a second: an object whose lines are computed, against one that joins them
#   document     the CPU time for a lone joined document of an index, against another build; [--documents N] in a
#                round (20); [--beside release|PROGRAM] the last release, or the build of this cli/rowbell (release)
#   transaction  the time until one transaction of [--rows N] (1000000) is delivered, against a tenth of it, and the
#                processes' peak memory. Both tables have `net`, and each order with its nine lines is one webhook.
#   track_cpu    PostgreSQL's CPU time, with the writer's, for a delivered change of an order at 20 a second: a tracked
#                type without `net`, against an untracked one; [--seconds N] for each run
#   track_touch  the same for a commit that changes no shown column. The table captures the shown ones.
#   track_walk   the first walk of [--roots N] (1000000) orders with three lines, against a tenth of them, and the peak
#                memory of the dispatcher and of its largest backend. Another type sends 20 webhooks a second meanwhile.
#   track_walk_p99  the p99 of these webhooks during the long walk, against six times --seconds before it
set -euo pipefail
# shellcheck source=bench/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=bench/objects_lib.sh
. "$root/bench/objects_lib.sh"
rounds=3 updates=5000 seconds=8 documents=20 rows=1000000 roots=1000000 beside=release
parts=(writer orders compute document transaction track_cpu track_touch track_walk track_walk_p99)
while [ $# -gt 0 ]; do
    case $1 in
    --rounds | --updates | --seconds | --documents | --rows | --roots)
        [[ ${2:-} =~ ^[1-9][0-9]*$ ]] || die "$1 takes a whole number above 0" 2
        declare "${1#--}=$2"
        ;;
    --beside) beside=${2:?--beside needs the word release, or a program} ;;
    --only) choose_parts "${2:?--only needs the name of a part}" ;;
    *) die "there is no option $1" 2 ;;
    esac
    shift 2
done
[ "$rows" -ge 100 ] || die '--rows takes at least 100' 2
[ "$roots" -ge 100 ] || die '--roots takes at least 100' 2
[[ " ${parts[*]} " != *' document '* ]] || other_build=$(bench_beside "$beside")
packages_need bench_webhook
# shellcheck disable=SC2119 # it takes settings of the server
bench_start
nginx_receiver ''
background+=("$receiver_pid")

webhook() { cli subscription add webhook "$1" "http://127.0.0.1:$receiver_port/" --allow-http --scope acme "${@:2}"; }

# shop NAME [FLAG...]: makes a database whose orders are published with these flags; sets database_url. It begins with
# $old_orders orders of three lines each.
old_orders=0
shop() {
    pg_psql -c 'set client_min_messages = warning' -c "drop database if exists $1 with (force)" -c "create database $1"
    database_url=$pg_url/$1
    cli migrate
    sql 'vacuum analyze' # or autovacuum would work on the catalog during a run
    sql "create table customers (id int primary key, email text);
         create table orders (id serial primary key, tenant text default 'acme', status text default 'open',
                              total numeric default 0, customer_id int default 1 references customers);
         create table lines (id serial primary key, tenant text default 'acme', order_id int references orders, sku text);
         create index on orders (customer_id); create index on lines (order_id);
         insert into customers values (1, 'buyer@example.com')"
    if ((old_orders > 0)); then
        sql "set session_replication_role = replica; -- skips the checks of foreign keys
             alter table orders add views int default 0;
             insert into orders select from generate_series(1, $old_orders);
             insert into lines (order_id, sku) select id, unnest('{anvil,rope,magnet}'::text[]) from orders"
        sql 'vacuum analyze customers, orders, lines'
    fi
    cli publish customers
    cli publish orders --scope tenant --include status,total,customer_id "${@:2}"
    cli publish lines --scope tenant --include order_id,sku
}

shop_with_rows() {
    shop shop
    webhook orders --type 'orders.*' --include status,total,customer_id
    webhook lines --type 'lines.*' --include order_id,sku
}

shop_with_objects() {
    shop shop --net
    cli type declare order.paid --webhook
    sql "select rowbell.set_type_source('order.paid', jsonb_build_object(
           'from', 'orders', 'columns', array['total'], 'join', array['lines.sku', 'customers.email'],
           'condition', '\$.new.status == \"paid\" && !(\$.old.status == \"paid\")'))" >/dev/null
    webhook paid --type order.paid
}

shop_with_compute() {
    shop_with_objects
    cli table set orders --include id,status,total,customer_id
    cli type declare order.paid --join customers.email --compute \
        "{\"lines\": \"select jsonb_agg(jsonb_build_object('sku', sku) order by id) from lines where order_id = new.id\"}"
}

delivered="rowbell.attempts a join rowbell.subscriptions s
             on s.id = a.subscription_id and s.kind = 'webhook' and a.class = 'delivered'"

# expect_webhooks N: the figures are valid only if each order has made N webhooks.
expect_webhooks() {
    [ "$(sql "select count(*) = $1 * (select count(*) from orders) from $delivered")" = t ] ||
        die "not every order made $1 webhooks"
}

# Prints the CPU milliseconds of the whole server, with its processes that have ended.
server_ms() {
    { cat /proc/[0-9]*/stat 2>/dev/null || true; } | sed 's/(.*)/name/' |
        awk -v server="$(head -n 1 "$run/pg/postmaster.pid")" \
            '$1 == server || $4 == server {ticks += $14 + $15 + $16 + $17} END {print ticks * 10}'
}

# Prints a script in which two tables take short turns, so that both meet the same noise. Each turn prints its table
# and its microseconds.
writer_script() {
    local first id table
    for table in plain orders; do
        echo "prepare $table (int) as update $table set total = total + 1 where id = \$1;"
        printf "execute $table (%s);\n" {1..10} # until its plans are kept
    done
    for ((first = 0; first < updates; first += 100)); do
        for table in plain orders; do
            echo "select $backend_us as before from pg_backend_pid() as pid \\gset"
            for ((id = first + 1; id <= first + 100 && id <= updates; id++)); do echo "execute $table ($id);"; done
            echo "select '$table', $backend_us - :before from pg_backend_pid() as pid;"
        done
    done
}
writer_us() { awk -F '|' -v table="$1" -v updates="$updates" '$1 == table {us += $2} END {print us / updates}' "$run/turns"; }

part_writer() {
    shop shop --net
    sql "create table plain (like orders including all, foreign key (customer_id) references customers);
         insert into orders (id) select generate_series(1, $updates); insert into plain table orders;
         analyze orders, plain; select rowbell.set_wake('poll')" >/dev/null
    cli publish plain --scope tenant --include status,total,customer_id
    writer_script >"$run/writer.sql"
    heading writer without_us net_us
    for ((round = 0; round < rounds; round++)); do
        psql -qXAt -v ON_ERROR_STOP=1 "$database_url" -f "$run/writer.sql" >"$run/turns"
        compare update "$(writer_us plain)" "$(writer_us orders)"
    done
    conclude net_writer
}

order_script() {
    printf '%s\n' 'begin;' 'insert into orders default values returning id \gset'
    printf "insert into lines (order_id, sku) values (:id, '%s');\n" anvil rope magnet
    printf 'update orders set total = total + %s where id = :id;\n' {1..7}
    printf '%s\n' "update orders set status = 'paid' where id = :id;" 'commit;'
}
# place_orders N RATE
place_orders() {
    pgbench -n -M prepared -f "$run/order.sql" --rate "$2" -t "$1" "$database_url" >"$run/pgbench.log" 2>&1 ||
        die "pgbench failed: $(cat "$run/pgbench.log")"
    drain
}

# compare_shops BASE MEASURED RATE: the first two are the KIND of a function shop_with_KIND.
compare_shops() {
    local kind before
    local -A ms webhooks=([rows]=12 [objects]=1 [compute]=1)
    order_script >"$run/order.sql"
    heading orders "$1_ms" "$2_ms"
    for ((round = 0; round < rounds; round++)); do
        for kind in "$1" "$2"; do
            "shop_with_$kind"
            processes_start
            place_orders 75 "$3" # the sessions start, and make their plans
            before=$(server_ms)
            place_orders $(($3 * seconds)) "$3"
            ms[$kind]=$(divide $(($(server_ms) - before)) $(($3 * seconds)))
            processes_stop
            expect_webhooks "${webhooks[$kind]}"
        done
        compare order "${ms[$1]}" "${ms[$2]}"
    done
}

part_orders() {
    compare_shops rows objects 50
    conclude objects_cpu
}

part_compute() {
    compare_shops objects compute 20
    conclude compute_cpu
}

# indexed_shop NAME
indexed_shop() {
    shop "$1"
    sql "insert into orders default values; insert into lines (order_id, sku) select 1, unnest('{anvil,rope,magnet}'::text[])"
    cli subscription add index orders --target postgres --type 'orders.*' --columns total \
        --join lines.sku,customers.email
    processes_start
    drain
}
# lone_documents N: the two databases take turns.
lone_documents() {
    local i name
    for ((i = 0; i < $1; i++)); do
        for name in theirs ours; do
            database_url=$pg_url/$name
            sql 'update orders set total = total + 1'
            drain
        done
    done
}
# index_us DATABASE: the CPU microseconds of the session that writes its documents.
index_us() {
    sql "select $backend_us from pg_stat_activity
          where datname = '$1' and application_name = 'rowbell-dispatcher index'" | grep . ||
        die "no session writes the documents of $1"
}

part_document() {
    local name after
    local -A before ms
    build_directory=$other_build indexed_shop theirs
    indexed_shop ours
    lone_documents 8 # until the plans are kept
    heading documents other_ms this_ms
    for ((round = 0; round < rounds; round++)); do
        for name in theirs ours; do before[$name]=$(index_us $name); done
        lone_documents "$documents"
        for name in theirs ours; do
            after=$(index_us $name)
            ms[$name]=$(divide $((after - before[$name])) $((1000 * documents)))
        done
        compare document "${ms[theirs]}" "${ms[ours]}"
    done
    processes_stop
    [ "$(sql "select (s.document -> 'total')::numeric = o.total from rowbell.search s, orders o")" = t ] ||
        die 'the document is out of date'
    conclude lone_document
}

peak_mib() { awk '/^VmHWM/ {print $2 / 1024}' "/proc/$1/status"; }

part_transaction() {
    local size began took=() relay=() dispatcher=()
    printf '%-12s %10s %10s %10s %15s\n' transaction rows seconds relay_MiB dispatcher_MiB
    for size in small:$((rows / 10)) large:$rows; do
        shop_with_objects
        cli table set lines --net
        processes_start
        began=$(date +%s%3N)
        sql "insert into orders (status) select 'paid' from generate_series(1, ${size#*:} / 10);
             insert into lines (order_id, sku) select id, 'sku ' || generate_series(1, 9) from orders"
        drain
        took+=("$(divide $(($(date +%s%3N) - began)) 1000)")
        relay+=("$(peak_mib "${processes[0]}")")
        dispatcher+=("$(peak_mib "${processes[1]}")")
        processes_stop
        expect_webhooks 1
        printf '%-12s %10d %10.1f %10.1f %15.1f\n' "${size%:*}" "${size#*:}" "${took[-1]}" "${relay[-1]}" "${dispatcher[-1]}"
    done
    results+=("$(ratio transaction_time "$(divide "${took[1]}" "${took[0]}")")"
        "$(ratio transaction_relay_memory "$(divide "${relay[1]}" "${relay[0]}")")"
        "$(ratio transaction_dispatcher_memory "$(divide "${dispatcher[1]}" "${dispatcher[0]}")")")
}

# saved_type TRACK: declares the type order.saved, which is tracked if TRACK is true, and its webhook.
saved_type() {
    cli type declare order.saved --webhook
    webhook saved --type order.saved
    sql "select rowbell.set_type_source('order.saved', jsonb_build_object(
           'from', 'orders', 'columns', array['status', 'total'], 'join', array['lines.sku', 'customers.email'],
           'track', $1))" >/dev/null
}

# compare_tracking WHAT COLUMN N: each commit changes this column of another order, for which the tracked type must
# send N webhooks.
compare_tracking() {
    local rate=20 warm=50 track before
    local old_orders=$((rounds * (warm + rate * seconds)))
    local -A ms webhooks=([false]=1 [true]=$3)
    echo "update orders set $2 = $2 + 1 where id = (select nextval('turns'))" >"$run/order.sql"
    for track in false true; do
        shop "track_$track"
        [ $track = true ] || cli table set orders --net
        sql 'create sequence turns'
        saved_type $track
    done
    heading tracking untracked_ms tracked_ms
    for ((round = 0; round < rounds; round++)); do
        for track in false true; do
            database_url=$pg_url/track_$track
            processes_start
            drain # the first walk
            place_orders $warm $rate
            before=$(server_ms)
            place_orders $((rate * seconds)) $rate
            ms[$track]=$(divide $(($(server_ms) - before)) $((rate * seconds)))
            processes_stop
        done
        compare "$1" "${ms[false]}" "${ms[true]}"
    done
    for track in false true; do database_url=$pg_url/track_$track expect_webhooks "${webhooks[$track]}"; done
}

part_track_cpu() {
    compare_tracking change total 1
    conclude track_cpu
}

part_track_touch() {
    compare_tracking touch views 0
    conclude track_touch
}

# Waits until the tracker has begun. Prints the most MiB that a backend of the dispatcher had, without shared buffers.
await_walk() {
    sql "do \$\$ declare most_kib int; begin
           loop
             select greatest(most_kib, max(substring(pg_read_file('/proc/' || pid || '/status', 0, 9999, true)
                                                     from 'RssAnon:\s*(\d+)')::int))
               into most_kib from pg_stat_activity where application_name ^@ 'rowbell-dispatcher';
             exit when (select begun_at is not null from rowbell.trackers);
             assert (select problem is null from rowbell.trackers), (select problem from rowbell.trackers);
             assert clock_timestamp() < statement_timestamp() + interval '30 min', 'the walk does not end';
             commit;
             perform pg_sleep(0.2);
           end loop;
           create table backend_peak as select most_kib / 1024.0;
         end \$\$"
    sql 'table backend_peak'
}

# notes_p99 FROM UNTIL: the p99 of the milliseconds from a note's insert to the answer to its webhook. It takes the
# notes between these times and the next one, so that a tiny walk has one too.
notes_p99() {
    sql "select percentile_disc(0.99) within group (order by extract(epoch from a.started_at - n.at) * 1000 + a.total_ms)
           from $delivered join rowbell.events e on e.seq = a.event_seq join notes n on e.subject = 'notes/' || n.id
          where n.at between '$1' and (select min(at) from notes where at >= '$2')"
}

# first_walk SIZE ROOTS CALM_SECONDS: unless it has run, measures a walk into walk[SIZE_*].
declare -A walk=()
first_walk() {
    local note='insert into notes default values' calm began ended writer
    [ -z "${walk[$1_s]:-}" ] || return 0
    old_orders=$2 shop shop
    sql "create table notes (id serial primary key, tenant text default 'acme', at timestamptz default clock_timestamp())"
    cli publish notes --scope tenant --include at --net
    cli type declare note.saved --webhook --from notes
    webhook notes --type note.saved
    sql checkpoint
    echo "$note" >"$run/order.sql"
    processes_start
    place_orders 50 20
    pgbench -n -M prepared -f "$run/order.sql" --rate 20 -T 3600 "$database_url" >"$run/pgbench.log" 2>&1 &
    writer=$!
    background+=("$writer")
    calm=$(sql "select now() from pg_sleep($3)")
    saved_type true
    began=$(sql "select created_at from rowbell.subscriptions where name = 'tracked.orders'")
    walk[$1_backend]=$(await_walk)
    ended=$(sql 'select begun_at from rowbell.trackers')
    kill "$writer" || die "pgbench failed: $(cat "$run/pgbench.log")"
    wait "$writer" || true
    sql "$note"
    drain
    walk[$1_dispatcher]=$(peak_mib "${processes[1]}")
    processes_stop
    [ "$(sql "select count(object) = $2 and (select count(*) from $delivered) = (select count(*) from notes)
                from rowbell.tracked_copies")" = t ] || die 'each order must have a copy, and only each note a webhook'
    walk[$1_s]=$(sql "select extract(epoch from timestamptz '$ended' - '$began')")
    walk[$1_calm_p99]=$(notes_p99 "$calm" "$began")
    walk[$1_p99]=$(notes_p99 "$began" "$ended")
}

part_track_walk() {
    local size name
    first_walk short $((roots / 10)) 0
    first_walk long "$roots" $((6 * seconds))
    printf '%-12s %10s %10s %15s %12s\n' walk roots seconds dispatcher_MiB backend_MiB
    for size in short:$((roots / 10)) long:$roots; do
        name=${size%:*}
        printf '%-12s %10d %10.1f %15.1f %12.1f\n' "$name" "${size#*:}" \
            "${walk[${name}_s]}" "${walk[${name}_dispatcher]}" "${walk[${name}_backend]}"
    done
    results+=("$(ratio track_walk "$(divide "${walk[long_s]}" "${walk[short_s]}")")")
    for name in dispatcher backend; do
        results+=("$(ratio "track_walk_${name}_memory" "$(divide "${walk[long_$name]}" "${walk[short_$name]}")")")
    done
}

part_track_walk_p99() {
    first_walk long "$roots" $((6 * seconds))
    heading webhooks no_walk_ms walk_ms
    compare p99 "${walk[long_calm_p99]}" "${walk[long_p99]}"
    conclude track_walk_p99
}

for part in "${parts[@]}"; do
    "part_$part"
    echo
done
printf '%s\n' "${results[@]}"
