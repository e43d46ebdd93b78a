"""Gives restored tables and databases the homes that their dumps do not carry."""

from collections.abc import Sequence
from string.templatelib import Template

from phantomdb.base.quoting import quote_identifier
from phantomdb.tools.extraction.transfer import Connection


def database_has_home(source: Connection) -> bool:
    """Whether a database of the temporary node has a home. Only its tables show that."""
    with source.transaction(force_rollback=True):
        source.execute("CREATE TEMPORARY TABLE probe ()")
        query = "SELECT 1 FROM pg_dist_partition WHERE logicalrelid = to_regclass('pg_temp.probe')"
        return bool(source.execute(query).fetchall())


def follow_their_schemas(db: Connection, oids: Sequence[int]) -> bool:
    """Whether none of some tables has a distribution of its own."""
    return not db.execute(t"SELECT 1 FROM pg_seclabel WHERE objoid = ANY({oids}::oid[])").fetchall()


def move_statements(db: Connection, schema: str, table: str, unused_name: str) -> list[Template]:
    """Return the statements that move a table into its schema's home, if that has one."""
    has_home = t"""
        SELECT 1 FROM pg_seclabel JOIN pg_namespace n ON n.oid = objoid WHERE nspname = {schema}"""
    if not db.execute(has_home).fetchall():
        return []
    # `citus_schema_distribute` would move the schema's other tables too.
    own, peer = quote_identifier(schema, table), quote_identifier(schema, unused_name)
    return [
        t"CREATE TABLE {schema:i}.{unused_name:i} ()",
        t"SELECT create_distributed_table({own:l}, NULL, colocate_with => {peer:l})",
        t"DROP TABLE {schema:i}.{unused_name:i}",
    ]
