"""Backups, restores and feeds in tests: their commands, and a copy that a feed maintains."""

import json
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Self

from kit.cluster.nodes import running_cluster

from phantomdb.tools.processes import Cluster, NodeProcess

PROGRAM = (sys.executable, "-P", "-m", "phantomdb")
COMMAND_S = 240


def attempt(*words, **options) -> subprocess.CompletedProcess[str]:
    """Run a command of `phantomdb` to its end."""
    command = [*PROGRAM, *map(str, words)]
    return subprocess.run(
        command, capture_output=True, text=True, check=False, timeout=COMMAND_S, **options
    )


def run(*words, **options) -> list[dict]:
    """Run a command that must succeed, and return its JSON lines."""
    done = attempt(*words, "--json", **options)
    assert done.returncode == 0, done.stderr
    return [json.loads(line) for line in done.stdout.splitlines()]


def back_up(node: NodeProcess, folder: Path, command: str = "create") -> dict:
    """Take a full backup, or with `follow` add the changes once."""
    once = ["--once"] if command == "follow" else []
    [piece] = run("backup", command, folder, "--address", node.admin, *once)
    return piece


@contextmanager
def restored(folder: Path, home: Path, at: object = None, **options) -> Iterator[Cluster]:
    """Restore a backup below `home`, and run it as a cluster of one."""
    run("restore", folder, "--data", home / "n1", *(() if at is None else ("--at", at)))
    with running_cluster(home, nodes=1, **options) as cluster:
        yield cluster


class Printing:
    """A command that runs in the background, and the JSON lines that it has printed."""

    def __init__(self, *words) -> None:
        command = [*PROGRAM, *map(str, words), "--json"]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        self.lines: list[dict] = []
        self._reader = threading.Thread(target=self._read)
        self._reader.start()

    def _read(self) -> None:
        for line in self.process.stdout:
            if line.endswith("\n"):
                self.lines.append(json.loads(line))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_) -> None:
        self.kill()

    def kill(self) -> None:
        """Send SIGKILL, and read the rest of the output."""
        self.process.kill()
        self.process.wait()
        self._reader.join()
        self.process.stdout.close()

    def reached(self, field: str) -> int:
        """Return the newest timestamp under `field`. The command must be running."""
        assert self.process.poll() is None, f"the command ended with {self.process.returncode}"
        return next((int(it[field]) for it in reversed(self.lines[:]) if field in it), 0)


def apply_lines(lines: list[dict], copy: dict | None = None) -> dict[str, dict[str, dict]]:
    """Apply a feed's lines to rows by table and key, checking that each follows from the last."""
    copy, resolved, newest = {} if copy is None else copy, 0, {}
    for line in lines:
        if "resolved" in line:
            assert int(line["resolved"]) >= resolved
            resolved = int(line["resolved"])
            continue
        assert int(line["ts"]) > resolved, f"{line} comes after its mark"
        rows = copy.setdefault(line["table"], {})
        if line.get("reset"):
            rows.clear()
            continue
        key = json.dumps(line["key"])
        assert int(line["ts"]) > newest.get((line["table"], key), 0), f"{line} is out of order"
        newest[line["table"], key] = int(line["ts"])
        assert rows.pop(key, None) == line["before"], line
        if line["after"] is not None:
            rows[key] = line["after"]
    return copy


def rows_of(copy: dict, table: str) -> list[tuple]:
    """Return a copied table's rows, sorted."""
    return sorted(tuple(row.values()) for row in copy.get(table, {}).values())
