"""Delays the reply to a change of key prefixes or routines until the other nodes have applied it.

Tables need no such wait, because shards refuse a statement that was bound to an old descriptor. A
Redis key names no table, so a node with an old catalog would store a row's key as an ordinary one.
A call of a routine may read no table either.
"""

from collections.abc import Callable, Collection
from contextlib import suppress

import trio

from phantomdb.base.errors import Notice, PhantomError
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.core import Node, messages
from phantomdb.core.messages.catalog import CatalogApplied, CatalogMessage, CatalogWanted
from phantomdb.core.rpc import Calls

#: How long a commit waits for a node that is linked but does not answer.
WAIT_S = 3.0


class PrefixBarrier:
    """Both sides of the wait, on one node."""

    def __init__(
        self, node: Node, nursery: trio.Nursery, linked: Callable[[], Collection[int]]
    ) -> None:
        """`linked` returns the connected peers."""
        self._node = node
        self._nursery = nursery
        self._linked = linked
        #: Tokens never repeat, so that answers meant for an earlier process are ignored.
        self._calls = Calls[None](first_token=node.incarnation << 32)

    async def answer(self, session: int, event: int) -> None:
        """Release a session once all linked nodes have its change; warn of those that are late."""
        with self._calls.start(self._linked()) as call, trio.move_on_after(WAIT_S):
            for peer in sorted(call.missing):
                self._node.send_control(peer, messages.encode(CatalogWanted(call.token)))
            await call.wait()
        late = sorted(call.missing.intersection(self._linked()))
        self._node.answer_call(session, event, [], [_warning(peer) for peer in late])

    def on_message(self, peer: int, message: CatalogMessage) -> None:
        """Handle a peer's message; nothing here waits."""
        if isinstance(message, CatalogWanted):
            self._nursery.start_soon(self._apply, peer, message.token)
        else:
            self._calls.on_answer(peer, message.token, None)

    async def _apply(self, peer: int, token: int) -> None:
        with trio.move_on_after(WAIT_S), suppress(PhantomError):
            await self._node.barrier(ROWS_GROUP)
            self._node.send_control(peer, messages.encode(CatalogApplied(token)))


def _warning(peer: int) -> Notice:
    return Notice(
        "01000",
        f"node {peer} has not confirmed the change of key prefixes, a routine or a trigger",
        detail="The change is committed. That node uses the earlier ones until it catches up.",
    )
