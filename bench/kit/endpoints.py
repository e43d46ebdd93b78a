"""Where a benchmark's statements go: PostgreSQL 15 and nodes of PhantomDB, side by side."""

import random
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg
from kit.cells import rounds
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster
from kit.sql.postgres import (
    ATTEMPT_S,
    DURABLE,
    START_S,
    has_postgres,
    postgres_server,
    replicated_postgres,
)
from kit.table import Cell, figures, row
from pytest_benchmark.fixture import BenchmarkFixture

PEER = "postgres"
#: PostgreSQL with as many copies as three nodes keep.
REPLICATED = "postgres with standbys"
ROUNDS = rounds(3)


@dataclass(frozen=True)
class Endpoint:
    """A port, the processes that serve behind it, and a database there."""

    port: int
    pids: list[int]
    database: str = "postgres"

    @property
    def url(self) -> str:
        return f"postgresql://postgres@127.0.0.1:{self.port}/{self.database}"


@contextmanager
def peer_endpoint(**settings: str) -> Iterator[Endpoint]:
    """Run PostgreSQL 15 with PhantomDB's durability: every commit is fsynced."""
    assert has_postgres(), "PostgreSQL 15 is the peer: ci/setup installs it, and root starts it"
    with postgres_server(**DURABLE | {"max_connections": "100"} | settings) as peer:
        yield Endpoint(peer.port, [peer.pid])


@contextmanager
def replicated_endpoint(**settings: str) -> Iterator[Endpoint]:
    """Run it with two standbys too. A commit waits for two copies on disk, as ours do."""
    with replicated_postgres(**DURABLE | {"max_connections": "100"} | settings) as servers:
        endpoint = Endpoint(servers[0].port, [server.pid for server in servers])
        streaming = "SELECT FROM pg_stat_replication WHERE sync_state = 'quorum'"
        with connect(endpoint) as db:
            end = time.monotonic() + START_S
            while db.execute(streaming).rowcount < 2:
                assert time.monotonic() < end, "the standbys have not connected"
                time.sleep(ATTEMPT_S)
        yield endpoint


@contextmanager
def three_endpoints(directory: Path, **options) -> Iterator[tuple[Endpoint, Endpoint]]:
    """Run three nodes, and give the leader of the rows and a follower."""
    with running_cluster(directory, **options) as three:
        leader = leader_of(three, ROWS_GROUP)
        follower = next(node for node in three.nodes if node is not leader)
        pids = [node.pid for node in three.nodes]
        yield Endpoint(leader.pg.port, pids), Endpoint(follower.pg.port, pids)


@contextmanager
def one_endpoint(directory: Path) -> Iterator[Endpoint]:
    """Run one node alone."""
    with running_cluster(directory, nodes=1) as one:
        [alone] = one.nodes
        yield Endpoint(alone.pg.port, [alone.pid])


def connect(endpoint: Endpoint) -> psycopg.Connection:
    """Open a connection in autocommit."""
    return psycopg.connect(endpoint.url, autocommit=True)


def measure(
    benchmark: BenchmarkFixture,
    endpoints: dict[str, Endpoint],
    what: str,
    take: Callable[[Endpoint], tuple[float, float]],
    peer: str = PEER,
) -> dict[str, Cell]:
    """Take each endpoint in turn, round by round, and print its row: rates, and CPU of each."""
    taken: dict[str, list[tuple[float, float]]] = {name: [] for name in endpoints}

    def one_round() -> None:
        for name in random.sample(list(endpoints), len(endpoints)):
            taken[name].append(take(endpoints[name]))

    benchmark.pedantic(one_round, rounds=ROUNDS, iterations=1)
    cells = _cells(taken)
    for beside in {peer, REPLICATED} & cells.keys():
        benchmark.extra_info.update(figures(beside, cells))
    print(f"\n| | {' | '.join(cells)} |\n{row(what, peer, cells)}")
    print(f"  spread: {', '.join(f'{name} {cell.spread}' for name, cell in cells.items())}")
    return cells


def measure_loads(
    benchmark: BenchmarkFixture,
    endpoints: dict[str, Endpoint],
    loads: dict[str, str],
    take: Callable[[Endpoint, str], tuple[float, float]],
) -> dict[str, tuple[Cell, Cell]]:
    """Run each load on the peer and a second endpoint in turns, and print and return the cells."""
    peer, own = endpoints
    results = {}

    def all_loads() -> None:
        print(f"\n| | {peer} | {own} |")
        for title, load in loads.items():
            taken: dict[str, list[tuple[float, float]]] = {peer: [], own: []}
            for name in [peer, own] * ROUNDS:
                taken[name].append(take(endpoints[name], load))
            cells = _cells(taken)
            results[title] = cells[peer], cells[own]
            print(row(title, peer, cells))

    benchmark.pedantic(all_loads, rounds=1, iterations=1)
    return results


def _cells(taken: dict[str, list[tuple[float, float]]]) -> dict[str, Cell]:
    return {
        name: Cell([rate for rate, _ in found], [cpu for _, cpu in found])
        for name, found in taken.items()
    }
