#!/usr/bin/env bash
# The acceptance suite, on nodes of the installed wheel that it starts itself.
#
#   run_integration_tests.sh ha        failover, Patroni's REST and HAProxy; needs root, to cut networks
#   run_integration_tests.sh cluster   SQL through all nodes of a cluster
#   run_integration_tests.sh citus     distributed and reference tables
#   run_integration_tests.sh cache     the Redis protocol, and keys that are bound to tables
#   run_integration_tests.sh all       every test of this folder
#
# What follows goes to pytest, as in: ha -m "not destructive". The status is pytest's.
set -euo pipefail
usage=$(sed -n '2,10s/^# \?//p' "$0")
cd "$(dirname "$0")/../.."
fail() { echo "$*" >&2; exit 2; }

case "${1:-help}" in
ha) tests=tests/integration/test_ha_failover.py ;;
cluster) tests=tests/integration/test_distributed_cluster.py ;;
citus) tests=tests/integration/test_citus_sharding.py ;;
cache) tests=tests/integration/test_cache_coherence.py ;;
all) tests=tests/integration ;;
help | -h | --help) echo "$usage" && exit ;;
*) fail "$usage" ;;
esac
[ -x .venv/bin/phantomdb ] || fail "The wheel is not installed: run ci/setup."
if [ "$1" = ha ] || [ "$1" = all ]; then
    [ "$(id -u)" = 0 ] || fail "Networks are cut between namespaces: run it as root."
    for tool in haproxy ip; do
        command -v "$tool" >/dev/null || fail "$tool is missing: apt-get install haproxy iproute2."
    done
fi
exec .venv/bin/pytest "$tests" "${@:2}"
