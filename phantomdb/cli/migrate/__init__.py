"""`phantomdb migrate`: its commands and options. They load without psycopg, which is optional."""

from importlib.util import find_spec
from pathlib import Path

import click

from phantomdb.base.errors import Refused, UsageError
from phantomdb.cli.backups.local import local, on_sigterm
from phantomdb.cli.output import TerminalOutput
lazy from phantomdb.cli.migrate.invocation import Invocation

_TERMINATED = 143
_SOURCE = click.argument("source", envvar="PHANTOMDB_SOURCE")
_DSN = click.option(
    "--dsn",
    default="127.0.0.1:5432",
    show_default=True,
    show_envvar=True,
    help="The cluster, as a superuser: HOST:PORT,HOST:PORT, or a libpq connection string or URL.",
)
_DATABASE = click.option(
    "--database",
    metavar="NAME",
    help="The database in the cluster. The default is that of --dsn, or the source's name if that"
    " is postgres.",
)
_TIMEOUT = click.option(
    "--timeout",
    "timeout_s",
    type=click.FloatRange(min=0),
    default=300,
    show_default=True,
    metavar="SECONDS",
    help="How long to wait for the last commit.",
)
_SCHEMA_FILE = click.option(
    "--schema-file",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="An edited output of pg_dump --schema-only, to use in place of the source's schema.",
)
_SKIP_TABLE = click.option(
    "--skip-table",
    "skipped_tables",
    multiple=True,
    metavar="NAME",
    help="Neither copy nor compare the rows of a table and its partitions. May be repeated.",
)
_SKIP_LARGE_OBJECTS = click.option(
    "--skip-large-objects",
    "skips_large_objects",
    is_flag=True,
    help="Move the database without its large objects.",
)
_SET_IDENTITY = click.option(
    "--set-replica-identity",
    "sets_identity",
    is_flag=True,
    help="Let start give the source's keyless tables REPLICA IDENTITY FULL, until the move ends.",
)


class _Command(click.Command):
    """Leaves extra arguments to `_run`. Click would print them, and they may have a password."""

    allow_extra_args = True


class _Group(click.Group):
    command_class = _Command

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Refuse an unknown command without printing it, since it may be the source's URL."""
        if args[0] not in self.commands and not ctx.resilient_parsing:
            ctx.fail(f"The command must be one of: {', '.join(self.commands)}.")
        return super().resolve_command(ctx, args)


@click.group(cls=_Group, epilog="Example: phantomdb migrate check postgresql://old/shop")
def migrate() -> None:
    """Move a database from a running PostgreSQL 15 to 18: check, start, status, then finish.

    SOURCE is a libpq connection string or URL, or the variable PHANTOMDB_SOURCE. The PATH needs
    a pg_dump of the source's version. An interrupted command can be run again.

    Exit codes: 0 done; 1 check found a refusal, or status a stream that does not advance; 2 usage;
    3 refused or failed.
    """


@migrate.command(epilog="Example: phantomdb migrate check postgresql://old/shop")
@_SOURCE
@_SCHEMA_FILE
@_SKIP_TABLE
@_SKIP_LARGE_OBJECTS
@_SET_IDENTITY
@local
def check(output: TerminalOutput, **options: object) -> None:
    """List what would be refused or behave differently.

    Only reads the source, and needs no cluster: the schema is tried on a temporary node.
    """
    _run("check", output, options)


@migrate.command(epilog="Example: phantomdb migrate start postgresql://old/shop --dsn n1,n2,n3")
@_SOURCE
@_DSN
@_DATABASE
@_SCHEMA_FILE
@_SKIP_TABLE
@_SKIP_LARGE_OBJECTS
@_SET_IDENTITY
@click.option(
    "--schema-only",
    is_flag=True,
    help="Stop before the rows, so that you can distribute tables. Then run start again.",
)
@click.option("--no-wait", is_flag=True, help="Return as soon as the cluster copies the rows.")
@click.option(
    "--source-for-nodes",
    metavar="DSN",
    help="The source as the nodes reach it, if its address or certificate files differ there.",
)
@local
def start(output: TerminalOutput, **options: object) -> None:
    """Copy the roles, the schema and the rows, and have the cluster follow the source."""
    _run("start", output, options)


@migrate.command(epilog="Example: phantomdb migrate status postgresql://old/shop --dsn n1,n2,n3")
@_SOURCE
@_DSN
@_DATABASE
@local
def status(output: TerminalOutput, **options: object) -> None:
    """Show the progress of the copy, the lag, and the log that the source retains."""
    _run("status", output, options)


@migrate.command(epilog="Example: phantomdb migrate finish postgresql://old/shop --dsn n1,n2,n3")
@_SOURCE
@_DSN
@_DATABASE
@_TIMEOUT
@click.option(
    "--accept-schema-changes",
    "accepts_changes",
    is_flag=True,
    help="Confirm that you have repeated the source's schema changes in the cluster.",
)
@click.option(
    "--keep-way-back",
    "keeps_way_back",
    is_flag=True,
    help="Have the source follow the cluster from now on, until back or abandon.",
)
@click.option(
    "--cluster-for-source",
    metavar="DSN",
    help="The cluster as the source reaches it, if its addresses or certificates differ there.",
)
@local
def finish(output: TerminalOutput, **options: object) -> None:
    """Verify the copy, and end the move. Stop the application's writes first.

    Waits for the last commit, copies sequences, refreshes materialised views, checks foreign keys,
    compares every table, and drops the slot. If it refuses, the cluster keeps following.
    """
    _run("finish", output, options)


@migrate.command(epilog="Example: phantomdb migrate back postgresql://old/shop --dsn n1,n2,n3")
@_SOURCE
@_DSN
@_DATABASE
@_TIMEOUT
@local
def back(output: TerminalOutput, **options: object) -> None:
    """Return to the source after finish --keep-way-back. Stop the application's writes first.

    Waits for the cluster's last commit, copies sequences, refreshes materialised views, compares
    every table, and drops the slot. If it refuses, the source keeps following.
    """
    _run("back", output, options)


@migrate.command(epilog="Example: phantomdb migrate abandon postgresql://old/shop --dsn n1,n2,n3")
@_SOURCE
@_DSN
@_DATABASE
@click.option("--source-is-lost", is_flag=True, help="Do not connect to the source.")
@local
def abandon(output: TerminalOutput, **options: object) -> None:
    """Give up a move or its way back: drop the stream. Both databases stay."""
    _run("abandon", output, options)


def _run(command: str, output: TerminalOutput, options: dict[str, object]) -> None:
    if click.get_current_context().args:
        raise UsageError("there are too many arguments", hint="Put a connection string in quotes.")
    if not find_spec("psycopg"):
        raise Refused(
            "migrate needs psycopg, from the extra phantomdb[client]",
            hint="In a clone of PhantomDB, run: pip install '.[client]'",
        )
    on_sigterm(_TERMINATED)
    Invocation(output, **options).run(command)  # type: ignore[arg-type]  # click has checked them.
