"""Both servers compute the same digest of a table, unless its rows differ."""

import pytest
from kit.sql import typed_tables
from kit.sql.databases import Database
from kit.sql.postgres import postgres_server
from kit.sql.vectors import pgvector_programs
from kit.streams.migrating import pair_of, progress, run

from phantomdb.tools.migration import contents, inventory, starting


def test_a_digest_ignores_only_the_order_of_rows(pair):
    rows = "('a', 'b'), ('a', 'b'), ('é', NULL)"
    run(pair.source, f"CREATE TABLE t (a text, b text); INSERT INTO t VALUES {rows}")
    run(Database(pair.target.port, "postgres"), "CREATE DATABASE moved")
    run(pair.target, "CREATE TABLE t (b text, a text)")
    with pair.endpoints() as (source, target):
        [table] = inventory.tables(source, ())
        for other, is_equal in {
            "('é', NULL), ('a', 'b'), ('a', 'b')": True,
            rows.replace("NULL", "''"): False,
            rows.replace("'b'", "'c'"): False,
            rows.replace("'a', 'b'", "'ab', ''"): False,
            "('a', 'b'), ('é', NULL), ('é', NULL)": False,
        }.items():
            run(pair.target, f"DELETE FROM t; INSERT INTO t (a, b) VALUES {other}")
            theirs, ours = contents.digests(source, target, table)
            assert (theirs == ours) == is_equal, other


@pytest.mark.slow
def test_equal_values_of_every_type_have_equal_digests(node, monkeypatch):
    programs = pgvector_programs()
    if not programs:
        pytest.skip("needs micromamba and root")
    monkeypatch.setenv("PATH", str(programs), prepend=":")
    odd = {"timezone": "Asia/Tokyo", "datestyle": "German", "extra_float_digits": "-3"}
    with (
        postgres_server(programs, wal_level="logical", bytea_output="escape", **odd) as server,
        pair_of(server.port, [node]) as pair,
        pair.source.connect() as db,
        pair.endpoints() as both,
    ):
        db.execute(f"SET timezone = UTC; {typed_tables.PRELUDE}")
        for base in typed_tables.SAMPLES:
            typed_tables.create_values(db, base)
            typed_tables.fill_values(db, base)
        starting.copy_schema(*both, starting.MoveOptions(), progress())
        tables = inventory.tables(both[0], ())
        for table in tables:
            contents.copy_table(*both, table)
        assert len(tables) == len(typed_tables.SAMPLES)
        differing = [it.name for it in tables if len(set(contents.digests(*both, it))) > 1]
    assert differing == []
