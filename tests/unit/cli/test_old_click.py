"""The command works with every version of click that `pyproject.toml` allows."""

import subprocess
import sys

#: Before 8.4, none of click's parameter types can be subscripted at run time.
WITH_OLD_CLICK = """
import click

def refuse(cls, _):
    raise TypeError(f"type {cls.__name__!r} is not subscriptable")

click.ParamType.__class_getitem__ = classmethod(refuse)
from phantomdb.cli import main
main(["--help"])
"""


def test_help_loads_every_command_where_parameter_types_are_not_generic() -> None:
    command = [sys.executable, "-P", "-c", WITH_OLD_CLICK]
    shown = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert shown.returncode == 0, shown.stderr
    assert "start" in shown.stdout.partition("Commands:")[2]
