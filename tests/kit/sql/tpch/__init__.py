"""Tables and queries derived from TPC-H, with rows from `tpchgen-cli`.

The queries have the specification's validation parameters. Figures from them are not comparable to
published TPC-H results.
"""

import subprocess
import sysconfig
from decimal import Decimal
from pathlib import Path

import psycopg

HERE = Path(__file__).parent
TABLES = ("region", "nation", "supplier", "customer", "part", "partsupp", "orders", "lineitem")
INDEXES = (
    "CREATE INDEX lineitem_part_supplier ON lineitem (l_partkey, l_suppkey)",
    "CREATE INDEX orders_customer ON orders (o_custkey)",
)
DISTRIBUTION = (
    "SELECT create_reference_table('region')",
    "SELECT create_reference_table('nation')",
    "SELECT create_reference_table('supplier')",
    "SELECT create_distributed_table('customer', 'c_custkey', colocate_with => 'none')",
    "SELECT create_distributed_table('part', 'p_partkey', colocate_with => 'none')",
    "SELECT create_distributed_table('partsupp', 'ps_partkey', colocate_with => 'part')",
    "SELECT create_distributed_table('orders', 'o_orderkey', colocate_with => 'none')",
    "SELECT create_distributed_table('lineitem', 'l_orderkey', colocate_with => 'orders')",
)
#: Rows are loaded in transactions of about this size.
COPY_BYTES = 32 << 20


def queries(scale: str) -> dict[str, str]:
    """Return the 22 queries by name, `Q1` to `Q22`."""
    fraction = format(Decimal("0.0001") / Decimal(scale), "f")
    text = (HERE / "queries.sql").read_text().replace("{fraction}", fraction)
    parts = (part.split("\n", 1) for part in text.split("-- ")[1:])
    return {title.split(":")[0]: query.strip().rstrip(";") for title, query in parts}


def generate(scale: str, directory: Path) -> Path:
    """Write one CSV file for each table, unless it exists, and return the directory."""
    program = Path(sysconfig.get_path("scripts")) / "tpchgen-cli"
    arguments = [str(program), "csv", "--scale-factor", scale, "--output-dir", str(directory)]
    subprocess.run(arguments, check=True, capture_output=True, timeout=1800)
    return directory


def load(db: psycopg.Connection, directory: Path, *, shards: int | None = None) -> None:
    """Create and fill the tables, without `INDEXES`; with `shards`, distribute them first."""
    for statement in (HERE / "schema.sql").read_text().split(";")[:-1]:
        db.execute(statement)
    if shards is not None:
        db.execute(f"SET citus.shard_count = {shards}")
        for statement in DISTRIBUTION:
            db.execute(statement)
    for table in TABLES:
        with (directory / f"{table}.csv").open("rb") as rows:
            rows.readline()
            while lines := rows.readlines(COPY_BYTES):
                with db.cursor().copy(f"COPY {table} FROM STDIN (FORMAT csv)") as into:
                    into.write(b"".join(lines))


def answer(db: psycopg.Connection, query: str) -> list[tuple[str, ...]]:
    """Return a query's rows as text, sorted, because some ORDER BY clauses leave ties."""
    return sorted(tuple(map(str, row)) for row in db.execute(query).fetchall())
