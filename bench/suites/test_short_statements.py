"""The processor time of short prepared statements from 8 clients, beside PostgreSQL 15."""

import statistics

import pytest
from kit.cells import SECONDS, rounds
from kit.cpu import settle, used_s
from kit.endpoints import PEER, connect, one_endpoint, peer_endpoint
from kit.pgbench import prepared
from kit.short_queries import AUTHORS, SCHEMA, STATEMENTS
from kit.table import Cell, row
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


def take(endpoint, script):
    """Return the statements a second, and the microseconds of processor time for each."""
    before_s = used_s(endpoint.pids)
    ran = prepared(endpoint.port, script, clients=8, seconds=max(1, SECONDS))
    return ran.rate, (used_s(endpoint.pids) - before_s) / ran.count * 1e6


@pytest.mark.timeout(900)
def test_processor_time(benchmark, endpoints, tmp_path):
    ratios = {}
    script = tmp_path / "statement.sql"

    def all_statements():
        print(f"\n| | {' | '.join(endpoints)} |")
        for statement, sql in STATEMENTS.items():
            script.write_text(f"\\set k random(1, {AUTHORS})\n{sql.replace('$1', ':k')};\n")
            taken = {name: [] for name in endpoints}
            for name in [*endpoints] * rounds(3):
                taken[name].append(take(endpoints[name], script))
            cells = {name: Cell(*zip(*found, strict=True)) for name, found in taken.items()}
            ratios[statement] = cells[OWN].cpu / cells[PEER].cpu
            print(row(statement, PEER, cells))

    benchmark.pedantic(all_statements, rounds=1, iterations=1)
    summary = {
        "geometric mean": statistics.geometric_mean(ratios.values()),
        "costliest statement": max(ratios.values()),
    }
    benchmark.extra_info.update(ratios | summary)
    for name, value in summary.items():
        print(verdict("short statements", name, value))
