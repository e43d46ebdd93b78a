"""Finds the hours with the most similar weather through an `hnsw` index, and checks them."""

from phantomdb.tools.demo.check import Checks
from phantomdb.tools.demo.sessions import connect
from phantomdb.tools.processes import Cluster

_SETUP = (
    "CREATE EXTENSION vector",
    """CREATE TABLE hours AS SELECT origin, time_hour,
    ARRAY[temp, dewp, humid, wind_speed, visib]::vector(5) AS reading
    FROM weather WHERE month % 4 = 1 AND temp + dewp + humid + wind_speed IS NOT NULL""",
    "CREATE INDEX ON hours USING hnsw (reading vector_l2_ops)",
)
_NEAREST = """SELECT origin, time_hour::text, reading::text,
    reading <-> '[35,30,80,10,9]' AS distance FROM hours WHERE {} ORDER BY distance LIMIT 5"""
_FILTERS = {
    "any hour": "true",
    "noon at JFK": "origin = 'JFK' AND extract(hour FROM time_hour) = 17",
}
#: The index is approximate, so this many of the five rows suffice.
_RIGHT_MIN = 4


def show(cluster: Cluster, checks: Checks) -> None:
    """Index some hours' weather as vectors, and compare searches with exact scans."""
    output = checks.output
    with connect(cluster.nodes[0].pg) as db:
        db.execute("SET timezone = 'UTC'")
        for statement in _SETUP:
            output.say(f"sql> {statement}")
            db.execute(statement)
        for name, condition in _FILTERS.items():
            query = _NEAREST.format(condition)
            output.say(f"sql> {query}")
            plan = db.execute(f"EXPLAIN {query}").fetchall()
            rows = db.execute(query).fetchall()
            with db.transaction():
                db.execute("SET LOCAL enable_indexscan = off")
                exact = db.execute(query).fetchall()
            output.table(("origin", "hour", "reading", "distance"), rows)
            right = sum(row[-1] <= exact[-1][-1] for row in rows)
            is_close = len(rows) == len(exact) and right >= min(_RIGHT_MIN, len(exact))
            detail = f"{right} of {len(exact)} are those of an exact scan"
            holds = is_close and "hnsw" in str(plan)
            checks.add(f"the index finds similar weather for {name}", holds=holds, detail=detail)
        db.execute("DROP TABLE hours")
