"""Calls that split shards."""

#: The id and the middle of a table's widest shard.
WIDEST = """
    SELECT shardid, (shardminvalue::int8 + shardmaxvalue::int8) >> 1 FROM pg_dist_shard
    WHERE logicalrelid = {table}::regclass
    ORDER BY shardmaxvalue::int8 - shardminvalue::int8 DESC, shardid LIMIT 1"""
SPLIT = "SELECT citus_split_shard_by_split_points({}, '{{{}}}')"


def halving(db, table):
    """Return the statement that halves a table's widest shard."""
    return SPLIT.format(*db.execute(WIDEST.format(table=f"'{table}'")).fetchone())


def halve(db, table):
    db.execute(halving(db, table))
