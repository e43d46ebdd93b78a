"""Writes a round's rows to tables with foreign keys or unique indexes, and repairs what they break.

Independent writers cannot keep both such a constraint and every acknowledged write. So the state
after the round is judged first, and then made valid:

- Of rows with the same unique value, the one with the smallest primary key stays. Both clusters
  agree on that without clocks.
- A row whose parent is gone is removed, or gets NULL if its foreign key says so.

Repairs only delete or set NULL, so they end. They count as this cluster's own writes, and travel.
The rows are then written in an order that no constraint rejects, and in which no delete cascades.
"""

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from graphlib import CycleError, TopologicalSorter

from phantomdb.base.errors import Conflict
from phantomdb.regions import spellings, writes
from phantomdb.regions.constraints import ForeignKey, UniqueIndex
from phantomdb.regions.resolution import Encoded
from phantomdb.regions.session import Session
from phantomdb.regions.tables import TABLES_MAX, CannotConverge, Table
from phantomdb.regions.writes import Write, batches

#: A row's table and key.
type RowId = tuple[str, Encoded]


class Repairer:
    """The writes of one round, in an open transaction that has locked their rows."""

    def __init__(
        self, sql: Session, tables: Mapping[str, Table], rows: Mapping[RowId, Write]
    ) -> None:
        self._sql = sql
        self._tables = tables
        #: The round's writes, followed by the writes of repairs to other rows.
        self.rows = dict(rows)
        #: Why each repaired row was changed.
        self.reasons: dict[RowId, str] = {}
        #: The rows that refer to each parent, or did before a repair.
        self._children: defaultdict[RowId, list[tuple[RowId, ForeignKey]]] = defaultdict(list)
        #: The rows that must be written before each one, to free a unique value.
        self._holders: defaultdict[RowId, set[RowId]] = defaultdict(set)

    def run(self) -> None:
        """Repair and write the rows. Raises `PhantomError`."""
        for place in self.rows:
            self._note_parents(place)
        removed = [place for place, row in self.rows.items() if row.result is None]
        # An orphan goes first, so that it displaces no duplicate.
        self._repair_orphans([*removed, *self._missing_parents()])
        while removed := self._remove_duplicates():
            self._repair_orphans(removed)
        self._write()
        self._restore_spellings()

    def _parents(self, name: str, row: Encoded | None) -> Iterator[tuple[RowId, ForeignKey]]:
        table = self._tables[name]
        keys = [key for key in table.foreign_keys if key.child == name]
        if not keys or (values := table.decode(row)) is None:
            return
        for key in keys:
            if None not in (referenced := [values[column] for column in key.columns]):
                types = self._tables[key.parent].key_types
                yield (key.parent, spellings.encode(types, referenced)), key

    def _note_parents(self, place: RowId) -> None:
        for parent, key in self._parents(place[0], self.rows[place].result):
            self._children[parent].append((place, key))

    def _missing_parents(self) -> Iterator[RowId]:
        """Yield the needed parents that do not exist. The others are locked against deletion."""
        for name, keys in _by_table(
            child for child in self._children if child not in self.rows
        ).items():
            for batch in batches(keys):
                found = writes.lock(self._sql, self._tables[name], batch, mode=t"KEY SHARE")
                yield from ((name, key) for key in batch if key not in found)

    def _repair_orphans(self, gone: list[RowId]) -> None:
        while gone:
            self._add_local_children(
                [place for place in gone if place in self.rows and self.rows[place].current]
            )
            parents, gone = gone, []
            for parent in parents:
                for place, key in self._children.pop(parent, ()):
                    row, table = self.rows[place], self._tables[place[0]]
                    if (parent, key) not in self._parents(place[0], row.result):
                        continue
                    cleared = (table.decode(row.result) or {}) | dict.fromkeys(key.cleared)
                    row.result = table.encode(cleared) if key.cleared else None
                    self.reasons[place] = f'its parent for "{key.name}" was deleted'
                    gone += [place] * (row.result is None)

    def _add_local_children(self, parents: Sequence[RowId]) -> None:
        """Lock and add the stored rows that refer to these. The parents' locks admit no more."""
        for name, keys in _by_table(parents).items():
            for key in (key for key in self._tables[name].foreign_keys if key.parent == name):
                child = self._tables[key.child]
                types = self._tables[name].key_types
                for batch in batches(keys):
                    found = writes.lock_referring(self._sql, child, key.columns, types, batch)
                    for own, row in found.items():
                        self._add((key.child, own), row)

    def _add(self, place: RowId, row: Encoded) -> None:
        if place not in self.rows:
            self.rows[place] = Write(place[1], row, row)
            self._note_parents(place)

    def _remove_duplicates(self) -> list[RowId]:
        """Remove each row that shares a unique value with a smaller key, and return those."""
        losers: dict[RowId, tuple[Encoded | None, str]] = {}
        for name, keys in _by_table(self.rows).items():
            table = self._tables[name]
            for index in table.uniques:
                for rivals in self._rivals(table, index, keys):
                    winner = min(rivals, key=table.sort_key)
                    written = table.written_key(winner, rivals[winner])
                    shown = json.dumps(table.decode_key(written), ensure_ascii=False)
                    why = f"the row {shown} has the same value in {index.name}"
                    losers |= {
                        (name, key): (row, why) for key, row in rivals.items() if key != winner
                    }
        for name, keys in _by_table(loser for loser in losers if loser not in self.rows).items():
            for batch in batches(keys):
                locked = writes.lock(self._sql, self._tables[name], batch)
                if any(locked.get(key) != losers[name, key][0] for key in batch):
                    raise Conflict(f"a duplicate in {name} was changed while it was being removed")
                for key, row in locked.items():
                    self._add((name, key), row)
        for place, (_, why) in losers.items():
            self.rows[place].result, self.reasons[place] = None, why
        return list(losers)

    def _rivals(
        self, table: Table, index: UniqueIndex, keys: Sequence[Encoded]
    ) -> Iterator[dict[Encoded, Encoded]]:
        """Yield the rows, by key, that would share a value after the round."""
        results = [row for key in keys if (row := self.rows[table.name, key].result)]
        claims: defaultdict[Encoded, dict[Encoded, Encoded]] = defaultdict(dict)
        for batch in batches(results):
            for key, value in writes.index_values(self._sql, table, index, batch):
                claims[value][key] = self.rows[table.name, key].result or ""
        for batch in batches(list(claims)):
            for key, row, value in writes.index_holders(self._sql, table, index, batch):
                for claimant in claims[value].keys() - {key}:
                    self._holders[table.name, claimant].add((table.name, key))
                if (table.name, key) not in self.rows:
                    claims[value][key] = row
        return (rows for rows in claims.values() if len(rows) > 1)

    def _write(self) -> None:
        """Write the rows level by level. Rows in or behind a cycle share one statement."""
        left = {place: row for place, row in self.rows.items() if row.current or row.result}
        order: TopologicalSorter[RowId] = TopologicalSorter(dict.fromkeys(left, ()))
        for later, earlier in self._dependencies():
            if later != earlier and later in left and earlier in left:
                order.add(later, earlier)
        with suppress(CycleError):
            order.prepare()
        while ready := order.get_ready():
            for name, keys in _by_table(ready).items():
                for batch in batches([left.pop((name, key)) for key in keys], Write.size):
                    writes.write(self._sql, self._tables[name], batch)
            order.done(*ready)
        rest = [
            (self._tables[table_name], [left[table_name, key] for key in keys])
            for table_name, keys in _by_table(left).items()
        ]
        writes.write_at_once(self._sql, rest)

    def _restore_spellings(self) -> None:
        """Write those rows again that ON UPDATE CASCADE has given a parent's new spelling."""
        results = {place: row.result for place, row in self.rows.items() if row.result}
        if not any(self._is_respelled(place) for place in results):
            return
        # A cascade passes through keys, so each pass settles at least one more level of them.
        for _ in range(TABLES_MAX + 1):
            is_settled = True
            for name, keys in _by_table(results).items():
                table = self._tables[name]
                for batch in batches((self.rows[name, key] for key in keys), Write.size):
                    found = writes.lock(self._sql, table, [change.key for change in batch])
                    rows = (Write(key, row, results[name, key]) for key, row in found.items())
                    if changed := [row for row in rows if row.current != row.result]:
                        writes.write(self._sql, table, changed)
                        is_settled = False
            if is_settled:
                return
        hint = "Drop ON UPDATE CASCADE from one of the foreign keys."
        raise CannotConverge("a key's new spelling cascades in a cycle of primary keys", hint=hint)

    def _is_respelled(self, place: RowId) -> bool:
        table, row = self._tables[place[0]], self.rows[place]
        old, new = (table.written_key(row.key, version) for version in (row.current, row.result))
        return row.current is not None and old != new

    def _dependencies(self) -> Iterator[tuple[RowId, RowId]]:
        """Yield pairs of a row and another that must be written before it."""
        for place, row in self.rows.items():
            for parent, _ in self._parents(place[0], row.result):
                if parent in self.rows and self.rows[parent].current is None:
                    yield place, parent
            for parent, _ in self._parents(place[0], row.current):
                if parent in self.rows and self.rows[parent].result is None:
                    yield parent, place
            yield from ((place, holder) for holder in self._holders.get(place, ()) if row.result)


def _by_table(places: Iterable[RowId]) -> dict[str, list[Encoded]]:
    found: dict[str, list[Encoded]] = {}
    for name, key in places:
        found.setdefault(name, []).append(key)
    return found
