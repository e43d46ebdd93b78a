"""The ranks in a large sorted set: a B-tree that counts the rows of the set's order.

A leaf is a *bucket*: a range of stored fields, of which the tree holds only the start and the
number. The root is the value in the key's row, and the other nodes are rows beside the members. A
rank costs one row for each level, and a count within one bucket.

Buckets and nodes split when they are full, and disappear when they are empty. They never merge. A
set without a root is a single bucket, so one that an earlier release stored needs no conversion.
"""

from bisect import bisect_right
from collections.abc import Iterable
from itertools import count
from operator import itemgetter

import cbor2

from phantomdb.base.prefixes import common_prefix
from phantomdb.core.pacing import Slices
from phantomdb.server.redis.store.item_rows import ItemRows
from phantomdb.server.redis.store.tables import PAGE_ROWS

#: The fields of the order start with this letter.
ORDER = b"s"
BUCKET_ROWS_MAX = 512
NODE_CHILDREN_MAX = 64
#: The root is written with every change, so it is kept smaller.
ROOT_CHILDREN_MAX = 32

_AFTER_ORDER, _NODE = b"t", b"i"
#: One write divides at most this many rows of a bucket. Later writes divide the rest.
_SPLIT_ROWS_MAX = 100_000

#: A child's first field, its number of rows, and its node, which is 0 for a bucket. The first child
#: starts where its parent does, whatever its field.
type _Child = tuple[bytes, int, int]
#: A stored field that was added (1) or removed (-1).
type Change = tuple[bytes, int]


class Ranks:
    """The tree of one sorted set, for one transaction."""

    def __init__(self, rows: ItemRows, root: bytes, fresh: int) -> None:
        """The numbers of new nodes start at `fresh`."""
        self._rows = rows
        self._root = _decode(root) if root else []
        self._numbers = count(fresh)
        self._nodes: dict[int, list[_Child]] = {}
        self._changed: dict[int, None] = {}

    @property
    def has_root(self) -> bool:
        """Whether the set has more than its implicit bucket."""
        return bool(self._root)

    async def before(self, bound: bytes) -> int:
        """Count the rows before a stored field."""
        node, low, rank = self._root, ORDER, 0
        while node:
            at = _child_at(node, bound)
            low, rank = node[at][0] if at else low, rank + sum(count for _, count, _ in node[:at])
            node = await self._children(node[at])
        return rank + await self._rows.count(low, bound)

    async def field_at(self, rank: int) -> bytes | None:
        """Return the stored field with a rank."""
        node, low = self._root, ORDER
        while node:
            at = 0
            while at + 1 < len(node) and rank >= node[at][1]:
                rank, at = rank - node[at][1], at + 1
            low = node[at][0] if at else low
            node = await self._children(node[at])
        return next(iter(await self._rows.stored_fields((low, _AFTER_ORDER), 1, rank)), None)

    async def update(self, changes: list[Change], size: int) -> bytes:
        """Count changes whose rows are written, and return the root. `size` includes them."""
        if self._root:
            root = await self._updated(self._root, ORDER, changes)
        else:
            root = await self._split(ORDER, size)
        while len(root) > ROOT_CHILDREN_MAX:
            root = self._as_nodes(next(self._numbers), root, ROOT_CHILDREN_MAX)
        while len(root) == 1 and 0 < len(self._nodes.get(root[0][2], ())) <= ROOT_CHILDREN_MAX:
            self._changed[root[0][2]] = None
            root = self._nodes.pop(root[0][2])
        self._root, nodes = root, self._nodes
        changed, self._changed = self._changed, {}
        await self._rows.delete([_field(node_id) for node_id in changed if node_id not in nodes])
        await self._rows.put(
            [
                (_field(node_id), cbor2.dumps(nodes[node_id]))
                for node_id in changed
                if node_id in nodes
            ]
        )
        return cbor2.dumps(root) if root else b""

    async def _updated(self, node: list[_Child], low: bytes, changes: list[Change]) -> list[_Child]:
        by_child: dict[int, list[Change]] = {}
        async for some in Slices(changes):
            for change in some:
                by_child.setdefault(_child_at(node, change[0]), []).append(change)
        await self._load(node[at][2] for at in by_child)
        updated: list[_Child] = []
        for at, (first, size, number) in enumerate(node):
            start = first if at else low
            if at not in by_child:
                updated.append((start, size, number))
            elif number:
                children = await self._updated(self._nodes[number], start, by_child[at])
                if children:
                    children[0] = (start, *children[0][1:])
                updated += self._as_nodes(number, children, NODE_CHILDREN_MAX)
            else:
                updated += await self._split(start, size + sum(count for _, count in by_child[at]))
        return updated

    async def _split(self, low: bytes, size: int) -> list[_Child]:
        """Return the buckets that replace one, which may be empty or too large."""
        assert size >= 0, "only rows that were counted are removed"
        half, buckets = BUCKET_ROWS_MAX // 2, list[_Child]()
        fields: list[bytes] = []
        while size > BUCKET_ROWS_MAX and len(buckets) * half < _SPLIT_ROWS_MAX:
            if len(fields) <= half:
                span = (fields[-1] + b"\0" if fields else low, _AFTER_ORDER)
                fields += await self._rows.stored_fields(span, min(PAGE_ROWS, size - len(fields)))
            buckets.append((low, half, 0))
            # The shortest field that separates two buckets keeps the nodes small.
            shared = common_prefix(fields[half - 1 : half + 1])
            low = fields[half][: len(shared) + 1]
            fields, size = fields[half:], size - half
        return [*buckets, (low, size, 0)] if size else buckets

    def _as_nodes(self, number: int, children: list[_Child], most: int) -> list[_Child]:
        """Replace a node with as many as its children need, and return those."""
        self._nodes.pop(number, None)
        self._changed[number] = None
        step = most if len(children) <= most else NODE_CHILDREN_MAX // 2
        parents = []
        for at in range(0, len(children), step):
            own = next(self._numbers) if at else number
            node = self._nodes[own] = children[at : at + step]
            self._changed[own] = None
            parents.append((node[0][0], sum(count for _, count, _ in node), own))
        return parents

    async def _children(self, child: _Child) -> list[_Child]:
        await self._load(child[2:])
        return self._nodes[child[2]] if child[2] else []

    async def _load(self, numbers: Iterable[int]) -> None:
        missing = [_field(number) for number in numbers if number and number not in self._nodes]
        for field, value in await self._rows.get(missing):
            self._nodes[int.from_bytes(field[1:])] = _decode(value)


def _field(number: int) -> bytes:
    return _NODE + number.to_bytes(8)


def _decode(node: bytes) -> list[_Child]:
    return list(map(tuple, cbor2.loads(node)))


def _child_at(node: list[_Child], field: bytes) -> int:
    return bisect_right(node, field, 1, key=itemgetter(0)) - 1
