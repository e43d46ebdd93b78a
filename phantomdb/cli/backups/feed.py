"""`phantomdb feed`: prints the changes of tables as JSON lines."""

import os
import re
import secrets
import sys

import click

from phantomdb.base.errors import UsageError
from phantomdb.cli.backups.local import on_sigterm
from phantomdb.cli.operate.remote import Remote, remote
from phantomdb.feed import Gap, Source, Window
from phantomdb.feed.lines import Feed, lines

#: How long the hold of a feed outlives it: with a name, and without.
_NAMED_S, _UNNAMED_S = 86_400, 600


def _write(window: Window) -> None:
    sys.stdout.writelines(line + "\n" for line in lines(window))
    sys.stdout.flush()


@click.command(epilog="Example: phantomdb feed accounts orders --address db1:5434 --from now")
@remote
@click.argument("tables", metavar="TABLE...", nargs=-1, required=True)
@click.option(
    "--from",
    "start",
    metavar="T",
    help="Begin after this `mark` or `resolved` timestamp, or `now`. Default: begin with all rows.",
)
@click.option("--database", default="", help="The tables' database. Default: the first one.")
@click.option(
    "--name",
    help="Keep the changes under this hold, for a day after the feed ends instead of ten minutes.",
)
@click.option(
    "--every",
    "every_s",
    type=click.FloatRange(0.01, 60),
    default=1.0,
    show_default=True,
    help="Seconds between two reads.",
)
@click.option("--once", is_flag=True, help="Exit after the first `resolved` line.")
def feed(
    api: Remote,
    *,
    tables: tuple[str, ...],
    start: str | None,
    database: str,
    name: str | None,
    every_s: float,
    once: bool,
) -> None:
    """Print the committed changes of tables as JSON lines, until stopped. Needs phantom_admin.

    A change has `table`, `key`, `before`, `after` and `ts`. A line with `resolved` says that all
    changes up to that timestamp were printed, and has the `mark` to resume from. If changes are
    gone, or the mark is of another cluster, the feed fails.
    """
    if start is not None and not re.fullmatch(r"now|[0-9]{1,18}(@[0-9a-f]{16})?", start):
        raise UsageError(
            f"--from {start!r} is neither `now` nor the mark or timestamp of a `resolved` line"
        )
    at, _, cluster = (start or "").partition("@")
    on_sigterm(0)
    with Source(api.admin, database) as source:
        after = source.now() if at == "now" else int(at) if at else None
        hold = (name, _NAMED_S) if name else (f"feed-{secrets.token_hex(4)}", _UNNAMED_S)
        try:
            Feed(source, list(dict.fromkeys(tables)), *hold).run(
                after, None if once else every_s, _write, cluster
            )
        except Gap as gap:
            hint = "Start the feed without --from to get all rows again."
            raise Gap(gap.message, hint=hint) from gap
        except BrokenPipeError:
            # The consumer has ended. Python would complain when it flushes at exit.
            os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
