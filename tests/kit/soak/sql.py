"""The base of the soak test's SQL loads: their sessions, and the books of their writes."""

from collections.abc import Callable, Sequence
from functools import partial

import psycopg
from kit.cluster.nodes import STATEMENT_S, session
from kit.soak.loads import Load
from kit.transactions.bank import REFUSALS
from kit.transactions.ledger import TRANSIENT
from kit.transactions.steady import settled

#: A role that owns nothing, and sees the rows of one of `TENANTS` tenants.
CLERK, TENANTS = "clerk", 4
OWN_ROWS = "USING (tenant = current_setting('app.tenant')::int)"


def create(node, statements: Sequence[str]) -> None:
    """Run the statements that set a load up, after creating the clerk if it is missing."""
    with session(node) as db:
        if not db.execute(f"SELECT FROM pg_roles WHERE rolname = '{CLERK}'").rowcount:
            db.execute(f"CREATE ROLE {CLERK}")
        for statement in statements:
            db.execute(statement)


def as_clerk(db, tenant: int):
    """Make a session that of a tenant's clerk, and return it."""
    db.execute(f"SET ROLE {CLERK}; SET app.tenant = {tenant}")
    return db


def as_owner(db):
    """Undo `as_clerk`, and return the session."""
    db.execute("RESET ROLE")
    return db


def has_index(db, name: str) -> bool:
    return db.execute(f"SELECT FROM pg_indexes WHERE indexname = '{name}'").rowcount == 1


def through_index(db, index: str, query: str):
    """Return the rows of a query, which must use an index whose name contains `index`.

    Its table must have `autovacuum_enabled = false`: with statistics, the planner would scan the
    table for a query that reads most of it, and the index would go unchecked.
    """
    plan = "\n".join(line for (line,) in db.execute(f"EXPLAIN {query}"))
    assert index in plan, f"no index serves {query}:\n{plan}"
    return db.execute(query).fetchall()


class SqlLoad(Load):
    """A load that keeps a session on each node, so that its cached plans outlive schema changes."""

    statement_s = STATEMENT_S

    def run(self, nodes, draw, stop):
        self.draw, self._sessions = draw, {}
        try:
            super().run(nodes, draw, stop)
        finally:
            for db in self._sessions.values():
                db.close()

    def session(self, node):
        if node not in self._sessions or self._sessions[node].closed:
            self._sessions[node] = session(node, statement_timeout_s=self.statement_s)
        return self._sessions[node]

    def is_fault(self, error):
        return isinstance(error, psycopg.Error) and error.sqlstate in TRANSIENT | REFUSALS


class StagedLoad(SqlLoad):
    """A load whose items pass through numbered stages, one write for each. Stage 0 is absence."""

    def __init__(self) -> None:
        super().__init__()
        #: The stages at which each item may be: two after a write with an unknown outcome.
        self.stages: dict[int, set[int]] = {}

    def advance(self, item: int, write: Callable[[int], None]) -> int:
        """Call `write` with an item's next stage, book the outcome, and return that stage."""
        before = self.stages.setdefault(item, {0})
        stage = min(before) + 1
        try:
            write(stage)
        except psycopg.Error as error:
            if error.sqlstate not in REFUSALS:
                before.add(stage)
            raise
        self.stages[item] = {stage}
        self.acknowledged.add(self.tried)
        return stage

    def read_stages(self, db) -> dict[int, int]:
        """Return the stage of each item that has left a trace, and check its rows and indexes."""
        raise NotImplementedError

    def check(self, db) -> dict[int, int]:
        """Call `read_stages` on one snapshot. Other sessions may write meanwhile."""
        as_owner(db).execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        try:
            db.execute("SET LOCAL enable_seqscan = off")
            return self.read_stages(db)
        finally:
            db.rollback()

    def audit(self, nodes):
        for node in nodes:
            with session(node) as db:
                found = settled(partial(self.check, db))
            for item in found.keys() | self.stages.keys():
                stage, allowed = found.get(item, 0), self.stages.get(item, {0})
                assert stage in allowed, f"{self.name} {item} is at stage {stage}, not {allowed}"
                if stage == max(allowed):
                    self.stages[item] = {stage}
