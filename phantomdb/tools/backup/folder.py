"""A backup folder, in a directory or in a bucket.

    backup.json               the cluster, and the numbers of the pieces
    full-N/, changes-N/       a piece: manifest.json, and the data files that it lists
    *.lock                    the locks of the running commands

A piece exists once `backup.json` names it, and is durable by then. So a crash or a full disk leaves
the earlier pieces whole, and any missing file is noticed. Readers take no lock.
"""

import hmac
import re
import secrets
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict, dataclass, replace
from importlib.util import find_spec
from pathlib import Path
from typing import Literal, Self

import msgspec

from phantomdb.base.errors import Corrupted, InUse, PhantomError, Refused, UsageError
from phantomdb.tools.backup import files
from phantomdb.tools.backup.encryption import Key
from phantomdb.tools.backup.files import DataFile, DataWriter, damaged
from phantomdb.tools.backup.storage import Directory, LockHeld, MissingFile, Storage
lazy from phantomdb.tools.backup.s3 import Bucket

type PieceKind = Literal["full", "changes"]
INDEX, MANIFEST = "backup.json", "manifest.json"
_PIECE = re.compile(r"(full|changes)-([0-9]{8,})")
#: The files that a folder without backups may contain.
_HARMLESS = {"lost+found", "backup.tmp", "index.lock", "full.lock", "changes.lock"}


@dataclass(frozen=True, slots=True)
class Moment:
    """A timestamp of the cluster, and the wall clock then, in microseconds since 1970."""

    ts: int
    time_us: int


@dataclass(frozen=True, slots=True)
class Piece:
    """The rows at `end`, or the commits after `start` up to `end`."""

    kind: PieceKind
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


def piece_name(kind: PieceKind, number: int) -> str:
    """Return the name of a piece's directory."""
    return f"{kind}-{number:08}"


@dataclass(frozen=True, slots=True)
class Index:
    """The contents of `backup.json`. `id` is random, and ties pieces and holds to the folder."""

    id: str
    cluster: str
    full: tuple[int, ...] = ()
    changes: range = range(1, 1)
    #: The id of the key, if the folder is encrypted.
    key: str | None = None

    @property
    def identity(self) -> dict[str, str]:
        """The fields that each manifest repeats, so that the index can be rebuilt."""
        return {"id": self.id, "cluster": self.cluster} | ({"key": self.key} if self.key else {})

    def numbers(self, kind: PieceKind) -> tuple[int, ...] | range:
        """Return the numbers of the pieces of a kind, oldest first."""
        return self.full if kind == "full" else self.changes

    def next_number(self, kind: PieceKind) -> int:
        """Return the number that the next piece of a kind gets."""
        return max(self.full, default=0) + 1 if kind == "full" else self.changes.stop


class _StoredIndex(msgspec.Struct):
    id: str
    cluster: str
    full: tuple[int, ...]
    #: The first number, and the one after the last.
    changes: tuple[int, int]
    key: str | None = None


class Folder:
    """A backup folder at a path or an `s3://` URL. All methods raise `PhantomError`.

    Without its `key`, an encrypted folder can only be listed, verified and pruned.
    """

    def __init__(self, path: Path | str, key: Key | None = None) -> None:
        self.storage = _storage(str(path))
        self.path = self.storage.path()
        self._key = key

    @classmethod
    def prepare(cls, path: Path | str, cluster: str, key: Key | None = None) -> Self:
        """Return a cluster's folder, which is made if `path` is absent or empty."""
        folder = cls(path, key)
        folder.storage.prepare()
        if not _has_backups(names := folder.storage.names()):
            if others := names - _HARMLESS:
                message = f"{folder.path} is not empty, and is no backup folder: it has "
                raise UsageError(message + min(others), hint="Name a new or empty folder.")
            with folder.locked("index"):
                if not _has_backups(folder.storage.names()):
                    key_id = key.id if key else None
                    folder._write_index(Index(secrets.token_hex(4), cluster, key=key_id))
        folder.check_cluster(cluster)
        return folder

    def check_cluster(self, cluster: str) -> None:
        """Refuse a cluster other than the one whose backups are here."""
        own = self.index().cluster
        if not own:
            hint = (
                f"If they are this cluster's, run `phantomdb backup reindex --cluster {cluster}`."
            )
            raise Refused(f"{self.path} has backups of an unknown cluster", hint=hint)
        if own != cluster:
            message = f"{self.path} has backups of cluster {own}, but this is cluster {cluster}"
            raise Refused(message, hint="Each cluster, a restored one too, needs its own folder.")

    def require_key(self) -> None:
        """Refuse an encrypted folder whose key was not given."""
        if self.index().key and not self._key:
            raise UsageError(f"{self.path} is encrypted", hint="Pass its key with --key-file.")

    def index(self) -> Index:
        """Read `backup.json`."""
        try:
            index = self._read_index()
        except Corrupted as error:
            if isinstance(error, MissingFile) and not _has_backups(self.storage.names()):
                raise no_backup(self.path) from None
            raise Corrupted(error.message, hint="`phantomdb backup reindex` rebuilds it.") from None
        self._check_key(index)
        return index

    def _check_key(self, index: Index) -> None:
        if self._key and not index.key:
            hint = "Leave out --key-file, or begin a new folder with it."
            raise UsageError(f"{self.path} is not encrypted", hint=hint)
        if self._key and self._key.id != index.key:
            raise UsageError(f"{self.path} is encrypted with another key than that of --key-file")

    def _read_index(self) -> Index:
        fields = files.read_document(self.storage, INDEX)
        try:
            stored = msgspec.convert(fields, _StoredIndex)
        except msgspec.ValidationError as error:
            path = self.storage.path(INDEX)
            raise damaged(path, "is not the index of a backup folder") from error
        return Index(stored.id, stored.cluster, stored.full, range(*stored.changes), stored.key)

    def _write_index(self, index: Index) -> None:
        numbers = {"full": index.full, "changes": [index.changes.start, index.changes.stop]}
        files.write_document(self.storage, INDEX, {**index.identity, **numbers})

    def rebuild_index(self, cluster: str | None = None) -> tuple[Index, list[Corrupted]]:
        """Write `backup.json` anew from the manifests. Returns it, and the manifests' errors.

        Manifests of older releases do not name their cluster; `cluster` then does.
        """
        if not _has_backups(self.storage.names()):
            raise no_backup(self.path)
        with self.locked("index"):
            names = sorted(filter(_PIECE.fullmatch, self.storage.names()))
            index = self._identify(names)
            self._check_key(index)
            if cluster and index.cluster not in ("", cluster):
                raise Refused(f"{self.path} has backups of cluster {index.cluster}, not {cluster}")
            found = self._read_all(lambda name: self.piece(index, *_parse(name)), names)
            pieces = [piece for piece in found if isinstance(piece, Piece)]
            full = sorted(piece.number for piece in pieces if piece.kind == "full")
            changes = [piece.number for piece in pieces if piece.kind == "changes"]
            if not full:
                raise Corrupted(f"{self.path} has no full backup with an intact manifest")
            index = replace(
                index,
                cluster=index.cluster or cluster or "",
                full=tuple(full),
                changes=range(min(changes, default=1), max(changes, default=0) + 1),
            )
            self._write_index(index)
        return index, [error for error in found if isinstance(error, Corrupted)]

    def _identify(self, pieces: list[str]) -> Index:
        """Return the index if it is whole, else an empty one with most manifests' identity."""
        with suppress(Corrupted):
            return self._read_index()
        names = (f"{name}/{MANIFEST}" for name in pieces)
        found = self._read_all(lambda name: files.read_document(self.storage, name), names)
        whole = [manifest for manifest in found if isinstance(manifest, dict) and "id" in manifest]
        if not whole:
            raise Corrupted(f"{self.path} has no intact manifest")
        [(folder_id, _)] = Counter(manifest["id"] for manifest in whole).most_common(1)
        own = [manifest for manifest in whole if manifest["id"] == folder_id]
        return Index(
            folder_id, max(manifest.get("cluster", "") for manifest in own), key=own[0].get("key")
        )

    def piece(self, index: Index, kind: PieceKind, number: int) -> Piece:
        """Read a piece's manifest."""
        name = f"{piece_name(kind, number)}/{MANIFEST}"
        fields = files.read_document(self.storage, name)
        signature = str(fields.pop("hmac", "")).encode()
        if [fields.get(field) for field in ("id", "kind", "number")] != [index.id, kind, number]:
            raise damaged(self.storage.path(name), "belongs to another backup")
        if self._key and not hmac.compare_digest(
            signature, self._key.sign(files.encode(fields)).encode()
        ):
            raise damaged(self.storage.path(name), "is changed: it is not signed with the key")
        try:
            return msgspec.convert(fields, Piece)
        except msgspec.ValidationError as error:
            raise damaged(self.storage.path(name), f"is not a manifest: {error}") from error

    def pieces(self, index: Index, kind: PieceKind) -> dict[int, Piece | Corrupted]:
        """Read the manifests of all pieces of a kind, oldest first."""
        numbers = index.numbers(kind)
        found = self._read_all(lambda number: self.piece(index, kind, number), numbers)
        return dict(zip(numbers, found, strict=True))

    def _read_all[T](self, read: Callable[..., T], items: Iterable[object]) -> list[T | Corrupted]:
        def attempt(item: object) -> T | Corrupted:
            try:
                return read(item)
            except Corrupted as error:
                return error

        with ThreadPoolExecutor(self.storage.readers) as pool:
            return list(pool.map(attempt, items))

    def newest(
        self, index: Index, kind: PieceKind, warn: Callable[[str], None] = lambda _: None
    ) -> Piece | None:
        """Return the newest piece of a kind whose manifest is whole."""
        for number in reversed(index.numbers(kind)):
            try:
                return self.piece(index, kind, number)
            except Corrupted as error:
                warn(f"{error.message}; continuing without it")
        return None

    def writer(self, piece: Piece, number: int) -> DataWriter:
        """Begin the data files of one part of a piece."""
        return DataWriter(self.storage, f"{piece.name}/{number:05}", self._key)

    def pages(self, piece: Piece, file: DataFile) -> Iterator[bytes]:
        """Yield a data file's pages. Raises `Corrupted`, at the latest after the last page."""
        return files.read_pages(self.storage, f"{piece.name}/{file.name}", file, self._key)

    @contextmanager
    def locked(self, what: PieceKind | Literal["index"]) -> Iterator[None]:
        """Hold the index's lock, or be the only writer of a kind of pieces, else raise `InUse`."""
        with ExitStack() as stack:
            try:
                stack.enter_context(self.storage.locked(f"{what}.lock", wait=what == "index"))
            except LockHeld:
                command = "create" if what == "full" else "follow"
                raise InUse(f"another `backup {command}` is writing to {self.path}") from None
            yield

    def commit(self, piece: Piece) -> None:
        """Add a piece whose data files are durable. Empty changes extend empty ones before them."""
        with self.locked("index"):
            index = self.index()
            last = self.newest(index, "changes") if piece.start and not piece.files else None
            is_adjacent = last and (last.number + 1, last.end) == (piece.number, piece.start)
            if last and is_adjacent and not last.files:
                self._write_manifest(index, replace(last, end=piece.end))
                return
            self._write_manifest(index, piece)
            if piece.kind == "full":
                self._write_index(replace(index, full=(*index.full, piece.number)))
            else:
                self._write_index(
                    replace(index, changes=range(index.changes.start, piece.number + 1))
                )

    def _write_manifest(self, index: Index, piece: Piece) -> None:
        fields = index.identity | asdict(piece)
        if self._key:
            fields["hmac"] = self._key.sign(files.encode(fields))
        files.write_document(self.storage, f"{piece.name}/{MANIFEST}", fields)

    def discard_unfinished(self, kind: PieceKind) -> int:
        """Delete what a failed attempt at the next piece has left, and return that piece's number.

        The caller holds the lock of `kind`.
        """
        number = self.index().next_number(kind)
        self.storage.remove([piece_name(kind, number)])
        return number

    def remove_before(self, full: int, changes: int) -> None:
        """Delete the pieces of each kind whose numbers are below these."""
        with self.locked("index"):
            index = self.index()
            kept = range(max(changes, index.changes.start), index.changes.stop)
            index = replace(index, full=tuple(n for n in index.full if n >= full), changes=kept)
            self._write_index(index)
        pieces = [_parse(name) for name in self.storage.names() if _PIECE.fullmatch(name)]
        first = {"full": full, "changes": kept.start}
        self.storage.remove({piece_name(kind, n) for kind, n in pieces if n < first[kind]})


def _storage(location: str) -> Storage:
    scheme = re.match(r"([a-zA-Z][a-zA-Z0-9+.-]*)://", location)
    if not scheme:
        return Directory(Path(location))
    if scheme[1].lower() != "s3":
        hint = "Name a directory, or s3://BUCKET/PREFIX."
        raise UsageError(f"backups cannot be stored at {scheme[0]}", hint=hint)
    if not find_spec("boto3"):
        hint = "In a clone of PhantomDB, run: pip install '.[s3]'"
        raise Refused("backups in S3 need boto3, the extra phantomdb[s3]", hint=hint)
    return Bucket(location)


def _has_backups(names: set[str]) -> bool:
    return any(name == INDEX or _PIECE.fullmatch(name) for name in names)


def _parse(name: str) -> tuple[PieceKind, int]:
    kind, _, number = name.partition("-")
    return "full" if kind == "full" else "changes", int(number)


def no_backup(path: str) -> PhantomError:
    """Return the error for a folder without a full backup."""
    return UsageError(f"{path} has no backup", hint="`phantomdb backup create` takes one.")
