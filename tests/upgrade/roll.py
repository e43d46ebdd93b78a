"""Upgrades a release's cluster under load: `python tests/upgrade/roll.py PYTHON`; see README.md.

PYTHON is the interpreter of the previous release. Its three nodes are restarted one by one with
the installed package, while transfers cross shards. Each mixed state must keep all data, change
schemas, see the sessions of both releases, and take a backup that can be restored. In the end, that
release's routines, policies, views and partitions must govern new writes, both in the cluster and
in a restored backup that the release itself has taken. Its slot and prepared transaction go on.
"""

import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

sys.path.append(str(Path(__file__).parent.parent))

import psycopg
import pytest
from kit.backup.backups import back_up, restored
from kit.cluster.nodes import running_cluster, session, wait_caught_up
from kit.transactions.bank import Books, Tellers, audit, open_bank
from upgrade import stored_logic, stored_services, workload
from upgrade.record import psql
from upgrade.test_clusters import check_answers, check_rules

#: Starts a node with the interpreter that the file in $0 names.
START = 'exec "$(cat "$0")" -P -m phantomdb start "$@"'


def check_backup(node, folder, expected):
    back_up(node, folder / "backups")
    with restored(folder / "backups", folder / "restored") as copy:
        check_answers(copy.nodes[0], expected)


def check_sessions(upgraded, other):
    """An upgraded node must see a session of any release in a database, and be able to end it."""
    with session(upgraded) as db:
        db.execute("CREATE DATABASE visited")
        db.execute("CREATE ROLE visitor LOGIN CONNECTION LIMIT 1")
        with psycopg.connect(f"postgresql://visitor@{other.pg}/visited") as visitor:
            with pytest.raises(psycopg.errors.ObjectInUse):
                db.execute("DROP DATABASE visited")
            db.execute("DROP DATABASE visited WITH (FORCE)")
            with pytest.raises(psycopg.OperationalError):
                visitor.execute("SELECT 1")
        psycopg.connect(f"postgresql://visitor@{upgraded.pg}/postgres").close()
        db.execute("DROP ROLE visitor")


def check_schema_change(writer, reader):
    """The reader must understand the descriptors that the writer stores."""
    psql(writer, "CREATE TABLE shared (k int PRIMARY KEY, v text UNIQUE) WITH (fillfactor = 50)")
    psql(writer, "INSERT INTO shared VALUES (1, 'a'); ALTER TABLE shared ADD n int DEFAULT 2")
    assert psql(reader, "TABLE shared; DROP TABLE shared") == "1|a|2\n"


def write_workload(node):
    """Create objects of all kinds, and return the release's own answers about them."""
    for schema in workload.SCHEMAS:
        psql(node, workload.OBJECTS.format(s=schema))
        psql(node, stored_logic.OBJECTS.format(s=schema))
        stored_logic.write_stream(node, schema)
    psql(node, workload.FILLER)
    psql(node, stored_services.OBJECTS)
    stored_services.write_listeners(node)
    queries = workload.ALL_QUERIES + stored_logic.QUERIES + stored_services.QUERIES
    return {it: psql(node, it).splitlines() for it in queries}


def check_backup_of_release(python, node, folder, expected):
    create = ["backup", "create", folder / "backups", "--address", str(node.admin)]
    subprocess.run([python, "-P", "-m", "phantomdb", *create], check=True, timeout=300)
    with restored(folder / "backups", folder / "restored", serves_resp=True) as copy:
        check_answers(copy.nodes[0], expected)
        for schema in workload.SCHEMAS:
            stored_logic.check(copy.nodes[0], schema)


def main(python, top):
    interpreter, books = top / "interpreter", Books()
    interpreter.write_text(python)
    command = ("sh", "-c", START, str(interpreter))
    with running_cluster(top, command=command, serves_resp=True, serves_search=True) as cluster:
        nodes = cluster.nodes
        expected = write_workload(nodes[0])
        check_backup_of_release(python, nodes[0], top / "before", expected)
        open_bank(cluster)
        interpreter.write_text(sys.executable)
        for node in nodes:
            with Tellers(cluster, books):
                books.wait_for(3, through=nodes)
                node.stop()
                node.start()
                node.wait_ready()
                books.wait_for(100, through=nodes)
            wait_caught_up(cluster, node)
            audit(nodes, books)
            for asked in nodes:
                check_answers(asked, expected)
            # The last node is the last to be upgraded.
            check_sessions(node, nodes[-1])
            check_schema_change(node, nodes[-1])
            check_schema_change(nodes[-1], node)
            check_backup(node, top / f"after-{node.name}", expected)
            print(f"{node.name}: {len(books.acknowledged)} transfers")  # noqa: T201
        stored_services.check(nodes[0])
        check_rules(nodes[0], "logged")
        for node, schema in zip(nodes, workload.SCHEMAS, strict=False):
            stored_logic.check(node, schema)


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        main(sys.argv[1], Path(folder))
