"""Calls the procedures of verification and repair on any node, including this one."""

import logging
from collections.abc import Awaitable, Callable, Collection, Iterable
from typing import Any

import trio

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.core import Node, messages
from phantomdb.core.messages.repair import RepairAnswer, RepairMessage, RepairRequest
from phantomdb.core.rpc import Calls

logger = logging.getLogger("phantomdb.repair")

#: The time limit of a call. The longest reads one large file.
CALL_S = 60.0
#: The interval between looks at the link of a peer that has not answered.
LOOK_S = 0.5


class Peers:
    """Both sides of the calls, on one node."""

    def __init__(self, node: Node, linked: Callable[[], Collection[int]]) -> None:
        """`linked` returns the responsive peers that read the messages."""
        self.node = node
        self._linked = linked
        self.procedures: dict[str, Callable[..., Awaitable[list[Any]]]] = {}
        self._calls = Calls[RepairAnswer](first_token=node.incarnation << 32)

    def name_of(self, node: int) -> str:
        """Return a node's name, for messages."""
        return self.node.members.get(node, (f"node {node}", ""))[0]

    def reaches(self, node: int) -> bool:
        """Whether a node can be called now."""
        return node == self.node.id or node in self._linked()

    async def call(self, node: int, name: str, *arguments: object) -> list[Any]:
        """Return a procedure's results. Raises `PhantomError` if it fails or is not answered."""
        if node == self.node.id:
            return await self.procedures[name](*arguments)
        if not self.reaches(node):
            raise Refused(f"{self.name_of(node)} is unreachable, or runs an older release")

        with self._calls.start([node]) as call, trio.move_on_after(CALL_S):
            request = RepairRequest(call.token, name, list(arguments))
            self.node.send_control(node, messages.encode(request))
            while call.missing and self.reaches(node):
                with trio.move_on_after(LOOK_S):
                    await call.wait()
        answer = call.answers.get(node)
        if answer is None or answer.error:
            raise Refused(f"{self.name_of(node)}: {answer.error if answer else 'no answer'}")
        return answer.results

    async def call_all(
        self, nodes: Iterable[int], name: str, *arguments: object
    ) -> tuple[dict[int, list[Any]], dict[int, PhantomError]]:
        """Call several nodes at once, and return their results and their errors."""
        results, errors = {}, {}

        async def call_one(node: int) -> None:
            try:
                results[node] = await self.call(node, name, *arguments)
            except PhantomError as error:
                errors[node] = error

        async with trio.open_nursery() as nursery:
            for node in nodes:
                nursery.start_soon(call_one, node)
        return results, errors

    def on_link_changed(self, peer: int) -> None:
        """End the calls to a peer, whose messages may be lost."""
        self._calls.on_disconnect(peer)

    def on_message(self, nursery: trio.Nursery, peer: int, message: RepairMessage) -> None:
        """Handle a peer's message; nothing here waits."""
        if isinstance(message, RepairRequest):
            nursery.start_soon(self._answer, peer, message)
        else:
            self._calls.on_answer(peer, message.token, message)

    async def _answer(self, peer: int, request: RepairRequest) -> None:
        try:
            results = await self.procedures[request.name](*request.arguments)
            answer = RepairAnswer(request.token, results)
        except PhantomError as error:
            answer = RepairAnswer(request.token, [], error.message)
        except (LookupError, TypeError, ValueError, OverflowError) as error:
            logger.warning("peer %d: invalid call of %.50r: %r", peer, request.name, error)
            answer = RepairAnswer(request.token, [], "the request is invalid")
        self.node.send_bulk(peer, messages.encode(answer))
