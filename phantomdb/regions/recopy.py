"""Merges the two clusters' rows for a new copy, against the last state that they had in common.

The timestamps of rows cannot decide, since a rewrite renews all of them. The histories show which
cluster has written a row since the link's last round. That cluster's present row is sent, so it has
the present types and columns. Where nothing decides, the user must: the link does not guess.

The result depends only on the link's position, so a restarted link reaches the same one.
"""

import heapq
import json
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from enum import Enum, auto
from itertools import groupby

from phantomdb.regions.history import History
from phantomdb.regions.resolution import Change, Encoded
from phantomdb.regions.site import NeedsCopy, Site
from phantomdb.regions.spool import Spool
from phantomdb.regions.store import LATER, RecopyPlan


@dataclass(frozen=True, slots=True)
class RowVersion:
    """A row in one cluster, and what has happened to it since the common state."""

    row: Encoded | None = None
    ts: int = 0
    #: Whether the application has written it. Then `ts` is the last write's, and `base` is the row
    #: before the first.
    is_written: bool = False
    base: Encoded | None = None
    is_rewritten: bool = False


class MergeOutcome(Enum):
    """Whose row is sent."""

    NEITHER = auto()
    FIRST = auto()
    SECOND = auto()
    #: It is an ordinary conflict.
    BOTH = auto()
    UNDECIDED = auto()


def choose(first: RowVersion, second: RowVersion) -> MergeOutcome:
    """Decide one row. A row that is missing without a delete, as after TRUNCATE, comes back."""
    if first.is_written and second.is_written and (first.row or second.row):
        return MergeOutcome.BOTH
    if first.row == second.row:
        return MergeOutcome.NEITHER
    one, other = (
        (version.is_written, version.row is not None, version.is_rewritten)
        for version in (first, second)
    )
    if one == other:
        return MergeOutcome.UNDECIDED
    return MergeOutcome.FIRST if one > other else MergeOutcome.SECOND


def merge(link: str, sites: Sequence[Site], uptos: Sequence[int], plan: RecopyPlan) -> None:
    """Reduce the spools, which have all rows at `uptos`, to the rows that must be sent.

    Raises `Gap` if a history is gone, and `NeedsCopy` if rows need a preference that is not given.
    """
    with ExitStack() as stack:
        histories = [stack.enter_context(closing(History(site))) for site in sites]
        if plan.since:
            tables = [name for name in plan.tables if name in sites[0].tables]
            for history, after, upto in zip(histories, plan.since, uptos, strict=True):
                history.read(link, tables, after, upto)
        states = [stack.enter_context(closing(site.spool)) for site in sites]
        for site in sites:
            site.spool = Spool()
        _select(sites, _versions(sites, states, histories, uptos), plan)


type _Rows = Iterator[tuple[str, Encoded, list[RowVersion]]]


def _select(sites: Sequence[Site], rows: _Rows, plan: RecopyPlan) -> None:
    results = [site.spool for site in sites]
    preferences = {
        sites[0].feed.cluster_id(): MergeOutcome.FIRST,
        sites[1].feed.cluster_id(): MergeOutcome.SECOND,
        LATER: MergeOutcome.BOTH,
    }
    undecided, example = 0, ""
    for name, key, versions in rows:
        outcome = choose(*versions)
        if outcome is MergeOutcome.UNDECIDED:
            # A table that is new to the link is merged as in any first copy.
            outcome = preferences.get(plan.prefer or LATER * (name not in plan.tables), outcome)
        if outcome is MergeOutcome.UNDECIDED:
            undecided += 1
            example = example or f"{name} {json.dumps(sites[0].tables[name].decode_key(key))}"
        elif outcome is MergeOutcome.BOTH:
            for result, version in zip(results, versions, strict=True):
                result.add([(name, key, version.base, version.row, version.ts)])
        elif outcome is not MergeOutcome.NEITHER:
            own = int(outcome is MergeOutcome.SECOND)
            winner, loser = versions[own], versions[1 - own]
            results[own].add([(name, key, loser.row, winner.row, winner.ts)])
            if loser.row is not None and (loser.is_rewritten or not winner.is_written):
                results[own].mark_contested(name, key)
    if undecided:
        raise NeedsCopy(
            f"the clusters differ in {undecided:,} row{'s' * (undecided > 1)}, such as {example}, "
            "and their histories do not show which version is right",
            hint="No row was changed. Decide with --prefer this, other or later.",
        )


def _versions(
    sites: Sequence[Site],
    states: Sequence[Spool],
    histories: Sequence[History],
    uptos: Sequence[int],
) -> _Rows:
    """Yield each row that either cluster has or has had, with its version in both."""

    def numbered(spool: Spool, own: int, kind: int) -> Iterator[tuple[str, Encoded, int, Change]]:
        for name, change in spool.net_changes(uptos[own]):
            if kind == 0 or name in known:
                yield name, change.key, 3 * own + kind, change

    known = histories[0].tables & histories[1].tables
    streams = [
        numbered(spool, own, kind)
        for own, (state, history) in enumerate(zip(states, histories, strict=True))
        for kind, spool in enumerate((state, history.writes, history.rewrites))
    ]
    for (name, key), entries in groupby(heapq.merge(*streams), lambda entry: entry[:2]):
        found = {number: change for _, _, number, change in entries}
        versions = []
        for own, (site, history) in enumerate(zip(sites, histories, strict=True)):
            state, write, rewrite = (found.get(3 * own + kind) for kind in range(3))
            version = RowVersion(state.after, state.ts) if state else RowVersion()
            version = replace(version, is_rewritten=bool(rewrite and rewrite.after))
            if write is not None:
                # A base from before a rewrite that has changed the row may be in other units.
                is_stale = rewrite and history.writes.last(name, key, rewrite.ts)
                base = None if is_stale else _base(site, name, write, version)
                version = replace(version, ts=write.ts, is_written=True, base=base)
            versions.append(version)
        yield name, key, versions


def _base(site: Site, name: str, write: Change, version: RowVersion) -> Encoded | None:
    """Return the row before the writes. A column that is newer has its present value."""
    if write.before is None:
        return None
    table = site.tables[name]
    present = table.decode(version.row) or dict.fromkeys(table.names)
    return table.encode(present | json.loads(write.before))
