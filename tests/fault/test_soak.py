"""The loads of `kit.soak` together, under drawn kills, pauses, cuts, joins and damage.

Each round runs all loads across one fault, and then audits all data. `PHANTOM_SOAK_S` is the least
length, and `PHANTOM_SEED` draws the faults. `ci/soak MINUTES` sets both.
"""

import os
import random
import time
from collections.abc import Iterator

import pytest
from kit.clients.applications import SagaWorker, eventually
from kit.cluster.damage import rows, verify
from kit.soak import orders
from kit.soak.faults import MEMORY_BYTES, faulty_cluster
from kit.soak.growth import SAMPLES_MIN, Growth
from kit.soak.loads import PATIENCE_S, running_loads
from kit.soak.mix import create_loads
from kit.transactions.bank import Books, Tellers, audit, open_bank

SECONDS = float(os.environ.get("PHANTOM_SOAK_S", "60"))
SEED = int(os.environ.get("PHANTOM_SEED", "1"))
FAULTS = ("kill", "pause", "cut", "cut_one_link", "join", "damage", "kill_worker")


def drawn_faults(draw: random.Random) -> Iterator[str]:
    """Yield all faults in a drawn order, again and again."""
    while True:
        yield from draw.sample(FAULTS, len(FAULTS))


def run_round(cluster, worker, fault, books, loads, draw) -> None:
    nodes = cluster.nodes
    with Tellers(cluster, books, pause_s=0.1), running_loads(loads.values(), nodes, draw):
        books.wait_for(3, through=nodes)
        assert verify(nodes[0]) == (0, [])
        if draw.random() < 0.5:
            eventually(lambda: loads["changes"].is_changing, PATIENCE_S)
        if fault == "kill_worker":
            worker.kill()
            worker.start()
            worker.wait_ready()
        else:
            with getattr(cluster, fault)(draw) as victims:
                time.sleep(draw.uniform(0.5, 6))
                if others := [it for it in nodes if it in cluster.nodes and it not in victims]:
                    books.wait_for(3, through=others)
        books.wait_for(3, through=[it for it in nodes if it in cluster.nodes])
    cluster.settle()
    audit(cluster.nodes, books)
    for load in loads.values():
        load.audit(cluster.nodes)


@pytest.mark.timeout(SECONDS + 1_200)
def test_no_answer_is_wrong_and_nothing_leaks(tmp_path, record_property):
    draw, books, growth = random.Random(SEED), Books(), Growth()
    print(f"\nSeed {SEED}; the nodes' logs are in {tmp_path}")  # noqa: T201
    with faulty_cluster(tmp_path) as cluster:
        first = cluster.nodes[0]
        open_bank(cluster)
        loads = create_loads(first, [it.host for it in cluster.places], 4 * MEMORY_BYTES)
        dsn = ",".join(f"{place.host}:{first.pg.port}" for place in cluster.places)
        options = ("--lease", "3", "--concurrency", "4")
        with SagaWorker(orders.__file__, dsn, tmp_path / "worker.log", *options) as worker:
            worker.wait_ready()
            began = time.monotonic()
            for rounds, fault in enumerate(drawn_faults(draw), start=1):
                run_round(cluster, worker, fault, books, loads, draw)
                (memory_mib, descriptors), *_ = map(growth.take, cluster.nodes)
                done = {"transfers": books} | loads
                counts = ", ".join(f"{len(it.acknowledged)} {name}" for name, it in done.items())
                elapsed_s = time.monotonic() - began
                used = f"{first.name} has {memory_mib:.0f} MiB, {descriptors} descriptors"
                print(f"{elapsed_s:5.0f} s  {fault:12}  {counts}; {used}")  # noqa: T201
                if elapsed_s > SECONDS and rounds >= max(len(FAULTS), SAMPLES_MIN):
                    break
        assert verify(first) == (0, [])
        assert rows(first, "SELECT FROM pg_stats WHERE tablename = 'archive'"), "no ANALYZE has run"
        assert not growth.leaks()
    for log in tmp_path.glob("n*.log"):
        assert "Traceback" not in log.read_text(), f"{log} has an exception"
    record_property("rounds", rounds)
    for name, it in done.items():
        record_property(name, len(it.acknowledged))
