"""The latest changes of tables, for a reader that can drop its copy instead of catching up.

The serving process cannot read changes itself. It gets the pages of the feed, unparsed.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.core.changes import Changes
from phantomdb.server.admin.changes.followed import Followed, follow
from phantomdb.server.admin.changes.tables import Reading, parts_of
from phantomdb.server.admin.changes.timestamps import now_from

#: The text of one window's rows, before and after their changes.
WINDOW_BYTES_MAX = 8 << 20
_PARTS_AT_ONCE = 16


class RecentChanges(NamedTuple):
    """A window. No commit at or below its end is outstanding."""

    upto: int
    #: For each table, the position in its rows of the first column of its primary key.
    key_positions: list[int]
    #: As in `/v1/changes`. `None` means that any row may have changed.
    pages: list[bytes] | None


async def read_recent(
    survey: Survey, database: int, names: dict[int, str], after: int | None
) -> RecentChanges:
    """Return the changes since a timestamp. `names` are by OID. Raises `PhantomError`."""
    changes = Changes(survey.node.reactor)
    upto, _ = await now_from(survey.node, after)
    oids = [database, *names]
    tables = await follow(changes, list(names.values()), oids, (after, upto), by_number=False)
    await survey.store.refresh()
    tables = [table.reset_if_emptied(survey.store.placements, upto) for table in tables]

    pages = None
    if all(table.after is not None and table.altered <= table.after for table in tables):
        pages = await _read(changes, database, tables, upto)
    if pages is None:
        # A read waits for the commits in flight, which the next window would leave out.
        await _read(changes, database, [replace(table, after=upto) for table in tables], upto)
    return RecentChanges(upto, list(map(_key_position, tables)), pages)


async def _read(
    changes: Changes, database: int, tables: Sequence[Followed], upto: int
) -> list[bytes] | None:
    parts = parts_of(tables)
    reading = Reading(changes, database, list(tables), upto, parts)
    pages: list[bytes] = []
    while reading.done < len(parts):
        pages += await reading.read(1 if pages else _PARTS_AT_ONCE)
        if sum(map(len, pages)) > WINDOW_BYTES_MAX:
            return None
    return pages


def _key_position(followed: Followed) -> int:
    table = followed.table
    number = table.primary_key[0] if table.primary_key else 1
    return sum(not column.is_dropped for column in table.columns[: number - 1])
