"""The guards of deferrable keys and EXCLUDE constraints work in table files as in memory."""

import pytest
from kit.cluster.damage import flush
from kit.cluster.nodes import running_cluster
from kit.transactions.waiting import blocked, connections, result

RULES = {"UNIQUE (place) DEFERRABLE": "23505", "EXCLUDE (place WITH =)": "23P01"}
#: The rows of this insert exceed the write buffer.
LARGE = "INSERT INTO seats SELECT n, n, repeat('x', 450) FROM generate_series(1, 7000) n"


@pytest.fixture(scope="module")
def small_node(tmp_path_factory):
    directory = tmp_path_factory.mktemp("guards")
    with running_cluster(directory, nodes=1, memory_bytes=16 << 20) as cluster:
        yield cluster.nodes[0]


@pytest.fixture(params=[None, "place", "id"])
def create_seats(request):
    def create(db, rule):
        db.execute(f"CREATE TABLE seats (id int, place int, note text, {rule})")
        if column := request.param:
            db.execute(f"SELECT create_distributed_table('seats', '{column}', shard_count => 2)")

    return create


@pytest.mark.parametrize("rule", RULES)
def test_a_large_transaction_keeps_its_values_over_a_flush(small_node, create_seats, rule):
    with connections(small_node, small_node) as (large, other):
        create_seats(large, rule)
        large.execute(f"BEGIN; {LARGE}")
        flush([small_node])
        insert = blocked(other, "INSERT INTO seats VALUES (-1, 3000)", observer=large)
        large.execute("COMMIT")
        assert insert() == RULES[rule]
        assert result(other, "SELECT id FROM seats WHERE place = 3000") == [(3000,)]


@pytest.mark.parametrize("rule", RULES)
def test_the_last_entry_of_a_file_is_found(small_node, create_seats, rule):
    with connections(small_node) as [db]:
        create_seats(db, rule)
        db.execute("INSERT INTO seats VALUES (1, 1)")
        flush([small_node])
        assert result(db, "DELETE FROM seats") == "DELETE 1"
        assert result(db, "INSERT INTO seats VALUES (2, 1)") == "INSERT 0 1"
