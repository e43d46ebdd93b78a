"""Paces the programs of `tests/fault/test_job_queues.py`, so that a node dies while they work."""

import os
import select
import sys
from collections.abc import Iterator
from itertools import count

PORT = int(os.environ["REDIS_PORT"])
WAIT_S = 90
#: Longer than a row's key.
PAYLOAD = bytes(range(256)) * 80
_JOBS = 8


def rounds() -> Iterator[range]:
    """Yield job numbers. Ask for the kill after one round, and end one round after it is done."""
    is_last = False
    for start in count(0, _JOBS):
        yield range(start, start + _JOBS)
        if is_last:
            print(f"finished {start + _JOBS}")  # noqa: T201
            return
        if not start:
            print("working", flush=True)  # noqa: T201
        is_last = bool(select.select([sys.stdin], [], [], 0)[0])
