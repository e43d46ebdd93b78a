"""Which times a folder can be restored to, and from which pieces.

Users name times by the wall clock, and rows have the cluster's timestamps. The two differ after an
outage of all nodes, so each piece records both, and times in between are interpolated.
"""

import math
import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Self

from phantomdb.base.errors import Corrupted, UsageError
from phantomdb.feed.source import COUNTER_BITS, timestamp_ms
from phantomdb.tools.backup.folder import Folder, Moment, Piece, no_backup

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)
#: The cluster's clock runs at 95 % of real time or more. A lower rate means that it was down.
_RATE_MIN = 0.9

#: A time to restore to: a time of the wall clock, or a timestamp of the cluster.
type RestoreTarget = datetime | int


def parse_target(text: str) -> RestoreTarget:
    """Read ISO 8601, which is local time unless it has a zone, or a timestamp of the feed."""
    if re.fullmatch(r"[0-9]{17,19}", text):
        return int(text)
    try:
        return datetime.fromisoformat(text).astimezone(UTC)
    except (ValueError, OverflowError, OSError) as error:
        hint = "Write it as 2030-01-31T04:00:00+01:00, or pass a `ts` of the change feed."
        raise UsageError(f"{text!r} is not a valid time", hint=hint) from error


def format_moment(moment: Moment) -> str:
    """Return a moment's time, exactly and as `parse_target` reads it."""
    time = _EPOCH + moment.time_us * _MICROSECOND
    return time.isoformat(timespec="microseconds").replace("+00:00", "Z")


def _interpolate(start: Moment, end: Moment, target: RestoreTarget) -> Moment:
    span_ms = timestamp_ms(end.ts) - timestamp_ms(start.ts)
    rate = span_ms * 1_000 / max(1, end.time_us - start.time_us)
    rate = rate if rate >= _RATE_MIN else 1.0
    if isinstance(target, int):
        passed_us = (timestamp_ms(target) - timestamp_ms(start.ts)) * 1_000 / rate
        return Moment(target, min(start.time_us + round(passed_us), end.time_us))
    time_us = (target - _EPOCH) // _MICROSECOND
    # Rounded up, so that no commit that was acknowledged by then is left out.
    ms = timestamp_ms(start.ts) + math.ceil((time_us - start.time_us) * rate / 1_000)
    return Moment(min((ms + 1 << COUNTER_BITS) - 1, end.ts), time_us)


def _compare(moment: Moment, target: RestoreTarget) -> int:
    """Return a number with the sign of `moment` minus `target`."""
    if isinstance(target, int):
        return moment.ts - target
    return moment.time_us - (target - _EPOCH) // _MICROSECOND


@dataclass(frozen=True, slots=True)
class Chain:
    """A full backup, and the changes that follow it without a gap."""

    full: Piece
    changes: tuple[Piece, ...]

    @classmethod
    def of(cls, full: Piece, changes: Sequence[Piece]) -> Self:
        """Return the longest chain that begins with `full`."""
        linked, reached = [], full.end.ts
        for piece in changes:
            if piece.start and piece.start.ts <= reached < piece.end.ts:
                linked.append(piece)
                reached = piece.end.ts
        return cls(full, tuple(linked))

    @property
    def pieces(self) -> tuple[Piece, ...]:
        """All of its pieces, oldest first."""
        return (self.full, *self.changes)

    @property
    def end(self) -> Moment:
        """The latest moment that it can be restored to."""
        return self.pieces[-1].end

    def cut(self, target: RestoreTarget) -> tuple[Chain, Moment] | None:
        """Return the part of the chain that `target` needs, and its moment; `None` if outside."""
        if _compare(self.full.end, target) > 0:
            return None
        start = self.full.end
        for count, piece in enumerate(self.pieces):
            if (order := _compare(piece.end, target)) >= 0:
                moment = _interpolate(start, piece.end, target) if order else piece.end
                return Chain(self.full, self.changes[:count]), moment
            start = piece.end
        return None


@dataclass(frozen=True, slots=True)
class FolderContents:
    """The pieces of a folder whose manifests are whole, and the errors of the others."""

    folder: Folder
    full: list[Piece]
    changes: list[Piece]
    errors: list[Corrupted]
    #: True if the newest piece of a kind is among the errors, so that its time is unknown.
    is_end_unknown: bool = False

    @classmethod
    def read(cls, folder: Folder) -> Self:
        """Read all manifests. Raises `PhantomError` without an index, or without a backup."""
        index = folder.index()
        if not index.full:
            raise no_backup(folder.path)
        full, changes = ([*folder.pieces(index, kind).values()] for kind in ("full", "changes"))
        return cls(
            folder,
            [piece for piece in full if isinstance(piece, Piece)],
            [change for change in changes if isinstance(change, Piece)],
            [error for error in full + changes if isinstance(error, Corrupted)],
            any(isinstance(piece, Corrupted) for piece in full[-1:] + changes[-1:]),
        )

    def chains(self) -> list[Chain]:
        """Return a chain for each full backup, oldest first."""
        return [Chain.of(full, self.changes) for full in self.full]

    def choices(self, target: RestoreTarget | None) -> list[tuple[Chain, Moment]]:
        """Return the chains to `target`, shortest first, each with its moment. Never empty.

        The default target is the latest time. An earlier time is never chosen in its place.
        """
        chains = self.chains()
        if target is not None:
            found = [cut for chain in reversed(chains) if (cut := chain.cut(target))]
        elif self.is_end_unknown:
            found = []
        else:
            ends = self.full + self.changes if self.errors else chains
            latest = max(end.end.ts for end in ends)
            found = [(chain, chain.end) for chain in reversed(chains) if chain.end.ts == latest]
        if found:
            return found
        starts = {chain.end: chain.full.end for chain in reversed(chains)}
        spans = [
            format_moment(end)
            if start == end
            else f"{format_moment(start)} to {format_moment(end)}"
            for end, start in reversed(starts.items())
        ]
        hint = f"--at can be {'; or '.join(spans)}." if spans else ""
        if self.errors:
            raise Corrupted(self.errors[-1].message, hint=hint)
        asked = target.isoformat() if isinstance(target, datetime) else target
        raise UsageError(f"{asked} is outside the times that {self.folder.path} covers", hint=hint)
