"""A sharded bank is backed up under load and through a failover, and restored to drawn times."""

import itertools
import os
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

from kit.backup.backups import Printing, back_up, restored, run
from kit.backup.logged_bank import WORK, check_bank, create_bank, work
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session, wait_until

from phantomdb.client.admin import Admin
from phantomdb.feed import Source

PHASE_S = 4


def back_up_under_load(cluster, folder):
    """Take two full backups and follow, while the follower and then a leader are killed."""
    first = cluster.nodes[0]
    first.watch(PHASE_S / 2)
    back_up(first, folder)
    with Printing("backup", "follow", folder, "--address", first.admin, "--every", 1) as follower:
        wait_until(first, "changes are added", lambda: len(follower.lines) > PHASE_S)
    victim = leader_of(cluster, ROWS_GROUP)
    other = next(node for node in cluster.nodes if node is not victim)
    with Printing("backup", "follow", folder, "--address", victim.admin, "--every", 1) as follower:
        wait_until(other, "the follower resumes", lambda: follower.reached("ts"))
        victim.kill()
        back_up(other, folder)
        victim.start()
        victim.wait_ready()
        other.watch(PHASE_S)
        with Source(Admin(other.admin)) as source:
            now = source.now()
        wait_until(other, "the follower catches up", lambda: follower.reached("ts") >= now)


def test_a_bank_under_load_is_restored_to_drawn_times(tmp_path):
    folder, log, numbers, stop = tmp_path / "backups", {}, itertools.count(1), threading.Event()
    with running_cluster(tmp_path / "bank") as cluster, ThreadPoolExecutor(len(WORK)) as pool:
        with session(cluster.nodes[0]) as db:
            create_bank(db)
        workers = [pool.submit(work, cluster, *it, numbers, stop, log) for it in WORK]
        try:
            back_up_under_load(cluster, folder)
        finally:
            stop.set()
        for worker in workers:
            worker.result()
    chain, later = run("backup", "list", folder)
    assert chain["to"] == later["to"]
    start, end = (datetime.fromisoformat(chain[it]) for it in ("from", "to"))
    inside = [(act, at) for act, _, at in log.values() if at and start < at < end]
    assert {act for act, _ in inside} == {act for act, _ in WORK}
    draw = random.Random(os.environ.get("PHANTOM_SEED", "1"))
    # Half of the times are those of acknowledgements, which leave no slack.
    times = [start + (end - start) * draw.random() for _ in range(5)]
    times += [draw.choice([at for it, at in inside if it is act]) for act, _ in (*WORK, WORK[2])]
    for number, at in enumerate(times):
        with (
            restored(folder, tmp_path / str(number), at.isoformat()) as copy,
            session(copy.nodes[0]) as db,
        ):
            check_bank(db, log, at)
