"""The manual's reference tables agree with the definitions in the code.

`REWRITE=1 pytest tests/tidy/test_reference.py` writes the generated pages and tables. The tables
that are mostly prose are written by hand, and their names and values are compared here.
"""

import inspect
import math
import os
import re
import tomllib
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import click
import pytest
from kit.harness import definitions
from kit.unit.status import a_group
from prometheus_client.parser import text_string_to_metric_families

from phantomdb.base.settings import Network
from phantomdb.base.world import Address
from phantomdb.cli import main, variables
from phantomdb.cli.operate.remote import remote
from phantomdb.core.distributions import Distributions, Histogram
from phantomdb.sagas.metrics import Exporter
from phantomdb.server.admin import dispatch, metrics, patroni
from phantomdb.server.admin.login import Power
from phantomdb.server.admin.reported import Reported
from phantomdb.server.node.health import Starting
from phantomdb.server.redis.clients.dispatch import COMMANDS as CLIENT_COMMANDS
from phantomdb.server.redis.commands.execute import COMMANDS as KEY_COMMANDS
from phantomdb.server.redis.scripts.evaluation import TABLE as SCRIPT_TABLE
from phantomdb.server.redis.space.settings import Settings as RedisSettings

DOCS = definitions.ROOT / "docs"
LIMITS = tomllib.loads(Path(__file__).with_name("limits.toml").read_text())
NOTICE = "<!-- Generated from the code by tests/tidy/test_reference.py. Do not edit. -->"
CLI_INTRODUCTION = """\
Every command has `--help`.
Control characters in names, statements and errors are printed as escapes, such as `\\u001b`.

## Environment variables

Each option has a variable, which follows from its flag: `PHANTOMDB_LISTEN_PG` for `--listen-pg`.
The command line wins. Except for `start`, `status`, `demo` and the options that commands share,
the name includes the command, as in `PHANTOMDB_BACKUP_PRUNE_KEEP`.

A command exits with code 2 if an unknown `PHANTOMDB_` variable resembles one of its own. It ignores
those that Kubernetes sets for Services.

## Admin options

Commands that call a node's admin API share these options. To log in with a token, set
`PHANTOMDB_TOKEN`. Exit codes: 0 done, 1 not found or not confirmed, 2 usage, 3 refused, 4 outcome
unknown, 130 interrupted."""
METRICS_INTRODUCTION = """\
Each node serves these at `/metrics`. Counters start at 0 with the process. Histogram buckets double
from 62.5 µs to 16 s. The `patroni_` metrics have Patroni's names, so its dashboards work.
Series with the label `database` or `gid` need a
[login](../operate/monitoring.md#logins-for-prometheus)."""
FUNCTIONS_INTRODUCTION = """\
These behave as in PostgreSQL 15 or in their extension, unless [SQL](sql.md) says otherwise. They
take named and `VARIADIC` arguments where PostgreSQL does. Its other functions fail with `0A000`.

The lists omit the functions behind PostgreSQL's operators, and those that
[manage shards](../guide/sharding.md). `current_schema`, `current_schemas`, `pg_typeof`, `mode`,
`percentile_cont` and `percentile_disc` are supported too. So are `COLLATION FOR`, the functions of
[large objects](sql.md#large-objects), and those that the session runs, such as `setseed`, `ts_stat`
and `pg_describe_object`. `rust_core/sql/catalog/src/objects/built_in_routines.rs` lists the
last."""
CATALOG_INTRODUCTION = """\
[SQL](sql.md) lists the absent types and relations, and the differences from PostgreSQL 15."""
RELATIONS_INTRODUCTION = """\
Those that are always empty describe objects, processes or counters that PhantomDB does not have.
The [sharding guide](../guide/sharding.md#finding-shards) explains Citus's relations."""
#: The headings, by the flag in a declaration.
FUNCTION_KINDS = {
    "": "Scalar functions",
    "set": "Set-returning functions",
    "aggregate": "Aggregates",
    "window": "Window functions",
}
#: What a setting accepts, for the kinds that have no fields.
SETTING_KINDS = {
    "Bool": "boolean",
    "DateStyle": "a style and an order",
    "Delay": "milliseconds, with a fraction",
    "Fixed": "read-only",
    "Name": "text, which is cut to 63 bytes",
    "Networks": "networks",
    "Off": "`off`",
    "Path": "schemas",
    "Role": "a role",
    "Text": "text",
    "TextConfig": "a configuration",
    "TimeZone": "a time zone",
    "Token": "a token",
}
SETTING_UNITS = {"Milliseconds": "ms", "Kilobytes": "kB", "Pages": "pages of 8 kB"}
#: The node or the login gives these their values, whatever their definitions say.
VARYING_SETTINGS = {
    "in_hot_standby",
    "is_superuser",
    "max_connections",
    "server_version",
    "session_authorization",
}
#: The units of limits, in bytes or seconds.
LIMIT_UNITS = {
    "KiB": 1 << 10,
    "MiB": 1 << 20,
    "GiB": 1 << 30,
    "ms": 1e-3,
    "minutes": 60,
    "hours": 3_600,
    "days": 86_400,
}


def commands(group: click.Group, path: str) -> Iterator[tuple[str, click.Command]]:
    """Yield every command below a group with its full name, parents first."""
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        yield f"{path} {name}", command
        if isinstance(command, click.Group):
            yield from commands(command, f"{path} {name}")


def option_row(option: click.Option) -> str:
    """Return an option's row: its flags and value, its default, its variable and its help."""
    flags = ", ".join(option.opts)
    if isinstance(option.type, click.Choice):
        flags += " " + "\\|".join(option.type.choices)
    elif not option.is_flag:
        flags += " " + (option.metavar or option.type.name.upper().removesuffix(" RANGE"))
    text, _, default = option.help.removesuffix("]").partition("  [default: ")
    if option.show_default:
        value = option.default if option.show_default is True else option.show_default
        default = f"`{' '.join(map(str, value)) if isinstance(value, tuple) else value}`"
    names = " or ".join(f"`{name}`" for name in variables.variables_of(option))
    return f"| `{flags}` | {default} | {names} | {text} |"


def option_rows(command: click.Command) -> list[str]:
    options = [it for it in command.params if isinstance(it, click.Option) and not it.hidden]
    return [option_row(option) for option in options]


def table(columns: list[str], rows: list[str]) -> str:
    return "\n".join([f"| {' | '.join(columns)} |", "| --- " * len(columns) + "|", *rows])


def cli_page() -> list[str]:
    columns = ["Option", "Default", "Variable", "Meaning"]
    example = click.command("any")(remote(lambda _: None))
    variables.attach(example, ("any",), list)
    shared = option_rows(example)
    blocks = ["# Command line", NOTICE, CLI_INTRODUCTION, table(columns, shared)]
    for name, command in commands(main, "phantomdb"):
        arguments = [it for it in command.params if isinstance(it, click.Argument)]
        usage = " ".join([name, *(it.human_readable_name for it in arguments)])
        blocks.append(f"{'#' * len(name.split())} `{usage}`")
        blocks.append(inspect.cleandoc(command.help).replace("\b\n", ""))
        if isinstance(command, click.Group):
            continue
        blocks.append(f"```\n{command.epilog.removeprefix('Example: ')}\n```")
        rows = option_rows(command)
        if set(shared) <= set(rows):
            blocks.append("Takes the [admin options](#admin-options).")
            rows = [row for row in rows if row not in shared]
        if rows:
            blocks.append(table(columns, rows))
    return blocks


def metrics_page() -> list[str]:
    health = Starting("n1", Address("h", 1), Address("h", 2), Network.LAN, missing=dict)
    empty = Histogram({math.inf: 0}, 0)
    # A labelled family shows its label only if it has a sample.
    counts = defaultdict(int, {f"{prefix}any": 0 for *_, prefix in metrics._LABELLED.values()})
    link = {"name": "shop", "database": "shop", "state": "running", "lag_s": 0}
    [own] = health.cluster().members
    exposed, _ = metrics.exposition(
        counts,
        Distributions(empty, empty, {}),
        [a_group(1, leader=1)],
        replace(health.cluster(), members=(own, replace(own, name="n2"))),
        reported=Reported(
            links=[link],
            prepared_ages_s={"a": 60},
            subscriptions=[link | {"lag_bytes": 0}],
            slots=[link | {"lag_bytes": 0, "room_bytes": 0, "decoding_lag_s": 0}],
        ),
        success_ages_s={"any": 0},
        certificate_left_s=0,
        shows_names=True,
    )
    sagas = Exporter(lambda: [("order", "running", 1, 0)]).text()
    rows = []
    for family in text_string_to_metric_families(exposed.decode() + sagas):
        name = family.name + ("_total" if family.type == "counter" else "")
        labels = ", ".join(f"`{label}`" for label in family.samples[0].labels if label != "le")
        rows.append(f"| `{name}` | {family.type} | {labels} | {family.documentation} |")
    columns = ["Metric", "Type", "Labels", "Meaning"]
    return ["# Metrics", NOTICE, METRICS_INTRODUCTION, table(columns, sorted(rows))]


def functions_page() -> list[str]:
    overloads = {kind: defaultdict(list) for kind in FUNCTION_KINDS}
    for name, parameters, flags in sorted(definitions.functions()):
        if "operator" not in flags:
            kind = next((it for it in flags if it in FUNCTION_KINDS), "")
            overloads[kind][name].append(f"`({', '.join(parameters)})`")
    blocks = ["# Functions", NOTICE, FUNCTIONS_INTRODUCTION]
    for kind, heading in FUNCTION_KINDS.items():
        rows = [f"| `{name}` | {', '.join(lists)} |" for name, lists in overloads[kind].items()]
        blocks += [f"## {heading}", table(["Name", "Parameters"], rows)]
    return blocks


def quoted(text: str) -> str:
    return f"`{text}`" if text else "empty"


def type_row(it: definitions.Type) -> str:
    sql_name = quoted(it.sql_name) if it.sql_name != it.name else ""
    has_array, is_ordered = ("yes" if fact else "no" for fact in (it.has_array, it.is_ordered))
    return f"| `{it.name}` | {sql_name} | {has_array} | {is_ordered} |"


def catalog_page() -> list[str]:
    columns = ["Type", "Name in SQL", "Has arrays", "Can be sorted"]
    blocks = ["# Types and system relations", NOTICE, CATALOG_INTRODUCTION]
    blocks += ["## Types", table(columns, [type_row(it) for it in sorted(definitions.types())])]

    # The results of some functions are defined as relations too.
    functions = {"pg_reload_conf", "pg_stat_statements_reset"}
    sharding = (DOCS / "guide/sharding.md").read_text()
    functions |= set(re.findall(r"`(\w+)\(", sharding))
    names = defaultdict(list)
    for it in sorted(definitions.relations()):
        if it.name not in functions:
            names[it.schema, "yes" if it.is_empty else "no"].append(quoted(it.name))
    rows = [
        f"| `{schema}` | {is_empty} | {', '.join(listed)} |"
        for (schema, is_empty), listed in sorted(names.items())
    ]
    columns = ["Schema", "Always empty", "Relations"]
    return [*blocks, "## System relations", RELATIONS_INTRODUCTION, table(columns, rows)]


def accepted_values(setting: definitions.Setting) -> str:
    if setting.kind == "Word":
        return ", ".join(map(quoted, re.findall(r'"(.*?)"', setting.fields)))
    if setting.kind == "Short":
        return f"up to {setting.fields} bytes"
    if setting.kind not in ("Integer", "Real"):
        return SETTING_KINDS[setting.kind]

    bounds, _, unit = setting.fields.partition(", Unit::")
    least, most = bounds.replace("_", "").split(", ")
    if most == "INTMAX / 2":
        most = str((2**31 - 1) // 2)
    span = f"from {least}" if most.endswith("MAX") else f"{least} to {most}"
    return f"{span}, in {SETTING_UNITS[unit]}" if unit in SETTING_UNITS else span


def settings_table() -> str:
    rows = []
    for it in sorted(definitions.settings(), key=lambda it: it.name.lower()):
        default = "varies" if it.name in VARYING_SETTINGS else quoted(it.default)
        rows.append(f"| `{it.name}` | {default} | {accepted_values(it)} |")
    return table(["Setting", "Default", "Values"], rows)


def redis_commands_table() -> str:
    groups = defaultdict(list)
    for command in (KEY_COMMANDS | SCRIPT_TABLE.commands | CLIENT_COMMANDS).values():
        groups[command.group].append(command.name.upper().replace("|", " "))
    rows = [f"| {group} | {', '.join(sorted(names))} |" for group, names in groups.items()]
    return table(["Group", "Commands"], rows)


PAGES = {
    "catalog.md": catalog_page,
    "cli.md": cli_page,
    "functions.md": functions_page,
    "metrics.md": metrics_page,
}
#: Pages that are written by hand, apart from the table that follows `NOTICE`.
TABLES = {"guide/cache.md": redis_commands_table, "reference/settings.md": settings_table}


def check_current(page: Path, text: str) -> None:
    if os.environ.get("REWRITE"):
        page.write_text(text)
    assert page.read_text() == text, "run this test with REWRITE=1"


@pytest.mark.parametrize(("name", "blocks"), PAGES.items())
def test_a_generated_page_is_current(name: str, blocks: Callable[[], list[str]]) -> None:
    text = re.sub(r"\|  (?=\|)", "| ", "\n\n".join(blocks())) + "\n"
    check_current(DOCS / "reference" / name, text)


@pytest.mark.parametrize(("name", "generate"), TABLES.items())
def test_a_generated_table_is_current(name: str, generate: Callable[[], str]) -> None:
    blocks = (DOCS / name).read_text().rstrip().split("\n\n")
    blocks[blocks.index(NOTICE) + 1] = generate()
    check_current(DOCS / name, "\n\n".join(blocks) + "\n")


def written_rows(page: str, heading: str) -> list[list[str]]:
    """Return the cells of the first table after a heading, without its header."""
    section = (DOCS / page).read_text().split(f"\n## {heading}\n")[1]
    lines = re.search(r"(?m)(^\|.*\n)+", section)[0].splitlines()[2:]
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines]


def test_each_setting_of_our_own_is_explained() -> None:
    rows = written_rows("reference/settings.md", "PhantomDB's settings")
    own = {quoted(it.name) for it in definitions.settings() if it.name.startswith("phantom.")}
    assert {name for name, _ in rows} == own


def test_redis_settings_have_their_defaults() -> None:
    written = {}
    for names, defaults, _ in written_rows("guide/cache.md", "Settings"):
        written.update(zip(names.split(", "), defaults.split(", "), strict=True))
    defined = RedisSettings(Mock(), Mock()).values
    assert written == {quoted(name): quoted(value) for name, value in defined.items()}


def test_admin_routes_have_their_methods_and_roles() -> None:
    written = {
        path.strip("`"): {*methods.split(", "), *re.findall(r"monitor|operator|admin", roles)}
        for heading in ("Routes", "Holds, changes and backups")
        for path, methods, _, roles in written_rows("reference/http.md", heading)
    }
    del written["/ui"]  # The console has its own routes.

    defined = defaultdict(set, {path: {"GET"} for path in patroni.VIEWS})
    for (method, path), (power, _) in dispatch.ROUTES.items():
        defined[path] |= {method} if power is Power.NONE else {method, power.name.lower()}
    assert written == defined


def amounts(cell: str) -> list[float]:
    """Return the numbers in a cell, with sizes in bytes and times in seconds."""
    found = re.findall(r"(\d[\d,]*) ?([A-Za-z]*)", cell.replace("a day", "24 hours"))
    return [int(number.replace(",", "")) * LIMIT_UNITS.get(unit, 1) for number, unit in found]


def test_each_limit_is_listed_with_its_constants() -> None:
    headings = re.findall(r"(?m)^## (.+)", (DOCS / "reference/limits.md").read_text())
    written = {(it, row[0]) for it in headings for row in written_rows("reference/limits.md", it)}
    assert written == {(it, item) for it in LIMITS for item in LIMITS[it]}, "see limits.toml"


@pytest.mark.parametrize("heading", LIMITS)
def test_limits_equal_their_constants(heading: str) -> None:
    wrong = []
    for item, limit, *_ in written_rows("reference/limits.md", heading):
        for source in LIMITS[heading][item]:
            path, name = source.split(":")
            value = definitions.constant(definitions.ROOT / path, name)
            per_second = {"_MS": 10**3, "_NS": 10**9}.get(name[-3:], 1)
            if pytest.approx(value / per_second, rel=1e-12) not in amounts(limit):
                wrong.append(f"{item}: {limit}, but {source} is {value:,}")
    assert not wrong
