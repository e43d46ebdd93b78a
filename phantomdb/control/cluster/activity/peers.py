"""Asks every node for its share of a topic, such as its own sessions, and answers such requests.

Nothing is stored or repeated. A node that does not answer in time is named as missing.
"""

import logging
from collections.abc import Awaitable, Callable, Collection
from dataclasses import dataclass

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.core import Node, messages
from phantomdb.core.messages.activity import ActivityMessage, ActivityPart, ActivityWanted
from phantomdb.core.rpc import Calls

logger = logging.getLogger("phantomdb.cluster.activity")

#: How long a request waits for a node that is linked but does not answer.
WAIT_S = 2.0
#: Limits the views of sessions to the share of the node that runs the statement.
OWN_SESSIONS_ONLY = "SET phantom.activity_scope = node"
_PART_BYTES = 256 << 10
#: The largest answer: all tracked statements at their longest.
_ANSWER_BYTES_MAX = 32 << 20


@dataclass(frozen=True, slots=True)
class Shares:
    """The nodes' answers, by their names."""

    answers: dict[str, bytes]
    #: The members that are unreachable or late.
    missing: list[str]


class Peers:
    """Both sides of the requests, on one node."""

    def __init__(self, node: Node, linked: Callable[[], Collection[int]]) -> None:
        """`linked` returns the connected peers."""
        self.node = node
        self._linked = linked
        #: Returns this node's share of each topic, given a role.
        self.topics: dict[str, Callable[[str], Awaitable[bytes]]] = {}
        #: Tokens never repeat, so that answers meant for an earlier process are ignored.
        self._calls = Calls[bytes](first_token=node.incarnation << 32)
        #: The parts that have arrived, by the tokens of open calls and by peer.
        self._arriving: dict[int, dict[int, bytearray]] = {}

    async def gather(self, topic: str, role: str = "") -> Shares:
        """Return the shares of all nodes. Raises `PhantomError` if this node's own fails."""
        with self._calls.start(self._linked()) as call:
            self._arriving[call.token] = {}
            try:
                request = messages.encode(ActivityWanted(call.token, topic, role))
                for peer in sorted(call.missing):
                    self.node.send_control(peer, request)
                local_share = await self.topics[topic](role)
                with trio.move_on_after(WAIT_S):
                    await call.wait()
            finally:
                del self._arriving[call.token]
        by_node = call.answers | {self.node.id: local_share}
        names = {node: name for node, (name, _) in sorted(self.node.members.items())}
        answers = {name: by_node[node] for node, name in names.items() if by_node.get(node)}
        return Shares(answers, [name for name in names.values() if name not in answers])

    def is_linked(self, name: str) -> bool:
        """Whether the member with a name is connected."""
        return any(
            name == member_name
            for node, (member_name, _) in self.node.members.items()
            if node in self._linked()
        )

    def on_message(self, nursery: trio.Nursery, peer: int, message: ActivityMessage) -> None:
        """Handle a peer's message; nothing here waits."""
        if isinstance(message, ActivityWanted):
            nursery.start_soon(self._answer, peer, message)
        elif message.token in self._arriving and message.size <= _ANSWER_BYTES_MAX:
            parts = self._arriving[message.token].setdefault(peer, bytearray())
            # A link that broke has lost a part, and the answer stays incomplete.
            if message.offset == len(parts) <= message.size:
                parts += message.data
                if len(parts) == message.size:
                    self._calls.on_answer(peer, message.token, bytes(parts))

    async def _answer(self, peer: int, request: ActivityWanted) -> None:
        answer = b""
        with trio.move_on_after(WAIT_S):
            try:
                if share := self.topics.get(request.topic):
                    answer = await share(request.role)
            except PhantomError as error:
                logger.info("cannot report the %s to node %d: %s", request.topic, peer, error)
        for at in range(0, len(answer) or 1, _PART_BYTES):
            part = ActivityPart(request.token, at, len(answer), answer[at : at + _PART_BYTES])
            self.node.send_bulk(peer, messages.encode(part))
