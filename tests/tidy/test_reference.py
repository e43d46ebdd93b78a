"""The pages of docs/reference that are generated from the code are current.

`REWRITE=1 pytest tests/tidy/test_reference.py` writes them.
"""

import inspect
import math
import os
import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import click
import pytest
from kit.status import a_group
from prometheus_client.parser import text_string_to_metric_families

from phantomdb.base.settings import Network
from phantomdb.base.world import Address
from phantomdb.cli import main
from phantomdb.cli.operate.remote import remote
from phantomdb.core.distributions import Distributions, Histogram
from phantomdb.sagas.metrics import Exporter
from phantomdb.server.admin import metrics
from phantomdb.server.admin.reported import Reported
from phantomdb.server.node.health import Starting

REFERENCE = Path(__file__).parents[2] / "docs" / "reference"
CORE = Path(__file__).parents[2] / "rust_core"
NOTICE = "<!-- Generated from the code by tests/tidy/test_reference.py. Do not edit. -->"
CLI_INTRODUCTION = """\
Every command has `--help`. Where an option has an environment variable, the command line wins.

## Admin options

Commands that call a node's admin API share these options. To log in with a token, set
`PHANTOMDB_TOKEN`. Exit codes: 0 done, 1 not found or not confirmed, 2 usage, 3 refused, 4 outcome
unknown, 130 interrupted."""
METRICS_INTRODUCTION = """\
Each node serves these at `/metrics`. Counters start at 0 with the process. Histogram buckets double
from 62.5 µs to 16 s. The `patroni_` metrics have Patroni's names, so its dashboards work."""
FUNCTIONS_INTRODUCTION = """\
These behave as in PostgreSQL 15 or in their extension, unless [SQL](sql.md) says otherwise. They
take named and `VARIADIC` arguments where PostgreSQL does. Its other functions fail with `0A000`.

The lists omit the functions behind PostgreSQL's operators, and those that
[manage shards](../guide/sharding.md). `current_schema`, `current_schemas`, `pg_typeof`, `mode`,
`percentile_cont` and `percentile_disc` are supported too."""
#: A definition's name and parameters, and the rest of its declaration if it has one.
DEFINITION = re.compile(r'^    (?:\w*function|builtin)\("([\w.]+)\((.*?)\)(.*?)"', re.MULTILINE)
#: The headings, by the flag in a declaration.
FUNCTION_KINDS = {
    "": "Scalar functions",
    "set": "Set-returning functions",
    "aggregate": "Aggregates",
    "window": "Window functions",
}


def commands(group: click.Group, path: str) -> Iterator[tuple[str, click.Command]]:
    """Yield every command below a group with its full name, parents first."""
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        yield f"{path} {name}", command
        if isinstance(command, click.Group):
            yield from commands(command, f"{path} {name}")


def option_row(command: click.Command, option: click.Option) -> str:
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
    prefix = command.context_settings.get("auto_envvar_prefix")
    variable = option.envvar or (prefix and f"{prefix}_{option.name.upper()}")
    return f"| `{flags}` | {default} | {f'`{variable}`' if variable else ''} | {text} |"


def option_rows(command: click.Command) -> list[str]:
    options = [it for it in command.params if isinstance(it, click.Option) and not it.hidden]
    return [option_row(command, option) for option in options]


def table(columns: list[str], rows: list[str]) -> str:
    return "\n".join([f"| {' | '.join(columns)} |", "| --- " * len(columns) + "|", *rows])


def cli_page() -> list[str]:
    columns = ["Option", "Default", "Variable", "Meaning"]
    shared = option_rows(click.command("any")(remote(lambda _: None)))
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
        reported=Reported(links=[link]),
        certificate_left_s=0,
    )
    sagas = Exporter(lambda: [("order", "running", 1, 0)]).text()
    rows = []
    for family in text_string_to_metric_families(exposed.decode() + sagas):
        name = family.name + ("_total" if family.type == "counter" else "")
        labels = ", ".join(f"`{label}`" for label in family.samples[0].labels if label != "le")
        rows.append(f"| `{name}` | {family.type} | {labels} | {family.documentation} |")
    columns = ["Metric", "Type", "Labels", "Meaning"]
    return ["# Metrics", NOTICE, METRICS_INTRODUCTION, table(columns, sorted(rows))]


def inputs(parameters: str) -> list[str]:
    listed = parameters.replace("pg_node_tree", "text").split(", ")
    return [it for it in listed if it and not it.startswith("OUT ")]


def definitions() -> Iterator[tuple[str, list[str], list[str]]]:
    """Yield the name, the input parameters and the flags of each function that the core defines."""
    declared = {}
    extract = (CORE / "types" / "src" / "postgres" / "pg_proc.txt").read_text()
    for name, parameters, rest in re.findall(r"(\w+)\((.*)\)(.*)", extract):
        types = ", ".join(it.split(" = ")[0].split()[-1] for it in inputs(parameters))
        declared[name, types] = parameters, rest
    for path in CORE.glob("*/src/**/*.rs"):
        for name, listed, own in DEFINITION.findall(path.read_text()):
            parameters, rest = (listed, own) if own else declared[name, listed]
            yield name, inputs(parameters), rest.split()[2:]


def functions_page() -> list[str]:
    overloads = {kind: defaultdict(list) for kind in FUNCTION_KINDS}
    for name, parameters, flags in sorted(definitions()):
        if "operator" not in flags:
            kind = next((it for it in flags if it in FUNCTION_KINDS), "")
            overloads[kind][name].append(f"`({', '.join(parameters)})`")
    blocks = ["# Functions", NOTICE, FUNCTIONS_INTRODUCTION]
    for kind, heading in FUNCTION_KINDS.items():
        rows = [f"| `{name}` | {', '.join(lists)} |" for name, lists in overloads[kind].items()]
        blocks += [f"## {heading}", table(["Name", "Parameters"], rows)]
    return blocks


PAGES = {"cli.md": cli_page, "functions.md": functions_page, "metrics.md": metrics_page}


@pytest.mark.parametrize(("name", "blocks"), PAGES.items())
def test_a_generated_page_is_current(name: str, blocks: Callable[[], list[str]]) -> None:
    text = re.sub(r"\|  (?=\|)", "| ", "\n\n".join(blocks())) + "\n"
    if os.environ.get("REWRITE"):
        (REFERENCE / name).write_text(text)
    assert (REFERENCE / name).read_text() == text, "run this test with REWRITE=1"
