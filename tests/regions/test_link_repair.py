"""Links with `--repair`: tables with foreign keys and unique indexes end equal and valid."""

import itertools
import random
from contextlib import ExitStack, contextmanager, suppress

import psycopg
import pytest
from kit.cluster.nodes import session
from kit.streams import resolvers
from kit.streams.regions import (
    conflicts,
    linked,
    refusal,
    rows,
    run_sql,
    wait_equal,
    wait_for,
    wait_state,
)

pytestmark = pytest.mark.slow

NUMBERS = itertools.count()
#: Users 1 to 4, each with an order, which has an item and a note.
SHOP = """
    CREATE TABLE {s}.users (id int PRIMARY KEY, email text UNIQUE, name text);
    CREATE TABLE {s}.orders (id int PRIMARY KEY, owner int REFERENCES {s}.users ON DELETE CASCADE);
    CREATE TABLE {s}.items (id int PRIMARY KEY, part_of int NOT NULL REFERENCES {s}.orders);
    CREATE TABLE {s}.notes (id int PRIMARY KEY, author int REFERENCES {s}.users ON DELETE SET NULL)
"""
ROWS = """
    INSERT INTO {s}.users SELECT k, 'mail' || k FROM generate_series(1, 4) k;
    INSERT INTO {s}.orders SELECT k, k FROM generate_series(1, 4) k;
    INSERT INTO {s}.items SELECT k, k FROM generate_series(1, 3) k;
    INSERT INTO {s}.notes SELECT k, k FROM generate_series(1, 4) k
"""
TABLES = ("users", "orders", "items", "notes")


class Schema:
    """The linked tables of one schema, which statements call `{s}`."""

    def __init__(self, pair, link, name):
        self.pair, self.link, self.name = pair, link, name
        self.eu, self.us = pair
        self._marks = itertools.count()

    def run(self, node, text):
        run_sql([node], text.format(s=self.name))

    def settle(self):
        """Wait until the writes so far, and then their repairs, have arrived in both clusters."""
        for _ in range(2):
            for node in self.pair:
                self.run(node, f"INSERT INTO {{s}}.marks VALUES ({next(self._marks)})")
            wait_equal(self.link, self.pair, f"SELECT k FROM {self.name}.marks ORDER BY k")

    def start(self):
        begun = self.link.log.read_text().count("is running") if self.link.log.exists() else 0
        self.link.start("--repair")
        wait_for(
            self.link, "it runs", lambda: self.link.log.read_text().count("is running") > begun
        )
        self.settle()

    def apart(self, in_eu, in_us="SELECT 1"):
        """Write in both clusters while the link is stopped."""
        self.link.stop()
        self.run(self.eu, in_eu)
        self.run(self.us, in_us)
        self.start()

    def equal(self, table, columns="*"):
        query = f"SELECT {columns} FROM {self.name}.{table} ORDER BY 1"
        return wait_equal(self.link, self.pair, query)

    def repaired(self):
        found = (it for node in self.pair for it in conflicts(node, self.name))
        return {
            (it["table"].partition(".")[2], int(it["key"]["id"]))
            for it in found
            if it["kept"] == "repaired"
        }


@contextmanager
def declared(pair, directory, definitions, tables):
    name = f"repair{next(NUMBERS)}"
    listed = ",".join(f"{name}.{it}" for it in (*tables, "marks"))
    with linked(name, pair, listed, directory) as link:
        schema = Schema(pair, link, name)
        for node in pair:
            schema.run(node, "CREATE SCHEMA {s}; CREATE TABLE {s}.marks (k int PRIMARY KEY)")
            for definition in definitions.split(";"):
                schema.run(node, definition)
        yield schema


@pytest.fixture
def shop(pair, tmp_path):
    with declared(pair, tmp_path, SHOP, TABLES) as schema:
        schema.run(schema.eu, ROWS)
        schema.start()
        yield schema


def test_a_new_parent_takes_the_children_and_the_unique_value_of_a_deleted_one(shop):
    shop.apart(
        "INSERT INTO {s}.users VALUES (5); UPDATE {s}.orders SET owner = 5 WHERE owner = 1;"
        "DELETE FROM {s}.users WHERE id = 1; UPDATE {s}.users SET email = 'mail1' WHERE id = 5"
    )
    assert shop.equal("users", "id, email")[-1] == (5, "mail1")
    assert shop.equal("orders") == [(1, 5), (2, 2), (3, 3), (4, 4)]
    assert not shop.repaired()


def test_writes_that_do_not_collide_need_no_repair(shop):
    swap = "UPDATE {s}.users SET email = 'mail' || (3 - id) WHERE id <= 2"
    shop.apart(
        f"UPDATE {{s}}.users SET email = NULL WHERE id = 1; {swap} AND id = 2; {swap} AND id = 1",
        "UPDATE {s}.users SET name = 'Ann' WHERE id = 3; DELETE FROM {s}.users WHERE id = 4;"
        "INSERT INTO {s}.users VALUES (5, 'mail4'); INSERT INTO {s}.orders VALUES (5, 5)",
    )
    users = [(1, "mail2", None), (2, "mail1", None), (3, "mail3", "Ann"), (5, "mail4", None)]
    assert shop.equal("users") == users
    assert shop.equal("orders") == [(1, 1), (2, 2), (3, 3), (5, 5)]
    assert shop.equal("notes") == [(1, 1), (2, 2), (3, 3), (4, None)]
    assert len(shop.equal("items")) == 3
    assert shop.repaired() == set()


def test_the_children_of_a_deleted_parent_are_removed_or_cleared(shop):
    shop.apart(
        "DELETE FROM {s}.users WHERE id = 4",
        "INSERT INTO {s}.orders VALUES (9, 4); INSERT INTO {s}.items VALUES (9, 9), (8, 4);"
        "INSERT INTO {s}.notes VALUES (9, 4)",
    )
    assert shop.equal("orders", "id") == shop.equal("items", "id") == [(1,), (2,), (3,)]
    assert shop.equal("notes")[3:] == [(4, None), (9, None)]
    assert shop.repaired() == {("orders", 9), ("items", 9), ("items", 8), ("notes", 9)}


def test_of_two_rows_with_one_unique_value_the_smaller_key_stays(shop):
    user = (
        "INSERT INTO {{s}}.users VALUES ({0}, 'same'); INSERT INTO {{s}}.orders VALUES ({0}, {0})"
    )
    shop.apart(user.format(10), user.format(9))
    assert shop.equal("users", "id")[4:] == shop.equal("orders", "id")[4:] == [(9,)]
    assert shop.repaired() == {("users", 10), ("orders", 10)}
    [lost] = (it for it in conflicts(shop.eu, shop.name) if it["table"].endswith("users"))
    assert (lost["local"]["email"], "users_email_key" in lost["error"]) == ("same", True)


def test_rows_that_refer_to_each_other_arrive_and_leave(pair, tmp_path):
    table = "CREATE TABLE {s}.staff (id int PRIMARY KEY, boss int REFERENCES {s}.staff)"
    with declared(pair, tmp_path, table, ["staff"]) as schema:
        schema.run(schema.eu, "INSERT INTO {s}.staff VALUES (1, 2), (2, 1), (3, 3), (4, 1)")
        schema.run(schema.us, "INSERT INTO {s}.staff VALUES (7, 8), (8, 9), (9, NULL)")
        schema.start()
        assert len(schema.equal("staff")) == 7
        schema.apart(
            "DELETE FROM {s}.staff WHERE id IN (1, 2, 4)", "INSERT INTO {s}.staff VALUES (5, 4)"
        )
        assert schema.equal("staff") == [(3, 3), (7, 8), (8, 9), (9, None)]
        assert schema.repaired() == {("staff", 5)}


def test_a_partial_index_on_an_expression_is_repaired_in_the_first_copy(pair, tmp_path):
    table = "CREATE TABLE {s}.t (id int PRIMARY KEY, name text, is_live bool);"
    table += "CREATE UNIQUE INDEX ON {s}.t (lower(name)) WHERE is_live"
    with declared(pair, tmp_path, table, ["t"]) as schema:
        schema.run(schema.eu, "INSERT INTO {s}.t VALUES (1, 'A', true), (3, 'b', false)")
        schema.run(schema.us, "INSERT INTO {s}.t VALUES (2, 'a', true), (4, 'b', true)")
        schema.run(schema.us, "INSERT INTO {s}.t VALUES (5, NULL, true), (6, NULL, true)")
        schema.start()
        assert schema.equal("t", "id") == [(1,), (3,), (4,), (5,), (6,)]


def test_a_new_constraint_pauses_the_link_until_both_clusters_have_it(pair, tmp_path):
    table = "CREATE TABLE {s}.t (id int PRIMARY KEY, v int)"
    with declared(pair, tmp_path, table, ["t"]) as schema:
        schema.start()
        unique = "ALTER TABLE {s}.t ADD UNIQUE (v)"
        schema.run(schema.eu, unique)
        wait_state(schema.link, schema.eu, schema.name, "paused")
        schema.run(schema.eu, "INSERT INTO {s}.t VALUES (2, 7)")
        schema.run(schema.us, "INSERT INTO {s}.t VALUES (1, 7)")
        schema.run(schema.us, unique)
        assert schema.equal("t") == [(1, 7)]


SPREAD = """
    CREATE TABLE {s}.users (id int PRIMARY KEY);
    SELECT create_distributed_table('{s}.users', 'id', shard_count := 2);
    CREATE TABLE {s}.orders (owner int, id int, code int, PRIMARY KEY (owner, id));
    SELECT create_distributed_table('{s}.orders', 'owner', colocate_with := '{s}.users');
    ALTER TABLE {s}.orders ADD FOREIGN KEY (owner) REFERENCES {s}.users, ADD UNIQUE (owner, code)
"""


def test_distributed_tables_are_repaired(pair, tmp_path):
    with declared(pair, tmp_path, SPREAD, ["users", "orders"]) as schema:
        schema.run(schema.eu, "INSERT INTO {s}.users SELECT generate_series(1, 4)")
        schema.run(schema.eu, "INSERT INTO {s}.orders VALUES (1, 1, 1), (1, 2, 2)")
        schema.start()
        swap = "UPDATE {s}.orders SET code = NULL; UPDATE {s}.orders SET code = 3 - id;"
        schema.apart(
            swap + "DELETE FROM {s}.users WHERE id = 4; INSERT INTO {s}.orders VALUES (2, 4, 7)",
            "INSERT INTO {s}.orders VALUES (4, 5, 1), (2, 3, 7)",
        )
        assert schema.equal("orders", "id, code") == [(1, 2), (2, 1), (3, 7)]


WRITES = (
    "INSERT INTO {s}.users VALUES ({a}, 'mail{b}')",
    "INSERT INTO {s}.users VALUES ({a}, 'mail{b}')",
    "UPDATE {s}.users SET email = 'mail{b}' WHERE id = {a}",
    "DELETE FROM {s}.users WHERE id = {a}",
    "INSERT INTO {s}.orders VALUES ({a}, {b})",
    "UPDATE {s}.orders SET owner = {b} WHERE id = {a}",
    "DELETE FROM {s}.orders WHERE id = {a}",
    "INSERT INTO {s}.items VALUES ({a}, {b})",
    "DELETE FROM {s}.items WHERE id = {a}",
    "INSERT INTO {s}.notes VALUES ({a}, {b}) ON CONFLICT (id) DO UPDATE SET author = {b}",
)


@pytest.mark.parametrize("seed", range(2))
def test_random_writes_in_both_clusters_converge(shop, seed):
    chance = random.Random(seed)
    with ExitStack() as stack:
        sessions = [stack.enter_context(session(it)) for it in shop.pair]
        for burst in range(12):
            if burst % 4 == 1:
                shop.link.stop()
            for _ in range(120):
                a, b = chance.randint(1, 9), chance.randint(1, 9)
                with suppress(psycopg.IntegrityError, psycopg.errors.TransactionRollback):
                    chance.choice(sessions).execute(
                        chance.choice(WRITES).format(s=shop.name, a=a, b=b)
                    )
            if burst % 4 == 1:
                shop.start()
    shop.settle()
    assert any([shop.equal(it) for it in TABLES])  # noqa: C419 - every table is compared
    assert shop.repaired()
    # The counts stop changing: a repair does not cause another repair.
    counts = f"SELECT conflict_count FROM phantom_region.links WHERE name = '{shop.name}'"
    shop.settle()
    before = [rows(it, counts) for it in shop.pair]
    shop.settle()
    assert [rows(it, counts) for it in shop.pair] == before


@pytest.mark.parametrize(
    ("definition", "words"),
    [
        ("(id int PRIMARY KEY, v int UNIQUE NULLS NOT DISTINCT)", "NULLS NOT DISTINCT"),
        ("(id int PRIMARY KEY, v int UNIQUE DEFERRABLE)", "is deferrable"),
        (
            (
                "(id int PRIMARY KEY);"
                " CREATE TABLE {s}.p (id int PRIMARY KEY) PARTITION BY LIST (id);"
                " ALTER TABLE {s}.t ADD FOREIGN KEY (id) REFERENCES {s}.p"
            ),
            "refers to a partitioned table",
        ),
        ("(id int PRIMARY KEY, v int UNIQUE, w int REFERENCES {s}.t (v))", "other columns"),
        ("(id int PRIMARY KEY, up int REFERENCES {s}.unlinked)", "unlinked"),
    ],
)
def test_what_cannot_converge_is_refused(pair, tmp_path, definition, words):
    tables = f"CREATE TABLE {{s}}.unlinked (id int PRIMARY KEY); CREATE TABLE {{s}}.t {definition}"
    with declared(pair, tmp_path, tables, ["t"]) as schema:
        assert words in refusal(schema.link, "--repair")


def test_repairs_must_be_asked_for_and_exclude_a_resolver(pair, tmp_path):
    with declared(pair, tmp_path, SHOP, TABLES) as schema:
        assert "--repair" in refusal(schema.link)
        resolver = ("--resolver", f"{resolvers.__file__}:add")
        assert "cannot have both" in refusal(schema.link, "--repair", *resolver)

        # A file beside the resolver must not hide a module of the standard library.
        (tmp_path / "merging.py").write_text("def add(*_): pass")
        (tmp_path / "secrets.py").write_text("raise RuntimeError")
        resolver = ("--resolver", f"{tmp_path / 'merging.py'}:add")
        assert "cannot have both" in refusal(schema.link, "--repair", *resolver)
