"""Upgrades a release's cluster under load: `python tests/upgrade/roll.py PYTHON`; see README.md.

PYTHON is the interpreter that has the earlier release installed. Its three nodes are restarted one
by one with the installed package, while transfers cross shards. Each mixed state must keep all
data, and must either take a backup that can be restored or refuse it clearly. The same holds for
newer SQL.
"""

import sys
from pathlib import Path
from tempfile import TemporaryDirectory

sys.path.append(str(Path(__file__).parent.parent))

from kit.backups import attempt, restored
from kit.bank import Books, Tellers, audit, open_bank
from kit.cluster import running_cluster, session, wait_caught_up
from upgrade import newer_sql, workload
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


def main(python, top):
    interpreter, books = top / "interpreter", Books()
    interpreter.write_text(python)
    with running_cluster(top, command=("sh", "-c", START, str(interpreter))) as cluster:
        nodes = cluster.nodes
        for schema in workload.SCHEMAS:
            psql(nodes[0], workload.OBJECTS.format(s=schema))
        psql(nodes[0], workload.FILLER)
        expected = {query: psql(nodes[0], query).splitlines() for query in workload.ALL_QUERIES}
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


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        main(sys.argv[1], Path(folder))
