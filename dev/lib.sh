# What dev/* share: packages, the build, a private PostgreSQL and Redis. Sourced by bash, after set -euo pipefail.
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
state=$root/.rowbell

say() { printf '%s\n' "$*" >&2; }
die() {
    say "error: $1"
    exit "${2:-1}"
}

# at_exit COMMAND: runs it when this shell ends, however that happens. Nothing cuts it short: no second signal, no step that fails,
# and no output that its reader has closed, as in `dev/up | head`.
at_exit() {
    exit_command=$1
    trap 'exit_with $?' EXIT
    trap 'exit_with 130' INT
    trap 'exit_with 141' PIPE
    trap 'exit_with 143' TERM HUP
}
exit_with() {
    trap '' INT TERM HUP PIPE
    trap - EXIT
    set +e
    eval "$exit_command"
    exit "$1"
}
# groups_stop: ends the jobs that were started under `set -m`, each with its whole process group, and waits for them.
groups_stop() {
    local group
    for group in $(jobs -p); do kill -TERM -- "-$group" 2>/dev/null; done
    wait
}

# ---- packages ------------------------------------------------------------------------------------------------------

# One list for each need; Debian 13 has llhttp as a library, Debian 12 only its C sources inside node-llhttp.
packages_for() {
    case $1 in
    build)
        printf '%s\n' gcc libc6-dev meson ninja-build pkg-config python3 libpq-dev libuv1-dev libhiredis-dev libjson-c-dev libyaml-dev \
            libcurl4-openssl-dev libc-ares-dev libssl-dev librdkafka-dev libnats-dev librabbitmq-dev libcsv-dev \
            libunistring-dev uthash-dev check
        has_c23 cc || debian_compiler
        llhttp_installed || if package_known libllhttp-dev; then echo libllhttp-dev; else echo node-llhttp; fi # after lists_need
        ;;
    run) printf '%s\n' postgresql redis-server curl util-linux ;;
    test) printf '%s\n' pgbouncer kcat nats-server openssl tinyproxy-bin faketime php-cli php-pgsql jq ;;
    browser) printf '%s\n' nodejs npm chromium nginx-light ;;
    browsers) printf '%s\n' webkit2gtk-driver xvfb firefox-esr ;;
    fonts) printf '%s\n' fonts-inter ;; # the console's own: sizes in pixels depend on it
    screenshots) printf '%s\n' fonts-inter pngquant ;;
    brokers) printf '%s\n' nats-server ;;
    cluster) printf '%s\n' patroni python3-etcd etcd-server haproxy pgbouncer nftables iproute2 tini ;;
    rabbitmq) printf '%s\n' rabbitmq-server ;;
    node) printf '%s\n' nodejs npm ;;
    frameworks) printf '%s\n' ruby-railties ruby-activerecord ruby-pg ruby-webrick maven ;;
    # With dbconfig-no-thanks, Redmine makes no database on the machine's own server.
    applications) printf '%s\n' dbconfig-no-thanks redmine redmine-pgsql iproute2 ;;
    gitea) printf '%s\n' iproute2 ;;
    python) printf '%s\n' git ;;
    kafka) printf '%s\n' maven openssl ;;
    costs) printf '%s\n' valgrind ;;
    bench_webhook) printf '%s\n' nginx-light openssl ;;
    bench_sse) printf '%s\n' nodejs npm nginx-light libnginx-mod-nchan pushpin zurl pkg-config ;;
    compose) printf '%s\n' docker.io docker-compose debootstrap ;;
    package) printf '%s\n' build-essential debhelper "$(debian_compiler)" ;;
    archive) debian_compiler ;;
    cross_amd64) printf '%s\n' binutils-x86-64-linux-gnu ;;
    cross_arm64) printf '%s\n' binutils-aarch64-linux-gnu ;;
    emulator) printf '%s\n' qemu-user ;;
    wheel) printf '%s\n' python3-pip python3-setuptools python3-wheel ;;
    package_lint) printf '%s\n' lintian zsh fish ;;
    package_server) printf '%s\n' systemd systemd-sysv postgresql ;;
    package_boot) printf '%s\n' systemd-container ;;
    promtool) if package_known promtool; then echo promtool; else echo prometheus; fi ;; # Debian 13, 12
    on) printf '%s\n' debootstrap ;;
    postgresql-*) printf '%s\n' "$1" ;;
    stages) printf '%s\n' tini ;;
    lint) printf '%s\n' git clang{,-format,-tidy}-"$llvm" "libclang-rt-$llvm-dev" docker-compose ;;
    checkers) printf '%s\n' shellcheck jq "postgresql-$(pg_bin_find | cut -d/ -f5)-plpgsql-check" ;;
    manual) printf '%s\n' mkdocs mkdocs-material ;;
    mutate) printf '%s\n' git ccache ;;
    clang) printf '%s\n' "clang-$llvm" "libclang-rt-$llvm-dev" ;;
    esac
}
# Prints the installed package of llhttp, or fails. This saves asking apt, which takes seconds where it keeps no cache.
llhttp_installed() {
    if package_installed libllhttp-dev; then echo libllhttp-dev; else [ -d /usr/share/include/llhttp ] && echo node-llhttp; fi
}
# lists_need: without its lists (a fresh machine) apt knows neither package, and what is chosen would be a guess.
lists_need() {
    ! llhttp_installed >/dev/null && ! package_known libllhttp-dev && ! package_known node-llhttp || return 0
    if [ "$(id -u)" -ne 0 ]; then die "apt has no list of packages yet. Fetch it, then run this again: sudo apt-get update"; fi
    say "fetching apt's lists of packages"
    mkdir -p "$state"
    (flock 8 && apt-get update >"$state/apt.log" 2>&1 </dev/null) 8</usr/sbin ||
        die "apt-get update failed: see $state/apt.log"
}
# No pipe to grep -q: that ends at its match, and apt-cache, which still writes, fails then.
package_known() { [[ $(apt-cache policy "$1" 2>/dev/null) == *'Candidate: '[0-9]* ]]; }
# Some programs count as installed even if they did not come from apt.
package_installed() {
    case $1 in
    nodejs) command -v node >/dev/null && return ;;
    npm | chromium | docker-compose | redis-server) command -v "$1" >/dev/null && return ;;
    prometheus | promtool) command -v promtool >/dev/null && return ;;
    maven) command -v mvn >/dev/null && return ;;
    nginx-light) command -v nginx >/dev/null && return ;;
    systemd-container) command -v systemd-nspawn >/dev/null && return ;;
    docker.io) command -v dockerd >/dev/null && return ;;
    postgresql) pg_bin_find >/dev/null && return ;;
    esac
    [[ ${installed:-$(packages_installed)} == *" $1=installed"* ]]
}
packages_installed() { dpkg-query -W -f ' ${Package}=${db:Status-Status}' 2>/dev/null; }

# packages_need NEED...: installs what is missing, as root; for another user it prints the command.
packages_need() {
    command -v dpkg-query >/dev/null || return 0 # not Debian: the tools are looked for when they are used
    local need package installed missing=()
    installed=$(packages_installed) # once, because dpkg reads its whole database for each question
    [[ " $* " != *' build '* ]] || lists_need
    for need in "$@"; do
        for package in $(packages_for "$need"); do
            package_installed "$package" || missing+=("$package")
        done
    done
    [ ${#missing[@]} -gt 0 ] || return 0
    if [ "$(id -u)" -ne 0 ]; then
        say "These packages are missing. Install them, then run this again:"
        say "  sudo apt-get install --no-install-recommends ${missing[*]}"
        exit 1
    fi
    say "installing ${#missing[@]} packages: ${missing[*]}"
    mkdir -p "$state"
    exec 8</usr/sbin # one lock for all checkouts, because policy-rc.d there is the machine's
    flock 8
    if ! (packages_install "${missing[@]}") 8>&-; then
        tail -5 "$state/apt.log" >&2
        die "apt-get failed: see $state/apt.log"
    fi
    exec 8>&-
}

# Debian's servers start themselves and make a cluster when they are installed. Neither is wanted here, and the machine
# is left as it was: both switches are taken back, and a service that came with this is not enabled for the next boot.
# Runs in a subshell of its own; its status is that of apt-get.
packages_install() {
    policy=/usr/sbin/policy-rc.d
    policy_saved='' cluster_made=''
    cluster=/etc/postgresql-common/createcluster.d
    at_exit packages_switches_back
    if [ -e "$policy" ]; then
        policy_saved=$policy.before-rowbell
        mv "$policy" "$policy_saved"
    fi
    printf '#!/bin/sh\nexit 101\n' >"$policy"
    chmod 755 "$policy"
    cluster_made=$([ -d "$cluster" ] || echo yes)
    mkdir -p "$cluster"
    echo 'create_main_cluster = false' >"$cluster/rowbell.conf"

    export DEBIAN_FRONTEND=noninteractive
    local log=$state/apt.log service status=0 new=()
    for service in redis-server nats-server nginx prometheus patroni etcd haproxy rabbitmq-server epmd; do
        command -v "$service" >/dev/null || new+=("$service")
    done
    command -v dockerd >/dev/null || new+=(docker.service docker.socket)
    command -v containerd >/dev/null || new+=(containerd)
    # The lists of a fresh machine are empty or old: then they are fetched, and it is tried again.
    if ! apt-get install -y --no-install-recommends "$@" >"$log" 2>&1 </dev/null; then
        apt-get update >>"$log" 2>&1 </dev/null
        apt-get install -y --no-install-recommends "$@" >>"$log" 2>&1 </dev/null || status=$?
    fi
    if command -v systemctl >/dev/null; then
        for service in "${new[@]}"; do systemctl --quiet disable "$service" >>"$log" 2>&1 || true; done
    fi
    exit "$status"
}
packages_switches_back() {
    rm -f "$policy" "$cluster/rowbell.conf"
    [ -z "$policy_saved" ] || mv "$policy_saved" "$policy"
    # Remove the directory only if we created it and it is empty.
    [ -z "$cluster_made" ] || rmdir --ignore-fail-on-non-empty "$cluster"
}

# pip_need PACKAGE VERSION [LIBRARY...]: installs these from PyPI in the virtual environment .rowbell/PACKAGE, once for each such list.
# Its Python is $python_version, or that of python/pyproject.toml: the machine's, or else conda-forge's.
pip_need() {
    local version python
    version=${python_version:-$(sed -n 's/^requires-python = ">=\(.*\)"/\1/p' "$root/python/pyproject.toml")}
    python=python$version
    if ! "$python" -c '' 2>/dev/null; then
        conda_need "$python" "python=$version" || die "$1 needs $python or micromamba on the PATH"
        python=$state/$python/bin/python
    fi
    mkdir -p "$state"
    (flock 8 && pip_install "$python" "$@") 8>"$state/pip.lock" || die "pip could not install $1 $2: see $state/$1.log"
}
pip_install() {
    local home=$state/$2
    [ "$(cat "$home/installed" 2>/dev/null)" != "$*" ] || return 0
    say "installing $2 $3 from PyPI"
    { "$1" -m venv --clear "$home" && "$home/bin/pip" install "$2==$3" "${@:4}"; } >"$home.log" 2>&1 && echo "$*" >"$home/installed"
}
# python_need: what the Python package is tested and checked with. Sets python_bin.
python_need() {
    pip_need django 6.1.4 'psycopg[binary]==3.3.11' psycopg2-binary==2.9.13 'sqlalchemy[asyncio]==2.1.11' alembic pytest==9.2.0 \
        setuptools mypy==2.5.0 flake8==7.5.0 ruff==0.17.9 mkdocs opentelemetry-sdk==1.46.2
    python_bin=$state/django/bin
}

# go_need: puts Go on the PATH: the machine's, or else conda-forge's. An older one fetches the toolchain that go.mod names.
go_need() {
    export PATH=$PATH:/usr/local/go/bin:$state/go/bin
    command -v go >/dev/null || conda_need go "go-nocgo=$(sed -En 's/^go ([0-9]+\.[0-9]+).*/\1/p' "$root/go/go.mod")" ||
        die 'this needs Go or micromamba on the PATH' 2
}

# conda_need NAME PACKAGE: installs a program from conda-forge at .rowbell/NAME, once. Fails if micromamba is missing.
conda_need() {
    [ ! -d "$state/$1/bin" ] || return 0
    command -v micromamba >/dev/null || return 1
    mkdir -p "$state"
    (flock 8 && conda_install "$@") 8>"$state/conda.lock" || exit
}
conda_install() {
    local link=$state/$1 place=$state directory
    [ ! -d "$link/bin" ] || return 0 # another process had the lock first
    say "installing $2 from conda-forge"
    as_postgres test -x "$state" || place=/var/tmp
    directory=$(mktemp -d "$place/rowbell-$1.XXXXXX")
    chmod 755 "$directory"
    micromamba create --quiet --yes --prefix "$directory/prefix" --channel conda-forge "$2" ||
        { rm -rf "$directory" && die "micromamba could not install $2"; }
    ln -sfn "$directory/prefix" "$link"
}

# ---- build ---------------------------------------------------------------------------------------------------------

source_version() { sed -n "s/^  version: '\(.*\)',$/\1/p" "$root/meson.build"; }

# The version of Clang and its tools. Debian 12 and 13 both have it.
llvm=22
# .ci/stages.sh puts GCC here if the machine's is too old for it.
fetched_gcc=$state/cc
has_c23() { "$1" -std=gnu23 -fsyntax-only -xc - <<<'constexpr int one = 1;' 2>/dev/null; }
# Prints the name of this Debian's package and program for C23. Only Debian 12 has no GCC 14.
debian_compiler() { if grep -qs '^12\.' /etc/debian_version; then echo "clang-$llvm"; else echo gcc; fi; }
# compiler_find: prints the command that compiles. That is $CC; or else the first compiler that has C23, behind ccache if it is installed.
compiler_find() {
    local compiler
    [ -z "${CC:-}" ] || { echo "$CC" && return; }
    for compiler in "$fetched_gcc" cc "$(debian_compiler)"; do
        has_c23 "$compiler" || continue
        if command -v ccache >/dev/null; then echo "ccache $compiler"; else echo "$compiler"; fi
        return
    done
    echo cc # meson.build says what to install
}

# build NAME [MESON ARGUMENT...]: configures and builds in .rowbell/NAME, which is printed. One at a time in each. MESON
# ARGUMENTs are those of `meson setup`; another compiler starts the directory anew; build_targets limits what is built.
programs=(relay/rowbell-relay dispatcher/rowbell-dispatcher gateway/rowbell-gateway portal/rowbell-portal cli/rowbell)
build_targets=()
# The first finding ends a program anyway, and code that need not go on after one compiles a third faster.
sanitize_arguments=(-Db_sanitize=address,undefined -Db_lundef=false -Doptimization=1 -Dc_args=-fno-sanitize-recover=all)
build() {
    local directory=$state/$1 log=$state/$1.log compiler
    shift
    compiler=$(compiler_find)
    mkdir -p "$state"
    exec 9>"$directory.lock"
    flock 9
    # A build directory that was copied or moved with its checkout is of no use.
    if [ "$(cat "$directory/.rowbell-root" 2>/dev/null)" != "$root" ]; then rm -rf "$directory"; fi
    if [ "$(cat "$directory/.rowbell-compiler" 2>/dev/null)" != "${compiler#ccache }" ]; then rm -rf "$directory"; fi
    [ "${build_targets[*]}" = build.ninja ] || say "building (${directory#"$root"/})"
    if [ ! -e "$directory/build.ninja" ]; then
        rm -rf "$directory"
        if ! CC=$compiler meson setup "$directory" "$root" "$@" >"$log" 2>&1 9>&-; then
            tail -40 "$log" >&2
            die "meson setup failed: $log"
        fi
        echo "$root" >"$directory/.rowbell-root"
        echo "${compiler#ccache }" >"$directory/.rowbell-compiler"
    elif [ $# -gt 0 ]; then
        meson configure "$directory" "$@" >"$log" 2>&1 9>&- || die "meson configure failed: $log"
    fi
    # Meson looks for test files only while it configures.
    if [ -e "$directory/tests/scripts.txt" ] && [ "$("$root/tests/support/find_scripts.sh")" != "$(<"$directory/tests/scripts.txt")" ]; then
        ninja -C "$directory" reconfigure >"$log" 2>&1 9>&- || { tail -40 "$log" >&2 && die "meson failed: $log"; }
    fi
    if ! ninja -C "$directory" "${build_targets[@]}" >"$log" 2>&1 9>&-; then
        grep -vE '^\[[0-9]+\/[0-9]+\] ' "$log" | head -120 >&2 || true
        die "the build failed: $log"
    fi
    exec 9>&-
    echo "$directory"
}

# ---- PostgreSQL and Redis ------------------------------------------------------------------------------------------

# Where initdb and postgres are: ROWBELL_PG_BIN, for the server of another version, else the newest that is installed.
pg_bin_find() {
    local directory=${ROWBELL_PG_BIN:-}
    [ -n "$directory" ] || directory=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -t/ -k5 -V | tail -1)
    if [ -x "$directory/initdb" ]; then
        echo "$directory"
    elif [ -n "${ROWBELL_PG_BIN:-}" ]; then
        die "ROWBELL_PG_BIN: there is no initdb in $ROWBELL_PG_BIN"
    elif command -v initdb >/dev/null; then
        dirname "$(command -v initdb)"
    else
        return 1
    fi
}

# CI and dev/costs use the newest PostgreSQL that Debian offers, because that is what a new user gets. If an older one is installed,
# the newest is unpacked beside it, so that no running server is upgraded.
use_debians_newest_postgresql() {
    local major newest place
    [ -z "${ROWBELL_PG_BIN:-}" ] && [[ $(pg_bin_find) =~ ^/usr/lib/postgresql/([0-9]+)/ ]] || return 0
    major=${BASH_REMATCH[1]}
    [ "$(id -u)" -ne 0 ] || apt-get update >>"$state/apt.log" 2>&1 </dev/null || die "apt-get update failed: see $state/apt.log"
    newest=$(apt-cache madison "postgresql-$major" | awk '{print $3}' | sort -V | tail -n 1)
    dpkg --compare-versions "$newest" gt "$(dpkg-query -W -f '${Version}' "postgresql-$major")" || return 0
    if [ ! -d "$state/postgresql-$newest/usr" ]; then
        say "unpacking PostgreSQL $newest"
        place=$(mktemp -d /var/tmp/rowbell-postgresql.XXXXXX) # where the user postgres can read it
        (cd "$place" && apt-get download "postgresql-$major=$newest" "postgresql-client-$major=$newest" >>"$state/apt.log" 2>&1 &&
            printf '%s\n' ./*.deb | xargs -I{} dpkg -x {} . && chmod 755 .) || die "PostgreSQL $newest was not unpacked: see $state/apt.log"
        ln -sfn "$place" "$state/postgresql-$newest"
    fi
    ROWBELL_PG_BIN=$(realpath "$state/postgresql-$newest/usr/lib/postgresql/$major/bin")
    export ROWBELL_PG_BIN
}

# PostgreSQL refuses to run as root. as_postgres COMMAND... runs as user postgres in that case.
as_postgres() {
    if [ "$(id -u)" -eq 0 ]; then
        (cd / && exec runuser -u postgres -- "$@")
    else
        "$@"
    fi
}

# A port that nobody listens on, below those that the kernel gives to outgoing connections.
free_port() {
    python3 -ISc '
import random, socket
while True:
    port = random.randrange(20000, 32000)
    with socket.socket() as s:
        try:
            s.bind(("127.0.0.1", port))
        except OSError:
            continue
    print(port)
    break'
}

# memory_place: a directory in memory, where there is room for a cluster that comes and goes.
memory_place() {
    local free
    [ "$(stat -f -c %T /dev/shm 2>/dev/null)" = tmpfs ] && [ -w /dev/shm ] || return 0
    free=$(df -k --output=avail /dev/shm | tail -n 1)
    [ "$free" -lt 4194304 ] || [ "$(awk '/^MemAvailable/ {print $2}' /proc/meminfo)" -lt 8388608 ] || echo /dev/shm
}

# pg_make DIRECTORY [PLACE]: a cluster at DIRECTORY/pg, which is a link to a directory in PLACE; without one, in /var/tmp where user
# postgres may not enter (a checkout below /root). The superuser is postgres; pg_start gives it a password, kept in
# DIRECTORY/pg-password. Inside dev/test it is a copy, and all copies have one system identifier.
pg_make() {
    local directory=$1 data=$1/pg place=${2:-} bin
    bin=$(pg_bin_find) || die "PostgreSQL is not installed (no initdb in /usr/lib/postgresql)"
    if [ -z "$place" ] && [ "$(id -u)" -eq 0 ] && ! as_postgres test -x "$directory"; then place=/var/tmp; fi
    if [ -n "$place" ]; then
        place=$(mktemp -d "$place/rowbell-pg.XXXXXX")
        ln -sfn "$place" "$data"
    else
        install -d -m 700 "$data"
    fi
    [ "$(id -u)" -ne 0 ] || chown postgres "$data/"
    if [ -n "${ROWBELL_TEST_PG_PRISTINE:-}" ]; then
        cp -a "$ROWBELL_TEST_PG_PRISTINE/." "$data/"
    elif ! as_postgres "$bin/initdb" -D "$(readlink -f "$data")" -U postgres -E UTF8 --locale=C.UTF-8 --no-sync \
        --auth-local=trust --auth-host=scram-sha-256 >"$directory/initdb.log" 2>&1; then
        cat "$directory/initdb.log" >&2
        die "initdb failed"
    fi
}

# pg_start DIRECTORY [NAME=VALUE...]: starts the cluster with these settings and sets pg_port, pg_socket and pg_url (a URL
# without a database). The port of the last start is kept while it is free.
pg_start() {
    local directory=$1 data bin try options setting
    data=$(readlink -f "$directory/pg")
    bin=$(pg_bin_find)
    shift
    # Sockets have a path limit of 107 bytes, so not below the checkout. Only its owner may enter: local means trusted.
    pg_socket=$(mktemp -d /tmp/rowbell.XXXXXX)
    [ "$(id -u)" -ne 0 ] || chown postgres "$pg_socket"
    echo "$pg_socket" >"$directory/pg-socket"
    pg_port=$(cat "$directory/pg-port" 2>/dev/null || free_port)
    for try in 1 2 3 4 5; do
        options="-c listen_addresses=127.0.0.1 -c port=$pg_port -c unix_socket_directories=$pg_socket"
        options+=" -c log_timezone=UTC -c timezone=UTC -c log_min_messages=warning"
        for setting in "$@"; do options+=" -c $setting"; done
        if as_postgres "$bin/pg_ctl" -D "$data" -l "$data/server.log" -w -t 60 -o "$options" start \
            >"$directory/pg-start.log" 2>&1 7>&-; then
            echo "$pg_port" >"$directory/pg-port"
            [ -e "$directory/pg-password" ] || pg_set_password "$directory"
            pg_url="postgres://postgres:$(cat "$directory/pg-password")@127.0.0.1:$pg_port"
            return
        fi
        grep -q 'Address already in use' "$data/server.log" || break
        : >"$data/server.log"
        pg_port=$(free_port)
    done
    tail -20 "$data/server.log" >&2
    die "PostgreSQL did not start (try $try)"
}

# The password is 128 random bits, so key stretching adds nothing. One SCRAM iteration instead of 4096 saves some milliseconds on each
# of the tests' thousands of connections.
pg_set_password() {
    local password verifier
    read -r password verifier < <(python3 -ISc '
import base64, hashlib, hmac, secrets
password, salt = secrets.token_hex(16), secrets.token_bytes(16)
key = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, 1)
stored, server = hashlib.sha256(hmac.digest(key, b"Client Key", "sha256")).digest(), hmac.digest(key, b"Server Key", "sha256")
print(password, "SCRAM-SHA-256$1:%s$%s:%s" % tuple(base64.b64encode(part).decode() for part in (salt, stored, server)))')
    pg_psql -c "alter role postgres password '$verifier'"
    (umask 077 && echo "$password" >"$1/pg-password")
}
pg_psql() { as_postgres psql -qXAt -v ON_ERROR_STOP=1 -h "$pg_socket" -p "$pg_port" -U postgres "$@"; }

# pg_stop DIRECTORY [MODE]: immediate throws work away, which is right for tests.
pg_stop() {
    local directory=$1 data bin
    data=$(readlink -f "$directory/pg") || return 0
    if [ -e "$data/postmaster.pid" ] && bin=$(pg_bin_find); then
        as_postgres "$bin/pg_ctl" -D "$data" -m "${2:-fast}" -w -t 60 stop >/dev/null 2>&1 || true
    fi
    [ ! -e "$directory/pg-socket" ] || rm -rf "$(cat "$directory/pg-socket")" "$directory/pg-socket"
}

pg_remove() {
    local data
    if data=$(readlink -f "$1/pg"); then rm -rf "$data" "$1/pg"; fi
}

# For the servers of tests. Each session is a new process. With huge pages for its heap, it takes a quarter of the page faults.
pg_tunables=glibc.malloc.hugetlb=1

# pg_start_temporary DIRECTORY [NAME=VALUE...]: a new cluster, in memory if there is room. It and DIRECTORY go when this shell ends.
pg_start_temporary() {
    at_exit "$(printf 'pg_stop %q immediate; pg_remove %q; rm -rf %q' "$1" "$1" "$1")"
    pg_make "$1" "$(memory_place)" </dev/null
    GLIBC_TUNABLES=$pg_tunables pg_start "$1" fsync=off autovacuum=off "${@:2}" </dev/null
}

# redis_start DIRECTORY: nothing is kept on disk, because nothing may depend on it (G9). Sets redis_url.
redis_start() {
    local directory=$1 port try
    command -v redis-server >/dev/null || die "redis-server is not installed"
    for try in 1 2 3 4 5; do
        port=$(cat "$directory/redis-port" 2>/dev/null || free_port)
        setsid redis-server --port "$port" --bind 127.0.0.1 --save '' --appendonly no --dir "$directory" \
            >"$directory/redis.log" 2>&1 </dev/null 7>&- &
        echo $! >"$directory/redis.pid"
        until grep -qs 'Ready to accept connections' "$directory/redis.log"; do
            kill -0 "$(cat "$directory/redis.pid")" 2>/dev/null || break
            sleep 0.02
        done
        if kill -0 "$(cat "$directory/redis.pid")" 2>/dev/null; then
            echo "$port" >"$directory/redis-port"
            redis_url=redis://127.0.0.1:$port
            return
        fi
        rm -f "$directory/redis-port"
    done
    tail -5 "$directory/redis.log" >&2
    die "Redis did not start (try $try)"
}

redis_stop() {
    local pid
    [ -e "$1/redis.pid" ] || return 0
    pid=$(cat "$1/redis.pid")
    if is_process "$pid" redis-; then
        kill "$pid" 2>/dev/null || true
        while kill -0 "$pid" 2>/dev/null; do sleep 0.02; done
    fi
    rm -f "$1/redis.pid"
}

# is_process PID WORD: that process lives and its command line has the word (a pid may have been given to another).
is_process() { [[ $(tr '\0' ' ' 2>/dev/null <"/proc/$1/cmdline") == *"$2"* ]]; }

# migrate URL [ARGUMENT...]: by our own program.
migrate() { "$build_directory/cli/rowbell" migrate --database-url "$@"; }
# stream_on URL: for a run that expects the stream's jobs or log before a gateway has started.
stream_on() { "$build_directory/cli/rowbell" stream on --database-url "$1" >/dev/null; }

# node_find: Node 26. Debian's is older, so npm brings one of its own (tests/package.json).
node_find() {
    local node
    for node in "$root"/tests/node_modules/node-linux-*/bin/node; do
        if [ -x "$node" ]; then
            echo "$node"
            return
        fi
    done
    command -v node
}

# npm_need: the packages of tests/package.json, and our own under its name.
npm_need() { npm_need_in tests && ln -sfn ../../client "$root/tests/node_modules/rowbell"; }
# npm_need_in FOLDER: the packages of its package.json, once for each state of the lock file.
npm_need_in() {
    local stamp=$root/$1/node_modules/.rowbell-lock
    mkdir -p "$state"
    exec 8>"$state/npm.lock"
    flock 8
    if ! cmp -s "$root/$1/package-lock.json" "$stamp"; then
        say "installing npm packages ($1/package.json)"
        (cd "$root/$1" && npm ci --no-audit --no-fund --ignore-scripts --loglevel=error) >"$state/npm.log" 2>&1 8>&- || {
            tail -20 "$state/npm.log" >&2
            die "npm ci failed: $state/npm.log"
        }
        cp "$root/$1/package-lock.json" "$stamp"
    fi
    exec 8>&-
}
