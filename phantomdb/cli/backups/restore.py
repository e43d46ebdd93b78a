"""`phantomdb restore`: makes a new node from a backup folder."""

import json
import shlex
from pathlib import Path

import click

from phantomdb.cli.backups.local import FOLDER, KEY_FILE, key_in, local, on_sigterm, progress, warn
from phantomdb.cli.output import TerminalOutput
from phantomdb.tools.backup import restore as restoring
from phantomdb.tools.backup.chains import Contents, parse_target, shown
from phantomdb.tools.backup.folder import Folder

_TERMINATED = 143


@click.command(epilog="Example: phantomdb restore /mnt/backups --at 2030-01-31T04:00Z --data ./new")
@local
@FOLDER
@KEY_FILE
@click.option(
    "--data",
    type=click.Path(path_type=Path, file_okay=False),
    required=True,
    metavar="NEW",
    help="The data directory to make. It must be absent or empty.",
)
@click.option(
    "--at",
    metavar="TIME",
    help="The time to restore to: ISO 8601, or a `ts` of the feed. Default: the latest.",
)
def restore(
    output: TerminalOutput,
    *,
    path: str,
    key_file: Path | None,
    data: Path,
    at: str | None,
    as_json: bool,
) -> None:
    """Make a data directory from the backups in DIR, without any cluster.

    DIR is a directory, or s3://BUCKET/PREFIX. A node that starts in NEW is a new cluster of one,
    which others can join.
    """
    on_sigterm(_TERMINATED)
    folder, target = Folder(path, key_in(key_file)), None if at is None else parse_target(at)
    restoring.check_empty(data)
    folder.require_key()
    choices = Contents.read(folder).choices(target)
    with progress(output, "verifying") as advance:
        chain, moment = restoring.first_whole(folder, choices, advance, warn)
    with progress(output, "restoring") as advance:
        restoring.restore(folder, chain, moment, data, advance)
    if as_json:
        fields = {"data": str(data), "backup": chain.full.name, "time": shown(moment)}
        click.echo(json.dumps(fields | {"ts": str(moment.ts)}))
    else:
        output.say(f"restored {data} as of {shown(moment)}, from {chain.full.name}")
        output.say(f"Start it with: phantomdb start --data {shlex.quote(str(data))}")
