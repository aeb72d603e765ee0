# shellcheck shell=bash
# What .ci/run and .ci/release share. They declare their stages, then call stages_run.
# Phases run one after the other, the lanes of a phase at the same time, and the stages of a lane in their order.
# shellcheck source=dev/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../dev/lib.sh"
script=$(realpath "$0")
cd "$root" || exit

names=() commands=() phases=() lanes=() needs=()
last_phase=0 last_lane=0
logs=$state/ci/$(basename "$0")

phase() { last_phase=$((last_phase + 1)) && lane; }
lane() { last_lane=$((last_lane + 1)); }
# stage NAME COMMAND...
stage() {
    names+=("$1") phases+=("$last_phase") lanes+=("$last_lane")
    commands+=("$(printf '%q ' "${@:2}")")
}

# ---- for the commands of stages ------------------------------------------------------------------------------------

# Where .ci/run also runs the long tests: objects, tracking, capture and relays, rights, the manual, the story and the surface.
# The last lines have files that are cheap for CI, but are no feature's main path.
# shellcheck disable=SC2034 # .ci/run and .ci/release read it
always_long=(tests/schema/{objects,compute,tracking,capture,values/net} tests/relay tests/cli/builders.test.mjs
    tests/cli/apply/{objects,derived,compute,tenant_reads,grants}.test.mjs tests/system/{drift,hostile,markers}
    tests/docs tests/portal/guide.test.mjs tests/schema/{erasure,workers}/guide.test.mjs tests/system/deploys tests/release/surface
    tests/portal/{routes,fairness,whole_requests,migrations,sql/defaults}.test.mjs tests/cli/{environment,apply/commands}.test.mjs
    tests/dispatcher/webhook/{sent_secret,customer_egress}.test.mjs tests/release/package/{install,portal}.test.mjs
    tests/common/daemon tests/schema/workers/fair_ordered.test.mjs tests/client/tabs.test.mjs tests/support)

# skip WHY: ends the stage, which then counts as skipped.
skip() {
    echo "skipped 1 ($1): the whole stage"
    echo '0 passed, 0 failed, 1 skipped'
    exit 0
}

# The stages build with this GCC. If the machine's is older, it comes from conda-forge, and uses Debian's headers and libraries.
gcc_major=16
use_newest_gcc() {
    [ "$(cc -E -P -xc - <<<__GNUC__ 2>/dev/null || echo 0)" -lt $gcc_major ] || return 0
    conda_need "gcc-$gcc_major" "gcc_impl_linux-$(uname -m | sed s/x86_//)=$gcc_major" ||
        die "$0 needs GCC $gcc_major as cc, or micromamba on the PATH"
    sed -i 's/%{!static:-rpath [^}]*}//' "$state/gcc-$gcc_major"/lib/gcc/*/*/specs # programs would look for libraries in its folder
    printf '#!/bin/sh\nexec "%s" --sysroot=/ "$@"\n' "$state/gcc-$gcc_major/bin/$(uname -m)-conda-linux-gnu-gcc" >"$fetched_gcc.new"
    chmod 755 "$fetched_gcc.new"
    cmp -s "$fetched_gcc.new" "$fetched_gcc" || cp "$fetched_gcc.new" "$fetched_gcc" # ccache compares its time
}

# with_postgresql VERSION COMMAND...: with that server from conda-forge, which is installed once.
with_postgresql() {
    conda_need "postgresql-$1" "postgresql=$1" || skip 'needs micromamba'
    ROWBELL_PG_BIN=$(realpath "$state/postgresql-$1/bin") "${@:2}"
}

# with_experimental_postgresql VERSION COMMAND...: with that server from Debian experimental or unstable. It needs their C library,
# so the command runs in a root of its own.
with_experimental_postgresql() {
    # shellcheck disable=SC2016 # the shell in the root expands these
    with_mounts ./dev/on experimental bash -euo pipefail -c '. dev/lib.sh
        packages_need "postgresql-$0"
        ROWBELL_PG_BIN=/usr/lib/postgresql/$0/bin exec "$@"' "$@"
}

# with_mounts COMMAND...: for what uses dev/on.
with_mounts() {
    unshare --mount true 2>/dev/null || skip 'needs root and mounts'
    "$@"
}

# on_new_debian RELEASE COMMAND...: in a root that is made for this run, so with the packages that a new user gets today.
on_new_debian() {
    rm -rf --one-file-system "$state/on/$1-new"
    with_mounts ./dev/on "$1-new" "${@:2}"
}

# The build of `sanitized`. The analyzers read its commands and generated sources, so nothing is compiled for them.
clang_build=build-clang-sanitize-werror
analysis_prepare() {
    local build_targets=(build.ninja)
    local -x CC=clang-$llvm
    build $clang_build "${sanitize_arguments[@]}" -Dwerror=true >/dev/null
    mapfile -t build_targets < <(ninja -C "$state/$clang_build" -t targets all | sed -n 's/\(\.[ch]\): CUSTOM_COMMAND.*/\1/p')
    build $clang_build >/dev/null
}

# check_tidy STEPS: reads all sources. The path analysis of a function ends after this many steps. Clang's default is 225000.
check_tidy() {
    analysis_prepare
    git ls-files '*.c' | xargs -P "$(nproc)" -n 8 "clang-tidy-$llvm" --quiet -p "$state/$clang_build" \
        --extra-arg={-Xclang,-analyzer-config,-Xclang,max-nodes="$1"} 2>&1 |
        sed -E '/^[0-9]+ warnings? (generated|treated)|^Suppressed|^Use -header-filter/d'
}

# sanitized ARGUMENT...: dev/test with the sanitizers. What it leaves out tests SQL, JavaScript or old releases.
sanitized() {
    local others=(docs package browser tests/client tests/release/{surface,upgrade} tests/schema/status/night
        tests/system/{guest/guest.sh,reconcile,restore})
    ./dev/test --clang --sanitize --werror "${others[@]/#/--without=}" "$@"
}

# reconcile ARGUMENT...: dev/reconcile as one test. Each fault that this machine cannot cause is a skip.
reconcile() {
    local output status=0
    output=$(./dev/reconcile "$@" 2>&1) || status=$?
    echo "$output"
    sed -n 's/^\([a-z_]*\) *SKIPPED: it \(.*\)/skipped 1 (\2): \1/p' <<<"$output"
    echo "$((status == 0)) passed, $((status != 0)) failed, $(grep -c ' SKIPPED: it ' <<<"$output") skipped"
    return $status
}

# ---- running -------------------------------------------------------------------------------------------------------

log_of() { echo "$logs/${names[$1]//[^A-Za-z0-9]/-}.log"; }

# Git's name for the content of the checkout, with its uncommitted changes and new files.
tree_now() (
    copy=$(mktemp)
    at_exit "$(printf 'rm -f %q' "$copy")"
    cp -p "$(git rev-parse --git-path index)" "$copy" && GIT_INDEX_FILE=$copy git add --all && GIT_INDEX_FILE=$copy git write-tree
)
# pass_of INDEX: the folder that keeps the log of a stage that has passed on this tree, and says in `where` when and where it did.
pass_of() { echo "$logs.passed/$tree/$(basename "$(log_of "$1")" .log)"; }
pass_keep() {
    local pass
    pass=$(pass_of "$1")
    [ "$(tree_now)" = "$tree" ] || { say "=== ${names[$1]}: the checkout has changed, so --resume would run this stage again" && return; }
    mkdir -p "$pass" && cp "$(log_of "$1")"{,.result} "$pass" &&
        echo "on $(uname -n) at $(date -u '+%F %R UTC'), tree ${tree:0:8}, log in ${pass#"$root"/}" >"$pass/where"
}

# stage_run INDEX: leaves its output in its log, and `STATUS SECONDS CPU_SECONDS` beside it.
stage_run() {
    local log pass begin=$SECONDS outcome=ok status user system TIMEFORMAT='%0U %0S'
    log=$(log_of "$1") pass=$(pass_of "$1")
    if [ "$resume" = yes ] && [ -s "$pass/where" ]; then
        cp "$pass"/*.log* "$logs" && cp "$pass/where" "$log.earlier"
        say "=== ${names[$1]}: not run, it passed $(<"$pass/where")"
        return
    fi
    rm -rf "$pass"
    say "=== ${names[$1]}: started (${log#"$root"/})"
    # Servers detach from the script that starts them. Tini adopts them, so that their CPU time counts too.
    { time tini -s -g -- bash "$script" --stage "${commands[$1]}" >"$log" 2>&1 </dev/null; } 2>"$log.result"
    status=$?
    read -r user system < <(tail -n 1 "$log.result")
    echo "$status $((SECONDS - begin)) $((user + system))" >"$log.result"
    [[ $(tail -n 1 "$log") != '0 passed, 0 failed, '* ]] || outcome=skipped
    [ $status -eq 0 ] || { outcome=FAILED && tail -n 300 "$log" >&2; }
    say "=== ${names[$1]}: $outcome, $((SECONDS - begin)) s, $((user + system)) s of CPU"
    [ $outcome != ok ] || pass_keep "$1"
}

# phase_run PHASE INDEX...: those of these stages that belong to the phase.
phase_run() {
    local index lane
    local -A stages_of=()
    for index in "${@:2}"; do
        [ "${phases[index]}" -ne "$1" ] || stages_of[${lanes[index]}]+=" $index"
    done
    set -m # a process group for each lane, so that a signal reaches all of it
    for lane in "${!stages_of[@]}"; do
        (for index in ${stages_of[$lane]}; do stage_run "$index"; done) &
    done
    set +m
    wait
}

# stages_report INDEX...: a stage counts as its last line says, or else as one test.
stages_report() {
    local index log status seconds cpu line good bad left all_cpu=0 passed=0 failed=0 skipped=0 skips=() failures=()
    local earlier=()
    printf '%7s %7s\n' elapsed CPU
    for index in "$@"; do
        log=$(log_of "$index") status=1 seconds=0 cpu=0
        read -r status seconds cpu <"$log.result"
        [ ! -e "$log.earlier" ] || seconds=0 cpu=0 earlier+=("not run: ${names[index]}; it passed $(<"$log.earlier")")
        good=$((status == 0)) bad=0 left=0
        if [[ $(tail -n 1 "$log") =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed,\ ([0-9]+)\ skipped$ ]]; then
            good=${BASH_REMATCH[1]} bad=${BASH_REMATCH[2]} left=${BASH_REMATCH[3]}
        fi
        [ "$status" -eq 0 ] || [ "$bad" -gt 0 ] || bad=1
        passed=$((passed + good)) failed=$((failed + bad)) skipped=$((skipped + left)) all_cpu=$((all_cpu + cpu))
        printf '%5d s %5d s  %-26s %d passed, %d failed, %d skipped\n' "$seconds" "$cpu" "${names[index]}" "$good" "$bad" "$left"
        while IFS= read -r line; do skips+=("${names[index]}: $line"); done < <(grep -a -e '^skipped [0-9]* (' -e '^left out: ' "$log")
        if [ "$bad" -gt 0 ]; then
            failures+=("FAILED: ${names[index]} (${log#"$root"/})")
            mapfile -t -O ${#failures[@]} failures < <(grep -aE '^failed( [0-9]+ of [0-9]+ times)?: ' "$log")
        fi
    done
    printf '%5d s %5d s  in all\n' "$SECONDS" "$all_cpu"
    # Failures come last, because often only the end of the output is read.
    printf '%s\n' "${skips[@]}" "${earlier[@]}" "${failures[@]}" "$passed passed, $failed failed, $skipped skipped"
    [ $failed -eq 0 ]
}

usage() {
    echo "$0 [--resume] [WORD...]: runs all stages, or those whose name has one of the words; a whole name means only that stage"
    echo '  --resume  not those that have passed on the same tree, that is, on the same content of all files'
    echo "$0 --list [WORD...]: names these stages${more_help:-}"
}

# stages_run ARGUMENT...
stages_run() {
    local index word around phase tree list=no resume=no words=() chosen=()
    case ${1:-} in
    --list) list=yes && shift ;;
    --stage) # from stage_run
        set -e
        eval "$2"
        return
        ;;
    -h | --help) usage && return ;;
    esac
    for word in "$@"; do
        if [ "$word" = --resume ]; then resume=yes; else words+=("$word"); fi
    done
    for word in "${words[@]:-}"; do
        grep -qF -e "$word" < <(printf '%s\n' "${names[@]}") || die "no stage has '$word' in its name; $0 --list shows them" 2
        around='*'
        ! grep -qxF -e "$word" < <(printf '%s\n' "${names[@]}") || around=
        for index in "${!names[@]}"; do [[ ${names[index]} != $around"$word"$around ]] || chosen[index]=$index; done
    done
    if [ $list = yes ]; then
        for index in "${chosen[@]}"; do echo "${names[index]}"; done
        return
    fi
    mkdir -p "$logs"
    exec 5>"$logs.lock"
    flock -n 5 || die "$0 runs already in this checkout" 2
    rm -f "$logs"/*
    packages_need stages "${needs[@]}"
    use_debians_newest_postgresql
    use_newest_gcc
    tree=$(tree_now) || die 'git cannot read this checkout'
    at_exit groups_stop
    for ((phase = 0; phase <= last_phase; phase++)); do phase_run $phase "${chosen[@]}" 5>&-; done
    stages_report "${chosen[@]}"
}
