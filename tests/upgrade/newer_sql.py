"""SQL that release 487e69d7 lacks, for clusters that still have a node of it."""

import psycopg

SETUP = """
    CREATE TABLE mixed (k int PRIMARY KEY, x float8, name text);
    CREATE TABLE mixed_shards (LIKE mixed INCLUDING ALL);
    SELECT create_distributed_table('mixed_shards', 'k', shard_count => 3);
    INSERT INTO mixed SELECT n, n * n, 'n' || n FROM generate_series(1, 9) n;
    INSERT INTO mixed_shards TABLE mixed;
    CREATE TABLE amounts (amount numeric PRIMARY KEY)"""
_OF_EACH_TABLE = [
    "SELECT clock_timestamp() FROM {t} WHERE k = 1",
    "SELECT k FROM {t} WHERE num_nonnulls(x, name) = 2",
    "SELECT corr(x, k) FROM {t}",
    "SELECT regr_count(x, k) OVER (ORDER BY k) FROM {t}",
    "SELECT mode() WITHIN GROUP (ORDER BY x) FROM {t}",
    "SELECT k FROM {t} TABLESAMPLE BERNOULLI (50)",
    "SELECT k::regprocedure FROM {t}",
    "UPDATE {t} SET name = normalize(name) WHERE k = 2",
    "UPDATE {t} SET (x, name) = (SELECT 0, 'none' FROM mixed WHERE k = 1) WHERE k = 3",
    "CREATE INDEX ON {t} (normalize(name))",
    "ALTER TABLE {t} ADD CHECK (num_nulls(k) = 0)",
    "ALTER TABLE {t} ALTER x SET STATISTICS 7",
    "ALTER TABLE {t} SET (parallel_workers = 2)",
    "ALTER TABLE {t} ADD routine regprocedure",
]
#: Each needs feature bit 67108864.
STATEMENTS = [
    *(it.format(t=table) for table in ("mixed", "mixed_shards") for it in _OF_EACH_TABLE),
    "CREATE TABLE payments (amount int REFERENCES amounts)",
]
#: Each needs one of the feature bits 2^44, 2^48, and 2^54 to 2^57.
LATER_STATEMENTS = [
    "SELECT CASE floor(random() * 2) WHEN 0 THEN k WHEN 1 THEN -k END FROM mixed",
    "SELECT pg_get_function_sqlbody(k) FROM mixed",
    "SELECT ARRAY[k]::halfvec IS NULL FROM mixed",
    "ALTER TABLE mixed ENABLE ROW LEVEL SECURITY",
    "CREATE POLICY own ON mixed_shards USING (k = 1)",
    "CREATE VIEW invoked WITH (security_invoker) AS TABLE mixed",
    "MERGE INTO mixed USING amounts ON k = amount WHEN MATCHED THEN DELETE",
    "CREATE TABLE parted (k int) PARTITION BY LIST (k)",
    "CREATE MATERIALIZED VIEW kept AS TABLE mixed",
    "ALTER DATABASE postgres SET lock_timeout = 1000",
    "ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO PUBLIC",
]
#: That release accepts these hints, and does not keep them.
OLDER_HINTS = "CREATE TABLE tuned (k int) WITH (fillfactor = 90, autovacuum_enabled = off)"


def set_up(db):
    for statement in SETUP.split(";"):
        db.execute(statement)


def refusals(db, statements=STATEMENTS):
    """Run and roll back each statement, and return the SQLSTATE of those that fail."""
    found = {}
    for statement in statements:
        try:
            with db.transaction(force_rollback=True):
                db.execute(statement)
        except psycopg.Error as error:
            found[statement] = error.sqlstate
    return found
