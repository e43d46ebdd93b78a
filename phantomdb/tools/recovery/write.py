"""Writes the directory of a recovered cluster."""

from collections.abc import Callable
from pathlib import Path

import cbor2

from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.base.oids import FIRST_USER_OID
from phantomdb.control.catalog import keys
from phantomdb.core.changes.survivor import NEWEST
from phantomdb.core.rows import RowWrite
from phantomdb.tools.backup import restore
from phantomdb.tools.recovery.plan import RecoveryPlan

#: The OID counter is in another group than the descriptors, and may lag behind them.
_SKIPPED_OIDS = 10_000


def write(plan: RecoveryPlan, directory: Path, progress: Callable[[int, int], None]) -> None:
    """Write a cluster of one. After a `PhantomError` the directory is empty.

    `progress` gets the number of groups that are done, and of all groups.
    """
    with restore.new_cluster(directory) as new:
        for done, group in enumerate(plan.sources, 1):
            for page in plan.survivor_of(group).pages(group, plan.read_ts(group)):
                new.write(page, 0, NEWEST)
            progress(done, len(plan.sources))
        writes = [
            *plan.catalog.advanced_sequences(
                {source: plan.survivor_of(source) for source in plan.sources}
            ),
            *_counters(plan),
            *_missing_range(plan),
            # With these, a shard without rows can be read as soon as the node starts.
            *(
                RowWrite(keys.schema_keys(group), [table.oid], table.schema_key_value, None)
                for group, tables in plan.emptied.items()
                for table in tables
            ),
        ]
        # A torn transaction can have left an index entry or a child row in any shard.
        suspect = plan.emptied if plan.cut is not None else plan.catalog.shards()
        replicas = (
            replica for survivor in plan.survivors.values() for replica in survivor.replicas
        )
        stamps = [
            ts
            for replica in replicas
            for ts in (replica.newest, *(part.ts for part in replica.parts))
        ]
        newest = max(*stamps, *(survivor.bound for survivor in plan.survivors.values()))
        restore.finish(new, newest, writes, to_repair=suspect)


def _counters(plan: RecoveryPlan) -> list[RowWrite]:
    rows = {key: row for key, row, _ in plan.survivor_of(SYSTEM_GROUP).rows(keys.COUNTERS)}
    used = [FIRST_USER_OID, keys.value_number(rows.get(keys.OID_COUNTER, b""))]
    for table in plan.catalog.tables + plan.catalog.sequences:
        used += [table.storage_id, *(index.storage_id for index in table.indexes)]
    value = keys.number_value(max(used) + _SKIPPED_OIDS)
    return [RowWrite(keys.COUNTERS, [keys.OID_COUNTER], value, None)]


def _missing_range(plan: RecoveryPlan) -> list[RowWrite]:
    """Return the range of the groups in use, if the system group lags behind them."""
    ranges = (cbor2.loads(row[1]) for row in plan.survivor_of(SYSTEM_GROUP).rows(keys.SHARD_RANGES))
    end = max((first + count for first, count, *_ in ranges), default=keys.FIRST_SHARD_SET)
    count = max([*plan.catalog.shards(), *plan.catalog.homes], default=0) - end
    return [RowWrite(keys.SHARD_RANGES, [end], cbor2.dumps([end, count]), None)] * (count > 0)
