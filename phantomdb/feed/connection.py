"""Requests to a cluster's admin API that survive the loss of a node.

Every request is idempotent, so it is repeated on the other members until one answers. Connections
are reused open and shared among threads.
"""

import threading
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from http import HTTPStatus

from tenacity import Retrying, retry_if_exception, stop_after_delay, wait_fixed

from phantomdb.base.errors import NotSupported, PhantomError
from phantomdb.base.retries import TRANSIENT_ADMIN
from phantomdb.base.world import Address
from phantomdb.client import transport, view
from phantomdb.client.admin import Admin
from phantomdb.client.transport import (
    ADDRESS_HINT,
    Connection,
    NoResponse,
    NotANode,
    Response,
    Unreachable,
)

_NO_ROUTE = (HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED)
_RETRY_S = 0.2
#: The interval between reads of the members' addresses.
_DISCOVER_S = 10.0
#: The largest response: the text of several pages with rows of the largest size.
_BODY_BYTES_MAX = 1 << 30


class Gap(PhantomError, sqlstate="72000"):
    """The cluster no longer has all changes since a timestamp."""


class ClusterConnection:
    """The admin API of one cluster, through whichever member answers."""

    def __init__(self, admin: Admin, patience_s: float, *, discover: bool) -> None:
        #: The member that answered last.
        self.admin = admin
        #: The cluster's id, once a member has answered.
        self.cluster = ""
        self._patience_s = patience_s
        self._first = admin.address
        self._addresses = [admin.address]
        self._discover_at = 0.0 if discover else float("inf")
        self._idle: list[tuple[Address, Connection]] = []
        self._lock = threading.Lock()

    def close(self) -> None:
        """Close the idle connections."""
        with self._lock:
            idle, self._idle = self._idle, []
        for _, connection in idle:
            connection.close()

    def ask[T](
        self, into: type[T], method: str, path: str, body: Mapping[str, object] | None = None
    ) -> T:
        """Like `request`, but return the decoded body."""
        return self.admin.decode(path, self.request(method, path, body).body, into)

    def request(self, method: str, path: str, body: Mapping[str, object] | None = None) -> Response:
        """Return the response. Raises the node's error, a transient one after the time limit.

        An address that has never answered is not waited for.
        """
        retrying = Retrying(
            retry=retry_if_exception(self._is_worth_retrying),
            stop=stop_after_delay(self._patience_s),
            wait=wait_fixed(_RETRY_S),
            reraise=True,
        )
        return retrying(self._attempt, method, path, body)

    def _attempt(self, method: str, path: str, body: Mapping[str, object] | None) -> Response:
        admin = self.admin
        try:
            reply = self._exchange(admin, method, path, body)
        except PhantomError as error:
            if error.sqlstate in TRANSIENT_ADMIN:
                self._move_to_next_member(admin)
            raise
        self._discover(admin)
        return reply

    def _is_worth_retrying(self, error: BaseException) -> bool:
        if isinstance(error, Unreachable) and not self.cluster:
            return False
        return isinstance(error, PhantomError) and error.sqlstate in TRANSIENT_ADMIN

    def _move_to_next_member(self, failed: Admin) -> None:
        """Go on to the next member, unless another thread has done so."""
        with self._lock:
            if self.admin is failed:
                known = self._addresses
                at = known.index(failed.address) if failed.address in known else -1
                self.admin = replace(failed, address=known[(at + 1) % len(known)])
        self.close()

    def _discover(self, admin: Admin) -> None:
        if time.monotonic() < self._discover_at:
            return
        self._discover_at = time.monotonic() + _DISCOVER_S
        addresses = [self._first]
        with suppress(PhantomError):
            for member in view.read(admin.ask("GET", "/cluster").encode(), admin.address).members:
                with suppress(ValueError):
                    addresses.append(member.admin)
            self._addresses = list(dict.fromkeys(addresses))

    def _take_idle(self, address: Address) -> Connection | None:
        with self._lock:
            for at, (idle_address, connection) in enumerate(self._idle):
                if idle_address == address:
                    del self._idle[at]
                    return connection
        return None

    def _exchange(
        self, admin: Admin, method: str, path: str, body: Mapping[str, object] | None
    ) -> Response:
        reused = self._take_idle(admin.address)
        connection = reused or admin.connect()
        try:
            own = {"phantom-cluster": self.cluster} if self.cluster else {}
            reply = transport.send(
                connection,
                method,
                path,
                body,
                headers=admin.login(connection) | own,
                bytes_max=_BODY_BYTES_MAX,
                needs_length=True,
            )
        except NoResponse as error:
            connection.close()
            if reused and isinstance(error.cause, ConnectionError):
                return self._exchange(admin, method, path, body)  # It was closed while idle.
            raise Unreachable(error.message, hint="" if self.cluster else ADDRESS_HINT) from error
        except BaseException:
            connection.close()
            raise
        if reply.is_reusable:
            with self._lock:
                self._idle.append((admin.address, connection))
        self.cluster = self.cluster or reply.headers.get("phantom-cluster", "")
        if reply.status in _NO_ROUTE and "phantom-cluster" not in reply.headers:
            hint = "Backups and feeds need a node's admin address."
            raise NotSupported(f"{admin.address} has no route {path}", hint=hint)
        if reply.status >= HTTPStatus.MULTIPLE_CHOICES:
            raise admin.refusal(path, reply.status, reply.text)
        if "phantom-cluster" not in reply.headers:
            raise NotANode(f"{admin.address} does not answer {path} as a node does")
        return reply
