"""Damages nodes during an upgrade: `python tests/upgrade/roll_repair.py PYTHON`; see README.md.

A damaged node of either release must answer from whole copies, and be repaired by the others.
"""

import sys
from pathlib import Path
from tempfile import TemporaryDirectory

sys.path.append(str(Path(__file__).parent.parent))

from kit.cluster import damage
from kit.cluster.damage import flip, restart, rows, verify
from kit.cluster.nodes import session
from kit.sharding.spread import distribute
from upgrade.roll import START

JOINED = "SELECT substr(v, 1, 10) FROM cold JOIN spread USING (k)"


def check_repair(damaged, nodes):
    flip(*damage.needle_of(damaged))
    for node in nodes:
        assert rows(node, JOINED) == [(damage.NEEDLE,)]
        assert rows(node, damage.SUM) == damage.RIGHT
    verify(damaged)
    damage.wait_metric(damaged, "repairs_total", 1)
    damage.wait_healthy(nodes)
    assert verify(damaged) == damage.CLEAN


def main(python, top):
    interpreter = top / "interpreter"
    interpreter.write_text(python)
    with damage.running(top, command=("sh", "-c", START, str(interpreter))) as cluster:
        upgraded, older, _ = nodes = cluster.nodes
        damage.fill(nodes)
        with session(upgraded) as db:
            db.execute("CREATE TABLE spread (k int PRIMARY KEY); INSERT INTO spread VALUES (700)")
            distribute(db, "spread", "k", shards=3)
        interpreter.write_text(sys.executable)
        restart(upgraded)
        for damaged in (upgraded, older):
            check_repair(damaged, nodes)
            print(f"{damaged.name} is repaired")  # noqa: T201


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        main(sys.argv[1], Path(folder))
