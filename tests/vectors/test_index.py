"""`hnsw` indexes: answers equal those of a scan, whatever the snapshot, filter or placement."""

import random

import pytest
from kit.cluster.nodes import wait_until
from kit.sql.vectors import INDEX, TABLE, Embeddings, Items, searches, text, top_10

CLASSES = {"<->": "vector_l2_ops", "<#>": "vector_ip_ops", "<=>": "vector_cosine_ops"}
NEAR = "SELECT id FROM items ORDER BY embedding <-> '[0,0,0]' LIMIT 3"
#: Row n lies at distance n from the origin.
LINE = "INSERT INTO items SELECT n, n % 10, ARRAY[n, 0, 0] FROM generate_series(1, 200) n"


def ids(db, query, parameters=None):
    return [id_ for (id_,) in db.execute(query, parameters)]


def scanned(db, query):
    """Return a query's answer without the index."""
    db.execute("SET enable_indexscan = off")
    found = ids(db, query)
    db.execute("RESET enable_indexscan")
    return found


@pytest.fixture
def line(db):
    db.execute(f"{TABLE.format(3)}; {LINE}")
    db.execute(INDEX)
    return db


def test_explain_says_where_the_index_is_used(line):
    def plan(query):
        return "\n".join(ids(line, f"EXPLAIN {query}"))

    assert "Index Scan using items_hnsw" in plan(NEAR)
    assert "Index Method: hnsw" in plan(NEAR)
    assert searches(line, NEAR) == ["hnsw"]
    by_row = NEAR.replace("'[0,0,0]'", "(SELECT embedding FROM items WHERE id = 50), id")
    assert (searches(line, by_row), ids(line, by_row)) == (["hnsw"], [50, 49, 51])
    drawn = "(SELECT embedding FROM items ORDER BY random() LIMIT 1)"
    for old, new in [
        (" LIMIT", " DESC LIMIT"),
        ("<->", "<=>"),
        (" LIMIT 3", ""),
        ("'[0,0,0]'", drawn),
    ]:
        assert "hnsw" not in plan(NEAR.replace(old, new))
    line.execute("SET enable_indexscan = off")
    assert "hnsw" not in plan(NEAR)


@pytest.mark.parametrize(
    ("kind", "clause"),
    [
        ("halfvec", "hnsw (embedding halfvec_l2_ops)"),
        ("halfvec", "ivfflat (embedding halfvec_l2_ops)"),
        ("vector", "ivfflat (embedding vector_l2_ops) WITH (lists='100')"),
    ],
)
def test_halfvec_and_ivfflat_are_searched_by_an_index(db, kind, clause):
    db.execute(f"CREATE TABLE items (id int PRIMARY KEY, bucket int, embedding {kind}(3)); {LINE}")
    db.execute(f"CREATE INDEX near ON items USING {clause}; SET ivfflat.probes = 10")
    assert (searches(db, NEAR), ids(db, NEAR)) == (["hnsw"], [1, 2, 3])
    assert ids(db, "SELECT pg_get_indexdef('near'::regclass)")[0].endswith(f"USING {clause}")


@pytest.mark.parametrize(
    ("key", "operator_class", "distance"),
    [
        ("((v)::halfvec(8))", "halfvec_l2_ops", "<-> '[1,1,1,1,1,1,1,1]'"),
        ("((binary_quantize(v))::bit(8))", "bit_hamming_ops", "<~> '11111111'"),
        ("((binary_quantize(h))::bit(8))", "bit_hamming_ops", "<~> '11111111'"),
        ("b", "bit_hamming_ops", "<~> '11111111'"),
    ],
)
def test_bits_and_converted_vectors_are_searched_by_an_index(db, key, operator_class, distance):
    db.execute("CREATE TABLE items (id int PRIMARY KEY, v vector(8), h halfvec(8), b bit(8))")
    with db.cursor().copy("COPY items FROM STDIN") as copy:
        for n in range(256):
            signs = text([1 if it == "1" else -n - 1 for it in f"{n:08b}"])
            copy.write_row((n, signs, signs, f"{n:08b}"))
    clause = f"USING hnsw ({key} {operator_class})"
    db.execute(f"CREATE INDEX near ON items {clause}")
    query = f"SELECT {key} {distance} FROM items ORDER BY 1 LIMIT 12"
    assert (searches(db, query), ids(db, query)) == (["hnsw"], scanned(db, query))
    assert searches(db, "SELECT id FROM items ORDER BY v <-> '[1,1,1,1,1,1,1,1]' LIMIT 1") == []
    assert ids(db, "SELECT pg_get_indexdef('near'::regclass)")[0].endswith(clause)
    db.execute("SET search_path = ''")
    [dumped] = ids(db, "SELECT pg_get_indexdef('public.near'::regclass)")
    db.execute(f"DROP INDEX public.near; {dumped}")


@pytest.mark.slow
@pytest.mark.parametrize("operator", ["<->", "<=>"])
@pytest.mark.parametrize(
    ("dimensions", "clusters", "noise"), [(16, 1, 1e-5), (16, 1, 1e-2), (16, 5, 1e-3), (48, 2, 0)]
)
def test_near_copies_do_not_hide_other_rows(db, operator, dimensions, clusters, noise):
    draw = random.Random(1).gauss
    rows = [[draw(0, 1) for _ in range(dimensions)] for _ in range(4_040)]
    rows[:1_500] = [[it + draw(0, noise) for it in rows[n % clusters]] for n in range(1_500)]
    db.execute(TABLE.format(dimensions))
    with db.cursor().copy("COPY items (id, bucket, embedding) FROM STDIN") as copy:
        for at, row in enumerate(rows[:4_000]):
            copy.write_row((at, 0, text(row)))
    db.execute(f"CREATE INDEX ON items USING hnsw (embedding {CLASSES[operator]})")
    shares = []
    for row in rows[4_000:]:
        query = f"SELECT embedding {operator} '{text(row)}' FROM items ORDER BY 1 LIMIT 10"
        farthest = scanned(db, query)[-1]
        shares += [it <= farthest + 0.01 for it in ids(db, query)]
    assert sum(shares) / len(shares) > 0.9


@pytest.mark.parametrize("shards", [0, 3])
def test_drawn_queries_among_writes_equal_a_scan(database, db, shards):
    draw = random.Random(shards)

    def vector():
        return "NULL" if draw.random() < 0.05 else f"'{text(draw.choices(range(-9, 10), k=3))}'"

    def write(by):
        id_ = draw.randrange(300)
        upsert = """INSERT INTO items VALUES ({0}, {0} % 50, {1})
            ON CONFLICT (id) DO UPDATE SET embedding = {1}"""
        by.execute(
            draw.choice([upsert, upsert, "DELETE FROM items WHERE id = {0}"]).format(id_, vector())
        )

    def check(by):
        where = draw.choice(
            ["true", "bucket = 7", "bucket + 0 < 3", "id < 40", "id < 0", "id IN (3, 5, 8, 13)",
             "id % 7 = (SELECT min(id) % 7 FROM items)", "bucket < 40 AND id % 2 = 0"]
        )  # fmt: skip
        query = (
            f"SELECT id FROM items WHERE {where} "
            f"ORDER BY embedding {draw.choice([*CLASSES])} {vector()}, id "
            f"LIMIT {draw.choice([1, 5, 10, 400])} OFFSET {draw.choice([0, 0, 4])}"
        )
        assert ids(by, query) == scanned(by, query), query

    db.execute(f"{TABLE.format(3)}; CREATE INDEX ON items (bucket)")
    rows = ", ".join(f"({id_}, {id_ % 50}, {vector()})" for id_ in range(250))
    db.execute(f"INSERT INTO items VALUES {rows}, (299, 0, '[0,0,0]')")
    for name in CLASSES.values():
        db.execute(f"CREATE INDEX ON items USING hnsw (embedding {name})")
    if shards:
        db.execute(f"SELECT create_distributed_table('items', 'id', shard_count => {shards})")
    with database.connect() as old:
        old.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        for _ in range(25):
            check(old)
            write(db)
            check(db)
            with db.transaction(force_rollback=draw.random() < 0.5):
                write(db)
                write(db)
                check(db)


def test_a_query_sees_its_snapshot_and_its_own_writes(database, line, sharding_node):
    with database.connect() as old:
        old.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        assert ids(old, NEAR) == [1, 2, 3]
        line.execute("DELETE FROM items WHERE id = 1")
        line.execute("UPDATE items SET embedding = '[999,0,0]' WHERE id = 2")
        line.execute("INSERT INTO items VALUES (0, 0, '[0,0,0]')")
        assert ids(line, NEAR) == [0, 3, 4]
        # Once the index has caught up, the new row is its only candidate.
        first = f"EXPLAIN ANALYZE {NEAR.replace('LIMIT 3', 'LIMIT 1')}"
        wait_until(sharding_node, "a refresh", lambda: "rows=4" not in str(ids(line, first)))
        assert (ids(old, NEAR), searches(old, NEAR)) == ([1, 2, 3], ["hnsw"])
        old.execute("UPDATE items SET embedding = '[0.5,0,0]' WHERE id = 150")
        old.execute("DELETE FROM items WHERE id = 3")
        assert (ids(old, NEAR), searches(old, NEAR)) == ([150, 1, 2], ["hnsw"])
        assert ids(line, NEAR) == [0, 3, 4]


def test_locked_rows_are_skipped_for_others(database, line):
    with database.connect() as other, other.transaction():
        assert ids(other, f"{NEAR} FOR UPDATE") == [1, 2, 3]
        assert ids(line, f"{NEAR} FOR UPDATE SKIP LOCKED") == [4, 5, 6]


def test_the_index_follows_changes_of_its_table(line, sharding_node):
    def answers(expected, query=NEAR):
        assert ids(line, query) == expected
        wait_until(sharding_node, "the index is used", lambda: searches(line, query) == ["hnsw"])
        assert ids(line, query) == expected

    line.execute("ALTER TABLE items ADD note text DEFAULT 'x', DROP bucket")
    line.execute("INSERT INTO items VALUES (0, '[0,0,0]', 'y')")
    answers([0, 1, 2])
    line.execute("ALTER TABLE items ALTER embedding TYPE vector(2) USING ARRAY[200 - id, 0]")
    answers([200, 199, 198], NEAR.replace("0,0,0", "0,0"))
    line.execute("TRUNCATE items; ALTER TABLE items DROP embedding")
    assert ids(line, "SELECT indexname FROM pg_indexes WHERE tablename = 'items'") == ["items_pkey"]
    line.execute("INSERT INTO items VALUES (7), (8), (9)")
    line.execute(f"ALTER TABLE items ADD embedding vector(3) DEFAULT '[1,1,1]'; {INDEX}")
    answers([7, 8, 9], NEAR.replace(" LIMIT", ", id LIMIT"))


def test_a_graph_finds_neighbours_under_any_filter(db):
    source = Embeddings(dimensions=16)
    items, queries = Items(source.draw(5_000)), source.draw(10)
    db.execute(TABLE.format(16))
    items.copy(db)
    db.execute(INDEX)
    db.execute("SET hnsw.ef_search = 100")
    for buckets in (1_000, 100, 10, 2):
        assert items.recall(db, queries, buckets) >= 0.98
    first = (text(queries[0]),)
    assert searches(db, top_10(), first) == ["hnsw"]
    assert searches(db, top_10(2), first) == ["exact, after too few candidates"]
    db.execute("CREATE INDEX ON items (bucket)")
    assert searches(db, top_10(10), first) == ["exact, among the rows of another index"]
    assert items.recall(db, queries, 10) == 1
    # A graph misses some neighbours if it may keep just one candidate, and a flat segment none.
    db.execute("SET hnsw.ef_search = 1")
    best = top_10().replace("10", "1")
    assert any(ids(db, best, (text(it),)) != items.nearest(it, count=1) for it in source.draw(50))


@pytest.mark.slow
@pytest.mark.parametrize(("operator", "name"), CLASSES.items())
def test_a_graph_copes_with_copies_nulls_and_huge_values(db, operator, name):
    source = Embeddings(dimensions=16)
    items, queries = Items(source.draw(6_000)), source.draw(20)
    items.vectors[:3_000:2] = items.vectors[0]
    items.vectors[1:300:2] = 0
    db.execute(TABLE.format(16))
    items.copy(db)
    db.execute("UPDATE items SET embedding = NULL WHERE id % 11 = 0")
    db.execute("INSERT INTO items VALUES (-1, 0, %s)", (text([3e38, -3e38] * 8),))
    db.execute(f"CREATE INDEX ON items USING hnsw (embedding {name}); SET hnsw.ef_search = 100")
    found = 0
    for query in [*queries, items.vectors[0]]:
        distances = f"""SELECT embedding {operator} '{text(query)}' FROM items
            WHERE id <> -1 ORDER BY 1 LIMIT 10"""
        assert searches(db, distances) == ["hnsw"]
        farthest = scanned(db, distances)[-1]
        found += sum(it <= farthest for it in ids(db, distances))
    assert found >= 0.97 * 210


@pytest.mark.slow
def test_a_transaction_too_large_for_one_entry_is_seen_by_itself_alone(
    database, line, sharding_node
):
    line.execute("ALTER TABLE items ADD filler text")
    large = """INSERT INTO items SELECT -n, 0, ARRAY[n / 1e4, 0, 0], repeat('x', 9000)
        FROM generate_series(1, 2000) n"""
    for commits, after in [(False, [1, 2, 3]), (True, [-1, -2, -3])]:
        with database.connect() as writer, writer.transaction(force_rollback=not commits):
            writer.execute(large)
            assert (ids(writer, NEAR), searches(writer, NEAR)) == ([-1, -2, -3], ["hnsw"])
            assert ids(line, NEAR) == [1, 2, 3]
        assert ids(line, NEAR) == after
        wait_until(sharding_node, "the index is used", lambda: searches(line, NEAR) == ["hnsw"])
        assert ids(line, NEAR) == after
