"""Runs a node in a restored directory, for this process alone.

The node has all databases of the backup, so it trusts no other user of the machine. Its
certificates come from an authority whose key is never stored.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path

from phantomdb.base.world import Address, Clock, Random
from phantomdb.tools.certificates import folders
from phantomdb.tools.certificates.signing import Authority
from phantomdb.tools.extraction.transfer import Server
from phantomdb.tools.processes import NodeProcess, free_ports

_NAME = "scratch"
_HOST = "127.0.0.1"
_SUPERUSER = "postgres"
_CERTIFICATE_DAYS = 30
_START_S = 3_600.0


@contextmanager
def serving(data: Path, now: datetime, clock: Clock, random: Random) -> Iterator[Server]:
    """Run a node in `data`, with its other files beside that. Raises `NodeFailed`."""
    authority = Authority.make(_NAME, now=now, days=_CERTIFICATE_DAYS + 1)
    own, client = data.with_name("node"), data.with_name("client")
    signed = authority.sign_node(_NAME, [_HOST], now=now, days=_CERTIFICATE_DAYS)
    folders.write_node(own, signed, authority.files.certificate)
    signed = authority.sign_client(_SUPERUSER, now=now, days=_CERTIFICATE_DAYS)
    folders.write_client(client, signed, authority.files.certificate)

    pg, peer, admin = (Address(_HOST, port) for port in free_ports(3, random))
    node = NodeProcess(_NAME, data, pg=pg, peer=peer, admin=admin, join=[], clock=clock)
    # These variables belong to a real node, and could make this one listen or join elsewhere.
    foreign = ("PHANTOMDB_", "NOTIFY_SOCKET")
    environment = {
        name: value for name, value in os.environ.items() if not name.startswith(foreign)
    }
    try:
        node.start(f"--certs={own}", "--auto-analyze-s=0", environment=environment)
        node.wait_ready(_START_S)
        yield Server(
            {
                "host": _HOST,
                "hostaddr": _HOST,
                "port": str(pg.port),
                "user": _SUPERUSER,
                "dbname": "postgres",
                "sslmode": "verify-full",
                "channel_binding": "disable",
                "sslrootcert": str(client / "ca.crt"),
                "sslcert": str(client / "client.crt"),
                "sslkey": str(client / "client.key"),
            }
        )
    finally:
        node.stop()
