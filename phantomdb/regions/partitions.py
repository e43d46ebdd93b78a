"""The partitions of a linked table.

The link reads and writes through the partitioned table. Each cluster must accept the other's rows,
so both need the same partitions, and a partition may add no constraint that spans rows.
"""

from collections.abc import Iterator
from string.templatelib import Template

from phantomdb.regions.constraints import Obstacle, full_name
from phantomdb.regions.session import Session


def _partitions(oid: int) -> Template:
    return t"SELECT relid::oid FROM pg_partition_tree({oid}::oid::regclass) WHERE level > 0"


def rules(sql: Session, oid: int) -> set[str]:
    """Describe which rows the partitions of a table accept."""
    partitions = _partitions(oid)
    query = t"""
        SELECT 'the partition key ' || pg_get_partkeydef({oid}::oid)
        UNION ALL SELECT 'the partition ' || relname || ' ' || pg_get_expr(relpartbound, oid)
            || coalesce(' BY ' || pg_get_partkeydef(oid), '')
        FROM pg_class WHERE oid IN ({partitions:q})
        UNION ALL SELECT 'the partition ' || relname || ' with ' || pg_get_constraintdef(k.oid)
        FROM pg_constraint k JOIN pg_class c ON c.oid = conrelid
        WHERE contype = 'c' AND conrelid IN ({partitions:q})
        UNION ALL SELECT 'the partition ' || relname || ' with ' || attname || ' NOT NULL'
        FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
        WHERE attnotnull AND attnum > 0 AND NOT attisdropped AND attrelid IN ({partitions:q})"""
    return {rule for (rule,) in sql.run(query)}


def obstacles(sql: Session, oid: int) -> Iterator[Obstacle]:
    """Yield the foreign keys and unique indexes that belong to single partitions."""
    partitions = _partitions(oid)
    query = t"""
        SELECT conname::text FROM pg_constraint WHERE contype = 'f' AND conparentid = 0
            AND (conrelid IN ({partitions:q}) OR confrelid IN ({partitions:q}))
        UNION ALL SELECT relname::text FROM pg_index JOIN pg_class c ON c.oid = indexrelid
        WHERE indisunique AND NOT relispartition AND indrelid IN ({partitions:q})"""
    for (name,) in sql.run(query):
        hint = "Define it on the partitioned table, or link the partitions instead."
        yield f'"{name}" constrains only one of its partitions', hint


def relatives(sql: Session, oid: int) -> frozenset[str]:
    """Return the full names of the tables that share rows with a partitioned one or a partition."""
    query = t"""
        SELECT {full_name(t"id"):q} FROM (
            {_partitions(oid):q}
            UNION SELECT a::oid FROM pg_partition_ancestors({oid}::oid::regclass) a
        ) r (id) WHERE id <> {oid}::oid"""
    return frozenset(name for (name,) in sql.run(query))
