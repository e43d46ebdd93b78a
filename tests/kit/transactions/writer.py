"""A client that writes numbered rows at a steady pace, and connects again whatever happens.

With idempotency keys it sends each number until that is acknowledged; without, it sends each once,
and remembers those with an unknown outcome. The table has no key: a row can come twice.
"""

import threading
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import pairwise
from uuid import uuid4

import psycopg

from phantomdb.base.world import Address
from phantomdb.tools.demo.sessions import Connection, StatementOutcome, connect, outcome

#: How long acknowledgements may take to come, in seconds: Patroni needs most of a minute.
PATIENCE_S = 120.0


class Writer:
    """Writes numbered rows, and records the outcome of each."""

    def __init__(self, address: Address, *, has_keys: bool, every_s: float) -> None:
        self.table = f"written_{uuid4().hex}"
        #: When each was acknowledged, by the monotonic clock.
        self.acknowledged: dict[int, float] = {}
        self.unknown: set[int] = set()
        self.ends = threading.Event()
        self._address, self._has_keys, self._every_s = address, has_keys, every_s
        self._changed = threading.Condition()
        self._db: Connection | None = connect(address)
        self._db.execute(f"CREATE TABLE {self.table} (n int)")

    def run(self) -> None:
        """Write until `ends` is set."""
        number, due = 0, time.monotonic()
        while not self.ends.wait(due - time.monotonic()):
            due = time.monotonic() + self._every_s
            if is_done := self._write(number):
                with self._changed:
                    self.acknowledged[number] = time.monotonic()
                    self._changed.notify_all()
            number += is_done or not self._has_keys
        if self._db is not None:
            self._db.close()

    def _write(self, number: int) -> bool:
        key = f"SET LOCAL phantom.idempotency_key = '{self.table} {number}'; " * self._has_keys
        try:
            self._db = self._db or connect(self._address)
            self._db.execute(f"{key}INSERT INTO {self.table} VALUES ({number})")
        except psycopg.Error as error:
            if error.sqlstate == "PH010":
                return True
            if outcome(error, self._db) is StatementOutcome.UNKNOWN:
                self.unknown.add(number)
            if self._db is not None:
                self._db.close()
            self._db = None
            return False
        return True

    def wait_for(self, more: int) -> None:
        """Wait for the given number of further acknowledgements."""
        with self._changed:
            wanted = len(self.acknowledged) + more
            assert self._changed.wait_for(lambda: len(self.acknowledged) >= wanted, PATIENCE_S)

    def gap_s(self) -> float:
        """Return the longest time between two acknowledgements."""
        return max(later - sooner for sooner, later in pairwise(self.acknowledged.values()))

    def faults(self, address: Address) -> dict[str, int]:
        """Count the rows there that were lost, that came twice, or that were refused."""
        with connect(address) as db:
            there = Counter(number for (number,) in db.execute(f"SELECT n FROM {self.table}"))
        found = {
            "lost": len(self.acknowledged.keys() - there.keys()),
            "doubled": there.total() - len(there),
            "refused": len(there.keys() - self.acknowledged.keys() - self.unknown),
        }
        return {fault: count for fault, count in found.items() if count}


@contextmanager
def writing(address: Address, *, has_keys: bool = True, every_s: float = 0.01) -> Iterator[Writer]:
    """Run a writer from before the block starts until after it ends."""
    writer = Writer(address, has_keys=has_keys, every_s=every_s)
    with ThreadPoolExecutor(1) as thread:
        run = thread.submit(writer.run)
        try:
            writer.wait_for(10)
            yield writer
            writer.wait_for(10)
        finally:
            writer.ends.set()
            run.result()
