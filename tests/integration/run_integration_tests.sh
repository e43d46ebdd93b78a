#!/usr/bin/env bash
# The acceptance suite: run_integration_tests.sh SUITE [PYTEST ARGUMENTS..]
#
#   all            every suite below; asserts no times
#   basic          the quick part of `cluster`
#   cluster        connections, rows, transactions, vectors and errors, through all nodes
#   sharding       distributed and reference tables; also called citus
#   ha             failover, Patroni's REST API and HAProxy
#   cache          the Redis protocol, and keys that are bound to tables
#   search         Elasticsearch's API, on one node and on several
#   distributed    the components one by one, and seven scenarios with faults
#   performance    the measurements at a small size, and each test with a target; a miss fails
#   coverage [SUITE]   a suite (default: all) with coverage of the Python code, as HTML and XML
#   report [SUITE]     a suite (default: all), and then its report
#   help
#
# It starts nodes of the installed wheel, unless PHANTOMDB_TEST_HOST names a running cluster.
# Results go to test-results/. The exit status is pytest's. tests/acceptance/README.md has more.
set -euo pipefail
usage=$(sed -n '2,/^[^#]/s/^# \?//p' "$0")
cd "$(dirname "$0")/../.."

say() { # say COLOUR TEXT
    if [ -t 2 ] && [ -z "${NO_COLOR:-}" ]; then printf '\033[1;%sm%s\033[0m\n' "$1" "$2"; else echo "$2"; fi >&2
}

mode=run
case "${1:-help}" in
help | -h | --help) echo "$usage" && exit ;;
coverage | report)
    mode=$1 && shift
    [[ "${1:--}" != -* ]] || set -- all "$@"
    ;;
esac
suite=$1 && shift

here=tests/acceptance
cluster=$here/test_distributed_cluster.py sharding=$here/test_citus_sharding.py
ha=$here/test_ha_failover.py cache=$here/test_cache_coherence.py
measurements=$here/test_distributed_performance.py
distributed=("$here"/test_distributed_{comprehensive,integration}.py)
search=(tests/search/test_{search_single_node,distributed_*}.py tests/unit/search/test_executor.py)
needs=()
# Shared clusters run until the end, so tests that start their own come first.
case "$suite" in
all)
    tests=("$measurements" "$ha" "${distributed[@]}" "$sharding" "$cluster" "$cache" "${search[@]}")
    needs=(networks haproxy postgres)
    ;;
basic) tests=("$cluster" -m "not slow") ;;
cluster) tests=("$cluster") ;;
sharding | citus) tests=("$sharding") ;;
ha) tests=("$ha") needs=(networks haproxy) ;;
cache) tests=("$cache") ;;
search) tests=("${search[@]}") needs=(networks) ;;
distributed) tests=("${distributed[@]}") needs=(networks) ;;
performance)
    tests=("$measurements"
        "$ha"::TestReplicationLag::test_replication_lag_acceptable
        "$ha"::TestFailoverScenarios::test_automatic_failover_on_primary_failure
        tests/search/test_distributed_autodiscovery.py::TestDataNodeDiscoveryTiming
        tests/search/test_distributed_failure.py::TestMasterFailover
        "$sharding"::{TestCitusPerformance,TestShardDistribution::test_co_location_query_efficiency}
        "$cache"::TestCachePerformance
        "$cluster"::{TestPerformance,TestDataDistribution::test_bulk_insert_performance} --targets)
    needs=(haproxy postgres)
    ;;
*) say 31 "There is no suite $suite." && echo "$usage" >&2 && exit 2 ;;
esac

python=${PYTHON:-.venv/bin/python}
[ -n "${PYTHON:-}" ] || [ -x "$python" ] || python=python3
missing=()
if ! "$python" -P -c 'import phantomdb._core' 2>/dev/null; then
    missing+=("$python has no PhantomDB: run ci/setup, or pip install '.[test]'.")
elif ! "$python" -c 'from importlib.util import find_spec; exit(not all(map(find_spec, ("pytest", "psutil", "coverage"))))'; then
    missing+=("$python lacks the tests' libraries: run ci/setup, or pip install '.[test]'.")
fi
# A named cluster needs only clients, and so does a listing of the tests.
[[ -z "${PHANTOMDB_TEST_HOST:-}${RUVECTOR_HOST:-}" && " $* " != *" --collect-only "* ]] || needs=()
for need in "${needs[@]}"; do
    case "$need" in
    networks)
        [ "$(id -u)" = 0 ] || missing+=("Networks are cut between namespaces: run it as root.")
        command -v ip >/dev/null || missing+=("ip is missing: apt-get install iproute2.")
        ;;
    haproxy) command -v haproxy >/dev/null || missing+=("HAProxy is missing: apt-get install haproxy.") ;;
    postgres)
        [ "$(id -u)" = 0 ] || missing+=("PostgreSQL is started as its own user: run it as root.")
        ci/postgres || missing+=("PostgreSQL 15 is missing: run ci/setup.")
        ;;
    esac
done
for problem in "${missing[@]}"; do say 31 "$problem"; done
[ ${#missing[@]} = 0 ] || exit 2

results=${PHANTOMDB_TEST_RESULTS:-test-results}
mkdir -p "$results"
results=$(realpath "$results")
pytest=(-m pytest --no-skips --junitxml="$results/$suite.xml" "${tests[@]}")
# The report measures one scenario at a time, so a parallel run has none.
[[ " $* " =~ \ (-n|--numprocesses) && $mode != report ]] || pytest+=(--report="$results/$suite.md")
rm -f "$results/$suite".{md,xml}
status=0
if [ "$mode" = coverage ]; then
    # Nodes are subprocesses, and each writes a file of its own.
    export COVERAGE_FILE="$results/.coverage"
    rm -f "$COVERAGE_FILE"*
    "$python" -P -m coverage run "${pytest[@]}" "$@" || status=$?
    coverage() { "$python" -P -m coverage "$@" || [ "$status" != 0 ] || status=1; }
    coverage combine --quiet
    coverage html --quiet -d "$results/coverage-html"
    coverage xml --quiet -o "$results/coverage.xml"
    say 36 "Coverage: $(coverage report --format=total) %, in $results/coverage-html"
else
    "$python" -P "${pytest[@]}" "$@" || status=$?
fi

if [ "$mode" = report ] && [ -e "$results/$suite.md" ]; then echo && cat "$results/$suite.md"; fi
if [ "$status" = 0 ]; then
    say 32 "The suite $suite passed. Its results are in $results."
else
    say 31 "The suite $suite FAILED, with status $status."
fi
exit "$status"
