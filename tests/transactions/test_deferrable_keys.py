"""Deferrable unique keys under many sessions and in large transactions: no duplicate commits."""

import threading
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import nullcontext

import pytest
from kit.cluster.nodes import session
from kit.sql.databases import fresh_database
from psycopg import errors

#: A local table, one whose equal values share a shard, and one whose equal values do not.
PLACEMENTS = [None, "place", "id"]
LEVELS = ["read committed", "repeatable read", "serializable"]
PLACES = 40


def create_seats(db, column, timing):
    db.execute(f"CREATE TABLE seats (id int, place int UNIQUE {timing}, note text)")
    if column:
        db.execute(f"SELECT create_distributed_table('seats', '{column}', shard_count => 4)")


@pytest.mark.slow
@pytest.mark.parametrize("timing", ["DEFERRABLE", "INITIALLY DEFERRED"])
@pytest.mark.parametrize("column", PLACEMENTS)
def test_racing_sessions_take_each_value_once(sharding_cluster, column, timing):
    nodes = sharding_cluster.nodes
    start = threading.Barrier(6, timeout=60)

    def take_places(number):
        with session(nodes[number % len(nodes)]) as db:
            db.execute(f"SET default_transaction_isolation = '{LEVELS[number // 2]}'")
            for place in range(PLACES):
                start.wait()
                try:
                    with db.transaction() if place % 2 else nullcontext():
                        db.execute(f"INSERT INTO seats VALUES ({number}, {place})")
                except errors.UniqueViolation, errors.SerializationFailure:
                    pass

    with session(nodes[0]) as db, ThreadPoolExecutor(start.parties) as pool:
        create_seats(db, column, timing)
        try:
            list(pool.map(take_places, range(start.parties)))
            taken = db.execute("SELECT place FROM seats ORDER BY place").fetchall()
            assert taken == [(place,) for place in range(PLACES)]
        finally:
            db.execute("DROP TABLE seats")


@pytest.mark.slow
@pytest.mark.parametrize("rows", [1, 3_000], ids=["buffered", "intents"])
@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
@pytest.mark.parametrize("column", PLACEMENTS)
def test_a_check_waits_for_the_holder_of_its_value(node, column, end, rows):
    with (
        fresh_database(node.pg.port) as made,
        ThreadPoolExecutor(1) as pool,
        made.connect() as second,
        made.connect() as first,
    ):
        create_seats(first, column, "DEFERRABLE")
        first.execute("BEGIN; INSERT INTO seats VALUES (1, 1)")
        first.execute(
            f"INSERT INTO seats SELECT n, n, repeat('x', 1000) FROM generate_series(2, {rows}) n"
        )
        first.execute("INSERT INTO seats VALUES (1, 0)")
        waiter = pool.submit(second.execute, "INSERT INTO seats VALUES (-1, %s)", [rows])
        assert not wait([waiter], timeout=0.3).done
        first.execute(end)
        assert isinstance(waiter.exception(30), errors.UniqueViolation) == (end == "COMMIT")
        assert first.execute(f"SELECT count(*) FROM seats WHERE place = {rows}").fetchone() == (1,)


@pytest.mark.slow
@pytest.mark.parametrize("timing", ["DEFERRABLE", "INITIALLY DEFERRED"])
@pytest.mark.parametrize("column", PLACEMENTS)
def test_a_large_copy_is_checked(node, column, timing):
    def copy(places):
        with db.cursor().copy("COPY seats FROM STDIN") as stream:
            stream.write("".join(f"{n}\t{it}\t{'x' * 1000}\n" for n, it in enumerate(places)))

    with fresh_database(node.pg.port) as made, made.connect() as db:
        create_seats(db, column, timing)
        with pytest.raises(errors.UniqueViolation):
            copy([*range(3_000), 7])
        copy(range(3_000))
        assert db.execute("UPDATE seats SET place = place + 1").rowcount == 3_000
