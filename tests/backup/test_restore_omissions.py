"""A restore names what the old cluster had at its moment, and the new one lacks."""

import pytest
from kit.backup.backups import attempt, back_up, run
from kit.cluster.nodes import running_cluster, session

from phantomdb.client.admin import Admin


@pytest.mark.slow
def test_a_restore_names_what_it_lacks_at_its_moment(tmp_path):
    folder = tmp_path / "backups"
    with running_cluster(tmp_path / "old", nodes=1) as cluster, session(cluster.nodes[0]) as db:
        [node] = cluster.nodes
        db.execute("CREATE TABLE orders (id int PRIMARY KEY)")
        back_up(node, folder)
        [early] = run("restore", folder, "--data", tmp_path / "early")

        db.execute("SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')")
        for number, name in enumerate(("paid", "open")):
            db.execute(f"BEGIN; INSERT INTO orders VALUES ({number}); PREPARE TRANSACTION '{name}'")
        db.execute("COMMIT PREPARED 'paid'")
        policy = "--metric=connections --target=2 --min-nodes=1"
        run("scale", "policy", "set", "busy", *policy.split(), "--address", node.admin)
        run("ha", "pause", "--address", node.admin)
        link = {"name": "eu", "database": "postgres", "state": "running"}
        Admin(node.admin).ask("PUT", "/v1/regions/links", link)
        back_up(node, folder, "follow")

    [late] = run("restore", folder, "--data", tmp_path / "new" / "n1")
    assert [(it["kind"], it["name"]) for it in late["not_restored"]] == [
        ("prepared transaction", "open"),
        ("replication slot", "cdc"),
        ("link", "eu"),
        ("scaling policy", "busy"),
        ("setting", "maintenance mode"),
    ]
    assert early["not_restored"] == []
    assert (
        "Not restored"
        not in attempt("restore", folder, "--data", tmp_path / "again", "--at", early["ts"]).stdout
    )
    shown = attempt("restore", folder, "--data", tmp_path / "shown").stdout
    assert all(it["name"].split()[0] in shown for it in late["not_restored"])

    with running_cluster(tmp_path / "new", nodes=1) as cluster, session(cluster.nodes[0]) as db:
        assert db.execute("SELECT * FROM orders").fetchall() == [(0,)]
        assert db.execute("SELECT gid FROM pg_prepared_xacts").fetchall() == []
        back_up(cluster.nodes[0], tmp_path / "next")
    [following] = run("restore", tmp_path / "next", "--data", tmp_path / "last")
    assert [it["kind"] for it in following["not_restored"]] == ["replication slot"]
