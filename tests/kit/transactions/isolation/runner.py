"""Runs the permutations of a spec on one server, with no dependence on timing.

A step is sent once all earlier ones have ended or wait for a lock. PostgreSQL's `isolationtester`
hangs if the step's session still waits. This runner postpones the step instead. It also records
SQLSTATEs, row counts, and the rows that are stored in the end.
"""

import graphlib
import re
import socket
from concurrent import futures
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from typing import NamedTuple

from kit.clients.frontend import Answer, Frontend
from kit.sql.databases import fresh_database
from kit.transactions.isolation.specs import Spec, Step

LOOK_AGAIN_S = 0.01
#: Settings that PhantomDB refuses, and that only tune PostgreSQL.
TUNING = re.compile(
    r"SET (deadlock_timeout|force_parallel_mode|min_parallel_\w+_scan_size"
    r"|parallel_leader_participation|vacuum_\w*freeze_min_age) = [^;]*;"
)
PREPARED = re.compile(r"\bPREPARE (?!TRANSACTION)(\w+)", re.IGNORECASE)
#: Some specs keep process IDs or OIDs in a table.
TABLES = """
    SELECT oid::regclass::text FROM pg_class
    WHERE relkind = 'r' AND relpersistence <> 't' AND relnamespace = 'public'::regnamespace
        AND relname !~ '_(pid|temp_schema)$'"""
#: Sorts PostgreSQL's unlocked tables by their primary keys, as PhantomDB's always are.
CLUSTER = """
    DO $$ DECLARE command text; BEGIN
        FOR command IN
            SELECT format('CLUSTER %s USING %I', indrelid::regclass, relname)
            FROM pg_index JOIN pg_class ON oid = indexrelid
            WHERE indisprimary AND relkind = 'i' AND relnamespace = 'public'::regnamespace
                AND NOT EXISTS (SELECT FROM pg_locks WHERE relation = indrelid)
        LOOP EXECUTE command; END LOOP;
    END $$"""


class Result(NamedTuple):
    sqlstate: str
    tags: list[str]
    rows: list[tuple]

    @classmethod
    def of(cls, sql: str, answer: Answer) -> Result:
        if answer.errors or "EXPLAIN" in sql.upper():
            return cls(answer.sqlstate, [], [])
        rows = answer.values() if "ORDER BY" in sql.upper() else sorted(answer.values(), key=repr)
        return cls("", [tag for tag in answer.tags if tag != "SET"], rows)


@dataclass
class Run:
    """The outcome of a permutation. Steps are named by their positions."""

    #: In the order in which the steps have ended.
    results: dict[int, Result] = field(default_factory=dict)
    errors: dict[int, str] = field(default_factory=dict)
    #: The texts of notices, and a word for each notification.
    notices: dict[int, list[str]] = field(default_factory=dict)
    #: For each step that has waited, the step that ended the wait.
    waits: dict[int, int] = field(default_factory=dict)
    tables: dict[str, list[tuple]] = field(default_factory=dict)


class SetupFailed(Exception):
    """Its arguments are a SQLSTATE and a message."""


class Runner:
    """The sessions of a spec, in a database of their own. `stack` ends them."""

    def __init__(self, spec: Spec, port: int, stack: ExitStack, *, is_oracle: bool) -> None:
        self._spec = spec
        self._is_oracle = is_oracle
        self._terminated: set[Frontend] = set()
        database = stack.enter_context(fresh_database(port, "isolation_regression")).name
        self._pool = stack.enter_context(futures.ThreadPoolExecutor(len(spec.sessions)))

        def connect(name):
            db = Frontend.connect(port, database=database, application_name=f"isolation/{name}")
            stack.enter_context(db)
            stack.callback(_interrupt, db)
            return db

        self._control = connect("control")
        self._sessions = {name: connect(name) for name in spec.sessions}
        self._pids = {name: str(int.from_bytes(db.key[:4])) for name, db in self._sessions.items()}

    def run(self, steps: dict[int, Step], *, in_key_order: bool = False) -> Run:
        """Run the setup, these steps and the teardown. `in_key_order` runs `CLUSTER` between."""
        for sql in self._spec.control.setup:
            self._require(self._control, sql)
        for name, script in self._spec.sessions.items():
            if any(step.session == name for step in steps.values()):
                for sql in script.setup:
                    self._require(self._sessions[name], sql)

        run = self._run_steps(steps, in_key_order=in_key_order)
        for (table,) in self._require(self._control, TABLES):
            run.tables[table] = sorted(
                self._require(self._control, f"TABLE ONLY {table}"), key=repr
            )

        # A spec may lack DEALLOCATE, or skip it in a failed transaction.
        for step in steps.values():
            for name in PREPARED.findall(step.sql):
                self._query(self._sessions[step.session], f"DEALLOCATE {name}")

        # A spec with one permutation may keep its locks, but its witness is a second run.
        for name in {it.session for it in steps.values() if "pg_advisory_lock" in it.sql}:
            self._query(self._sessions[name], "SELECT pg_advisory_unlock_all()")

        for name, script in self._spec.sessions.items():
            if any("CREATE TEMP" in sql for sql in script.setup):
                self._query(self._sessions[name], "DISCARD TEMP")

        # If the teardown leaves something behind, the next setup fails.
        for sql in self._spec.control.teardown:
            self._control.query(sql)
        return run

    def _query(self, db: Frontend, sql: str) -> Answer:
        if db in self._terminated:
            return Answer()
        answer = db.query(sql if self._is_oracle else TUNING.sub("", sql))
        if any(error["S"] == "FATAL" for error in answer.errors):
            self._terminated.add(db)
        return answer

    def _require(self, db: Frontend, sql: str) -> list[tuple]:
        answer = self._query(db, sql)
        if answer.errors:
            raise SetupFailed(answer.sqlstate, answer.error["M"])
        return answer.values()

    def _run_steps(self, steps: dict[int, Step], *, in_key_order: bool) -> Run:
        run, left, running = Run(), list(steps), {}
        while left or running:
            busy = {steps[at].session for at in running}
            sent = next((at for at in left if steps[at].session not in busy), None)
            assert sent is not None, f"the sessions {busy} wait for ever"
            left.remove(sent)
            if in_key_order:
                self._require(self._control, CLUSTER)
            db = self._sessions[steps[sent].session]
            running = {sent: self._pool.submit(self._query, db, steps[sent].sql), **running}
            self._settle({future: steps[at] for at, future in running.items()})

            for at in sorted(running, key=lambda at: (at != sent, at)):
                if not running[at].done():
                    continue
                answer = running.pop(at).result()
                run.results[at] = Result.of(steps[at].sql, answer)
                run.notices[at] = [notice["M"] for notice in answer.notices]
                run.notices[at] += ["notification"] * answer.kinds.count("A")
                if answer.errors:
                    run.errors[at] = answer.errors[0]["M"]
                if at != sent:
                    run.waits[at] = sent
        return run

    def _settle(self, running: dict[futures.Future, Step]) -> None:
        """Wait until only a further step can end a running one. A step's socket has a timeout."""
        before = None
        while pending := futures.wait(running, LOOK_AGAIN_S).not_done:
            if any(running[it].ends_by_itself for it in pending):
                continue
            # One look is not atomic, so it counts only if the next one agrees.
            now = self._blockers([self._pids[running[it].session] for it in pending])
            if now == before and all(now.values()) and not _has_cycle(now):
                return
            before = now

    def _blockers(self, pids: list[str]) -> dict[str, set[str]]:
        call = "pg_blocking_pids({0})"
        if self._is_oracle:
            call += " || pg_safe_snapshot_blocking_pids({0})"
        [arrays] = self._require(self._control, f"SELECT {', '.join(map(call.format, pids))}")
        # Like PostgreSQL's own runner, this ignores prepared transactions, whose pid is 0.
        # A terminated session releases its locks without a further step.
        ended = {self._pids[name] for name, db in self._sessions.items() if db in self._terminated}
        sessions = (set(re.findall(r"\d+", it)) - {"0"} - ended for it in arrays)
        return dict(zip(pids, sessions, strict=True))


def _has_cycle(blockers: dict[str, set[str]]) -> bool:
    try:
        graphlib.TopologicalSorter(blockers).prepare()
    except graphlib.CycleError:
        return True
    return False


def _interrupt(db: Frontend) -> None:
    """Wake the thread that may be reading a session's socket."""
    with suppress(OSError):
        db.socket.shutdown(socket.SHUT_RDWR)
