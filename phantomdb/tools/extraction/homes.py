"""Gives restored tables and databases the homes that their dumps do not carry."""

from collections.abc import Sequence

from phantomdb.base.quoting import quote_identifier
from phantomdb.tools.extraction.transfer import Connection, literal

_IS_IN_SHARDS = "SELECT 1 FROM pg_dist_partition WHERE logicalrelid = to_regclass($1)"
_LABELS = "SELECT 1 FROM pg_seclabel WHERE objoid = ANY($1::oid[])"
_SCHEMA_HAS_HOME = """
    SELECT 1 FROM pg_seclabel JOIN pg_namespace n ON n.oid = objoid WHERE nspname = $1"""


def database_has_home(source: Connection) -> bool:
    """Whether a database of the temporary node has a home. Only its tables show that."""
    with source.transaction(force_rollback=True):
        source.execute("CREATE TEMPORARY TABLE probe ()")
        return bool(source.execute(_IS_IN_SHARDS, ["pg_temp.probe"]).fetchall())


def follow_their_schemas(db: Connection, oids: Sequence[int]) -> bool:
    """Whether none of some tables has a distribution of its own."""
    return not db.execute(_LABELS, [oids]).fetchall()


def joining(db: Connection, schema: str, table: str, unused_name: str) -> list[str]:
    """Return the statements that move a table into its schema's home, if that has one."""
    if not db.execute(_SCHEMA_HAS_HOME, [schema]).fetchall():
        return []
    # `citus_schema_distribute` would move the schema's other tables too.
    own, peer = quote_identifier(schema, table), quote_identifier(schema, unused_name)
    return [
        f"CREATE TABLE {peer} ()",
        f"SELECT create_distributed_table({literal(own)}, NULL, colocate_with => {literal(peer)})",
        f"DROP TABLE {peer}",
    ]
