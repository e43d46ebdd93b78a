"""The partitions of a linked table.

The link reads and writes through the partitioned table. Each cluster must accept the other's rows,
so both need the same partitions, and a partition may add no constraint that spans rows.
"""

from collections.abc import Iterator

from phantomdb.regions.constraints import FULL_NAME, Obstacle
from phantomdb.regions.session import Session

_BELOW = "SELECT relid::oid FROM pg_partition_tree($1::oid::regclass) WHERE level > 0"
_RULES = f"""
    SELECT 'the partition key ' || pg_get_partkeydef($1::oid)
    UNION ALL SELECT 'the partition ' || relname || ' ' || pg_get_expr(relpartbound, oid)
        || coalesce(' BY ' || pg_get_partkeydef(oid), '')
    FROM pg_class WHERE oid IN ({_BELOW})
    UNION ALL SELECT 'the partition ' || relname || ' with ' || pg_get_constraintdef(k.oid)
    FROM pg_constraint k JOIN pg_class c ON c.oid = conrelid
    WHERE contype = 'c' AND conrelid IN ({_BELOW})
    UNION ALL SELECT 'the partition ' || relname || ' with ' || attname || ' NOT NULL'
    FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
    WHERE attnotnull AND attnum > 0 AND NOT attisdropped AND attrelid IN ({_BELOW})
"""
_OWN_CONSTRAINTS = f"""
    SELECT conname::text FROM pg_constraint WHERE contype = 'f' AND conparentid = 0
        AND (conrelid IN ({_BELOW}) OR confrelid IN ({_BELOW}))
    UNION ALL SELECT relname::text FROM pg_index JOIN pg_class c ON c.oid = indexrelid
    WHERE indisunique AND NOT relispartition AND indrelid IN ({_BELOW})
"""
_RELATIVES = f"""
    SELECT {FULL_NAME.format("id")} FROM (
        {_BELOW} UNION SELECT a::oid FROM pg_partition_ancestors($1::oid::regclass) a
    ) r (id) WHERE id <> $1::oid
"""


def rules(sql: Session, oid: int) -> set[str]:
    """Describe which rows the partitions of a table accept."""
    return {rule for (rule,) in sql.run(_RULES, oid)}


def obstacles(sql: Session, oid: int) -> Iterator[Obstacle]:
    """Yield the foreign keys and unique indexes that belong to single partitions."""
    for (name,) in sql.run(_OWN_CONSTRAINTS, oid):
        hint = "Define it on the partitioned table, or link the partitions instead."
        yield f'"{name}" constrains only one of its partitions', hint


def relatives(sql: Session, oid: int) -> frozenset[str]:
    """Return the full names of the tables that share rows with a partitioned one or a partition."""
    return frozenset(name for (name,) in sql.run(_RELATIVES, oid))
