"""`phantomdb report`: one archive for a bug report."""

import json
import os
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZipFile

import click

from phantomdb.cli.operate.remote import Remote, remote
from phantomdb.tools.backup.storage import file_errors, open_private
from phantomdb.tools.report import collect


@click.command(epilog="Example: phantomdb report report.zip --address db1:5434")
@click.argument(
    "file", type=click.Path(path_type=Path, dir_okay=False), default="phantomdb-report.zip"
)
@remote
def report(api: Remote, *, file: Path) -> None:
    """Write a ZIP archive for a bug report, without rows, literals or secrets.

    FILE must be new, and is phantomdb-report.zip by default. Needs phantom_monitor.
    """
    found = collect(api.admin)
    with file_errors(file):
        opened = open_private(file, os.O_EXCL)
        try:
            with opened, ZipFile(opened, "w", ZIP_DEFLATED) as archive:
                for name, text in found.files.items():
                    archive.writestr(name, text)
        except BaseException:
            file.unlink()
            raise
    if api.as_json:
        click.echo(json.dumps({"file": str(file), "missing": found.missing}))
        return
    for name, why in found.missing.items():
        api.output.say(f"left out {name}: {why}")
    api.output.say(f"wrote {len(found.files)} files to {file}")
