# Shared by the benchmarks: a private server, alternating rounds, and medians of per-round ratios.
. "$(dirname "${BASH_SOURCE[0]}")/../dev/lib.sh"
shopt -s inherit_errexit # what fails in $(...) ends the benchmark too

# bench_start [NAME=VALUE...]: builds, starts PostgreSQL, makes database bench; sets database_url and build_directory.
bench_start() {
    packages_need build run
    mkdir -p "$state"
    build_targets=("${programs[@]}")
    build_directory=$(bench_build)
    run=$state/bench-$$
    mkdir -p "$run"
    at_exit bench_stop
    bench_server "$run" "$@"
    printf '%s, %s cores, %s, PostgreSQL %s, fsync %s, shared_buffers %s\n\n' \
        "$(sed -n 's/^model name[^:]*: //p' /proc/cpuinfo | head -n 1)" "$(nproc --all)" \
        "$(sed -n 's/^MemTotal: *//p' /proc/meminfo)" "$(sql 'show server_version')" \
        "$(sql 'show fsync')" "$(sql 'show shared_buffers')"
}

# bench_server DIRECTORY [NAME=VALUE...]: starts a server with the database bench; sets database_url and pg_url.
servers=()
bench_server() {
    mkdir -p "$1"
    servers+=("$1")
    pg_make "$1"
    pg_start "$1" max_connections=100 shared_buffers=512MB max_wal_size=8GB "${@:2}"
    pg_psql -c 'create database bench'
    database_url=$pg_url/bench
    migrate "$database_url" >"$1/migrate.log" 2>&1 || { cat "$1/migrate.log" >&2 && die 'rowbell migrate failed'; }
}

# bench_npm: installs the packages of bench/package.json; sets node.
bench_npm() {
    packages_need node
    mkdir -p "$state"
    npm_need
    node=$(node_find) || die 'there is no node'
    exec 8>"$state/npm.lock"
    flock 8
    if ! cmp -s "$root/bench/package-lock.json" "$root/bench/node_modules/.rowbell-lock"; then
        say 'installing npm packages (bench/package.json)'
        (cd "$root/bench" && npm ci --no-audit --no-fund --ignore-scripts --loglevel=error) >"$state/npm.log" 2>&1 8>&- || {
            tail -20 "$state/npm.log" >&2
            die "npm ci failed: $state/npm.log"
        }
        cp "$root/bench/package-lock.json" "$root/bench/node_modules/.rowbell-lock"
    fi
    exec 8>&-
}

background=()
at_end=() # commands that run before the servers stop
bench_stop() {
    local pid command server
    for command in "${at_end[@]}"; do eval "$command" || true; done
    for pid in "${background[@]}"; do kill "$pid" 2>/dev/null || true; done
    for server in "${servers[@]}"; do
        pg_stop "$server" immediate
        pg_remove "$server"
    done
    rm -rf "$run"
}

sql() { psql -qXAt -v ON_ERROR_STOP=1 "$database_url" -c "$1"; }
# session SQL: a connection that runs SQL, then stays open for an hour; sets session_pid.
session() {
    psql -qXAt "$database_url" -c "$1; select pg_sleep(3600)" >/dev/null 2>&1 &
    session_pid=$!
    background+=("$session_pid")
}
session_end() {
    sql "select count(pg_terminate_backend(pid)) from pg_stat_activity where query like '%pg_sleep(3600)%' and pid <> pg_backend_pid()" >/dev/null
    wait "$session_pid" 2>/dev/null || true
}
# tps FILE CLIENTS SECONDS
tps() {
    pgbench -n -M prepared -f "$1" -c "$2" -j "$(($2 < 2 ? 1 : 2))" -T "$3" "$database_url" 2>"$run/pgbench.log" |
        sed -n 's/^tps = \([0-9.]*\).*/\1/p' ||
        { cat "$run/pgbench.log" >&2 && die 'pgbench failed'; }
}
# nginx_receiver [REQUESTS]: starts a receiver that is never the bottleneck; sets receiver_pid and receiver_port.
# With REQUESTS it speaks https, with $run/cert.pem and key.pem, and closes a connection after that many requests.
nginx_receiver() {
    local tls=${1:+"ssl_certificate $run/cert.pem; ssl_certificate_key $run/key.pem; ssl_protocols TLSv1.3;"}
    tls+=${tls:+" ssl_ecdh_curve X25519;"} # OpenSSL may prefer P-384, which costs several times as much
    receiver_port=$(free_port)
    cat >"$run/nginx.conf" <<END_CONF
daemon off; worker_processes 1; pid $run/nginx.pid; error_log stderr crit;
events { worker_connections 4096; }
http {
    access_log off; keepalive_requests ${1:-10000000}; client_body_temp_path $run/body; proxy_temp_path $run/proxy;
    fastcgi_temp_path $run/fastcgi; uwsgi_temp_path $run/uwsgi; scgi_temp_path $run/scgi;
    server { listen 127.0.0.1:$receiver_port ${tls:+ssl} backlog=4096; $tls location / { return 204; } }
}
END_CONF
    nginx -p "$run" -c "$run/nginx.conf" 2>/dev/null &
    receiver_pid=$!
    until (exec 3<>"/dev/tcp/127.0.0.1/$receiver_port") 2>/dev/null; do kill -0 $receiver_pid; done
}
# choose_parts NAME,...: narrows the array `parts` to these names.
choose_parts() {
    local part
    for part in ${1//,/ }; do
        [[ " ${parts[*]} " = *" $part "* ]] || die "there is no part $part; there are: ${parts[*]}" 2
    done
    IFS=, read -ra parts <<<"$1"
}
median() { sort -g | awk '{v[NR] = $1} END {print NR % 2 ? v[(NR + 1) / 2] : (v[NR / 2] + v[NR / 2 + 1]) / 2}'; }
divide() { awk -v a="$1" -v b="$2" 'BEGIN {printf "%.3f\n", a / b}'; }
ratio() { printf 'ratio %s %.3f\n' "$1" "$2"; }

# bench_build: prints the build to measure: the one that `dev/bench --build` names, or else this tree's, which it makes.
bench_build() {
    if [ -n "${BENCH_BUILD:-}" ]; then bench_beside "$BENCH_BUILD"; else build build; fi
}

# take_beside ARGUMENT...: sets beside to the value of --beside, and options to the other arguments.
take_beside() {
    beside='' options=()
    while [ $# -gt 0 ]; do
        if [ "$1" = --beside ]; then
            beside=${2:?--beside needs the word release, or a program}
            shift
        else
            options+=("$1")
        fi
        shift
    done
}

# bench_beside release|PROGRAM|'': prints the build of the last release, which it makes, or that of this cli/rowbell, or nothing.
bench_beside() {
    local release tree program
    [ -n "$1" ] || return 0
    if [ "$1" != release ]; then
        tree=$(realpath -m "$1/../..")
        for program in cli/rowbell relay/rowbell-relay dispatcher/rowbell-dispatcher; do
            [ -x "$tree/$program" ] || die "$1 is not cli/rowbell of a build that has $program" 2
        done
        echo "$tree"
        return
    fi
    release=$(grep -oP "commit: '\K\w+" "$root/tests/release/upgrade/releases.mjs" | tail -n 1)
    tree=$(realpath -m "$state/bench-$release") # several checkouts can share it by a link
    git -C "$root" cat-file -e "$release" 2>/dev/null || die "this clone lacks the release $release; run git fetch --unshallow"
    packages_need build
    mkdir -p "$tree"
    git -C "$root" archive "$release" | tar -x -C "$tree"
    build_targets=("${programs[@]}")
    root=$tree state=$tree/.rowbell build build
}
