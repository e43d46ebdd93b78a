"""The provider that runs a program: what the program gets, and every way in which it can fail."""

import json
import shlex
import time
from pathlib import Path

import pytest

from phantomdb.base.errors import UsageError
from phantomdb.tools.scaler.command import CommandProvider
from phantomdb.tools.scaler.provider import Members, ProviderFailed

MEMBERS = Members("c1", {"n1": "a:1", "n2": "b:2"})


def provider(script, *, timeout_s=30):
    return CommandProvider(shlex.join(["sh", "-c", script, "sh"]), timeout_s=timeout_s)


def test_the_program_gets_the_action_as_an_argument_and_the_request_as_json(tmp_path):
    provider(f'cat >{tmp_path}/"$1"').release("$(x); y", MEMBERS)
    assert json.loads((tmp_path / "release").read_text()) == {
        "action": "release",
        "cluster": "c1",
        "members": ["n1", "n2"],
        "join": "a:1,b:2",
        "name": "$(x); y",
    }
    assert provider("""echo '{"nodes": ["n2"]}'""").nodes(MEMBERS) == ["n2"]
    assert provider("""echo '{"name": null}'""").victim(["n1"], MEMBERS) is None


@pytest.mark.parametrize(
    ("script", "said"),
    [
        ("echo over quota >&2; exit 4", "`sh nodes` has exited with code 4: over quota"),
        ("echo hello", "printed 'hello.*instead of a JSON object"),
        ("echo '[]'", "instead of a JSON object"),
        ("""echo '{"nodes": [1]}'""", r'like \{"nodes": \[NAME'),
        ("head -c 2000000 /dev/zero | tr '\\0' '['", "instead of a JSON object"),
    ],
)
def test_a_failure_says_what_the_program_did(script, said):
    with pytest.raises(ProviderFailed, match=said):
        provider(script).nodes(MEMBERS)


def test_a_program_that_hangs_is_killed_with_its_children(tmp_path):
    with pytest.raises(ProviderFailed, match="`sh grow` has not finished within 1 s"):
        provider(f"sleep 100 & echo $! >{tmp_path}/pid; wait", timeout_s=1).grow(1, MEMBERS)
    command = Path(f"/proc/{int((tmp_path / 'pid').read_text())}/cmdline")
    deadline = time.monotonic() + 30
    while command.exists() and command.read_bytes():
        assert time.monotonic() < deadline
        time.sleep(0.01)


@pytest.mark.parametrize("command", ["", "'open", "/no/such/program"])
def test_a_command_that_cannot_run_is_refused_at_once(command):
    with pytest.raises(UsageError, match="--command"):
        CommandProvider(command, timeout_s=1)
