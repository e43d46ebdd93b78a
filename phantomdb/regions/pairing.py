"""Records which tables, columns and labels of the two clusters hold the same data.

Rows travel by name. A name can pass to another column or label in one cluster, as when two swap
their names, and the definitions still look alike. So each round stores the OIDs and column numbers
that its names stood for, and the next round must pair them in the same way.
"""

import json
from collections.abc import Sequence

import msgspec

from phantomdb.regions.site import NeedsCopy, Site
from phantomdb.regions.tables import CannotConverge, Table


class _TablePairing(msgspec.Struct):
    """The numbers of one table's objects. Each pair has the first cluster's number first."""

    oids: list[int]
    columns: list[list[int]]
    #: Earlier releases stored no labels.
    labels: list[list[int]] = []


def describe(sites: Sequence[Site]) -> str:
    """Return the pairing of the inspected tables, as JSON."""
    first, second = sites
    pairings = {}
    for name, one in first.tables.items():
        other = second.tables[name]
        columns, labels = _columns(one, other).values(), _labels(one, other).values()
        pairings[name] = _TablePairing([one.oid, other.oid], list(columns), list(labels))
    return json.dumps(msgspec.to_builtins(pairings))


def check(stored: str, sites: Sequence[Site]) -> None:
    """Raise `NeedsCopy` for another table, and `CannotConverge` for another column or label."""
    for name, known in msgspec.json.decode(stored, type=dict[str, _TablePairing]).items():
        one, other = (site.tables[name] for site in sites)
        for site, oid in zip(sites, known.oids, strict=True):
            if site.tables[name].oid != oid:
                raise NeedsCopy.after_reset(name, site)
        for kind, pairs, known_pairs in (
            ("column", _columns(one, other), known.columns),
            ("label", _labels(one, other), known.labels),
        ):
            for moved in _moved_names(pairs, known_pairs):
                raise CannotConverge(
                    f"the name {moved} of {name} has passed to another {kind} in only one of "
                    f"{sites[0]} and {sites[1]}",
                    hint="Make the same change in the other cluster, or pass --recopy.",
                )


def _moved_names(pairs: dict[str, list[int]], known: list[list[int]]) -> list[str]:
    """Return the names that pair a known number with another one than before."""
    partners = {pair[0]: pair[1] for pair in known}
    seconds = set(partners.values())
    return [
        name
        for name, (first, second) in pairs.items()
        if (first in partners or second in seconds) and partners.get(first) != second
    ]


def _columns(one: Table, other: Table) -> dict[str, list[int]]:
    pairs = zip(one.columns, other.columns, strict=True)
    return {f'"{left.name}"': [left.number, right.number] for left, right in pairs}


def _labels(one: Table, other: Table) -> dict[str, list[int]]:
    pairs: dict[str, list[int]] = {}
    for enum in (*one.enums.values(), *other.enums.values()):
        for oid, text in enum.labels or ():
            pairs.setdefault(f"{text!r} in type {enum.name}", []).append(oid)
    return pairs
