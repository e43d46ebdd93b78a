"""A link through schema changes, rewrites and new copies: no write and no row is lost."""

import itertools
import json
from contextlib import contextmanager

import psycopg
import pytest
from kit.cluster.nodes import WAIT_S, session
from kit.streams import resolvers
from kit.streams.regions import (
    conflicts,
    linked,
    refusal,
    rows,
    run_sql,
    status,
    wait_equal,
    wait_for,
)

from phantomdb.client.admin import Admin
from phantomdb.feed import Source
from phantomdb.regions import store

pytestmark = pytest.mark.slow

NUMBERS = itertools.count()
#: The table of positions as release 0.1.2 made it.
OLD_LINKS = """
    CREATE TABLE phantom_region.links (
        name text PRIMARY KEY, cluster text NOT NULL, other_cluster text NOT NULL,
        tables text[] NOT NULL, runner text NOT NULL, round bigint NOT NULL,
        local_ts bigint NOT NULL, remote_ts bigint NOT NULL, merges bool NOT NULL,
        row_count bigint NOT NULL, conflict_count bigint NOT NULL, format int NOT NULL
    )
"""


class Shop:
    """A link of one table, which statements call `{t}`. It has the rows 1 to 6 with `n` = 100."""

    def __init__(self, pair, link, name):
        self.pair, self.link, self.name = pair, link, name
        self.eu, self.us = pair

    def run(self, nodes, *statements):
        for statement in statements:
            run_sql(nodes, statement.format(t=self.name))

    def equal(self, columns="k, n"):
        """Wait until a round has run and the tables are equal, and return their rows."""
        rounds = f"SELECT round > 0 FROM phantom_region.links WHERE name = '{self.name}'"
        wait_for(
            self.link, "it has copied", lambda: all(rows(it, rounds)[0][0] for it in self.pair)
        )
        return wait_equal(self.link, self.pair, f"SELECT {columns} FROM {self.name} ORDER BY k")

    def restart(self, *options):
        begun = self.link.log.read_text().count("is running")
        self.link.start(*options)
        wait_for(
            self.link, "it runs", lambda: self.link.log.read_text().count("is running") > begun
        )

    def wait_paused(self, words):
        def is_paused():
            found = status(self.eu, self.name)
            return found["state"] == "paused" and words in found["reason"]

        wait_for(self.link, f"it is paused with {words!r}", is_paused)

    def lost(self, node):
        """Return the keys whose local version a cluster has replaced, and kept as a conflict."""
        return [int(it["key"]["k"]) for it in conflicts(node, self.name) if it["kept"] == "remote"]


@contextmanager
def opened(pair, directory, columns="k int PRIMARY KEY, n int"):
    name = f"shop{next(NUMBERS)}"
    with linked(name, pair, name, directory) as link:
        shop = Shop(pair, link, name)
        shop.run(pair, f"CREATE TABLE {name} ({columns})")
        shop.run(pair[:1], "INSERT INTO {t} (k, n) SELECT k, 100 FROM generate_series(1, 6) k")
        link.start()
        wait_for(link, "it has copied", lambda: "is running" in link.log.read_text())
        yield shop


@pytest.fixture
def shop(pair, tmp_path):
    with opened(pair, tmp_path) as shop:
        yield shop


@pytest.mark.parametrize("change", ["UPDATE {t} SET n = 0", "DELETE FROM {t}"])
def test_a_new_foreign_key_pauses_the_link_before_anything_cascades(shop, change):
    child = "CREATE TABLE {t}_child (k int REFERENCES {t} ON DELETE CASCADE)"
    shop.run([shop.us], child, "INSERT INTO {t}_child VALUES (1), (2)")
    shop.run([shop.eu], change)
    shop.wait_paused("foreign key")
    assert rows(shop.us, f"SELECT count(*) FROM {shop.name}_child") == [(2,)]
    shop.run([shop.us], "DROP TABLE {t}_child")
    assert {n for _, n in shop.equal()} <= {0}


def test_a_unique_index_that_contains_the_key_is_carried(pair, tmp_path):
    with opened(pair, tmp_path, "k int PRIMARY KEY, n int, UNIQUE (n, k)") as shop:
        shop.run([shop.eu], "UPDATE {t} SET n = 0 WHERE k = 1")
        shop.run([shop.us], "UPDATE {t} SET n = 0 WHERE k = 2")
        assert shop.equal()[:3] == [(1, 0), (2, 0), (3, 100)]


@pytest.mark.parametrize("writer", [0, 1])
@pytest.mark.parametrize("resolves", [False, True])
def test_a_paused_link_goes_on_once_the_rejected_rows_are_mended(pair, tmp_path, writer, resolves):
    # The tables look alike, but one cluster cannot index a 0.
    here, there = [pair[writer]], [pair[1 - writer]]
    with opened(pair, tmp_path) as shop:
        shop.link.stop()
        shop.run(there, "CREATE INDEX ON {t} ((1 / n))")
        shop.restart(*("--resolver", f"{resolvers.__file__}:add") * resolves)
        shop.run(here, "UPDATE {t} SET n = k / 3 WHERE k <= 3; INSERT INTO {t} VALUES (7, 0)")
        shop.wait_paused("division by zero")
        shop.run(here, "UPDATE {t} SET n = 5 WHERE k = 1; DELETE FROM {t} WHERE k = 7")
        assert rows(there[0], f"SELECT min(n) FROM {shop.name}") == [(100,)]
        shop.run(here, "DELETE FROM {t} WHERE k = 2")
        assert shop.equal() == [(1, 5), (3, 1), (4, 100), (5, 100), (6, 100)]


def test_identity_columns_and_values_with_lengths_are_updated(pair, tmp_path):
    columns = (
        "k int PRIMARY KEY, n int, id int GENERATED ALWAYS AS IDENTITY, c char(3)[], c1 char(2)"
    )
    with opened(pair, tmp_path, columns) as shop:
        shop.run([shop.us], "SELECT create_distributed_table('{t}', 'k', shard_count => 2)")
        assert shop.link.process.wait(WAIT_S) == 3
        shop.restart("--recopy")
        shop.run([shop.eu], "UPDATE {t} SET id = DEFAULT WHERE k = 1")
        shop.run([shop.eu], "UPDATE {t} SET c = '{{abc}}', c1 = 'de' WHERE k = 2")
        assert shop.equal("id, c, c1")[:2] == [(7, None, None), (2, ["abc"], "de")]


def test_a_column_that_is_added_again_pauses_the_link_until_both_have_done_so(shop):
    shop.run([shop.eu], "ALTER TABLE {t} DROP n; ALTER TABLE {t} ADD n int")
    shop.wait_paused('the name "n"')
    shop.run([shop.eu], "UPDATE {t} SET n = 1 WHERE k = 1")
    shop.link.kill()
    shop.run([shop.us], "ALTER TABLE {t} DROP n; ALTER TABLE {t} ADD n int")
    shop.restart()
    assert shop.equal()[:2] == [(1, 1), (2, None)]


def test_a_renamed_column_does_not_pass_for_a_new_one_of_that_name(shop):
    shop.link.stop()
    shop.run([shop.eu], "ALTER TABLE {t} RENAME n TO m")
    shop.run([shop.us], "ALTER TABLE {t} DROP n; ALTER TABLE {t} ADD m int")
    shop.link.start()
    shop.wait_paused('the name "m"')
    shop.link.stop()
    assert "--prefer" in refusal(shop.link, "--recopy")
    shop.restart("--recopy", "--prefer", "this")
    assert {m for (m,) in shop.equal("m")} == {100}


def test_the_same_renames_in_both_clusters_need_no_copy(shop):
    shop.run(shop.pair, "ALTER TABLE {t} RENAME n TO m; ALTER TABLE {t} ADD n int")
    shop.run([shop.us], "UPDATE {t} SET n = 1 WHERE k = 1")
    assert shop.equal("m, n")[:2] == [(100, 1), (100, None)]


@pytest.mark.parametrize(
    ("rewrite", "factor"),
    [
        ("ALTER TABLE {t} ALTER n TYPE bigint, ALTER k TYPE bigint", 1),
        ("ALTER TABLE {t} ALTER n TYPE int USING n * 10", 10),
        ("ALTER TABLE {t} ADD w int DEFAULT 5", 1),
        ("SELECT create_distributed_table('{t}', 'k', shard_count => 2)", 1),
        ("SELECT create_distributed_table('{t}', NULL)", 1),
    ],
)
def test_a_new_copy_keeps_the_writes_before_between_and_after_two_rewrites(shop, rewrite, factor):
    eu, us = [shop.eu], [shop.us]
    shop.link.stop()
    shop.run(eu, "UPDATE {t} SET n = 1 WHERE k = 1", "CREATE INDEX ON {t} (n)", rewrite)
    shop.run(eu, f"UPDATE {{t}} SET n = {2 * factor} WHERE k IN (2, 5)")
    shop.run(us, "SELECT pg_sleep(0.2)", "UPDATE {t} SET n = 3 WHERE k IN (3, 5)")
    shop.run(us, "DELETE FROM {t} WHERE k = 4", "INSERT INTO {t} VALUES (7, 7)", rewrite)
    assert "--recopy" in refusal(shop.link)
    shop.restart("--recopy")
    wanted = {1: 1, 2: 2, 3: 3, 5: 3, 6: 100, 7: 7}
    assert shop.equal() == [(k, n * factor) for k, n in wanted.items()]
    assert 5 in shop.lost(shop.eu)
    assert 6 not in shop.lost(shop.eu) + shop.lost(shop.us)


def test_a_new_copy_keeps_a_write_in_the_transaction_of_a_rewrite(shop):
    rewrite = "ALTER TABLE {t} ALTER n TYPE bigint"
    shop.run([shop.eu], f"BEGIN; {rewrite}; UPDATE {{t}} SET n = 40 WHERE k = 1; COMMIT")
    shop.run([shop.us], rewrite)
    assert shop.link.process.wait(WAIT_S) == 3
    shop.restart("--recopy")
    assert (shop.equal()[0], shop.lost(shop.us)) == ((1, 40), [1])


def test_a_resolver_counts_each_increment_once_in_a_new_copy(shop):
    shop.link.stop()
    shop.run(shop.pair, "UPDATE {t} SET n = n + 1 WHERE k = 1")
    shop.run([shop.us], "UPDATE {t} SET n = n + 1 WHERE k = 2")
    shop.run(shop.pair, "ALTER TABLE {t} ALTER n TYPE bigint")
    shop.restart("--recopy", "--resolver", f"{resolvers.__file__}:add")
    first = f"SELECT n FROM {shop.name} WHERE k = 1"
    wait_for(shop.link, "it has merged", lambda: rows(shop.eu, first) == [(102,)])
    assert shop.equal()[:3] == [(1, 102), (2, 101), (3, 100)]


def test_rows_that_are_truncated_in_one_cluster_come_back(shop):
    shop.link.stop()
    shop.run([shop.eu], "UPDATE {t} SET n = 0", "TRUNCATE {t}", "INSERT INTO {t} VALUES (1, 1)")
    shop.restart("--recopy")
    assert shop.equal() == [(1, 1), *((k, 100) for k in range(2, 7))]


@pytest.mark.parametrize(
    "replacement",
    [
        "DROP TABLE {t}; CREATE TABLE {t} (k int PRIMARY KEY, n int)",
        "ALTER TABLE {t} RENAME TO {t}_old; ALTER TABLE {t}_new RENAME TO {t}",
    ],
)
def test_a_replaced_table_has_no_common_state_so_the_user_decides(shop, replacement):
    shop.run([shop.us], "CREATE TABLE {t}_new (k int PRIMARY KEY, n int)", replacement)
    shop.run([shop.us], "INSERT INTO {t} VALUES (1, 1), (9, 9)")
    assert shop.link.process.wait(WAIT_S) == 3
    assert "differ in 1 row, such as public.shop" in refusal(shop.link, "--recopy")
    assert "--prefer" in refusal(shop.link), "a restart does not fall back to timestamps"
    assert rows(shop.eu, f"SELECT count(*), sum(n) FROM {shop.name}") == [(6, 600)]
    shop.restart("--prefer", "other")
    assert shop.equal() == [(1, 1), *((k, 100) for k in range(2, 7)), (9, 9)]
    assert shop.lost(shop.eu) == [1]


def test_a_new_copy_asks_once_the_history_is_gone(shop):
    shop.link.stop()
    shop.run([shop.us], "UPDATE {t} SET n = 0 WHERE k = 1")
    ancient = "UPDATE phantom_region.links SET local_ts = 1, remote_ts = 1 WHERE name = '{t}'"
    shop.run(shop.pair, ancient)
    with Source(Admin(shop.eu.admin)) as source:
        source.release(f"link:{shop.name}:postgres")
    assert "--prefer" in refusal(shop.link, "--recopy")
    shop.restart("--recopy", "--prefer", "later")
    assert shop.equal()[0] == (1, 0)


@pytest.mark.parametrize("blocked", [0, 1])
def test_a_new_copy_that_is_killed_in_either_half_keeps_its_history(shop, blocked):
    shop.link.stop()
    for k, node in enumerate(shop.pair, 1):
        shop.run([node], f"UPDATE {{t}} SET n = 0 WHERE k = {k}")
    shop.run(shop.pair, "ALTER TABLE {t} ALTER n TYPE bigint")
    with session(shop.pair[blocked]) as db, db.transaction():
        db.execute(f"SELECT FROM {shop.name} FOR UPDATE")
        shop.link.start("--recopy")
        wait_for(shop.link, "it waits", lambda: "lock timeout" in shop.link.log.read_text())
        shop.link.kill()
    shop.restart()
    assert shop.equal()[:3] == [(1, 0), (2, 0), (3, 100)]


def test_a_new_copy_after_half_of_the_first_one_keeps_later_writes(shop):
    shop.link.stop()
    ids = {}
    for node in shop.pair:
        with Source(Admin(node.admin)) as source:
            ids[source.cluster_id()] = node
    first, second = (ids[it] for it in sorted(ids))
    for number, node in ((1, first), (0, second)):
        shop.run([node], f"UPDATE phantom_region.links SET round = {number} WHERE name = '{{t}}'")
    shop.run([first], "UPDATE {t} SET n = 0 WHERE k = 1")
    shop.run([first, second], "ALTER TABLE {t} ALTER n TYPE bigint")
    shop.restart("--recopy")
    assert shop.equal()[:2] == [(1, 0), (2, 100)]


@pytest.mark.parametrize("change", ["", "ALTER TABLE t ALTER n TYPE bigint"])
def test_a_position_of_release_487e69d7_resumes_and_serves_a_new_copy(pair, tmp_path, change):
    name = f"old{next(NUMBERS)}"
    run_sql(pair, f"CREATE DATABASE {name}")
    login = {"user": "postgres", "dbname": name, "autocommit": True}
    with (
        psycopg.connect(host=pair[0].pg.host, port=pair[0].pg.port, **login) as eu,
        psycopg.connect(host=pair[1].pg.host, port=pair[1].pg.port, **login) as us,
        linked(name, pair, "t", tmp_path) as link,
    ):
        ends = []
        for db, node in zip((eu, us), pair, strict=True):
            db.execute(f"{store._TABLES}; DROP TABLE phantom_region.links; {OLD_LINKS}")
            db.execute("CREATE TABLE t (k int PRIMARY KEY, n int)")
            db.execute("INSERT INTO t VALUES (1, 100), (2, 100)")
            with Source(Admin(node.admin)) as source:
                ends.append((source.cluster_id(), source.hold(f"link:{name}:{name}")))
        for db, (own, other) in zip((eu, us), (ends, ends[::-1]), strict=True):
            db.execute(
                "INSERT INTO phantom_region.links VALUES"
                " (%s, %s, %s, '{public.t}', 'gone', 7, %s, %s, false, 2, 0, 1)",
                [name, own[0], other[0], own[1], other[1]],
            )
        eu.execute("UPDATE t SET n = 40 WHERE k = 1; DELETE FROM t WHERE k = 2")
        for db in (eu, us):
            db.execute(change)
        link.start("--database", name, *["--recopy"] * bool(change))
        wait_for(link, "it has sent", lambda: us.execute("TABLE t").fetchall() == [(1, 40)])
        [(pairing,)] = us.execute("SELECT pairing FROM phantom_region.links")
        assert json.loads(pairing)["public.t"]["columns"] == [[1, 1], [2, 2]]
