"""Probing all lists of an `ivfflat` index gives the exact neighbours, as in pgvector."""

import pytest
from kit.sql.layouts import LAYOUTS, layout_of
from kit.sql.vectors import searches

NEAR = "SELECT id FROM items ORDER BY embedding <-> '[0,0,0]' LIMIT 3"


@pytest.fixture(params=LAYOUTS)
def items(request):
    layout = layout_of(request)
    with layout.sessions(1) as [db]:
        db.execute("""CREATE TABLE items (id int PRIMARY KEY, embedding vector(3));
            INSERT INTO items SELECT n, ARRAY[n, 0, 0] FROM generate_series(1, 200) n""")
        layout.distribute(db, "items")
        yield db


@pytest.mark.parametrize(("options", "lists"), [("", 100), ("WITH (lists = 7)", 7)])
def test_the_graph_does_not_serve_a_search_of_all_lists(items, options, lists):
    items.execute(f"CREATE INDEX near ON items USING ivfflat (embedding) {options}")
    for probes in (lists - 1, lists, lists + 1):
        items.execute(f"SET ivfflat.probes = {probes}")
        assert bool(searches(items, NEAR)) == (probes < lists)
        assert items.execute(NEAR).fetchall() == [(1,), (2,), (3,)]


def test_probes_do_not_affect_an_hnsw_index(items):
    items.execute("CREATE INDEX ON items USING hnsw (embedding vector_l2_ops)")
    items.execute("SET ivfflat.probes = 32768")
    assert searches(items, NEAR)
