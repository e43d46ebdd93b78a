"""`phantomdb recover`, after most nodes are killed and deleted. These follow the runbook."""

import hashlib
import json
import shutil
from contextlib import closing, contextmanager

import pytest
from kit.backup.backups import attempt, back_up, run
from kit.cluster.members import wait_members, wait_voters
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.cluster.runbooks import command_of
from kit.sharding.rebalancing import wait_moved, wait_survives
from kit.sharding.spread import distribute
from kit.transactions import bank
from kit.transactions.steady import settled
from upgrade import record, surfaces, workload
from upgrade.test_clusters import check_answers, check_rules, extract

from phantomdb.client.admin import Admin
from phantomdb.feed import Source
from phantomdb.tools.processes import COMMAND

pytestmark = pytest.mark.timeout(600)
PATIENT = (*COMMAND, "--network", "shared")


def lose(nodes):
    for node in nodes:
        node.kill()
    for node in nodes:
        shutil.rmtree(node.directory)


def digest(directory):
    files = (it for it in directory.rglob("*") if it.is_file())
    return {it: hashlib.sha256(it.read_bytes()).digest() for it in files}


def now(node):
    with Source(Admin(node.admin)) as source:
        return source.now()


def wait_frontiers(cluster):
    """Wait until the frontiers have passed all commits so far; each leader sends one a second."""
    cluster.watch(3)


@contextmanager
def recovered(home, survivors, *options):
    [report] = run(
        "recover", *(it.directory for it in survivors), "--data", home / "n1", "--yes", *options
    )
    with running_cluster(home, nodes=1, command=PATIENT) as cluster:
        yield cluster, report


def transfers_of(node):
    """Check that each transfer is whole, and return their numbers."""
    with session(node) as db:
        numbers = {it for (it,) in db.execute("SELECT number FROM transfers")}
        expected = dict.fromkeys(range(bank.ACCOUNTS), bank.BALANCE)
        for account, change in (it for number in numbers for it in bank.changes(number)):
            expected[account] += change
        assert dict(db.execute("SELECT id, balance FROM accounts").fetchall()) == expected
        assert db.execute("SELECT sum(balance) FROM accounts").fetchone() == (bank.TOTAL,)
    return numbers


def shards_by_holders(node):
    return {
        it["group"]: set(it["replicas"]) for it in run("shard", "list", "--address", node.admin)
    }


def test_the_last_of_three_nodes_has_whole_transfers_and_grows_to_three_again(tmp_path):
    books = bank.Books()
    with running_cluster(tmp_path / "old", command=PATIENT) as old:
        bank.open_bank(old)
        survivor, *others = old.nodes
        with bank.Tellers(old, books):
            books.wait_for(50)
            early, early_ts = set(books.acknowledged), now(survivor)
            wait_frontiers(old)
            books.wait_for(50)
            lose(others)
            refused = attempt("recover", survivor.directory, "--data", tmp_path / "new/n1", "--yes")
            assert (refused.returncode, "a node is running" in refused.stderr) == (3, True)
            stop = command_of("Quorum is lost", "stop", address=survivor.admin)
            assert attempt(*stop, "--yes").returncode == 0
            survivor.wait_stopped(60)
    before = digest(survivor.directory)
    places = {"DIR": survivor.directory, "NEW": tmp_path / "new/n1"}
    reported = attempt(*command_of("Quorum is lost", "recover DIR --data NEW`", **places))
    assert (reported.returncode, "Nothing was written" in reported.stdout) == (0, True), reported
    assert not (tmp_path / "new").exists()
    [report] = run(*command_of("Quorum is lost", "recover DIR --data NEW --yes", **places))
    assert (int(report["ts"]) > early_ts, report["may_be_torn"]) == (True, False)
    assert digest(survivor.directory) == before
    assert not list(tmp_path.glob("phantomdb-recover-*"))

    with running_cluster(tmp_path / "new", nodes=1, command=PATIENT) as new:
        kept = transfers_of(new.nodes[0])
        assert early <= kept
        assert not kept & books.refused
        stale = attempt(
            "feed", "accounts", "--once", "--from", early_ts, "--address", new.nodes[0].admin
        )
        assert "72000" in stale.stderr
        new.add()
        new.add()
        wait_members(new.nodes)
        wait_voters(new.nodes, 3)
        wait_moved(new.nodes[0], new.nodes)
        assert {len(it) for it in shards_by_holders(new.nodes[0]).values()} == {3}
        wait_survives(new.nodes[1], 1)
        new.nodes[0].kill()
        assert settled(lambda: transfers_of(new.nodes[1])) == kept


def test_a_survivor_that_lags_in_some_shards_keeps_its_cut_across_a_restart_and_a_minute(tmp_path):
    """The survivor leads some groups and is frozen in mid-commit, so its logs end unevenly."""
    books = bank.Books()
    with running_cluster(tmp_path / "old", command=PATIENT) as old:
        bank.open_bank(old)
        survivor, *others = old.nodes
        with bank.Tellers(old, books):
            books.wait_for(50)
            early = set(books.acknowledged)
            wait_frontiers(old)
            books.wait_for(20)
            survivor.pause()
            books.wait_for(20, through=others)
            lose(others)
            survivor.resume()
            # Old versions are kept for a minute, unless a frontier holds them.
            survivor.watch(70)
            survivor.kill()
        survivor.start()
        survivor.watch(5)
        survivor.kill()
    with recovered(tmp_path / "new", [survivor]) as (new, report):
        assert early <= transfers_of(new.nodes[0])
        assert report["cut"]
    with (
        recovered(tmp_path / "all", [survivor], "--latest") as (new, report),
        session(new.nodes[0]) as db,
    ):
        assert (report["cut"], report["may_be_torn"]) == (None, True)
        assert early <= {it for (it,) in db.execute("SELECT number FROM transfers")}
        wait_repaired(new.nodes[0])


def test_idle_and_unused_shards_hold_back_neither_collection_nor_the_cut(tmp_path):
    with running_cluster(tmp_path / "old", command=PATIENT) as old:
        survivor, *others = old.nodes
        with session(survivor) as db:
            for table, shards in (("idle", 2), ("dropped", 4)):
                db.execute(f"CREATE TABLE {table} (k int PRIMARY KEY)")
                distribute(db, table, "k", shards=shards)
            db.execute("DROP TABLE dropped; INSERT INTO idle VALUES (1), (2), (3)")
        written = now(survivor)
        # Versions are kept for a minute. Polling would not do: a feed holds them back itself.
        survivor.watch(90)
        feed = attempt("feed", "idle", "--once", "--from", written, "--address", survivor.admin)
        assert "72000" in feed.stderr
        late = now(survivor)
        wait_frontiers(old)
        lose(others)
        survivor.kill()
    with recovered(tmp_path / "new", [survivor]) as (new, report), session(new.nodes[0]) as db:
        assert int(report["ts"]) > late
        assert db.execute("SELECT count(*) FROM idle").fetchone() == (3,)


def check_everything(home, answers, of_surfaces):
    with running_cluster(home, nodes=1, command=PATIENT, **surfaces.LISTENERS) as new:
        [node] = new.nodes
        wait_repaired(node)
        check_answers(node, answers)
        # Scaling policies belong to the lost nodes.
        assert surfaces.read(node) == of_surfaces | {"policies": []}
        for schema in workload.SCHEMAS:
            check_rules(node, schema)
        back_up(node, home / "backups")


def test_every_kind_of_object_is_recovered_without_an_unfinished_migration(tmp_path):
    with running_cluster(tmp_path / "old", command=PATIENT, **surfaces.LISTENERS) as old:
        survivor, *others = old.nodes
        answers, of_surfaces = record.write(old), surfaces.read(survivor)
        with closing(session(survivor)) as db:
            db.execute("BEGIN")
            db.execute("ALTER TABLE logged.accounts ALTER balance TYPE bigint, ADD more serial")
            wait_frontiers(old)
            lose(others)
            survivor.kill()
    run("recover", survivor.directory, "--data", tmp_path / "new/n1", "--yes")
    check_everything(tmp_path / "new", answers, of_surfaces)


def test_the_directory_of_a_release_without_frontiers_needs_latest(tmp_path):
    release = record.HERE / "487e69d7"
    answers = extract(release / "killed.tar.xz", tmp_path / "old")
    command = ("recover", tmp_path / "old/n1", "--data", tmp_path / "new/n1", "--yes")
    refused = attempt(*command)
    assert (refused.returncode, "--latest" in refused.stderr) == (3, True), refused
    run(*command, "--latest")
    of_surfaces = json.loads((release / "killed-surfaces.json").read_text())
    check_everything(tmp_path / "new", answers, of_surfaces)


def wait_repaired(node):
    def is_repaired():
        return not any(it["needs_repair"] for it in run("shard", "list", "--address", node.admin))

    wait_until(node, "the shards are repaired", is_repaired)


def test_two_of_five_recover_what_they_have_and_name_the_shards_that_they_lack(tmp_path):
    books = bank.Books()
    with running_cluster(tmp_path / "old", nodes=5, command=PATIENT) as old:
        wait_members(old.nodes)
        bank.open_bank(old)
        wait_moved(old.nodes[0], old.nodes)
        holders = shards_by_holders(old.nodes[0])
        with bank.Tellers(old, books):
            books.wait_for(30)
            early = set(books.acknowledged)
            wait_frontiers(old)
            books.wait_for(30)
            # One node first, so that the survivors' replicas end at different times.
            for node in old.nodes:
                node.kill()
                old.watch(0.3)
    pairs = [(a, b) for a in old.nodes for b in old.nodes if a.name < b.name]
    lacking = {
        pair: [g for g, on in holders.items() if not on & {it.name for it in pair}]
        for pair in pairs
    }
    whole = next(pair for pair in pairs if not lacking[pair])
    with recovered(tmp_path / "whole", whole) as (new, report):
        assert early <= transfers_of(new.nodes[0])
        assert {it["source"] for it in report["groups"]} == {str(it.directory) for it in whole}

    part = next(pair for pair in pairs if lacking[pair])
    refused = attempt("recover", *(it.directory for it in part), "--data", tmp_path / "no", "--yes")
    groups = ",".join(map(str, sorted(lacking[part])))
    said = " ".join(refused.stderr.split())
    assert refused.returncode == 3
    assert f"--empty-shard {groups}" in said
    assert "public.accounts, public.transfers" in said
    assert not (tmp_path / "no").exists()
    with recovered(tmp_path / "part", part, "--empty-shard", groups) as (new, report):
        assert ([it["group"] for it in report["emptied"]], report["may_be_torn"]) == (
            sorted(lacking[part]),
            True,
        )
        with session(new.nodes[0]) as db:
            [(count,)] = db.execute("SELECT count(*) FROM accounts")
            assert 0 < count < bank.ACCOUNTS
            refill = f"SELECT id, 0 FROM generate_series(0, {bank.ACCOUNTS - 1}) id"
            added = db.execute(f"INSERT INTO accounts {refill} ON CONFLICT DO NOTHING")
            assert added.rowcount == bank.ACCOUNTS - count
        wait_repaired(new.nodes[0])


def test_a_cluster_without_shards_keeps_every_row_and_its_sequences_skip_ahead(tmp_path):
    with running_cluster(tmp_path / "old", command=PATIENT) as old:
        survivor, *others = old.nodes
        with session(survivor) as db, session(others[0]) as unfinished:
            db.execute("CREATE TABLE t (id serial PRIMARY KEY, pad text); CREATE ROLE ada LOGIN")
            # Both statements are too large for one entry, and only the first commits.
            fill = "INSERT INTO t (pad) SELECT repeat('x', 2000) FROM generate_series(1, 3000)"
            db.execute(fill)
            unfinished.execute("BEGIN")
            unfinished.execute(fill)
            db.execute("CREATE TABLE last (id smallserial)")
            lose(others)
            unfinished.close()
        survivor.kill()
    with recovered(tmp_path / "new", [survivor]) as (new, report), session(new.nodes[0]) as db:
        assert (report["cut"], report["may_be_torn"]) == (None, False)
        assert db.execute("SELECT count(*), max(id) FROM t").fetchone() == (3000, 3000)
        assert db.execute("INSERT INTO t DEFAULT VALUES RETURNING id").fetchone()[0] > 100_000
        assert 1 < db.execute("INSERT INTO last DEFAULT VALUES RETURNING id").fetchone()[0] < 4_000
        assert db.execute("SELECT count(*) FROM pg_roles WHERE rolname = 'ada'").fetchone() == (1,)
        db.execute("CREATE TABLE fresh (id int); INSERT INTO fresh VALUES (1)")
        assert db.execute("TABLE fresh").fetchall() == [(1,)]

    twin = tmp_path / "twin"
    shutil.copytree(survivor.directory, twin)
    for words, message in (
        ((tmp_path,), "NEW and --scratch must lie outside"),
        ((tmp_path / "old",), "is not the data directory of a node"),
        ((survivor.directory, twin), "belong to the same node"),
        ((survivor.directory, new.nodes[0].directory), "belong to different clusters"),
        ((survivor.directory, "--empty-shard", "9"), "no table has a shard in that group"),
        ((survivor.directory, "--empty-shard", "2"), "name shard groups by number"),
    ):
        done = attempt("recover", *words, "--data", tmp_path / "never", "--yes")
        assert (done.returncode, message in " ".join(done.stderr.split())) == (2, True), done.stderr
    (twin / "CURRENT").write_bytes(b"x" * 64)
    done = attempt("recover", twin, "--data", tmp_path / "never", "--yes")
    assert (done.returncode, str(twin) in done.stderr) == (3, True), done.stderr
    assert not (tmp_path / "never").exists()
