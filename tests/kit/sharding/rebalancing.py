"""Moves of shards in tests: where the copies are, and waiting for jobs."""

import json
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any

from kit.cluster.availability import command
from kit.cluster.nodes import LOOK_S, wait_until

from phantomdb.client import view
from phantomdb.client.admin import Admin
from phantomdb.tools.demo.sessions import Connection
from phantomdb.tools.processes import NodeProcess

#: How long the moves of a test may take.
MOVES_S = 300.0


def copies(db: Connection, table: str) -> Counter[int]:
    """Count the copies of a table's shards by the SQL port of their node."""
    listed = f"SELECT nodeport FROM citus_shards WHERE table_name = '{table}'::regclass"
    return Counter(port for (port,) in db.execute(listed))


def wait_status(node: NodeProcess, what: str, holds: Callable[[Any], object]) -> Any:
    """Wait until `/v1/rebalance` fulfils a condition, and return it."""
    found = []

    def is_so() -> bool:
        code, text = Admin(node.admin).exchange("GET", "/v1/rebalance")
        found.append(json.loads(text))
        if code == 200 and holds(found[-1]):
            return True
        node.watch(0.1)
        return False

    try:
        wait_until(node, what, is_so, seconds=MOVES_S)
    except AssertionError as error:
        error.add_note(json.dumps(found[-1:]))
        raise
    return found[-1]


def wait_moved(node: NodeProcess, on: Sequence[NodeProcess] = ()) -> Any:
    """Wait until no job runs, and exactly the nodes `on` hold shards, if any are given."""

    def is_done(status: Any) -> bool:
        holders = {it["name"] for it in status["nodes"] if it["copies"]}
        is_placed = all(it["copies"] == it["planned_copies"] for it in status["nodes"])
        is_spread = not on or holders == {it.name for it in on}
        return status["state"] == "idle" and is_placed and is_spread

    return wait_status(node, f"the shards are on {[it.name for it in on]}", is_done)


def wait_survives(node: NodeProcess, failures: int, lost: Sequence[NodeProcess] = ()) -> None:
    """Wait until a node reports that count, and every group has a leader that is not `lost`."""
    gone = {None, *(it.name for it in lost)}

    def is_so() -> bool:
        node.watch(0.2)
        seen = view.ask(node.admin, LOOK_S)
        return seen.survivable_failures == failures and not gone & {it.leader for it in seen.groups}

    wait_until(node, f"the cluster survives {failures} failures", is_so, seconds=MOVES_S)


def wait_moving(node: NodeProcess, *, unless_idle: bool = False) -> list[Any]:
    """Wait for running moves and return them. With `unless_idle`, an idle cluster gives none."""

    def running(status: Any) -> list[Any]:
        moves = status["job"]["moves"] if status["job"] else []
        return [it for it in moves if it["state"] == "running" and it["action"] in ("add", "move")]

    def is_found(status: Any) -> bool:
        return bool(running(status)) or (unless_idle and status["state"] == "idle")

    return running(wait_status(node, "a copy is being made", is_found))


def local_groups(node: NodeProcess) -> set[int]:
    """Return the groups of which a node has a replica, by its own metrics."""
    lines = Admin(node.admin).ask("GET", "/metrics").splitlines()
    return {int(it.split('"')[1]) for it in lines if it.startswith("phantomdb_group_term{")}


def wait_no_strays(nodes: Sequence[NodeProcess]) -> None:
    """Wait until each node has exactly the replicas that the groups' leaders list."""

    def agrees() -> bool:
        groups = view.look(nodes[0].admin, LOOK_S).groups
        return all(
            local_groups(node)
            == {g.id for g in groups if node.name in [r.node for r in g.replicas]}
            for node in nodes
        )

    wait_until(nodes[0], "no node has a replica too many or too few", agrees)


def run(node: NodeProcess, *words: str) -> Any:
    """Run a command with `--json` that must succeed, and return its last line."""
    done = command(node, *words, "--json")
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout.splitlines()[-1])
