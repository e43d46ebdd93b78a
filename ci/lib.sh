# shellcheck shell=bash
# Shared by the scripts in this folder: the build cache, timed stages and the closing summary.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

cache="${XDG_CACHE_HOME:-$HOME/.cache}/phantomdb"
mirror="$cache/source"
mkdir -p "$mirror"
export CARGO_TARGET_DIR="$cache/target" CARGO_INCREMENTAL=1 MYPY_CACHE_DIR="$cache/mypy"
export PIP_DISABLE_PIP_VERSION_CHECK=1
# Every pytest worker would compile all test files again.
unset PYTHONDONTWRITEBYTECODE
# These name a cluster for the acceptance suite, which would then leave out all other tests.
unset PHANTOMDB_TEST_HOST RUVECTOR_HOST

wheel_sources=(Cargo.toml Cargo.lock pyproject.toml README.md LICENSE NOTICE phantomdb rust_core)

fail() { echo "$0: $*" >&2; exit 2; }

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }

# Prints the comment at the top of the running script.
usage() { sed -n '2,/^[^#]/s/^# \?//p' "$0"; }

# Handles the arguments of a script that takes none.
no_arguments() {
    case "${1:-}" in
    "") ;;
    -h | --help) usage && exit ;;
    *) usage >&2 && exit 2 ;;
    esac
}

# Copies the sources to $mirror, where all builds run, and locks it until the script ends.
#
# Cargo detects changes by modification time, so it would rebuild every crate in a fresh clone. In the
# mirror only files with new contents get a new time. Child processes inherit the lock and the copy.
sync_mirror() {
    [ "${CI_MIRROR_OF:-}" != "$PWD" ] || return 0
    exec 7>"$cache/lock"
    flock --nonblock 7 || { echo "Waiting for another run that uses $cache" >&2; flock 7; }
    # The crates' tests read fixtures from tests/.
    rsync --recursive --links --checksum --delete --delete-excluded \
        --exclude=__pycache__ --exclude='*.so' "${wheel_sources[@]}" clippy.toml tests "$mirror"
    # Cargo tracks the wrapper's path but not its contents, so the path names the contents.
    RUSTC_WORKSPACE_WRAPPER="$cache/rustc-wrapper-$(sha256sum <ci/rustc-wrapper | cut -c1-8)"
    cp ci/rustc-wrapper "$RUSTC_WORKSPACE_WRAPPER"
    export RUSTC_WORKSPACE_WRAPPER CI_MIRROR_OF="$PWD"
}

# stage NAME COMMAND..: runs a command, and records its time and result for the summary.
stage() {
    local stage_name=$1 status=0 TIMEFORMAT='%0R %0U %0S' times="$CI_STAGES.$BASHPID"
    shift
    printf '\n== %s\n' "$stage_name"
    { time "$@" 2>&3 3>&-; } 3>&2 2>"$times" || status=$?
    echo "$(tail -n 1 "$times") $status $stage_name" >>"$CI_STAGES"
    return "$status"
}

# Has the outermost script print the stages when it ends. The optional argument is its budget in seconds.
# shellcheck disable=SC2120
summarize_at_exit() {
    [ -z "${CI_STAGES:-}" ] || return 0
    CI_STAGES=$(mktemp)
    export CI_STAGES
    budget_s=${1:-}
    trap 'summarize $?' EXIT
    trap 'exit 130' INT
    trap 'exit 143' TERM
}

summarize() {
    local wall user system status name cpu=0 result=passed
    printf '\n%-24s %8s %8s  %s\n' stage time CPU result
    while read -r wall user system status name; do
        [ "$status" = 0 ] && status=ok || status="FAILED (exit code $status)"
        printf '%-24s %6d s %6d s  %s\n' "$name" "$wall" $((user + system)) "$status"
        cpu=$((cpu + user + system))
    done <"$CI_STAGES"
    [ "$1" = 0 ] || result=FAILED
    printf '\n%s %s in %d s, with %d s of CPU time' "$0" "$result" "$SECONDS" "$cpu"
    echo "${budget_s:+ (budget with a warm cache: $budget_s s)}"
    rm -f "$CI_STAGES" "$CI_STAGES".*
}

# offline COMMAND..: runs a command in a network namespace with only loopback. pytest enters one by itself.
offline() { .venv/bin/python -P tests/kit/harness/offline.py "$@"; }

# run_tests [PYTEST ARGUMENTS..]: runs Python and Rust tests, and keeps their times under the stage's name.
run_tests() {
    .venv/bin/pytest --quiet --durations=10 --cpu-times=10 --cpu-times-file="test-results/times-${stage_name// /-}.csv" \
        -o testpaths="tests rust_core" "$@"
}

# lane NAME [PYTEST ARGUMENTS..]: runs the tests that tests/kit/harness/lanes.py assigns to a lane.
lane() { run_tests --lane "$@"; }

# Builds the crates' tests, and lists the programs so that no pytest worker has to ask cargo again.
build_rust_tests() {
    export PHANTOM_TEST_PROGRAMS="$cache/test-programs.json"
    stage "build Rust tests" offline .venv/bin/python tests/kit/harness/crates.py
}

# One worker for each core. Each keeps several nodes running, and a starved leader loses its lease.
# shellcheck disable=SC2034 # The lanes use it.
parallel=(--numprocesses="$(($(nproc) < 8 ? $(nproc) : 8))" --dist=loadfile)
