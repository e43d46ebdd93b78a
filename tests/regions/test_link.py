"""`phantomdb region link` between two clusters of one node, which all tests share."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import psycopg
import pytest
from kit.cluster.availability import command, get
from kit.cluster.certified import certified_cluster, made_certificates
from kit.cluster.nodes import WAIT_S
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
    wait_state,
)

from phantomdb.client.admin import Admin
from phantomdb.tools.processes import PHANTOMDB

RESOLVERS = resolvers.__file__


def test_a_link_copies_replicates_resumes_and_keeps_both_versions(pair, tmp_path):
    eu, us = pair
    query = "SELECT * FROM carts ORDER BY k"
    run_sql(pair, "CREATE TABLE carts (k int PRIMARY KEY, v text)")
    run_sql([eu], "INSERT INTO carts VALUES (1, 'eu'), (2, 'both'), (3, 'old'), (4, 'old')")
    run_sql([us], "INSERT INTO carts VALUES (2, 'both'), (5, 'us')")
    with linked("carts", pair, "carts", tmp_path) as link:
        link.start()
        assert len(wait_equal(link, pair, query)) == 5
        run_sql([us], "UPDATE carts SET k = 6 WHERE k = 5")
        assert wait_equal(link, pair, query)[-1] == (6, "us")
        wait_for(link, "the lag is shown", lambda: status(eu, "carts").get("lag_s") is not None)
        assert link.stop() == 0
        assert status(us, "carts")["state"] == "stopped"

        run_sql(
            [eu], "UPDATE carts SET v = 'first' WHERE k IN (1, 3); DELETE FROM carts WHERE k = 4"
        )
        # A slower commit leaves no doubt about the order.
        run_sql([us], "SELECT pg_sleep(0.2)")
        run_sql(
            [us], "UPDATE carts SET v = 'last' WHERE k IN (1, 4); DELETE FROM carts WHERE k = 3"
        )
        link.start()
        assert wait_equal(link, pair, query) == [(1, "last"), (2, "both"), (4, "last"), (6, "us")]
        wait_for(
            link, "both count", lambda: {status(it, "carts")["conflicts"] for it in pair} == {3}
        )
    found = [(it["kept"], it["local"], it["remote"]) for it in conflicts(eu, "carts")]
    assert found == [
        ("remote", {"k": "1", "v": "first"}, {"k": "1", "v": "last"}),
        ("remote", {"k": "3", "v": "first"}, None),
        ("remote", None, {"k": "4", "v": "last"}),
    ]
    kept = "SELECT kept FROM phantom_region.conflicts WHERE link = 'carts'"
    assert rows(us, kept) == [("local",)] * 3
    # No row came back to the cluster that wrote it.
    assert [status(it, "carts")["rows"] for it in pair] == [6, 3]


@pytest.mark.slow
def test_a_link_replicates_across_splits(pair, tmp_path):
    query = "SELECT * FROM divided ORDER BY k"
    run_sql(pair, "CREATE TABLE divided (k int PRIMARY KEY, v int)")
    run_sql(pair, "SELECT create_distributed_table('divided', 'k', 'hash', 'none', 1)")
    with linked("divided", pair, "divided", tmp_path) as link:
        link.start()
        for k, (writer, other) in enumerate([pair, pair[::-1]]):
            run_sql([writer], f"INSERT INTO divided VALUES ({k}, 0); UPDATE divided SET v = {k}")
            run_sql([other, writer], f"SELECT isolate_tenant_to_new_shard('divided', {k})")
            assert wait_equal(link, pair, query) == [(it, k) for it in range(k + 1)]


@pytest.mark.slow
def test_a_link_copies_and_replicates_between_homes(pair, tmp_path):
    eu, us = pair
    query = "SELECT * FROM tenant.people ORDER BY k"
    run_sql(pair, "SET citus.enable_schema_based_sharding = on; CREATE SCHEMA tenant")
    run_sql(pair, "CREATE TABLE tenant.people (k int PRIMARY KEY, email text UNIQUE)")
    run_sql([eu], "INSERT INTO tenant.people VALUES (1, 'a'), (2, 'b')")
    with linked("tenant", pair, "tenant.people", tmp_path) as link:
        link.start("--repair")
        assert wait_equal(link, pair, query) == [(1, "a"), (2, "b")]
        run_sql([us], "UPDATE tenant.people SET k = 3 WHERE k = 1")
        run_sql([eu], "DELETE FROM tenant.people WHERE k = 2")
        assert wait_equal(link, pair, query) == [(3, "a")]


@pytest.mark.slow
def test_all_types_odd_names_and_keys_of_several_columns_arrive_unchanged(pair, tmp_path):
    table = '"Odd, ""one"" %s $1"'
    columns = [
        '"a ""key""" text', "at timestamptz", "c char(4)", "d numeric", "f float8", "r real",
        "b bytea", "j json", "jb jsonb", "list text[]", "i interval", "m mood", "yes bool",
        "n int GENERATED ALWAYS AS IDENTITY",
    ]  # fmt: skip
    run_sql(pair, "CREATE TYPE mood AS ENUM ('low', 'high')")
    for node, order in zip(pair, (columns, columns[::-1]), strict=True):
        key = 'PRIMARY KEY ("a ""key""", at, c, m)'
        run_sql([node], f"CREATE TABLE {table} ({', '.join(order)}, {key})")
    run_sql(
        pair[1:], f"""SELECT create_distributed_table('{table}', 'a "key"', shard_count => 2)"""
    )
    names = '"a ""key""", at, c, d, f, r, b, j, jb, list, i, m, yes'
    values = (
        r"""(E'tab\t\\N\n''é', 'infinity', 'a', 1.500, 0.1::float8 + 0.2, 'NaN', '\x005c', """
        r"""'{"a":  1}', 'null', '{"a,b",NULL}', '1 mon -2 days', 'high', true), """
        "('', '2024-03-31 02:30:00.000001+02', '', NULL, '-0', NULL, '', NULL, NULL, '{}', NULL, "
        "'low', NULL)"
    )
    query = f"SELECT row_to_json(t)::text FROM (SELECT {names}, n FROM {table} ORDER BY 1) t"
    with linked("types", pair, table, tmp_path) as link:
        link.start()
        run_sql(pair[:1], f"INSERT INTO {table} ({names}) VALUES {values}")
        assert len(wait_equal(link, pair, query)) == 2
        for node in pair * 2:
            run_sql([node], f"UPDATE {table} SET yes = yes IS NOT TRUE")
            wait_equal(link, pair, query)
        run_sql(pair[:1], f"DELETE FROM {table}")
        assert wait_equal(link, pair, query) == []
    assert conflicts(pair[0], "types") == conflicts(pair[1], "types") == []


@pytest.mark.slow
def test_a_large_transaction_and_a_large_conflict_arrive_whole(pair, tmp_path):
    eu, us = pair
    run_sql(pair, "CREATE TABLE big (k int PRIMARY KEY, v text)")
    for node, letter in zip(pair, "ab", strict=True):
        run_sql([node], f"INSERT INTO big VALUES (0, repeat('{letter}', 3000000))")
    query = "SELECT count(*), sum(length(v)), min(left(v, 1)) FROM big"
    with linked("big", pair, "big", tmp_path) as link:
        link.start()
        assert wait_equal(link, pair, query) == [(1, 3_000_000, "b")]
        insert = "INSERT INTO big SELECT k, repeat('x', 500) FROM generate_series(1, 12000) k"
        for node, other, statement, before, after in (
            (eu, us, insert, 0, 12_000),
            (us, eu, "UPDATE big SET v = repeat('y', 500) WHERE k > 0", 12_000, 0),
        ):
            run_sql([node], statement)
            seen = set()

            def has_arrived(other=other, after=after, seen=seen):
                seen.add(rows(other, "SELECT count(*) FROM big WHERE v LIKE 'x%'")[0][0])
                return after in seen

            wait_for(link, "the transaction has arrived", has_arrived)
            assert seen <= {before, after}
        wait_equal(link, pair, query)
    [conflict] = conflicts(eu, "big")
    assert conflict["local"]["v"].endswith("a... (cut)")


@pytest.mark.slow
def test_a_resolver_merges_rows_and_its_failures_fall_back_to_the_later_write(pair, tmp_path):
    columns = "k int PRIMARY KEY, n int CHECK (n >= 0), doc jsonb, tags text[], data bytea"
    run_sql(pair, f"CREATE TABLE merged ({columns})")
    run_sql(pair, "INSERT INTO merged (k, n) SELECT k, 0 FROM generate_series(1, 8) k")
    option = "--resolver", f"{RESOLVERS}:by_key"
    with linked("merged", pair, "merged", tmp_path) as link:
        assert "cannot load the resolver" in refusal(link, "--resolver", f"{RESOLVERS}:absent")
        link.start(*option)
        wait_state(link, pair[0], "merged", "running")
        wait_for(link, "it has copied", lambda: status(pair[0], "merged")["lag_s"] is not None)
        link.stop()
        # Rows 7 and 8 are deleted in one cluster each, so one of them is absent where it is merged.
        for n, node in enumerate(pair, 1):
            change = f"""n = {n}, doc = '{{"n": {n}}}', tags = '{{t{n}}}'"""
            run_sql([node], f"UPDATE merged SET {change}; DELETE FROM merged WHERE k = {6 + n}")
            run_sql([node], "SELECT pg_sleep(0.2)")
        link.start(*option)
        assert wait_equal(link, pair, "SELECT * FROM merged ORDER BY k") == [
            (1, 2, {"n": 2, "both": {"n": 1}}, ["t1", "t2"], b"\\\0"),
            *((k, 2, {"n": 2}, ["t2"], None) for k in (2, 3, 4, 5)),
        ]
        assert "the resolver failed on 4 rows" in link.log.read_text()
    errors = " ".join(it["error"] or "" for node in pair for it in conflicts(node, "merged"))
    for words in ("no rule for this row", "check constraint", "another key", "expected None"):
        assert words in errors


@pytest.mark.slow
@pytest.mark.parametrize(
    ("here", "there", "words"),
    [
        ("(k int)", None, "no primary key"),
        ("(k int PRIMARY KEY DEFERRABLE)", None, "no primary key"),
        ("(k int PRIMARY KEY, v int UNIQUE)", None, "unique index t_v_key"),
        ("(k int PRIMARY KEY, v int); CREATE UNIQUE INDEX wide ON t (v) INCLUDE (k)", None, "wide"),
        ("(j int, k int, v int, PRIMARY KEY (j, k), UNIQUE (k, v))", None, "t_k_v_key"),
        ("(k int PRIMARY KEY, up int REFERENCES t)", None, "foreign key"),
        ("(k int PRIMARY KEY); CREATE TABLE child (k int REFERENCES t)", None, "child_k_fkey"),
        ("(k serial PRIMARY KEY)", None, "INCREMENT 2 RESTART 3"),
        ("(k int GENERATED ALWAYS AS IDENTITY PRIMARY KEY)", None, "the same value"),
        ("(k int PRIMARY KEY)", "(k bigint PRIMARY KEY)", 'the column "k"'),
        ("(k int PRIMARY KEY CHECK (k > 0))", "(k int PRIMARY KEY)", "CHECK"),
        ("(k int PRIMARY KEY)", "(k int PRIMARY KEY); DROP TABLE t", "does not exist"),
        ("(k int); DROP TABLE t; CREATE VIEW t AS SELECT 1", None, "not a table"),
    ],
)
def test_tables_that_cannot_converge_are_refused(pair, tmp_path, here, there, words):
    schema = f"s{abs(hash((here, there)))}"
    for node, columns in zip(pair, (here, there or here), strict=True):
        run_sql(
            [node], f"CREATE SCHEMA {schema}; SET search_path = {schema}; CREATE TABLE t {columns}"
        )
    with linked(schema, pair, f"{schema}.t", tmp_path) as link:
        assert words in refusal(link).replace(f"{schema}.", "")
    assert not any(status(node, schema) for node in pair)
    assert schema not in json.dumps(get(pair[0], "/v1/holds"))


@pytest.mark.slow
def test_a_schema_change_pauses_the_link_and_a_truncation_needs_a_new_copy(pair, tmp_path):
    eu, us = pair
    query = "SELECT * FROM notes ORDER BY k"
    for start, node in enumerate(pair, 1):
        run_sql([node], "CREATE TABLE notes (k serial PRIMARY KEY, v text)")
        run_sql([node], f"ALTER SEQUENCE notes_k_seq INCREMENT 2 RESTART {start}")
    run_sql(pair, "INSERT INTO notes (v) VALUES ('a')")
    with linked("notes", pair, "notes", tmp_path) as link:
        link.start()
        assert len(wait_equal(link, pair, query)) == 2
        run_sql([eu], "ALTER TABLE notes ADD w int")
        run_sql([eu], "INSERT INTO notes (v, w) VALUES ('b', 7)")
        wait_state(link, us, "notes", "paused")
        assert 'the column "w" integer' in command(us, "region", "status").stdout
        run_sql([us], "ALTER TABLE notes ADD w int")
        assert wait_equal(link, pair, query)[-1] == (3, "b", 7)

        run_sql([us], "TRUNCATE notes")
        assert link.process.wait(WAIT_S) == 3
        assert "--recopy" in status(eu, "notes")["reason"]
        assert "was truncated" in refusal(link)
        link.start("--recopy")
        assert len(wait_equal(link, pair, query)) == 3


@pytest.mark.slow
def test_a_second_process_takes_over_and_unlink_removes_all_state(pair, tmp_path):
    eu, us = pair
    run_sql(pair, "CREATE TABLE one (k int PRIMARY KEY); CREATE TABLE two (k int PRIMARY KEY)")
    with (
        linked("one", pair, "one", tmp_path) as old,
        linked("one", pair[::-1], "one", tmp_path) as new,
    ):
        old.start()
        wait_state(old, eu, "one", "running")
        with linked("two", pair, "two,one", tmp_path) as other:
            assert "belongs to link one" in refusal(other)
        with linked("one", pair, "two", tmp_path) as other:
            assert "has the tables public.one" in refusal(other)
        with linked("two", (eu, eu), "two", tmp_path) as other:
            assert "the same cluster" in refusal(other)
        new.start()
        assert old.process.wait(WAIT_S) == 3
        run_sql([us], "INSERT INTO one VALUES (1)")
        assert wait_equal(new, pair, "SELECT * FROM one") == [(1,)]

        unlink = "region", "unlink", "one", "--other", str(us.admin), "--yes"
        assert command(eu, *unlink).returncode == 0
        assert new.process.wait(WAIT_S) == 3
    for node in pair:
        assert not status(node, "one")
        assert "link:one:" not in json.dumps(get(node, "/v1/holds"))
    assert command(eu, *unlink).returncode == 1


@pytest.mark.parametrize(
    ("method", "path", "body", "code"),
    [
        ("PATCH", "/v1/regions", {"survive": "region"}, 412),
        ("PATCH", "/v1/regions", {"prefer": "eu"}, 412),
        ("PATCH", "/v1/regions", {"survive": "planet"}, 400),
        ("PATCH", "/v1/regions", {"prefer": ["eu"]}, 400),
        ("PATCH", "/v1/regions", {}, 400),
        ("PUT", "/v1/regions/links", {"name": "a b", "database": "d", "state": "running"}, 400),
        ("PUT", "/v1/regions/links", {"name": "a", "database": "d", "state": "happy"}, 400),
        ("PUT", "/v1/regions/links", {"name": "a", "database": "\0", "state": "running"}, 400),
    ],
)
def test_the_routes_refuse_invalid_requests(pair, method, path, body, code):
    assert Admin(pair[0].admin).exchange(method, path, body)[0] == code
    assert get(pair[0], "/v1/regions")["survive"] == "node"


@pytest.mark.slow
def test_each_cluster_has_its_own_authority_and_login(tmp_path):
    made = [made_certificates(tmp_path / name, name) for name in ("eu", "us")]
    with (
        certified_cluster(tmp_path / "eu", made[0]) as [eu],
        certified_cluster(tmp_path / "us", made[1]) as [us],
    ):
        for node, certificates in zip((eu, us), made, strict=True):
            login = certificates.client("postgres")
            with psycopg.connect(host="localhost", port=node.pg.port, **login) as db:
                db.execute("CREATE ROLE linker SUPERUSER LOGIN PASSWORD 'a long one'")
                db.execute("CREATE TABLE t (k int PRIMARY KEY)")
                db.execute(f"INSERT INTO t VALUES ({node.pg.port})")
        authority = tmp_path / "authority"
        authority.mkdir()
        shutil.copy(made[1].client("postgres")["sslrootcert"], authority)
        own = Path(made[0].client("linker")["sslcert"]).parent
        options = "--certs", str(own), "--other-certs", str(authority), "--other-user", "linker"
        with linked("t", (eu, us), "t", tmp_path) as link:
            link.start(*options, environment=os.environ | {"PHANTOMDB_OTHER_PASSWORD": "wrong"})
            assert link.process.wait(WAIT_S) == 3
            assert "28P01" in link.log.read_text()
            link.start(
                *options, environment=os.environ | {"PHANTOMDB_OTHER_PASSWORD": "a long one"}
            )
            wait_for(link, "it runs", lambda: "is running" in link.log.read_text())
            for node, certificates in zip((eu, us), made, strict=True):
                login = certificates.client("postgres")
                with psycopg.connect(host="localhost", port=node.pg.port, **login) as db:
                    assert db.execute("SELECT count(*) FROM t").fetchone() == (2,)
                    users = "SELECT usename FROM pg_stat_activity WHERE application_name ~ 'region'"
                    assert db.execute(users).fetchall() == [("linker",)]


@pytest.mark.slow
def test_the_demo_cuts_two_clusters_apart_and_they_converge(tmp_path):
    options = "--load", "regions", "--nodes", "1", "--directory", str(tmp_path)
    done = subprocess.run(
        [*PHANTOMDB, "demo", *options], check=False, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert "6 of 6 checks hold" in done.stdout
