"""Parses a DSN into the list of nodes and the libpq parameters that they share."""

import os
from collections.abc import Mapping, Sequence
from typing import NamedTuple

import psycopg
from psycopg.conninfo import conninfo_to_dict
from psycopg.rows import TupleRow

from phantomdb.base.world import Address

DEFAULT_PORT = 5432
#: Seconds that one node may take to accept a connection. libpq's own default is to wait forever.
CONNECT_TIMEOUT_S = 5


class Host(NamedTuple):
    """One node, in libpq's terms. An empty field is left to libpq's default."""

    host: str
    hostaddr: str
    port: str


def parse(
    dsn: str | Sequence[str], overrides: Mapping[str, str]
) -> tuple[list[Host], dict[str, str]]:
    """Return the nodes and the other parameters; raises `ValueError` for a malformed DSN."""
    text = (dsn if isinstance(dsn, str) else ",".join(dsn)).strip()
    if "=" not in text and "://" not in text:
        text = _from_addresses(text)
    try:
        found = conninfo_to_dict(text, **overrides)
    except psycopg.ProgrammingError as error:
        # libpq quotes a malformed URL in full, with its password.
        raise ValueError(f"invalid DSN: {str(error).strip().replace(text, '...')}") from None
    parameters = {name: str(value) for name, value in found.items()}
    if "PGCONNECT_TIMEOUT" not in os.environ:
        parameters.setdefault("connect_timeout", str(CONNECT_TIMEOUT_S))
    columns = [parameters.pop(field, "").split(",") for field in Host._fields]
    count = max(map(len, columns[:2]))
    if any(len(column) not in (1, count) for column in columns):
        raise ValueError("invalid DSN: the lists of hosts and ports differ in length")
    hosts = [Host(*(column[at % len(column)] for column in columns)) for at in range(count)]
    return hosts, parameters


def conninfo(hosts: Sequence[Host], parameters: Mapping[str, str]) -> str:
    """Return the connection string that tries `hosts` in order."""
    columns = zip(Host._fields, zip(*hosts, strict=True), strict=True)
    lists = {field: ",".join(column) for field, column in columns if any(column)}
    return psycopg.conninfo.make_conninfo("", **parameters, **lists)


def host_of(connection: psycopg.Connection[TupleRow], hosts: Sequence[Host]) -> Host | None:
    """Return the entry of `hosts` that a connection has reached."""
    name, port = connection.pgconn.host.decode(), connection.pgconn.port.decode()
    for host in hosts:
        if name == (host.host or host.hostaddr) and host.port in ("", port):
            return host
    return None


def _from_addresses(text: str) -> str:
    try:
        addresses = [
            Address.parse(part.strip(), default_port=DEFAULT_PORT) for part in text.split(",")
        ]
    except ValueError:
        raise ValueError(
            "invalid DSN: expected a libpq connection string, a URL, or HOST:PORT[,HOST:PORT...]"
        ) from None
    return psycopg.conninfo.make_conninfo(
        host=",".join(address.host for address in addresses),
        port=",".join(str(address.port) for address in addresses),
        user=os.environ.get("PGUSER", "postgres"),
        dbname=os.environ.get("PGDATABASE", "postgres"),
    )
