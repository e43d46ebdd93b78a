"""Nodes and placements for tests of the pure planner."""

from phantomdb.control.sharding import planner
from phantomdb.control.sharding.placement import Condition, Host, Placement

_REACHABLE = (Condition.UP, Condition.JOINING, Condition.DRAINING)


def hosts_of(count, **conditions):
    """Return nodes 1 to `count`, which are up but for those named, as in `n3="lost"`."""
    given = {n: Condition(conditions.get(f"n{n}", "up")) for n in range(1, count + 1)}
    return {n: Host(n, f"n{n}", it, it in _REACHABLE) for n, it in given.items()}


def founded(count, shards=32, copies=3):
    """Return the placements of a new cluster with one distributed table."""
    system = Placement.founded(1, range(1, min(count, 3) + 1), 1)
    return [system, *planner.found(range(3, 3 + shards), copies, hosts_of(count), [])]


def applied(placements, moves):
    """Return the placements after all moves."""
    return [planner.apply(it, [m for m in moves if m.group == it.group]) for it in placements]
