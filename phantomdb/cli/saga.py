"""`phantomdb saga`: the worker, and the operator's commands.

Exit codes: 0 done; 1 no such saga; 2 usage, or a module that does not import; 3 refused, or no
connection; 4 the outcome is unknown; 130 interrupted.
"""

import functools
import json
import logging
import math
import os
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from importlib.util import find_spec
from typing import get_args

import click
import trio
lazy import psycopg

from phantomdb.base.errors import PhantomError, Refused, UnknownOutcome, UsageError
from phantomdb.base.world import Address
from phantomdb.cli.output import TerminalOutput
from phantomdb.sagas import loading
from phantomdb.sagas.errors import NoSuchSaga
from phantomdb.sagas.machine import SagaState
from phantomdb.server.node.world import RealWorld
lazy from phantomdb.client.transactions import Client
lazy from phantomdb.sagas import operations, schema
lazy from phantomdb.sagas.metrics import QUERY, Exporter
lazy from phantomdb.sagas.operations import Decision, apply_decision, list_sagas
lazy from phantomdb.sagas.worker import SPARE_CONNECTIONS, Worker

#: Rows of `list` unless --limit or --json is given.
LIST_ROWS = 50
#: Characters of a value in a table; --json has all of it.
CELL_CHARACTERS = 200
#: The limit for the query of one scrape, in seconds.
SCRAPE_S = 30.0

_EXIT_CODES = ((NoSuchSaga, 1), (UsageError, 2), (UnknownOutcome, 4))
_REFUSED, _INTERRUPTED = 3, 130
_DSN = click.option(
    "--dsn",
    default="127.0.0.1:5432",
    show_default=True,
    show_envvar=True,
    help="The cluster: HOST:PORT,HOST:PORT, or a libpq connection string or URL.",
)
_JSON = click.option("--json", "as_json", is_flag=True, help="Print one JSON object per line.")
_SAGA = click.argument("id_or_key", metavar="SAGA")

_log = logging.getLogger("phantomdb.sagas")


@click.group(epilog="Example: phantomdb saga list --state stuck")
def saga() -> None:
    """Run sagas, inspect them, and resolve those that are stuck.

    SAGA is a saga's id, or the key that it was started with.

    Exit codes: 0 done; 1 no such saga; 2 usage, or a module that does not import; 3 refused, or no
    connection; 4 the outcome is unknown.
    """


@saga.command(epilog="Example: phantomdb saga work shop.orders --dsn n1:5432,n2:5432,n3:5432")
@click.argument("module")
@_DSN
@click.option(
    "--lease",
    type=click.FloatRange(0.1, 86_400),
    default=30,
    show_default=True,
    metavar="SECONDS",
    help="How long the sagas of a dead or frozen worker wait before others take them.",
)
@click.option(
    "--concurrency",
    type=click.IntRange(1, 1_000),
    default=32,
    show_default=True,
    help="Sagas that run at once; each uses a thread and a connection.",
)
@click.option(
    "--grace",
    type=click.FloatRange(0, 86_400),
    default=10,
    show_default=True,
    metavar="SECONDS",
    help="How long running steps may take to finish after SIGTERM.",
)
def work(*, module: str, dsn: str, lease: float, concurrency: int, grace: float) -> None:
    """Run every saga that MODULE defines, until SIGTERM or Ctrl-C.

    MODULE is a module's name or the path of a .py file. Start as many workers as you like.
    """
    if math.isnan(lease + grace):  # A range of click lets it pass.
        raise click.UsageError("--lease and --grace must be numbers")
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: _exit_now())  # Nothing is claimed yet.
    with _errors():
        # This imports the worker, before the application's folder can hide modules that it needs.
        pool_size = concurrency + SPARE_CONNECTIONS
        sagas = loading.load(module)
        # This does nothing if the module has configured logging itself.
        logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
        logging.getLogger("psycopg.pool").setLevel(logging.WARNING)
        with _connect(dsn, pool_size=pool_size) as client:
            worker = Worker(client.pool, sagas, lease_s=lease, concurrency=concurrency)
            names = ", ".join(f"{saga.name} version {saga.version}" for saga in sagas)
            _log.info("worker %s is running %s", worker.name, names)
            if not trio.run(_work, worker, grace):
                _log.warning("stopped with unfinished steps; they run again when their leases end")
                _exit_now()
    _log.info("stopped")


async def _work(worker: Worker, grace_s: float) -> bool:
    """Run a worker until a signal; return whether its steps finished within the grace period."""
    with trio.open_signal_receiver(signal.SIGTERM, signal.SIGINT) as signals:
        running = trio.CancelScope()

        async def stop_on_signal() -> None:
            await anext(signals)
            _log.info("stopping: waiting up to %g s for running steps", grace_s)
            worker.stop()
            with trio.move_on_after(grace_s):
                await anext(signals)
            running.cancel()

        async with trio.open_nursery() as nursery:
            nursery.start_soon(stop_on_signal)
            with running:
                await worker.run()
            nursery.cancel_scope.cancel()
    return not running.cancelled_caught


def _exit_now() -> None:
    """Exit with 0 without waiting for threads, which may be blocked in steps."""
    sys.stdout.flush()
    os._exit(0)


@saga.command("list", epilog="Example: phantomdb saga list --state stuck --json")
@_DSN
@_JSON
@click.option("--state", type=click.Choice(get_args(SagaState)), help="Only sagas in this state.")
@click.option("--name", help="Only sagas of this name.")
@click.option(
    "--limit",
    type=click.IntRange(1, 2**31),
    metavar="N",
    help=f"At most N sagas.  [default: {LIST_ROWS}; all with --json]",
)
def list_(
    *, dsn: str, as_json: bool, state: str | None, name: str | None, limit: int | None
) -> None:
    """List sagas, newest first."""
    with _errors() as output, _connect(dsn) as client:
        if as_json:
            for row in list_sagas(client, state=state, name=name, limit=limit):
                _print_json(row)
            return
        limit = limit or LIST_ROWS
        rows = list_sagas(client, state=state, name=name, limit=limit + 1)
        columns = ("id", "name", "version", "key", "state", "step", "started_at")
        output.table(
            (*columns, "note"),
            [
                [*(_cell(row[column]) for column in columns), _cell(row["note"] or row["error"])]
                for row in rows[:limit]
            ],
        )
        if len(rows) > limit:
            output.say("There are more; use --limit, --state or --name.")


@saga.command(epilog="Example: phantomdb saga show order-81")
@_SAGA
@_DSN
@_JSON
def show(*, id_or_key: str, dsn: str, as_json: bool) -> None:
    """Show a saga with its input and the history of its steps."""
    with _errors() as output, _connect(dsn) as client:
        found = operations.show(client, id_or_key)
        if as_json:
            _print_json(found)
            return
        history = found.pop("history")
        found.update(steps=", ".join(found["steps"]), input=_json_text(found["input"]))
        fields = [(name, str(_cell(value))) for name, value in found.items() if value is not None]
        output.table(("field", "value"), fields)
        output.heading("History")
        output.table(
            ("at", "step", "event", "actor", "result or error"),
            [
                [
                    *(_cell(event[column]) for column in ("at", "step", "event", "actor")),
                    _cell(event["error"] or _json_text(event["result"])),
                ]
                for event in history
            ],
        )


@saga.command(epilog="Example: phantomdb saga retry order-81")
@_SAGA
@_DSN
@_JSON
def retry(*, id_or_key: str, dsn: str, as_json: bool) -> None:
    """Try the step or compensation at which a saga is stuck again."""
    with _errors():
        _operate(dsn, id_or_key, operations.retry, as_json=as_json)


@saga.command(epilog="Example: phantomdb saga skip order-81")
@_SAGA
@_DSN
@_JSON
def skip(*, id_or_key: str, dsn: str, as_json: bool) -> None:
    """Count the step or compensation at which a saga is stuck as done, and continue."""
    with _errors():
        _operate(dsn, id_or_key, operations.skip, as_json=as_json)


@saga.command(epilog="Example: phantomdb saga abort order-81")
@_SAGA
@_DSN
@_JSON
@click.option(
    "--force", is_flag=True, help="Also if it is stuck at its pivot, which you know had no effect."
)
def abort(*, id_or_key: str, dsn: str, as_json: bool, force: bool) -> None:
    """Compensate a saga whose pivot has not begun."""
    with _errors():
        _operate(dsn, id_or_key, functools.partial(operations.abort, force=force), as_json=as_json)


@saga.command(epilog="Example: phantomdb saga prune --days 30")
@_DSN
@_JSON
@click.option(
    "--days",
    type=click.FloatRange(0, 3_650),
    required=True,
    help="Keep the sagas that finished within so many days.",
)
@click.option("--name", help="Only sagas of this name.")
def prune(*, dsn: str, as_json: bool, days: float, name: str | None) -> None:
    """Delete old sagas that are done or compensated, with their history. This frees their keys."""
    if math.isnan(days):
        raise click.UsageError("--days must be a number")
    with _errors(), _connect(dsn) as client:
        count = operations.prune(client, days * 86_400, name)
    click.echo(json.dumps({"deleted": count}) if as_json else f"Finished sagas deleted: {count:,}")


@saga.command(epilog="Example: phantomdb saga metrics --listen 0.0.0.0:9464")
@_DSN
@click.option(
    "--listen",
    type=Address.parse,
    metavar="HOST:PORT",
    help="Serve them over HTTP until stopped, without a login.",
)
def metrics(*, dsn: str, listen: Address | None) -> None:
    """Print metrics of the unfinished sagas for Prometheus."""
    with _errors(), _connect(dsn) as client:
        exporter = Exporter(lambda: client.read(QUERY, deadline_s=SCRAPE_S))
        if listen is None:
            click.echo(exporter.text(), nl=False)
        else:
            signal.signal(signal.SIGTERM, lambda *_: _exit_now())
            exporter.serve(listen)


def _operate(dsn: str, id_or_key: str, decide: Decision, *, as_json: bool) -> None:
    with _connect(dsn) as client:
        done = apply_decision(client, id_or_key, decide)
    if as_json:
        _print_json(done)
    else:
        click.echo("Saga {id}: {event} at step {step!r}; it is now {state}.".format(**done))


@contextmanager
def _errors() -> Iterator[TerminalOutput]:
    """Turn errors into a message and an exit code."""
    output = TerminalOutput(RealWorld.make().clock)
    try:
        if not (find_spec("psycopg") and find_spec("psycopg_pool")):
            raise Refused(
                "sagas need psycopg and its pool, the extra phantomdb[client]",
                hint="In a clone of PhantomDB, run: pip install '.[client]'",
            )
        yield output
    except PhantomError as error:
        output.fail(error)
        sys.exit(next((code for kind, code in _EXIT_CODES if isinstance(error, kind)), _REFUSED))
    except KeyboardInterrupt:
        sys.exit(_INTERRUPTED)


@contextmanager
def _connect(dsn: str, *, pool_size: int = 1) -> Iterator[Client]:
    try:
        try:
            client = Client(dsn, pool_size=pool_size)
        except ValueError as error:
            raise UsageError(str(error)) from None
        with client:
            schema.ensure(client.pool)
            yield client
    except psycopg.Error as error:
        raise Refused(str(error).strip()) from None


def _print_json(row: object) -> None:
    click.echo(json.dumps(row, default=lambda time: time.astimezone(UTC).isoformat()))


def _json_text(value: object) -> str | None:
    return None if value is None else json.dumps(value, ensure_ascii=False)


def _cell(value: object) -> object:
    """Shorten a value, and escape the control characters that a terminal would act on."""
    if isinstance(value, datetime):
        return value.astimezone(UTC).strftime("%Y-%m-%d %H:%M:%SZ")
    if not isinstance(value, str):
        return value
    text = value if len(value) <= CELL_CHARACTERS else f"{value[:CELL_CHARACTERS]}..."
    return "".join(
        character if character.isprintable() else repr(character)[1:-1] for character in text
    )
