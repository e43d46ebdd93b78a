"""`phantomdb import`: loads a file of CSV, COPY's text format or JSON Lines into a table."""

import json
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from importlib.util import find_spec
from pathlib import Path

import click
lazy import psycopg

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.base.retries import SqlStates
from phantomdb.cli.output import TerminalOutput
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.importing import json_lines
from phantomdb.tools.importing.formats import open_source
from phantomdb.tools.importing.layout import known_names
from phantomdb.tools.importing.options import ImportOptions
from phantomdb.tools.importing.plan import ImportPlan, make_plan
lazy from phantomdb.client.dsn import conninfo, parse
lazy from phantomdb.tools.importing.load import find_target, load

#: Progress is reported after this many rows.
_STEP_ROWS = 1_000
_INTERRUPTED = 130
#: The types of new columns, each with its name in `pg_type`.
_TYPES = {
    **{name: name for name in ("text", "numeric", "date", "timestamp", "timestamptz", "jsonb")},
    "bigint": "int8",
    "boolean": "bool",
}

#: A violated constraint, a missing name or right, or a serialization failure.
_ROLLED_BACK = SqlStates("23", "42", "40001")


def _delimiter(_: click.Context, __: click.Parameter, value: str | None) -> str | None:
    value = "\t" if value in ("tab", r"\t") else value
    if value is not None and (len(value) != 1 or value in '"\r\n'):
        raise click.BadParameter("it must be one character other than a quote, or 'tab'")
    return value


def _encoding(_: click.Context, __: click.Parameter, value: str) -> str:
    try:
        "".encode(value)  # Refuses codecs that are no text encodings, too.
    except LookupError:
        raise click.BadParameter(f"unknown encoding {value!r}") from None
    return value


def _names(_: click.Context, __: click.Parameter, value: str | None) -> tuple[str, ...]:
    return tuple(name.strip() for name in value.split(",")) if value else ()


def _types(
    _: click.Context, __: click.Parameter, values: tuple[str, ...]
) -> tuple[tuple[str, str], ...]:
    parts = [value.rpartition("=") for value in values]
    if not all(name and type_name in _TYPES for name, _, type_name in parts):
        raise click.BadParameter(f"it must be NAME=TYPE, with one of {', '.join(_TYPES)}")
    return tuple((name, _TYPES[type_name]) for name, _, type_name in parts)


@click.command("import", epilog="Example: phantomdb import sales.csv sales --create")
@click.argument(
    "file", type=click.Path(exists=True, dir_okay=False, allow_dash=True, path_type=Path)
)
@click.argument("table")
@click.option(
    "--dsn",
    default="127.0.0.1:5432",
    show_default=True,
    show_envvar=True,
    help="The cluster: HOST:PORT,HOST:PORT, or a libpq connection string or URL.",
)
@click.option(
    "--create",
    is_flag=True,
    help="Create the table if it does not exist, with types by which no value changes.",
)
@click.option(
    "--type",
    "types",
    multiple=True,
    callback=_types,
    metavar="NAME=TYPE",
    help=f"The type of a new column: {', '.join(_TYPES)}. May be repeated.",
)
@click.option(
    "--format",
    type=click.Choice(["csv", "text", "jsonl"]),
    help="CSV, the text format of COPY, or JSON Lines.",
)
@click.option("--delimiter", callback=_delimiter, help="The separator: one character, or 'tab'.")
@click.option(
    "--encoding",
    default="utf-8",
    show_default=True,
    callback=_encoding,
    help="The encoding, such as cp1252 or utf-16.",
)
@click.option(
    "--header-line", type=click.IntRange(min=0), help="The line of the header; 0 if there is none."
)
@click.option(
    "--columns",
    callback=_names,
    metavar="A,B,..",
    help="Names for the file's columns, in its order.",
)
@click.option(
    "--ignore-column",
    "ignored_columns",
    multiple=True,
    metavar="NAME",
    help="Leave out a column of the file. May be repeated.",
)
@click.option(
    "--date-order", type=click.Choice(["dmy", "mdy", "ymd"]), help="How to read 01/02/2024."
)
@click.option(
    "--decimal", type=click.Choice([".", ","]), help="The decimal mark, which decides 1.234."
)
@click.option("--null", "nulls", multiple=True, help="A text that means NULL. May be repeated.")
@click.option(
    "--skip-last",
    type=click.IntRange(min=0),
    metavar="ROWS",
    help="Leave out rows at the end, such as totals.",
)
@click.option(
    "--fill-short-rows",
    "fills_short_rows",
    is_flag=True,
    help="Read missing fields at the end of a row as empty.",
)
@click.option(
    "--keep-empty-rows",
    "keeps_empty_rows",
    is_flag=True,
    help="Import rows whose cells are all empty, as rows of NULLs.",
)
@click.option("--json", "as_json", is_flag=True, help="Print the result as JSON.")
def import_(
    file: Path, table: str, dsn: str, *, create: bool, as_json: bool, **options: object
) -> None:
    """Load a file into a table, in one transaction. FILE may be - for standard input.

    Reads CSV, the text format of COPY, and JSON Lines. Finds the format, the separator and the
    header, skips titles and empty rows, and matches columns by name. If the file has two readings,
    nothing is imported, and the message names the line and the option that decides.
    """
    given = ImportOptions(**options)  # type: ignore[arg-type]  # click has checked the types.
    output = TerminalOutput(RealWorld.make().clock)
    try:
        if not find_spec("psycopg"):
            raise Refused(
                "import needs psycopg, from the extra phantomdb[client]",
                hint="In a clone of PhantomDB, run: pip install '.[client]'",
            )
        with _rereadable(file) as path:
            plan, is_new = _run(path, table, dsn, given, output, create=create)
    except PhantomError as error:
        output.fail(error)
        sys.exit(1)
    except KeyboardInterrupt:
        sys.exit(_INTERRUPTED)
    _report(plan, table, output, is_new=is_new, as_json=as_json)


@contextmanager
def _rereadable(file: Path) -> Iterator[Path]:
    """Yield a file that can be read several times: a copy, for standard input or a pipe."""
    if str(file) != "-" and file.is_file():
        yield file
        return
    with tempfile.NamedTemporaryFile() as copy, click.open_file(str(file), "rb") as stream:
        shutil.copyfileobj(stream, copy)
        copy.flush()
        yield Path(copy.name)


def _run(
    path: Path,
    table: str,
    dsn: str,
    options: ImportOptions,
    output: TerminalOutput,
    *,
    create: bool,
) -> tuple[ImportPlan, bool]:
    """Import a file. Returns its plan, and whether the table is new."""
    outcome = "Nothing was imported."
    try:
        with psycopg.connect(
            conninfo(*parse(dsn, {"client_encoding": "UTF8"})), autocommit=True
        ) as connection:
            target = find_target(connection, table)
            if target.columns is None and not create:
                raise Refused(f'table "{table}" does not exist', hint="Add --create to create it.")
            source = open_source(path, options, lambda row: known_names(row, target.columns or ()))
            with output.progress("checking", sum(1 for _ in source.lines())) as advance:
                read = json_lines.make_plan if source.format == "jsonl" else make_plan
                plan = read(source, target.columns, options, _in_steps(advance))
            with connection.transaction():
                with output.progress("importing", plan.row_count) as advance:
                    load(connection, target, plan, _in_steps(advance))
                outcome = "It is unknown whether the rows were imported: check before you retry."
    except psycopg.Error as error:
        hint = "Nothing was imported." if error.sqlstate in _ROLLED_BACK else outcome
        raise Refused(str(error).strip(), hint=hint) from None
    except (OSError, ValueError) as error:
        raise Refused(str(error), hint=outcome) from None
    return plan, target.columns is None


def _in_steps(advance: Callable[[int], None]) -> Callable[[], None]:
    done = 0

    def on_row() -> None:
        nonlocal done
        done += 1
        if done % _STEP_ROWS == 0:
            advance(_STEP_ROWS)

    return on_row


def _report(
    plan: ImportPlan, table: str, output: TerminalOutput, *, is_new: bool, as_json: bool
) -> None:
    source, header, titles = plan.source, plan.header_line, plan.title_lines
    has_cells = source.format != "jsonl"
    if as_json:
        found = {
            "encoding": source.encoding,
            "format": source.format,
            "delimiter": source.delimiter if has_cells else None,
            "header_line": header,
            "title_lines": titles,
            "empty_rows": plan.empty_row_count,
        }
        columns = {column.name: column.type_name for column in plan.columns}
        click.echo(
            json.dumps(
                {
                    "table": table,
                    "rows": plan.row_count,
                    "created": is_new,
                    "columns": columns,
                    **found,
                }
            )
        )
        return
    if is_new:
        output.say(f"Created table {table}.")
        output.table(
            ["column", "type"], [(column.name, column.type_name) for column in plan.columns]
        )
    form = f"{source.format}, {source.encoding}"
    if has_cells:
        where = f"header on line {header}" if header else "no header"
        form += f", separator {source.delimiter!r}, {where}"
    rows = f"{plan.row_count:,} row{'s' * (plan.row_count != 1)}"
    output.say(f"Imported {rows} into {table} ({form}).")
    if titles:
        lines = ", ".join(map(str, titles))
        output.say(f"Left out as titles: line{'s' * (len(titles) > 1)} {lines}.")
    if count := plan.empty_row_count:
        rows = f"{count:,} empty row{'s' * (count > 1)}"
        output.say(f"Left out {rows}. --keep-empty-rows imports such rows as NULLs.")
