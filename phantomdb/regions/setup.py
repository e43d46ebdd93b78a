"""Creates, resumes and removes a link.

The second cluster's row of `links` is written before the first's. So a link whose creation was
interrupted has only that row, at round 0, and is created again.
"""

from collections.abc import Sequence

from phantomdb.base.errors import Refused, UsageError
from phantomdb.client.admin import Absent
from phantomdb.regions import reports, store, tables
from phantomdb.regions.site import RECOPY, NeedsCopy, Site
from phantomdb.regions.store import Position


def inspect(sites: Sequence[Site], names: Sequence[str]) -> list[str]:
    """Check the tables in both clusters, and return their full names. Raises `CannotConverge`."""
    first, second = sites
    found = [site.inspect(names) for site in sites]
    for one, other in zip(*found, strict=True):
        tables.check_alike(one, other, (str(first), str(second)))
    return sorted(first.tables)


def begin(name: str, sites: Sequence[Site], runner: str, *, recopies: bool) -> None:
    """Create the link or take it over, after `inspect`. Raises `Refused`."""
    names, ids = sorted(sites[0].tables), [site.feed.cluster_id() for site in sites]
    for site in sites:
        store.create(site.sql)
    known = [store.positions(site.sql) for site in sites]
    for site, links in zip(sites, known, strict=True):
        for other in links.values():
            if other.name != name and (shared := sorted(set(other.tables) & set(names))):
                hint = f"Remove that link with `phantomdb region unlink {other.name}`."
                raise Refused(f"{shared[0]} at {site} belongs to link {other.name}", hint=hint)
    first, second = (links.get(name) for links in known)
    if recopies or (first is None and (second is None or second.round == 0)):
        _create(name, sites, ids, runner)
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


def _create(name: str, sites: Sequence[Site], ids: Sequence[str], runner: str) -> None:
    # No round of an earlier process may commit after the timestamps of the copy.
    for site in sites:
        store.delete(site.sql, name)
    names, held = sorted(sites[0].tables), [site.hold(name) for site in sites]
    for own, other in ((1, 0), (0, 1)):
        position = Position(name, ids[own], ids[other], names, runner, 0, held[own], held[other])
        store.insert(sites[own].sql, position)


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
