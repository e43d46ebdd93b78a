"""NOTIFY while nodes die: a notification implies a committed row, and a live sender loses none."""

from contextlib import closing
from pathlib import Path

import psycopg
import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session
from kit.transactions.ledger import TRANSIENT

JOBS = 60
SEND = "INSERT INTO jobs VALUES ($1) RETURNING pg_notify('jobs', id::text)"


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_notifications_follow_commits_through_a_failover(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        one, other = (node for node in cluster.nodes if node is not leader)
        with session(one) as sender, session(other) as listener:
            sender.execute("CREATE TABLE jobs (id int PRIMARY KEY)")
            listener.execute("LISTEN jobs")
            acknowledged = []
            for job in range(JOBS):
                if job == JOBS // 2:
                    leader.kill()
                try:
                    sender.execute(SEND, (job,))
                    acknowledged.append(job)
                except psycopg.Error as error:
                    assert error.sqlstate in TRANSIENT  # noqa: PT017 - most do not fail
            assert acknowledged[-1] == JOBS - 1
            told = listener.notifies(timeout=60, stop_after=len(acknowledged))
            assert [int(it.payload) for it in told] == acknowledged
            stored = {job for (job,) in listener.execute("SELECT id FROM jobs")}
            assert stored >= set(acknowledged)

            leader.start()
            leader.wait_ready()
            with session(leader) as returned:
                returned.execute("LISTEN jobs")
                sender.execute("NOTIFY jobs, 'again'")
                # Notifications that waited for the link may arrive after the LISTEN.
                late = []
                with closing(returned.notifies(timeout=60)) as received:
                    while (payload := next(received).payload) != "again":
                        late.append(int(payload))
                assert late == acknowledged[len(acknowledged) - len(late) :]
