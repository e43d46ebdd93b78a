"""Shows which node leads which shards of the flights, how many rows that is, and one query plan."""

from collections import defaultdict

from phantomdb.base.world import Clock
from phantomdb.tools.demo.check import Checks
from phantomdb.tools.demo.output import Output
from phantomdb.tools.demo.sessions import connect
from phantomdb.tools.processes import Cluster, Deadline

#: How long leaders may take to spread over all nodes.
SPREAD_S = 30.0
#: The interval between polls of the leaders.
POLL_S = 0.1

_TABLES = """
SELECT table_name::text AS "table", citus_table_type AS type, distribution_column AS "by",
       shard_count AS shards, table_size AS size
  FROM citus_tables ORDER BY 2, 1"""
_LEADERS = """
SELECT shardid, shard_index, leader FROM phantom_shards
 WHERE table_name = 'flights'::regclass ORDER BY shard_index"""
_ROWS = """
SELECT get_shard_id_for_distribution_column('flights', flight), sum(flights)::bigint
  FROM (SELECT flight, count(*) AS flights FROM flights GROUP BY flight) AS numbers
 GROUP BY 1"""
_EXPLAIN = (
    "EXPLAIN (ANALYZE, COSTS OFF)"
    " SELECT name, avg(dep_delay) FROM flights JOIN airlines USING (carrier) GROUP BY name"
)


def show(cluster: Cluster, checks: Checks, clock: Clock) -> None:
    """Print the tables and the shards of the flights, and check that every node leads some."""
    output = checks.output
    names = [node.name for node in cluster.nodes]
    with connect(cluster.nodes[0].pg) as db:
        tables = db.execute(_TABLES)
        output.table([column.name for column in tables.description or ()], tables.fetchall())
        rows_of_shard: dict[int, int] = dict(db.execute(_ROWS).fetchall())
        deadline = Deadline(clock, SPREAD_S)
        while True:
            shards = db.execute(_LEADERS).fetchall()
            is_spread = {leader for _, _, leader in shards} == set(names)
            if is_spread or not deadline.left_s:
                break
            cluster.watch(POLL_S)
    indexes, rows = defaultdict[str, list[str]](list), defaultdict[str, int](int)
    for shard, index, leader in shards:
        indexes[leader].append(str(index))
        rows[leader] += rows_of_shard.get(shard, 0)
    output.say("")
    output.say("The leaders of the flights' shards:")
    output.table(
        ("leader", "flights", "shards"),
        [(name, rows[name], " ".join(indexes[name])) for name in names],
    )
    detail = ", ".join(f"{name} {len(indexes[name])}" for name in names)
    checks.add("every node leads shards", holds=is_spread, detail=detail)


def show_plan(cluster: Cluster, output: Output) -> None:
    """Print how the nodes share one query."""
    output.say(_EXPLAIN)
    output.say("")
    with connect(cluster.nodes[0].pg) as db:
        for (line,) in db.execute(_EXPLAIN):
            output.say(line)
