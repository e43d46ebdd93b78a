"""Transfers snapshots in both directions, for replicas that are new or too far behind.

The receiver drives a transfer. It has its replica emptied, and asks the group's leader, or any
other member while nobody leads. The sender answers with chunks, a few ahead of the
acknowledgements, so neither node holds more than a few MiB of a snapshot of any size. After any
failure the receiver starts again.

Chunks are opaque here. The core checks their order, checksums and contents, so a bug in this module
costs time but no data.
"""

import logging
from collections.abc import Awaitable, Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from itertools import count

import trio

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.base.periodic import Wakeup, every
from phantomdb.base.retries import doubling, retrying
from phantomdb.core import GroupStatus, Node, messages
from phantomdb.core.messages.snapshots import (
    SnapshotAck,
    SnapshotChunk,
    SnapshotMessage,
    SnapshotRefused,
    SnapshotWanted,
)
from phantomdb.core.status import node_of

logger = logging.getLogger("phantomdb.consensus.snapshots")

#: How many snapshots a node installs at once, and how many it sends.
TRANSFERS_MAX = 2
#: The interval between checks of the duration of the log's syncs.
SYNCS_LOOK_S = 0.05
#: How many chunks may be unacknowledged.
WINDOW = 4
#: A transfer is abandoned after this much silence, or at once if the link goes down.
SILENCE_S = 30.0
#: The interval between checks of the groups' status, and of the link to a silent peer.
LOOK_S = 0.5
#: How long a sender tries to catch up with its receiver's commit index, and the interval.
OPEN_S = 2.0
OPEN_AGAIN_S = 0.02
#: The first and the longest pause after a failed attempt. The pause doubles in between.
RETRY_S = (0.1, 2.0)

DISPUTED = "the replicas differ, and no majority agrees"
type _Inbox = trio.MemoryReceiveChannel[SnapshotMessage]


class Pace:
    """Limits the rate of several transfers together, and yields the disk to a slow log."""

    def __init__(self, node: Node, bytes_per_s: int) -> None:
        self._node = node
        self._bytes_per_s = bytes_per_s
        #: The core's pause after each piece of bulk work, and when it was read.
        self._pause_s = 0.0
        self._looked_at = float("-inf")
        self._free_at = float("-inf")

    async def take(self, size_bytes: int) -> None:
        """Wait until the rate allows more bytes, and then count `size_bytes` against it."""
        now = trio.current_time()
        if now >= self._looked_at + SYNCS_LOOK_S:
            self._looked_at = now
            self._pause_s = self._node.stats()["bulk_pause_ms"] / 1_000
        start = max(self._free_at, now)
        self._free_at = start + size_bytes / self._bytes_per_s + self._pause_s
        await trio.sleep_until(start)


def choose_sender(group: GroupStatus, node: int, linked: Collection[int], attempt: int) -> int:
    """Return the member to ask for a snapshot; 0 if none is reachable.

    Without a leader, successive attempts ask the members in turn, voters first.
    """
    if group.leader in linked:
        return group.leader
    members = [*group.membership.voters, *group.membership.learners]
    # The local list may be so old that only other nodes have the group.
    nodes = [
        peer
        for peer in dict.fromkeys([*members, *sorted(linked)])
        if peer in linked and peer != node
    ]
    return nodes[attempt % len(nodes)] if nodes else 0


class Snapshots:
    """The transfers of one node, in both directions."""

    def __init__(self, node: Node, linked: Callable[[], Collection[int]], bytes_per_s: int) -> None:
        """`linked` returns the peers to which a link is up. The rate holds for each direction."""
        self._node = node
        self._linked = linked
        #: Returns whether the local replica of a group differs from the majority.
        self.is_outvoted: Callable[[int], bool] = lambda _: False
        #: Returns whether a group's replicas differ without a majority. Any of them may be the
        #: right one, so none is copied or emptied.
        self.is_disputed: Callable[[int], bool] = lambda _: False
        #: Receives a replica and its sender, and raises `PhantomError` if its rows must stay.
        self.before_purge: Callable[[GroupStatus, int], Awaitable[None]] | None = None
        self._is_due = Wakeup()
        self._nursery: trio.Nursery | None = None
        #: The groups that a task is bringing up to date.
        self._catching_up: set[int] = set()
        self._installs = trio.CapacityLimiter(TRANSFERS_MAX)
        self._pace_in, self._pace_out = Pace(node, bytes_per_s), Pace(node, bytes_per_s)
        #: Transfer numbers never repeat, so that chunks meant for an earlier process are ignored.
        self._transfer_numbers = count(node.incarnation << 32)
        #: The running transfers, by peer and number.
        self._incoming: dict[tuple[int, int], trio.MemorySendChannel[SnapshotMessage]] = {}
        self._outgoing: dict[tuple[int, int], trio.MemorySendChannel[SnapshotMessage]] = {}
        #: The peers and groups of the snapshots being sent.
        self._sending: dict[tuple[int, int], trio.CancelScope] = {}

    def look(self) -> None:
        """Look at the status now, because a replica may be too far behind."""
        self._is_due.set()

    def on_message(self, peer: int, message: SnapshotMessage) -> None:
        """Pass on a peer's message; nothing here waits."""
        if isinstance(message, SnapshotWanted):
            self._on_wanted(peer, message)
            return
        transfers = self._outgoing if isinstance(message, SnapshotAck) else self._incoming
        if inbox := transfers.get((peer, message.transfer)):
            # Only a peer that ignores the window overflows it, and its transfer then fails.
            with suppress(trio.WouldBlock):
                inbox.send_nowait(message)

    async def run(self) -> None:
        """Install and send snapshots until cancelled."""
        try:
            async with trio.open_nursery() as nursery:
                self._nursery = nursery
                look = partial(self._start_catching_up, nursery)
                await every("look for lagging replicas", LOOK_S, look, wake=self._is_due.wait)
        finally:
            self._nursery = None

    def _start_catching_up(self, nursery: trio.Nursery) -> None:
        for group in self._node.status():
            if group.too_far_behind and group.id not in self._catching_up:
                self._catching_up.add(group.id)
                nursery.start_soon(self._catch_up, group.id)

    # The receiver.

    async def _catch_up(self, group: int) -> None:
        """Install snapshots until the replica is no longer too far behind, or is gone."""
        pauses, reported = doubling(*RETRY_S), ""
        for attempt in count():
            status = self._node.find_group(group)
            if status is None or not status.too_far_behind:
                break
            try:
                await self._install(group, attempt)
            except PhantomError as error:
                if error.message != reported:
                    reported = error.message
                    logger.info("group %d waits for a snapshot: %s", group, reported)
                await trio.sleep(next(pauses))
        self._catching_up.discard(group)

    def _sender(self, group: int, attempt: int) -> int:
        status = self._node.find_group(group)
        peer = choose_sender(status, self._node.id, self._linked(), attempt) if status else 0
        if not peer:
            raise Refused("no other node is reachable")
        return peer

    async def _install(self, group: int, attempt: int) -> None:
        node = self._node
        status = node.find_group(group)
        if self.before_purge and status and not status.is_installing:
            await self.before_purge(status, self._sender(group, attempt))
            status = node.find_group(group)
        if self.is_disputed(group) and not (status and status.is_installing):
            raise Refused(DISPUTED)
        request = await node.prepare_install(group)
        async with self._installs:
            peer = self._sender(group, attempt)
            wanted = SnapshotWanted(next(self._transfer_numbers), group, *request)
            began = trio.current_time()
            with _inbox(self._incoming, peer, wanted.transfer) as inbox:
                node.send_control(peer, messages.encode(wanted))
                try:
                    size_bytes = await self._receive_chunks(peer, wanted, inbox)
                finally:
                    last = SnapshotAck(wanted.transfer, is_last=True)
                    node.send_control(peer, messages.encode(last))
        took_s = trio.current_time() - began
        logger.info(
            "snapshot_installed of group %d from node %d: %d bytes in %.1f s",
            *(group, peer, size_bytes, took_s),
        )

    async def _receive_chunks(self, peer: int, wanted: SnapshotWanted, inbox: _Inbox) -> int:
        """Write chunks until the snapshot is installed, and return their size."""
        size_bytes = 0
        while True:
            match await self._receive(peer, inbox):
                case SnapshotChunk(_, chunk):
                    if not size_bytes:
                        logger.info("snapshot_begun of group %d from node %d", wanted.group, peer)
                    size_bytes += len(chunk)
                    await self._pace_in.take(len(chunk))
                    if await self._node.install_chunk(wanted.group, chunk):
                        return size_bytes
                    ack = SnapshotAck(wanted.transfer, is_last=False)
                    self._node.send_control(peer, messages.encode(ack))
                case SnapshotRefused(_, reason):
                    raise Refused(f"node {peer} has refused: {reason[:200]!r}")
                case other:
                    raise AssertionError(f"unexpected message from the sender: {other}")

    async def _receive(self, peer: int, inbox: _Inbox) -> SnapshotMessage:
        """Return the peer's next message. Raises `Refused` if it is silent or unreachable."""
        deadline = trio.current_time() + SILENCE_S
        while trio.current_time() < deadline:
            with trio.move_on_after(LOOK_S):
                return await inbox.receive()
            if peer not in self._linked():
                break
        raise Refused(f"node {peer} does not answer")

    # The sender.

    def _on_wanted(self, peer: int, wanted: SnapshotWanted) -> None:
        # A receiver that asks again has given up on its earlier transfer.
        if earlier := self._sending.pop((peer, wanted.group), None):
            earlier.cancel()
        if node_of(wanted.replica) != peer:
            self._refuse(peer, wanted, "the replica is not on the requesting node")
        elif self.is_outvoted(wanted.group):
            self._refuse(peer, wanted, "its rows differ from those of the majority")
        elif self.is_disputed(wanted.group):
            self._refuse(peer, wanted, DISPUTED)
        elif self._nursery is None or len(self._sending) >= TRANSFERS_MAX:
            self._refuse(peer, wanted, "it is sending other snapshots")
        else:
            scope = self._sending[peer, wanted.group] = trio.CancelScope()
            self._nursery.start_soon(self._serve, peer, wanted, scope)

    def _refuse(self, peer: int, wanted: SnapshotWanted, reason: str) -> None:
        self._node.send_control(peer, messages.encode(SnapshotRefused(wanted.transfer, reason)))

    async def _serve(self, peer: int, wanted: SnapshotWanted, scope: trio.CancelScope) -> None:
        try:
            with scope, _inbox(self._outgoing, peer, wanted.transfer) as inbox:
                snapshot_id = await self._open(wanted)
                is_sent = False
                try:
                    is_sent = await self._send_chunks(peer, wanted.transfer, snapshot_id, inbox)
                finally:
                    # After a whole snapshot the core keeps the entries that follow it.
                    if not is_sent:
                        self._node.close_snapshot(snapshot_id)
        except PhantomError as error:
            self._refuse(peer, wanted, error.message)
        finally:
            if self._sending.get((peer, wanted.group)) is scope:
                del self._sending[peer, wanted.group]

    async def _open(self, wanted: SnapshotWanted) -> int:
        request = (wanted.replica, wanted.term, wanted.index, wanted.index_term)

        def may_catch_up(error: PhantomError) -> bool:
            status = self._node.find_group(wanted.group)
            return isinstance(error, Refused) and status is not None and not status.is_installing

        async for attempt in retrying(may_catch_up, deadline_s=OPEN_S, pause_s=OPEN_AGAIN_S):
            with attempt:
                opened = await self._node.open_snapshot(wanted.group, request)
        return opened

    async def _send_chunks(self, peer: int, transfer: int, snapshot_id: int, inbox: _Inbox) -> bool:
        """Send all chunks; return false if the receiver gives up first."""
        for number in count():
            if number >= WINDOW:
                ack = await self._receive(peer, inbox)
                if not isinstance(ack, SnapshotAck) or ack.is_last:
                    break
            chunk, is_last = await self._node.read_snapshot(snapshot_id)
            await self._pace_out.take(len(chunk))
            self._node.send_bulk(peer, messages.encode(SnapshotChunk(transfer, chunk)))
            if is_last:
                return True
        return False


@contextmanager
def _inbox(
    transfers: dict[tuple[int, int], trio.MemorySendChannel[SnapshotMessage]],
    peer: int,
    transfer: int,
) -> Iterator[_Inbox]:
    """Collect the messages of a transfer while it runs."""
    send, receive = trio.open_memory_channel[SnapshotMessage](WINDOW + 1)
    transfers[peer, transfer] = send
    try:
        yield receive
    finally:
        if transfers.get((peer, transfer)) is send:
            del transfers[peer, transfer]
