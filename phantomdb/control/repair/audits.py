"""Compares the search and vector indexes of a node with its rows, for a caller on any node.

Each replica derives these indexes itself, so each is audited. The core then rebuilds the segments
that differ.
"""

from dataclasses import dataclass

import trio

from phantomdb.control.repair.files import log_damage
from phantomdb.control.repair.peers import Peers
from phantomdb.core.integrity import Integrity

#: How long one call waits for the end of an audit, and how often it checks.
WAIT_S = 10.0
LOOK_S = 0.05


@dataclass(frozen=True, slots=True)
class DerivedIndex:
    """The index of one shard on one node. A search index has no storage id and no name."""

    node: int
    relation: int
    storage_id: int
    name: str

    @property
    def id(self) -> tuple[int, int]:
        """Its relation and storage id, which are the same on all replicas."""
        return self.relation, self.storage_id


async def list_indexes(peers: Peers, node: int) -> list[DerivedIndex]:
    """Return the indexes of a node. Raises `PhantomError`."""
    return [DerivedIndex(node, *fields) for fields in await peers.call(node, "indexes")]


async def audit(peers: Peers, index: DerivedIndex) -> tuple[int, str]:
    """Return the count of compared rows, and any finding. Raises `PhantomError`."""
    fields, attempt = (index.relation, index.storage_id, index.name), 0
    while not (result := await peers.call(index.node, "audit", *fields, attempt)):
        attempt += 1
    rows, finding = result
    return rows, finding


async def local_audit(
    core: Integrity, relation: int, storage_id: int, name: str, attempt: int
) -> list[object]:
    """Answer one call of `audit`, with nothing if the audit is still running."""
    deadline = trio.current_time() + WAIT_S
    counts = await core.audit(relation, storage_id, is_new=not attempt)
    while not counts:
        if trio.current_time() >= deadline:
            return []
        await trio.sleep(LOOK_S)
        counts = await core.audit(relation, storage_id, is_new=False)

    rows, unmatched_rows, wrong_segments = counts
    if not (unmatched_rows or wrong_segments):
        return [rows, ""]
    table = next(iter((await core.tables(relation, relation)).values()), "a dropped table")
    index = f"index {name}" if name else "the search index"
    finding = (
        f"{index} of {table} in group {(relation >> 32) + 1} differs from its rows, and is rebuilt"
        f" (wrong segments: {wrong_segments:,}; missing or repeated rows: {unmatched_rows:,})"
    )
    log_damage(finding)
    return [rows, finding]
