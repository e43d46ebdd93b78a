"""The stream of a slot's changes.

A thread repeats the confirmed position, so that the source keeps the connection however long a
local statement takes. Input is read only on demand: a backlog waits at the source.
"""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from string.templatelib import Template

from phantomdb.base.quoting import quote_identifier
from phantomdb.logical import pgoutput
from phantomdb.logical.jobs import Progress, Subscription
from phantomdb.logical.subscriber.connection import Connection, SqlError

HEARTBEAT_S = 0.5
#: A source is given up after this much silence, or after its `wal_sender_timeout` if that is more.
_SILENT_S = 60.0
#: A cluster as the source has no such setting.
_TIMEOUT = "SELECT coalesce(max(setting), '0') FROM pg_settings WHERE name = 'wal_sender_timeout'"


@contextmanager
def repeating(act: Callable[[], None], every_s: float) -> Iterator[None]:
    """Call `act` from a thread, until the block ends or `act` raises `SqlError`."""
    has_ended = threading.Event()

    def repeat() -> None:
        with suppress(SqlError):
            while not has_ended.wait(every_s):
                act()

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()


class Stream:
    """A started stream. Its methods raise `SqlError`."""

    def __init__(
        self, db: Connection, subscription: Subscription, lsn: int, progress: Progress
    ) -> None:
        """Request the transactions from `lsn` on, which must be stored."""
        self._db = db
        self._progress = progress
        self._lock = threading.Lock()
        self._confirmed_lsn = lsn
        self._silent_s = 0.0
        self._silent_s_max = max(_SILENT_S, int(db.query(_TIMEOUT)[0][0]) / 1000)

        # The grammar of replication commands lacks the E'' of `:l`.
        names = ",".join(map(quote_identifier, subscription.publications)).replace("'", "''")
        origin = t", origin 'none'" if subscription.origin == "none" else t""
        db.run(
            t"START_REPLICATION SLOT {subscription.slot or '':i}"
            t" LOGICAL {Template(pgoutput.format_lsn(lsn)):q}"
            t" (proto_version '1', publication_names '{Template(names):q}'{origin:q})"
        )

    def read(self, timeout_s: float) -> list[bytes]:
        """Return the next messages, or none if the source is silent for `timeout_s`."""
        while True:
            with self._lock:
                messages = self._db.receive()
            if messages is None:
                raise SqlError("the publisher has ended the stream", "08006", is_at_source=True)
            if messages:
                self._silent_s = 0.0
                self._progress.received_at = time.time()
                return list(map(bytes, messages))
            if not self._db.wait(timeout_s):
                break
        self._silent_s += timeout_s
        if self._silent_s > self._silent_s_max:
            message = f"the publisher has been silent for {self._silent_s_max:g} s"
            raise SqlError(message, "08006", is_at_source=True)
        return []

    def confirm(self, lsn: int) -> None:
        """Let the source discard its log below `lsn`, which must be stored."""
        self._confirmed_lsn = lsn
        self._progress.confirmed_at = time.time()
        self.send_feedback(needs_reply=False)

    def send_feedback(self, *, needs_reply: bool = True) -> None:
        """Send the confirmed position."""
        now_us = int((time.time() - pgoutput.EPOCH_S) * 1e6)
        with self._lock:
            lsn = self._confirmed_lsn
            self._db.send(pgoutput.encode_feedback(lsn, now_us, needs_reply=needs_reply))
