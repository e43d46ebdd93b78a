"""Damages nodes during an upgrade: `python tests/upgrade/roll_repair.py PYTHON`; see README.md.

While a member runs the earlier release, a damaged node must answer from whole copies, and give up
neither a replica nor its id. The repair follows the last upgrade.
"""

import sys
from pathlib import Path
from tempfile import TemporaryDirectory

sys.path.append(str(Path(__file__).parent.parent))

import pytest
from kit import damage
from kit.cluster import session, wait_until
from kit.damage import flip, restart, rows, verify
from kit.spread import distribute
from upgrade.roll import START

from phantomdb.tools.processes import NodeFailed

JOINED = "SELECT substr(v, 1, 10) FROM cold JOIN spread USING (k)"


def check_waits(nodes, path):
    for node in nodes:
        assert rows(node, JOINED) == [(damage.NEEDLE,)]
        assert rows(node, damage.SUM) == damage.RIGHT
    damage.wait_problem(nodes[0], "not repaired: some members run an older release")
    assert verify(nodes[0])[0] == 1
    assert path.exists()
    assert "begins" not in str(damage.events(nodes[0], "repair"))


def check_keeps_its_id(node):
    wait_until(node, "it knows its peers", lambda: damage.record_of(node).peers)
    flip(node.directory / "CURRENT", 20)
    with pytest.raises(NodeFailed, match="exit code 6"):
        restart(node)
    node.stop()
    assert "older release" in node.log.read_text().splitlines()[-1]
    assert not (node.directory / "damaged").exists()
    flip(node.directory / "CURRENT", 20)
    node.start()
    node.wait_ready()


def main(python, top):
    interpreter = top / "interpreter"
    interpreter.write_text(python)
    with damage.running(top, command=("sh", "-c", START, str(interpreter))) as cluster:
        damaged, *others = nodes = cluster.nodes
        damage.fill(nodes)
        with session(damaged) as db:
            db.execute("CREATE TABLE spread (k int PRIMARY KEY); INSERT INTO spread VALUES (700)")
            distribute(db, "spread", "k", shards=3)
        interpreter.write_text(sys.executable)
        restart(damaged)
        check_keeps_its_id(damaged)

        path, offset = damage.needle_of(damaged)
        flip(path, offset)
        for node in others:
            check_waits(nodes, path)
            restart(node)
        damage.wait_metric(damaged, "repairs_total", 1)
        damage.wait_healthy(nodes)
        assert verify(damaged) == damage.CLEAN
    print("the repair has waited for the last upgrade")  # noqa: T201


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        main(sys.argv[1], Path(folder))
