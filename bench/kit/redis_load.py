"""Runs redis-benchmark, which counts requests, for the time of a cell."""

import subprocess
from collections.abc import Callable, Sequence
from typing import NamedTuple

from kit.cells import SECONDS
from kit.cpu import used_s


class Taken(NamedTuple):
    """Commands per second, the processor time that the server spent on each, and their number."""

    rate: float
    cpu_us: float
    requests: int


def command(port: int, *arguments: object) -> list[str]:
    return ["redis-benchmark", "-p", str(port), "--csv", *map(str, arguments)]


def run(port: int, requests: int, *arguments: object) -> float:
    """Send some requests, and return their seconds. An error reply fails the call."""
    output = subprocess.check_output(
        command(port, "-n", requests, *arguments), text=True, timeout=600
    )
    # Its latencies end at a reply's first byte, so only the rate gives the whole time.
    return requests / float(output.splitlines()[-1].split('","')[1])


def take(
    port: int,
    pids: Sequence[int],
    batch: int,
    *arguments: object,
    prepare: Callable[[], object] = lambda: None,
) -> Taken:
    """Send batches of requests for one cell. `prepare` runs before each, and is not measured."""
    requests, seconds, cpu_s = 0, 0.0, 0.0
    while not requests or seconds < SECONDS:
        prepare()
        before_s = used_s(pids)
        seconds += run(port, batch, *arguments)
        cpu_s += used_s(pids) - before_s
        requests += batch
    return Taken(requests / seconds, cpu_s / requests * 1e6, requests)
