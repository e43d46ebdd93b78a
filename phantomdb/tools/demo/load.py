"""Distributes the tables, and loads them by INSERTs of 1,000 rows through each node in turn.

Each batch goes to the oracle first, which detects duplicate keys in the data. An INSERT is retried
after a temporary error or an unknown outcome. It is atomic, so a duplicate key on the retry means
that the first attempt committed.
"""

from collections.abc import Callable, Sequence
from functools import cache
from itertools import cycle
from pathlib import Path

import psycopg
from tenacity import Retrying, retry_if_exception_type, wait_fixed

from phantomdb.base.errors import PhantomError
from phantomdb.base.world import Clock
from phantomdb.tools.demo import flights
from phantomdb.tools.demo.check import Checks
from phantomdb.tools.demo.flights import Row, Table
from phantomdb.tools.demo.oracle import Oracle
from phantomdb.tools.demo.output import Output
from phantomdb.tools.demo.sessions import Connection, StatementOutcome, connect, explain, outcome
from phantomdb.tools.processes import Cluster, Deadline, NodeProcess

#: Rows of one INSERT.
BATCH_ROWS = 1_000
#: How long one batch is retried. An election takes a second or two.
BATCH_S = 30.0
#: Between two tries, in seconds.
AGAIN_S = 0.05

#: Sleeps, and raises `NodeFailed` if a node exits unexpectedly.
type Watch = Callable[[float], None]


class LoadFailed(PhantomError):
    """A table or its rows could not be written."""


class _Interrupted(LoadFailed):
    """An INSERT has failed, but another attempt may succeed."""


class Loader:
    """Writes tables through all nodes of a cluster."""

    def __init__(self, cluster: Cluster, output: Output, clock: Clock) -> None:
        self._cluster = cluster
        self._output = output
        self._clock = clock

    def load(self, folder: Path, oracle: Oracle, checks: Checks, *, rows_max: int | None) -> None:
        """Create and fill all tables, here and in the oracle, and compare the counts."""
        lines = []
        for table in flights.TABLES:
            seconds = self._load_table(table, folder, oracle, rows_max)
            rows = oracle.count(table)
            lines.append((table.name, rows, f"{seconds:.1f}", round(rows / max(seconds, 1e-3))))
        self._output.table(("table", "rows", "seconds", "rows/s"), lines)
        wanted = [oracle.count(table) for table in flights.TABLES]
        name = "every node counts the rows that were loaded"
        compare_counts(name, self._cluster.nodes, wanted, checks)

    def _load_table(
        self, table: Table, folder: Path, oracle: Oracle, rows_max: int | None
    ) -> float:
        start_ns = self._clock.monotonic_ns()
        total = table.rows if rows_max is None else min(table.rows, rows_max)
        size = table.batch_rows(BATCH_ROWS)
        oracle.create(table)
        with connect(self._cluster.nodes[0].pg) as first:
            try:
                first.execute(table.create())
                first.execute(table.distribute())
            except psycopg.Error as error:
                raise LoadFailed(f"CREATE TABLE {table.name}: {explain(error)}") from error
        watch = self._cluster.watch
        writers = [BatchWriter(node, table, watch, self._clock) for node in self._cluster.nodes]
        turns = cycle(writers)
        try:
            with self._output.progress(table.name, total) as advance:
                for batch in flights.batches(table, folder, batch_rows=size, rows_max=rows_max):
                    oracle.insert(table, batch)
                    next(turns).write(batch)
                    advance(len(batch))
        finally:
            for writer in writers:
                writer.close()
        return (self._clock.monotonic_ns() - start_ns) / 1e9


class BatchWriter:
    """Writes batches of one table through one node, reconnecting as needed."""

    def __init__(self, node: NodeProcess, table: Table, watch: Watch, clock: Clock) -> None:
        self._node = node
        self._table = table
        self._watch = watch
        self._clock = clock
        self._connection: Connection | None = None
        #: The INSERT for each size of a batch.
        self._insert = cache(table.insert)
        #: Whether an earlier attempt at the current batch has an unknown outcome.
        self._may_have_committed = False

    def write(self, batch: Sequence[Row]) -> None:
        """Insert a batch, exactly once; raises `LoadFailed`, `NodeFailed`."""
        deadline = Deadline(self._clock, BATCH_S)
        self._may_have_committed = False
        retrying = Retrying(
            retry=retry_if_exception_type(_Interrupted),
            stop=lambda _: not deadline.left_s,
            wait=wait_fixed(AGAIN_S),
            sleep=self._watch,
            reraise=True,
        )
        retrying(self._attempt, batch)

    def _attempt(self, batch: Sequence[Row]) -> None:
        values = [value for row in batch for value in row]
        try:
            self._connection = self._connection or connect(self._node.pg)
            # Prepared: the text of 1,000 rows is parsed once a connection.
            self._connection.execute(self._insert(len(batch)), values, prepare=True)
        except psycopg.errors.UniqueViolation as error:
            if not self._may_have_committed:
                raise LoadFailed(self._describe(error)) from error
        except psycopg.Error as error:
            result = outcome(error, self._connection)
            self._may_have_committed |= result is StatementOutcome.UNKNOWN
            if self._connection is not None and self._connection.closed:
                self.close()
            failure = LoadFailed if result is StatementOutcome.REFUSED else _Interrupted
            raise failure(self._describe(error)) from error

    def close(self) -> None:
        """Close the connection."""
        if self._connection is not None:
            self._connection.close()
        self._connection = None

    def _describe(self, error: psycopg.Error) -> str:
        return f"INSERT INTO {self._table.name} on {self._node.name}: {explain(error)}"


def compare_counts(
    name: str, nodes: Sequence[NodeProcess], wanted: Sequence[int], checks: Checks
) -> None:
    """Count the rows of all tables through each node."""
    wrong = []
    for node in nodes:
        with connect(node.pg) as connection:
            for table, rows in zip(flights.TABLES, wanted, strict=True):
                [(count,)] = connection.execute(table.count()).fetchall()
                if count != rows:
                    wrong.append(f"{node.name}: {count:,} of {rows:,} {table.name}")
    checks.add(name, holds=not wrong, detail="; ".join(wrong) or f"{sum(wanted):,} rows")
