"""One stream: sends a slot's changes from the journal, and notes what its consumer confirms."""

from dataclasses import replace

import trio

from phantomdb.base.errors import by_sqlstate
from phantomdb.control.publications.commands import Start
from phantomdb.control.publications.journal import POLL_S, Journal
from phantomdb.control.publications.slots import Slot
from phantomdb.logical import backend, pgoutput
from phantomdb.logical.records import Selector

#: The longest wait for changes. The consumer's messages are read only between two waits.
_WAIT_S = 0.1
#: A silent consumer is asked for a reply at this interval, and given up after `SILENT_S`.
_KEEPALIVE_S = 5
SILENT_S = 60


class Sender:
    """The state of a START_REPLICATION."""

    def __init__(
        self, journal: Journal, slot: Slot, command: Start, restart: tuple[int, int]
    ) -> None:
        """`restart` is the chunk and the LSN from which to read."""
        self._journal = journal
        self._chunk, offset = restart
        #: The slot at the start of the stream.
        self.slot = slot
        self.publications = command.publications
        self.selector = Selector(
            slot.database,
            command.publications,
            offset=offset,
            start=command.lsn,
            has_messages=command.has_messages,
        )
        self.confirmed_lsn = slot.confirmed_lsn
        self._sent_bytes = 0
        #: The position in the last keepalive, or 0 if the consumer has requested one.
        self._announced_lsn = 0
        self._keepalive_at = trio.current_time() + _KEEPALIVE_S
        #: The keepalives without a reply. They are counted instead of timed, because the delay may
        #: have been this node's.
        self._unanswered = 0

    def on_feedback(self, data: bytes) -> None:
        """Handle the body of a CopyData message."""
        self._keepalive_at = trio.current_time() + _KEEPALIVE_S
        self._unanswered = 0
        flushed, needs_reply = pgoutput.decode_feedback(data)
        self.confirmed_lsn = max(self.confirmed_lsn, min(flushed, self.selector.position))
        if needs_reply:
            self._announced_lsn = 0

    async def next_output(self, time_us: int) -> bytes:
        """Return the next messages, which may be none."""
        selector = self.selector
        until = trio.current_time() + (_WAIT_S if self._announced_lsn == selector.position else 0)
        while self._is_caught_up and (await self._journal.follow()).end_chunk <= self._chunk:
            if trio.current_time() >= until:
                break
            await trio.sleep(POLL_S)

        output = b""
        if not self._is_caught_up:
            messages = selector.feed(await self._journal.chunk(self._chunk))
            self._chunk += 1
            output = b"".join(
                [backend.log_data(lsn, time_us, message) for lsn, message in messages]
            )
            self._sent_bytes += len(output)
        return output + self._keepalive(time_us)

    @property
    def _is_caught_up(self) -> bool:
        return self._chunk >= self._journal.head.end_chunk

    def _keepalive(self, time_us: int) -> bytes:
        """Return a keepalive if one is due. Its position never passes an unsent commit."""
        position = self.selector.position
        if needs_reply := trio.current_time() >= self._keepalive_at:
            self._keepalive_at = trio.current_time() + _KEEPALIVE_S
            self._unanswered += 1
            if self._unanswered * _KEEPALIVE_S > SILENT_S:
                raise by_sqlstate("08006", f"the consumer has not replied for {SILENT_S} s")
        elif position == self._announced_lsn:
            return b""
        self._announced_lsn = position
        return backend.frame(
            b"d", pgoutput.encode_keepalive(position, time_us, needs_reply=needs_reply)
        )

    def reported_in(self, slot: Slot) -> Slot:
        """Return a slot with the statistics of this stream."""
        state = "streaming" if self._is_caught_up else "catchup"
        sent_lsn = pgoutput.format_lsn(self.selector.position)
        return replace(
            slot,
            sender={**self.slot.sender, "state": state, "sent_lsn": sent_lsn},
            sent_transactions=self.slot.sent_transactions + self.selector.transactions,
            sent_bytes=self.slot.sent_bytes + self._sent_bytes,
        )
