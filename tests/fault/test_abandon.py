"""`phantomdb shard abandon`, after the only copies of shards are lost. This follows the runbook."""

import shutil

import psycopg
import pytest
from kit.backup.backups import attempt, back_up, run
from kit.cluster.members import listed, wait_members
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.cluster.runbooks import command_of
from kit.sharding.rebalancing import wait_moved
from kit.transactions import bank
from kit.transactions.steady import settled

from phantomdb.tools.processes import COMMAND

pytestmark = pytest.mark.timeout(600)
PATIENT = (*COMMAND, "--network", "shared")
RUNBOOK = "A shard has no leader"
USERS = """
    SET phantom.shard_copies = 1;
    CREATE TABLE users (id int PRIMARY KEY, email text UNIQUE, nick text);
    SELECT create_distributed_table('users', 'id', shard_count => 6);
    CREATE UNIQUE INDEX by_nick ON users (lower(nick));
    COMMENT ON INDEX by_nick IS 'it''s unique';
    CREATE TABLE posts (id int PRIMARY KEY, author int REFERENCES users);
    CREATE TABLE scratch (k int);
    SELECT create_distributed_table('scratch', 'k', shard_count => 6)"""
FILL = """INSERT INTO users SELECT g, 'e' || g, 'n' || g FROM generate_series(1, 120) g
    ON CONFLICT (id) DO NOTHING"""


def groups_on(asked, node):
    shards = run(*command_of(RUNBOOK, "shard list", address=asked.admin))
    return sorted({it["group"] for it in shards if it["replicas"] == [node.name]})


def abandon(asked, groups, *options, **more):
    words = command_of(RUNBOOK, "shard abandon", address=asked.admin, GROUP=groups)
    done = attempt(*words, *options, **more)
    return done.returncode, " ".join((done.stdout + done.stderr).split())


def lose(asked, node):
    node.kill()
    shutil.rmtree(node.directory)
    wait_until(
        asked, "the loss is noticed", lambda: listed(asked)[node.name].state == "unreachable"
    )


def test_lost_shards_become_empty_and_their_tables_whole_again(tmp_path):
    with running_cluster(tmp_path, command=PATIENT) as cluster, session(cluster.nodes[0]) as db:
        first, second, lost = cluster.nodes
        for statement in USERS.split(";"):
            settled(lambda statement=statement: db.execute(statement))
        db.execute(FILL)
        db.execute("INSERT INTO posts SELECT g, g FROM generate_series(1, 120) g")
        groups = groups_on(first, lost)
        back_up(first, tmp_path / "backups")
        mark = run("feed", "users", "--once", "--address", first.admin)[-1]["resolved"]
        assert abandon(first, groups, "--yes")[1].count(f"n3 has a copy of group {groups[0]}") == 1
        assert abandon(first, [99], "--yes")[0] == 2

        lose(first, lost)
        assert (
            "shard abandon"
            in attempt("node", "remove", "n3", "--yes", "--address", first.admin).stderr
        )
        wait_until(
            first, "no node hears n3", lambda: "lost too" in abandon(first, groups[:1], "--yes")[1]
        )
        code, said = abandon(first, groups, input="n\n")
        assert (code, "postgres.public.users" in said, "remove n3" in said) == (1, True, True), said
        assert "n3" in listed(first)

        code, said = abandon(second, groups, "--yes")
        assert code == 0, said
        wait_members([first, second])
        kept = {it for (it,) in settled(lambda: db.execute("SELECT id FROM users"))}
        assert 0 < len(kept) < 120
        assert f"{120 - len(kept)} rows of public.posts have no parent" in said
        # The indexes have lost entries of kept rows, and had kept entries of lost rows.
        for number in range(1, 121):
            found = db.execute("SELECT id FROM users WHERE email = $1", (f"e{number}",)).fetchall()
            assert found == [(number,)] * (number in kept)
        for number in kept:
            with pytest.raises(psycopg.errors.UniqueViolation):
                db.execute("INSERT INTO users VALUES (0, 'new', $1)", (f"N{number}",))
        assert db.execute(FILL).rowcount == 120 - len(kept)
        assert db.execute("SELECT obj_description('by_nick'::regclass)").fetchone() == (
            "it's unique",
        )
        db.execute("DROP TABLE scratch")

        assert run("feed", "users", "--once", "--from", mark, "--address", first.admin)[0]["reset"]
        follow = attempt(
            "backup", "follow", tmp_path / "backups", "--once", "--address", first.admin
        )
        assert follow.returncode == 3, follow
        back_up(first, tmp_path / "backups")
        back_up(first, tmp_path / "backups", "follow")

        # The new groups survive restarts, move to a new node, and can be lost again.
        third = cluster.add()
        wait_moved(first, [first, second, third])
        second.kill()
        second.start()
        second.wait_ready()
        assert settled(lambda: db.execute("SELECT count(*) FROM users")).fetchone() == (120,)
        wait_moved(first, [first, second, third])
        groups = groups_on(first, third)
        lose(first, third)
        wait_until(first, "they are abandoned", lambda: abandon(first, groups, "--yes")[0] == 0)
        assert 0 < settled(lambda: db.execute(FILL)).rowcount < 120


def test_abandoning_a_shard_releases_the_locks_of_commits_in_the_other_shards(tmp_path):
    with running_cluster(tmp_path, command=PATIENT) as cluster, session(cluster.nodes[0]) as db:
        first, second, lost = cluster.nodes
        db.execute("SET phantom.shard_copies = 1")
        db.execute("CREATE TABLE t (k int PRIMARY KEY, n int)")
        settled(lambda: db.execute("SELECT create_distributed_table('t', 'k', shard_count => 3)"))
        db.execute("INSERT INTO t SELECT g, 0 FROM generate_series(1, 30) g")
        groups = groups_on(first, lost)
        db.execute("BEGIN")
        db.execute("UPDATE t SET n = 1")
        lost.pause()
        with pytest.raises(psycopg.errors.StatementCompletionUnknown):
            db.execute("COMMIT")
        lose(first, lost)
        assert bank.metric(first, "phantomdb_prepared_parts") == 1
        wait_until(first, "they are abandoned", lambda: abandon(first, groups, "--yes")[0] == 0)
        bank.wait_resolved([first, second])
        assert settled(lambda: db.execute("UPDATE t SET n = n + 2")).rowcount > 0
        assert db.execute("SELECT DISTINCT n FROM t").fetchall() == [(2,)]
