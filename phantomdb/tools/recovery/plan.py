"""Decides what a recovery keeps and loses, or refuses it."""

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

import cbor2

from phantomdb.base.errors import Refused, UsageError
from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.control.catalog import keys
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.transactions.prepared import store
from phantomdb.core.changes.survivor import NEWEST, Replica, Survivor
from phantomdb.tools.recovery import cut as cutting
from phantomdb.tools.recovery.catalog import Catalog, label

_LATEST = "--latest keeps all that the survivors have, but can tear transactions across shards."


@dataclass(frozen=True)
class RecoveryPlan:
    """A recovery. Shard groups without a source are written empty."""

    #: By node.
    survivors: Mapping[int, Survivor]
    #: The timestamp of the cut; `None` if everything is kept.
    cut: int | None
    #: The replica from which each group is read.
    sources: Mapping[int, Replica]
    catalog: Catalog
    #: The commits across groups that the recovery decides. A cut needs none.
    decisions: Sequence[cutting.CommitDecision] = ()

    def survivor_of(self, group: int) -> Survivor:
        """Return the survivor from which a group is read."""
        return self.survivors[self.sources[group].node]

    def read_ts(self, group: int) -> int:
        """Return the timestamp at which a group is read. Tokens and settings are the newest."""
        return NEWEST if self.cut is None or group == SYSTEM_GROUP else self.cut

    @cached_property
    def emptied(self) -> dict[int, list[Table]]:
        """The tables of each group that loses its rows."""
        return {
            group: tables
            for group, tables in self.catalog.shards().items()
            if group not in self.sources
        }

    @property
    def may_tear(self) -> bool:
        """Whether a transaction may be kept in some of its groups only."""
        return bool(self.emptied) or (self.cut is None and bool(self.catalog.shards()))

    def prepared_names(self) -> list[str]:
        """Return the names of clients' prepared transactions, which the new cluster lacks."""
        rows = self.survivor_of(SYSTEM_GROUP).rows(store.RELATION)
        return sorted(
            entry.name for _, row, _ in rows for entry in store.decode(row) if entry.is_listed
        )

    def discarded(self) -> Counter[str]:
        """Count the rows of each table that the sources have written after the cut."""
        names = {table.storage_id: label(table) for table in self.catalog.tables}
        names[keys.TABLES & 0xFFFF_FFFF] = "the catalog"
        counts: Counter[str] = Counter()
        for group in self.sources.keys() - {SYSTEM_GROUP} if self.cut is not None else ():
            found = self.survivor_of(group).count_after(group, self.read_ts(group))
            counts.update({names[table]: count for table, count in found.items() if table in names})
        return counts


def make_plan(
    survivors: Sequence[Survivor], *, latest: bool, empty: Collection[int]
) -> RecoveryPlan:
    """Plan a recovery that leaves the groups `empty` without rows. Raises `Refused`.

    Prepared parts that are to commit are written to the survivors' copies.
    """
    by_node = {survivor.node: survivor for survivor in survivors}
    replicas: defaultdict[int, list[Replica]] = defaultdict(list)
    for replica in (replica for survivor in survivors for replica in survivor.replicas):
        if replica.group not in empty:
            replicas[replica.group].append(replica)
    if missing := [group for group in (SYSTEM_GROUP, ROWS_GROUP) if group not in replicas]:
        what = "the cluster's metadata" if missing[0] == SYSTEM_GROUP else "the catalog"
        hint = "Name the directory of another node too, or restore a backup."
        raise Refused(f"no survivor has a complete copy of {what}", hint=hint)
    newest = cutting.longest(replicas[ROWS_GROUP])
    # Without shards, all transactions are in one log, and any prefix of that is consistent.
    if latest or not Catalog.read(by_node[newest.node], NEWEST).shards():
        plan = _keeping_everything(by_node, replicas)
    else:
        plan = _at_the_cut(by_node, replicas)
    _check_shards(plan, empty)
    return plan


def _keeping_everything(
    survivors: Mapping[int, Survivor], replicas: cutting.Replicas
) -> RecoveryPlan:
    sources = {group: cutting.longest(found) for group, found in replicas.items()}
    decisions = cutting.decide(sources)
    for decision in decisions:
        for group in decision.prepared if decision.commit else ():
            survivors[sources[group].node].commit(group, decision.transaction, decision.commit or 0)
    catalog = Catalog.read(survivors[sources[ROWS_GROUP].node], NEWEST)
    used = {SYSTEM_GROUP, ROWS_GROUP, *catalog.shards()}
    sources = {group: source for group, source in sorted(sources.items()) if group in used}
    return RecoveryPlan(survivors, None, sources, catalog, decisions)


def _at_the_cut(survivors: Mapping[int, Survivor], replicas: cutting.Replicas) -> RecoveryPlan:
    system = cutting.longest(replicas[SYSTEM_GROUP])
    # A new group has no frontier yet, and no commit from before it was allocated.
    allocated: dict[int, int] = {}
    for _, row, version in survivors[system.node].rows(keys.SHARD_RANGES):
        first, count, *_ = cbor2.loads(row)
        allocated |= dict.fromkeys(range(first + 1, first + 1 + count), version)
    replicas = {
        group: [
            replace(replica, frontier=max(replica.frontier, allocated.get(group, 0)))
            for replica in found
        ]
        for group, found in replicas.items()
    }

    def source(group: int, cut: int) -> Replica:
        if not cut:
            message = "the survivors record no time up to which they have all commits"
            hint = "Nodes record that once all of them run this release and have shards."
            raise Refused(message, hint=f"{hint} {_LATEST}")
        if (found := cutting.source_at(replicas[group], cut)) is None:
            message = f"group {group} no longer has its rows as of the time that all shards reach"
            raise Refused(message, hint=_LATEST)
        return found

    def catalog_at(cut: int) -> Catalog:
        return Catalog.read(survivors[source(ROWS_GROUP, cut).node], cut)

    cut = cutting.find_cut(replicas, lambda cut: catalog_at(cut).shards())
    catalog = catalog_at(cut)
    groups = [group for group in (ROWS_GROUP, *catalog.shards()) if group in replicas]
    return RecoveryPlan(
        survivors,
        cut,
        {SYSTEM_GROUP: system} | {group: source(group, cut) for group in groups},
        catalog,
    )


def _check_shards(plan: RecoveryPlan, empty: Collection[int]) -> None:
    """Refuse a plan that loses a shard which the user has not given up."""
    shards = plan.catalog.shards()
    if unused := sorted(set(empty) - shards.keys()):
        raise UsageError(f"--empty-shard {unused[0]}: no table has a shard in that group")
    options = "--empty-shard " + ",".join(map(str, plan.emptied))
    if lacking := [group for group in plan.emptied if group not in empty]:
        tables = sorted({label(table) for group in lacking for table in shards[group]})
        tables = tables or ["a database's idempotency keys"]
        raise Refused(
            f"no survivor has the shards in {_groups(lacking)}, of {', '.join(tables)}",
            hint="Name the directories of more nodes, or restore a backup. To give up those rows, "
            f"and a part of every transaction that wrote them, pass {options}.",
        )
    for group in shards.keys() - plan.emptied.keys() if plan.cut is None else ():
        found = plan.survivor_of(group).rows(keys.schema_keys(group))
        if {row for _, row, _ in found} != {table.schema_key_value for table in shards[group]}:
            raise Refused(
                f"group {group} and the catalog are on different sides of a schema change",
                hint=f"Recover without --latest, or give up its rows with --empty-shard {group}.",
            )


def _groups(numbers: Sequence[int]) -> str:
    return f"group{'s' * (len(numbers) > 1)} {', '.join(map(str, numbers))}"
