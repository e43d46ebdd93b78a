"""Measures joins, failovers, scaling decisions and moves. Each function checks its answers."""

import random
import statistics
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from kit.cluster.availability import command, get, settled
from kit.cluster.members import listed, running, wait_members, wait_voters
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.sharding.rebalancing import wait_moved, wait_status
from kit.sharding.spread import distribute, wait_spread
from kit.transactions.writer import writing
from kit.validation.sizes import Figures, Sizes

from phantomdb.client.admin import Admin

_ROW_BYTES = 4_096
_WRITE_EVERY_S = 0.005


def timed(act: Callable[[], object]) -> float:
    began = time.perf_counter()
    act()
    return time.perf_counter() - began


def membership(directory: Path) -> Figures:
    """The longest join, removal and failover, of a cluster of three and of one of five."""
    runs = [_membership(directory / f"of{count}", count) for count in (3, 5)]
    return {name: max(run[name] for run in runs) for name in runs[0]}


def _membership(directory: Path, count: int) -> Figures:
    with running_cluster(directory, nodes=count) as cluster:
        first = cluster.nodes

        def join() -> None:
            new = cluster.add(wait=False)
            wait_until(new, "all list it", lambda: all(new.name in listed(it) for it in first))

        def leave() -> None:
            Admin(first[0].admin).ask("POST", "/v1/nodes/remove", {"name": cluster.nodes[-1].name})
            wait_members(first)

        figures = {"listed_s": timed(join)}
        cluster.nodes[-1].wait_ready()
        wait_members(cluster.nodes)
        figures["removed_s"] = timed(leave)
        assert cluster.nodes[-1].wait_stopped() == 0
        wait_voters(first, 3)
        primary, gateway, *_ = settled(first)
        with writing(gateway.pg) as writer:
            primary.kill()
        assert not [fault for node in running(cluster) for fault in writer.faults(node.pg)]
    return figures | {"failover_s": writer.gap_s()}


def scaling(directory: Path) -> Figures:
    """The time from a rise in connections until a policy, which waits 2 s, wants more nodes."""
    policy = "busy --metric connections --target 10 --min-nodes 3 --max-nodes 5 --for 2"
    with running_cluster(directory) as cluster, ExitStack() as sessions:
        node = cluster.nodes[0]
        done = command(node, "scale", "policy", "set", *policy.split(), "--mode", "recommend")
        assert done.returncode == 0, done.stderr

        def plan() -> dict:
            node.watch(0.05)
            return get(node, "/v1/scale/plan")["policies"][0]

        wait_until(node, "the load is known", lambda: plan()["value"] is not None)
        assert plan()["wanted"] == 3
        for at in range(60):
            sessions.enter_context(session(cluster.nodes[at % 3]))
        took_s = timed(partial(wait_until, node, "it wants more", lambda: plan()["wanted"] > 3))
        assert plan()["wanted"] <= 5
    return {"decision_s": took_s}


def rebalancing(directory: Path, sizes: Sizes) -> Figures:
    """The rate at which shards move to a fourth node, and a writer's latency meanwhile."""
    rows, draw = (sizes.moved_mib << 20) // _ROW_BYTES, random.Random(1)
    with running_cluster(directory) as cluster, session(cluster.nodes[0]) as db:
        first = cluster.nodes[0]
        db.execute("SELECT citus_rebalance_stop()")
        db.execute("CREATE TABLE big (k int PRIMARY KEY, n int, body bytea)")
        distribute(db, "big", "k", shards=8)
        wait_spread(cluster)
        for start in range(0, rows, 256):
            with db.cursor().copy("COPY big FROM STDIN (FORMAT binary)") as copy:
                copy.set_types(["int4", "int4", "bytea"])
                for key in range(start, start + 256):
                    copy.write_row((key, 0, draw.randbytes(_ROW_BYTES)))
        cluster.add()
        wait_status(first, "n4 is up", lambda it: it["nodes"][-1]["condition"] == "up")

        def write_during(act: Callable[[], object]) -> list[float]:
            update, times_s = "UPDATE big SET n = n + 1 WHERE k = $1", []
            with ThreadPoolExecutor(1) as thread:
                acting = thread.submit(act)
                while not acting.done() or len(times_s) < 2:
                    times_s.append(timed(partial(db.execute, update, (draw.randrange(rows),))))
                    time.sleep(_WRITE_EVERY_S)
                acting.result()
            return times_s

        def move() -> None:
            Admin(first.admin).ask("POST", "/v1/rebalance")
            wait_moved(first, cluster.nodes)

        at_rest = write_during(partial(time.sleep, sizes.seconds))
        began = time.perf_counter()
        moving = write_during(move)
        took_s = time.perf_counter() - began
        moved_bytes = get(first, "/v1/rebalance")["job"]["bytes_done"]
        totals = db.execute("SELECT count(*), sum(n) FROM big").fetchall()
        assert totals == [(rows, len(at_rest) + len(moving))]
    before, during = (
        statistics.quantiles(it, n=100, method="inclusive")[-1] for it in (at_rest, moving)
    )
    return {
        "moved_mib_per_s": moved_bytes / took_s / (1 << 20),
        "p99_ms": 1_000 * during,
        "p99_moving_to_rest": during / before,
    }
