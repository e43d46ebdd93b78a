"""Distant nodes: no needless elections, one round trip for a write, and none for a read.

Round trips are long beside what a machine does in the same time, so that they can be counted in
what clients measure: a statement that takes one round trip takes less than two.

`PHANTOM_FAR_S` is for how long terms are watched on each network, in seconds: 60 are a minute.
"""

import os
import statistics
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path

import pytest
from kit.cluster.far import Between, FarPlace, far_places
from kit.cluster.gauges import metric
from kit.cluster.nodes import LOOK_S, ROWS_GROUP, session

from phantomdb.base.settings import Network
from phantomdb.base.world import Address
from phantomdb.client import view
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.demo.sessions import Connection
from phantomdb.tools.processes import COMMAND, NodeProcess

pytestmark = pytest.mark.timed

WATCH_S = float(os.environ.get("PHANTOM_FAR_S", "6"))
PG, PEER, ADMIN = 5432, 7400, 8008
_WORLD = RealWorld.make()

NETWORKS = {
    Network.LAN: Between(delay_s=0.025, spread_s=0.005, loss=0.05),
    Network.WAN: Between(delay_s=0.25),
}


def started(directory: Path, places: Sequence[FarPlace], network: Network) -> list[NodeProcess]:
    """Start a node in each place; they serve when this returns."""
    nodes = [
        NodeProcess(
            f"n{number}",
            directory / f"n{number}",
            pg=Address(place.host, PG),
            peer=Address(place.host, PEER),
            admin=Address(place.host, ADMIN),
            join=[Address(each.host, PEER) for each in places],
            clock=_WORLD.clock,
            command=place.command(*COMMAND, "--insecure", "--network", network),
        )
        for number, place in enumerate(places, 1)
    ]
    for node in nodes:
        node.start()
    for node in nodes:
        node.wait_ready()
    return nodes


def terms(node: NodeProcess) -> dict[int, int]:
    """Return the term of each group, as a node knows it."""
    return {group.id: group.term for group in view.ask(node.admin, LOOK_S).groups}


def taken_s(act: Callable[[], object]) -> float:
    """Return how long something takes."""
    begin = time.monotonic()
    act()
    return time.monotonic() - begin


def measured(db: Connection, seconds: float) -> tuple[list[float], list[float]]:
    """Update and read rows for so long; returns how long each update and each read has taken."""
    update = "UPDATE t SET v = v + 1 WHERE k = 1"
    select = "SELECT v FROM t WHERE k = 1"
    updates, reads = [], []
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        updates.append(taken_s(lambda: db.execute(update)))
        reads.append(taken_s(lambda: db.execute(select).fetchall()))
    return updates, reads


def leader(nodes: Sequence[NodeProcess], group: int) -> NodeProcess:
    """Return the node that leads a group."""
    name = view.ask(nodes[0].admin, LOOK_S).group(group).leader
    return next(node for node in nodes if node.name == name)


@pytest.mark.timeout(120 + 2 * WATCH_S)
@pytest.mark.parametrize("network", NETWORKS)
def test_leaders_stay_writes_take_one_round_trip_and_reads_none(
    network: Network, tmp_path: Path
) -> None:
    between = NETWORKS[network]
    with far_places(between, 3) as places, ExitStack() as stack:
        nodes = started(tmp_path, places, network)
        stack.callback(lambda: [node.stop() for node in nodes])
        leading = leader(nodes, ROWS_GROUP)
        with session(leading) as db:
            db.execute("CREATE TABLE t (k int4 PRIMARY KEY, v int8)")
            db.execute("INSERT INTO t VALUES (1, 0)")
            before = terms(leading)
            rounds = metric(leading, "phantomdb_barriers_by_round_total")
            updates, reads = measured(db, WATCH_S)
            rounds = metric(leading, "phantomdb_barriers_by_round_total") - rounds
        assert terms(leading) == before
        trip_s = between.round_trip_s
        assert trip_s <= min(updates)
        assert statistics.median(updates) < 2 * trip_s
        assert statistics.median(reads) < trip_s / 2
        # One loss after another on both ways may cost a lease.
        assert rounds <= len(reads) / 10
        told = metric(leading, "phantomdb_heartbeat_ms"), metric(leading, "phantomdb_support_ms")
        assert told == (network.heartbeat_s * 1_000, network.support_s * 1_000)
