"""Draws scripts for `interleaving.py` under a seed: transactions over a few small tables.

Values are few, so that sessions meet at rows, keys and unique values. What is left out:

- Sequences: PostgreSQL runs some statements twice here, and numbers that were taken are gone.
- Isolation level SERIALIZABLE: which transaction fails is each server's own.
- A change of the schema beside REPEATABLE READ: a snapshot sees the table as it was in PhantomDB,
  with its rows where PostgreSQL has emptied it. So a script has either. Nor do such scripts have
  deferred foreign keys, for which PostgreSQL refuses to change a table.
- REPEATABLE READ without a read to begin with: the snapshot of a first statement that waits is of
  before that in PostgreSQL, and of after it in PhantomDB.
- A first SET CONSTRAINTS behind a savepoint: PostgreSQL does not take that one back.
- Updates that move unique values of several rows: PostgreSQL fails at the first that is taken in
  the order of its file.
"""

import random
from collections.abc import Sequence

from kit.transactions.interleaving import NAMES, Line, Script

#: Transactions of a session.
TRANSACTIONS = (1, 3)
#: Statements of a transaction.
STATEMENTS = (1, 8)

#: Statements and how often they are drawn. `{k}` is a key, `{v}` a small value, `{u}` a unique one,
#: `{n}` a new key, `{r}` a RETURNING or nothing, `{lock}` one of the locks of rows.
READS = {
    "SELECT * FROM parent ORDER BY k": 4,
    "SELECT * FROM parent WHERE k = {k}": 4,
    "SELECT k, u FROM parent WHERE v = {v}": 2,
    "SELECT k FROM parent WHERE u = {u}": 2,
    "SELECT * FROM child WHERE k = {k}": 2,
    "SELECT * FROM loose WHERE v >= {v}": 2,
    "SELECT v, count(*) FROM loose GROUP BY v": 1,
    "SELECT p.k, c.id, c.v FROM parent p LEFT JOIN child c ON c.k = p.k": 2,
    "SELECT sum(v), count(*) FROM parent": 1,
}
LOCKS = {
    "SELECT * FROM parent WHERE k = {k} FOR {lock}": 5,
    "SELECT * FROM parent WHERE v = {v} FOR {lock}": 2,
    "SELECT k, v FROM parent ORDER BY k LIMIT 2 FOR {lock}": 1,
    "SELECT id FROM child WHERE k = {k} FOR {lock}": 1,
    "SELECT v, t FROM loose WHERE v = {v} FOR {lock}": 1,
    "SELECT p.k, c.id FROM parent p JOIN child c ON c.k = p.k WHERE p.k = {k} FOR {lock}": 1,
}
WRITES = {
    "INSERT INTO parent VALUES ({n}, {u}, {v}){r}": 6,
    "INSERT INTO parent VALUES ({k}, {u}, {v}, 'a'), ({n}, NULL, {v}, 'b'){r}": 2,
    "INSERT INTO parent VALUES ({n}, {u}, {v}) ON CONFLICT DO NOTHING{r}": 3,
    "INSERT INTO parent VALUES ({k}, {u}, {v}) ON CONFLICT (k) DO UPDATE SET v = {v}{r}": 3,
    "INSERT INTO parent VALUES ({n}, {u}, 1) ON CONFLICT (u) DO UPDATE SET v = parent.v + 1{r}": 3,
    "INSERT INTO child VALUES ({n}, {k}, {v}){r}": 6,
    "INSERT INTO child SELECT k + 10, k, v FROM parent WHERE v = {v}{r}": 1,
    "INSERT INTO child VALUES ({k}, {k}, {v}) ON CONFLICT (id) DO UPDATE SET k = excluded.k{r}": 2,
    "INSERT INTO loose VALUES ({v}, 'n'), ({v}, 'm'){r}": 2,
    "UPDATE parent SET v = v + 1 WHERE k = {k}{r}": 6,
    "UPDATE parent SET v = {v} WHERE v = {v}{r}": 3,
    "UPDATE parent SET u = {u} WHERE k = {k}{r}": 3,
    "UPDATE parent SET k = {n} WHERE k = {k}{r}": 2,
    "UPDATE parent SET v = v + 1{r}": 1,
    "UPDATE parent SET t = 'x' WHERE u = {u}{r}": 2,
    "UPDATE child SET k = {k} WHERE id = {k}{r}": 3,
    "UPDATE child SET v = v + 1 WHERE k = {k}{r}": 2,
    "UPDATE child SET v = p.v FROM parent p WHERE p.k = child.k AND p.k = {k}{r2}": 1,
    "UPDATE loose SET v = v + 1 WHERE v = {v}{r}": 3,
    "DELETE FROM parent WHERE k = {k}{r}": 5,
    "DELETE FROM parent WHERE v = {v}{r}": 2,
    "DELETE FROM parent WHERE u = {u}{r}": 1,
    "DELETE FROM child WHERE k = {k}{r}": 3,
    "DELETE FROM child WHERE id = {k}{r}": 3,
    "DELETE FROM loose WHERE v = {v}{r}": 3,
    "DELETE FROM loose": 1,
}
ERRORS = {
    "SELECT 1 / 0": 2,
    "SELECT nothing FROM parent": 1,
    "INSERT INTO parent VALUES ({n}, {u}, NULL)": 1,
    "UPDATE parent SET v = 100 WHERE k = {k}": 2,
    "UPDATE parent SET v = 1 / v WHERE k = {k}": 1,
    "INSERT INTO loose VALUES ({v}, repeat('x', 9))": 1,
}
#: `{s}` is the session.
SCHEMA = {
    "CREATE TABLE own_{s} (k int PRIMARY KEY, v int)": 4,
    "CREATE TABLE own_{s} AS SELECT k, v FROM parent": 1,
    "INSERT INTO own_{s} SELECT k, v FROM parent{r}": 4,
    "SELECT * FROM own_{s}": 3,
    "ALTER TABLE own_{s} ADD COLUMN w int DEFAULT 5": 2,
    "DROP TABLE own_{s}": 1,
    "ALTER TABLE parent ADD COLUMN x{s} int DEFAULT {v}": 2,
    "ALTER TABLE parent DROP CONSTRAINT parent_v_check": 1,
    "ALTER TABLE child ALTER v TYPE bigint": 1,
    "ALTER TABLE loose ADD COLUMN x{s} text": 2,
    "ALTER TABLE loose DROP COLUMN x{s}": 2,
    "CREATE INDEX parent_v_{s} ON parent (v)": 2,
    "CREATE UNIQUE INDEX loose_v_{s} ON loose (v)": 2,
    "DROP INDEX loose_v_{s}": 1,
    "TRUNCATE loose": 2,
    "TRUNCATE parent CASCADE": 1,
}
PARENT = """\
CREATE TABLE parent (k int PRIMARY KEY, u int UNIQUE, v int NOT NULL CHECK (v < 50), t text)"""
STRENGTHS = ["UPDATE", "NO KEY UPDATE", "SHARE", "KEY SHARE"]
SAVEPOINTS = ["SAVEPOINT s", "SAVEPOINT r", "RELEASE s", "ROLLBACK TO r", *["ROLLBACK TO s"] * 4]
ACTIONS = ["", "", " ON DELETE CASCADE", " ON DELETE SET NULL", " ON UPDATE CASCADE"]
INDEXES = [
    "CREATE INDEX ON parent (v)",
    "CREATE INDEX ON child (k)",
    "CREATE INDEX ON loose (v)",
    "CREATE UNIQUE INDEX ON child (v) WHERE v > 3",
]


class Generator:
    """Draws a script."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.has_schema_changes = self.random.random() < 0.25

    def script(self) -> Script:
        """Return a script: its sessions take turns at random."""
        protocol = self.random.choice(["simple", "text", "binary"])
        setup = self._setup()
        programs = [self._program(name) for name in NAMES[: self.random.randint(2, 3)]]
        lines = []
        while programs := [program for program in programs if program]:
            lines.append(self.random.choice(programs).pop(0))
        tables = ["parent", "child", "loose"]
        own = [f"own_{name}" for name in NAMES]
        return Script(setup, lines, tables, [*tables, *own], protocol)

    def _setup(self) -> Sequence[str]:
        action = self.random.choice(ACTIONS)
        if not self.has_schema_changes and self.random.random() < 0.4:
            action += self.random.choice([" DEFERRABLE", " DEFERRABLE INITIALLY DEFERRED"])
        return [
            PARENT,
            f"CREATE TABLE child (id int PRIMARY KEY, k int REFERENCES parent{action}, v int)",
            "CREATE TABLE loose (v int, t varchar(4))",
            *(index for index in INDEXES if self.random.random() < 0.4),
            "INSERT INTO parent VALUES (1, 11, 0), (2, 12, 1), (3, 13, 1), (4, NULL, 2)",
            "INSERT INTO child VALUES (1, 1, 0), (2, 1, 1), (3, 3, 2)",
            "INSERT INTO loose VALUES (0, 'a'), (1, 'b'), (1, 'b'), (2, 'c')",
        ]

    def _program(self, name: str) -> list[Line]:
        lines = []
        for _ in range(self.random.randint(*TRANSACTIONS)):
            lines += [Line(name, sql) for sql in self._transaction(name)]
        return lines

    def _transaction(self, name: str) -> list[str]:
        if self.random.random() < 0.25:
            return [self._statement(name)]
        keeps_snapshot = not self.has_schema_changes and self.random.random() < 0.5
        level = " ISOLATION LEVEL REPEATABLE READ" if keeps_snapshot else ""
        lines = [f"BEGIN{level}"]
        if level:
            lines.append("SELECT count(*) FROM loose")
        has_savepoint = has_set = False
        for _ in range(self.random.randint(*STATEMENTS)):
            if self.random.random() < 0.25:
                # Mostly one that is there.
                has_one = has_savepoint or self.random.random() < 0.03
                lines.append(self.random.choice(SAVEPOINTS) if has_one else SAVEPOINTS[0])
                has_savepoint = True
            elif self.random.random() < 0.03 and (has_set or not has_savepoint):
                has_set = True
                lines.append(f"SET CONSTRAINTS ALL {self.random.choice(['DEFERRED', 'IMMEDIATE'])}")
            else:
                lines.append(self._statement(name))
        return [*lines, self.random.choice(["COMMIT", "COMMIT", "COMMIT", "ROLLBACK"])]

    def _statement(self, name: str) -> str:
        kinds = [(READS, 25), (LOCKS, 15), (WRITES, 55), (ERRORS, 4)]
        if self.has_schema_changes:
            kinds.append((SCHEMA, 25))
        [kind] = self.random.choices([of for of, _ in kinds], [weight for _, weight in kinds])
        [form] = self.random.choices(list(kind), list(kind.values()))
        while "{" in form:
            before, _, rest = form.partition("{")
            place, _, after = rest.partition("}")
            form = before + self._fill(place, name) + after
        return form

    def _fill(self, place: str, name: str) -> str:
        if place == "s":
            return name
        if place == "lock":
            how = self.random.choice(["", "", " NOWAIT", " SKIP LOCKED"])
            return self.random.choice(STRENGTHS) + how
        choices = {
            "k": ["1", "2", "3", "4"],
            "n": ["2", "4", "5", "5", "6", "6", "7"],
            "u": ["11", "12", "15", "15", "16", "NULL"],
            "v": ["0", "1", "2", "3", "4"],
            "r": ["", " RETURNING *"],
            "r2": ["", " RETURNING child.id"],
        }
        return self.random.choice(choices[place])
