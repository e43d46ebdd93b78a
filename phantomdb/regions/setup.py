"""Creates, resumes and removes a link.

The second cluster's row of `links` is written before the first's. So a link whose creation was
interrupted has that row at round 0, without its counterpart, and is created again. A new copy
carries the former position along, until both clusters have committed round 1.
"""

from collections.abc import Sequence
from dataclasses import replace

import msgspec

from phantomdb.base.errors import Refused, UsageError
from phantomdb.client.admin import Absent
from phantomdb.regions import pairing, reports, store, tables
from phantomdb.regions.site import RECOPY, NeedsCopy, Site
from phantomdb.regions.store import LATER, LinkPosition, RecopyPlan


def inspect(sites: Sequence[Site], names: Sequence[str]) -> list[str]:
    """Check the tables in both clusters, and return their full names. Raises `CannotConverge`."""
    first, second = sites
    found = [site.inspect(names) for site in sites]
    for one, other in zip(*found, strict=True):
        tables.check_alike(one, other, (str(first), str(second)))
    return sorted(first.tables)


def begin(
    name: str, sites: Sequence[Site], runner: str, *, recopies: bool, prefer: str = ""
) -> None:
    """Create the link or take it over, after `inspect`. Raises `Refused`.

    `prefer` is as in `RecopyPlan`, and applies only to a copy.
    """
    names, ids = sorted(sites[0].tables), [site.feed.cluster_id() for site in sites]
    for site in sites:
        store.create(site.sql)
    known = [store.positions(site.sql) for site in sites]
    for site, links in zip(sites, known, strict=True):
        covered = set(names).union(*(table.relatives for table in site.tables.values()))
        for other in links.values():
            if other.name != name and (shared := sorted(set(other.tables) & covered)):
                hint = f"Remove that link with `phantomdb region unlink {other.name}`."
                raise Refused(f"{shared[0]} at {site} belongs to link {other.name}", hint=hint)
    first, second = (links.get(name) for links in known)
    is_unborn = first is None and (second is None or second.round == 0)
    is_recopying = second is not None and second.round == 0 and second.recopy is not None
    if recopies or is_unborn or (is_recopying and (prefer or not _is_same_round(first, second))):
        copy(name, sites, runner, prefer)
        return
    for site, position, clusters in zip(sites, (first, second), (ids, ids[::-1]), strict=True):
        if position is None:
            raise NeedsCopy(f"{site} has no link {name}, but the other cluster has", hint=RECOPY)
        if [position.cluster, position.other_cluster] != clusters:
            raise NeedsCopy(
                f"link {name} at {site} was made for another pair of clusters",
                hint=f"A restored cluster counts as a new one. {RECOPY}",
            )
        if position.tables != names:
            raise Refused(
                f"link {name} has the tables {','.join(position.tables)}",
                hint="Name those, and link others under another name; or pass --recopy.",
            )
    for site in sites:
        store.take_over(site.sql, name, runner)


def copy(
    name: str, sites: Sequence[Site], runner: str, prefer: str, *, has_history: bool = True
) -> None:
    """Put the link at round 0 of a new copy."""
    # No round of an earlier process may commit after the timestamps of the copy.
    for site in sites:
        store.take_over(site.sql, name, runner)
    names, ids = sorted(sites[0].tables), [site.feed.cluster_id() for site in sites]
    plan = _plan([store.positions(site.sql).get(name) for site in sites], ids)
    plan = RecopyPlan(plan.tables, plan.since if has_history else None, prefer or plan.prefer)
    for site, since in zip(sites, plan.since or (None, None), strict=True):
        site.hold(name, since)
    nows = [site.feed.now() for site in sites]
    recopy = (
        msgspec.json.encode(plan).decode()
        if plan.tables or plan.prefer not in ("", LATER)
        else None
    )
    for own, other in ((1, 0), (0, 1)):
        position = LinkPosition(
            name, ids[own], ids[other], names, runner, 0, nows[own], nows[other]
        )
        position = replace(position, pairing=pairing.describe(sites), recopy=recopy)
        store.insert(sites[own].sql, position)


def _plan(positions: Sequence[LinkPosition | None], ids: Sequence[str]) -> RecopyPlan:
    """Return the plan of a new copy, from the link's former positions."""
    first, second = (
        position
        if position and [position.cluster, position.other_cluster] == list(clusters)
        else None
        for position, clusters in zip(positions, (ids, ids[::-1]), strict=True)
    )
    if second and second.round == 0:
        plan = second.recopy_plan
        if not (first and first.round == 1 and _is_same_round(first, second)):
            return plan
        # The first cluster has received the second's rows, and may have changed them since.
        if plan.since:
            return RecopyPlan(plan.tables, [plan.since[0], first.remote_ts], plan.prefer)
        return RecopyPlan(second.tables, [first.local_ts, first.remote_ts], plan.prefer)
    if first and second and first.round - second.round in (0, 1):
        return RecopyPlan(second.tables, [second.remote_ts, first.remote_ts], "")
    return RecopyPlan(
        sorted({table for position in positions if position for table in position.tables}), None, ""
    )


def _is_same_round(first: LinkPosition | None, second: LinkPosition | None) -> bool:
    return bool(
        first
        and second
        and (first.local_ts, first.remote_ts) == (second.remote_ts, second.local_ts)
    )


def in_order(sites: Sequence[Site]) -> list[Site]:
    """Sort the clusters by id, so that it does not matter which one is `--other`."""
    ids = {site: site.feed.cluster_id() for site in sites}
    if len(set(ids.values())) < len(sites):
        message = f"{sites[0]} and {sites[1]} are nodes of the same cluster"
        raise UsageError(message, hint="A link needs two clusters.")
    return sorted(sites, key=ids.__getitem__)


def remove(name: str, sites: Sequence[Site]) -> None:
    """Remove a link from these clusters, which ends its process. Raises `Absent`."""
    found = [store.exists(site.sql) and store.delete(site.sql, name) for site in sites]
    for site in sites:
        found.append(site.release(name))
        reports.forget(site, name)
    if not any(found):
        raise Absent(f"there is no link {name} in database {sites[0].database}")
