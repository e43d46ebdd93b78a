"""A client of the admin API.

- A password or token is sent to another machine only over TLS.
- An action that was sent but not answered raises `UnknownOutcome`.
"""

import base64
import http.client
import json
import ssl
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass, field
from ipaddress import ip_address
from pathlib import Path

from phantomdb.base.errors import PhantomError, UnknownOutcome, UsageError, by_sqlstate
from phantomdb.base.world import Address
from phantomdb.client.view import ANSWER_BYTES_MAX, NotANode, Unreachable

#: Slightly longer than a node's own time limit for a request.
TIMEOUT_S = 35.0


class Absent(PhantomError):
    """The named object does not exist."""


@dataclass(frozen=True, slots=True)
class Admin:
    """An admin address and its credentials.

    `certs` is a directory with ca.crt, and optionally client.crt and client.key.
    """

    address: Address
    timeout_s: float = TIMEOUT_S
    user: str = ""
    password: str = field(default="", repr=False)
    token: str = field(default="", repr=False)
    certs: Path | None = None

    def ask(self, method: str, path: str, body: Mapping[str, object] | None = None) -> str:
        """Return the response body. Raises the node's error, or any error of `exchange`."""
        status, text = self.exchange(method, path, body)
        if status < http.client.MULTIPLE_CHOICES:
            return text
        raise self.refusal(path, status, text)

    def refusal(self, path: str, status: int, text: str) -> PhantomError:
        """Return the error that a response stands for."""
        try:
            told = json.loads(text)
            message, hint = str(told["error"]), str(told.get("hint", ""))
        except (ValueError, TypeError, KeyError):
            return NotANode(f"{self.address} answers {path} with HTTP status {status}")
        if status == http.client.NOT_FOUND:
            return Absent(message)
        return by_sqlstate(str(told.get("sqlstate", "55000")), message, hint=hint)

    def exchange(
        self, method: str, path: str, body: Mapping[str, object] | None = None
    ) -> tuple[int, str]:
        """Return status and body. Raises `UsageError`, `Unreachable`, `UnknownOutcome`."""
        with closing(self.connect()) as connection:
            try:
                sent = None if body is None else json.dumps(body)
                connection.request(method, path, sent, self.login(connection))
                response = connection.getresponse()
                return response.status, response.read(ANSWER_BYTES_MAX).decode(errors="replace")
            except (OSError, http.client.HTTPException) as error:
                why = error if isinstance(error, OSError) else "the response is not HTTP"
                message = f"{self.address} has not answered {method} {path}: {why}"
                if method in ("GET", "HEAD", "OPTIONS"):
                    raise Unreachable(message) from error
                hint = "`phantomdb audit` shows whether the action started."
                raise UnknownOutcome(message, hint=hint) from error

    def connect(self) -> http.client.HTTPConnection:
        """Open a connection. Raises `UsageError` or `Unreachable`."""
        host, port = self.address.host, self.address.port
        connection = http.client.HTTPConnection(host, port, timeout=self.timeout_s)
        if self.certs is not None:
            context = _context(self.certs)
            connection = http.client.HTTPSConnection(
                host, port, timeout=self.timeout_s, context=context
            )
        try:
            connection.connect()
        except OSError as error:
            connection.close()
            raise Unreachable(
                f"no connection to {self.address}: {error.strerror or error}",
                hint="--address is a node's admin address (--listen-admin).",
            ) from error
        return connection

    def login(self, connection: http.client.HTTPConnection) -> dict[str, str]:
        """Return the headers that log in on an open connection. Raises `UsageError`."""
        if not (self.token or self.user):
            return {}
        if self.certs is None and not ip_address(connection.sock.getpeername()[0]).is_loopback:
            raise UsageError(
                "refusing to send a password or token without TLS",
                hint="Pass --certs with the directory that has ca.crt.",
            )
        if self.token:
            if not (self.token.isascii() and self.token.isprintable()):
                raise UsageError("the token contains invalid characters")
            return {"Authorization": f"Bearer {self.token}"}
        both = base64.b64encode(f"{self.user}:{self.password}".encode()).decode()
        return {"Authorization": f"Basic {both}"}


def _context(certs: Path) -> ssl.SSLContext:
    try:
        context = ssl.create_default_context(cafile=certs / "ca.crt")
        if (certs / "client.crt").exists():
            context.load_cert_chain(certs / "client.crt", certs / "client.key")
    except OSError as error:
        hint = "--certs needs a directory with ca.crt, and optionally client.crt and client.key."
        raise UsageError(
            f"cannot load certificates from {certs}: {error.strerror or error}", hint=hint
        ) from error
    return context
