"""`phantomdb restore`: makes a new node from a backup folder, or brings back a part of it."""

import json
import shlex
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import click

from phantomdb.base.errors import Refused, UsageError
from phantomdb.cli.backups.local import FOLDER, KEY_FILE, key_in, local, on_sigterm, progress, warn
from phantomdb.cli.output import TerminalOutput
from phantomdb.tools.backup import restore as restoring
from phantomdb.tools.backup.chains import Contents, Target, parse_target, shown
from phantomdb.tools.backup.folder import Folder

_TERMINATED = 143


@click.command(epilog="Example: phantomdb restore /mnt/backups --at 2030-01-31T04:00Z --data ./new")
@local
@FOLDER
@KEY_FILE
@click.option(
    "--data",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="NEW",
    help="The data directory to make. It must be absent or empty.",
)
@click.option(
    "--at",
    metavar="TIME",
    help="The time to restore to: ISO 8601, or a `ts` of the feed. Default: the latest.",
)
@click.option(
    "--into",
    metavar="DSN",
    help="A running cluster, in place of --data: HOST:PORT of SQL, or a libpq connection string.",
)
@click.option("--database", metavar="NAME", help="The database to bring back, or that of --table.")
@click.option("--table", metavar="NAME", help="The table to bring back, written as in SQL.")
@click.option("--as", "new_name", metavar="NAME", help="Its new name. Default: the old one.")
@click.option("--no-owner", is_flag=True, help="Leave out its owners and grants.")
@click.option(
    "--scratch",
    type=click.Path(path_type=Path, exists=True, file_okay=False),
    help="Where --into unpacks the whole backup for a while. Default: the current directory.",
)
def restore(
    output: TerminalOutput,
    *,
    path: str,
    key_file: Path | None,
    data: Path | None,
    at: str | None,
    as_json: bool,
    **part: Any,
) -> None:
    """Restore the backups in DIR: all into a new directory, or a part into a running cluster.

    DIR is a directory, or s3://BUCKET/PREFIX. A node that starts in NEW is a new cluster of one,
    which others can join. --into brings back one table or database, and replaces nothing.
    """
    on_sigterm(_TERMINATED)
    folder, target = Folder(path, key_in(key_file)), None if at is None else parse_target(at)
    write = partial(_write_directory, output, folder, target)
    if data is not None and all(it in (None, False) for it in part.values()):
        result = {"data": str(data)} | write(data)
    elif data is None and part["into"] and (part["database"] or part["table"]):
        if not find_spec("psycopg"):
            hint = "In a clone of PhantomDB, run: pip install '.[client]'"
            raise Refused("--into needs psycopg, from the extra phantomdb[client]", hint=hint)
        from phantomdb.cli.backups.extract import Extraction

        result = Extraction(**part).run(write)
    else:
        raise UsageError("give either --data, or --into with --table or --database")

    if as_json:
        click.echo(json.dumps(result))
        return
    output.say(f"restored {data or result['name']} as of {result['time']}, from {result['backup']}")
    if data:
        output.say(f"Start it with: phantomdb start --data {shlex.quote(str(data))}")


def _write_directory(
    output: TerminalOutput, folder: Folder, target: Target | None, data: Path
) -> dict[str, object]:
    restoring.check_empty(data)
    folder.require_key()
    choices = Contents.read(folder).choices(target)
    with progress(output, "verifying") as advance:
        chain, moment = restoring.first_whole(folder, choices, advance, warn)
    with progress(output, "restoring") as advance:
        restoring.restore(folder, chain, moment, data, advance)
    return {"backup": chain.full.name, "time": shown(moment), "ts": str(moment.ts)}
