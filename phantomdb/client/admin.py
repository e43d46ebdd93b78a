"""A client of the admin API.

- A password or token is sent to another machine only over TLS.
- An action that was sent but not answered raises `UnknownOutcome`.
"""

import base64
import ssl
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass, field
from http import HTTPStatus
from pathlib import Path

import msgspec

from phantomdb.base.errors import PhantomError, UnknownOutcome, UsageError, by_sqlstate
from phantomdb.base.paths import exists
from phantomdb.base.world import Address
from phantomdb.client import transport
from phantomdb.client.transport import Connection, NoResponse, NotANode

#: Slightly longer than a node's own time limit for a request.
TIMEOUT_S = 35.0
_LOGIN_HINT = (
    "If the node has certificates, pass --certs: a directory from `phantomdb cert client`, or one "
    "with ca.crt together with --user or PHANTOMDB_TOKEN."
)


class Absent(PhantomError):
    """The named object does not exist."""


class _ErrorReply(msgspec.Struct):
    error: str
    hint: str = ""
    sqlstate: str = "55000"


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
        if status < HTTPStatus.MULTIPLE_CHOICES:
            return text
        raise self.refusal(path, status, text)

    def decode[T](self, path: str, body: bytes | str, into: type[T]) -> T:
        """Return the JSON that `path` has answered as a typed value. Raises `NotANode`."""
        try:
            return msgspec.json.decode(body, type=into)
        except msgspec.DecodeError as error:
            message = f"{self.address} does not answer {path} as a node does: {error}"
            raise NotANode(message) from error

    def refusal(self, path: str, status: int, text: str) -> PhantomError:
        """Return the error that a response stands for."""
        try:
            reply = msgspec.json.decode(text, type=_ErrorReply)
        except msgspec.DecodeError:
            return NotANode(f"{self.address} answers {path} with HTTP status {status}")
        if status == HTTPStatus.NOT_FOUND:
            return Absent(reply.error)
        needs_login = status == HTTPStatus.UNAUTHORIZED and self.certs is None
        hint = _LOGIN_HINT if needs_login else reply.hint
        return by_sqlstate(reply.sqlstate, reply.error, hint=hint)

    def exchange(
        self, method: str, path: str, body: Mapping[str, object] | None = None
    ) -> tuple[int, str]:
        """Return status and body. Raises `UsageError`, `Unreachable`, `UnknownOutcome`."""
        with closing(self.connect()) as connection:
            try:
                headers = self.login(connection)
                response = transport.send(connection, method, path, body, headers=headers)
            except NoResponse as error:
                if method in ("GET", "HEAD", "OPTIONS"):
                    raise
                hint = "`phantomdb audit` shows whether the action started."
                raise UnknownOutcome(error.message, hint=hint) from error
            return response.status, response.text

    def connect(self) -> Connection:
        """Open a connection. Raises `UsageError` or `Unreachable`."""
        tls = None if self.certs is None else _context(self.certs)
        return transport.connect(self.address, self.timeout_s, tls)

    def login(self, connection: Connection) -> dict[str, str]:
        """Return the headers that log in on an open connection. Raises as `connect` does."""
        if not (self.token or self.user):
            return {}
        if self.certs is None and not transport.is_loopback(connection):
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
        # Nodes accept an authority without a key usage, as openssl makes it by default.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        if exists(certs / "client.crt"):
            context.load_cert_chain(certs / "client.crt", certs / "client.key")
    except OSError as error:
        hint = "--certs needs a directory with ca.crt, and optionally client.crt and client.key."
        raise UsageError(
            f"cannot load certificates from {certs}: {error.strerror or error}", hint=hint
        ) from error
    return context
