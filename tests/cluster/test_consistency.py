"""The comparison of indexes and constraints with their tables."""

import json
import re

import psycopg
import pytest
from kit.backup.backups import attempt
from kit.cluster import tampering
from kit.cluster.damage import verify
from kit.cluster.nodes import running_cluster, session
from kit.cluster.tampering import check, copy, remove
from kit.sql import typed_tables

from phantomdb.client.admin import Admin
from phantomdb.server.admin.consistency.tables import ATTEMPTS

pytestmark = pytest.mark.slow

TABLE = "CREATE TABLE t (k int PRIMARY KEY, n int, s text)"
FILL = "INSERT INTO t SELECT k, k + 1000, 'W' || k FROM generate_series(1, 600) k"
DISTRIBUTE = "SELECT create_distributed_table('t', 'k', shard_count => 2)"
INTO_HOME = "SELECT create_distributed_table('t', NULL)"
UNCHECKED = "BEGIN; SET LOCAL session_replication_role = replica; {}; COMMIT".format


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    home = tmp_path_factory.mktemp("tampered")
    with running_cluster(home, nodes=1, command=tampering.COMMAND) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def db(node):
    with session(node) as db:
        yield db
        db.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")


def item(word):
    """Spell the beginning of an inverted index's entry, whose `bytea` ends like two texts."""
    return [0, f"\1{word}", ""]


def problems(node, **options):
    report = check(node, **options)
    assert report["failures"] == []
    return dict(re.match(r"(.*?) of .*?: (.*?)\. ", it).groups() for it in report["problems"])


@pytest.mark.parametrize(
    "placing", ["SELECT", DISTRIBUTE, INTO_HOME], ids=["local", "distributed", "home"]
)
@pytest.mark.parametrize(
    ("index", "entry", "stray"),
    [
        ("INDEX i ON t (n DESC) INCLUDE (s)", [1599, 599], [5, 599]),
        ("UNIQUE INDEX i ON t (n)", [1599], [5]),
        ("INDEX i ON t (n) WHERE k > 300", [1599, 599], [1007, 7]),
        ("INDEX i ON t (lower(s))", ["w599", 599], ["W599", 599]),
        ("INDEX i ON t USING gin (to_tsvector('simple', s))", [*item("w599"), 599], item("x")),
    ],
)
def test_surplus_wrong_and_missing_entries_are_found(node, db, placing, index, entry, stray):
    for text in (TABLE, placing, FILL, f"CREATE {index}", "CREATE INDEX whole ON t (s)"):
        db.execute(text)
    assert problems(node) == {}
    rows = 300 if "WHERE" in index else 600
    copy(node, "i", entry, stray)
    surplus = f"has surplus entries: it has {rows + 1}, and the rows need {rows}"
    assert problems(node) == {"index i": surplus}
    remove(node, "i", entry)
    assert problems(node) == {"index i": "has entries that do not match their rows"}
    remove(node, "i", stray)
    assert problems(node)["index i"].startswith("lacks entries")
    db.execute("REINDEX INDEX i")
    assert problems(node) == {}


def test_an_entry_that_names_another_row_and_a_duplicate_behind_a_lost_one_are_found(node, db):
    db.execute(f"{TABLE}; {FILL}; CREATE UNIQUE INDEX i ON t (n); CREATE UNIQUE INDEX j ON t (s)")
    copy(node, "i", [1001], [1002])
    remove(node, "j", ["W1"])
    db.execute("INSERT INTO t VALUES (0, 0, 'W1')")
    assert problems(node).keys() == {"index i", "index j"}
    with pytest.raises(psycopg.errors.UniqueViolation):
        db.execute("REINDEX INDEX j")


def test_verify_prints_what_it_has_checked_skipped_and_found(node, db):
    db.execute(f"{TABLE}; {FILL}; CREATE INDEX i ON t (n); CREATE TABLE c (k int REFERENCES t)")
    db.execute("ALTER TABLE t ADD CONSTRAINT later FOREIGN KEY (n) REFERENCES t NOT VALID")
    clean = attempt("verify", "--address", node.admin)
    assert clean.returncode == 0
    assert "2 tables, 1 indexes, 600 entries, 1 foreign keys" in clean.stdout
    assert "skipped: foreign key later of postgres.public.t: it is NOT VALID" in clean.stdout

    remove(node, "i", [1001, 1])
    db.execute(UNCHECKED("INSERT INTO c VALUES (0)"))
    damaged = attempt("verify", "--only", "tables", "--address", node.admin)
    assert damaged.returncode == 1
    assert "index i of postgres.public.t: lacks entries" in damaged.stdout
    assert "c_k_fkey of postgres.public.c: has rows without a parent" in damaged.stdout


def test_an_entry_in_the_wrong_shard_is_found(node, db):
    for text in (TABLE, DISTRIBUTE, FILL, "CREATE UNIQUE INDEX i ON t (n)"):
        db.execute(text)
    copy(node, "i", [1001], [5], to_next_shard=True)
    remove(node, "i", [1001])
    copy(node, "i", [5], [1001])
    remove(node, "i", [5])
    assert problems(node) == {"index i": "has entries that do not match their rows"}


@pytest.mark.parametrize("target", ["TABLE t", "SCHEMA CONCURRENTLY public", "DATABASE postgres"])
def test_every_kind_of_index_is_clean_until_a_row_is_lost_and_after_reindex(node, db, target):
    db.execute("""
        CREATE EXTENSION IF NOT EXISTS pg_trgm;
        CREATE TYPE mood AS ENUM ('sad', 'glad');
        CREATE FUNCTION twice(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
            AS 'BEGIN RETURN 2 * $1; END';
        CREATE TABLE t (k int PRIMARY KEY, gone int, n int, s text, j jsonb, a int[], m mood,
            at timestamptz, g int GENERATED ALWAYS AS (n + 1) STORED);
        SET TimeZone = 'Asia/Tokyo';
        INSERT INTO t SELECT k, 0, k, 'Word ' || k, jsonb_build_object('a', k),
            ARRAY(SELECT generate_series(1, 4000 * k)), 'glad', now() FROM generate_series(1, 3) k;
        INSERT INTO t (k) VALUES (4);
        ALTER TABLE t DROP gone, ADD late int DEFAULT 7;
    """)
    indexes = [
        *("(twice(n))", "(late, g)", "((j ->> 'a'))", "(m) WHERE m > 'sad'"),
        *("((at AT TIME ZONE 'UTC')) WHERE at > '2001-01-01'", "(s text_pattern_ops)"),
        *("USING gin (j, a)", "USING gin (j jsonb_path_ops)", "USING gist (s gist_trgm_ops)"),
        *("USING hash (s)", "USING brin (n)"),
    ]
    for index in indexes:
        db.execute(f"CREATE INDEX ON t {index}")
    db.execute("""
        ALTER TABLE t ADD UNIQUE NULLS NOT DISTINCT (n), ADD UNIQUE (s) DEFERRABLE;
        UPDATE t SET n = -n, s = s || '!' WHERE k = 2;
        CREATE MATERIALIZED VIEW v AS SELECT n FROM t; CREATE UNIQUE INDEX ON v (n);
        CREATE TABLE keyless AS SELECT k, n FROM t; CREATE INDEX ON keyless (n);
    """)
    db.execute("SELECT create_distributed_table('keyless', 'k', shard_count => 2)")
    report = check(node)
    assert report["problems"] + report["failures"] + report["skipped"] == []
    assert report["indexes"] == len(indexes) + 4
    remove(node, "t", [1])
    assert len(problems(node)) == len(indexes) + 2
    db.execute(f"REINDEX {target}")
    assert problems(node) == {}


def test_indexes_and_keys_of_all_types_are_clean(node, db, request):
    db.execute("CREATE DATABASE typed")
    request.addfinalizer(lambda: db.execute("DROP DATABASE typed WITH (FORCE)"))
    bases = [it for it in typed_tables.SAMPLES if it not in typed_tables.UNORDERED]
    with psycopg.connect(db.info.dsn, dbname="typed", autocommit=True) as typed:
        typed.execute(typed_tables.PRELUDE)
        for at, base in enumerate(bases):
            samples = [*typed_tables.SAMPLES[base], *typed_tables.SPELLINGS.get(base, ())]
            rows = ", ".join(f"({it}, {it})" for it in map(typed_tables.literal, samples))
            typed.execute(f"""
                CREATE TABLE t{at} (k {base} UNIQUE, up {base} REFERENCES t{at} (k));
                INSERT INTO t{at} VALUES {rows} ON CONFLICT DO NOTHING;
                INSERT INTO t{at} (up) VALUES ({typed_tables.literal(samples[-1])})""")
    report = check(node)
    assert report["problems"] + report["failures"] == []
    assert report["indexes"] == report["foreign_keys"] == len(bases)


def test_partitions_in_other_databases_are_checked(node, db, request):
    db.execute('CREATE DATABASE "Sh op"')
    request.addfinalizer(lambda: db.execute('DROP DATABASE "Sh op" WITH (FORCE)'))
    with psycopg.connect(db.info.dsn, dbname="Sh op", autocommit=True) as shop:
        shop.execute('''
            CREATE TABLE "p"";" ("k""" int PRIMARY KEY) PARTITION BY RANGE ("k""");
            CREATE TABLE p1 PARTITION OF "p"";" FOR VALUES FROM (0) TO (2);
            CREATE TABLE p2 PARTITION OF "p"";" DEFAULT;
            CREATE TABLE c (k int PRIMARY KEY, p int REFERENCES "p"";") PARTITION BY RANGE (k);
            CREATE TABLE c1 PARTITION OF c FOR VALUES FROM (0) TO (2);
            CREATE TABLE c2 PARTITION OF c DEFAULT;
            CREATE INDEX ON c (abs(p));
            INSERT INTO "p"";" VALUES (1), (2); INSERT INTO c VALUES (1, 2), (2, 1), (3, NULL);
            ALTER TABLE c ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY
        ''')
        report = check(node)
        assert (report["problems"], report["indexes"], report["foreign_keys"]) == ([], 2, 1)
        remove(node, "c2_abs_idx", [1, 2])
        remove(node, "p2", [2])
        orphan, entry = check(node)["problems"]
        assert entry.startswith("index c2_abs_idx of Sh op.public.c2: lacks")
        assert shop.execute(orphan.partition("with: ")[2]).fetchall() == [(1, 2)]
        shop.execute("REINDEX INDEX CONCURRENTLY c_abs_idx")
        assert check(node)["problems"] == [orphan]


def test_orphans_follow_the_rules_of_their_keys(node, db):
    db.execute("""
        CREATE TABLE p (a int, b int, UNIQUE (a, b)); CREATE TABLE heir () INHERITS (p);
        CREATE TABLE c (a int, b int8, CONSTRAINT simple FOREIGN KEY (a, b) REFERENCES p (a, b),
            CONSTRAINT whole FOREIGN KEY (a, b) REFERENCES p (a, b) MATCH FULL);
        CREATE TABLE free () INHERITS (c);
        INSERT INTO p VALUES (1, 1), (1, NULL); INSERT INTO heir VALUES (2, 2);
        INSERT INTO c VALUES (1, 1), (NULL, NULL), (NULL, NULL); INSERT INTO free VALUES (1, 9)
    """)
    assert problems(node) == {}
    db.execute(UNCHECKED("INSERT INTO c VALUES (1, NULL), (2, 2)"))
    assert problems(node) == {
        "foreign key simple": "has rows without a parent in p: 1",
        "foreign key whole": "has rows without a parent in p: 2",
    }


def test_reindex_does_not_lose_a_deferred_check(db):
    db.execute("CREATE TABLE t (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)")
    with pytest.raises(psycopg.errors.ObjectInUse):
        db.execute("INSERT INTO t VALUES (1), (1); REINDEX TABLE t")


def test_duplicates_under_a_deferrable_key_are_found(node, db):
    db.execute(f"{TABLE}; ALTER TABLE t ADD CONSTRAINT once UNIQUE (n) DEFERRABLE")
    db.execute("INSERT INTO t VALUES (1, 5), (2, NULL), (3, NULL)")
    assert problems(node) == {}
    copy(node, "once", [5, 1], [6, 1])
    remove(node, "once", [5, 1])
    db.execute("INSERT INTO t VALUES (4, 5)")
    copy(node, "once", [6, 1], [5, 1])
    remove(node, "once", [6, 1])
    assert problems(node) == {"constraint once": "has duplicate keys: 1"}


def test_conflicts_under_an_exclusion_constraint_are_found(node, db):
    db.execute(f"{TABLE}; ALTER TABLE t ADD CONSTRAINT once EXCLUDE (abs(n) WITH =) WHERE (k > 0)")
    db.execute("CREATE TABLE heir () INHERITS (t); INSERT INTO heir VALUES (1, 5)")
    db.execute("INSERT INTO t VALUES (0, 5), (1, 5), (2, NULL), (3, NULL)")
    db.execute("CREATE TABLE u (r int4range, EXCLUDE USING gist (r WITH -|-))")
    assert problems(node) == {}
    copy(node, "once", [5, 1], [6, 1])
    remove(node, "once", [5, 1])
    db.execute("INSERT INTO t VALUES (4, -5)")
    copy(node, "once", [6, 1], [5, 1])
    remove(node, "once", [6, 1])
    assert problems(node) == {"constraint once": "has conflicting pairs of rows, at least: 1"}


def test_a_replaced_function_rebuilds_the_indexes_of_partitions(node, db):
    define = "CREATE OR REPLACE FUNCTION f(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT {}'"
    db.execute(define.format("$1"))
    db.execute(f"{TABLE} PARTITION BY RANGE (k); CREATE TABLE rest PARTITION OF t DEFAULT; {FILL}")
    db.execute("CREATE INDEX ON t (f(n)) WHERE f(k) < 9")
    db.execute(define.format("-$1"))
    assert db.execute("SELECT k FROM t WHERE f(n) = -1020 AND f(k) < 9").fetchall() == [(20,)]
    assert problems(node) == {}


@pytest.mark.parametrize(
    ("parent", "child", "value"),
    [
        ("char(4)", "text", "'a '"),
        ("float4", "numeric", "0.1"),
        ("numeric", "int", "1"),
        ('text COLLATE "POSIX"', 'varchar COLLATE "C"', "'a'"),
        ("date", "timestamp", "'2030-01-01'"),
    ],
)
def test_a_key_between_different_types_has_no_false_orphans(node, db, parent, child, value):
    db.execute(f"CREATE TABLE p (k {parent} UNIQUE); CREATE TABLE c (k {child} REFERENCES p (k))")
    db.execute(f"INSERT INTO p VALUES ({value}); INSERT INTO c VALUES ({value})")
    assert problems(node) == {}
    db.execute(UNCHECKED("DELETE FROM p"))
    assert problems(node).keys() == {"foreign key c_k_fkey"}


def test_what_is_not_checked_is_named(node, db):
    db.execute("""
        CREATE EXTENSION IF NOT EXISTS vector;
        CREATE TABLE t (k int PRIMARY KEY, up int, v vector(2), at timestamptz UNIQUE,
            day date CONSTRAINT zoned REFERENCES t (at));
        INSERT INTO t VALUES (1, 9);
        CREATE INDEX near ON t USING hnsw (v vector_l2_ops);
        ALTER TABLE t ADD CONSTRAINT later FOREIGN KEY (up) REFERENCES t NOT VALID;
        CREATE TEMP TABLE own (k int PRIMARY KEY CONSTRAINT private REFERENCES own)
    """)
    report = check(node)
    db.execute("DROP TABLE own")
    assert report["problems"] + report["failures"] == []
    names = [it.partition(" of ")[0].split()[-1] for it in report["skipped"]]
    assert names == ["later", "zoned", "private"]


def test_a_row_that_breaks_an_expression_is_a_failure_without_its_value(node, db):
    db.execute(
        f"{TABLE}; INSERT INTO t VALUES (1, 1, 'zebra'); CREATE TABLE other (LIKE t INCLUDING ALL)"
    )
    db.execute("CREATE INDEX i ON other ((s::int))")
    copy(node, "t", [1], [1], into="other")
    [failure] = check(node)["failures"]
    assert failure == "index i of postgres.public.other: an expression has failed for a row (22P02)"


@pytest.mark.parametrize(
    "change",
    [
        "UPDATE t SET n = -n",
        "DROP INDEX i",
        "DROP TABLE t CASCADE",
        "TRUNCATE t CASCADE",
        "ALTER TABLE t DROP n",
        "ALTER TABLE t ALTER k TYPE int8",
        "ALTER TABLE t RENAME k TO j; ALTER TABLE t RENAME n TO k",
        "ALTER TABLE t RENAME TO u; CREATE TABLE t (k int)",
        "ALTER TABLE c DROP CONSTRAINT c_k_fkey; INSERT INTO c VALUES (-1)",
        "CREATE OR REPLACE FUNCTION f(int) RETURNS int IMMUTABLE RETURN $1 + 2",
    ],
)
@pytest.mark.parametrize("before", [[], [[]]], ids=["index", "key"])
def test_a_change_during_a_check_causes_no_finding(node, db, change, before):
    db.execute(f"""
        {TABLE}; {FILL}; CREATE FUNCTION f(int) RETURNS int IMMUTABLE RETURN $1 + 1;
        CREATE INDEX i ON t (f(n)); CREATE TABLE c (k int REFERENCES t); INSERT INTO c VALUES (1)
    """)
    assert problems(node, meanwhile=[*before, change.split("; ")]) == {}


def test_a_change_during_a_check_hides_no_orphan(node, db):
    db.execute(f"{TABLE}; CREATE TABLE c (k int REFERENCES t)")
    db.execute(UNCHECKED("INSERT INTO c VALUES (1)"))
    swap = ["ALTER TABLE c RENAME TO c0", "CREATE TABLE c (k int)"]
    assert problems(node, meanwhile=[swap]).keys() == {"foreign key c_k_fkey"}
    renames = [[f"ALTER TABLE c{it} RENAME TO c{it + 1}"] for it in range(ATTEMPTS)]
    [failure] = check(node, meanwhile=renames)["failures"]
    assert "has changed during each attempt" in failure


def test_the_table_and_each_index_are_read_once_under_a_hold(node, db):
    db.execute(
        f"{TABLE}; CREATE INDEX ON t (n); CREATE INDEX ON t (k, n); CREATE INDEX ON t (n, k)"
    )
    db.execute("INSERT INTO t SELECT k, k, repeat('x', 1000) FROM generate_series(1, 2000) k")
    report = check(node)
    assert (report["done"], report["total"], report["entries"]) == (1, 1, 6_000)
    assert 2_000 * 1_000 < report["read_bytes"] < 2_000 * 1_300
    assert report["held"] == [["verify"]] * 5  # The catalog, the table and its indexes.
    assert json.loads(Admin(node.admin).ask("GET", "/v1/holds")) == []


def test_tables_larger_than_the_memory_of_statements_are_checked(tmp_path):
    with running_cluster(tmp_path, nodes=1, sql_memory_bytes=32 << 20) as cluster:
        with session(cluster.nodes[0]) as db:
            db.execute("CREATE TABLE p (k text PRIMARY KEY); CREATE TABLE c (k text REFERENCES p)")
            db.execute("CREATE INDEX ON c (k); SET session_replication_role = replica")
            for start in range(0, 20_000, 500):
                keys = f"SELECT rpad(k::text, 2000) FROM generate_series({start}, {start + 499}) k"
                db.execute(f"INSERT INTO p {keys} WHERE k <> 7")
                db.execute(f"INSERT INTO c {keys}")
        code, [finding] = verify(cluster.nodes[0], "--only", "tables")
    assert (code, "without a parent in p: 1." in finding) == (1, True)
