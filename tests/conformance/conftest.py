"""Each test has an empty database on PostgreSQL 15, on one node, and on a follower of three.

A test with explicit expectations takes `database`, and its run on PostgreSQL validates them. A test
that compares answers with PostgreSQL's takes `both`.
"""

from collections.abc import Iterator

import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of
from kit.sql.databases import Database, fresh_database

from phantomdb.tools.processes import Cluster, NodeProcess

OURS = ["one node", "a follower of three"]


@pytest.fixture
def ports(oracle: int, node: NodeProcess, shared_cluster: Cluster) -> dict[str, int]:
    """Give the port of each kind of server."""
    leader = leader_of(shared_cluster, ROWS_GROUP)
    follower = next(other for other in shared_cluster.nodes if other is not leader)
    return {"postgresql": oracle, "one node": node.pg.port, "a follower of three": follower.pg.port}


@pytest.fixture(params=["postgresql", *OURS])
def database(request: pytest.FixtureRequest, ports: dict[str, int]) -> Iterator[Database]:
    """Give a database on each server in turn."""
    with fresh_database(ports[request.param]) as made:
        yield made


@pytest.fixture(params=OURS)
def both(
    request: pytest.FixtureRequest, ports: dict[str, int]
) -> Iterator[tuple[Database, Database]]:
    """Give a database on PostgreSQL, and beside it one on each of our servers in turn."""
    with (
        fresh_database(ports["postgresql"]) as theirs,
        fresh_database(ports[request.param]) as ours,
    ):
        yield theirs, ours
