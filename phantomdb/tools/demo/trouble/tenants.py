"""Tenants with a schema each, whose keys are `id` alone. Their homes spread to a new node."""

from phantomdb.client.transactions import execute
from phantomdb.tools.demo.check import Checks
from phantomdb.tools.demo.sessions import connect
from phantomdb.tools.processes import Cluster, NodeProcess

NAMES = [f"tenant_{number}" for number in range(1, 9)]
BOOKINGS = 100

_HOLDERS = "SELECT nodeport FROM citus_shards WHERE table_name = $1::regclass ORDER BY 1"


def create(node: NodeProcess, checks: Checks) -> None:
    """Create the tenants, each in a home of its own."""
    with connect(node.pg) as db:
        db.execute("SET citus.enable_schema_based_sharding = on")
        for name in NAMES:
            statements = t"""
                CREATE SCHEMA {name:i};
                CREATE TABLE {name:i}.bookings (id serial PRIMARY KEY, seat int UNIQUE);
                INSERT INTO {name:i}.bookings (seat) SELECT generate_series(1, {BOOKINGS:l})"""
            execute(db, statements)
    checks.output.say(f"{len(NAMES)} tenants get a schema each, with ordinary serial keys.")


def check_spread(cluster: Cluster, joiner: NodeProcess, checks: Checks) -> None:
    """Show each tenant's nodes, and check that the new node has some and reads all."""
    names = {node.pg.port: node.name for node in cluster.nodes}
    holders, counts = {}, {}
    with connect(joiner.pg) as db:
        for name in NAMES:
            holders[name] = [names[port] for (port,) in db.execute(_HOLDERS, [f"{name}.bookings"])]
            [(counts[name],)] = execute(db, t"SELECT count(*) FROM {name:i}.bookings")
    rows = [(name, counts[name], " ".join(sorted(holders[name]))) for name in NAMES]
    checks.output.table(("tenant", "bookings", "nodes"), rows)

    moved = sum(joiner.name in nodes for nodes in holders.values())
    holds = moved > 0 and set(counts.values()) == {BOOKINGS}
    checks.add(
        f"tenants have spread to {joiner.name}", holds=holds, detail=f"{moved} of {len(NAMES)}"
    )
