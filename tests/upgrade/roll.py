"""Upgrades a release's cluster under load: `python tests/upgrade/roll.py PYTHON`; see README.md.

PYTHON is the interpreter of release 50ec0068 or a later one. Its three nodes are restarted one
by one with the installed package, while transfers cross shards. Each mixed state must keep all
data, and must either take a backup that can be restored or refuse it clearly. The same holds for
newer SQL. In the end, that release's routines, policies, views and partitions must govern new
writes, both in the cluster and in a restored backup that the release itself has taken.
"""

import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

sys.path.append(str(Path(__file__).parent.parent))

from kit.backups import attempt, restored
from kit.bank import Books, Tellers, audit, open_bank
from kit.cluster import running_cluster, session, wait_caught_up
from upgrade import newer_sql, stored_logic, workload
from upgrade.record import psql
from upgrade.test_clusters import check_answers, check_rules

#: Starts a node with the interpreter that the file in $0 names.
START = 'exec "$(cat "$0")" -P -m phantomdb start "$@"'


def check_backup(node, folder, expected):
    """Return whether a backup was taken, after restoring it."""
    done = attempt("backup", "create", folder / "backups", "--address", node.admin)
    if done.returncode:
        assert "need a newer release" in done.stderr, done.stderr
        return False
    with restored(folder / "backups", folder / "restored") as copy:
        check_answers(copy.nodes[0], expected)
    return True


def check_newer_sql(node, *, is_upgraded):
    with session(node) as db:
        refused = newer_sql.refusals(db)
        allowed = () if is_upgraded else ("55000", "0A000")
        assert not (unclear := [it for it in refused.items() if it[1] not in allowed]), unclear
        db.execute(newer_sql.OLDER_HINTS)
    return len(refused)


def write_workload(node):
    """Create objects of all kinds, and return the release's own answers about them."""
    for schema in workload.SCHEMAS:
        psql(node, workload.OBJECTS.format(s=schema))
        psql(node, stored_logic.OBJECTS.format(s=schema))
        stored_logic.write_stream(node, schema)
    psql(node, workload.FILLER)
    return {it: psql(node, it).splitlines() for it in workload.ALL_QUERIES + stored_logic.QUERIES}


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
    with running_cluster(top, command=command, serves_resp=True) as cluster:
        nodes = cluster.nodes
        expected = write_workload(nodes[0])
        check_backup_of_release(python, nodes[0], top / "before", expected)
        open_bank(cluster)
        with session(nodes[0]) as db:
            newer_sql.set_up(db)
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
            refused = check_newer_sql(node, is_upgraded=node is nodes[-1])
            # The last node is the last to be upgraded, and must read a descriptor with hints.
            psql(nodes[-1], "ALTER TABLE tuned ADD v int; TABLE tuned; DROP TABLE tuned")
            is_taken = check_backup(node, top / f"after-{node.name}", expected)
            assert is_taken or node is not nodes[-1], "an upgraded cluster refuses a backup"
            backup = "restored" if is_taken else "refused"
            done = f"{len(books.acknowledged)} transfers, {refused} statements refused"
            print(f"{node.name}: {done}, backup {backup}")  # noqa: T201
        check_rules(nodes[0], "logged")
        for node, schema in zip(nodes, workload.SCHEMAS, strict=False):
            stored_logic.check(node, schema)


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        main(sys.argv[1], Path(folder))
