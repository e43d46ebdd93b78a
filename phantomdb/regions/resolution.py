"""Decides what a cluster does with the other cluster's change of one row. Pure.

A round covers a window of each cluster's commits. After it, each row is equal in both clusters, or
one of them has a change beyond its window, which a later round carries over. That holds whatever
the clocks say, so the tables converge once writes stop.

- Without a resolver, a local change beyond the window is kept. Of two changes within the windows,
  the later one wins.
- With a resolver, only the first cluster merges, and the result counts as its own write. The second
  keeps its changed rows until that write arrives. So each change is merged exactly once.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, NamedTuple

#: A row or a key: the JSON array of its values as text. A key is in normal form (`spellings`).
Encoded = str


@dataclass(frozen=True, slots=True)
class Conflict:
    """The argument of a resolver. A row maps column names to values; `None` is an absent row."""

    #: The table's name with its schema, as in `public.carts`.
    table: str
    key: Mapping[str, Any]
    #: The row before the change that is being merged.
    base: dict[str, Any] | None
    earlier: dict[str, Any] | None
    later: dict[str, Any] | None


#: Returns the merged row, or `None` to delete it.
Resolver = Callable[[Conflict], Mapping[str, Any] | None]


class Change(NamedTuple):
    """The net effect of one cluster's writes to a row, and the timestamp of the last."""

    key: Encoded
    before: Encoded | None
    after: Encoded | None
    ts: int


class RowAction(Enum):
    """The effect of a remote change on the local row."""

    #: The row already has the remote value, or a later local write is compatible with it.
    NONE = auto()
    APPLY = auto()
    #: The following are conflicts.
    KEEP_REMOTE = auto()
    KEEP_LOCAL = auto()
    MERGE = auto()
    AWAIT_MERGE = auto()


@dataclass(frozen=True, slots=True)
class Turn:
    """One cluster's part of a round."""

    #: The end of the local window.
    upto: int
    #: Whether this is the first cluster. It merges, and loses ties.
    is_first: bool
    merges: bool


def is_remote_later(remote: Change, pending: Change | None, turn: Turn) -> bool:
    """Whether the remote change comes after the last local one that has not been sent."""
    if pending is None:
        return True
    return pending.ts <= turn.upto and (remote.ts, turn.is_first) > (pending.ts, not turn.is_first)


def decide(
    remote: Change, current: Encoded | None, pending: Change | None, turn: Turn
) -> RowAction:
    """Decide from the locked row, and the last local change of it that has not been sent."""
    local = current if pending is None else pending.after
    # The row can differ without a pending change if the other cluster has rejected that change.
    is_contested = pending is not None or current != remote.before
    if turn.merges and is_contested and (local, remote.after) != (None, None):
        # Equal rows count too: two increments of a counter have the same result.
        if turn.is_first:
            return RowAction.MERGE
        if pending is not None:
            return RowAction.AWAIT_MERGE
        is_contested = False
    if local == remote.after:
        return RowAction.NONE
    if not is_contested:
        return RowAction.APPLY
    return RowAction.KEEP_REMOTE if is_remote_later(remote, pending, turn) else RowAction.KEEP_LOCAL
