#!/usr/bin/env bash
# What an object costs PostgreSQL in schemas that are shaped as real ones. [--only PART,...] of those below;
# [--rounds N] (3); [--orders N] in an import or a backlog (2000); [--profile] also prints the dearest functions.
#   shapes     the CPU time of Rowbell's sessions for an order, against the same shop with bigint keys and plain indexes.
#              [--shapes NAME,...]  store: text keys, soft deletes with partial indexes, grandchildren, a shared product.
#                billing: UUID keys, the tenant in every table, a shared product.
#                projects: varchar keys, soft deletes, and the tenant on the parent.
#              [--loads NAME,...]  steady: 20 orders a second. import: one transaction.
#                changed: a backlog of small transactions, and a line of each order has changed since.
#              [--kinds NAME,...]  untracked, tracked, and whole: the tracked type of a serializer, with whole rows.
#   release    the CPU time of the dispatcher's sessions for an order with nine lines, in an import and in a backlog of
#              small transactions, against [--beside release|PROGRAM] the last release, or the build of this cli/rowbell
#   growth     the time for the load `changed`, against a tenth of its orders
#   neighbour  another tenant's wait behind an import of [--rows N] (300000) orders or lines, against the import's time
set -euo pipefail
# shellcheck source=bench/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=bench/objects_lib.sh
. "$root/bench/objects_lib.sh"
rounds=3 orders=2000 rows=300000 beside=release profile=none
shapes=store,billing,projects loads=steady,import,changed kinds=untracked,tracked,whole
parts=(shapes release growth neighbour)
while [ $# -gt 0 ]; do
    case $1 in
    --profile) profile=all && shift && continue ;;
    --rounds | --orders | --rows)
        [[ ${2:-} =~ ^[1-9][0-9]+$|^[1-9]$ ]] || die "$1 takes a whole number above 0" 2
        declare "${1#--}=$2"
        ;;
    --shapes | --loads | --kinds)
        known=${1#--}
        for name in ${2//,/ }; do [[ ,${!known}, = *,$name,* ]] || die "$1 takes some of ${!known}" 2; done
        declare "$known=$2"
        ;;
    --beside) beside=${2:?--beside needs the word release, or a program} ;;
    --only) choose_parts "${2:?--only needs the name of a part}" ;;
    *) die "there is no option $1" 2 ;;
    esac
    shift 2
done
[[ " ${parts[*]} " != *' release '* ]] || other_build=$(bench_beside "$beside")
bench_start track_functions=$profile

# shop SHAPE real|plain KIND: makes a database with a history of 20,000 orders; sets database_url and lines. Each shape
# has the same tables, and its type reads some of them. The shape `readme` has the README's type.
shop() {
    local key=bigint id=n partial='' soft='' scope='scope: tenant' root='' join=lines.sku type='becomes: {status: paid}'
    local tables=(orders lines) table
    lines=3
    case $1 in
    store)
        key=text id="'id_01J' || upper(md5(n::text))" soft='soft_delete: deleted_at'
        join+=', lines.taxes.rate, lines.products.title' tables+=(taxes products)
        ;;
    billing) key=uuid id='md5(n::text)::uuid' join+=', lines.products.title' tables+=(products) ;;
    projects)
        key='varchar(30)' id="'c' || left(md5(n::text), 24)" soft='soft_delete: deleted_at' scope=''
        root='scope: projects.tenant,'
        ;;
    readme) lines=9 ;;
    esac
    [ -z "$soft" ] || partial='where deleted_at is null'
    [ "$2" = real ] || key=bigint id=n partial=''
    case $3 in
    untracked) type+=", columns: [total], join: [$join]" ;;
    tracked) type="track: true, columns: [total], join: [$join]" ;;
    whole) type="track: true, columns: ['*'], join: [$(sed -E "s/([a-z.]+)[.][a-z]+/'\\1.*'/g" <<<"$join")]" ;;
    esac
    pg_psql -c 'set client_min_messages = warning' -c 'drop database if exists shop with (force)' -c 'create database shop'
    database_url=$pg_url/shop
    sql "create function id(n bigint) returns $key immutable return $id;
         create table projects (id $key primary key, tenant text not null);
         create table products (id $key primary key, title text, deleted_at timestamptz);
         create table orders (id $key primary key, tenant text not null, project_id $key references projects,
                              status text, total int, deleted_at timestamptz);
         create table lines (id $key primary key, order_id $key references orders, product_id $key references products,
                             sku text, deleted_at timestamptz);
         create table taxes (id $key primary key, line_id $key references lines, rate int, deleted_at timestamptz);
         create index on orders (project_id) $partial; create index on lines (order_id) $partial;
         create index on lines (product_id) $partial; create index on taxes (line_id) $partial;
         $([ "$1" != billing ] || echo "alter table lines add tenant text not null default 'acme'");
         insert into projects select id(n), 'acme' from generate_series(0, 99) n;
         insert into products select id(n), 'product ' || n from generate_series(0, 999) n;
         create function place(first int, last int, tenant text = 'acme') returns void language plpgsql as \$\$ begin
           insert into orders select id(n), place.tenant, id(abs(n) % 100), 'paid', 69 from generate_series(first, last) n;
           insert into lines select id(n * 10 + i), id(n), id(abs(n + i) % 1000), 'sku ' || i
             from generate_series(first, last) n, generate_series(1, $lines) i order by n, i;
           insert into taxes select id(n * 10 + i), id(n * 10 + i), 19
             from generate_series(first, last) n, generate_series(1, $lines) i where '$1' = 'store';
         end \$\$;
         create sequence numbers;
         select place(-$([ "$3" = untracked ] && echo 20000 || echo 2000), -1)" >/dev/null
    {
        echo 'tables:'
        [ -z "$root" ] || echo '  projects: {scope: tenant}'
        for table in "${tables[@]}"; do
            echo "  $table: {$([ "$table" != orders ] || echo "${scope:+$scope,}") $soft}"
        done
        echo "types: {order.event: {from: orders, $root $type}}"
        echo 'subscriptions: {worker: {kind: worker, types: [order.event]}}'
    } >"$run/rowbell.yaml"
    cli apply --migrate -f "$run/rowbell.yaml"
    if [ "$3" != untracked ]; then # the first walk
        processes_start
        until [ "$(sql 'select begun_at is not null from rowbell.trackers')" = t ]; do sleep 0.2; done
        processes_stop
    fi
    sql 'vacuum analyze'
}

events() { sql "select count(*) from rowbell.jobs j join rowbell.subscriptions s on s.id = j.subscription_id where s.kind = 'worker'"; }

# await_events N: the figures are valid only if each order has made its event.
await_events() {
    drain
    until [ "$(sql 'select count(*) from rowbell.due_roots')" = 0 ]; do sleep 0.2; done
    drain
    [ "$(events)" = "$1" ] || die "$(events) of $1 orders have made an event"
}

# sessions_us PREFIX: the CPU microseconds of the sessions with such a name.
sessions_us() { sql "select sum($backend_us) from pg_stat_activity where application_name ^@ '$1'"; }

steadily() {
    echo "select place(n::int, n::int) from nextval('numbers') n" >"$run/order.sql"
    pgbench -n -f "$run/order.sql" --rate 20 -t "$1" "$database_url" >"$run/pgbench.log" 2>&1 ||
        die "pgbench failed: $(cat "$run/pgbench.log")"
}

# play LOAD ORDERS [PREFIX]: sets `us` to the CPU time of the sessions for an order, and `seconds` to the whole time.
play() {
    local count=$2 warm=0 before=0 began
    case $1 in
    import) sql "select place(1, $count)" >/dev/null ;;
    backlog | changed)
        sql "do \$\$ begin set synchronous_commit = off; for n in 1 .. $count loop perform place(n, n); commit; end loop; end \$\$"
        [ "$1" = backlog ] || sql "do \$\$ begin set synchronous_commit = off; for n in 1 .. $count loop
            perform from orders where id = id(n) for update; update lines set sku = 'packed' where id = id(n * 10 + 1); commit;
            end loop; end \$\$"
        ;;
    esac
    sql 'select pg_stat_reset()' >/dev/null
    began=$(date +%s%3N)
    processes_start
    if [ "$1" = steady ]; then
        count=100 warm=40
        steadily $warm
        await_events $warm
        before=$(sessions_us "${3:-rowbell-}")
        steadily $count
    fi
    await_events $((warm + count))
    seconds=$(divide $(($(date +%s%3N) - began)) 1000)
    us=$(divide $(($(sessions_us "${3:-rowbell-}") - before)) "$count")
    processes_stop
    [ $profile = none ] || psql -X "$database_url" -c "
        select funcname, calls, round(self_time * 1000 / $count) as self_us, round(total_time * 1000 / $count) as total_us
          from pg_stat_user_functions, pg_sleep(0.5) order by self_time desc limit 16"
}

part_shapes() {
    local kind shape load plain
    for kind in ${kinds//,/ }; do for shape in ${shapes//,/ }; do for load in ${loads//,/ }; do
        heading "$kind" plain_us real_us
        for ((round = 0; round < rounds; round++)); do
            shop "$shape" plain "$kind"
            play "$load" "$orders"
            plain=$us
            shop "$shape" real "$kind"
            play "$load" "$orders"
            compare "$shape" "$plain" "$us"
        done
        conclude "${kind}_${shape}_$load"
    done; done; done
}

part_release() {
    local load theirs
    for load in import backlog; do
        heading $load other_us this_us
        for ((round = 0; round < rounds; round++)); do
            build_directory=$other_build shop readme plain untracked
            build_directory=$other_build play $load $((3 * orders)) rowbell-dispatcher
            theirs=$us
            shop readme plain untracked
            play $load $((3 * orders)) rowbell-dispatcher
            compare order "$theirs" "$us"
        done
        conclude "release_$load"
    done
}

part_growth() {
    local small
    heading growth small_s large_s
    for ((round = 0; round < rounds; round++)); do
        shop store real untracked
        play changed "$orders"
        small=$seconds
        shop store real untracked
        play changed $((10 * orders))
        compare backlog "$small" "$seconds"
    done
    conclude backlog_growth
}

part_neighbour() {
    local table times
    local -A column=([orders]="total = total + 1" [lines]="sku = 'imported'")
    for table in orders lines; do
        heading "$table" import_s neighbour_s
        for ((round = 0; round < rounds; round++)); do
            shop readme plain untracked
            sql "set rowbell.capture = off; select place(1, $rows / $([ $table = orders ] && echo 1 || echo $lines))" >/dev/null
            processes_start
            drain
            sql "update $table set ${column[$table]} where id > 0"
            sql "select place(-30000, -30000, 'other'); create table began as select clock_timestamp() as at" >/dev/null
            drain
            times=$(sql "select extract(epoch from now() - b.at), extract(epoch from e.occurred_at - b.at)
                           from began b, rowbell.events e where e.scope = 'other' and e.op is null")
            processes_stop
            compare wait "${times%|*}" "${times#*|}"
        done
        conclude "neighbour_$table"
    done
}

for part in "${parts[@]}"; do
    "part_$part"
    echo
done
printf '%s\n' "${results[@]}"
