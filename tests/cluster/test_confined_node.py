"""A node as the manifests' pods run it: not as root, with nothing writable but its volume."""

import subprocess
from contextlib import contextmanager

import pytest
from kit.cluster.availability import command
from kit.cluster.confined import USER, confined
from kit.cluster.console import fetch
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session, wait_until
from kit.redis import resp
from kit.search import indexes as search
from kit.streams.publications import decoder_held, end_lsn

from phantomdb.tools.processes import COMMAND

PUBLISH = """
    CREATE TABLE t (k int PRIMARY KEY, v text);
    CREATE PUBLICATION p FOR TABLE t
"""
CREATE_SLOT = "SELECT pg_create_logical_replication_slot('s', 'pgoutput')"
#: Larger than the buffers of the decoder, and than SQLite's cache.
FILL = "INSERT INTO t SELECT k, repeat(md5(k::text), 32) FROM generate_series(1, 6000) k"


@contextmanager
def confined_node(volume, **options):
    program = (*confined(volume), *COMMAND)
    with running_cluster(volume, nodes=1, command=program, **options) as cluster:
        yield cluster.nodes[0]


def test_a_confined_program_is_no_root_and_writes_only_to_its_volume(tmp_path):
    (tmp_path / "volume").mkdir()
    script = 'id -u; for it; do if [ -w "$it" ]; then echo "$it"; fi; done'
    places = ["/", "/tmp", "/var/tmp", "/dev/shm", ".", tmp_path, tmp_path / "volume"]
    program = [*confined(tmp_path / "volume"), "sh", "-c", script, "sh", *places]
    shown = subprocess.check_output(program, text=True, timeout=45)
    assert shown.split() == [str(USER), str(tmp_path / "volume")]


@pytest.mark.smoke
def test_a_large_transaction_is_decoded_in_the_data_directory(tmp_path):
    with confined_node(tmp_path) as node, session(node) as db:
        db.execute(PUBLISH)
        db.execute(CREATE_SLOT)
        before = end_lsn(db)
        db.execute(FILL)
        assert end_lsn(db) - before > 6_000_000


@pytest.mark.slow
def test_spills_scripts_searches_and_the_console_need_no_other_folder(tmp_path):
    listeners = {"serves_resp": True, "serves_search": True}
    with confined_node(tmp_path, sql_memory_bytes=16 << 20, **listeners) as node:
        with session(node) as db:
            large = "SELECT DISTINCT repeat(md5(k::text), 8) FROM generate_series(1, 100000) k"
            assert db.execute(f"SELECT count(*) FROM ({large}) t").fetchone() == (100_000,)
        with resp.client(node) as cache:
            assert cache.eval("return redis.call('INCR', KEYS[1])", 1, "n") == 1
        with search.client_of(node) as client:
            client.index(index="notes", body={"text": "a note"}, refresh=True)
            assert (
                client.count(index="notes", body={"query": {"match": {"text": "note"}}})["count"]
                == 1
            )
        assert fetch(node, "/ui")[0] == 200

        # A restart removes the files that a crash has left.
        node.kill()
        (node.directory / "scratch" / "left").write_text("rows")
        node.start()
        node.wait_ready()
        assert list((node.directory / "scratch").iterdir()) == []
        assert "Read-only" not in node.log.read_text()


@pytest.mark.slow
def test_status_is_unhealthy_at_every_node_while_the_decoder_fails(tmp_path):
    with running_cluster(tmp_path) as cluster, session(cluster.nodes[0]) as db:
        db.execute(PUBLISH)
        db.execute(CREATE_SLOT)

        def verdicts():
            shown = (command(node, "status") for node in cluster.nodes)
            return {(it.returncode, it.stdout.splitlines()[-1]) for it in shown}

        primary = leader_of(cluster, ROWS_GROUP)
        with decoder_held(primary):
            db.execute("INSERT INTO t VALUES (1)")
            failing = {(1, "logical decoding keeps failing")}
            wait_until(primary, "all report it", lambda: verdicts() == failing)
        wait_until(primary, "it has recovered", lambda: verdicts() == {(0, "healthy")})
