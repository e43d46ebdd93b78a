"""The base of the soak test's loads, and the threads that run them.

`kit.transactions.bank` has the transfers.

Each load takes numbered steps through drawn nodes, and checks every answer. A step that fails as a
fault allows is unknown: it may take effect at any later time, but at most once. `audit` compares
the whole state once the cluster is well.
"""

import random
import threading
from collections.abc import Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager

from kit.clients.applications import eventually

#: How long a load may go without an acknowledged step.
PATIENCE_S = 180


class Load:
    """One client and its acknowledged steps. Subclasses define `audit`, and `step` or `run`."""

    name: str
    #: The pause before each step.
    pause_s = 0.02

    def __init__(self) -> None:
        self.tried = 0
        self.acknowledged: set[int] = set()

    def step(self, number: int, writer, reader) -> None:
        """Write through one node, and check the result through another."""
        raise NotImplementedError

    def is_fault(self, error: Exception) -> bool:
        """Return whether a fault may end a step with this error."""
        raise NotImplementedError

    def audit(self, nodes: Sequence) -> None:
        """Compare the stored state with the acknowledged steps."""
        raise NotImplementedError

    def run(self, nodes: Sequence, draw: random.Random, stop: threading.Event) -> None:
        while not stop.wait(self.pause_s):
            self.tried += 1
            try:
                self.step(self.tried, *draw.sample(nodes, 2))
            except Exception as error:
                if not self.is_fault(error):
                    raise


@contextmanager
def running_loads(loads: Collection[Load], nodes: Sequence, draw: random.Random) -> Iterator[None]:
    """Run each load on a thread. Before and after the block, each must have a step acknowledged."""
    stop, threads = threading.Event(), ThreadPoolExecutor(len(loads))
    runs = [threads.submit(it.run, nodes, random.Random(draw.random()), stop) for it in loads]

    def wait_for_each() -> None:
        for load, run in zip(loads, runs, strict=True):
            count = len(load.acknowledged)
            eventually(
                lambda it=load, n=count, run=run: run.done() or len(it.acknowledged) > n, PATIENCE_S
            )
            if run.done():
                run.result()

    try:
        wait_for_each()
        yield
        wait_for_each()
    except BaseException as error:
        for load, run in zip(loads, runs, strict=True):
            if run.done() and run.exception() is not error:
                error.add_note(f"the load of {load.name} had failed: {run.exception()!r}")
        raise
    finally:
        stop.set()
        threads.shutdown(wait=False)
        # Also after a failure: a client that outlived the nodes' network would dial other hosts.
        wait(runs, PATIENCE_S)
    for run in runs:
        run.result(0)
