"""Stands in for the store in a Lua process, so that commands run there unchanged.

Nothing here suspends: a missing key or item blocks the process until its parent has answered.
"""

from collections.abc import Callable, Iterable, Sequence
from string.templatelib import Template
from typing import cast

from phantomdb.base.sql_templates import Statement, render
from phantomdb.base.world import Random
from phantomdb.core.sql import Result, SqlSession
from phantomdb.server.redis.scripts.messages import (
    Borrow,
    Changes,
    Conditions,
    Loan,
    Query,
    Request,
)
from phantomdb.server.redis.store.bindings import Bindings
from phantomdb.server.redis.store.entry import Entry
from phantomdb.server.redis.store.keyspace import (
    CommandCounts,
    Databases,
    Key,
    Keyspace,
    Store,
    check_keys,
)
from phantomdb.server.redis.store.transaction import Access, Transaction

#: Returns the parent's answer to a request.
type Ask = Callable[[Request], object]


class _ParentSession(SqlSession):
    """The session of the parent's transaction. A statement that fails aborts the run."""

    def __init__(self, ask: Ask) -> None:
        self._ask_parent = ask

    async def execute_many(self, statements: Sequence[Statement | Template]) -> list[Result]:
        rendered = [render(one) if isinstance(one, Template) else one for one in statements]
        found = cast("list[list[list[object]]]", self._ask_parent(Query(rendered)))
        return [Result(len(rows), [], rows) for rows in found]


class _NoBindings(Bindings):
    """The parent runs the commands on keys that belong to tables."""

    def __init__(self) -> None:
        self.replace(())


class _BorrowedStore(Store):
    """A store without tables. The parent runs the commands on whole databases."""

    def __init__(self, conditions: Conditions, random: Random, touched: list[bytes]) -> None:
        self.bindings = _NoBindings()
        self.random = random
        self.touch = touched.extend if conditions.tracks_uses else None
        self.counts = CommandCounts()
        self.is_full = conditions.is_full
        self.published_events = conditions.published_events


class _BorrowedKeyspace(Keyspace):
    databases: BorrowedDatabases

    async def load(self, keys: Iterable[bytes]) -> None:
        if missing := [key for key in keys if key not in self.entries]:
            check_keys(missing)
            self.databases.borrow(self.number, missing)


class BorrowedDatabases(Databases):
    """The keys that one `Run` has on loan."""

    def __init__(self, ask: Ask, conditions: Conditions, random: Random) -> None:
        self.ask = ask
        self.prefixes = conditions.prefixes
        self._touched: list[bytes] = []
        self._awaited: set[Key] = set()
        access = Access.WRITE if conditions.writes else Access.SNAPSHOT
        transaction = Transaction(_ParentSession(ask), access)
        transaction.take_queued()  # The parent begins the transaction.
        super().__init__(_BorrowedStore(conditions, random, self._touched), transaction)

    def __getitem__(self, number: int) -> Keyspace:
        if number not in self.keyspaces:
            self.keyspaces[number] = _BorrowedKeyspace(self, number)
        return self.keyspaces[number]

    @property
    def has_filled_awaited_key(self) -> bool:
        """Whether a blocked client may have to be served before the next script."""
        return any(key in self.filled for key in self._awaited)

    def belongs_to_table(self, number: int, key: bytes) -> bool:
        """Whether a key is a table's row, or follows one."""
        return number == 0 and key.startswith(self.prefixes)

    def borrow(self, number: int, keys: list[bytes]) -> None:
        """Have the parent load and lend keys."""
        self.accept(Loan._make(cast("Loan", self.ask(Borrow(number, keys)))))

    def accept(self, loan: Loan) -> None:
        """Add keys that are not yet on loan."""
        db = self[loan.database]
        db.note_time(loan.now_ms)
        for entry in map(Entry.from_state, loan.entries):
            db.entries[entry.key] = entry
        self._awaited.update((db.number, key) for key in loan.awaited)

    async def give_back(self) -> Changes:
        """End all loans."""
        entries = [
            (db.number, await db.state_of(entry))
            for db in self.keyspaces.values()
            for entry in db.entries.values()
            if entry.is_changed
        ]
        counts = self.store.counts
        changes = Changes(
            entries,
            self.transaction.take_queued(),
            self.filled,
            self.take_events(),
            self._touched.copy(),
            counts.hits,
            counts.misses,
            counts.bytes_written,
        )
        for db in self.keyspaces.values():
            db.entries.clear()
        self._touched.clear()
        self.filled = {}
        self.store.counts = CommandCounts()
        return changes
