"""Shell completion, through a real bash."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from phantomdb.cli import main


@pytest.mark.parametrize(
    ("typed", "offered"),
    [("rebalance st", ["start", "status", "stop"]), ("start --network w", ["wan"])],
)
def test_bash_completes_commands_and_values(typed, offered):
    script = CliRunner().invoke(main, ["completion", "bash"]).stdout
    script += f"COMP_WORDS=(phantomdb {typed}); COMP_CWORD={len(typed.split())}\n"
    script += '_phantomdb_completion phantomdb; echo "${COMPREPLY[@]}"'
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    found = subprocess.check_output(["bash", "-c", script], env=os.environ | {"PATH": path})
    assert found.decode().split() == offered


@pytest.mark.parametrize(("shell", "code"), [("zsh", 0), ("fish", 0), ("csh", 2)])
def test_other_shells_get_a_script_or_an_error(shell, code):
    done = CliRunner().invoke(main, ["completion", shell])
    assert done.exit_code == code
    assert (f"_PHANTOMDB_COMPLETE={shell}_complete" in done.stdout) == (code == 0)
