"""A database of a test's own on a shared server: it finds nothing there, and leaves nothing."""

import asyncio
import subprocess
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import asyncpg
import psycopg
import sqlalchemy as sa
from kit.cluster.nodes import STATEMENT_S
from kit.harness.named import TARGET
from kit.transactions.steady import settled

from phantomdb.base.world import Address

Connection = psycopg.Connection[Any]


@dataclass(frozen=True, slots=True)
class Database:
    """A database on one server, with a way to connect for each client library."""

    port: int
    name: str
    host: str = "127.0.0.1"

    @property
    def url(self) -> str:
        if TARGET:
            return TARGET.conninfo(Address(self.host, self.port), self.name)
        return f"postgresql://postgres@{self.host}:{self.port}/{self.name}?sslmode=disable"

    def connect(self) -> Connection:
        """Return a session of psycopg that commits each statement by itself."""
        return psycopg.connect(self.url, autocommit=True)

    def begun(self) -> Connection:
        """Return a psycopg session without autocommit."""
        return psycopg.connect(self.url)

    def engine(self) -> sa.Engine:
        """Return an SQLAlchemy engine, which the caller must dispose of."""
        return sa.create_engine(sa.make_url(self.url).set(drivername="postgresql+psycopg"))

    def by_asyncpg[T](self, ask: Callable[[asyncpg.Connection], Awaitable[T]]) -> T:
        """Call `ask` with an asyncpg session, and return its result."""

        async def run() -> T:
            connection = await asyncpg.connect(self.url)
            try:
                return await ask(connection)
            finally:
                await connection.close()

        return asyncio.run(run())

    def psql(self, *arguments: str) -> tuple[int, str, str]:
        """Run psql; returns its exit code, its output and its errors."""
        run = ["psql", "-X", "-d", self.url, *arguments]
        done = subprocess.run(run, check=False, capture_output=True, text=True, timeout=STATEMENT_S)
        return done.returncode, done.stdout, done.stderr


@contextmanager
def fresh_database(
    port: int,
    name: str = "fresh",
    host: str = "127.0.0.1",
    *,
    has_home: bool = False,
    options: str = "",
) -> Iterator[Database]:
    """Make an empty database; afterwards it is dropped, whoever is still in it."""
    name = f"{TARGET.prefix}_{name}" if TARGET else name

    def run(*statements: str) -> None:
        with Database(port, "postgres", host).connect() as db:
            for sql in statements:
                db.execute(sql)

    drop = f"DROP DATABASE IF EXISTS {name} WITH (FORCE)"
    settings = ["SET phantom.database_homes = on"] if has_home else []
    settled(lambda: run(drop, *settings, f"CREATE DATABASE {name} {options}"))
    try:
        yield Database(port, name, host)
    finally:
        settled(lambda: run(drop))
