"""`phantomdb backup`: full backups and their changes, in a folder."""

import json
import sys
from pathlib import Path

import click

from phantomdb.base.errors import Corrupted
from phantomdb.cli.backups.local import (
    FOLDER,
    KEY_FILE,
    key_in,
    local,
    on_sigterm,
    progress,
    size,
    warn,
)
from phantomdb.cli.operate.remote import Remote, remote
from phantomdb.cli.output import TerminalOutput
from phantomdb.feed import Source
from phantomdb.tools.backup import upkeep
from phantomdb.tools.backup.chains import FolderContents, format_moment
from phantomdb.tools.backup.copying import HOLD_S, JOBS, Copier
from phantomdb.tools.backup.folder import Folder, Piece

_TERMINATED = 143
_JOBS = click.option(
    "--jobs",
    type=click.IntRange(1, 16),
    default=JOBS,
    show_default=True,
    help="Key ranges to copy at once. Fewer put less load on the cluster.",
)


@click.group(epilog="Example: phantomdb backup create /mnt/backups")
def backup() -> None:
    """Back a cluster up to a folder while it serves. `phantomdb restore` reads the folder.

    DIR is a directory, or s3://BUCKET/PREFIX with the usual AWS_ variables and files.
    """


def _report(api: Remote, piece: Piece) -> None:
    time = format_moment(piece.end)
    if api.as_json:
        fields = {"kind": piece.kind, "time": time, "ts": str(piece.end.ts)}
        click.echo(json.dumps(fields | {"bytes": piece.size_bytes}))
    elif piece.kind == "full":
        click.echo(f"{piece.name}: {size(piece.size_bytes)}, as of {time}")
    else:
        click.echo(f"{size(piece.size_bytes)} of changes up to {time}")


@backup.command(epilog="Example: phantomdb backup create /mnt/backups --address db1:5434")
@remote
@FOLDER
@KEY_FILE
@_JOBS
@click.option(
    "--hold",
    "hold_s",
    type=click.IntRange(0, 30 * 86_400),
    default=HOLD_S,
    show_default=True,
    help="Seconds for which the cluster then keeps its changes for `backup follow`; 0 is none.",
)
def create(api: Remote, *, path: str, key_file: Path | None, jobs: int, hold_s: int) -> None:
    """Add a full backup to DIR: one consistent state of all shards. Needs phantom_admin."""
    on_sigterm(_TERMINATED)
    with Source(api.admin) as source, progress(api.output, "copying") as advance:
        folder = Folder.prepare(path, source.cluster_id(), key_in(key_file))
        piece = Copier(source, folder, jobs, warn).create(advance, hold_s)
    _report(api, piece)


@backup.command(epilog="Example: phantomdb backup follow /mnt/backups --address db1:5434")
@remote
@FOLDER
@KEY_FILE
@_JOBS
@click.option(
    "--every",
    "every_s",
    type=click.FloatRange(0.1, 3_600),
    default=10.0,
    show_default=True,
    help="Seconds between two copies of the changes.",
)
@click.option("--once", is_flag=True, help="Add the changes so far, and exit.")
def follow(
    api: Remote, *, path: str, key_file: Path | None, jobs: int, every_s: float, once: bool
) -> None:
    """Add the cluster's changes to DIR until stopped. Needs phantom_admin.

    It resumes where it ended, if that was less than a day ago.
    """
    on_sigterm(0)
    with Source(api.admin) as source:
        copier = Copier(source, Folder(path, key_in(key_file)), jobs, warn)
        for piece in copier.follow(None if once else every_s, warn):
            if piece.files or once or api.as_json:
                _report(api, piece)


@backup.command("list", epilog="Example: phantomdb backup list /mnt/backups")
@local
@FOLDER
@KEY_FILE
def list_(output: TerminalOutput, *, path: str, key_file: Path | None, as_json: bool) -> None:
    """List the full backups in DIR, each with the times that it can be restored to."""
    contents = FolderContents.read(Folder(path, key_in(key_file)))
    rows = [
        {
            "backup": chain.full.name,
            "from": format_moment(chain.full.end),
            "to": format_moment(chain.end),
            "bytes": chain.full.size_bytes,
            "changes_bytes": sum(piece.size_bytes for piece in chain.changes),
        }
        for chain in contents.chains()
    ]
    if as_json:
        for row in rows:
            click.echo(json.dumps(row))
    else:
        cells = [
            [size(cell) if isinstance(cell, int) else cell for cell in row.values()] for row in rows
        ]
        output.table(("backup", "restores from", "to", "size", "changes"), cells)
    _refuse_damage(output, contents.errors)


def _refuse_damage(output: TerminalOutput, errors: list[Corrupted]) -> None:
    for error in errors[:-1]:
        output.fail(error)
    if errors:
        raise errors[-1]


@backup.command(epilog="Example: phantomdb backup verify /mnt/backups")
@local
@FOLDER
@KEY_FILE
def verify(output: TerminalOutput, *, path: str, key_file: Path | None, as_json: bool) -> None:
    """Read every file in DIR, and name each that is missing, cut or changed."""
    contents = FolderContents.read(Folder(path, key_in(key_file)))
    with progress(output, "verifying") as advance:
        errors = upkeep.verify(contents, advance)
    pieces = contents.full + contents.changes
    total = sum(piece.size_bytes for piece in pieces)
    if as_json:
        problems = [error.message for error in errors]
        click.echo(json.dumps({"whole": not errors, "bytes": total, "problems": problems}))
    elif not errors:
        counts = f"{len(contents.full)} full, {len(contents.changes)} of changes"
        output.verdict(f"{path} is whole", holds=True, detail=f"{counts}, {size(total)}")
    sys.stdout.flush()
    _refuse_damage(output, errors)


@backup.command(epilog="Example: phantomdb backup prune /mnt/backups --keep 7")
@local
@FOLDER
@KEY_FILE
@click.option(
    "--keep",
    type=click.IntRange(1),
    default=2,
    show_default=True,
    help="How many of the newest full backups stay, with all changes since.",
)
@click.option("--dry-run", is_flag=True, help="Only show what would be deleted.")
def prune(
    output: TerminalOutput,
    *,
    path: str,
    key_file: Path | None,
    keep: int,
    dry_run: bool,
    as_json: bool,
) -> None:
    """Delete the old backups in DIR, after verifying the oldest one that stays."""
    with progress(output, "verifying") as advance:
        pieces = upkeep.prune(Folder(path, key_in(key_file)), keep, advance, is_dry=dry_run)
    total = sum(piece.size_bytes for piece in pieces)
    if as_json:
        click.echo(json.dumps({"pieces": [piece.name for piece in pieces], "bytes": total}))
        return
    full = [piece.name for piece in pieces if piece.kind == "full"]
    what = ", ".join([*full, f"{len(pieces) - len(full)} pieces of changes"])
    done = "would delete" if dry_run else "deleted"
    output.say(f"{done} {what}: {size(total)}" if pieces else "nothing to delete")


@backup.command(epilog="Example: phantomdb backup reindex /mnt/backups")
@local
@FOLDER
@KEY_FILE
@click.option("--cluster", metavar="ID", help="The cluster's id, if no manifest names it.")
def reindex(
    output: TerminalOutput, *, path: str, key_file: Path | None, cluster: str | None, as_json: bool
) -> None:
    """Rebuild a lost or damaged backup.json from the manifests in DIR."""
    index, errors = Folder(path, key_in(key_file)).rebuild_index(cluster)
    if as_json:
        counts = {"full": len(index.full), "changes": len(index.changes)}
        click.echo(json.dumps(counts | {"problems": [error.message for error in errors]}))
        return
    for error in errors:
        warn(error.message)
    output.say(f"indexed {len(index.full)} full backups and {len(index.changes)} pieces of changes")
