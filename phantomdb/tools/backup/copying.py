"""Copies a cluster into a backup folder: all rows once, or the changes again and again.

A retention hold keeps the versions that a copy needs. `follow` moves its hold only after a piece is
durable, so it may be killed at any time.
"""

import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field, replace
from functools import cache

import msgspec

from phantomdb.base.errors import PhantomError
from phantomdb.base.retries import TRANSIENT_ADMIN
from phantomdb.feed import Gap, Source
from phantomdb.tools.backup.files import DataFile, DataWriter
from phantomdb.tools.backup.folder import Folder, Moment, Piece, PieceKind, no_backup

#: How many parts are copied at once.
JOBS = 4
#: How long a hold outlives a full backup, so that `follow` can begin there.
HOLD_S = 3_600
#: The intervals between reports of progress, and between renewals of a hold during a copy.
_REPORT_S, _RENEW_S = 0.2, 60.0

#: Receives the bytes copied so far, and an estimate of all.
type Progress = Callable[[int, int], None]


@dataclass(slots=True)
class _Copy:
    """One piece that is being written."""

    source: Source
    folder: Folder
    piece: Piece
    #: The sizes of the pages written so far. Threads only append to it.
    sizes: list[int] = field(default_factory=list)
    stop: threading.Event = field(default_factory=threading.Event)

    def _copy_part(self, part: str | None, writer: DataWriter) -> list[DataFile]:
        start = self.piece.start
        window = {"from": start and str(start.ts), "to": str(self.piece.end.ts)}
        while part and not self.stop.is_set():
            reply = self.source.connection.request(
                "POST", "/v1/backup/page", window | {"part": part}
            )
            if reply.body:
                writer.add(reply.body)
                self.sizes.append(len(reply.body))
            part = reply.headers.get("phantom-next")
        return [] if start else writer.finish()

    def run(self, parts: list[str], jobs: int, on_tick: Callable[[], None]) -> tuple[DataFile, ...]:
        """Copy the parts: each into its own file, or all changes into one."""
        count = 1 if self.piece.start else len(parts)
        writers = [self.folder.writer(self.piece, number) for number in range(count)]
        with ExitStack() as stack:
            for writer in writers:
                stack.callback(writer.close)
            pool = stack.enter_context(ThreadPoolExecutor(jobs))
            stack.callback(self.stop.set)
            copies = [
                pool.submit(self._copy_part, part, writers[n % count])
                for n, part in enumerate(parts)
            ]
            pending = set(copies)
            while pending:
                done, pending = wait(pending, _REPORT_S, FIRST_EXCEPTION)
                for copy in done:
                    copy.result()
                on_tick()
            written = (
                [writers[0].finish()] if self.piece.start else [copy.result() for copy in copies]
            )
        return tuple(file for files in written for file in files)


class _BackupPlan(msgspec.Struct):
    """The response of `/v1/backup/plan`."""

    #: The timestamp of the piece's end, and the node's wall clock then.
    to: str
    time_us: int
    #: The cursor at which each key range begins.
    parts: list[str]
    #: An estimate, for the progress bar.
    size_bytes: int = msgspec.field(name="bytes")
    skipped: tuple[int, ...]
    warnings: tuple[str, ...] = ()


class Copier:
    """Writes the backups of one cluster to one folder. All methods raise `PhantomError`."""

    def __init__(
        self,
        source: Source,
        folder: Folder,
        jobs: int = JOBS,
        warn: Callable[[str], None] = lambda _: None,
    ) -> None:
        """`warn` receives each warning once."""
        self._warn_once = cache(warn)
        self._source = source
        self._folder = folder
        self._jobs = jobs
        #: The name of the hold of `follow`. A full backup's hold has its number appended.
        self.hold_name = f"backup-{folder.index().id}"
        folder.check_cluster(source.cluster_id())
        folder.require_key()

    def create(self, progress: Progress, hold_s: int = HOLD_S) -> Piece:
        """Take a full backup. Unless the folder is being followed, its hold stays for `hold_s`."""
        source = self._source
        with self._folder.locked("full"):
            name = f"{self.hold_name}-{self._folder.index().next_number('full')}"
            at = self._hold(name, None, HOLD_S)
            try:
                piece = self._take("full", None, lambda: self._hold(name, at, HOLD_S), progress)
            except BaseException:
                with Source(source.admin, patience_s=0) as hasty, suppress(PhantomError):
                    hasty.release(name)
                raise
        # The backup is whole by now, and the hold expires by itself.
        try:
            follower = [hold for hold in source.holds() if hold.name == self.hold_name]
            if hold_s and not any(
                hold.expires_in_s > 0 and hold.age_s < _RENEW_S for hold in follower
            ):
                self._hold(name, piece.end.ts, hold_s)
            else:
                source.release(name)
        except PhantomError as error:
            change = f"set to {hold_s} s" if hold_s else "released"
            self._warn_once(
                f"the backup is complete, but its hold {name} was not {change},"
                f" and expires within {HOLD_S} s: {error.message}"
            )
        return piece

    def follow(self, every_s: float | None, warn: Callable[[str], None]) -> Iterator[Piece]:
        """Add the changes again and again, and yield each durable piece.

        Outages are waited out, unless `every_s` is `None`, which stands for just one piece.
        """
        with self._folder.locked("changes"):
            index = self._folder.index()
            last = self._folder.newest(index, "changes", warn) or self._folder.newest(
                index, "full", warn
            )
            if last is None:
                raise no_backup(self._folder.path)
            while True:
                due = time.monotonic() + (every_s or 0.0)
                try:
                    last = self._add_changes(last)
                    yield last
                    self._advance_holds(last)
                except Gap as gap:
                    last = self._restart(last, gap)
                    warn(f"{gap.message}; continuing from {last.name}")
                    continue
                except PhantomError as error:
                    if error.sqlstate not in TRANSIENT_ADMIN or every_s is None:
                        raise
                    warn(f"{error.message}; trying again")
                if every_s is None:
                    return
                time.sleep(max(0.0, due - time.monotonic()))

    def _add_changes(self, last: Piece) -> Piece:
        def renew() -> None:
            self._hold(self.hold_name, last.end.ts)

        renew()
        return self._take("changes", last, renew, lambda _done, _total: None)

    def _advance_holds(self, last: Piece) -> None:
        """Move the hold to a piece's end, and release the holds of full backups before that."""
        self._hold(self.hold_name, last.end.ts)
        finished = {f"{self.hold_name}-{number}" for number in self._folder.index().full}
        for hold in self._source.holds():
            if hold.name in finished and hold.at <= last.end.ts:
                self._source.release(hold.name)

    def _restart(self, last: Piece, gap: Gap) -> Piece:
        """Return the full backup from which to go on after a gap."""
        full = self._folder.newest(self._folder.index(), "full")
        if full is None or full.end.ts <= last.end.ts:
            self._source.release(self.hold_name)
            hint = (
                "The backups so far are intact. Run `phantomdb backup create`, then follow again."
            )
            raise Gap(gap.message, hint=hint)
        return full

    def _hold(self, name: str, at: int | None, ttl_s: int = 86_400) -> int:
        detail = self._folder.storage.describe()
        return self._source.hold(name, at, kind="backup", detail=detail, ttl_s=ttl_s)

    def _take(
        self, kind: PieceKind, last: Piece | None, renew: Callable[[], object], progress: Progress
    ) -> Piece:
        """Copy and commit the next piece: the changes since `last`, or else all rows."""
        folder, start = self._folder, last.end if last else None
        number = folder.discard_unfinished(kind)
        since = {"from": str(last.end.ts), "skipped": last.skipped} if last else {}
        plan = self._source.connection.ask(_BackupPlan, "POST", "/v1/backup/plan", since)
        for warning in plan.warnings:
            self._warn_once(warning)
        # Another node's wall clock may be behind.
        end = Moment(int(plan.to), max(plan.time_us, start.time_us + 1 if start else 0))
        piece = Piece(kind, number, start, end, skipped=plan.skipped)
        copy, renewed = _Copy(self._source, folder, piece), time.monotonic()

        def on_tick() -> None:
            nonlocal renewed
            progress(sum(copy.sizes), plan.size_bytes)
            if time.monotonic() >= renewed + _RENEW_S:
                renewed = time.monotonic()
                renew()

        try:
            piece = replace(piece, files=copy.run(plan.parts, self._jobs, on_tick))
            folder.commit(piece)
        except BaseException:
            with suppress(PhantomError):  # The next attempt tries again.
                folder.discard_unfinished(kind)
            raise
        try:
            report = {"kind": kind, "time_us": end.time_us}
            self._source.connection.request("PUT", "/v1/backup/done", report)
        except PhantomError as error:
            self._warn_once(
                f"the backup is complete, but the cluster has not recorded it: {error.message}"
            )
        return piece
