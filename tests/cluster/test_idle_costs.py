"""Bounds the wake-ups of an idle node's control plane."""

import re
import time
from pathlib import Path

import pytest

#: Four ticks a second, and the answers to a few commands. A slow machine has no more of them.
WAKE_UPS_PER_S_MAX = 10
#: Other work only adds to a count, so the least of so many seconds is that of the periodic tasks.
ROUNDS = 3


def wake_ups(node):
    """Return how often the node's Python thread has slept."""
    status = Path(f"/proc/{node.pid}/task/{node.pid}/status").read_text()
    return int(re.search(r"^voluntary_ctxt_switches:\s*(\d+)", status, re.MULTILINE)[1])


@pytest.mark.timed
def test_periodic_tasks_wake_together(quiet_node):
    rates = []
    for _ in range(ROUNDS):
        began, before = time.monotonic(), wake_ups(quiet_node)
        time.sleep(1)
        rates.append((wake_ups(quiet_node) - before) / (time.monotonic() - began))
    assert min(rates) <= WAKE_UPS_PER_S_MAX
