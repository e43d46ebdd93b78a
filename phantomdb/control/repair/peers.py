"""Calls the procedures of verification and repair on any node, including this one.

A link loses messages when it is replaced, or when its queue is full. So a caller repeats its
request under the same token. The peer runs the procedure once, and answers a repetition with the
result, or with `RUNNING`. After a restart it runs the procedure again, which all of them allow.
"""

import logging
import math
from collections.abc import Awaitable, Callable, Collection, Iterable
from typing import Any

import trio

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.core import Node, messages
from phantomdb.core.messages.repair import RepairAnswer, RepairMessage, RepairRequest
from phantomdb.core.rpc import Call, Calls

logger = logging.getLogger("phantomdb.repair")

#: The time limit of a call, and of a peer's silence during a long call.
CALL_S = 60.0
#: The time limit of the procedures that read a whole file or range, perhaps from a busy disk.
LONG_CALL_S = 900.0
_LONG_PROCEDURES = ("files", "digest")
#: The interval at which a request is repeated.
REPEAT_S = 5.0
#: How long a call waits for a new link to a peer that was just reachable.
RELINK_S = 3.0
#: The interval between checks of the link to a peer that has not answered.
LOOK_S = 0.5
#: The most answers that a node keeps for repeated requests.
ANSWERS_MAX = 1_024
#: The `error` of an answer whose procedure has not ended yet.
RUNNING = "the call is still running"


class Peers:
    """Both sides of the calls, on one node."""

    def __init__(self, node: Node, linked: Callable[[], Collection[int]]) -> None:
        """`linked` returns the responsive peers."""
        self.node = node
        self._linked = linked
        self.procedures: dict[str, Callable[..., Awaitable[list[Any]]]] = {}
        self._calls = Calls[RepairAnswer](first_token=node.incarnation << 32)
        #: When each peer last answered.
        self._answered_at: dict[int, float] = {}
        #: The requests of peers that are running, and the newest answers, by peer and token.
        self._running: set[tuple[int, int]] = set()
        self._answers: dict[tuple[int, int], bytes] = {}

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
        if not await self._wait_for_link(node, self._answered_at.get(node, -math.inf)):
            raise Refused(f"{self.name_of(node)} is unreachable")

        limit_s = LONG_CALL_S if name in _LONG_PROCEDURES else CALL_S
        with self._calls.start([node]) as call, trio.move_on_after(limit_s):
            answer = await self._request(node, call, RepairRequest(call.token, name, [*arguments]))
            if answer.error:
                raise Refused(f"{self.name_of(node)}: {answer.error}")
            return answer.results
        raise Refused(f"{self.name_of(node)}: no result within {limit_s:g} s")

    async def _request(
        self, node: int, call: Call[RepairAnswer], request: RepairRequest
    ) -> RepairAnswer:
        """Repeat a request until its final answer. Raises `Refused` if the peer is lost."""
        heard_at = trio.current_time()
        while trio.current_time() < heard_at + CALL_S:
            call.wait_again_for(node)
            self.node.send_control(node, messages.encode(request))
            with trio.move_on_after(REPEAT_S):
                while call.missing and self.reaches(node):
                    with trio.move_on_after(LOOK_S):
                        await call.wait()

            is_linked = node in call.answers or await self._wait_for_link(node, trio.current_time())
            if answer := call.answers.pop(node, None):
                heard_at = self._answered_at[node] = trio.current_time()
                if answer.error != RUNNING:
                    return answer
            if not is_linked:
                raise Refused(f"{self.name_of(node)} became unreachable before it answered")
        raise Refused(f"{self.name_of(node)}: no answer for {CALL_S:g} s")

    async def _wait_for_link(self, node: int, reached_at: float) -> bool:
        """Return whether a peer is reachable, or becomes so within `RELINK_S` of `reached_at`."""
        while not self.reaches(node) and trio.current_time() < reached_at + RELINK_S:
            await trio.sleep(LOOK_S / 10)
        return self.reaches(node)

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
        """Repeat the requests to a peer, whose messages may be lost."""
        self._calls.on_disconnect(peer)

    def on_message(self, nursery: trio.Nursery, peer: int, message: RepairMessage) -> None:
        """Handle a peer's message; nothing here waits."""
        key = peer, message.token
        if isinstance(message, RepairAnswer):
            self._calls.on_answer(peer, message.token, message, is_final=message.error != RUNNING)
        elif key in self._answers:
            self.node.send_bulk(peer, self._answers[key])
        elif key in self._running:
            # This uses the same stream as the result, so that it cannot arrive after the result.
            self.node.send_bulk(peer, messages.encode(RepairAnswer(message.token, [], RUNNING)))
        else:
            self._running.add(key)
            nursery.start_soon(self._answer, peer, message)

    async def _answer(self, peer: int, request: RepairRequest) -> None:
        try:
            results = await self.procedures[request.name](*request.arguments)
            answer = RepairAnswer(request.token, results)
        except PhantomError as error:
            answer = RepairAnswer(request.token, [], error.message)
        except (LookupError, TypeError, ValueError, OverflowError) as error:
            logger.warning("peer %d: invalid call of %.50r: %r", peer, request.name, error)
            answer = RepairAnswer(request.token, [], "the request is invalid")

        key = peer, request.token
        self._running.remove(key)
        self._answers[key] = messages.encode(answer)
        if len(self._answers) > ANSWERS_MAX:
            del self._answers[next(iter(self._answers))]
        self.node.send_bulk(peer, self._answers[key])
