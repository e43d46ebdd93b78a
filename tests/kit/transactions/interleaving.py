"""Runs transactions of several sessions, a statement at a time, on PostgreSQL and on PhantomDB.

Each line of a script runs on PostgreSQL first, until it is answered or `pg_blocking_pids` shows
that it waits for another session. Then it runs on PhantomDB in the same way. A waiting statement's
answer is read once PostgreSQL has answered it. So the order of answers does not depend on timing.

After a wait, PostgreSQL continues with the newest versions of the rows that it had found, while
PhantomDB restarts the statement. Both are correct, and usually agree. To find out whether they
must, the statement is run a second time on PostgreSQL, from a savepoint. If that gives another
answer or other rows, PhantomDB may give either, and the script ends.

These differences are allowed:

- A reader waits for a schema change in PostgreSQL, but sees the old table in PhantomDB. Such a line
  is skipped, as is a change that needs an exclusive lock and waits for readers. In PhantomDB, a
  statement that locks rows or checks parent rows waits for any change of their table, and one that
  names a key waits for a concurrent insert of that key.
- Each server locks rows in the order in which it finds them, so a waiting session may hold
  different rows on each. Meanwhile no line uses `NOWAIT` or `SKIP LOCKED`, and the script ends if a
  session waits only in PhantomDB.
- Each line's savepoint is released. In PostgreSQL, a wait for a lock that was taken under it lasts
  until the holder's transaction ends. In PhantomDB it ends when the holder rolls back to an earlier
  savepoint, and then the script ends.
- On both servers, a statement keeps the lock of a row that it waited for, even if the row no longer
  matches. The second run on PostgreSQL releases it, so others may wait for it only in PhantomDB.
- Despite `NOWAIT`, PostgreSQL waits for tables, and for newer versions of a row that it locks for
  `KEY SHARE`. Such a line is skipped.
- An invalid row or schema change may be refused before or after it gets its locks. Likewise,
  DO NOTHING may skip its row without waiting, if it conflicts with a committed one.
- If a transaction keeps one snapshot, PhantomDB fails it in more cases: when it has waited for a
  row that has changed, and for `KEY SHARE` of such a row. PostgreSQL refuses new rows whose parent,
  or a unique value of the parent, is newer than the snapshot.
- If a row has changed since the snapshot and another session has locked it, PhantomDB treats it as
  locked for `NOWAIT` and `SKIP LOCKED`. PostgreSQL sees the change first and fails the transaction.
- A transaction that reuses a key that was freed after its snapshot sees two rows with that key in
  PostgreSQL, and only its own in PhantomDB. Its answers may differ once PostgreSQL shows it both.
- In PhantomDB, DO NOTHING locks all unique values of its row, and needs only the conflicting value
  in its snapshot. PostgreSQL stops at the first conflict, and needs that whole row in its snapshot.
- If several rows violate a foreign key or have changed, the error may name any of them.
- The order of two waiters for one lock is unspecified, so the second one's line is skipped.
- A deadlock may fail either session, and ends the script.
"""

import select
import time
from collections.abc import Generator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple

from kit.clients.frontend import (
    BINARY,
    SYNC,
    TEXT,
    Answer,
    Frontend,
    bind,
    describe,
    execute,
    parse,
    query,
)
from kit.sql.sqlfile import compare, shown

NAMES = "abc"
#: Between two looks at a session that may wait, in seconds.
LOOK_AGAIN_S = 0.001
#: The first words of lines that need no savepoint in PostgreSQL, and cannot run inside one.
OF_BLOCKS = ("BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE")
#: Schema changes that need an exclusive lock in PostgreSQL. In PhantomDB, readers continue.
EXCLUSIVE = ("ALTER", "TRUNCATE", "DROP")
#: Statements whose result depends on which rows are locked.
ASKS_WHAT_IS_FREE = ("NOWAIT", "SKIP LOCKED")
#: Statements that lock their keys before they look whether there are rows.
LOCKS_FIRST = ("WHERE k = ", "WHERE id = ", "ON CONFLICT")
#: Shows the rows that a statement has left, or fails where a change of the schema is in its way.
LOOK = "SAVEPOINT look; SET LOCAL lock_timeout = 1; {}; ROLLBACK TO look; RELEASE look"
#: Fails the transaction, as a failed line would have done without its own savepoint.
FAIL = "ROLLBACK TO again; RELEASE again; SELECT 1 / 0"
ORPHANS = "SELECT * FROM child WHERE k NOT IN (SELECT k FROM parent) AND k IS NOT NULL"
TWINS = """SELECT FROM parent GROUP BY k HAVING count(k) > 1
    UNION ALL SELECT FROM parent GROUP BY u HAVING count(u) > 1
    UNION ALL SELECT FROM child GROUP BY id HAVING count(id) > 1"""
DEADLOCK, SERIALIZATION, BROKEN_RULE, TAKEN = "40P01", "40001", "23503", "55P03"
#: Classes of errors that say that a row is wrong.
OF_ROWS = ("22", "23")
#: How long two may wait for each other, in seconds.
DEADLOCK_S = 15.0
#: How long a statement may take that waits for nobody, in seconds.
SILENT_S = 45.0


class Line(NamedTuple):
    """A statement and the session that runs it."""

    session: str
    sql: str


@dataclass(frozen=True, slots=True)
class Script:
    """The setup, the lines, and the tables to compare afterwards."""

    setup: Sequence[str]
    lines: Sequence[Line]
    #: The tables that are compared in the end.
    tables: Sequence[str]
    #: All tables that may exist at the end.
    drops: Sequence[str]
    protocol: str = "simple"
    #: What PhantomDB alone runs after the setup.
    distributions: Sequence[str] = ()


class Ended(Enum):
    """How far a script has come."""

    WHOLE = "whole"
    EITHER_IS_RIGHT = "a statement had waited, and either of two answers was right"
    DEADLOCK = "two waited for each other"
    TWO_WAIT = "a commit would have been the second to wait"
    OTHER_LOCKS = "rows were locked in another order"


class Differs(Exception):
    """PhantomDB has answered otherwise."""


#: A running statement: a generator that yields at each wait, and returns the answer.
Running = Generator[None, None, Answer]


def advance(running: Running) -> Answer | None:
    """Let a statement go on; gives its answer, or nothing while it waits."""
    try:
        next(running)
    except StopIteration as stop:
        answer: Answer = stop.value
        return answer
    return None


class Sessions:
    """The sessions of one server, plus one that monitors their lock waits."""

    def __init__(self, port: int, protocol: str, stack: ExitStack) -> None:
        self.observer = stack.enter_context(Frontend.connect(port))
        self.protocol = protocol
        self.by_name = {name: stack.enter_context(Frontend.connect(port)) for name in NAMES}
        self.pids = {
            name: int.from_bytes(session.key[:4]) for name, session in self.by_name.items()
        }

    def blocking(self, name: str) -> set[str]:
        """Return the sessions that a session waits for."""
        found = self.observer.query(f"SELECT unnest(pg_blocking_pids({self.pids[name]}))")
        assert not found.errors, found.errors
        pids = {int(pid or 0) for (pid,) in found.values()}
        return {name for name, pid in self.pids.items() if pid in pids}

    def wants_table(self, name: str) -> bool:
        """Whether a session waits for a table and not for a row."""
        sql = f"SELECT FROM pg_locks WHERE pid = {self.pids[name]} AND NOT granted"
        return self.observer.query(f"{sql} AND locktype = 'relation'").tags == ["SELECT 1"]

    def ask(self, name: str, sql: str) -> Running:
        """Run a statement."""
        session = self.by_name[name]
        if self.protocol == "simple":
            session.send(query(sql))
        else:
            form = BINARY if self.protocol == "binary" else TEXT
            session.send(parse(sql), bind(results=(form,)), describe("P"), execute(), SYNC)
        while not self.has_answered(name):
            yield
        answer = session.answer()
        if answer.errors:
            answer.rows = []  # Some may have been sent before it.
        return answer

    def has_answered(self, name: str) -> bool:
        """Wait until a session is answered or waits itself; whether it is answered."""
        session = self.by_name[name]
        end = time.monotonic() + SILENT_S
        while not select.select([session.socket], [], [], LOOK_AGAIN_S)[0]:
            if self.blocking(name):
                return False
            if time.monotonic() > end:
                raise Differs(f"{name} is not answered, and waits for nobody")
        return True


class Oracle(Sessions):
    """Sessions of PostgreSQL, in which a waiting line can be withdrawn."""

    def __init__(self, port: int, script: Script, stack: ExitStack) -> None:
        super().__init__(port, script.protocol, stack)
        self.status = dict.fromkeys(NAMES, "I")
        #: The lines of a transaction that has no snapshot yet, so that it can be restarted.
        self._begun = dict.fromkeys(NAMES, "")
        self._look = LOOK.format("; ".join(f"SELECT * FROM {table}" for table in script.tables))
        #: The first answers of statements whose second run answered differently.
        self.instead: dict[str, Answer] = {}
        # A waiting session does not notice its client leave, and would deadlock with DROP TABLE.
        cancels = ", ".join(f"pg_cancel_backend({pid})" for pid in self.pids.values())
        stack.callback(self.observer.query, f"SELECT {cancels}")

    def run(self, name: str, sql: str) -> Running:
        """Run a line, with a savepoint before it, and in a block if it is in none."""
        if sql.startswith("SET") and self.status[name] == "I":
            return (yield from self.ask(name, sql))
        if sql.startswith(OF_BLOCKS) or self.status[name] == "E":
            answer = yield from self.ask(name, sql)
            begun = self._begun[name]
            is_new = answer.status == "T" and (begun or sql.startswith("BEGIN"))
            self._begun[name] = f"{begun}{sql}; " if is_new else ""
            self.status[name] = answer.status
            return answer
        session = self.by_name[name]
        is_alone = self.status[name] == "I"
        session.query("BEGIN; SAVEPOINT again" if is_alone else "SAVEPOINT again")
        answer = yield from self._twice_if_it_waits(name, sql)
        self._begun[name] = ""
        session.query(FAIL if answer.errors else "RELEASE again")
        if is_alone:
            end = yield from self.ask(name, "COMMIT")
            answer.status = end.status
            if end.errors:  # A constraint that is looked at last.
                answer.errors, answer.rows, answer.tags = end.errors, [], []
        self.status[name] = answer.status
        return answer

    def _twice_if_it_waits(self, name: str, sql: str) -> Running:
        running = self.ask(name, sql)
        has_waited = False
        while (first := advance(running)) is None:
            has_waited = True
            yield
        if not has_waited or first.sqlstate == DEADLOCK:
            return first
        session = self.by_name[name]
        left = None if first.errors else session.query(self._look)
        session.query("ROLLBACK TO again")
        second = yield from self.ask(name, sql)
        is_same = shown(first, ordered=False) == shown(second, ordered=False)
        if is_same and left is not None:
            now = session.query(self._look)
            looks = [sorted(look.rows, key=repr) for look in (left, now)]
            is_same = not (left.errors or now.errors) and looks[0] == looks[1]
        if not is_same:
            self.instead[name] = first
        return second

    def sees_twins(self, name: str) -> bool:
        """Whether a session that is in a block sees two rows with one key."""
        return self.status[name] == "T" and "SELECT 0" not in self.by_name[name].query(TWINS).tags

    def changes_schema(self) -> bool:
        """Whether a session holds a table lock of the kind that schema changes take."""
        modes = "mode IN ('ShareLock', 'AccessExclusiveLock')"
        sql = f"SELECT FROM pg_locks WHERE locktype = 'relation' AND {modes}"
        return self.observer.query(sql).tags != ["SELECT 0"]

    def take_back(self, name: str) -> None:
        """Withdraw a waiting line, as if it had never been sent."""
        self.observer.query(f"SELECT pg_cancel_backend({self.pids[name]})")
        session = self.by_name[name]
        cancelled = session.answer()
        assert cancelled.sqlstate == "57014", cancelled
        if self.status[name] == "I":
            session.query("ROLLBACK")
        elif begun := self._begun[name]:
            session.query("ROLLBACK")
            session.query(begun)
        else:
            session.query("ROLLBACK TO again; RELEASE again")


@dataclass(slots=True)
class Waiting:
    """A line that PostgreSQL has not answered."""

    sql: str
    theirs: Running
    ours: Running
    #: PhantomDB may have no reason to wait.
    answer: Answer | None


class Interleaving:
    """A script that runs on both."""

    def __init__(self, ports: tuple[int, int], script: Script, stack: ExitStack) -> None:
        self.oracle = Oracle(ports[0], script, stack)
        self.found = Sessions(ports[1], script.protocol, stack)
        self.script = script
        self.waiting: dict[str, Waiting] = {}
        #: Sessions that keep one snapshot.
        self.steady: set[str] = set()
        #: Those of them to which PostgreSQL has shown two rows with one key.
        self.with_twins: set[str] = set()
        #: Sessions whose transaction has waited.
        self.waited: set[str] = set()
        #: What was done, in the way of `test_interleaved.py`.
        self.told: list[str] = []

    def run(self) -> Ended:
        """Run all lines, end what is open, and compare the tables."""
        left = list(self.script.lines)
        while line := next((line for line in left if line.session not in self.waiting), None):
            left.remove(line)
            if ended := self._step(*line):
                return ended
        while name := next((name for name in NAMES if self._is_open(name)), None):
            if ended := self._step(name, "ROLLBACK"):
                return ended
        assert not self.waiting, f"{self.waiting} wait for nobody"
        for table in self.script.tables:
            sql = f"SELECT * FROM {table}"
            self.told.append(f"a {sql}")
            self._compare(self.oracle.observer.query(sql), self.found.observer.query(sql), sql)
        return Ended.WHOLE

    def _is_open(self, name: str) -> bool:
        return name not in self.waiting and self.oracle.status[name] != "I"

    def _step(self, name: str, sql: str) -> Ended | None:
        """Run a line on both; gives how the script ends, if it does."""
        if self.waiting and any(words in sql for words in ASKS_WHAT_IS_FREE):
            return None
        if self.oracle.status[name] == "E" and not sql.startswith((*OF_BLOCKS, "SELECT")):
            return None  # A few that are refused are enough.
        if sql.startswith("BEGIN"):
            self.steady.discard(name)
            self.with_twins.discard(name)
            self.waited.discard(name)
            self.steady |= {name} if "REPEATABLE" in sql else set()
        theirs = self.oracle.run(name, sql)
        wanted = advance(theirs)
        if wanted is None:
            return self._wait(name, sql, theirs)
        self.told.append(f"{name} {sql}")
        found = advance(self.found.ask(name, sql))
        if ended := self._judge(name, sql, wanted, found, has_waited=False):
            return ended
        if ended := self._go_on():
            return ended
        has_gone_back = sql.startswith("ROLLBACK TO") or bool(wanted.errors)
        waits = (other for other, it in self.waiting.items() if not it.answer)
        if has_gone_back and not all(self.found.blocking(other) for other in waits):
            return Ended.OTHER_LOCKS
        return None

    def _wait(self, name: str, sql: str, theirs: Running) -> Ended | None:
        """Have a line wait on PhantomDB too, unless it is one to leave out."""
        of_others = self.oracle.blocking(name)
        is_deadlock = any(name in self.oracle.blocking(other) for other in of_others)
        is_read = sql.startswith("SELECT") and " FOR " not in sql
        need_not_wait = is_read or sql.startswith(EXCLUSIVE) or sql.endswith(ASKS_WHAT_IS_FREE)
        if need_not_wait or (self.waiting and not is_deadlock):
            if sql.startswith(OF_BLOCKS):
                return Ended.TWO_WAIT
            theirs.close()
            self.oracle.take_back(name)
            return None
        self.told.append(f"{name}> {sql}")
        ours = self.found.ask(name, sql)
        if not is_deadlock:
            answer = advance(ours)
            if answer and (self.oracle.status[name] == "I" or self.oracle.wants_table(name)):
                return Ended.OTHER_LOCKS
            if answer and (answer.sqlstate[:2] in OF_ROWS or answer.tags == ["INSERT 0 0"]):
                return Ended.OTHER_LOCKS
            self.waiting[name] = Waiting(sql, theirs, ours, answer)
            return None
        if any(it.answer for it in self.waiting.values()):
            return Ended.OTHER_LOCKS
        sockets = [self.found.by_name[it].socket for it in (name, *of_others)]
        if advance(ours) is None and not select.select(sockets, [], [], DEADLOCK_S)[0]:
            raise Differs(f"{name} and {of_others} wait for each other for ever")
        return Ended.DEADLOCK

    def _go_on(self) -> Ended | None:
        """Read the answers of those that wait no more."""
        for name, it in list(self.waiting.items()):
            wanted = advance(it.theirs)
            if wanted is None:
                continue
            self.told.append(f"{name}<")
            del self.waiting[name]
            self.waited.add(name)
            found = it.answer or advance(it.ours)
            if ended := self._judge(name, it.sql, wanted, found, has_waited=True):
                return ended
        return None

    def _judge(
        self, name: str, sql: str, wanted: Answer, found: Answer | None, *, has_waited: bool
    ) -> Ended | None:
        if DEADLOCK in {wanted.sqlstate, found.sqlstate if found else ""}:
            return Ended.DEADLOCK
        if found is None:
            if self._may_wait(name, sql, wanted):
                return Ended.OTHER_LOCKS
            raise Differs(f"{sql}\n  waits for {self.found.blocking(name)} in PhantomDB alone")
        if self._may_differ(name, sql, (wanted, found), has_waited=has_waited):
            return Ended.EITHER_IS_RIGHT
        if has_waited and sql == "COMMIT" and (wanted.sqlstate, found.errors) == (BROKEN_RULE, []):
            return self._has_all_parents(sql)
        if found.sqlstate == TAKEN and wanted.tags == ["SELECT 0"] and "WHERE k = " in sql:
            return Ended.OTHER_LOCKS
        if first := self.oracle.instead.get(name):
            if compare(first, found, sql):
                self._compare(wanted, found, sql)
            return Ended.EITHER_IS_RIGHT
        self._compare(wanted, found, sql)
        makes_keys = name in self.steady and sql.startswith(("INSERT", "UPDATE"))
        if makes_keys and self.oracle.sees_twins(name):
            self.with_twins.add(name)
        return None

    def _may_wait(self, name: str, sql: str, wanted: Answer) -> bool:
        """Whether PhantomDB may have a line wait that PostgreSQL has answered."""
        if self.waiting or wanted.errors or sql.startswith(("CREATE", *EXCLUSIVE)):
            return True
        if wanted.tags[0].endswith(" 0") and any(words in sql for words in LOCKS_FIRST):
            return True
        if self.found.blocking(name) <= self.waited and not sql.startswith("INSERT"):
            return True
        return self.found.wants_table(name) and self.oracle.changes_schema()

    def _has_all_parents(self, sql: str) -> Ended:
        """PostgreSQL does not find a parent that was deleted and made anew while it waited."""
        if orphans := self.found.observer.query(ORPHANS).rows:
            raise Differs(f"{sql}\n  has left rows without parents: {orphans}")
        return Ended.EITHER_IS_RIGHT

    def _may_differ(
        self, name: str, sql: str, answers: tuple[Answer, Answer], *, has_waited: bool
    ) -> bool:
        """Whether answers are of those that may differ where a transaction keeps one snapshot."""
        if name not in self.steady:
            return False
        if name in self.with_twins and not answers[1].sqlstate.startswith("XX"):
            return bool(compare(*answers, sql))
        wanted, found = (answer.sqlstate for answer in answers)
        if wanted == SERIALIZATION and any(words in sql for words in ASKS_WHAT_IS_FREE):
            others = (status for it, status in self.oracle.status.items() if it != name)
            return found in {"", TAKEN} and set(others) != {"I"}
        if wanted == SERIALIZATION and not found:
            is_of_parent = "FOR KEY SHARE" in answers[0].error.get("W", "")
            return is_of_parent or answers[1].tags == ["INSERT 0 0"]
        if found == SERIALIZATION:
            did_nothing = answers[0].tags == ["INSERT 0 0"]
            return has_waited or did_nothing or wanted[:2] in OF_ROWS or "KEY SHARE" in sql
        return (wanted == BROKEN_RULE and not found) or (wanted, found[:2]) == (SERIALIZATION, "23")

    def _compare(self, wanted: Answer, found: Answer, sql: str) -> None:
        is_same_error = wanted.sqlstate == found.sqlstate in {SERIALIZATION, BROKEN_RULE}
        differs = [] if is_same_error else compare(wanted, found, sql)
        if wanted.status != found.status:
            differs.append(f"  status {wanted.status!r}, and in PhantomDB {found.status!r}")
        if differs:
            raise Differs("\n".join([sql, *differs]))


def run(ports: tuple[int, int], script: Script) -> tuple[Ended | Differs, list[str]]:
    """Run a script on PostgreSQL and PhantomDB; gives what came of it, and what was done."""
    with ExitStack() as tables:
        for port in ports:
            db = tables.enter_context(Frontend.connect(port))
            for sql in [*script.setup, *(script.distributions if port == ports[1] else ())]:
                assert not (answer := db.query(sql)).errors, (sql, answer.errors)
            tables.callback(db.query, f"DROP TABLE IF EXISTS {', '.join(script.drops)}")
        with ExitStack() as stack:
            both = Interleaving(ports, script, stack)
            try:
                return both.run(), both.told
            except Differs as differs:
                return differs, both.told
