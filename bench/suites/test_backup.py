"""The time and memory of a full backup, beside pg_basebackup, and the time of its restore.

One node and one PostgreSQL get the same rows, and are backed up in turn to the same disk, with
fsync. A backup's time includes the start of its command. A target is printed as met or missed, and
never asserted.

`PHANTOMDB_BENCH_BACKUP_MIB` is the size of the rows, 1,024 by default.
"""

import os
import random
import shutil
import statistics
import subprocess
import time
from pathlib import Path

import psycopg
import pytest
from kit.backup.backups import PROGRAM
from kit.cluster.nodes import running_cluster, session
from kit.sql.postgres import DURABLE, POSTGRES_BIN, postgres
from kit.targets import verdict

pytestmark = pytest.mark.timeout(3_600)

MIB = int(os.environ.get("PHANTOMDB_BENCH_BACKUP_MIB", "1024"))
ROW_BYTES = 1_000
ROUNDS = 3
SAMPLE_S = 0.02


def fill(db) -> None:
    """Create a table whose rows do not compress, so that both backups write all of their bytes."""
    db.execute("CREATE TABLE big (k int PRIMARY KEY, body bytea)")
    draw, batch = random.Random(1), 1_024
    for first in range(0, (MIB << 20) // ROW_BYTES, batch):
        with db.cursor().copy("COPY big FROM STDIN (FORMAT binary)") as copy:
            copy.set_types(["int4", "bytea"])
            for key in range(first, first + batch):
                copy.write_row((key, draw.randbytes(ROW_BYTES)))


def anonymous_mib(pid: int) -> float:
    """Return a process's resident memory without mapped files; 0 once it has ended."""
    status = Path(f"/proc/{pid}/status").read_text(encoding="ascii")
    return int((status.partition("RssAnon:")[2] or "0").split()[0]) / 1_024


def measure(command: list, node_pid: int) -> tuple[float, float, float]:
    """Run a command, and return its seconds, its peak memory, and the growth of the node's."""
    os.sync()
    before, own, node = anonymous_mib(node_pid), 0.0, 0.0
    start = time.perf_counter()
    with subprocess.Popen(list(map(str, command)), stdout=subprocess.DEVNULL) as process:
        while process.poll() is None:
            own, node = max(own, anonymous_mib(process.pid)), max(node, anonymous_mib(node_pid))
            time.sleep(SAMPLE_S)
    assert process.returncode == 0
    return time.perf_counter() - start, own, node - before


def test_full_backup(benchmark, tmp_path):
    target, ours, theirs, restores = tmp_path / "backup", [], [], []
    with (
        running_cluster(tmp_path, nodes=1) as cluster,
        postgres(**DURABLE, max_wal_size="256MB") as port,
        session(cluster.nodes[0]) as db,
        psycopg.connect(host="127.0.0.1", port=port, user="postgres", autocommit=True) as peer,
    ):
        [node] = cluster.nodes
        fill(db)
        fill(peer)
        peer.execute("CHECKPOINT")
        create = [*PROGRAM, "backup", "create", target, "--address", node.admin]
        base = [POSTGRES_BIN / "pg_basebackup", "-h", "127.0.0.1", "-p", port, "-U", "postgres"]

        def both() -> None:
            for command, results in (([*base, "-c", "fast", "-D", target], theirs), (create, ours)):
                shutil.rmtree(target, ignore_errors=True)
                results.append(measure(command, node.pid))

        benchmark.pedantic(both, rounds=ROUNDS)
        for _ in range(ROUNDS):
            shutil.rmtree(new := tmp_path / "new", ignore_errors=True)
            restores.append(measure([*PROGRAM, "restore", target, "--data", new], node.pid))
    ours_s, theirs_s, restore_s = (
        statistics.median(it[0] for it in results) for results in (ours, theirs, restores)
    )
    figures = {
        "backup s": ours_s,
        "pg_basebackup s": theirs_s,
        "backup / pg_basebackup": ours_s / theirs_s,
        "peak MiB of the command": max(it[1] for it in ours),
        "growth MiB of the node": max(it[2] for it in ours),
        "restore s": restore_s,
        "peak MiB of the restore": max(it[1] for it in restores),
    }
    benchmark.extra_info |= {what: round(value, 2) for what, value in figures.items()}
    print("", *(f"  {what}: {value:.2f}" for what, value in figures.items()), sep="\n")
    print(f"  rounds: {[round(it[0], 2) for it in ours]} and {[round(it[0], 2) for it in theirs]}")
    print(verdict("backup", "time against pg_basebackup", ours_s / theirs_s))
    print(verdict("backup", "restore against its backup", restore_s / ours_s))
