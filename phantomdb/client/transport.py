"""Sends HTTP requests. Only this module imports `http.client`.

It knows no routes and no logins, and repeats nothing: the caller knows whether that is safe.
"""

import http.client
import json
import ssl
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass
from ipaddress import ip_address

from phantomdb.base.errors import PhantomError
from phantomdb.base.world import Address

Connection = http.client.HTTPConnection
#: A text, or an object that is sent as JSON.
Body = str | Mapping[str, object] | None

#: The most that is read of a response by default. `/cluster` needs a tenth for a thousand groups.
ANSWER_BYTES_MAX = 4 << 20
ADDRESS_HINT = "--address is a node's admin address (--listen-admin)."


class Unreachable(PhantomError, sqlstate="08001"):
    """The address does not respond."""


class NotANode(Unreachable):
    """The address responds, but not as a node's admin API."""


class NoResponse(Unreachable):
    """Connecting has failed, or a request got no complete response."""

    def __init__(self, message: str, cause: Exception, *, hint: str = "") -> None:
        super().__init__(message, hint=hint)
        #: An `OSError`, or any other error if the response was not valid HTTP.
        self.cause = cause


@dataclass(frozen=True, slots=True)
class Response:
    """A response of any status. The names of its headers are in lower case."""

    status: int
    headers: Mapping[str, str]
    body: bytes
    #: Whether the connection can take another request.
    is_reusable: bool

    @property
    def text(self) -> str:
        """The body as UTF-8, with invalid bytes replaced."""
        return self.body.decode(errors="replace")


def connect(address: Address, timeout_s: float, tls: ssl.SSLContext | None = None) -> Connection:
    """Open a connection, which the caller must close. Raises `NoResponse`."""
    connection = (
        http.client.HTTPSConnection(address.host, address.port, timeout=timeout_s, context=tls)
        if tls is not None
        else http.client.HTTPConnection(address.host, address.port, timeout=timeout_s)
    )
    try:
        connection.connect()
    except OSError as error:
        connection.close()
        message = f"no connection to {address}: {error.strerror or error}"
        raise NoResponse(message, error, hint=ADDRESS_HINT) from error
    return connection


def is_loopback(connection: Connection) -> bool:
    """Whether a connection stays on this machine. Raises `NoResponse` if it has been reset."""
    try:
        return ip_address(connection.sock.getpeername()[0]).is_loopback
    except OSError as error:
        address = Address(connection.host, connection.port)
        raise NoResponse(f"{address} has closed the connection: {error}", error) from error


def send(
    connection: Connection,
    method: str,
    path: str,
    body: Body = None,
    *,
    headers: Mapping[str, str] | None = None,
    bytes_max: int = ANSWER_BYTES_MAX,
    needs_length: bool = False,
) -> Response:
    """Send a request and read the response. Raises `NoResponse`; then close the connection.

    A body is cut off after `bytes_max`. With `needs_length`, a response that does not announce a
    length within that limit raises `NotANode` instead, and its body is not read.
    """
    address = Address(connection.host, connection.port)
    text = body if body is None or isinstance(body, str) else json.dumps(body)
    try:
        connection.request(method, path, None if text is None else text.encode(), headers or {})
        with connection.getresponse() as response:
            fits = response.length is not None and response.length <= bytes_max
            if needs_length and not fits:
                raise NotANode(f"{address} sent an invalid Content-Length")
            received = response.read(None if fits else bytes_max)
    except (OSError, http.client.HTTPException) as error:
        why = error if isinstance(error, OSError) else "the response is not valid HTTP"
        raise NoResponse(f"{address} has not answered {method} {path}: {why}", error) from error
    named = {name.lower(): value for name, value in response.getheaders()}
    return Response(response.status, named, received, fits and not response.will_close)


def fetch(
    address: Address,
    method: str,
    path: str,
    body: Body = None,
    *,
    timeout_s: float,
    headers: Mapping[str, str] | None = None,
) -> Response:
    """Send one request on a new connection without TLS. Raises `NoResponse`."""
    with closing(connect(address, timeout_s)) as connection:
        return send(connection, method, path, body, headers=headers)
