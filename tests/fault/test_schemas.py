"""Tables that change beside their rows, in transactions of all kinds, whoever is killed meanwhile.

Each session has a table of its own, and PostgreSQL has its twin, which gets what was committed.
After each transaction a node that was drawn must show what PostgreSQL does. `PHANTOM_KILLS` raises
the number of kills, `PHANTOM_SEED` draws others.
"""

import os
import random
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
import pytest
from kit.cluster.nodes import running_cluster, session

from phantomdb.tools.processes import NodeProcess

KILLS = int(os.environ.get("PHANTOM_KILLS", "4"))
SEED = int(os.environ.get("PHANTOM_SEED", "1"))
SESSIONS = 3
#: Nodes are killed so long after another, at most, in seconds.
BETWEEN_S = 3.0
#: How long a session tries to find a node that answers, in seconds.
ANSWERED_S = 60.0

#: What a column may become.
TYPES = ("int", "bigint", "text", "numeric(12, 2)")
#: The errors of a leader change after which the transaction has had no effect.
LOST = frozenset({"25006", "40001", "57P01", "57P03"})
#: The errors with an unknown outcome: a broken connection, a lost leader or a timeout.
OPEN = frozenset({None, "08006", "40003", "57014"})
#: Between two attempts, in seconds.
ATTEMPT_S = 0.05

Connection = psycopg.Connection[Any]


@dataclass(frozen=True)
class Shape:
    """The columns of a table, and those with an index."""

    columns: tuple[str, ...] = ("c0",)
    indexed: frozenset[str] = frozenset()

    def without(self, column: str) -> Shape:
        """Return it without a column."""
        columns = tuple(it for it in self.columns if it != column)
        return Shape(columns, self.indexed - {column})


class Table:
    """Draws statements that a table can take."""

    def __init__(self, name: str, seed: int) -> None:
        self.name = name
        self._draw = random.Random(seed)
        self._number = 0

    def transaction(self, shape: Shape) -> tuple[list[str], Shape]:
        """Return one, and the table's shape once it is committed."""
        texts = []
        for _ in range(self._draw.randint(1, 4)):
            text, shape = self._statement(shape)
            texts.append(text)
        return texts, shape

    def _statement(self, shape: Shape) -> tuple[str, Shape]:
        draw, table = self._draw, self.name
        column = draw.choice(shape.columns)
        self._number += 1
        number = self._number
        new = f"c{number}"
        added = Shape((*shape.columns, new), shape.indexed)
        kind = draw.choice(TYPES)
        alter = f"ALTER TABLE {table}"
        match draw.choice("iiiuudtanrxym"):
            case "u":
                return f"UPDATE {table} SET {column} = '{number}' WHERE id % 3 = 1", shape
            case "d":
                return f"DELETE FROM {table} WHERE id % 7 = {number % 7}", shape
            case "t":
                return f"TRUNCATE {table}", shape
            case "a":
                return f"{alter} ADD {new} {kind}", added
            case "n":
                return f"{alter} ADD {new} {kind} NOT NULL DEFAULT {number}", added
            case "r" if len(shape.columns) > 1:
                return f"{alter} DROP {column}", shape.without(column)
            case "m" if column not in shape.indexed:
                without = shape.without(column)
                renamed = Shape((*without.columns, new), without.indexed)
                return f"{alter} RENAME {column} TO {new}", renamed
            case "x":
                using = f"ALTER {column} TYPE {kind} USING {column}::text::numeric::{kind}"
                plain = f"ALTER {column} DROP DEFAULT, ALTER {column} DROP NOT NULL"
                return f"{alter} {plain}, {using}", shape
            case "y" if column not in shape.indexed:
                text = f"CREATE INDEX {table}_{column} ON {table} ({column})"
                return text, Shape(shape.columns, shape.indexed | {column})
        rows = f"SELECT {number * 100} + g FROM generate_series(1, {draw.randint(1, 40)}) AS g"
        return f"INSERT INTO {table} (id) {rows}", shape


class Session:
    """Changes a table through one node, and its twin."""

    def __init__(self, number: int, nodes: list[NodeProcess], twin: Connection) -> None:
        self._nodes = nodes
        self._gateway = nodes[number]
        self._twin = twin
        self._table = Table(f"changing_{number}", SEED * 100 + number)
        self._draw = random.Random(SEED * 100 + number)
        self._shape = Shape()
        #: How many transactions were committed.
        self.committed = 0

    def run(self, stops: threading.Event) -> None:
        """Go on until it is told to stop."""
        name = self._table.name
        made = f"CREATE TABLE IF NOT EXISTS {name} (id int PRIMARY KEY, c0 int)"
        self._answered(self._gateway, lambda db: db.execute(made.encode()))
        self._twin.execute(made.encode())
        while not (stops.is_set() and self.committed):
            texts, shape = self._table.transaction(self._shape)
            commits = self._draw.random() < 0.7
            outcome = self._send(texts, "COMMIT" if commits else "ROLLBACK")
            # A commit that is still on its way comes before what its own gateway asks next.
            asked = self._gateway if outcome is None else self._draw.choice(self._nodes)
            before = self._rows(self._twin)
            with self._twin.transaction() as transaction:
                for text in texts:
                    self._twin.execute(text.encode())
                found = self._answered(asked, self._rows)
                is_there = found == self._rows(self._twin)
                if outcome is None:
                    outcome = is_there
                if not outcome:
                    raise psycopg.Rollback(transaction)
                assert is_there, f"{texts} were committed, and do not show"
                self._shape = shape
                self.committed += 1
            assert outcome or found == before, f"{texts} were not committed, and show"

    def _send(self, texts: list[str], end: str) -> bool | None:
        """Return whether a transaction was committed; `None` if nobody knows."""
        ends = False
        try:
            with session(self._gateway) as db:
                db.execute("BEGIN")
                for text in texts:
                    db.execute(text.encode())
                ends = end == "COMMIT"
                db.execute(end.encode())
        except psycopg.Error as error:
            if error.sqlstate not in (*LOST, *OPEN):
                raise
            return None if ends and error.sqlstate in OPEN else False
        return ends

    def _rows(self, db: Connection) -> list[tuple[Any, ...]]:
        return db.execute(f"SELECT * FROM {self._table.name} ORDER BY id".encode()).fetchall()

    def _answered[T](self, node: NodeProcess, ask: Callable[[Connection], T]) -> T:
        """Retry a query until the node, which may be down, answers."""
        end = time.monotonic() + ANSWERED_S
        while True:
            try:
                with session(node) as db:
                    return ask(db)
            except psycopg.Error as error:
                if error.sqlstate not in (*LOST, *OPEN) or time.monotonic() > end:
                    raise
            time.sleep(ATTEMPT_S)


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_tables_match_the_commits_whichever_node_is_killed(tmp_path: Path, oracle: int) -> None:
    draw = random.Random(SEED)
    stops = threading.Event()
    with running_cluster(tmp_path) as cluster, ThreadPoolExecutor(SESSIONS) as threads:
        nodes = list(cluster.nodes)
        at = f"host=127.0.0.1 port={oracle} user=postgres dbname=postgres"
        # A statement that was prepared does not take other columns there.
        made = {"autocommit": True, "prepare_threshold": None}
        twins = [psycopg.connect(at, **made) for _ in range(SESSIONS)]
        sessions = [Session(number, nodes, twin) for number, twin in enumerate(twins)]
        runs = [threads.submit(it.run, stops) for it in sessions]
        try:
            for _ in range(KILLS):
                cluster.watch(draw.uniform(0, BETWEEN_S))
                killed = draw.choice([[node] for node in nodes] + [nodes])
                for node in killed:
                    node.kill()
                for node in killed:
                    node.start()
                for node in killed:
                    node.wait_ready()
        finally:
            stops.set()
        for run in runs:
            run.result()
        for twin, it in zip(twins, sessions, strict=True):
            twin.execute(f"DROP TABLE {it._table.name}".encode())
            twin.close()
