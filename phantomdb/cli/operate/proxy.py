"""`phantomdb proxy`: configurations for load balancers."""

import re

import click

from phantomdb.base.world import Address
from phantomdb.cli.operate.remote import Remote, remote
from phantomdb.tools.haproxy import Frontends, check_logins, configuration


@click.group(epilog="Example: phantomdb proxy haproxy > haproxy.cfg")
def proxy() -> None:
    """Print a load balancer configuration for the cluster."""


@proxy.command(epilog="Example: phantomdb proxy haproxy --bind 10.0.0.5 > /etc/haproxy/haproxy.cfg")
@remote
@click.option(
    "--bind",
    default="127.0.0.1",
    show_default=True,
    help="HAProxy's address. Beyond loopback, the nodes must run with --certs.",
)
@click.option(
    "--ports",
    type=click.IntRange(1, 65_535),
    nargs=4,
    default=(5000, 5001, 5002, 7000),
    show_default=True,
    metavar="N N N N",
    help="Ports for the primary, the replicas, all nodes, and HAProxy's statistics.",
)
@click.option(
    "--lag",
    default="10MB",
    show_default=True,
    help="Maximum lag of a replica that gets readers, in bytes, kB, MB, GB, ms or s.",
)
@click.option(
    "--nameserver",
    "nameservers",
    type=Address.parse,
    multiple=True,
    metavar="IP:PORT",
    help="A DNS server for the nodes' names. Can be repeated.  [default: those of resolv.conf]",
)
@click.option("--no-resolve", is_flag=True, help="Resolve names only when HAProxy starts.")
def haproxy(
    api: Remote,
    *,
    bind: str,
    ports: tuple[int, ...],
    lag: str,
    nameservers: tuple[Address, ...],
    no_resolve: bool,
) -> None:
    """Print a complete haproxy.cfg for the cluster's members."""
    if not re.fullmatch(r"[0-9]+([kMGT]?B|m?s)?", lag):
        raise click.BadParameter(f"{lag!r} is not a lag such as 10MB or 2s", param_hint="--lag")
    fronts = Frontends(*(Address(bind, port) for port in ports))
    members = api.cluster().members
    text = configuration(members, fronts, lag=lag, resolves=not no_resolve, nameservers=nameservers)
    check_logins(bind, api.admin, members)
    api.done(text.rstrip())
