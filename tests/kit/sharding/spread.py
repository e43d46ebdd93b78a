"""Distributed tables in tests: where their rows are, and where their leaders are."""

from collections import Counter
from functools import partial

from kit.cluster.nodes import LOOK_S, ROWS_GROUP, SYSTEM_GROUP, session, wait_until
from kit.harness.named import TARGET
from kit.transactions.steady import settled

from phantomdb.client import view
from phantomdb.tools.demo.sessions import Connection
from phantomdb.tools.processes import Cluster


def distribute(db: Connection, table: str, column: str, *, shards: int) -> None:
    """Distribute a table, even if leaders change meanwhile."""

    def attempt() -> None:
        known = f"SELECT FROM pg_dist_partition WHERE logicalrelid = '{table}'::regclass"
        if not db.execute(known).rowcount:
            call = f"create_distributed_table('{table}', '{column}', shard_count => {shards})"
            db.execute(f"SELECT {call}")

    settled(attempt)


def start_shard_groups(cluster: Cluster, count: int) -> None:
    """Start shard groups for later tables to reuse, and wait until their leaders have spread."""
    if TARGET:
        return  # Its other tables and its placement rules decide where its leaders are.
    with session(cluster.nodes[0]) as db:
        settled(partial(db.execute, "CREATE TABLE IF NOT EXISTS placeholder (k int)"))
        distribute(db, "placeholder", "k", shards=count)
        settled(partial(db.execute, "DROP TABLE IF EXISTS placeholder"))
    wait_spread(cluster)


def wait_spread(cluster: Cluster) -> None:
    """Wait until the nodes lead equal shares of the shards, and the primary leads group 2.

    A shard with one copy has no choice of leader, so the shares may stay unequal. Beside such
    shards, this waits until every shard has its planned leader.
    """
    asked = cluster.nodes[0]

    def is_spread() -> bool:
        groups = view.ask(asked.admin, LOOK_S).groups
        leaders = {group.id: group.leader for group in groups}
        if None in leaders.values() or leaders[SYSTEM_GROUP] != leaders[ROWS_GROUP]:
            return False
        shards = [group for group in groups if group.id > ROWS_GROUP]
        if any(len(shard.replicas) == 1 for shard in shards):
            return all(shard.leader == shard.planned_leader for shard in shards)
        led = Counter(shard.leader for shard in shards)
        shares = [led[node.name] for node in cluster.nodes]
        return max(shares) - min(shares) <= 1

    try:
        wait_until(asked, "the leaders have spread", is_spread)
    except AssertionError as error:
        error.add_note("\n".join(map(str, view.ask(asked.admin, LOOK_S).groups)))
        raise


def shard_of(db: Connection, table: str, value: object) -> int:
    """Return the id of the shard for a value of a table's distribution column."""
    [(shard,)] = db.execute(f"SELECT get_shard_id_for_distribution_column('{table}', '{value}')")
    return shard


def rows_by_shard(db: Connection, table: str, column: str) -> dict[int, int]:
    """Count a table's rows by the id of their shard."""
    shard = f"get_shard_id_for_distribution_column('{table}', {column})"
    return dict(db.execute(f"SELECT {shard}, count(*) FROM {table} GROUP BY 1").fetchall())
