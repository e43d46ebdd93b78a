"""What a node takes of its machine: memory of its process, bytes of its folders, its own metrics.

Read from outside, from `/proc`, the file system and `/metrics`, so that a node cannot be wrong
about itself.
"""

import http.client
import json
from pathlib import Path
from typing import Any

from kit.cluster.nodes import wait_until

from phantomdb.tools.processes import NodeProcess

MIB = 1 << 20
#: How long an admin API may take to answer, in seconds.
LOOK_S = 30.0


def resident_mib(node: NodeProcess) -> tuple[int, int]:
    """Return what a node's process holds of memory, now and at most since its start, in MiB."""
    status = Path(f"/proc/{node.pid}/status").read_text(encoding="ascii")
    fields = dict(line.split(":", 1) for line in status.splitlines())
    return _kib(fields["VmRSS"]) >> 10, _kib(fields["VmHWM"]) >> 10


def reset_peak_memory(node: NodeProcess) -> None:
    """Make the peak of `resident_mib` start again from the present size."""
    Path(f"/proc/{node.pid}/clear_refs").write_text("5", encoding="ascii")


def _kib(field: str) -> int:
    number, unit = field.split()
    assert unit == "kB", f"/proc counts in {unit}"
    return int(number)


def answer_of(node: NodeProcess, path: str) -> dict[str, Any]:
    """Return what the admin API answers."""
    connection = http.client.HTTPConnection(node.admin.host, node.admin.port, timeout=LOOK_S)
    try:
        connection.request("GET", path)
        answer: dict[str, Any] = json.load(connection.getresponse())
        return answer
    finally:
        connection.close()


def folder_bytes(folder: Path) -> int:
    """Return the bytes of all files of a folder; those that go meanwhile do not count."""
    total = 0
    for path in folder.iterdir():
        try:
            total += path.stat().st_size
        except FileNotFoundError:
            continue
    return total


def _metric_lines(node: NodeProcess) -> list[str]:
    connection = http.client.HTTPConnection(node.admin.host, node.admin.port, timeout=LOOK_S)
    try:
        connection.request("GET", "/metrics")
        return connection.getresponse().read().decode().splitlines()
    finally:
        connection.close()


def series(node: NodeProcess, name: str) -> dict[str, int]:
    """Return the numbers of a metric with labels, by the text of those labels."""
    pairs = (line.rsplit(" ", 1) for line in _metric_lines(node) if line.startswith(f"{name}{{"))
    return {labels.removeprefix(name): int(float(value)) for labels, value in pairs}


def metric(node: NodeProcess, name: str) -> int:
    """Return one number of a node's `/metrics`."""
    values = [line.split()[-1] for line in _metric_lines(node) if line.startswith(f"{name} ")]
    assert len(values) == 1, f"{node.name} tells {name} {len(values)} times"
    return int(float(values[0]))


def wait_zero(node: NodeProcess, name: str) -> None:
    """Wait until a gauge is 0. A node ends the work of an earlier test in the background."""
    wait_until(node, f"{name} is 0", lambda: metric(node, name) == 0)
