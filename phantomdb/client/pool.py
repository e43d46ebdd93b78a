"""psycopg's pool, extended by what a failover needs: leaving a bad node, and hard deadlines.

New connections try the nodes in order, and a node that has failed moves to the end of the list.

A frozen node keeps its sockets open and never answers, so no server-side timeout can help. A
watchdog thread shuts down the socket of a borrowed connection when its deadline passes, or when its
node no longer accepts connections. The blocked call then fails as it does for any lost connection.
"""

import atexit
import socket
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import NoReturn

import psycopg
from psycopg.rows import TupleRow
from psycopg_pool import ConnectionPool

from phantomdb.client import dsn
from phantomdb.client.dsn import Host

#: Period of the watchdog, and so the precision of deadlines, in seconds.
WATCH_S = 0.05
#: A node is probed when one of its connections has been borrowed for this many seconds.
PROBE_AFTER_S = 2.0
#: Connections of a failed node fail together; the pool is drained once in this many seconds.
DRAIN_S = 1.0
#: Bounds the exponential backoff of psycopg's pool, so that an outage is not followed by a pause.
RECONNECT_S = 1.0


class Connection(psycopg.Connection[TupleRow]):
    """A pooled connection. The library begins and ends its transactions."""

    def commit(self) -> NoReturn:
        """Refuse: a function that has committed half of its work cannot be retried."""
        raise psycopg.ProgrammingError("do not call commit(): return from the function to commit")

    def rollback(self) -> NoReturn:
        """Refuse: the function's next statement would run outside the transaction."""
        raise psycopg.ProgrammingError("do not call rollback(): raise an exception to roll back")


@dataclass(frozen=True, slots=True, eq=False)
class _Loan:
    """A borrowed connection, as the watchdog sees it."""

    #: A duplicate of the connection's socket: libpq may close its own descriptor at any time.
    duplicate: socket.socket
    host: Host | None
    since: float
    deadline: float

    def sever(self) -> None:
        with suppress(OSError):
            self.duplicate.shutdown(socket.SHUT_RDWR)


class Pool:
    """Connections in autocommit mode. Deadlines are values of `time.monotonic`."""

    def __init__(self, hosts: Sequence[Host], parameters: Mapping[str, str], size: int) -> None:
        self._hosts = list(hosts)
        self._parameters = dict(parameters)
        self._lock = threading.Lock()
        self._loans: set[_Loan] = set()
        self._probes: dict[Host, threading.Thread] = {}
        self._drained_at = 0.0
        self._closed = threading.Event()
        # The pool connects in the background and would report a wrong password as a timeout.
        with psycopg.connect(self._conninfo(hosts)) as first:
            reached = self._host_of(first)
        self._hosts.sort(key=lambda host: host != reached)
        self._pool = ConnectionPool(
            lambda: self._conninfo(self._hosts),
            connection_class=Connection,
            kwargs={"autocommit": True},
            min_size=1,
            max_size=size,
            open=True,
            reconnect_timeout=RECONNECT_S,
            reconnect_failed=ConnectionPool.check,  # Starts a new round of attempts.
        )
        threading.Thread(target=self._watch, name="phantomdb-watchdog", daemon=True).start()
        atexit.register(self.close)

    def sibling(self, size: int) -> "Pool":
        """Open a separate pool to the same nodes."""
        return Pool(self._hosts, self._parameters, size)

    def close(self) -> None:
        """Close idle connections now, and borrowed ones when they are returned."""
        atexit.unregister(self.close)
        self._closed.set()
        self._pool.close()

    @contextmanager
    def borrow(self, deadline: float) -> Iterator[Connection]:
        """Lend a connection until `deadline`; raises `PoolTimeout` if none is free by then.

        A transaction that is left open is rolled back.
        """
        wait_s = min(deadline - time.monotonic(), threading.TIMEOUT_MAX)
        connection = self._pool.getconn(wait_s)
        try:
            with socket.socket(fileno=socket.dup(connection.fileno())) as duplicate:
                loan = _Loan(duplicate, self._host_of(connection), time.monotonic(), deadline)
                with self._lock:
                    self._loans.add(loan)
                try:
                    yield connection
                finally:
                    _roll_back(connection)
                    with self._lock:
                        self._loans.remove(loan)
                    if connection.broken and time.monotonic() < deadline:
                        self.avoid(loan.host)
        finally:
            self._pool.putconn(connection)

    def avoid_node_of(self, connection: Connection) -> None:
        """Prefer other nodes to the one that an open connection goes to."""
        self.avoid(self._host_of(connection))

    def avoid(self, failed: Host | None) -> None:
        """Move a node to the end of the list, and replace the pool's connections."""
        with self._lock:
            self._hosts = sorted(self._hosts, key=lambda host: host == failed)
            if time.monotonic() < self._drained_at + DRAIN_S:
                return
            self._drained_at = time.monotonic()
        self._pool.drain()

    def _conninfo(self, hosts: Sequence[Host]) -> str:
        return psycopg.conninfo.make_conninfo("", **self._parameters, **dsn.to_parameters(hosts))

    def _host_of(self, connection: psycopg.Connection[TupleRow]) -> Host | None:
        name, port = connection.pgconn.host.decode(), connection.pgconn.port.decode()
        for host in self._hosts:
            if name == (host.host or host.hostaddr) and host.port in ("", port):
                return host
        return None

    def _watch(self) -> None:
        while not self._closed.wait(WATCH_S):
            now = time.monotonic()
            with self._lock:
                for loan in self._loans:
                    if now >= loan.deadline:
                        loan.sever()
                slow = {loan.host for loan in self._loans if now >= loan.since + PROBE_AFTER_S}
            # With a single node there is nowhere else to go.
            for host in self._hosts if len(self._hosts) > 1 else ():
                probe = self._probes.get(host)
                if host in slow and (probe is None or not probe.is_alive()):
                    probe = threading.Thread(target=self._probe, args=(host,), daemon=True)
                    self._probes[host] = probe
                    probe.start()

    def _probe(self, host: Host) -> None:
        """Tell a slow statement from a frozen node, which does not answer a new connection."""
        try:
            psycopg.connect(self._conninfo([host])).close()
        except psycopg.errors.ConnectionTimeout:
            self.avoid(host)
            with self._lock:
                for loan in self._loans:
                    if loan.host == host:
                        loan.sever()
        except psycopg.Error:
            pass  # A refusal is an answer, and connections to a dead node fail by themselves.
        self._closed.wait(PROBE_AFTER_S)


def _roll_back(connection: Connection) -> None:
    status = psycopg.pq.TransactionStatus
    if connection.pgconn.transaction_status in (status.INTRANS, status.INERROR):
        with suppress(psycopg.Error):
            connection.execute("ROLLBACK", prepare=False)
    if connection.pgconn.transaction_status not in (status.IDLE, status.UNKNOWN):
        connection.close()
