"""The instructions of short statements under callgrind, which do not drift as times do.

    PHANTOMDB_BENCH_BEFORE=OTHER_VENV/bin/python pytest -s bench/suites/test_instructions.py

Only the reactor's turns are counted, so work that a build leaves to a worker is missing.
"""

import re
import shutil
import subprocess

import pytest
from kit.builds import BEFORE
from kit.cluster.nodes import running_cluster, session
from kit.sql.short_queries import SCHEMA, STATEMENTS, WRITES
from psycopg import RawCursor

from phantomdb.tools.processes import COMMAND

RUNS = 100
CALLGRIND = (
    *("valgrind", "--quiet", "--tool=callgrind", "--fair-sched=yes", "--instr-atstart=no"),
    "--toggle-collect=*Connections::turn",
)


def control(node, option):
    command = ["callgrind_control", option, str(node.pid)]
    subprocess.run(command, check=True, capture_output=True, timeout=60)


def repeat(db, sql):
    for value in range(1, RUNS + 1):
        RawCursor(db).execute(sql, [value], prepare=True)


@pytest.mark.timeout(900)
@pytest.mark.parametrize("python", [it for it in (BEFORE, COMMAND[0]) if it])
def test_instructions(tmp_path, python):
    assert shutil.which("valgrind"), "apt-get install valgrind"
    statements = STATEMENTS | WRITES
    command = (*CALLGRIND, f"--callgrind-out-file={tmp_path}/dump", python, *COMMAND[1:])
    with running_cluster(tmp_path, nodes=1, command=command) as cluster:
        [node] = cluster.nodes
        with session(node) as db:
            db.execute(SCHEMA)
            for sql in statements.values():
                repeat(db, sql)

            print(f"\n{python}")
            control(node, "--instr=on")
            # Timers pile up while valgrind translates the code again.
            repeat(db, STATEMENTS["by key"])
            control(node, "--zero")
            for number, (name, sql) in enumerate(statements.items(), 1):
                repeat(db, sql)
                control(node, "--dump")
                dump = (tmp_path / f"dump.{number}").read_text()
                count = int(re.search(r"^totals: (\d+)", dump, re.MULTILINE)[1])
                assert count, "the reactor's turn has another name"
                print(f"| {name} | {count // RUNS:,} |")
            control(node, "--instr=off")
