"""One cluster of a link: its feed, its SQL session, and the spool of its own changes.

The feed also shows the rows that the link has written. Those echoes are recognised by the record in
`phantom_region.applied` that has the same commit timestamp, and are removed from the spool.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from string.templatelib import Template
from typing import Self

import msgspec

from phantomdb.base.errors import Conflict, Refused
from phantomdb.base.sql_templates import join
from phantomdb.base.world import Address
from phantomdb.client.admin import Admin
from phantomdb.feed import Gap, Source, Window
from phantomdb.regions import datatypes, renames, store, tables
from phantomdb.regions.session import Session
from phantomdb.regions.spool import Entry, Spool
from phantomdb.regions.tables import Table

#: How long the feed retries by itself. After that the link reports that it is waiting.
PATIENCE_S = 3.0
#: A node that leaves a request unanswered for this long is passed over.
REQUEST_S = 15.0
RECOPY = "Run the link once with --recopy, which merges the rows of both clusters."
_HOLD_NAME_MAX = 128


class NeedsCopy(Refused):
    """The link cannot go on from its position."""

    @classmethod
    def after_reset(cls, table: str, site: Site) -> Self:
        """Return the error for a table whose rows were replaced without changes of single rows."""
        return cls(
            f"{table} at {site} was truncated, rewritten or replaced by another table",
            hint=f"Make the same change in the other cluster. {RECOPY}",
        )


class TableAltered(Conflict):
    """A table has changed since it was inspected."""


class Site:
    """A cluster as the link sees it. It is shown as the admin address that the user gave."""

    def __init__(self, admin: Admin, database: str, sql_address: Address | None) -> None:
        self._address = str(admin.address)
        self.database = database
        admin = replace(admin, timeout_s=min(admin.timeout_s, REQUEST_S))
        self.feed = Source(admin, database, patience_s=PATIENCE_S, discover=sql_address is None)
        self.sql = Session(self._address, self._answering_admin, database, sql_address)
        self.tables: dict[str, Table] = {}
        self.spool = Spool()
        #: The timestamp up to which the spool is complete; `None` if it has not been filled.
        self.frontier: int | None = None
        #: Whether the link checks the columns' numbers itself, and needs no reset for their names.
        self.is_paired = False
        #: Whether the link repairs foreign keys and unique indexes, instead of refusing them.
        self.repairs = False
        #: Each table's last schema change: as of the frontier, and as of its last `verify`.
        self._altered_at: dict[str, int] = {}
        self._verified_at: dict[str, int] = {}

    def __str__(self) -> str:
        """Return the admin address."""
        return self._address

    def _answering_admin(self) -> Admin:
        self.feed.now()
        return self.feed.admin

    def close(self) -> None:
        """Close the connections and the spool."""
        self.sql.close()
        self.feed.close()
        self.spool.close()

    def hold(self, link: str, at: int | None = None) -> int:
        """Retain the row versions from a timestamp on, by default from now. Returns it."""
        return self.feed.hold(self._hold_name(link), at, kind="region", detail=f"link {link}")

    def release(self, link: str) -> bool:
        """Release the link's retention hold. Returns whether there was one."""
        return self.feed.release(self._hold_name(link))

    def _hold_name(self, link: str) -> str:
        return f"link:{link}:{self.database}"[:_HOLD_NAME_MAX]

    def inspect(self, names: Sequence[str]) -> list[Table]:
        """Describe the tables, and empty the spool if its rows have other columns."""
        found = [self._describe(name) for name in names]
        tables.check_related({table.name: table for table in found}, str(self))
        if self.tables != {table.name: table for table in found}:
            self.forget()
        self.tables = {table.name: table for table in found}
        return found

    def _describe(self, name: str) -> Table:
        return tables.inspect(self.sql, str(self), name, repairs=self.repairs)

    def lock(self, names: Sequence[str]) -> None:
        """Keep schema changes of these tables waiting until the open transaction ends."""
        self.sql.run(t"LOCK TABLE {join(', ', map(Template, names)):q} IN ROW EXCLUSIVE MODE")

    def verify(self, names: Sequence[str]) -> None:
        """After `lock` and `read`, raise unless the tables are as they were inspected."""
        for name in names:
            altered = self._altered_at[name]
            if altered != self._verified_at.get(name):
                if self._describe(name) != self.tables[name]:
                    raise TableAltered(f"{name} at {self} was altered")
                self._verified_at[name] = altered

    def verify_labels(self) -> None:
        """Raise `TableAltered` unless the enumerated types have the labels that were inspected.

        A label changes without a lock on its tables, and without a new version of any row.
        """
        enums = {oid: enum for table in self.tables.values() for oid, enum in table.enums.items()}
        known = sorted(label for enum in enums.values() for label in enum.labels or ())
        if enums and datatypes.read_labels(self.sql, enums) != known:
            self.forget()
            raise TableAltered(f"an enumerated type at {self} was altered")

    def forget(self) -> None:
        """Empty the spool, so that it is filled again from the link's position."""
        self.spool.close()
        self.spool, self.frontier = Spool(), None
        self._verified_at = {}

    def read_state(self, at: int) -> None:
        """Fill the empty spool with all rows as of a timestamp. Raises `NeedsCopy`."""
        with self._without_gap():
            window = self.feed.window([*self.tables], None, at)
            if altered := self._altered(window):
                raise NeedsCopy(f"{altered} at {self} was altered during the copy", hint=RECOPY)
            self.spool.add(self.entries(window, ""))
        self.verify_labels()

    def read(self, link: str, upto: int | None = None) -> None:
        """Add the changes up to a timestamp, by default up to now. Raises `NeedsCopy`."""
        assert self.frontier is not None, "the link sets where reading begins"
        if upto is not None and upto <= self.frontier:
            return
        with self._without_gap():
            names = [*self.tables, store.APPLIED]
            window = self.feed.window(names, self.frontier, upto, by_number=self.is_paired)
            if reset := next((table.name for table in window.tables if table.is_reset), None):
                raise NeedsCopy.after_reset(reset, self)
            if altered := self._altered(window):
                raise TableAltered(f"{altered} at {self} was altered")
            self.spool.add(self.entries(window, link))
        self.verify_labels()
        remove_echoes(self.spool, self)
        self._altered_at = {table.name: table.altered for table in window.tables}
        self.frontier = max(window.upto, self.frontier)

    @contextmanager
    def _without_gap(self) -> Iterator[None]:
        try:
            yield
        except Gap as error:
            message = f"{self} no longer has the changes since the link's position"
            raise NeedsCopy(message, hint=RECOPY) from error

    def _altered(self, window: Window) -> str | None:
        """Return a table that was replaced, or whose columns changed, since the inspection."""
        for found, known in zip(window.tables, self.tables.values(), strict=False):
            columns = sorted(
                (column.name, column.type_oid, column.typmod) for column in found.columns
            )
            if columns != [
                (column.name, column.type.oid, column.type.typmod) for column in known.columns
            ]:
                return known.name
            numbers = {column.name: column.number for column in known.columns}
            if found.oid != known.oid or any(
                column.number not in (0, numbers[column.name]) for column in found.columns
            ):
                return known.name
        return None

    def entries(self, window: Window, link: str) -> Iterator[Entry]:
        """Yield a window's changes of the inspected tables, and the link's records."""
        for change in window.changes():
            if table := self.tables.get(change.table):
                before, after = table.encode(change.before), table.encode(change.after)
                yield table.name, table.encode_key(change.key), before, after, change.ts
            elif change.after and change.key["link"] == link:
                yield store.APPLIED, str(change.key["part"]), None, change.after["keys"], change.ts


def remove_echoes(spool: Spool, site: Site) -> None:
    """Remove the link's records from a spool, with the changes that they name."""
    while record := spool.pop(store.APPLIED):
        applied = msgspec.json.decode(record.after or "", type=store.AppliedKeys)
        echoes, deletions = applied.echoes, applied.deletions
        if table := site.tables.get(applied.table):
            echoes = renames.present_keys(site.sql, table, echoes, applied.oids or {})
            deletions = renames.present_keys(site.sql, table, deletions, applied.oids or {})
        # This also drops a row that was inserted and deleted just before the link inserted it.
        spool.discard(applied.table, echoes, applied.upto, record.ts)
        for key in deletions:
            # A repair cannot lock an absent row, so the application may have just inserted it.
            last = spool.last(applied.table, key, record.ts)
            if last is None or last.after is None:
                spool.add([(applied.table, key, None, None, record.ts)])
