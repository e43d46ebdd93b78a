"""What a node counts of its connections, its turns, its reads and its transactions."""

import socket
import struct
from pathlib import Path

from kit.clients.frontend import TERMINATE, Frontend
from kit.cluster.gauges import metric
from kit.cluster.nodes import running_cluster, wait_until

from phantomdb.tools.processes import NodeProcess


def ended(node: NodeProcess, why: str) -> int:
    """Return how many connections have ended for a reason."""
    return metric(node, f'phantomdb_connections_ended_total{{why="{why}"}}')


def until_ended(node: NodeProcess, why: str, count: int) -> None:
    """Wait until so many have; the numbers are those of the last turn."""
    while ended(node, why) < count:
        node.watch(0.01)


def test_connections_are_counted_by_why_they_ended(node: NodeProcess) -> None:
    before = {why: ended(node, why) for why in ("client_left", "session_ended", "malformed")}
    Frontend.connect(node.pg.port).socket.close()
    with Frontend.connect(node.pg.port) as frontend:
        frontend.send(TERMINATE)
        frontend.rest()
    with socket.create_connection((node.peer.host, node.peer.port), timeout=45) as peer:
        peer.sendall(struct.pack("!I", 1 << 31))
        assert peer.recv(1) == b""
    for why, count in before.items():
        until_ended(node, why, count + 1)


def test_reads_by_a_lease_and_turns_are_counted(quiet_node: NodeProcess) -> None:
    with Frontend.connect(quiet_node.pg.port) as frontend:
        frontend.query("CREATE TABLE IF NOT EXISTS counted (k int4 PRIMARY KEY)")
        names = ("phantomdb_barriers_by_lease_total", "phantomdb_turns_total")
        before = [metric(quiet_node, name) for name in names]
        for k in range(20):
            assert not frontend.query(f"SELECT k FROM counted WHERE k = {k}").errors
        assert metric(quiet_node, "phantomdb_connections") >= 1
        while metric(quiet_node, names[0]) < before[0] + 20:
            quiet_node.watch(0.01)
        assert metric(quiet_node, names[1]) > before[1]
        frontend.query("DROP TABLE counted")


def test_transactions_errors_and_durations_are_counted(tmp_path: Path) -> None:
    def counts() -> list[int]:
        names = [f'transactions_total{{outcome="{it}"}}' for it in ("commit", "rollback")]
        names += [f'errors_total{{sqlstate="{it}"}}' for it in ("25006", "40P01")]
        return [metric(node, f"phantomdb_{name}") for name in names]

    def longer_than_a_quarter_second() -> int:
        within = metric(node, 'phantomdb_statement_seconds_bucket{le="0.256"}')
        return metric(node, "phantomdb_statement_seconds_count") - within

    with running_cluster(tmp_path, nodes=1) as cluster:
        [node] = cluster.nodes
        with Frontend.connect(node.pg.port) as frontend:
            for text in ("SELECT pg_sleep(0.3)", "BEGIN READ ONLY", "CREATE TABLE never ()", "END"):
                frontend.query(text)
            frontend.query("BEGIN; SELECT 1; SELECT 2; COMMIT")
            frontend.query("BEGIN")  # It is left open.
        wait_until(node, "all is counted", lambda: counts() == [2, 2, 1, 0])
        assert longer_than_a_quarter_second() >= 1
        assert metric(node, "phantomdb_log_sync_seconds_count") > 0
        assert metric(node, 'phantomdb_group_leader{group="1"}') == 1
