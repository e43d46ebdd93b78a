"""Search and vector files that change under a running node are never served, and are rebuilt."""

import json
import random
import re
import struct

import pytest
from kit.cluster import damage
from kit.cluster.damage import flip, index_file, verify
from kit.cluster.gauges import metric
from kit.cluster.members import wait_said
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.search.indexes import ok

pytestmark = pytest.mark.timeout(600)


@pytest.fixture
def alone(tmp_path):
    with running_cluster(tmp_path, nodes=1, serves_search=True) as cluster:
        yield cluster.nodes[0]


def next_file(node, folder, former=None):
    """Wait for the one file of an index, which is large enough to be saved at once."""
    wait_until(node, "the former file is gone", lambda: not (former and former.exists()))
    return index_file(node, folder)


def scramble(path, part, parts):
    """Flip bytes all over one part of a file."""
    size = path.stat().st_size
    for offset in range(size * part // parts, size * (part + 1) // parts, 97):
        flip(path, offset)


def test_searches_stay_right_whichever_part_of_their_file_is_damaged(alone):
    draw = random.Random(1)
    fields = {name: {"type": "keyword"} for name in ("k", "pad", "unread")}
    fields["text"] = {"type": "text"}
    ok(
        alone,
        "PUT",
        "/d",
        {"settings": {"number_of_shards": 1}, "mappings": {"properties": fields}},
    )
    pads = [draw.randbytes(100).hex() for _ in range(3_000)]
    ok(
        alone,
        "PUT",
        "/d/_doc/the-key",
        {"k": "zebra", "unread": "giraffe", "pad": pads, "text": "a quick zebra"},
    )
    request = {
        "query": {"match_phrase": {"text": "quick zebra"}},
        "aggs": {name: {"terms": {"field": name, "size": 3_000}} for name in ("k", "pad")},
    }

    def search():
        found = ok(alone, "POST", "/d/_search", request)
        return found["hits"], found["aggregations"]

    right = search()
    path = next_file(alone, "indexes")
    for part in range(4):
        scramble(path, part, 4)
        assert search() == right
        if path.name not in alone.log.read_text():
            verify(alone, "--only", "files")
        path = next_file(alone, "indexes", path)

    # A key is verified at each read, and a column at its first.
    flip(path, path.read_bytes().index(b"the-key"))
    assert search() == right
    path = next_file(alone, "indexes", path)
    for found in re.finditer(b"giraffe", path.read_bytes()):
        flip(path, found.start())
    found = ok(alone, "POST", "/d/_search", {"aggs": {"a": {"terms": {"field": "unread"}}}})
    assert [it["key"] for it in found["aggregations"]["a"]["buckets"]] == ["giraffe"]
    next_file(alone, "indexes", path)
    assert metric(alone, "phantomdb_damaged_files_found_total") == 6


def test_a_damaged_vector_file_gives_no_wrong_neighbours(alone):
    draw = random.Random(1)
    vectors = [json.dumps([draw.randrange(99) for _ in range(512)]) for _ in range(600)]
    with session(alone) as db:
        db.execute("CREATE EXTENSION IF NOT EXISTS vector")
        db.execute("CREATE TABLE points (k int PRIMARY KEY, v vector(512))")
        db.cursor().executemany("INSERT INTO points VALUES ($1, $2)", enumerate(vectors))
        nearest = f"SELECT k FROM points ORDER BY v <-> '{vectors[0]}' LIMIT 20"
        right = db.execute(nearest).fetchall()
        db.execute("CREATE INDEX ON points USING hnsw (v vector_l2_ops)")
        path = next_file(alone, "vectors")
        scramble(path, 0, 2)
        assert db.execute(nearest).fetchall() == right
        next_file(alone, "vectors", path)
        assert db.execute(nearest).fetchall() == right
    wait_said(alone, f"{path.name} is damaged")


@pytest.mark.parametrize("part", ["link", "vector"])
def test_a_search_that_passes_a_damaged_part_of_a_graph_reads_the_table(alone, part):
    with session(alone) as db:
        db.execute("CREATE EXTENSION IF NOT EXISTS vector")
        db.execute("CREATE TABLE points (k int PRIMARY KEY, v vector(1))")
        db.execute("INSERT INTO points SELECT k, ARRAY[k] FROM generate_series(0, 4095) k")
        db.execute("CREATE INDEX ON points USING hnsw (v vector_l2_ops) WITH (m = 32)")
        path = next_file(alone, "vectors")
        # The lists of layer 0 follow the vectors. A flipped link still names a node.
        links = path.read_bytes().index(struct.pack("<2f", 4094, 4095)) + 8
        if part == "link":
            flip(path, links + 2_000 * 64 * 4)
        else:
            # These become negative, so the search returns no vector from their blocks.
            first, last = ((links - 4 * (4_096 - it)) // 512 * 512 for it in (1_900, 2_200))
            for sign in range(first + 3, last, 4):
                flip(path, sign, 0x80)
        assert db.execute("SELECT k FROM points ORDER BY v <-> '[2000]' LIMIT 1").fetchone() == (
            2_000,
        )
    wait_said(alone, f"{path.name} is damaged")


def index_documents(node):
    fields = {"pad": {"type": "keyword"}, "parts": {"type": "nested"}}
    ok(node, "PUT", "/d", {"settings": {"number_of_shards": 1}, "mappings": {"properties": fields}})
    pads = [random.randbytes(100).hex() for _ in range(3_000)]
    parts = [{"n": 1.5}, {"text": damage.NEEDLE.decode()}]
    ok(node, "PUT", "/d/_doc/1", {"parts": parts, "pad": pads})
    ok(node, "PUT", "/d/_doc/2", {"later": "a new field", "parts": {"n": 2}})
    return "indexes", "the search index of"


def index_vectors(node):
    vector = [*struct.unpack("<3f", damage.NEEDLE + b"AA"), *[0] * 509]
    with session(node) as db:
        db.execute("CREATE EXTENSION IF NOT EXISTS vector")
        db.execute("CREATE TABLE points (k int PRIMARY KEY, v vector(512))")
        db.execute(f"INSERT INTO points SELECT generate_series(2, 600), '{[1] * 512}'")
        db.execute(f"INSERT INTO points VALUES (0, NULL), (601, '{vector}')")
        db.execute("CREATE INDEX near ON points USING hnsw (v vector_l2_ops)")
        db.execute("DELETE FROM points WHERE k = 7")
    return "vectors", "index near of postgres.public.points"


@pytest.mark.parametrize("create", [index_documents, index_vectors])
def test_verify_finds_an_index_with_valid_checksums_that_differs_from_its_rows(tmp_path, create):
    with damage.running(tmp_path, nodes=1, serves_search=True) as cluster:
        [node] = cluster.nodes
        folder, name = create(node)
        next_file(node, folder)
        damage.flush([node])
        assert verify(node) == damage.CLEAN
        node.stop()
        damage.plant(node, b"our")
        node.start()
        node.wait_ready()

        code, [finding] = verify(node)
        assert code == 1
        assert name in finding
        assert "wrong segments: 1;" in finding
        assert verify(node) == damage.CLEAN
