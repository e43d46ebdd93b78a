"""Verifies and prunes the pieces of a backup folder. Neither needs a cluster."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from phantomdb.base.errors import Corrupted
from phantomdb.tools.backup.chains import FolderContents
from phantomdb.tools.backup.folder import Folder, Index, Piece, no_backup

#: Receives the bytes read so far, and their total.
type Progress = Callable[[int, int], None]


def find_damage(folder: Folder, pieces: Sequence[Piece], progress: Progress) -> Iterator[Corrupted]:
    """Read all data files of some pieces, and yield an error for each that is not whole."""
    done, total = 0, sum(piece.size_bytes for piece in pieces)
    for piece in pieces:
        for file in piece.files:
            try:
                for page in folder.pages(piece, file):
                    done += len(page)
                    progress(done, total)
            except Corrupted as error:
                yield error


def verify(contents: FolderContents, progress: Progress) -> list[Corrupted]:
    """Return an error for each file of a folder that is missing, cut or changed."""
    pieces = contents.full + contents.changes
    return [*contents.errors, *find_damage(contents.folder, pieces, progress)]


def prune(folder: Folder, keep: int, progress: Progress, *, is_dry: bool = False) -> list[Piece]:
    """Delete all but the newest `keep` full backups and their changes; return what is deleted.

    The oldest backup that stays takes the place of the deleted ones: if it is whole, no later time
    needs them. So only that one is read. If it is damaged, raises `Corrupted` and deletes nothing.
    """
    index = folder.index()
    if not index.full:
        raise no_backup(folder.path)
    base = folder.piece(index, "full", index.full[-keep:][0])
    changes = list(_changes_begun_by(folder, index, base.end.ts))
    # A piece that begins before the oldest kept backup supersedes all earlier ones, damaged or not.
    first = max(
        (change.number + (change.end.ts <= base.end.ts) for change in changes),
        default=index.changes.start,
    )
    if first > index.changes.start or keep < len(index.full):
        for error in find_damage(folder, [base], progress):
            raise Corrupted(error.message, hint="Nothing was deleted. Take a new backup first.")

    older = folder.pieces(replace(index, full=index.full[:-keep]), "full").values()
    if not is_dry:
        folder.remove_before(base.number, first)
    return [piece for piece in older if isinstance(piece, Piece)] + [
        change for change in changes if change.number < first
    ]


def _changes_begun_by(folder: Folder, index: Index, ts: int) -> Iterator[Piece]:
    """Yield the oldest intact manifests of changes, until one begins after `ts`."""
    step = folder.storage.readers
    for at in range(0, len(index.changes), step):
        batch = replace(index, changes=index.changes[at : at + step])
        for piece in folder.pieces(batch, "changes").values():
            if isinstance(piece, Piece):
                if piece.start and piece.start.ts > ts:
                    return
                yield piece
