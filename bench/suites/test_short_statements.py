"""The processor time of short prepared statements from 8 clients, beside PostgreSQL 15."""

import statistics
from functools import partial

import pytest
from kit.cells import SECONDS
from kit.cpu import settle, used_s
from kit.endpoints import PEER, connect, measure_loads, one_endpoint, peer_endpoint
from kit.pgbench import prepared
from kit.sql.short_queries import AUTHORS, SCHEMA, STATEMENTS
from kit.targets import verdict

OWN = "one node"


@pytest.fixture
def endpoints(tmp_path):
    with peer_endpoint() as peer, one_endpoint(tmp_path) as node:
        for endpoint in peer, node:
            with connect(endpoint) as db:
                db.execute(SCHEMA)
                db.execute("VACUUM")
            settle(endpoint.pids)
        yield {PEER: peer, OWN: node}


def take(script, endpoint, sql):
    """Return the statements a second, and the microseconds of processor time for each."""
    script.write_text(f"\\set k random(1, {AUTHORS})\n{sql.replace('$1', ':k')};\n")
    before_s = used_s(endpoint.pids)
    ran = prepared(endpoint.port, script, clients=8, seconds=max(1, SECONDS))
    return ran.rate, (used_s(endpoint.pids) - before_s) / ran.count * 1e6


@pytest.mark.timeout(900)
def test_processor_time(benchmark, endpoints, tmp_path):
    cells = measure_loads(
        benchmark, endpoints, STATEMENTS, partial(take, tmp_path / "statement.sql")
    )
    ratios = {statement: own.cpu / peer.cpu for statement, (peer, own) in cells.items()}
    summary = {
        "geometric mean": statistics.geometric_mean(ratios.values()),
        "costliest statement": max(ratios.values()),
    }
    benchmark.extra_info.update(ratios | summary)
    for name, value in summary.items():
        print(verdict("short statements", name, value))
