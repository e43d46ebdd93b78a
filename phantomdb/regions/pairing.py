"""Records which tables and columns of the two clusters hold the same data.

Rows travel by name. A name can pass to another column in one cluster, as when a column is dropped
and added again, and the definitions still look alike. So each round stores the OIDs and column
numbers that its names stood for, and the next round must pair them in the same way.
"""

import json
from collections.abc import Sequence

from phantomdb.regions.site import NeedsCopy, Site
from phantomdb.regions.tables import CannotConverge, Table


def describe(sites: Sequence[Site]) -> str:
    """Return the pairing of the inspected tables, as JSON. The first cluster's part comes first."""
    first, second = sites
    pairs = ((table, second.tables[name]) for name, table in first.tables.items())
    return json.dumps(
        {
            one.name: {"oids": [one.oid, other.oid], "columns": list(_columns(one, other).values())}
            for one, other in pairs
        }
    )


def check(stored: str, sites: Sequence[Site]) -> None:
    """Raise `NeedsCopy` for another table, and `CannotConverge` for another column in one."""
    for name, known in json.loads(stored).items():
        one, other = (site.tables[name] for site in sites)
        for site, oid in zip(sites, known["oids"], strict=True):
            if site.tables[name].oid != oid:
                raise NeedsCopy.after_reset(name, site)
        for column, pair in _columns(one, other).items():
            is_new = all(old[0] != pair[0] and old[1] != pair[1] for old in known["columns"])
            if not is_new and pair not in known["columns"]:
                raise CannotConverge(
                    f'the name "{column}" of {name} has passed to another column in only one of '
                    f"{sites[0]} and {sites[1]}",
                    hint="Make the same change in the other cluster, or pass --recopy.",
                )


def _columns(one: Table, other: Table) -> dict[str, list[int]]:
    pairs = zip(one.columns, other.columns, strict=True)
    return {left.name: [left.number, right.number] for left, right in pairs}
