"""Lays out the copies of shards as grids, with a row for each node. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import Any

from phantomdb.base.groups import SYSTEM_GROUP

COLUMNS = 32
#: The most rows on a page. Rendering blocks the control plane, so a page is kept to milliseconds.
ROWS_MAX = 128

_MEANINGS = {
    "leader": "leader",
    "copy": "copy",
    "arriving": "a copy is arriving",
    "planned": "a copy is planned",
    "leaving": "the copy is leaving",
    "down": "the copy is unavailable",
    "none": "no copy",
}


@dataclass(frozen=True, slots=True)
class Group:
    """A Raft group. `family` is the first of the groups that were allocated with it."""

    id: int
    family: int
    leader: str | None
    holders: Sequence[str]


@dataclass(frozen=True, slots=True)
class Cell:
    """One group on one node; `kind` is a key of `_MEANINGS`."""

    kind: str
    title: str


@dataclass(frozen=True, slots=True)
class Block:
    """Up to `COLUMNS` groups of one family, and their cells by node."""

    groups: Sequence[Group]
    tables: Sequence[str]
    rows: Mapping[str, Sequence[Cell]]

    @property
    def is_system(self) -> bool:
        """Whether it has the two groups that hold no shards."""
        return self.groups[0].id == SYSTEM_GROUP


def paged(groups: Sequence[Group], nodes: int) -> list[list[Sequence[Group]]]:
    """Split groups into blocks, and those into pages."""
    blocks = list(_blocks(groups))
    each = max(1, ROWS_MAX // nodes)
    return [blocks[at : at + each] for at in range(0, len(blocks), each)] or [[]]


def _blocks(groups: Sequence[Group]) -> Iterator[Sequence[Group]]:
    for _, family in groupby(groups, lambda group: group.family):
        members = list(family)
        for at in range(0, len(members), COLUMNS):
            yield members[at : at + COLUMNS]


def block(
    groups: Sequence[Group],
    is_up: Mapping[str, bool],
    moves: Sequence[Mapping[str, Any]],
    tables: Mapping[str, Sequence[int]],
) -> Block:
    """Return a block. `moves` belong to the running job, and `tables` maps names to groups."""
    moving = {}
    for move in moves:
        if move["action"] != "lead" and move["state"] == "running":
            moving[move["group"], move["to"]] = "arriving"
            moving[move["group"], move["from"]] = "leaving"
        elif move["action"] != "lead" and move["state"] == "scheduled":
            moving.setdefault((move["group"], move["to"]), "planned")

    def cell(group: Group, node: str) -> Cell:
        kind = moving.get((group.id, node), "copy" if node in group.holders else "none")
        if node in group.holders and not is_up[node]:
            kind = "down"
        elif node == group.leader and kind != "leaving":
            kind = "leader"
        return Cell(kind, f"Group {group.id} on {node}: {_MEANINGS[kind]}")

    shown = {group.id for group in groups}
    names = [name for name, its in tables.items() if not shown.isdisjoint(its)]
    return Block(groups, names, {node: [cell(group, node) for group in groups] for node in is_up})
