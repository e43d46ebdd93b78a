"""A running cluster of the user's own, which the environment names for the acceptance suite.

The suite never signals its nodes. It keeps to objects of its own: databases and search indexes
that begin with `Target.prefix`, and Redis database 15. `tests/acceptance/README.md` has the
variables.
"""

import base64
import os
import ssl
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from uuid import uuid4

import psycopg
from psycopg.conninfo import make_conninfo

from phantomdb.base.world import Address
from phantomdb.client import view
from phantomdb.client.admin import Admin

#: The Redis database of the tests, which must be empty when they begin.
CACHE_DATABASE = 15
_LOOK_S = 10


@dataclass(frozen=True)
class NamedNode:
    """A member, with the part of `NodeProcess` that needs no process."""

    name: str
    pg: Address
    admin: Address
    resp: Address | None
    search: Address | None

    is_running = is_wanted = True

    def watch(self, seconds: float) -> None:
        time.sleep(seconds)


@dataclass(frozen=True)
class NamedCluster:
    """The members, with the part of `Cluster` that needs no processes."""

    nodes: tuple[NamedNode, ...]

    def node(self, name: str) -> NamedNode:
        return next(node for node in self.nodes if node.name == name)


@dataclass(frozen=True)
class Target:
    """One node's addresses, and the login for all listeners."""

    pg: Address
    admin: Address
    resp: Address | None
    search: Address | None
    user: str
    password: str = field(repr=False)
    #: A folder with ca.crt, and perhaps client.crt and client.key. With it, all clients use TLS.
    certs: Path | None
    prefix: str = field(default_factory=lambda: f"phantomdb_test_{uuid4().hex[:8]}")

    @cached_property
    def cluster(self) -> NamedCluster:
        """The members, the named one first. Raises `Unreachable`, or `ValueError`."""
        seen = view.ask(self.admin, _LOOK_S)
        if problems := seen.problems():
            raise ValueError(f"it is not healthy: {'; '.join(problems)}")
        [own] = [it for it in seen.members if it.name == seen.answered_by]

        def beside(member: view.Member, address: Address | None) -> Address | None:
            """Members do not publish these ports. On another machine they are the same."""
            is_elsewhere = address is not None and member.host != own.host
            return Address(member.host, address.port) if is_elsewhere else address

        others = [
            NamedNode(
                it.name,
                Address(it.host, it.port),
                it.admin,
                beside(it, self.resp),
                beside(it, self.search),
            )
            for it in seen.members
            if it is not own
        ]
        # Citus's functions list the address that the member publishes, so tests use that one.
        pg = Address(own.host, own.port) if others else self.pg
        return NamedCluster((NamedNode(own.name, pg, self.admin, self.resp, self.search), *others))

    def conninfo(self, address: Address, database: str) -> str:
        """Return a libpq connection string. It lacks the password, since tracebacks show it."""
        words = {"user": self.user, "sslmode": "disable"}
        if self.certs:
            words |= {"sslmode": "verify-full", "sslrootcert": self.certs / "ca.crt"}
            words |= dict(zip(("sslcert", "sslkey"), self._client_files(), strict=False))
        return make_conninfo(
            host=address.host, port=address.port, dbname=database, connect_timeout=_LOOK_S, **words
        )

    def connect(self, address: Address, database: str, statement_timeout_s: int = 60):
        """Open a connection like those to the suite's own nodes."""
        return psycopg.connect(
            self.conninfo(address, database),
            options=f"-c TimeZone=UTC -c statement_timeout={statement_timeout_s}s",
            autocommit=True,
            cursor_factory=psycopg.RawCursor,
        )

    def admin_api(self, address: Address) -> Admin:
        """Return a client of the admin API that logs in."""
        user = self.user if self.password else ""
        return Admin(address, user=user, password=self.password, certs=self.certs)

    def redis_options(self) -> dict[str, object]:
        """Return the options of redis-py."""
        options: dict[str, object] = {"db": CACHE_DATABASE}
        if self.password:
            options |= {"username": self.user, "password": self.password}
        if self.certs:
            options |= {"ssl": True, "ssl_ca_certs": str(self.certs / "ca.crt")}
            files = map(str, self._client_files())
            options |= dict(zip(("ssl_certfile", "ssl_keyfile"), files, strict=False))
        return options

    def http_headers(self) -> dict[str, str]:
        """Return the login for the search listener."""
        both = base64.b64encode(f"{self.user}:{self.password}".encode()).decode()
        return {"authorization": f"Basic {both}"} if self.password else {}

    def tls(self) -> ssl.SSLContext | None:
        """Return the TLS settings for the search listener, if it is used with TLS."""
        if not self.certs:
            return None
        context = ssl.create_default_context(cafile=self.certs / "ca.crt")
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # As in the admin client.
        if files := self._client_files():
            context.load_cert_chain(*files)
        return context

    def _client_files(self) -> list[Path]:
        files = [self.certs / "client.crt", self.certs / "client.key"]
        return files if files[0].exists() else []


def read_target(variables: Mapping[str, str]) -> Target | None:
    """Return the cluster that the variables name, if any. Raises `ValueError`."""

    def given(name: str, older: str = "") -> str:
        return variables.get(f"PHANTOMDB_TEST_{name}") or variables.get(older, "")

    def address(at: str, listener: str, default: str = "") -> Address | None:
        port = given(f"{listener}_PORT") or default
        if port and not port.isdecimal():
            raise ValueError(f"PHANTOMDB_TEST_{listener}_PORT is {port!r}, which is not a port")
        return Address(at, int(port)) if port else None

    if not (host := given("HOST", "RUVECTOR_HOST")):
        return None
    redis_host = given("RESP_HOST", "REDIS_HOST")
    return Target(
        address(host, "PG", "5432"),
        address(host, "ADMIN", "5434"),
        address(redis_host or host, "RESP", "6379" if redis_host else ""),
        address(host, "SEARCH"),
        given("USER") or "postgres",
        given("PASSWORD"),
        Path(given("CERTS")) if given("CERTS") else None,
    )


try:
    #: `None` unless the environment names a cluster.
    TARGET = read_target(os.environ)
except ValueError as error:
    raise SystemExit(str(error)) from None
if TARGET and TARGET.password:
    os.environ["PGPASSWORD"] = TARGET.password
