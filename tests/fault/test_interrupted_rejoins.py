"""A directory that has failed to open becomes readable again."""

import pytest
from kit.cluster.damage import flip, log_segment, record_of, rows, running, wait_healthy
from kit.cluster.members import wait_said
from kit.cluster.nodes import session, wait_until
from kit.cluster.shims.troubled import build_library
from kit.transactions.steady import settled

from phantomdb.tools.processes import COMMAND, NodeFailed

pytestmark = pytest.mark.timeout(600)


def test_a_starting_node_tells_a_read_error_of_its_core_from_other_damage(tmp_path):
    link = tmp_path / "bad"
    library = build_library("bad_reads", tmp_path)
    command = "env", f"LD_PRELOAD={library}", f"PHANTOM_BAD_READS={link}", *COMMAND
    with running(tmp_path, nodes=1, command=command) as cluster:
        [node] = cluster.nodes
        for find in (log_segment, lambda it: it.directory / "CURRENT"):
            node.kill()
            link.symlink_to(path := find(node))
            node.start()
            wait_said(node, f"{path.name} is damaged at byte 0: input/output error; trying again")
            link.unlink()
            node.wait_ready()


def test_a_node_that_opens_under_its_former_id_finishes_an_admitted_rejoin(tmp_path):
    with running(tmp_path) as cluster:
        node = cluster.nodes[2]
        with session(node) as db:
            settled(lambda: db.execute("CREATE TABLE IF NOT EXISTS t AS SELECT 1"))
        wait_until(node, "it can rejoin", lambda: record_of(node).node)
        node.kill()

        # This file ends the process after its admission, and before it has stored the answer.
        (node.directory / "damaged").touch()
        flip(node.directory / "CURRENT", 20)
        node.start()
        with pytest.raises(NodeFailed):
            node.wait_ready(120)
        node.stop()
        assert "cannot set the damaged files aside" in node.log.read_text()

        (node.directory / "damaged").unlink()
        flip(node.directory / "CURRENT", 20)
        node.start()
        node.wait_ready(120)
        wait_said(node, "rejoined as node 4")
        wait_healthy(cluster.nodes)
        assert rows(node, "TABLE t") == [(1,)]
        assert len(record_of(node).repairs) == 1
