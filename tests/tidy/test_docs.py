"""Every command, option and setting is documented where people look."""

import ast
import inspect
import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import fields
from pathlib import Path

import click
import pytest

from phantomdb.base import settings
from phantomdb.base.errors import Refused
from phantomdb.base.settings import Limits
from phantomdb.cli import main
from phantomdb.server.admin import metrics
from phantomdb.server.node.exits import EXIT_CODES, exit_code

ROOT = Path(__file__).parents[2]
CONTEXT = click.Context(main)
COMMANDS = main.list_commands(CONTEXT)


def command(name: str) -> click.Command:
    """Return a command by its name."""
    found = main.get_command(CONTEXT, name)
    assert found is not None
    return found


@pytest.mark.parametrize("name", COMMANDS)
def test_a_command_and_its_options_say_what_they_do(name: str) -> None:
    shown = command(name)
    below = list(shown.commands.values()) if isinstance(shown, click.Group) else []
    for found in [shown, *below]:
        assert found.help
        assert found.epilog is not None
        assert found.epilog.startswith(f"Example: phantomdb {name}")
        for option in found.params:
            if isinstance(option, click.Option):
                assert option.help, f"--{option.name}"
                assert option.help.endswith((".", "]")), f"--{option.name}: a sentence"


@pytest.mark.parametrize("name", COMMANDS)
def test_a_command_is_in_the_first_help(name: str) -> None:
    assert f"phantomdb {name}" in (main.help or "")


def test_exit_codes_of_start_are_in_its_help() -> None:
    shown = command("start").help or ""
    assert all(f"{code} " in shown for _, code in EXIT_CODES)


def test_each_limit_has_its_reason_beside_it() -> None:
    lines = inspect.getsource(settings).splitlines()
    for name in [field.name for field in fields(Limits)]:
        at = next(n for n, line in enumerate(lines) if line.strip().startswith(f"{name}:"))
        assert lines[at - 1].strip().startswith("#:"), name


def test_each_public_function_has_a_docstring() -> None:
    silent = [
        f"{path.relative_to(ROOT)}:{node.lineno} {node.name}"
        for path in sorted((ROOT / "phantomdb").rglob("*.py"))
        for node in public(ast.parse(path.read_text()))
        if ast.get_docstring(node) is None
        and "overload" not in map(ast.unparse, node.decorator_list)
    ]
    assert not silent


Definition = ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef


def public(inside: ast.Module | ast.ClassDef) -> Iterator[Definition]:
    """Give public functions and classes, and what is public in those."""
    for node in inside.body:
        if isinstance(node, Definition) and not node.name.startswith("_"):
            yield node
            if isinstance(node, ast.ClassDef):
                yield from public(node)


def test_each_metric_is_described() -> None:
    described = metrics._GAUGES | metrics._COUNTERS
    assert all(text.endswith(".") for text in described.values())


def reference(page: str) -> str:
    """Return the text of a page of the reference."""
    return (ROOT / "docs" / "reference" / page).read_text()


def test_each_exit_code_of_start_is_in_the_reference() -> None:
    codes = {0, exit_code(Refused("anything else")), *(code for _, code in EXIT_CODES)}
    assert not [code for code in sorted(codes) if f"\n| {code} | " not in reference("errors.md")]


def test_alert_rules_are_valid_and_name_metrics_that_exist() -> None:
    rules = ROOT / "docs" / "operate" / "alerts.yml"
    subprocess.run(
        [Path(sys.executable).with_name("promtool"), "check", "rules", rules], check=True
    )
    for name in re.findall(r"(?:phantomdb|patroni)_\w+", rules.read_text()):
        assert f"| `{name.removesuffix('_bucket')}` |" in reference("metrics.md")
