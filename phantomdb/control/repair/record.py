"""The file `integrity`: a node's known damage, its recent repairs, and the progress of its scrub.

It lies outside the log, because a node whose log is damaged needs it to find its cluster.
"""

import json
import logging
import zlib
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from typing import Self

import trio

from phantomdb.base.decoding import from_json
from phantomdb.base.errors import PhantomError
from phantomdb.control.repair.disputes import SpanFields
from phantomdb.core.integrity import Integrity

logger = logging.getLogger("phantomdb.repair")

#: The pause after a failed write.
SAVE_AGAIN_S = 10.0


@dataclass(slots=True)
class Record:
    """The file's content. Times are Unix seconds."""

    cluster: int = 0
    name: str = ""
    labels: dict[str, str] = field(default_factory=dict)
    #: The addresses of the other nodes; empty unless they have a majority without this one.
    peers: list[str] = field(default_factory=list)
    #: The only id that a rejoin may remove; 0 if an older release has not recorded it.
    node: int = 0
    #: The UUID, in hexadecimal, under which an unfinished rejoin may have been admitted.
    next_uuid: str = ""
    #: Whether that rejoin was admitted, as the node has learned after opening under its former id.
    is_admitted: bool = False
    #: The errors of the damaged log segments, by number.
    segments: dict[str, str] = field(default_factory=dict)
    #: The numbers of the damaged table files.
    tables: list[int] = field(default_factory=list)
    #: The findings of comparisons, by group: this replica is outvoted, or there is no majority.
    diverged: dict[str, str] = field(default_factory=dict)
    disputed: dict[str, str] = field(default_factory=dict)
    #: The fields of each dispute's `disputes.Span`s, by group.
    spans: dict[str, Sequence[SpanFields]] = field(default_factory=dict)
    #: The hybrid time at which a group's dispute was last recorded, or else its end.
    judged_at: dict[str, int] = field(default_factory=dict)
    #: The groups that were disputed, and have passed no recent barrier. No verdict clears them.
    unconfirmed: list[int] = field(default_factory=list)
    #: When the latest repairs began.
    repairs: list[int] = field(default_factory=list)
    #: Whether the latest repair is still going on, so that its rejoin does not count again.
    is_repairing: bool = False
    #: When the last scrub ended, or else when the node first started.
    scrubbed_at: int = 0
    #: The last file that a running scrub has read, and then the next group that it compares.
    scrub_file: list[str | int] = field(default_factory=list)
    scrub_group: int = 0

    def end_dispute(self, group: int, at: int = 0) -> None:
        """Forget a dispute. `at` is the hybrid time, if the absent replicas have been rejected."""
        key = str(int(group))
        self.spans.pop(key, None)
        if self.disputed.pop(key, None) or at:
            self.judged_at[key] = at

    def encode(self) -> bytes:
        """Return a line with a checksum, and a line of JSON."""
        text = json.dumps(asdict(self)).encode() + b"\n"
        return b"%08x\n%s" % (zlib.crc32(text), text)

    @classmethod
    def decode(cls, stored: bytes) -> Self | None:
        """Return `None` for damaged bytes. The keys of a newer release are ignored."""
        checksum, _, text = stored.partition(b"\n")
        if checksum != b"%08x" % zlib.crc32(text) or not text:
            return None
        return from_json(text, cls)


class RecordFile:
    """Writes a record when it has changed."""

    def __init__(self, core: Integrity, record: Record) -> None:
        self._core = core
        self.record = record
        self._stored = record.encode()
        self._write_lock = trio.Lock()
        self._paused_until = float("-inf")

    @property
    def is_saved(self) -> bool:
        """Whether the file has all changes of the record."""
        return self.record.encode() == self._stored

    async def save(self) -> None:
        """Make the record durable. A failure is only logged: it must not prevent a repair."""
        async with self._write_lock:
            encoded = self.record.encode()
            if encoded == self._stored or trio.current_time() < self._paused_until:
                return
            try:
                await self._core.save(encoded)
            except PhantomError as error:
                logger.warning("cannot record the state of repairs: %s", error.message)
                self._paused_until = trio.current_time() + SAVE_AGAIN_S
            else:
                self._stored = encoded
