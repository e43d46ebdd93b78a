"""The ways in which a statement reaches its rows: at the leader, through a follower, in shards."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of
from kit.transactions.waiting import Connection, connections

from phantomdb.tools.processes import NodeProcess

#: Parameters for a fixture that calls `layout_of`.
LAYOUTS = [
    "local",
    "shards",
    "local on three nodes",
    pytest.param("shards on three nodes", marks=pytest.mark.slow),
]


@dataclass(frozen=True)
class Layout:
    """Nodes, with the followers first, and whether tables are distributed."""

    nodes: list[NodeProcess]
    has_shards: bool

    @contextmanager
    def sessions(self, count: int) -> Iterator[list[Connection]]:
        """Open sessions on the nodes in turn, in a schema of their own."""
        with connections(*(self.nodes[at % len(self.nodes)] for at in range(count))) as opened:
            for db in opened:
                db.execute("SET statement_timeout = '60s'")
            yield opened

    def distribute(self, db: Connection, *tables: str) -> None:
        """Distribute tables by their column `id`, if the layout has shards."""
        for table in tables if self.has_shards else ():
            db.execute("SELECT create_distributed_table($1, 'id', shard_count => 4)", [table])


def layout_of(request: pytest.FixtureRequest) -> Layout:
    """Return the layout that a fixture's parameter names."""
    has_shards = request.param.startswith("shards")
    if not request.param.endswith("three nodes"):
        return Layout([request.getfixturevalue("node")], has_shards)
    cluster = request.getfixturevalue("sharding_cluster" if has_shards else "shared_cluster")
    leader = leader_of(cluster, ROWS_GROUP)
    return Layout(sorted(cluster.nodes, key=lambda node: node is leader), has_shards)
