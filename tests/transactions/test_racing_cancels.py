"""A cancel request that races with the reply of a commit never hides that commit."""

import time

import pytest
from kit.clients.frontend import Frontend, query
from kit.cluster.nodes import COMMAND, running_cluster, session

ROUNDS = 600


@pytest.mark.slow
@pytest.mark.parametrize("threads", ["0", "2"])
def test_a_write_that_is_reported_as_cancelled_has_no_effect(tmp_path, threads):
    with running_cluster(tmp_path, command=(*COMMAND, "--session-threads", threads)) as cluster:
        for node in cluster.nodes[:2]:
            with session(node) as db, Frontend.connect(node.pg.port) as writer:
                db.execute("CREATE TABLE raced (id int PRIMARY KEY)")
                pid, acknowledged = int.from_bytes(writer.key[:4]), []
                for number in range(ROUNDS):
                    write = f"INSERT INTO raced VALUES ({number})"
                    writer.send(query(f"BEGIN; {write}; COMMIT" if number % 2 else write))
                    time.sleep(number % 50 / 20_000)
                    db.execute("SELECT pg_cancel_backend($1)", (pid,))
                    answer = writer.answer()
                    assert answer.sqlstate in ("", "57014")
                    if not answer.errors:
                        acknowledged.append((number,))
                    while writer.query("ROLLBACK").errors:
                        pass  # The cancel request may arrive only now.
                assert db.execute("SELECT id FROM raced ORDER BY id").fetchall() == acknowledged
                db.execute("DROP TABLE raced")
