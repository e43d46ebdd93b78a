"""`phantomdb restore`: makes a new node from a backup folder, or brings back a part of it."""

import json
import re
import shlex
from dataclasses import asdict
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import click

from phantomdb.base.errors import Refused, UsageError
from phantomdb.base.settings import NODES_MAX
from phantomdb.cli.backups.local import FOLDER, KEY_FILE, key_in, local, on_sigterm, progress, warn
from phantomdb.cli.output import TerminalOutput
from phantomdb.tools.backup import restore as restoring
from phantomdb.tools.backup.chains import FolderContents, RestoreTarget, format_moment, parse_target
from phantomdb.tools.backup.folder import Folder
lazy from phantomdb.cli.backups.extract import Extraction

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
    "--part",
    metavar="K/N",
    help="Write only the share of node K of N to --data. Run it on each, with the same --at.",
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
    part: str | None,
    at: str | None,
    as_json: bool,
    **extraction: Any,
) -> None:
    """Restore the backups in DIR: all into new directories, or one object into a running cluster.

    DIR is a directory, or s3://BUCKET/PREFIX. A node that starts in NEW is a new cluster of one,
    which others can join. With --part, N nodes form the new cluster together.
    --into brings back one table or database, and replaces nothing.
    """
    on_sigterm(_TERMINATED)
    if part is not None and data is None:
        raise UsageError("--part needs --data")
    number, count = (1, 1) if part is None else _parse_part(part)
    folder, target = Folder(path, key_in(key_file)), None if at is None else parse_target(at)
    write = partial(_write_directory, output, folder, target, (number, count))
    if data is not None and all(value in (None, False) for value in extraction.values()):
        result: dict[str, Any] = {"data": str(data)} | write(data)
    elif data is None and extraction["into"] and (extraction["database"] or extraction["table"]):
        if not find_spec("psycopg"):
            hint = "In a clone of PhantomDB, run: pip install '.[client]'"
            raise Refused("--into needs psycopg, from the extra phantomdb[client]", hint=hint)
        result = Extraction(**extraction).run(write)
        # The running cluster keeps its own slots and the like. `warnings` has the object's losses.
        del result["not_restored"]
    else:
        raise UsageError("give either --data, or --into with --table or --database")

    if as_json:
        click.echo(json.dumps(result))
        return
    output.say(f"restored {data or result['name']} as of {result['time']}, from {result['backup']}")
    if omitted := result.get("not_restored"):
        output.say("Not restored:")
        output.table(
            ["kind", "name", "consequence"], [[*omission.values()] for omission in omitted]
        )
    if data:
        start = f"phantomdb start --data {shlex.quote(str(data))}"
        if count > 1:
            output.say(f"This is part {part}. Restore the others with: --at {result['ts']}")
            start += " --join " + ",".join(f"NODE{number + 1}:PORT" for number in range(count))
        output.say(f"Start it with: {start}")


def _parse_part(text: str) -> tuple[int, int]:
    found = re.fullmatch(r"([0-9]{1,4})/([0-9]{1,4})", text)
    if not (found and 1 <= int(found[1]) <= int(found[2]) <= NODES_MAX):
        hint = f"The second of five nodes is 2/5. A cluster has at most {NODES_MAX}."
        raise UsageError(f"--part must be K/N, with K from 1 to N, not {text!r}", hint=hint)
    return int(found[1]), int(found[2])


def _write_directory(
    output: TerminalOutput,
    folder: Folder,
    target: RestoreTarget | None,
    share: tuple[int, int],
    data: Path,
) -> dict[str, Any]:
    restoring.check_empty(data)
    folder.require_key()
    choices = FolderContents.read(folder).choices(target)
    with progress(output, "verifying") as advance:
        chain, moment = restoring.first_whole(folder, choices, advance, warn)
    with progress(output, "restoring") as advance:
        part = restoring.part_of(folder, moment, *share)
        omitted = restoring.restore(folder, chain, moment, data, advance, part=part)
    source = {"backup": chain.full.name, "time": format_moment(moment), "ts": str(moment.ts)}
    return source | {"not_restored": [asdict(omission) for omission in omitted]}
