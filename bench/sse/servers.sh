# The servers that are compared, each on one core, and the load on the other. Sourced after bench/lib.sh.
server_core=0 load_core=1

# sse_start: packages, PostgreSQL, Redis, the load client; everything but the servers stays on the load's core.
sse_start() {
    centrifugo_build
    taskset -cp $load_core $$ >/dev/null
    packages_need bench_sse
    bench_start fsync=off # positions and fan-out are measured, not the disk
    at_end+=(sse_stop)
    redis_start "$run"
    local flags
    read -ra flags <<<"$(pkg-config --cflags --libs libpq)"
    $(compiler_find) -O2 -std=gnu23 -D_GNU_SOURCE -I"$root" "$root/bench/sse/load.c" "$build_directory/common/librowbell-common.a" \
        "${flags[@]}" -lcrypto -lunistring -o "$run/load"
    $(compiler_find) -O2 -std=gnu23 -D_GNU_SOURCE "$root/bench/sse/raw.c" -o "$run/raw"
    (cd "$root/bench/sse" && npm ci --no-audit --no-fund --ignore-scripts --loglevel=error >"$run/npm.log" 2>&1) ||
        { cat "$run/npm.log" >&2 && die 'npm ci failed'; }
    ulimit -n "$(ulimit -Hn)"
}

# centrifugo_build: builds it once, which takes minutes. Sets centrifugo to its name, or to nothing if it is skipped.
centrifugo_version=v6.9.1
centrifugo_folder=$state/centrifugo-$centrifugo_version
centrifugo_build() {
    local go
    centrifugo=
    mkdir -p "$centrifugo_folder"
    if [ ! -x "$centrifugo_folder/centrifugo" ]; then
        go=$(PATH=$PATH:/usr/local/go/bin command -v go) || { say 'Centrifugo is skipped: install Go to build it' && return; }
        say "building Centrifugo $centrifugo_version"
        GOBIN=$centrifugo_folder "$go" install "github.com/centrifugal/centrifugo/v6@$centrifugo_version" >"$centrifugo_folder/build.log" 2>&1 ||
            { say "Centrifugo is skipped: Go could not build it: see $centrifugo_folder/build.log" && return; }
    fi
    centrifugo=centrifugo
}
sse_stop() {
    server_stop
    redis_stop "$run"
}

# on_server_core COMMAND...: in the background, in a group of its own; sets server_group.
on_server_core() {
    : >"$run/server.log" # the redirection below may come after the caller has read the last server's "ready" there
    setsid taskset -c $server_core "$@" >"$run/server.log" 2>&1 </dev/null 7>&- &
    server_group=$!
}
server_group=
server_stop() {
    [ -n "$server_group" ] || return 0
    kill -TERM -- "-$server_group" 2>/dev/null || true
    local try
    for try in {1..100}; do
        kill -0 -- "-$server_group" 2>/dev/null || break
        sleep 0.02
    done
    kill -KILL -- "-$server_group" 2>/dev/null || true
    wait "$server_group" 2>/dev/null || true
    [ -z "${origin:-}" ] || { kill "$origin" && wait "$origin" || true; } 2>/dev/null
    origin='' server_group=''
}
wait_port() {
    local try
    for try in {1..500}; do
        # shellcheck disable=SC2188
        (: </dev/tcp/127.0.0.1/"$1") 2>/dev/null && return
        sleep 0.02
    done
    cat "$run/server.log" >&2
    die "nobody listens on port $1"
}

# server_start NAME [tenants]: sets server_name and load_arguments: where its streams are, and how to publish.
server_start() {
    server_name=$1
    port=$(free_port) control=$(free_port)
    "start_$1" "${2:-}"
    server_arguments=()
    local pid
    for pid in $(ps -o pid= -g "$server_group"); do server_arguments+=(--server "$pid"); done
}

start_raw() {
    on_server_core "$run/raw" "$port" "$control"
    wait_port "$port"
    load_arguments=(--port "$port" --path '/events?channel=%d' --publish "raw:$control")
}

start_rowbell() {
    local way=(--auth none)
    [ -z "$1" ] || way=(--auth header --trusted-peer 127.0.0.0/8)
    # The gateway fills its ring from the log, whose length differs at each start.
    on_server_core "$build_directory/gateway/rowbell-gateway" --database-url "$database_url" --redis-url "$redis_url" \
        --listen "127.0.0.1:$port" --max-connections 100000 "${way[@]}"
    until grep -q redis_connected "$run/server.log" && grep -q stream_ready "$run/server.log"; do
        kill -0 "$server_group" 2>/dev/null || { cat "$run/server.log" >&2 && die 'the gateway did not start'; }
        sleep 0.02
    done
    load_arguments=(--port "$port" --path /events --publish "rowbell:${redis_url##*:}" --database-url "$database_url")
    [ -z "$1" ] || load_arguments+=(--header 'X-Rowbell-Scopes: s%d')
}

start_nchan() {
    cat >"$run/nchan.conf" <<END
load_module /usr/lib/nginx/modules/ngx_nchan_module.so;
worker_processes 1;
daemon off;
pid $run/nchan.pid;
error_log stderr warn;
worker_rlimit_nofile 200000;
events { worker_connections 100000; }
http {
    access_log off;
    tcp_nodelay on;
    keepalive_requests 1000000000;
    nchan_shared_memory_size 512M;
    client_body_temp_path $run/nchan-body; proxy_temp_path $run/nchan-proxy; fastcgi_temp_path $run/nchan-f;
    uwsgi_temp_path $run/nchan-u; scgi_temp_path $run/nchan-s;
    server {
        listen 127.0.0.1:$port backlog=1024;
        location = /events { nchan_subscriber eventsource; nchan_channel_id c\$arg_channel; }
        location = /publish { nchan_publisher; nchan_channel_id c\$arg_channel; nchan_message_buffer_length 100; }
    }
}
END
    on_server_core nginx -p "$run" -e stderr -c "$run/nchan.conf"
    wait_port "$port"
    until [ "$(ps -o pid= -g "$server_group" | wc -l)" -ge 2 ]; do sleep 0.02; done # the worker
    load_arguments=(--port "$port" --path '/events?channel=%d' --publish "http:$port:/publish?channel=%d")
}

start_better_sse() {
    on_server_core "$(node_find)" "$root/bench/sse/better-sse.mjs" "$port"
    wait_port "$port"
    load_arguments=(--port "$port" --path '/events?channel=%d' --publish "http:$port:/publish?channel=%d")
}

# Its unidirectional SSE transport, with the least work that it offers: the memory engine, no history, no presence and no tokens.
# Write delays are options of its paid edition only. Go sizes its scheduler to the one core.
start_centrifugo() {
    cat >"$run/centrifugo.json" <<END
{
  "http_server": {"address": "127.0.0.1", "port": $port},
  "usage_stats": {"disabled": true},
  "log": {"level": "warn"},
  "http_api": {"insecure": true},
  "uni_sse": {"enabled": true},
  "client": {"allow_anonymous_connect_without_token": true},
  "channel": {"without_namespace": {"allow_subscribe_for_client": true, "allow_subscribe_for_anonymous": true}}
}
END
    on_server_core "$centrifugo_folder/centrifugo" --config "$run/centrifugo.json"
    wait_port "$port"
    # cf_connect is {"subs":{"cN":{}}}, percent-encoded; the path is a format of printf.
    load_arguments=(--port "$port" --path '/connection/uni_sse?cf_connect=%%7B%%22subs%%22:%%7B%%22c%d%%22:%%7B%%7D%%7D%%7D'
        --publish "centrifugo:$port")
}

# Pushpin holds a stream open when the application tells it to. Here nginx acts as the application.
start_pushpin() {
    local backend offset
    backend=$(free_port)
    cat >"$run/origin.conf" <<END
worker_processes 1;
daemon off;
pid $run/origin.pid;
error_log stderr warn;
events { worker_connections 2000; }
http {
    access_log off;
    client_body_temp_path $run/origin-body; proxy_temp_path $run/origin-proxy; fastcgi_temp_path $run/origin-f;
    uwsgi_temp_path $run/origin-u; scgi_temp_path $run/origin-s;
    server {
        listen 127.0.0.1:$backend backlog=1024;
        location / {
            default_type text/event-stream;
            add_header Grip-Hold stream;
            add_header Grip-Channel c\$arg_channel;
            return 200 "retry: 3000\n\n";
        }
    }
}
END
    nginx -p "$run" -e stderr -c "$run/origin.conf" >"$run/origin.log" 2>&1 </dev/null 7>&- &
    origin=$!
    mkdir -p "$run/pushpin" "$run/pushpin/log"
    echo "* 127.0.0.1:$backend" >"$run/pushpin/routes"
    # Debian's zurl is a service with sockets elsewhere; ours is pushpin's own child.
    sed 's|ipc:///var/run/zurl/|ipc://{rundir}/{ipc_prefix}|' /usr/lib/pushpin/internal.conf >"$run/pushpin/internal.conf"
    sed -e "s|^rundir=.*|rundir=$run/pushpin|; s|^http_port=.*|http_port=127.0.0.1:$port|; s|^logdir=.*|logdir=$run/pushpin/log|" \
        -e "s|^routesfile=.*|routesfile=$run/pushpin/routes|; s|^push_in_http_port=.*|push_in_http_port=$control|" \
        -e "s|^push_in_spec=.*|push_in_spec=ipc://$run/pushpin/in|; s|^push_in_sub_specs=.*|push_in_sub_specs=ipc://$run/pushpin/sub|" \
        -e "s|^command_spec=.*|command_spec=ipc://$run/pushpin/command|; s|^log_level=.*|log_level=1|" \
        -e "s|^include=.*|include=$run/pushpin/internal.conf|" -e "s/^services=.*/services=condure,zurl,pushpin-proxy,pushpin-handler/" \
        -e "s|^message_rate=.*|message_rate=1000000000|; s|^message_hwm=.*|message_hwm=1000000|" \
        /etc/pushpin/pushpin.conf >"$run/pushpin/pushpin.conf"
    on_server_core pushpin --config="$run/pushpin/pushpin.conf"
    wait_port "$port"
    wait_port "$control"
    load_arguments=(--port "$port" --path '/events?channel=%d' --publish "pushpin:$control")
}

# load RESULT ARGUMENT...: runs the load against the started server, and sets RESULT to its output. Events lost by
# other servers are recorded for losses(). Rowbell must lose none.
load() {
    local -n result=$1
    local closed faults
    shift
    result=$("$run/load" "${load_arguments[@]}" "${server_arguments[@]}" "$@") ||
        die "the load on $server_name failed: $result $(tail -n 3 "$run/server.log")"
    closed=$(value "$result" closed) faults=$(value "$result" faults)
    [ "$closed" -gt 0 ] || [ "${faults:-0}" -gt 0 ] || return 0
    [ "$server_name" != rowbell ] ||
        die "the gateway closed $closed streams, ${faults:-0} events were lost, repeated or reordered: $(tail -n 3 "$run/server.log")"
    echo "$server_name $closed ${faults:-0}" >>"$run/losses"
}
# losses: a line for each server that lost something, over all runs.
losses() {
    [ -e "$run/losses" ] || return 0
    awk '{closed[$1] += $2; faults[$1] += $3}
         END {for (s in closed) printf "%s: %d streams closed, %d events lost, repeated or reordered\n", s, closed[s], faults[s]}' \
        "$run/losses" | sort
    echo
}
value() { sed -n "s/^$2=//p" <<<"$1"; }
