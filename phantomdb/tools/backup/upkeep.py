"""Verifies and prunes the pieces of a backup folder. Neither needs a cluster."""

from collections.abc import Callable, Iterator, Sequence

from phantomdb.base.errors import Corrupted
from phantomdb.tools.backup.chains import Contents
from phantomdb.tools.backup.folder import Folder, Piece

#: Receives the bytes read so far, and their total.
Progress = Callable[[int, int], None]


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


def verify(contents: Contents, progress: Progress) -> list[Corrupted]:
    """Return an error for each file of a folder that is missing, cut or changed."""
    pieces = contents.full + contents.changes
    return [*contents.errors, *find_damage(contents.folder, pieces, progress)]


def prune(folder: Folder, keep: int, progress: Progress, *, is_dry: bool = False) -> list[Piece]:
    """Delete all but the newest `keep` full backups and their changes; return what is deleted.

    Raises `Corrupted`, and deletes nothing, unless all that stays is whole.
    """
    index = folder.index()
    contents = Contents.read(folder)
    full = [folder.piece(index, "full", number) for number in index.full[-keep:]]
    old = [
        it for it in contents.changes if it.number in index.changes and it.end.ts <= full[0].end.ts
    ]
    first = old[-1].number + 1 if old else index.changes.start
    # A piece that begins before the oldest kept backup supersedes all earlier ones, damaged or not.
    reaching = [it.number for it in contents.changes if it.start and it.start.ts <= full[0].end.ts]
    first = max([first, *(number for number in reaching if number in index.changes)])
    whole = {it.number: it for it in contents.changes}
    changes = [
        whole.get(number) or folder.piece(index, "changes", number)
        for number in range(first, index.changes.stop)
    ]
    if first > index.changes.start or len(full) < len(index.full):
        for error in find_damage(folder, full + changes, progress):
            raise Corrupted(error.message, hint="Nothing was deleted. Take a new backup first.")
    if not is_dry:
        folder.remove_before(full[0].number, first)
    return [it for it in contents.full if it.number < full[0].number] + [
        it for it in contents.changes if it.number < first
    ]
