"""Unique indexes over expressions and of some rows, written by many sessions through all nodes."""

import random
from concurrent.futures import ThreadPoolExecutor
from threading import Barrier

import psycopg
import pytest
from kit.cluster.nodes import session

from phantomdb.tools.processes import Cluster, NodeProcess

WRITERS = 6
ROUNDS = 30
#: The errors that concurrency may cause. After them, the statement has had no effect.
EXPECTED = (
    psycopg.errors.UniqueViolation,
    psycopg.errors.SerializationFailure,
    psycopg.errors.DeadlockDetected,
)

UPSERT = "ON CONFLICT (lower(name)) WHERE is_open DO UPDATE SET region = excluded.id"


def address(number: int) -> str:
    """Return what all writers insert at a time, in small letters."""
    return f"person{number}@example.org"


def test_of_equal_values_that_come_at_once_one_stays(shared_cluster: Cluster) -> None:
    """Each writer inserts the same address in a different case."""
    nodes = shared_cluster.nodes
    together = Barrier(WRITERS, timeout=60)

    def write(writer: int) -> list[tuple[int, str | None]]:
        """Return each number with what has refused it, if anything has."""
        ends: list[tuple[int, str | None]] = []
        with session(nodes[writer % len(nodes)]) as db:
            for number in range(ROUNDS):
                name = address(number)
                letters = enumerate(name)
                cased = "".join(c.upper() if writer >> at % 3 & 1 else c for at, c in letters)
                together.wait()
                try:
                    db.execute("INSERT INTO callers (email) VALUES ($1)", (cased,))
                    ends.append((number, None))
                except psycopg.errors.UniqueViolation as error:
                    ends.append((number, error.diag.message_detail))
        return ends

    with session(nodes[0]) as db:
        db.execute("CREATE TABLE callers (email text, gone timestamp)")
        db.execute("CREATE UNIQUE INDEX ON callers (lower(email)) WHERE gone IS NULL")
        with ThreadPoolExecutor(WRITERS) as threads:
            ends = [end for all_of_one in threads.map(write, range(WRITERS)) for end in all_of_one]
        assert sorted(number for number, refusal in ends if refusal is None) == [*range(ROUNDS)]
        taken = {
            f"Key (lower(email))=({address(number)}) already exists." for number in range(ROUNDS)
        }
        assert {refusal for _, refusal in ends if refusal is not None} == taken
        assert db.execute("SELECT count(*) FROM callers").fetchone() == (ROUNDS,)
        db.execute("DROP TABLE callers")


def change(node: NodeProcess, seed: int, level: str) -> None:
    """Let rows come, go, and move in and out of the indexes."""
    draw = random.Random(seed)
    with session(node) as db:
        db.execute(f"SET default_transaction_isolation = '{level}'".encode())
        for _ in range(200):
            one, other = draw.sample(range(8), 2)
            name = draw.choice(["a", "A", "b", "B", "c"])
            text = draw.choice(
                [
                    f"INSERT INTO places VALUES ({one}, '{name}', {other}, true)",
                    f"INSERT INTO places VALUES ({one}, '{name}') ON CONFLICT DO NOTHING",
                    f"INSERT INTO places VALUES ({one}, '{name}', NULL, true) {UPSERT}",
                    f"UPDATE places SET is_open = NOT is_open WHERE id = {one}",
                    f"UPDATE places SET name = '{name}' WHERE region = {one}",
                    f"UPDATE places SET is_open = true WHERE lower(name) = '{name.lower()}'",
                    f"DELETE FROM places WHERE id = {one}",
                    f"DELETE FROM regions WHERE id = {one}",
                    f"UPDATE regions SET id = {other} WHERE id = {one}",
                    f"INSERT INTO regions VALUES ({one}) ON CONFLICT DO NOTHING",
                ]
            )
            try:
                with db.transaction():
                    db.execute(text.encode())
                    if draw.random() < 0.2:
                        raise psycopg.Rollback
            except (*EXPECTED, psycopg.errors.ForeignKeyViolation):
                pass


@pytest.mark.slow
@pytest.mark.parametrize("level", ["read committed", "serializable"])
def test_entries_are_those_of_the_rows_whoever_writes(shared_cluster: Cluster, level: str) -> None:
    nodes = shared_cluster.nodes
    with session(nodes[0]) as db:
        db.execute("CREATE TABLE regions (id int PRIMARY KEY)")
        region = "region int REFERENCES regions ON DELETE SET NULL ON UPDATE CASCADE"
        columns = f"id int PRIMARY KEY, name text, {region}, is_open bool"
        db.execute(f"CREATE TABLE places ({columns})".encode())
        db.execute("CREATE UNIQUE INDEX ON places (lower(name)) WHERE is_open")
        db.execute("CREATE INDEX ON places (coalesce(region, -1)) WHERE name IS NOT NULL")
        db.execute("INSERT INTO regions SELECT generate_series(0, 7)")
        with ThreadPoolExecutor(WRITERS) as threads:
            writers = [
                threads.submit(change, nodes[seed % len(nodes)], seed, level)
                for seed in range(WRITERS)
            ]
        for writer in writers:
            writer.result()
        twice = "SELECT lower(name) FROM places WHERE is_open GROUP BY 1 HAVING count(*) > 1"
        assert db.execute(twice.encode()).fetchall() == []
        for by_index, by_row in (
            ("lower(name) = '{}' AND is_open", "lower(name) || '' = '{}' AND is_open"),
            ("coalesce(region, -1) = {} AND name > ''", "coalesce(region, -1) + 0 = {}"),
        ):
            for value in ("a", "b", "c") if "lower" in by_index else range(-1, 8):
                found, wanted = (
                    db.execute(
                        f"SELECT id FROM places WHERE {it} ORDER BY 1".format(value).encode()
                    )
                    for it in (by_index, by_row)
                )
                assert found.fetchall() == wanted.fetchall()
        # Each entry is there once: an index that lacked one, or had one more, would tell.
        db.execute("DELETE FROM places")
        db.execute(
            "INSERT INTO places SELECT n, chr(96 + n), NULL, true FROM generate_series(1, 3) n"
        )
        db.execute("DROP TABLE places, regions")
