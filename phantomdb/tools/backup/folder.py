"""A backup folder.

    backup.json               the cluster, and the numbers of the pieces
    full-N/, changes-N/       a piece: manifest.json, and the data files that it lists
    *.lock                    empty; locked by the running commands

A piece exists once `backup.json` names it, and is durable by then. So a crash or a full disk leaves
the earlier pieces whole, and any missing file is noticed. Readers take no lock.
"""

import fcntl
import os
import re
import secrets
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Literal, Self

from phantomdb.base.errors import InUse, PhantomError, Refused, UsageError
from phantomdb.tools.backup import files
from phantomdb.tools.backup.files import DataFile, damaged, file_errors

Kind = Literal["full", "changes"]
INDEX, MANIFEST = "backup.json", "manifest.json"
_PIECE = re.compile(r"(full|changes)-([0-9]{8,})")
#: What a folder without backups may contain.
_HARMLESS = {"lost+found", "backup.tmp", "index.lock", "full.lock", "changes.lock"}


@dataclass(frozen=True, slots=True)
class Moment:
    """A timestamp of the cluster, and the wall clock then, in microseconds since 1970."""

    ts: int
    time_us: int


@dataclass(frozen=True, slots=True)
class Piece:
    """The rows at `end`, or the commits after `start` up to `end`."""

    kind: Kind
    number: int
    start: Moment | None
    end: Moment
    files: tuple[DataFile, ...] = ()
    #: Groups without tables that had lost their nodes, and were not read.
    skipped: tuple[int, ...] = ()

    @property
    def name(self) -> str:
        """The name of its directory."""
        return piece_name(self.kind, self.number)

    @property
    def size_bytes(self) -> int:
        """The size of its data files."""
        return sum(file.bytes for file in self.files)


def piece_name(kind: Kind, number: int) -> str:
    """Return the name of a piece's directory."""
    return f"{kind}-{number:08}"


@dataclass(frozen=True, slots=True)
class Index:
    """The contents of `backup.json`. `id` is random, and ties pieces and holds to the folder."""

    id: str
    cluster: str
    full: tuple[int, ...] = ()
    changes: range = range(1, 1)

    def numbers(self, kind: Kind) -> tuple[int, ...] | range:
        """Return the numbers of the pieces of a kind, oldest first."""
        return self.full if kind == "full" else self.changes

    def next_number(self, kind: Kind) -> int:
        """Return the number that the next piece of a kind gets."""
        return max(self.full, default=0) + 1 if kind == "full" else self.changes.stop


class Folder:
    """A backup folder. All methods raise `PhantomError`."""

    def __init__(self, path: Path) -> None:
        self.path = path

    @classmethod
    def prepare(cls, path: Path, cluster: str) -> Self:
        """Return a cluster's folder, which is made if `path` is absent or empty."""
        folder = cls(path)
        with file_errors(path):
            path.mkdir(0o700, parents=True, exist_ok=True)
            if not folder._has_backups() and (others := set(os.listdir(path)) - _HARMLESS):  # noqa: PTH208
                message = f"{path} is not empty, and is no backup folder: it has {min(others)}"
                raise UsageError(message, hint="Name a new or empty folder.")
            with folder.locked("index"):
                if not folder._has_backups():
                    folder._write_index(Index(secrets.token_hex(4), cluster))
                    files.sync_directory(path.resolve().parent)
        folder.check_cluster(cluster)
        return folder

    def _has_backups(self) -> bool:
        names = (it.name for it in self.path.iterdir()) if self.path.is_dir() else ()
        return any(name == INDEX or _PIECE.fullmatch(name) for name in names)

    def check_cluster(self, cluster: str) -> None:
        """Refuse a cluster other than the one whose backups are here."""
        if (own := self.index().cluster) != cluster:
            message = f"{self.path} has backups of cluster {own}, but this is cluster {cluster}"
            raise Refused(message, hint="Each cluster, a restored one too, needs its own folder.")

    def index(self) -> Index:
        """Read `backup.json`."""
        with file_errors(self.path):
            if not (self.path / INDEX).exists() and not self._has_backups():
                raise no_backup(self.path)
        fields = files.read_document(self.path / INDEX)
        try:
            return Index(
                fields["id"], fields["cluster"], tuple(fields["full"]), range(*fields["changes"])
            )
        except (KeyError, TypeError) as error:
            raise damaged(self.path / INDEX, "is not the index of a backup folder") from error

    def _write_index(self, index: Index) -> None:
        changes = [index.changes.start, index.changes.stop]
        files.write_document(self.path / INDEX, asdict(index) | {"changes": changes})

    def piece(self, index: Index, kind: Kind, number: int) -> Piece:
        """Read a piece's manifest."""
        path = self.path / piece_name(kind, number) / MANIFEST
        fields = files.read_document(path)
        if [fields.get(it) for it in ("id", "kind", "number")] != [index.id, kind, number]:
            raise damaged(path, "belongs to another backup")
        start = fields["start"] and Moment(**fields["start"])
        listed = tuple(DataFile(**file) for file in fields["files"])
        return Piece(kind, number, start, Moment(**fields["end"]), listed, tuple(fields["skipped"]))

    def newest(self, index: Index, kind: Kind) -> Piece | None:
        """Read the manifest of the newest piece of a kind."""
        numbers = index.numbers(kind)
        return self.piece(index, kind, numbers[-1]) if numbers else None

    @contextmanager
    def locked(self, what: Kind | Literal["index"]) -> Iterator[None]:
        """Hold the index's lock, or be the only writer of a kind of pieces, else raise `InUse`."""
        path = self.path / f"{what}.lock"
        with file_errors(path):
            file = files.open_private(path, 0)
        with file:
            with file_errors(path):
                try:
                    fcntl.flock(file, fcntl.LOCK_EX | (0 if what == "index" else fcntl.LOCK_NB))
                except BlockingIOError:
                    command = "create" if what == "full" else "follow"
                    raise InUse(f"another `backup {command}` is writing to {self.path}") from None
            yield

    def commit(self, piece: Piece) -> None:
        """Add a piece whose data files are durable. Empty changes extend empty ones before them."""
        with self.locked("index"), file_errors(self.path):
            index = self.index()
            last = self.newest(index, "changes") if piece.start and not piece.files else None
            if last and not last.files and last.end == piece.start:
                self._write_manifest(index, replace(last, end=piece.end))
                return
            (self.path / piece.name).mkdir(0o700, exist_ok=True)
            self._write_manifest(index, piece)
            files.sync_directory(self.path)
            if piece.kind == "full":
                self._write_index(replace(index, full=(*index.full, piece.number)))
            else:
                self._write_index(
                    replace(index, changes=range(index.changes.start, piece.number + 1))
                )

    def _write_manifest(self, index: Index, piece: Piece) -> None:
        files.write_document(self.path / piece.name / MANIFEST, {"id": index.id, **asdict(piece)})

    def discard_unfinished(self, kind: Kind) -> None:
        """Delete what a failed attempt at the next piece has left. The caller holds its lock."""
        name = piece_name(kind, self.index().next_number(kind))
        shutil.rmtree(self.path / name, ignore_errors=True)

    def remove_before(self, full: int, changes: int) -> None:
        """Delete the pieces of each kind whose numbers are below these."""
        with self.locked("index"), file_errors(self.path):
            index = self.index()
            kept = range(max(changes, index.changes.start), index.changes.stop)
            index = replace(index, full=tuple(n for n in index.full if n >= full), changes=kept)
            self._write_index(index)
        with file_errors(self.path):
            for path in self.path.iterdir():
                name = _PIECE.fullmatch(path.name)
                if name and int(name[2]) < (full if name[1] == "full" else kept.start):
                    shutil.rmtree(path)


def no_backup(path: Path) -> PhantomError:
    """Return the error for a folder without a full backup."""
    return UsageError(f"{path} has no backup", hint="`phantomdb backup create` takes one.")
