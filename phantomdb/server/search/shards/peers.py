"""Calls between the search services of nodes, as JSON in control messages.

Large texts travel in parts on the bulk stream, so that they never delay Raft. A link may drop a
message, so a caller must have a deadline. A call fails at once if its link goes down.
"""

import logging
from collections.abc import Awaitable, Callable
from typing import Any

import trio

from phantomdb.base.errors import PhantomError, by_sqlstate
from phantomdb.base.world import Random
from phantomdb.core import Node, messages
from phantomdb.core.messages.search import SearchPart
from phantomdb.core.rpc import Calls
from phantomdb.server.search import values
from phantomdb.server.search.values import Json

logger = logging.getLogger("phantomdb.search.shards.peers")

#: The longest text that may share the stream of Raft's messages.
_SMALL_BYTES = 16 << 10
_PART_BYTES = 256 << 10
#: The longest text: the core's largest reply, after escaping.
TEXT_BYTES_MAX = 48 << 20
#: The most texts of one peer that are incomplete at once.
_INCOMPLETE_MAX = 4
#: The start of a reply with a result.
_SUCCESS = b"[null,"

type Handler = Callable[[Json], Awaitable[Any]]


class Disconnected(PhantomError):
    """There is no link to the node, or it went down during the call."""

    sqlstate = "08006"


def least_token(rank: int) -> int:
    """Return the least token of a serving process. The high bits of a token name its process."""
    return rank << 56


class Peers:
    """Calls other nodes, and serves their calls."""

    def __init__(
        self, node: Node, connected: Callable[[], frozenset[int]], random: Random, rank: int = 0
    ) -> None:
        """`rank` is the serving process's position among the node's processes."""
        self._node = node
        self._connected = connected
        # A reply to an earlier process of this node must not match a new call.
        self._calls = Calls[bytes](
            first_token=least_token(rank) + int.from_bytes(random.randbytes(6))
        )
        self._incomplete: dict[int, dict[tuple[int, bool], bytearray]] = {}
        #: The handler of each topic. It may raise `PhantomError`, or return JSON as `bytes`.
        self.handlers: dict[str, Handler] = {}

    def is_reachable(self, node: int) -> bool:
        """Whether a node is this one, or has a link."""
        return node == self._node.id or node in self._connected()

    async def call(self, node: int, topic: str, body: Json) -> Any:
        """Run a handler on a node, which may be this one. A remote one is not cancelled.

        The result of a remote `search` stays JSON, which its caller decodes straight to its type.
        """
        if node == self._node.id:
            result = await self._handle(topic, body)
            return values.loads(result) if isinstance(result, bytes) else result
        if not self.is_reachable(node):
            raise Disconnected("the node is not connected")
        if len(text := values.dumps([topic, body])) > TEXT_BYTES_MAX:
            raise by_sqlstate("54000", f"a request to a node has at most {TEXT_BYTES_MAX} bytes")
        with self._calls.start([node]) as call:
            self._send(node, call.token, text, is_reply=False)
            await call.wait()
        if node not in call.answers:
            raise Disconnected("the node disconnected before it answered")
        answer = call.answers[node]
        if topic == "search" and answer.startswith(_SUCCESS):
            return answer[len(_SUCCESS) : -1]
        sqlstate, result = values.loads(answer)
        if sqlstate is not None:
            raise by_sqlstate(sqlstate, result)
        return result

    def on_link_changed(self, peer: int) -> None:
        """Fail the calls that were sent over a peer's former link."""
        self._incomplete.pop(peer, None)
        self._calls.on_disconnect(peer)

    def on_message(self, nursery: trio.Nursery, peer: int, part: SearchPart) -> None:
        """Take a part of a request or a reply."""
        text = part.data if len(part.data) == part.size else self._assemble(peer, part)
        if text is None:
            return
        if not part.is_reply:
            nursery.start_soon(self._serve, peer, part.token, text)
        else:
            self._calls.on_answer(peer, part.token, text)

    def _assemble(self, peer: int, part: SearchPart) -> bytes | None:
        incomplete, key = self._incomplete.setdefault(peer, {}), (part.token, part.is_reply)
        text = incomplete.pop(key, None) or bytearray()
        if part.offset != len(text) or part.size > TEXT_BYTES_MAX:
            return None  # A part was dropped.
        text += part.data
        if len(text) >= part.size:
            return bytes(text)
        incomplete[key] = text
        if len(incomplete) > _INCOMPLETE_MAX:
            del incomplete[next(iter(incomplete))]
        return None

    async def _handle(self, topic: str, body: Json) -> Any:
        if topic not in self.handlers:
            raise by_sqlstate("34000" if topic == "scroll" else "0A000", f"no handler for {topic}")
        return await self.handlers[topic](body)

    async def _serve(self, peer: int, token: int, request: bytes) -> None:
        try:
            result = await self._handle(*values.loads(request))
            text = values.dumps([None, values.raw(result) if isinstance(result, bytes) else result])
            if len(text) > TEXT_BYTES_MAX:
                text = values.dumps(["54000", f"a reply has at most {TEXT_BYTES_MAX} bytes"])
        except PhantomError as error:
            text = values.dumps([error.sqlstate, error.message])
        except Exception:
            # A peer's invalid request, or a bug, fails the call and not the node.
            logger.exception("a search request of peer %d failed", peer)
            text = values.dumps(["XX000", "internal error; the node's log has the details"])
        self._send(peer, token, text, is_reply=True)

    def _send(self, peer: int, token: int, text: bytes, *, is_reply: bool) -> None:
        send = self._node.send_control if len(text) <= _SMALL_BYTES else self._node.send_bulk
        for at in range(0, len(text), _PART_BYTES):
            part = SearchPart(token, is_reply, len(text), at, text[at : at + _PART_BYTES])
            send(peer, messages.encode(part))
