"""Chooses the Raft groups of a new index. Pure.

A cluster has few groups, and daily indexes are many. So once the indexes with equal numbers of
shards and copies have enough groups to spread over all nodes, further ones are colocated with them.
"""

from collections.abc import Callable, Iterable

from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.indexes.settings import DEFAULTS

OWN_GROUPS_MAX = 64


def copies_of(definition: Definition) -> int:
    """Return the voters of each group. An even number survives no more than a smaller one."""
    replicas = definition.settings.get("number_of_replicas", DEFAULTS["number_of_replicas"])
    return (int(replicas) + 1) | 1


def choose_neighbour(
    new: Definition, indexes: Iterable[Index], is_usable: Callable[[int], bool]
) -> Index | None:
    """Return an index in the groups that the fewest share, or `None` for groups of its own."""
    wanted = int(new.settings["number_of_shards"]), copies_of(new)
    by_groups: dict[range, list[Index]] = {}
    for index in indexes:
        if (len(index.groups), copies_of(index.definition)) == wanted:
            by_groups.setdefault(index.groups, []).append(index)

    usable = [groups for groups in by_groups if all(map(is_usable, groups))]
    if sum(map(len, usable)) < OWN_GROUPS_MAX:
        return None
    return min((by_groups[groups] for groups in usable), key=len)[-1]
