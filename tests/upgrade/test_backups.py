"""Backups of every format are restored whole, and so are backups of the first release's tables."""

import json
from pathlib import Path

import pytest
from kit.backup.backups import back_up, restored, run
from kit.cluster.nodes import running_cluster, session
from upgrade import stored_logic, surfaces, workload
from upgrade.archives import unpack
from upgrade.test_clusters import check_answers, check_rules, extract

from phantomdb.tools.backup.files import FORMAT

HERE = Path(__file__).parent


@pytest.mark.slow
@pytest.mark.parametrize("number", range(1, FORMAT + 1))
def test_a_recorded_backup_is_restored_whole(number, tmp_path, monkeypatch):
    expected = extract(HERE / f"backup-{number}" / "folder.tar.xz", tmp_path)
    if (tmp_path / "key").exists():
        monkeypatch.setenv("PHANTOMDB_BACKUP_KEY_FILE", str(tmp_path / "key"))
    with restored(tmp_path / "backups", tmp_path / "new") as cluster:
        check_answers(cluster.nodes[0], expected)
        for schema in workload.SCHEMAS:
            check_rules(cluster.nodes[0], schema)


@pytest.mark.slow
@pytest.mark.parametrize("folder", sorted(HERE.glob("*/backup")), ids=lambda it: it.parent.name)
def test_a_backup_of_a_release_has_its_keys_documents_vectors_and_sagas(folder, tmp_path):
    expected = extract(folder / "folder.tar.xz", tmp_path)
    with restored(tmp_path / "backups", tmp_path / "new", **surfaces.LISTENERS) as cluster:
        [node] = cluster.nodes
        check_answers(node, expected)
        recorded = json.loads((folder / "surfaces.json").read_text())
        assert surfaces.read(node) == recorded | {"policies": []}  # A backup has no policies.
        for schema in workload.SCHEMAS:
            surfaces.check_writes(node, schema)
            if stored_logic.is_recorded(expected):
                stored_logic.check(node, schema)


@pytest.mark.slow
def test_a_table_of_the_first_release_is_fed_and_backed_up(tmp_path):
    unpack(HERE / "b647fcc" / "stopped.tar.xz", tmp_path)
    (tmp_path / "data").rename(tmp_path / "n1")
    with running_cluster(tmp_path, nodes=1) as cluster:
        *rows, _ = run("feed", "plain", "--once", "--address", cluster.nodes[0].admin)
        assert [tuple(it["after"].values()) for it in rows] == [(1, "a"), (2, "b")]
        back_up(cluster.nodes[0], tmp_path / "backups")
    with restored(tmp_path / "backups", tmp_path / "new") as copy, session(copy.nodes[0]) as db:
        assert db.execute("SELECT * FROM plain ORDER BY 1").fetchall() == [(1, "a"), (2, "b")]
