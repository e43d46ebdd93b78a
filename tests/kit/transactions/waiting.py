"""Helpers for tests in which connections wait for each other."""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import psycopg
from kit.cluster.nodes import session

from phantomdb.tools.processes import NodeProcess

Connection = psycopg.Connection[tuple[object, ...]]
#: Rows, the tag of a statement without rows, or a SQLSTATE.
Result = list[tuple[object, ...]] | str
#: How long a statement may take to start waiting, in seconds.
WAIT_S = 30.0


def result(db: Connection, text: str) -> Result:
    """Run a statement and return its result or its SQLSTATE."""
    try:
        cursor = db.execute(text.encode(), prepare=False)
    except psycopg.Error as error:
        if error.sqlstate is None:
            raise
        return error.sqlstate
    return cursor.fetchall() if cursor.description is not None else cursor.statusmessage or ""


@contextmanager
def connections(*nodes: NodeProcess) -> Iterator[list[Connection]]:
    """Open a connection to each node, all in a new schema that is dropped afterwards."""
    schema = f"s{time.time_ns():x}"
    with session(nodes[0]) as owner:
        owner.execute(f"CREATE SCHEMA {schema}".encode())
        with ExitStack() as stack:
            opened = [session(node) for node in nodes]
            for db in opened:
                stack.callback(db.close)
                db.execute(f"SET search_path = {schema}".encode())
            yield opened
        owner.execute(f"DROP SCHEMA {schema} CASCADE".encode())


def blocked(db: Connection, text: str, *, observer: Connection) -> Callable[[], Result]:
    """Start a statement that must wait for a lock; return a function that gives its result."""
    waits = f"SELECT cardinality(pg_blocking_pids({db.info.backend_pid})) > 0"
    thread = ThreadPoolExecutor(1)
    future: Future[Result] = thread.submit(result, db, text)
    thread.shutdown(wait=False)
    deadline = time.monotonic() + WAIT_S
    while result(observer, waits) != [(True,)]:
        assert not future.done(), f"{text} did not wait: {future.result()}"
        assert time.monotonic() < deadline, f"{text} neither waits nor ends"
        time.sleep(0.005)
    return lambda: future.result(WAIT_S)
