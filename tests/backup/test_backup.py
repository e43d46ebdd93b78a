"""Backups and restores of one node: chains, times, pruning, and damaged or wrong input."""

import json
import shutil
import stat
import time
from dataclasses import dataclass, replace
from pathlib import Path

import psycopg
import pytest
from click.testing import CliRunner
from kit.backup.backups import attempt, back_up, restored, run
from kit.cluster.disks import small_disks
from kit.cluster.members import own_rows
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.search.indexes import client_of, corpus, load
from kit.sharding.rebalancing import wait_moved
from kit.sharding.spread import distribute

from phantomdb.cli import main
from phantomdb.client.admin import Admin
from phantomdb.feed import Gap, Source
from phantomdb.tools.backup import files, upkeep
from phantomdb.tools.backup.chains import format_moment
from phantomdb.tools.backup.copying import Copier
from phantomdb.tools.backup.encryption import Key
from phantomdb.tools.backup.folder import Folder, Moment, Piece
from phantomdb.tools.backup.storage import Directory


@dataclass
class Made:
    """A folder with two full backups and two pieces of changes, and times after each step."""

    folder: Path
    cluster: str
    times: list[str]


def invoke(*words):
    """Run a command that needs no cluster, in this process."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("signal.signal", lambda *_: None)
        return CliRunner().invoke(main, list(map(str, words)), catch_exceptions=False)


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    home = tmp_path_factory.mktemp("backed-up")
    with (
        running_cluster(home, nodes=1) as cluster,
        session(cluster.nodes[0]) as db,
        Source(Admin(cluster.nodes[0].admin)) as source,
    ):
        db.execute("CREATE TABLE t (k serial PRIMARY KEY, v text)")
        db.execute("CREATE INDEX ON t (v)")
        distribute(db, "t", "k", shards=2)
        db.execute(
            "CREATE ROLE clerk LOGIN PASSWORD 'secret'; CREATE TEMPORARY TABLE brief (k int)"
        )
        copier = Copier(source, Folder.prepare(home / "backups", source.cluster_id()))
        db.execute("INSERT INTO t (v) VALUES ('full'), ('deleted')")
        times = [format_moment(copier.create(lambda *_: None).end)]
        db.execute("DELETE FROM t WHERE v = 'deleted'; INSERT INTO t (v) VALUES ('before')")
        times.append(db.execute("SELECT now()").fetchone()[0].isoformat())
        cluster.nodes[0].watch(0.3)
        db.execute("UPDATE t SET v = 'spoiled'")
        list(copier.follow(None, print))
        copier.create(lambda *_: None)
        db.execute("INSERT INTO t (v) VALUES ('last')")
        list(copier.follow(None, print))
        assert [it.name for it in source.holds()] == [copier.hold_name]
        return Made(home / "backups", source.cluster_id(), times)


@pytest.fixture
def folder(made, tmp_path):
    return Path(shutil.copytree(made.folder, tmp_path / "backups"))


def values(cluster):
    with session(cluster.nodes[0]) as db:
        return [v for (v,) in db.execute("SELECT v FROM t ORDER BY k")]


def test_a_restore_has_the_commits_up_to_its_time_and_goes_on_from_there(made, tmp_path):
    old_mark = time.time_ns() // 1_000_000 << 16
    with restored(made.folder, tmp_path, made.times[1]) as cluster:
        [node] = cluster.nodes
        assert values(cluster) == ["full", "before"]
        with session(node) as db, Source(Admin(node.admin)) as source:
            with pytest.raises(Gap):  # The old cluster had later commits than those restored.
                source.window(["t"], old_mark)
            assert db.execute("SELECT k FROM t WHERE v = 'before'").fetchall() == [(3,)]
            assert db.execute("INSERT INTO t DEFAULT VALUES RETURNING k > 3").fetchone() == (True,)
            db.execute("CREATE TABLE u (k int)")
            distribute(db, "u", "k", shards=3)
            assert not db.execute("SELECT FROM pg_class WHERE relname = 'brief'").rowcount
            psycopg.connect(db.info.dsn, user="clerk", password="secret").close()
            assert (source.holds(), source.cluster_id() == made.cluster) == ([], False)
        refused = invoke("backup", "create", made.folder, "--address", node.admin)
        assert (refused.exit_code, made.cluster in refused.output) == (3, True)


def test_prune_keeps_the_newest_chain_whole(made, folder, tmp_path):
    before = sorted(folder.iterdir())
    assert "full-00000001" in invoke("backup", "prune", folder, "--keep", 1, "--dry-run").output
    assert sorted(folder.iterdir()) == before
    pruned = json.loads(invoke("backup", "prune", folder, "--keep", 1, "--json").output)
    assert pruned["pieces"] == ["full-00000001", "changes-00000001"]
    assert not any((folder / name).exists() for name in pruned["pieces"])
    assert invoke("backup", "verify", folder).exit_code == 0
    assert (
        json.loads(invoke("backup", "list", folder, "--json").output)["backup"] == "full-00000002"
    )
    assert (
        invoke("restore", folder, "--data", tmp_path / "old", "--at", made.times[0]).exit_code == 2
    )
    assert invoke("restore", folder, "--data", tmp_path / "new").exit_code == 0


def test_prune_deletes_nothing_if_what_stays_is_damaged(folder):
    next((folder / "full-00000002").glob("*.data")).unlink()
    assert invoke("backup", "prune", folder, "--keep", 1).exit_code == 3
    assert (folder / "full-00000001").exists()


def test_prune_reads_only_the_oldest_backup_that_stays(tmp_path, monkeypatch):
    folder = Folder.prepare(tmp_path, "cluster")
    for day in range(1, 9):
        now, later = Moment(day, day), Moment(day + 1, day + 1)
        for piece in Piece("full", day, None, now), Piece("changes", day, now, later):
            writer = folder.writer(piece, 0)
            writer.add(b"page")
            folder.commit(replace(piece, files=tuple(writer.finish())))
    opened, open_file = [], folder.storage.open
    monkeypatch.setattr(folder.storage, "open", lambda it: opened.append(it) or open_file(it))
    pruned = upkeep.prune(folder, 7, lambda *_: None)
    assert [it.name for it in pruned] == ["full-00000001", "changes-00000001"]
    assert [it for it in opened if it.endswith(".data")] == ["full-00000002/00000.data"]
    assert sum(it.endswith("manifest.json") for it in opened) == 5


def test_a_large_part_continues_in_further_files(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "FILE_BYTES", 2_000)
    (tmp_path / "key").write_text("a" * 64)
    folder = Folder.prepare(tmp_path / "backups", "cluster", Key.read(tmp_path / "key"))
    piece, pages = Piece("full", 1, None, Moment(1, 1)), [bytes([n]) * 1_000 for n in range(5)]
    writer = folder.writer(piece, 0)
    for page in pages:
        writer.add(page)
    written = writer.finish()
    assert [it.name for it in written] == ["00000.data", "00000-1.data", "00000-2.data"]
    assert [page for file in written for page in folder.pages(piece, file)] == pages


def flipped(data: bytes, at: int) -> bytes:
    return data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]


def test_every_missing_cut_or_changed_file_is_named_and_refused(folder, tmp_path):
    paths = [it for it in folder.rglob("*") if it.suffix in (".json", ".data")]
    assert len(paths) > 10
    for path in paths:
        whole = path.read_bytes()
        damages = [flipped(whole, at) for at in (0, 9, len(whole) // 2, len(whole) - 1)]
        for damaged in (None, b"", whole[:-1], whole + b"\n", *damages):
            path.unlink() if damaged is None else path.write_bytes(damaged)
            commands = [("backup", "verify", folder)]
            if path.parent.name in ("backups", "changes-00000002"):
                commands.append(("restore", folder, "--data", tmp_path / "new"))
            for command in commands:
                done = invoke(*command)
                assert (done.exit_code, str(path) in done.output) == (3, True), done.output
            assert not (tmp_path / "new").exists()
        path.write_bytes(whole)


def test_an_earlier_time_is_restored_in_spite_of_later_damage(made, folder, tmp_path):
    shutil.rmtree(folder / "changes-00000002")
    assert (
        invoke("restore", folder, "--data", tmp_path / "new", "--at", made.times[1]).exit_code == 0
    )


def restore_json(folder, data, *options):
    done = invoke("restore", folder, "--data", data, "--json", *options)
    assert done.exit_code == 0, done.output
    return json.loads(done.stdout), done.stderr


def test_the_older_full_backup_stands_in_for_a_damaged_one(folder, tmp_path):
    latest = json.loads(invoke("backup", "list", folder, "--json").output.splitlines()[-1])["to"]
    broken = next((folder / "full-00000002").glob("*.data"))
    broken.write_bytes(b"")
    result, warning = restore_json(folder, tmp_path / "first")
    assert (result["backup"], result["time"]) == ("full-00000001", latest)
    assert f"{broken} is cut" in warning
    # Without its manifest, nothing shows that the newer backup is not later than all changes.
    (folder / "full-00000002" / "manifest.json").write_text("")
    refused = invoke("restore", folder, "--data", tmp_path / "second")
    assert (refused.exit_code, latest in refused.output) == (3, True)
    assert restore_json(folder, tmp_path / "second", "--at", latest)[0]["time"] == latest


@pytest.mark.parametrize("piece", ["full-00000001", "changes-00000001"])
def test_an_old_damaged_manifest_blocks_neither_restore_nor_prune(folder, tmp_path, piece):
    (folder / piece / "manifest.json").write_text("")
    assert restore_json(folder, tmp_path / "new")[0]["backup"] == "full-00000002"
    assert invoke("backup", "prune", folder, "--keep", 1).exit_code == 0
    assert invoke("backup", "verify", folder).exit_code == 0


def rewrite(folder, name, change):
    """Change a document's fields, and give it a matching checksum."""
    storage = Directory(folder)
    files.write_document(storage, name, change(files.read_document(storage, name)))


def test_the_index_is_rebuilt_from_the_manifests(made, folder):
    index = folder / "backup.json"
    whole = index.read_bytes()
    (folder / "full-00000003").mkdir()  # An interrupted backup leaves this.
    index.write_text("{")
    assert "backup reindex" in invoke("backup", "list", folder).output
    assert invoke("backup", "reindex", folder, "--cluster", "other").exit_code == 3
    assert "full-00000003/manifest.json is missing" in invoke("backup", "reindex", folder).output
    assert index.read_bytes() == whole

    index.unlink()
    for path in folder.glob("*/manifest.json"):  # Older releases did not write the cluster.
        name = str(path.relative_to(folder))
        rewrite(folder, name, lambda it: {k: v for k, v in it.items() if k != "cluster"})
    for options in ((), ("--cluster", made.cluster)):
        assert invoke("backup", "reindex", folder, *options).exit_code == 0
        assert invoke("backup", "verify", folder).exit_code == 0
    assert index.read_bytes() == whole


@pytest.mark.slow
def test_backups_go_on_after_a_damaged_manifest_of_changes(tmp_path):
    folder = tmp_path / "backups"
    with running_cluster(tmp_path / "old", nodes=1) as cluster, session(cluster.nodes[0]) as db:
        back_up(cluster.nodes[0], folder)
        db.execute("CREATE TABLE t AS SELECT 1 AS k, 'first' AS v")
        back_up(cluster.nodes[0], folder, "follow")
        (folder / "changes-00000001" / "manifest.json").write_text("")
        back_up(cluster.nodes[0], folder)
        db.execute("INSERT INTO t VALUES (2, 'second')")
        back_up(cluster.nodes[0], folder, "follow")
    run("backup", "prune", folder, "--keep", 1)
    assert run("backup", "verify", folder)[0]["whole"]
    with restored(folder, tmp_path / "new") as copy:
        assert values(copy) == ["first", "second"]


@pytest.mark.slow
def test_an_encrypted_folder_needs_its_key_and_shows_no_rows(made, tmp_path):
    folder, key, other = tmp_path / "backups", tmp_path / "key", tmp_path / "other"
    key.write_text("0123456789abcdef" * 4 + "\n")
    other.write_text("f" * 64)
    secret = b"qZ8x-Kw3v-Lp0m-Tn5r"
    with running_cluster(tmp_path / "old", nodes=1) as cluster, session(cluster.nodes[0]) as db:
        db.execute(f"CREATE TABLE t AS SELECT 1 AS k, '{secret.decode()}' AS v")
        address = "--address", cluster.nodes[0].admin
        run("backup", "create", folder, *address, "--key-file", key)
        run("backup", "create", tmp_path / "plain", *address)
        for command in (("create",), ("follow", "--once")):
            assert "is encrypted" in invoke("backup", *command, folder, *address).output
    for name, is_shown in (("plain", True), ("backups", False)):
        assert any(secret in it.read_bytes() for it in tmp_path.glob(f"{name}/*/*")) == is_shown
    assert invoke("backup", "verify", folder).exit_code == 0
    restore = "restore", folder, "--data", tmp_path / "new" / "n1"
    assert "is encrypted" in invoke(*restore).output
    assert "another key" in invoke(*restore, "--key-file", other).output
    assert "not encrypted" in invoke("backup", "verify", made.folder, "--key-file", key).output
    other.write_text("password")
    assert "64 hexadecimal digits" in invoke(*restore, "--key-file", other).output
    assert invoke(*restore, "--key-file", key).exit_code == 0
    with running_cluster(tmp_path / "new", nodes=1) as copy:
        assert values(copy) == [secret.decode()]

    data = next(folder.glob("*/*.data"))
    data.write_bytes(flipped(data.read_bytes(), 30))
    assert "cannot be decrypted" in invoke("backup", "verify", folder, "--key-file", key).output
    rewrite(folder, "full-00000001/manifest.json", lambda it: it | {"files": it["files"][1:]})
    assert "not signed" in invoke("backup", "verify", folder, "--key-file", key).output


def test_an_unknown_kind_of_url_is_not_taken_for_a_directory():
    done = invoke("backup", "list", "gs://bucket/shop")
    assert (done.exit_code, "cannot be stored at gs://" in done.output) == (2, True)


def test_a_piece_of_another_name_is_refused(folder):
    shutil.copytree(folder / "changes-00000001", folder / "changes-00000002", dirs_exist_ok=True)
    assert "belongs to another backup" in invoke("backup", "verify", folder).output


@pytest.mark.parametrize("name", ["backup.json", "full-00000002/manifest.json"])
def test_a_newer_format_is_refused_as_such(folder, tmp_path, name):
    (folder / name).write_text(json.dumps(json.loads((folder / name).read_text()) | {"format": 3}))
    done = invoke("restore", folder, "--data", tmp_path / "new")
    assert (done.exit_code, f"{name} has the newer format 3" in done.output) == (3, True)


@pytest.mark.parametrize("at", ["2001-01-01T00:00Z", "2999-01-01", "1" * 17, "yesterday", ""])
def test_a_time_outside_the_chain_is_refused(made, tmp_path, at):
    done = invoke("restore", made.folder, "--data", tmp_path / "new", "--at", at)
    assert (done.exit_code, (tmp_path / "new").exists()) == (2, False)
    assert made.times[0] in done.output or "not a valid time" in done.output


def test_a_folder_that_is_not_empty_is_left_alone(made, sharding_node, tmp_path):
    (tmp_path / "precious").write_text("mine")
    for command in (
        ("restore", made.folder, "--data", tmp_path),
        ("backup", "create", tmp_path, "--address", sharding_node.admin),
    ):
        done = invoke(*command)
        assert (done.exit_code, "is not empty" in done.output) == (2, True)
    assert "has no backup" in invoke("backup", "list", tmp_path).output
    assert [it.name for it in tmp_path.iterdir()] == ["precious"]


def test_only_the_owner_can_read_a_backup(made):
    paths = [made.folder, *made.folder.rglob("*")]
    assert {stat.S_IMODE(it.stat().st_mode) for it in paths} == {0o600, 0o700}


@pytest.mark.slow
def test_nodes_that_join_a_restored_one_get_all_rows(made, tmp_path):
    with restored(made.folder, tmp_path) as cluster:
        assert values(cluster) == ["spoiled", "spoiled", "last"]
        first, second, third = cluster.nodes[0], cluster.add(), cluster.add()
        wait_moved(first, [first, second, third])
        for node in (second, third):
            wait_until(
                node,
                "it has the rows",
                lambda at=node: own_rows(at, "SELECT count(*) FROM t") == [(3,)],
            )
        first.kill()
        with session(second) as db:
            wait_until(
                second,
                "a leader is elected",
                lambda: run("hold", "list", "--address", second.admin) == [],
            )
            assert db.execute("SELECT count(*) FROM t").fetchone() == (3,)


@pytest.mark.slow
def test_search_and_vector_indexes_are_rebuilt_from_the_restored_rows(tmp_path):
    query = {"query": {"match": {"title": "redfox"}}}
    with running_cluster(tmp_path / "old", nodes=1, serves_search=True) as cluster:
        with client_of(*cluster.nodes) as client:
            name = load(client, corpus(200), shards=2, replicas=0)
            wanted = client.count(index=name, body=query)["count"]
        with session(cluster.nodes[0]) as db:
            db.execute("CREATE EXTENSION vector; CREATE TABLE points (k int, v vector(2))")
            db.execute("INSERT INTO points SELECT n, ARRAY[n, 0] FROM generate_series(1, 500) n")
            db.execute("CREATE INDEX near ON points USING hnsw (v vector_l2_ops)")
        back_up(cluster.nodes[0], tmp_path / "backups")
    with (
        restored(tmp_path / "backups", tmp_path / "new", serves_search=True) as cluster,
        client_of(*cluster.nodes) as client,
    ):
        assert client.count(index=name, body=query)["count"] == wanted > 0
        with session(cluster.nodes[0]) as db:
            nearest = "SELECT k FROM points ORDER BY v <-> '[7.1, 0]' LIMIT 2"
            assert "near" in str(db.execute(f"EXPLAIN {nearest}").fetchall())
            assert db.execute(nearest).fetchall() == [(7,), (8,)]


@pytest.mark.slow
def test_a_full_disk_leaves_the_earlier_backups_whole(tmp_path):
    with (
        small_disks(tmp_path, ["target"]) as disks,
        running_cluster(tmp_path / "old", nodes=1) as cluster,
        session(cluster.nodes[0]) as db,
    ):
        [node], disk, folder = cluster.nodes, disks["target"], tmp_path / "target" / "backups"
        db.execute("CREATE TABLE t AS SELECT 0 AS k, 'first' AS v")
        back_up(node, folder)
        db.execute("INSERT INTO t SELECT n, gen_random_uuid() FROM generate_series(1, 20000) n")
        for leave in (200 << 10, 0):
            disk.fill(leave=leave)
            for command in (("create",), ("follow", "--once")):
                done = attempt("backup", *command, folder, "--address", node.admin)
                assert (done.returncode, "53100" in done.stderr) == (3, True), done.stderr
            assert [it.name for it in folder.glob("*-*")] == ["full-00000001"]
            assert run("backup", "verify", folder)[0]["whole"]
        done = attempt("restore", folder, "--data", tmp_path / "target" / "new")
        assert (done.returncode, (tmp_path / "target" / "new").exists()) == (3, False), done.stderr
        disk.empty()
        back_up(node, folder, "follow")
        with restored(folder, tmp_path / "new") as copy:
            assert len(values(copy)) == 20_001
