"""The list of nodes as operators see it, and nodes that are turned away."""

from collections.abc import Sequence

from kit.cluster.nodes import LOOK_S, WAIT_S, session, wait_until
from kit.transactions.waiting import Result, result

from phantomdb.client import view
from phantomdb.tools.processes import Cluster, NodeProcess


def listed(node: NodeProcess) -> dict[str, view.Member]:
    """Return the members that a node lists, by name."""
    return {member.name: member for member in view.ask(node.admin, LOOK_S).members}


def running(cluster: Cluster) -> list[NodeProcess]:
    """Return the nodes whose processes exist."""
    return [node for node in cluster.nodes if node.is_running]


def wait_members(nodes: Sequence[NodeProcess]) -> None:
    """Wait until each of these nodes lists exactly these, as up and healthy."""
    wanted = {node.name: ("up", "", node.pg.port) for node in nodes}

    def is_so(node: NodeProcess) -> bool:
        return wanted == {
            name: (it.membership, it.trouble(), it.port) for name, it in listed(node).items()
        }

    wait_until(nodes[0], f"all list {', '.join(wanted)}", lambda: all(map(is_so, nodes)))


def wait_state(nodes: Sequence[NodeProcess], member: NodeProcess, state: str) -> None:
    """Wait until each of these nodes shows a member in that state."""
    wait_until(
        nodes[0],
        f"all see that {member.name} is {state}",
        lambda: all(listed(node)[member.name].state == state for node in nodes),
    )


def own_rows(node: NodeProcess, query: str) -> Result:
    """Run a query on a node's own replicas, however stale they are."""
    with session(node) as db:
        db.execute("SET phantom.follower_reads = nearest")
        return result(db, query)


def wait_voters(nodes: Sequence[NodeProcess], count: int) -> list[NodeProcess]:
    """Wait until `count` of these nodes and no others vote in group 1, and return them."""
    found: list[NodeProcess] = []

    def is_so() -> bool:
        views = [{name for name, it in listed(node).items() if it.is_voter} for node in nodes]
        found[:] = [node for node in nodes if node.name in views[0]]
        return len(found) == count and all(it == {n.name for n in found} for it in views)

    wait_until(nodes[0], f"{count} nodes vote", is_so)
    return found


def wait_said(node: NodeProcess, words: str) -> None:
    """Wait until a running node has logged these words."""
    wait_until(node, f"{node.name} says {words!r}", lambda: words in node.log.read_text())


def refusal(node: NodeProcess) -> str:
    """Wait for a node to exit as refused, and return the end of its log."""
    assert node.wait_stopped(WAIT_S) == 3, node.log_tail()
    assert "Traceback" not in node.log_tail()
    return node.log_tail()
