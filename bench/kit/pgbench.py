"""pgbench: one prepared statement after another on each of many connections."""

import re
import statistics
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

WORKLOADS = Path(__file__).parent.parent / "workloads"

#: The four sums of pgbench's tables, which agree if no TPC-B transaction was lost or ran twice.
SUMS = """
    SELECT (SELECT sum(abalance) FROM pgbench_accounts), (SELECT sum(delta) FROM pgbench_history),
           (SELECT sum(tbalance) FROM pgbench_tellers), (SELECT sum(bbalance) FROM pgbench_branches)
"""


class Ran(NamedTuple):
    """The result of a run: its rate, its number of requests, and their latencies."""

    rate: float
    count: int
    #: The median and the 99th percentile, if times were recorded.
    p50_us: float | None = None
    p99_us: float | None = None


def pgbench(
    port: int,
    script: str,
    *,
    clients: int,
    seconds: float = 0,
    each: int = 0,
    with_times: bool = False,
    database: str = "postgres",
) -> Ran:
    """Run a workload for some seconds, or until each client has had so many statements.

    The seconds include connecting, which can outlast the run with thousands of clients. With
    `with_times` the time of each statement is recorded.
    """
    limit = ("-t", str(each)) if each else ("-T", f"{seconds:.0f}")
    workload = ("-f", str(WORKLOADS / f"{script}.sql"), *limit, "-M", "prepared")
    return _run(
        port, *workload, *(["-l"] if with_times else []), clients=clients, database=database
    )


def prepared(port: int, script: Path, *, clients: int, seconds: float) -> Ran:
    """Run the statements of a file as prepared ones, for some seconds."""
    workload = ("-f", str(script), "-T", f"{seconds:.0f}", "-M", "prepared")
    return _run(port, *workload, clients=clients, database="postgres")


def builtin(
    port: int,
    script: str,
    *,
    clients: int,
    seconds: float,
    protocol: str,
    database: str = "postgres",
) -> Ran:
    """Run one of pgbench's own workloads for some seconds, on the tables of `pgbench -i`."""
    return _run(
        port,
        "-b",
        script,
        "-T",
        f"{seconds:.0f}",
        "-M",
        protocol,
        clients=clients,
        database=database,
    )


def initialize(port: int, steps: str, *, scale: int, database: str = "postgres") -> None:
    """Run some steps of `pgbench -i`, such as "dtp" for the tables and "gv" for their rows."""
    command = ["pgbench", "-h", "127.0.0.1", "-p", str(port), "-U", "postgres", "-q"]
    command += ["-i", "-I", steps, "-s", str(scale), database]
    done = subprocess.run(command, check=False, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


def _run(port: int, *arguments: str, clients: int, database: str) -> Ran:
    with TemporaryDirectory(prefix="pgbench-") as folder:
        command = [
            *("pgbench", "-h", "127.0.0.1", "-p", str(port), "-U", "postgres", "-n"),
            *("-c", str(clients), "-j", "1", *arguments, database),
        ]
        done = subprocess.run(command, check=False, capture_output=True, text=True, cwd=folder)
        assert done.returncode == 0, done.stderr
        out = done.stdout
        # The third field of each log line is the statement's time.
        logs = [path.read_text() for path in Path(folder).glob("pgbench_log.*")]
        took_us = [int(line.split()[2]) for log in logs for line in log.splitlines()]
    assert "number of failed transactions: 0 " in out, out
    rate = re.search(r"tps = ([0-9.]+)", out)
    count = re.search(r"transactions actually processed: ([0-9]+)", out)
    assert rate is not None, out
    assert count is not None, out
    assert bool(took_us) == ("-l" in arguments), out
    found = Ran(float(rate[1]), int(count[1]))
    if not took_us:
        return found
    times = statistics.quantiles(took_us, n=100)
    return found._replace(p50_us=times[49], p99_us=times[98])
