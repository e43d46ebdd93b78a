"""Connects the coordinator and the deadlock detector to the events of a node's core."""

from phantomdb.control.transactions import coordinator
from phantomdb.control.transactions.coordinator import CommitState, Origin, Reply
from phantomdb.control.transactions.deadlock import DeadlockDetector
from phantomdb.core import Node
from phantomdb.core.events import CommitExpired, CommitReplies, CommitsResolved, LongLockWait


class TransactionService:
    """Coordinates and recovers this node's commits across shards, and breaks deadlocks."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._detector = DeadlockDetector(node)
        self._open: dict[int, CommitState] = {}

    async def run(self) -> None:
        """Break deadlocks until cancelled."""
        await self._detector.run()

    def take(self, event: CommitReplies | CommitsResolved | CommitExpired | LongLockWait) -> None:
        """Handle an event without waiting."""
        match event:
            case CommitReplies():
                self._on_replies(event)
            case CommitsResolved(numbers):
                self._node.command_commits(numbers, coordinator.close_committed(Origin.CLIENT))
            case CommitExpired(number):
                self._open.pop(number, None)
            case LongLockWait():
                self._detector.on_long_wait()

    def _on_replies(self, event: CommitReplies) -> None:
        state = self._open.pop(event.number, None) or coordinator.begin(
            Origin(event.origin), event.participants, is_strict=event.is_strict
        )
        replies = {group: Reply(reply) for group, reply in event.replies}
        state, commands = coordinator.step(state, replies)
        if not state.is_closed:
            self._open[event.number] = state
        if commands:
            self._node.command_commits([event.number], commands)
