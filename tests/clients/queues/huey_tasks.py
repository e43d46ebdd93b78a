"""huey: large tasks with priorities and delays, run by `huey_consumer`.

The priority queue and the schedule store whole tasks as members of sorted sets.
"""

import subprocess
import sys
from pathlib import Path

from huey import PriorityRedisHuey
from rounds import PAYLOAD, PORT, WAIT_S, rounds

huey = PriorityRedisHuey("tasks", host="127.0.0.1", port=PORT, socket_timeout=WAIT_S)


@huey.task()
def measure(number, payload):
    return number + len(payload)


def main():
    command = [Path(sys.executable).with_name("huey_consumer"), "huey_tasks.huey", "-w", "2", "-q"]
    subprocess.Popen(command, stdout=sys.stderr)
    for numbers in rounds():
        results = [
            measure(it, PAYLOAD, priority=it % 3)
            if it % 2
            else measure.schedule((it, PAYLOAD), delay=0.5)
            for it in numbers
        ]
        found = [result.get(blocking=True, timeout=WAIT_S) for result in results]
        assert found == [it + len(PAYLOAD) for it in numbers]
    assert (huey.pending_count(), huey.scheduled_count()) == (0, 0)
