"""A saga that leaves a trace, for worker processes. Its input says where and how it fails.

Database steps add a row to the table `trace`, which has no unique key, so a second effect shows.
Every call also appends a line to the file `calls` in the current directory, which no rollback
takes back.
"""

import json
import time
from pathlib import Path

from phantomdb import Refused, Retry, Saga

TABLE = """
    CREATE TABLE trace (number int, rank bigint, what text);
    CREATE INDEX ON trace (number)
"""
#: "d" is a database step and "x" an external one. The last is the pivot.
STEPS = ("d1", "x2", "d3", "d4", "x5", "x6")

traced = Saga("traced")


def record(step, what):
    number = step.input["number"]
    with Path("calls").open("a") as calls:
        calls.write(json.dumps([number, what, step.key]) + "\n")
    if step.name.startswith("d"):
        sql = "INSERT INTO trace SELECT %s, count(*), %s FROM trace WHERE number = %s"
        step.db.execute(sql, [number, what, number])
    time.sleep(step.input.get("sleep_s", 0))


def run(step):
    record(step, step.name)
    if step.input.get("fails_at") == step.name:
        raise Refused if step.input["refuses"] else ConnectionError("planned")


def undo(step):
    record(step, f"-{step.name}")


for name in STEPS:
    traced.step(
        name=name,
        compensate=undo,
        retry=Retry(attempts=2),
        external=name.startswith("x"),
        pivot=name == STEPS[-1],
    )(run)
