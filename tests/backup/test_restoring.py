"""Dumps that must restore what was there: changed views, the tools' options, distributed tables."""

import os
import subprocess
from collections.abc import Iterator
from itertools import count
from pathlib import Path

import psycopg
import pytest
from kit.cluster.nodes import running_cluster
from psycopg import errors

from phantomdb.tools.processes import NodeProcess

pytestmark = pytest.mark.slow

#: Views, and then changes of all that they name.
VIEWS = """
CREATE SCHEMA kinds;
CREATE TYPE kinds.mood AS ENUM ('sad', 'ok');
CREATE SEQUENCE s;
CREATE TABLE c (id int PRIMARY KEY, name text, unused int, feels kinds.mood);
CREATE TABLE d (id int, note text);
INSERT INTO c VALUES (1, 'n', 0, 'ok'), (2, 'm', 0, 'sad');
INSERT INTO d VALUES (1, 'x'), (3, 'y');
CREATE VIEW star AS SELECT * FROM d;
CREATE VIEW over_star AS SELECT * FROM star WHERE EXISTS (SELECT * FROM c WHERE name < note);
CREATE VIEW listed (a, b) AS SELECT id, upper(name) AS loud FROM c ORDER BY loud;
CREATE VIEW listed_star (a, b) AS SELECT * FROM d UNION SELECT id, name FROM c;
CREATE VIEW listed_values (a, b) AS VALUES (1, 'x');
CREATE VIEW listed_twins (a, b) AS SELECT * FROM (SELECT c.id, d.id FROM c, d) twins;
CREATE VIEW merged AS SELECT id, name::varchar, note FROM c FULL JOIN d USING (id);
CREATE VIEW natural_join AS SELECT name, note FROM c NATURAL JOIN d;
CREATE VIEW aliased AS SELECT x, y FROM d AS e (x, y);
CREATE VIEW grouped AS SELECT length(name) AS salary, count(*) FROM c GROUP BY salary;
CREATE VIEW by_key AS SELECT id, name FROM c GROUP BY id;
CREATE VIEW labels AS SELECT 'ok'::kinds.mood AS m, feels = ANY ('{sad}') AS is_sad FROM c;
CREATE VIEW literal AS SELECT 's'::regclass::oid > 0 AS found, is_called FROM s;
CREATE VIEW queried AS WITH e AS (SELECT * FROM d)
    SELECT (SELECT name FROM c WHERE c.id = e.id), ARRAY(SELECT note FROM d), public.c.id
    FROM e, public.c;
ALTER TABLE c ADD salary int DEFAULT 70, ADD note text;
ALTER TABLE c RENAME name TO title;
ALTER TABLE c RENAME id TO number;
ALTER TABLE d ADD name text DEFAULT 'z';
ALTER TABLE c RENAME TO clients;
ALTER TABLE d SET SCHEMA kinds;
ALTER VIEW star RENAME COLUMN note TO remark;
ALTER SEQUENCE s RENAME TO t;
ALTER TYPE kinds.mood RENAME VALUE 'sad' TO 'it''s bad';
ALTER TYPE kinds.mood RENAME VALUE 'ok' TO 'sad';
ALTER TYPE kinds.mood RENAME TO feeling;
ALTER SCHEMA kinds RENAME TO sorts;
"""
#: Rows that refer to each other in a circle, so that no order of loading satisfies the keys.
CIRCLE = """
CREATE TABLE hen (id serial PRIMARY KEY, egg int, doc jsonb CHECK (doc['k'] IS NOT NULL));
CREATE TABLE egg (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, hen int REFERENCES hen);
INSERT INTO hen (egg, doc) VALUES (1, '{"k": 1}');
INSERT INTO egg (hen) VALUES (1);
ALTER TABLE hen ADD FOREIGN KEY (egg) REFERENCES egg;
CREATE INDEX ON hen ((doc['k']));
CREATE VIEW hens AS SELECT id, egg FROM hen GROUP BY id;
"""
DISTRIBUTED = """
CREATE TABLE orders (customer int, id int, PRIMARY KEY (customer, id));
CREATE TABLE customers (id int PRIMARY KEY);
CREATE TABLE apart ("Its, Key" int);
CREATE TABLE zones (name text PRIMARY KEY);
SELECT create_distributed_table('orders', 'customer', shard_count => 2);
SELECT create_distributed_table('customers', 'id', colocate_with => 'orders');
SELECT create_distributed_table('apart', 'Its, Key', colocate_with => 'none', shard_count => 2);
SELECT create_reference_table('zones');
INSERT INTO orders SELECT g % 5, g FROM generate_series(1, 20) g;
"""
#: The newer kinds of columns, indexes and queries, on a distributed table.
APPLICATION = """
CREATE EXTENSION "uuid-ossp";
CREATE EXTENSION pgcrypto;
CREATE SCHEMA own AUTHORIZATION postgres;
CREATE UNLOGGED TABLE sale (
    id int PRIMARY KEY, region text, amount numeric, doc jsonb,
    token uuid DEFAULT uuid_generate_v4(),
    twice numeric GENERATED ALWAYS AS (amount * 2) STORED, CHECK (doc['k'] <> '0')
);
CREATE INDEX ON sale (region) INCLUDE (amount);
CREATE TABLE own.copied (LIKE sale INCLUDING ALL);
SELECT create_distributed_table('sale', 'id', shard_count => 2);
INSERT INTO sale (id, region, amount, doc) VALUES (1, 'n', 1, '{"k": 1}'), (2, 's', 5, NULL);
CREATE VIEW sums AS SELECT region AS place, id, GROUPING(region), sum(twice) FROM sale
    GROUP BY ROLLUP (place), GROUPING SETS ((id), ());
CREATE VIEW spread (a, b, c) AS SELECT stddev(amount), variance(amount),
    percentile_cont(0.5) WITHIN GROUP (ORDER BY amount) FROM sale GROUP BY CUBE (region);
CREATE VIEW best AS SELECT * FROM sale ORDER BY amount DESC FETCH FIRST 1 ROW WITH TIES;
CREATE VIEW hashed AS SELECT hashtext(region), digest(region, 'md5'), doc['k'] FROM sale;
CREATE VIEW paired AS SELECT a.id, count(b.*) FROM sale a
    LEFT JOIN sale b ON b.amount > (SELECT min(amount) + a.id FROM sale) GROUP BY a.id;
ALTER TABLE sale RENAME amount TO price;
ALTER TABLE sale RENAME region TO area;
ALTER TABLE sale RENAME doc TO details;
ALTER TABLE sale ADD place text;
"""
PLACES = """
SELECT a.logicalrelid::text, a.partmethod, b.logicalrelid::text
FROM pg_dist_partition a JOIN pg_dist_partition b USING (colocationid) ORDER BY 1, 3"""
_NUMBERS = count()


class Database:
    """A new database, and PostgreSQL's client programs for it."""

    def __init__(self, port: int) -> None:
        self.name = f"restoring_{next(_NUMBERS)}"
        self.env = os.environ | {"PGHOST": "127.0.0.1", "PGPORT": str(port), "PGUSER": "postgres"}
        self.dsn = f"host=127.0.0.1 port={port} user=postgres dbname={self.name}"
        self.run("createdb", self.name)

    def run(self, *command: str | Path, given: str | None = None) -> str:
        """Run a program, which must not fail, and return its output."""
        done = subprocess.run(
            command,
            input=given,
            env=self.env,
            check=False,
            capture_output=True,
            text=True,
            timeout=120,
        )
        assert done.returncode == 0, f"{command}: {done.stderr}"
        return done.stdout

    def psql(self, script: str, database: str | None = None) -> str:
        """Run a script."""
        return self.run(
            "psql", "-XAq", "-v", "ON_ERROR_STOP=1", database or self.name, given=script
        )

    def dump(self, *options: str | Path) -> str:
        """Return a dump without its random key."""
        lines = self.run("pg_dump", *options, self.name).splitlines()
        return "\n".join(it for it in lines if not it.startswith((r"\restrict", r"\unrestrict")))

    def views(self) -> str:
        """Return the columns and rows of all views."""
        query = "SELECT 'SELECT * FROM ' || viewname || ' ORDER BY 1, 2' FROM pg_views"
        return self.psql(f"{query} WHERE schemaname = 'public' ORDER BY 1 \\gexec")


def databases(port: int) -> Iterator[tuple[Database, Database]]:
    pair = Database(port), Database(port)
    yield pair
    for database in pair:
        database.run("dropdb", "--force", database.name)


@pytest.fixture
def pair(sharding_node: NodeProcess) -> Iterator[tuple[Database, Database]]:
    """Give a database to dump, and one to restore into."""
    yield from databases(sharding_node.pg.port)


@pytest.fixture
def theirs(oracle: int) -> Iterator[tuple[Database, Database]]:
    """Give two databases of PostgreSQL."""
    yield from databases(oracle)


def test_a_view_is_restored_as_what_it_was_bound_to(pair, theirs) -> None:
    (first, second), (wanted, elsewhere) = pair, theirs
    first.psql(VIEWS)
    wanted.psql(VIEWS)
    dumped = first.dump()
    second.psql(dumped)
    elsewhere.psql(dumped)
    assert first.views() == second.views() == elsewhere.views() == wanted.views()
    assert second.dump() == dumped
    definition = first.psql("SELECT definition FROM pg_views WHERE viewname = 'by_key'")
    assert "SELECT clients.number AS id,\n    clients.title AS name\n   FROM clients" in definition


@pytest.mark.parametrize("options", [["-1"], ["--if-exists"], ["-j2"]])
def test_a_restore_can_replace_what_is_there(pair, tmp_path: Path, options: list[str]) -> None:
    first, _ = pair
    first.psql(CIRCLE + VIEWS + DISTRIBUTED)
    dumped = first.dump()
    first.dump("-Fc", "-f", tmp_path / "dump")
    first.psql("INSERT INTO orders VALUES (9, 9)")
    first.run("pg_restore", "--clean", *options, "-d", first.name, tmp_path / "dump")
    assert first.dump() == dumped


def test_an_applications_database_has_an_equal_second_dump(pair) -> None:
    first, second = pair
    first.psql(APPLICATION)
    dumped = first.dump()
    second.psql(dumped)
    assert second.dump() == dumped
    assert second.views() == first.views()


def test_rows_alone_are_restored_with_triggers_disabled(pair) -> None:
    first, second = pair
    first.psql(CIRCLE)
    second.psql(first.dump("--schema-only"))
    second.psql(first.dump("--data-only", "--disable-triggers"))
    assert second.dump() == first.dump()


def test_only_a_superuser_disables_triggers_and_for_all_sessions(pair) -> None:
    first, _ = pair
    first.psql(CIRCLE + "ALTER TABLE egg DISABLE TRIGGER ALL; INSERT INTO egg (hen) VALUES (7)")
    with psycopg.connect(first.dsn, autocommit=True) as db:
        db.execute("INSERT INTO egg (hen) VALUES (8); ALTER TABLE egg DISABLE TRIGGER ALL")
        first.psql("ALTER TABLE egg ENABLE TRIGGER ALL")
        db.execute("BEGIN; ALTER TABLE egg DISABLE TRIGGER ALL; ROLLBACK")
        with pytest.raises(errors.ForeignKeyViolation):
            db.execute("INSERT INTO egg (hen) VALUES (8)")
        with pytest.raises(errors.InsufficientPrivilege):
            db.execute("CREATE ROLE loader; SET ROLE loader; ALTER TABLE egg DISABLE TRIGGER ALL")


def test_distributed_tables_are_restored_as_such_from_a_parallel_dump(pair, tmp_path: Path) -> None:
    first, second = pair
    first.psql(DISTRIBUTED)
    first.dump("-Fd", "-j2", "-f", tmp_path / "dump")
    second.run("pg_restore", "-e", "-d", second.name, tmp_path / "dump")
    assert second.psql(PLACES) == first.psql(PLACES)
    assert "customers|h|orders" in second.psql(PLACES)
    assert second.dump() == first.dump()


def test_without_labels_a_dump_of_distributed_tables_fits_postgresql(pair, theirs) -> None:
    (first, _), (elsewhere, _) = pair, theirs
    first.psql(DISTRIBUTED)
    elsewhere.psql(first.dump("--no-security-labels"))
    assert elsewhere.psql("SELECT count(*) FROM orders").split()[1] == "20"


@pytest.mark.parametrize("fixture", ["node", "sharding_node"])
def test_an_imported_snapshot_hides_later_commits(request, fixture: str) -> None:
    dsn = f"host=127.0.0.1 port={request.getfixturevalue(fixture).pg.port} user=postgres"
    begin = "BEGIN ISOLATION LEVEL REPEATABLE READ"
    with psycopg.connect(dsn, autocommit=True) as one, psycopg.connect(dsn, autocommit=True) as two:
        one.execute("CREATE TABLE exported (k int)")
        if fixture == "sharding_node":
            one.execute("SELECT create_distributed_table('exported', 'k', shard_count => 2)")
        one.execute("INSERT INTO exported VALUES (1)")
        one.execute(begin)
        [(name,)] = one.execute("SELECT pg_export_snapshot()")
        two.execute("INSERT INTO exported VALUES (2), (3)")
        two.execute(f"{begin}; SET TRANSACTION SNAPSHOT '{name}'")
        one.execute("COMMIT")
        assert two.execute("SELECT * FROM exported").fetchall() == [(1,)]
        two.execute("COMMIT; DROP TABLE exported")
        with pytest.raises(errors.InvalidParameterValue, match="invalid snapshot identifier"):
            two.execute(f"{begin}; SET TRANSACTION SNAPSHOT '{name}'")


def test_a_dump_can_create_its_database(pair) -> None:
    first, _ = pair
    first.psql(CIRCLE + f"COMMENT ON DATABASE {first.name} IS 'kept'")
    dumped = first.dump("--create", "--clean")
    first.psql(dumped, "postgres")
    assert first.dump("--create", "--clean") == dumped


def test_a_whole_cluster_is_dumped_and_restored(tmp_path: Path) -> None:
    def dump_all(database: Database) -> list[str]:
        lines = database.run("pg_dumpall").splitlines()
        return [it for it in lines if not it.startswith((r"\restrict", r"\unrestrict"))]

    with (
        running_cluster(tmp_path / "a", nodes=1) as one,
        running_cluster(tmp_path / "b", nodes=1) as two,
    ):
        first, second = Database(one.nodes[0].pg.port), Database(two.nodes[0].pg.port)
        second.run("dropdb", second.name)
        first.psql(CIRCLE + "CREATE ROLE team; CREATE USER ann PASSWORD 'x' IN ROLE team;")
        first.psql("GRANT SELECT ON hen TO team; ALTER ROLE ann SET work_mem = '8MB'")
        dumped = dump_all(first)
        # As in PostgreSQL, the first role exists already.
        second.psql("\n".join(it for it in dumped if it != "CREATE ROLE postgres;"), "postgres")
        assert dump_all(second) == dumped
