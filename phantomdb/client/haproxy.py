"""Generates an HAProxy configuration for a cluster, and runs HAProxy locally."""

import csv
import os
import re
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from phantomdb.base.errors import Refused
from phantomdb.base.world import Address, is_loopback
from phantomdb.client.admin import Admin
from phantomdb.client.view import Member

_HEAD = """\
# HAProxy 2.2 or newer in front of a cluster of PhantomDB; made by `phantomdb proxy haproxy`.
# Nodes see the address of this machine, not the client's: one that runs here too needs
# --distrust-loopback, or whoever reaches HAProxy is trusted.
global
    maxconn 4096

defaults
    mode tcp
    option redispatch 1
    option tcpka
    retries 2
    timeout connect 1s
    timeout check 1s
    timeout client 24h
    timeout server 24h
    default-server inter 500ms fastinter 250ms downinter 250ms fall 2 rise 1

listen stats
    bind {stats}
    mode http
    stats enable
    stats uri /
"""
_SECTION = """
# {why}
listen {name}
    bind {bind}
    balance roundrobin
    option httpchk
    http-check send meth OPTIONS uri {path}
    http-check expect status 200
"""
_CUTS = "    default-server on-marked-down shutdown-sessions\n"
#: With retries, a client would wait a second for each attempt at the one, dead, server.
_ONCE = "    retries 0\n"


@dataclass(frozen=True, slots=True)
class Fronts:
    """HAProxy's listening addresses."""

    primary: Address
    replicas: Address
    nodes: Address
    stats: Address


def configuration(members: Sequence[Member], fronts: Fronts, *, lag: str = "10MB") -> str:
    """Return the file.

    Raises `Refused` if a member's addresses are unknown, or if its SQL address is reachable from
    other machines and its admin address is not.
    """
    writers = "".join(_server(member, member.port) for member in members)
    readers = "".join(_server(member, member.read_port or member.port) for member in members)
    sections = (
        (
            "primary",
            fronts.primary,
            "/primary",
            "Sessions end with the role.",
            _ONCE + _CUTS + writers,
        ),
        ("replicas", fronts.replicas, f"/replica?lag={lag}", "For reads.", _CUTS + readers),
        (
            "nodes",
            fronts.nodes,
            "/writable",
            "Any takes writes; sessions outlive a primary.",
            writers,
        ),
    )
    return _HEAD.format(stats=fronts.stats) + "".join(
        _SECTION.format(name=name, bind=bind, path=path, why=why) + servers
        for name, bind, path, why, servers in sections
    )


def _server(member: Member, port: int) -> str:
    # These values come from another process, and must not inject configuration.
    said = (member.name, member.host, member.api_url)
    if not all(re.fullmatch(r"[\w.:/\[\]-]+", word) for word in said):
        hint = "Start it, and ask again in a moment."
        raise Refused(f"{member.name!r} has not told where its doors are", hint=hint)
    admin = member.admin
    if is_loopback(admin.host) and not is_loopback(member.host):
        raise Refused(
            f"HAProxy cannot check {member.name}: its SQL address is on {member.host}, but its "
            f"admin address is {admin}, which to HAProxy means its own machine",
            hint=f"Restart {member.name} with a --listen-admin address that HAProxy can reach.",
        )
    elsewhere = "" if admin.host == member.host else f" addr {admin}"
    door = Address(member.host, port)
    return f"    server {member.name} {door} check{elsewhere} port {admin.port}\n"


def program() -> str | None:
    """Return the path of HAProxy, if it is installed."""
    return shutil.which("haproxy", path=f"{os.environ.get('PATH', '')}:/usr/sbin")


@contextmanager
def running(file: Path) -> Iterator[None]:
    """Run HAProxy, logging next to its configuration. Poll `servers_up` to see when it routes."""
    found = program()
    if found is None:
        raise Refused("HAProxy is not installed", hint="apt-get install haproxy")
    command = [found, "-db", "-f", str(file)]
    with (
        file.with_suffix(".log").open("ab") as log,
        subprocess.Popen(command, stdout=log, stderr=log, process_group=0) as process,  # noqa: S603 - no shell
    ):
        try:
            yield
        finally:
            process.kill()


def servers_up(stats: Address) -> dict[str, set[str]]:
    """Return the servers that each section sends clients to; raises `Unreachable`."""
    found: dict[str, set[str]] = {"primary": set(), "replicas": set(), "nodes": set()}
    for row in csv.DictReader(Admin(stats).ask("GET", "/;csv").splitlines()):
        if row["status"].startswith("UP") and row["svname"] != "BACKEND":
            found[row["# pxname"]].add(row["svname"])
    return found
