"""Each system relation of PostgreSQL 15 has its columns here, or is absent for a listed reason."""

import pytest
from kit.sql.databases import Database
from psycopg.errors import FeatureNotSupported

ABSENT = {
    "undocumented parts of PostgreSQL's own views": """
        _pg_foreign_data_wrappers _pg_foreign_servers _pg_foreign_table_columns _pg_foreign_tables
        _pg_user_mappings""",
    "PostgreSQL's claims of conformance to the standard": """
        sql_features sql_implementation_info sql_parts sql_sizing""",
    "PostgreSQL's installation and its files": "pg_config pg_file_settings pg_hba_file_rules",
    "PostgreSQL's memory and log": """
        pg_backend_memory_contexts pg_shmem_allocations pg_stat_recovery_prefetch pg_stat_wal""",
    "statistics have another form, which pg_stats shows": "pg_statistic",
}
RELATIONS = """
    SELECT relname, oid::regclass::text FROM pg_class
    WHERE oid < 16384 AND relkind IN ('r', 'v')"""


def column_names(db, relation):
    return [column.name for column in db.execute(f"TABLE {relation} LIMIT 0").description]


@pytest.mark.slow
def test_only_the_listed_relations_are_absent(oracle, node):
    refused = set()
    with (
        Database(oracle, "postgres").connect() as theirs,
        Database(node.pg.port, "postgres").connect() as ours,
    ):
        for name, relation in theirs.execute(RELATIONS).fetchall():
            try:
                assert column_names(ours, relation) == column_names(theirs, relation), name
            except FeatureNotSupported:
                refused.add(name)
    assert refused == {name for names in ABSENT.values() for name in names.split()}
