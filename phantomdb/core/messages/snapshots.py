"""Control messages that carry a snapshot of a group from one replica to another.

The receiver numbers each transfer, and every message names it, so a late one is ignored.
"""

from phantomdb.core.messages import Message, message


@message(tag=40)
class SnapshotWanted(Message):
    """Asks for a snapshot. `replica` has committed up to the entry `index` of `index_term`."""

    transfer: int
    group: int
    replica: int
    term: int
    index: int
    index_term: int


@message(tag=41)
class SnapshotChunk(Message):
    """The next chunk, which only the cores read. It travels on the bulk stream."""

    transfer: int
    chunk: bytes


@message(tag=42)
class SnapshotAck(Message):
    """The receiver has written one more chunk. With `is_last` it wants no more."""

    transfer: int
    is_last: bool


@message(tag=43)
class SnapshotRefused(Message):
    """The sender cannot begin or continue a transfer."""

    transfer: int
    reason: str


SnapshotMessage = SnapshotWanted | SnapshotChunk | SnapshotAck | SnapshotRefused
