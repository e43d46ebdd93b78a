"""Writes a new data directory from a chain of backups, offline.

The result is a cluster of one with a new id, which has a copy of every group. It keeps the catalog,
the rows, the counters, the tokens, the audit log and the settings of sessions. It forgets the old
cluster's nodes, jobs, rules and holds (`omissions`). A marker file keeps nodes from starting in the
directory until it is whole.

The directory can instead be one part of a larger cluster (`control/cluster/restored.py`). The parts
are written independently, so their rows in groups 1 and 2 depend only on the backup and the time.
"""

import hashlib
import json
import secrets
import shutil
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from importlib.metadata import version
from pathlib import Path

import cbor2

from phantomdb.base.errors import Corrupted, UsageError
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.paths import exists, is_dir
from phantomdb.control.catalog import keys
from phantomdb.control.cluster.nodes import founder_count
from phantomdb.control.cluster.restored import SOURCE_BYTES, RestorePart
from phantomdb.control.sharding.placement import Placement
from phantomdb.core import claim
from phantomdb.core.changes.restorer import RESTORED, Restorer
from phantomdb.core.rows import RowWrite
from phantomdb.feed.source import COUNTER_BITS
from phantomdb.tools.backup import omissions
from phantomdb.tools.backup.chains import Chain
from phantomdb.tools.backup.folder import Folder, Moment
from phantomdb.tools.backup.storage import file_errors, open_private, sync_directory
from phantomdb.tools.backup.upkeep import Progress, find_damage

#: The relations of the system group that are restored. The last two are then rewritten.
_KEPT = (
    keys.FORMER_TABLES,
    keys.FORMER_SCHEMA_KEYS,
    keys.COUNTERS,
    keys.TOKENS,
    keys.AUDIT,
    keys.SUBSCRIPTIONS,
    keys.SUBSCRIPTION_REPORTS,
    keys.SLOTS,
    keys.SHARD_RANGES,
    keys.PLACEMENTS,
    keys.CONFIGURATION,
)
_KEPT_SETTINGS = ("parameters", "lag_bytes_max")
_MARKER = "restore-is-incomplete"
_MOUNT_POINT_FILES = {"lost+found"}


def check_empty(directory: Path) -> None:
    """Raise `UsageError` unless a directory is absent or empty."""
    with file_errors(directory):
        names = {path.name for path in directory.iterdir()} if exists(directory) else set()
    if names := names - _MOUNT_POINT_FILES:
        hint = "Delete what an interrupted restore has left." if _MARKER in names else ""
        message = f"{directory} is not empty: it has {min(names)}"
        raise UsageError(message, hint=hint or "A restore needs a new or empty directory.")


def first_whole(
    folder: Folder,
    choices: Sequence[tuple[Chain, Moment]],
    progress: Progress,
    warn: Callable[[str], None],
) -> tuple[Chain, Moment]:
    """Return the first choice whose files are all whole, or else raise `Corrupted`."""
    damage: dict[str, Corrupted] = {}
    for chain, moment in choices:
        if any(piece.name in damage for piece in chain.pieces):
            continue
        done, total = 0, sum(piece.size_bytes for piece in chain.pieces)
        for piece in chain.pieces:

            def advance(read: int, _: int, before: int = done, total: int = total) -> None:
                progress(before + read, total)

            if error := next(find_damage(folder, [piece], advance), None):
                damage[piece.name] = error
                break
            done += piece.size_bytes
        else:
            for error in damage.values():
                warn(f"{error.message}; restoring from {chain.full.name} instead")
            return chain, moment
    hint = "`phantomdb backup verify` names all damaged files. An earlier --at may not need them."
    raise Corrupted(next(iter(damage.values())).message, hint=hint)


def part_of(folder: Folder, at: Moment, number: int, count: int) -> RestorePart | None:
    """Return one part of the restore of a moment, or `None` if it is the only one."""
    source = f"{folder.index().cluster} {at.ts} {version('phantomdb')}"
    digest = hashlib.sha256(source.encode()).digest()
    return RestorePart(number, count, digest[:SOURCE_BYTES]) if count > 1 else None


def restore(
    folder: Folder,
    chain: Chain,
    at: Moment,
    directory: Path,
    progress: Progress,
    *,
    part: RestorePart | None = None,
) -> list[omissions.Omission]:
    """Write the state at a moment of a chain, and return what it lacks.

    After a `PhantomError` the directory is empty.
    """
    done, total = 0, sum(piece.size_bytes for piece in chain.pieces)
    with new_cluster(directory, part) as new:
        after = 0
        for piece in chain.pieces:
            for file in piece.files:
                for page in folder.pages(piece, file):
                    new.write(page, after, at.ts)
                    done += len(page)
                    progress(done, total)
            after = piece.end.ts
        omitted = omissions.find(new.rows)
        finish(new, after, written_at=at.ts + 1 if part else None)
    return omitted


@contextmanager
def new_cluster(directory: Path, part: RestorePart | None = None) -> Iterator[Restorer]:
    """Yield the writer of an empty directory. The block writes pages, and then calls `finish`."""
    prefix = part.name_prefix if part else RESTORED
    with (
        _new_directory(directory, prefix),
        Restorer(str(directory), secrets.token_bytes(16), (*_KEPT, *omissions.RELATIONS)) as new,
    ):
        if part:
            new.set_part(part.number, part.count, founder_count(part.count))
        yield new


def finish(
    new: Restorer,
    newest: int,
    writes: Sequence[RowWrite] = (),
    *,
    to_repair: Collection[int] = (),
    written_at: int | None = None,
) -> None:
    """Add `writes`, and finish the directory of a cluster that repairs the groups `to_repair`.

    The old cluster has issued no timestamp above `newest`. The added rows get the timestamp
    `written_at`, by default the present.
    """
    added = [write.value for write in writes if write.relation == keys.SHARD_RANGES and write.value]
    families = {
        group: first + 1
        for first, count, *_ in map(cbor2.loads, [*new.rows(keys.SHARD_RANGES), *added])
        for group in range(first + 1, first + 1 + count)
    }
    now = time.time_ns() // 1_000_000 << COUNTER_BITS
    # History begins after all that the old cluster has issued. Otherwise a feed could resume
    # from one of its marks, and keep rows that this cluster does not have.
    begin = max(now, newest + 1)
    placed = _system_rows(new, families, to_repair)
    new.finish(max(families, default=ROWS_GROUP), [*writes, *placed], written_at or begin, begin)


def _system_rows(
    new: Restorer, families: Mapping[int, int], to_repair: Collection[int]
) -> list[RowWrite]:
    """Return the rows that put every shard on its one node, and end maintenance and schedules.

    `families` has the family of each shard, since not every group has a row.
    """
    writes = omissions.removals(new.rows)
    stored = {
        placement.group: placement
        for placement in map(Placement.from_wire, map(cbor2.loads, new.rows(keys.PLACEMENTS)))
    }
    for group in stored.keys() | families.keys():
        nodes = [new.node_of(group)]
        old = stored.get(group) or Placement.founded(group, nodes, families[group])
        placed = Placement.founded(group, nodes, old.family, old.copies)
        placed = replace(placed, needs_repair=old.needs_repair or group in to_repair)
        value = cbor2.dumps(placed.to_wire()) if old.is_shard else None
        writes.append(RowWrite(keys.PLACEMENTS, [group], value, None))
    for row in new.rows(keys.CONFIGURATION):
        settings = {
            name: value for name, value in json.loads(row).items() if name in _KEPT_SETTINGS
        }
        writes.append(RowWrite(keys.CONFIGURATION, [0], json.dumps(settings).encode(), None))
    return writes


@contextmanager
def _new_directory(directory: Path, name_prefix: bytes) -> Iterator[None]:
    """Claim an empty directory, and mark it as incomplete until the block has succeeded."""
    check_empty(directory)
    marker, was_there = directory / _MARKER, exists(directory)
    with file_errors(directory):
        directory.mkdir(0o700, parents=True, exist_ok=True)
    name = name_prefix + secrets.token_bytes(16 - len(name_prefix))
    if claim(str(directory), name) != name:
        raise UsageError(f"{directory} is not empty: another process has begun to use it")
    try:
        with file_errors(directory):
            open_private(marker).close()
            sync_directory(directory)
            yield
            marker.unlink()
            sync_directory(directory)
            sync_directory(directory.resolve().parent)
    except BaseException:
        _empty(directory)
        if not was_there:
            shutil.rmtree(directory, ignore_errors=True)
        raise


def _empty(directory: Path) -> None:
    with file_errors(directory):
        for path in sorted(directory.iterdir(), key=lambda path: path.name == _MARKER):
            if not is_dir(path):
                path.unlink()
            elif path.name not in _MOUNT_POINT_FILES:
                shutil.rmtree(path)
