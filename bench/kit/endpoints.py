"""Where a benchmark's statements go: PostgreSQL 15 and nodes of PhantomDB, side by side."""

import random
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg
from kit.cluster import ROWS_GROUP, leader_of, running_cluster
from kit.servers import DURABLE, has_postgres, postgres_server
from kit.table import Cell, figures, row
from pytest_benchmark.fixture import BenchmarkFixture

PEER = "postgres"
ROUNDS = 3


@dataclass(frozen=True)
class Endpoint:
    """A port, the processes that serve behind it, and a database there."""

    port: int
    pids: list[int]
    database: str = "postgres"


@contextmanager
def peer_endpoint(**settings: str) -> Iterator[Endpoint]:
    """Run PostgreSQL 15 as it promises what we do: every commit is fsynced."""
    assert has_postgres(), "PostgreSQL 15 is the peer: ci/setup installs it, and root starts it"
    with postgres_server(**DURABLE | {"max_connections": "100"} | settings) as peer:
        yield Endpoint(peer.port, [peer.pid])


@contextmanager
def three_endpoints(directory: Path) -> Iterator[tuple[Endpoint, Endpoint]]:
    """Run three nodes, and give the leader of the rows and a follower."""
    with running_cluster(directory) as three:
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
    return psycopg.connect(
        host="127.0.0.1",
        port=endpoint.port,
        user="postgres",
        dbname=endpoint.database,
        autocommit=True,
    )


def measure(
    benchmark: BenchmarkFixture,
    endpoints: dict[str, Endpoint],
    what: str,
    take: Callable[[Endpoint], tuple[float, float]],
) -> dict[str, Cell]:
    """Take each endpoint in turn, round by round, and print its row: rates, and CPU of each."""
    taken: dict[str, list[tuple[float, float]]] = {name: [] for name in endpoints}

    def one_round() -> None:
        for name in random.sample(list(endpoints), len(endpoints)):
            taken[name].append(take(endpoints[name]))

    benchmark.pedantic(one_round, rounds=ROUNDS, iterations=1)
    cells = {
        name: Cell([rate for rate, _ in found], [cpu for _, cpu in found])
        for name, found in taken.items()
    }
    benchmark.extra_info.update(figures(PEER, cells))
    print(f"\n{row(what, PEER, cells)}")
    print(f"  spread: {', '.join(f'{name} {cell.spread}' for name, cell in cells.items())}")
    return cells
