"""Transfers of leadership that let open transactions end first, for a bounded time.

Locks do not move with a leader. Each attempt therefore pauses a group's new transactions, and
succeeds if the open ones end within the pause. Pauses start short and grow, since an open
transaction may be waiting, in another group, for one that is paused.
"""

from collections.abc import Collection

import trio

from phantomdb.core import Node

#: After this long, a transfer happens although transactions are open. They may get 40001.
PATIENCE_S = 30.0
#: The pause of the first attempt and of the last.
PAUSE_S, PAUSE_S_MAX = 0.05, 0.65
#: The least time between two attempts in one group.
AGAIN_S = 0.4


class Transfers:
    """The transfers that wait for open transactions."""

    def __init__(
        self, node: Node, patience_s: float = PATIENCE_S, pause_s: float = PAUSE_S
    ) -> None:
        """The first attempt pauses for `pause_s`, and a transfer is forced after `patience_s`."""
        self._node = node
        self._patience_s = patience_s
        self._pause_s = pause_s
        #: By group: when its first attempt began, and when its last one ended.
        self._waiting: dict[int, tuple[float, float]] = {}

    def __contains__(self, group: int) -> bool:
        return group in self._waiting

    def keep_only(self, groups: Collection[int]) -> None:
        """Forget the transfers that are no longer wanted."""
        self._waiting = {group: times for group, times in self._waiting.items() if group in groups}

    async def attempt(self, group: int, target: int) -> bool:
        """Return whether the transfer has begun. Otherwise the caller tries again later."""
        now = trio.current_time()
        since, last = self._waiting.get(group, (now, now - 2 * AGAIN_S))
        if now < last + AGAIN_S:
            return False
        if now - since < self._patience_s:
            share = (now - since) / self._patience_s
            pause_s = self._pause_s + share * (PAUSE_S_MAX - self._pause_s)
            if not await self._node.leave_when_idle(group, target, pause_s):
                self._waiting[group] = since, trio.current_time()
                return False
            has_begun = True
        else:
            has_begun = await self._node.leave(group, target)
        self._waiting.pop(group, None)
        return has_begun
