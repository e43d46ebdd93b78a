"""Inverted indexes find the rows that a scan finds, read few keys, and keep transactions apart."""

import os
import re
import subprocess

import psycopg
import pytest
from kit.backup.backups import back_up, restored
from kit.harness.marks import slow_except
from kit.sharding.spread import distribute
from kit.sql.databases import Database, fresh_database
from kit.sql.drawn_documents import COLUMNS, INDEXES, OVERFLOWING, Documents

SEED = int(os.environ.get("PHANTOM_SEED", "1"))
EXTENSIONS = "CREATE EXTENSION pg_trgm; CREATE EXTENSION btree_gin"
LAYOUTS = ("local", "distributed", "keyless")


@pytest.fixture
def made(node):
    with fresh_database(node.pg.port, "inverted") as database:
        with database.connect() as db:
            db.execute(EXTENSIONS)
        yield database


@pytest.fixture
def db(made):
    with made.connect() as connection:
        yield connection


def plan_of(db, sql, options="COSTS OFF"):
    return "\n".join(line for (line,) in db.execute(f"EXPLAIN ({options}) {sql}"))


def counted(name, plan):
    return sum(map(int, re.findall(rf"{name}: (\d+)", plan)))


def twins(db, index, layout, draw):
    """Create `plain` and `indexed` with equal rows, half of them older than the index."""
    key = "" if layout == "keyless" else ", PRIMARY KEY (id, tenant)"
    old, new = (", ".join(map(draw.row, range(first, first + 80))) for first in (1, 81))
    for table in ("plain", "indexed"):
        db.execute(f"CREATE TABLE {table} ({COLUMNS}{key}); INSERT INTO {table} VALUES {old}")
    if layout != "local":
        distribute(db, "indexed", "tenant", shards=3)
    db.execute(f"CREATE INDEX tested ON indexed USING {INDEXES[index]}")
    for table in ("plain", "indexed"):
        db.execute(f"INSERT INTO {table} VALUES {new}; INSERT INTO {table} {OVERFLOWING}")


CASES = [f"{index}-{layout}" for index in INDEXES for layout in LAYOUTS]


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES)
def test_drawn_queries_give_the_same_rows_with_and_without_an_index(db, case):
    draw = Documents(SEED * 100 + CASES.index(case))
    twins(db, *case.split("-"), draw)
    used = 0
    for turn in range(150):
        if turn % 10 == 0:
            change = draw.change()
            done = [db.execute(change.replace("{table}", it)) for it in ("plain", "indexed")]
            assert done[0].rowcount == done[1].rowcount, change
        ending = draw.random.choice(["id", "id LIMIT 3", "id DESC LIMIT 3"])
        query = f"SELECT id, tenant FROM {{table}} WHERE {draw.condition()} ORDER BY {ending}"
        scanned, searched = (query.replace("{table}", it) for it in ("plain", "indexed"))
        assert db.execute(searched).fetchall() == db.execute(scanned).fetchall(), query
        used += "tested" in plan_of(db, searched)
    assert used >= 2


@pytest.mark.parametrize("layout", slow_except(LAYOUTS[:2], {"local"}))
def test_deleting_all_rows_leaves_no_entry(db, layout):
    draw = Documents(SEED)
    twins(db, "several", layout, draw)
    for _ in range(10):
        db.execute(draw.change().replace("{table}", "indexed"))
    keys = db.execute("DELETE FROM indexed RETURNING id, tenant").fetchall()
    # An entry that was left would now propose a row, which the filter would remove.
    db.execute(f"INSERT INTO indexed VALUES {', '.join(map(str, keys))}")
    db.execute("SET phantom.pushdown = off")
    for condition in ("tags <@ '{red,reds,a,12}'", "doc ?| '{red,a,12}'", "title LIKE '%red%'"):
        plan = plan_of(db, f"SELECT * FROM indexed WHERE {condition}", "ANALYZE")
        assert "tested" in plan
        assert counted("Rows Removed by Filter", plan) == 0, plan


def articles(db, rows):
    db.execute(f"""
        CREATE TABLE articles (id int PRIMARY KEY, doc jsonb, tags text[], title text, n int);
        INSERT INTO articles
        SELECT n, jsonb_build_object('kind', 'post', 'author', n % 400),
            ARRAY['all', 't' || n % 400], 'article ' || left(md5(n::text), 8), n / 10
        FROM generate_series(1, {rows}) n;
        CREATE INDEX ON articles USING gin (doc jsonb_path_ops);
        CREATE INDEX ON articles USING gin (tags);
        CREATE INDEX ON articles USING gin (title gin_trgm_ops);
        CREATE INDEX ON articles USING gin (to_tsvector('english', title));
        CREATE INDEX ON articles USING brin (n)""")


#: Conditions on 4,000 articles, each with its rows and the most keys that it may read.
SELECTIVE = [
    ("""doc @> '{"author": 7}'""", 10, 25),
    ("""doc @> '{"kind": "post", "author": 7}'""", 10, 200),
    ("tags @> '{all,t7}'", 10, 200),
    ("tags && '{t7,t8}' OR doc @> '{\"author\": 9}'", 30, 75),
    ("tags @> (SELECT ARRAY['t' || 7])", 10, 25),
    ("tags @> '{all}' LIMIT 5", 5, 25),
    ("tags @> '{t7}' AND id > 3000 ORDER BY id LIMIT 2", 2, 10),
    ("title LIKE 'article 8f14e%'", 1, 150),
    ("title ILIKE '%8F14E45%'", 1, 60),
    ("to_tsvector('english', title) @@ to_tsquery('english', 'articles & 8f14:*')", 1, 30),
    ("n BETWEEN 20 AND 22", 30, 70),
]


@pytest.mark.parametrize("layout", slow_except(LAYOUTS[:2], {"local"}))
def test_a_search_reads_about_as_many_keys_as_its_rarest_item_has(db, layout):
    articles(db, 4000)
    shards = 1 if layout == "local" else 3
    if layout != "local":
        distribute(db, "articles", "id", shards=shards)
        db.execute("SET phantom.pushdown = off")
    for _ in ("without statistics", "with them"):
        for condition, rows, most in SELECTIVE:
            query = f"SELECT id FROM articles WHERE {condition}"
            plan = plan_of(db, query, "ANALYZE")
            assert db.execute(query).rowcount == rows
            assert 0 < counted("Keys Read", plan) <= most * shards, plan
        db.execute("ANALYZE")
    assert "Seq Scan" in plan_of(db, "SELECT id FROM articles WHERE tags @> '{all}'")


def test_an_and_soon_stops_reading_the_items_that_rule_nothing_out(db):
    db.execute("""
        CREATE TABLE notes (id int PRIMARY KEY, tags int[]);
        INSERT INTO notes
        SELECT n, '{1,2,3,4,5,6,7}'::int[] || CASE WHEN n % 40 = 0 THEN 0 END
            || CASE WHEN n < 400 OR n = 4000 THEN 8 END
        FROM generate_series(1, 4000) n;
        CREATE INDEX ON notes USING gin (tags)""")
    query = "SELECT id FROM notes WHERE tags @> '{0,1,2,3,4,5,6,7}'"
    assert db.execute(query).rowcount == 100
    # The rare item and the rows are 200 keys. Checking each row in seven more items took 9,000.
    assert counted("Keys Read", plan_of(db, query, "ANALYZE")) < 400
    # An item that accepts only the first rows is consulted again, and the scan rechecks the others.
    query = "SELECT id FROM notes WHERE tags @> '{0,8}'"
    assert [it for (it,) in db.execute(query)] == [*range(40, 400, 40), 4000]
    assert counted("Rows Removed by Filter", plan_of(db, query, "ANALYZE")) <= 15


@pytest.mark.slow
def test_a_search_of_a_large_table_runs_once_and_not_on_each_worker(db, node):
    db.execute("""
        CREATE TABLE large (id int PRIMARY KEY, tags int[], other int[]);
        INSERT INTO large SELECT n, ARRAY[n / 20], ARRAY[n / 20] FROM generate_series(1, 60000) n;
        CREATE INDEX ON large USING gin (tags);
        ANALYZE large""")
    searched, scanned = (f"SELECT id FROM large WHERE {it} @> '{{7}}'" for it in ("tags", "other"))
    assert "Task" not in plan_of(db, searched)
    assert counted("Keys Read", plan_of(db, searched, "ANALYZE")) <= 45
    assert ("Task" in plan_of(db, scanned)) == (len(os.sched_getaffinity(node.pid)) > 1)


@pytest.mark.parametrize(
    "query",
    [
        "SELECT id FROM pages, websearch_to_tsquery('w7') q WHERE words @@ q",
        "SELECT id FROM pages JOIN to_tsquery('simple', 'w7') q ON q @@ words",
        "WITH given AS (SELECT to_tsquery('w7') q) SELECT id FROM pages, given WHERE words @@ q",
    ],
)
def test_a_query_that_is_computed_in_from_uses_the_index(db, query):
    db.execute("""
        CREATE TABLE pages (id int PRIMARY KEY, words tsvector);
        INSERT INTO pages SELECT n, to_tsvector('w' || n) FROM generate_series(1, 100) n;
        CREATE INDEX ON pages USING gin (words)""")
    assert db.execute(query).fetchall() == [(7,)]
    assert 0 < counted("Keys Read", plan_of(db, query, "ANALYZE")) < 10


def test_order_joins_and_cascades_do_not_take_an_inverted_index_for_a_btree(db):
    db.execute("""
        CREATE TABLE parents (id int PRIMARY KEY);
        CREATE TABLE children (id int PRIMARY KEY, parent int REFERENCES parents ON DELETE CASCADE,
            rank int);
        CREATE INDEX ON children USING gin (parent, rank);
        CREATE INDEX ON children USING hash (parent);
        CREATE INDEX ON children (rank DESC);
        INSERT INTO parents SELECT generate_series(0, 99);
        INSERT INTO children SELECT n, 99 - n % 100, -n FROM generate_series(1, 500) n;
        ANALYZE""")

    def ids(sql):
        return [key for (key,) in db.execute(sql)]

    assert ids("SELECT parent FROM children ORDER BY parent LIMIT 6") == [0, 0, 0, 0, 0, 1]
    by_rank = "SELECT id FROM children WHERE parent = 98 ORDER BY rank DESC LIMIT 2"
    assert ids(by_rank) == [1, 101]
    joined = "SELECT c.id FROM parents p JOIN children c ON parent = p.id WHERE p.id < 1 ORDER BY 1"
    assert ids(joined) == [99, 199, 299, 399, 499]
    db.execute("DELETE FROM parents WHERE id > 0")
    assert ids("SELECT id FROM children ORDER BY id") == [99, 199, 299, 399, 499]


def tagged(db, table, layout):
    db.execute(f"CREATE TABLE {table} (id int PRIMARY KEY, tags text[])")
    db.execute(f"CREATE INDEX ON {table} USING gin (tags)")
    if layout != "local":
        distribute(db, table, "id", shards=2)


@pytest.mark.parametrize("layout", LAYOUTS[:2])
def test_of_two_serializable_transactions_that_add_a_missing_tag_one_fails(made, db, layout):
    tagged(db, "notes", layout)
    with made.connect() as other:
        for session in (db, other):
            session.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
            assert not session.execute("SELECT FROM notes WHERE tags @> '{new}'").rowcount
        insert = "INSERT INTO notes VALUES ({}, '{{new,a,b,c,d,e}}'); COMMIT"
        db.execute(insert.format(1))
        with pytest.raises(psycopg.errors.SerializationFailure):
            other.execute(insert.format(2))


@pytest.mark.parametrize("layout", slow_except(LAYOUTS[:2], {"local"}))
def test_documents_in_another_table_abort_no_serializable_transaction(made, db, layout):
    tagged(db, "notes", layout)
    tagged(db, "others", layout)
    db.execute("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT FROM notes WHERE tags @> '{new}'")
    with made.connect() as other:
        for first in range(0, 1000, 50):
            other.execute(f"""
                INSERT INTO others SELECT n, ARRAY(SELECT generate_series(1, 150)::text)
                FROM generate_series({first}, {first + 49}) n""")
    db.execute("INSERT INTO notes VALUES (1, '{new}'); COMMIT")
    assert db.execute("SELECT FROM notes WHERE tags @> '{new}'").rowcount == 1


def test_a_search_sees_its_own_writes_and_its_snapshot(made, db):
    db.execute("CREATE TABLE notes (id int PRIMARY KEY, tags text[])")
    db.execute("INSERT INTO notes VALUES (1, '{a}'), (2, '{a}')")
    search = "SELECT array_agg(id ORDER BY id) FROM notes WHERE tags @> '{a}'"
    with made.connect() as other:
        other.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM notes")
        db.execute("CREATE INDEX ON notes USING gin (tags)")
        db.execute("BEGIN; UPDATE notes SET tags = '{b}' WHERE id = 1")
        db.execute("INSERT INTO notes VALUES (3, '{a}')")
        assert db.execute(search).fetchone() == ([2, 3],)
        db.execute("COMMIT")
        assert other.execute(search).fetchone() == ([1, 2],)


def test_an_extension_stays_while_an_index_has_its_class(db):
    db.execute("CREATE TABLE t (a text); CREATE INDEX ON t USING gin (a, a gin_trgm_ops)")
    for extension in ("pg_trgm", "btree_gin"):
        with pytest.raises(psycopg.errors.DependentObjectsStillExist):
            db.execute(f"DROP EXTENSION {extension}")


def state_of(database):
    with database.connect() as db:
        indexes = db.execute("SELECT indexdef FROM pg_indexes WHERE tablename = 'articles'")
        found = [db.execute(f"SELECT id FROM articles WHERE {it}") for it, _, _ in SELECTIVE]
        return [sorted(cursor) for cursor in (indexes, *found)]


def test_a_dump_restores_the_indexes_here_and_in_postgresql(made, db, node, oracle):
    articles(db, 50)
    dump = subprocess.run(["pg_dump", made.url], check=True, capture_output=True, timeout=60)
    for port in (node.pg.port, oracle):
        with fresh_database(port, "inverted_copy") as copy:
            load = ["psql", "-X", "-v", "ON_ERROR_STOP=1", copy.url]
            subprocess.run(load, input=dump.stdout, check=True, capture_output=True, timeout=60)
            assert state_of(copy) == state_of(made)


@pytest.mark.slow
def test_a_backup_restores_the_indexes_with_their_entries(made, db, node, tmp_path):
    articles(db, 500)
    distribute(db, "articles", "id", shards=2)
    back_up(node, tmp_path / "backup")
    with restored(tmp_path / "backup", tmp_path / "restored") as cluster:
        assert state_of(Database(cluster.nodes[0].pg.port, made.name)) == state_of(made)
