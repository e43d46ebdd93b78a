"""Workers that take jobs from a partitioned table lock only the jobs that they get."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from kit.sql.layouts import LAYOUTS, layout_of
from kit.transactions.waiting import result

SCHEMA = """
CREATE TABLE jobs (id int PRIMARY KEY, due int) PARTITION BY RANGE (id);
CREATE TABLE early PARTITION OF jobs FOR VALUES FROM (0) TO (7);
CREATE TABLE late PARTITION OF jobs DEFAULT;
INSERT INTO jobs SELECT g, g * 2 % 13 FROM generate_series(1, 12) g
"""
NEXT = "SELECT id FROM jobs ORDER BY due LIMIT 1 FOR UPDATE SKIP LOCKED"


@pytest.fixture(params=LAYOUTS)
def workers(request):
    layout = layout_of(request)
    with layout.sessions(2) as (a, b):
        a.execute(SCHEMA)
        layout.distribute(a, "jobs")
        yield a, b


def test_a_worker_leaves_the_first_job_of_another_partition_free(workers):
    a, b = workers
    with a.transaction(), b.transaction():
        assert result(a, NEXT) == [(7,)]
        assert result(b, NEXT) == [(1,)]
        free = "SELECT count(*) FROM (SELECT FROM jobs FOR UPDATE SKIP LOCKED) free"
        assert result(b, free) == [(11,)]


def test_each_job_is_taken_once(workers):
    def work(db):
        taken = []
        while job := db.execute(f"DELETE FROM jobs WHERE id = ({NEXT}) RETURNING id").fetchone():
            taken.extend(job)
        return taken

    with ThreadPoolExecutor(2) as threads:
        first, second = threads.map(work, workers)
    assert sorted(first + second) == list(range(1, 13))
