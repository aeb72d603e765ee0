# shellcheck shell=bash
# A private OpenSearch and Meilisearch on loopback, for dev/test --suite engines. Sourced after lib.sh.
# shellcheck disable=SC2154 # state comes from lib.sh

# engines_need: installs both from conda-forge, once. Fails if that needs micromamba, and it is missing.
engines_need() {
    conda_need opensearch opensearch=3.5.0 && conda_need meilisearch meilisearch=1.5.1
}

# engine_wait DIRECTORY NAME URL: until the engine answers there.
engine_wait() {
    local end=$((SECONDS + 300))
    until curl --silent --fail --noproxy '*' --max-time 5 --output /dev/null "$3"; do
        if [ $SECONDS -gt $end ] || ! kill -0 "$(cat "$1/$2.pid")" 2>/dev/null; then
            tail -20 "$1/$2.log" >&2
            die "$2 did not start"
        fi
        sleep 0.2
    done
}

# engines_start DIRECTORY: sets opensearch_url and meilisearch_url. Their files are in /var/tmp, because OpenSearch refuses to run as
# root, and another user may not be able to enter the checkout.
engines_start() {
    local data prefix port user=()
    data=$(mktemp -d /var/tmp/rowbell-engines.XXXXXX)
    ln -s "$data" "$1/engines"

    port=$(free_port)
    meilisearch_url=http://127.0.0.1:$port
    (cd "$data" && exec setsid "$state/meilisearch/bin/meilisearch" --no-analytics --http-addr "127.0.0.1:$port" --log-level WARN) \
        >"$1/meilisearch.log" 2>&1 </dev/null 7>&- &
    echo $! >"$1/meilisearch.pid"
    disown

    prefix=$(realpath "$state/opensearch")
    port=$(free_port)
    opensearch_url=http://127.0.0.1:$port
    mkdir -p "$prefix/libexec/opensearch/plugins" "$data/tmp"
    cp -r "$prefix/libexec/opensearch/config" "$data/config"
    sed -i '/logs\//d' "$data/config/jvm.options" # these options write into the installation
    cat >"$data/config/opensearch.yml" <<END
discovery.type: single-node
network.host: 127.0.0.1
http.port: $port
transport.port: $(free_port)
path.data: $data/opensearch
path.logs: $data/logs
cluster.routing.allocation.disk.threshold_enabled: false
END
    if [ "$(id -u)" -eq 0 ]; then
        chown -R postgres "$data"
        user=(setpriv --reuid postgres --regid postgres --clear-groups)
    fi
    (cd "$data" && OPENSEARCH_JAVA_HOME=$prefix/lib/jvm OPENSEARCH_PATH_CONF=$data/config OPENSEARCH_TMPDIR=$data/tmp \
        OPENSEARCH_JAVA_OPTS='-Xms1g -Xmx1g -XX:TieredStopAtLevel=1' exec setsid "${user[@]}" "$prefix/libexec/opensearch/bin/opensearch") \
        >"$1/opensearch.log" 2>&1 </dev/null 7>&- &
    echo $! >"$1/opensearch.pid"
    disown

    engine_wait "$1" meilisearch "$meilisearch_url/health"
    engine_wait "$1" opensearch "$opensearch_url/_cluster/health?wait_for_status=yellow&timeout=1s"
}

engines_stop() {
    local name pid
    for name in opensearch meilisearch; do
        [ -e "$1/$name.pid" ] || continue
        pid=$(cat "$1/$name.pid")
        if is_process "$pid" $name; then
            kill -KILL "$pid" 2>/dev/null || true
            while is_process "$pid" $name; do sleep 0.02; done
        fi
        rm -f "$1/$name.pid"
    done
    [ ! -L "$1/engines" ] || rm -rf "$(readlink "$1/engines")" "$1/engines"
}
