"""No text of a user can send control sequences to the terminal."""

import io
import json
import logging
import sys

import click
import pytest
from click.testing import CliRunner

from phantomdb.base.errors import PhantomError
from phantomdb.cli import main
from phantomdb.cli.escaping import escape_standard_streams
from phantomdb.cli.output import TerminalOutput
from phantomdb.server.node.logs import JsonFormatter
from phantomdb.server.node.world import RealWorld

#: Sets the window's title, clears the screen with a C1 code, and rewrites and reverses its line.
NAME = "t\x1b]0;title\x07\x9b2J\r\x7f\u202eend"
SHOWN = r"t\u001b]0;title\u0007\u009b2J\u000d\u007f\u202eend"


class Terminal(io.StringIO):
    def isatty(self):
        return True


def terminal_output(monkeypatch):
    terminal = Terminal()
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setenv("COLUMNS", "300")
    monkeypatch.delenv("NO_COLOR", raising=False)
    monkeypatch.setattr(sys, "stdout", terminal)
    monkeypatch.setattr(sys, "stderr", terminal)
    escape_standard_streams()
    return TerminalOutput(RealWorld.make().clock), terminal


def during_progress(output, label, text):
    with output.progress(label, 1):
        click.echo(text, err=True)


def with_gauge(output):
    with output.gauge("rows") as show:
        show(1, 2, NAME)


WRITERS = {
    "line": lambda it: it.say(NAME),
    "heading": lambda it: it.heading(NAME),
    "cell": lambda it: it.table(["name"], [[NAME]]),
    "column": lambda it: it.table([NAME], [[1]]),
    "verdict": lambda it: it.verdict("check", holds=False, detail=NAME),
    "error": lambda it: it.fail(PhantomError(NAME)),
    "hint": lambda it: it.fail(PhantomError("failed", hint=NAME)),
    "label": lambda it: during_progress(it, f"[/]{NAME}", ""),
    "beside a bar": lambda it: during_progress(it, "loading", NAME),
    "note": with_gauge,
    "echo": lambda _: click.echo(NAME),
    "lines": lambda _: sys.stdout.writelines([NAME]),
    "log": lambda _: logging.StreamHandler().emit(logging.makeLogRecord({"msg": NAME})),
}


@pytest.mark.parametrize("writer", WRITERS)
def test_every_way_to_print_escapes_control_characters(monkeypatch, writer):
    output, terminal = terminal_output(monkeypatch)
    WRITERS[writer](output)
    assert SHOWN in terminal.getvalue()
    assert "\x1b]" not in terminal.getvalue()


def test_colours_remain_and_a_value_cannot_add_rows_to_a_table(monkeypatch):
    output, terminal = terminal_output(monkeypatch)
    output.verdict("café 表", holds=True)
    output.table(["name"], [["a\nb\tc"]])
    verdict, _, _, row = terminal.getvalue().splitlines()
    assert (verdict, row.strip()) == ("\x1b[32mOK\x1b[0m  café 表", r"a\nb\tc")


def test_an_escaped_line_of_json_has_the_same_value(monkeypatch):
    _, terminal = terminal_output(monkeypatch)
    click.echo(json.dumps([NAME], ensure_ascii=False))
    assert terminal.getvalue().strip().isprintable()
    assert json.loads(terminal.getvalue()) == [NAME]


def test_the_program_escapes_the_errors_of_its_parser():
    assert SHOWN in CliRunner().invoke(main, ["status", NAME]).stderr


def test_a_line_of_the_nodes_log_has_no_control_characters():
    record = logging.makeLogRecord({"msg": f"{NAME}\n", "fields": {"statement": NAME}})
    assert JsonFormatter("n1").format(record).isprintable()
