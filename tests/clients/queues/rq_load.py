"""Adds COUNT jobs to an RQ queue, and runs them in a worker that does not fork."""

import os
import sys

from redis import Redis
from rq import Queue, SimpleWorker


class Worker(SimpleWorker):
    def unsubscribe(self):
        """Do not wait up to a minute for the thread that listens for commands."""


port, count = map(int, sys.argv[1:])
queue = Queue(connection=Redis("127.0.0.1", port))
jobs = [queue.enqueue("operator.neg", number) for number in range(count)]
Worker([queue], connection=queue.connection).work(burst=True, logging_level="WARNING")
assert jobs[-1].return_value() == 1 - count
os._exit(0)
