"""`phantomdb status`: the state of a cluster, as one of its nodes reports it."""

import json
import sys
from collections import Counter, deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict, replace
from functools import cache, partial
from pathlib import Path

import click

from phantomdb.base.errors import PhantomError
from phantomdb.base.groups import FIRST_SHARD_GROUP
from phantomdb.base.world import Address
from phantomdb.cli.operate.remote import CERTS, USER, admin_client
from phantomdb.cli.output import TerminalOutput
from phantomdb.client import view
from phantomdb.client.admin import Admin
from phantomdb.client.view import ClusterView, Member
from phantomdb.server.node.world import RealWorld

#: Where `phantomdb start` listens by default.
_DEFAULT_ADDRESS = "127.0.0.1:5434"
UNHEALTHY, REFUSED, INTERRUPTED = 1, 3, 130
#: The refresh interval of --watch.
WATCH_S = 1.0
#: How many of the busiest groups are listed. `--json` has all.
_BUSIEST_GROUPS = 10


@click.command(
    epilog="Example: phantomdb status --address 127.0.0.1:5434",
)
@click.option(
    "--address",
    default=_DEFAULT_ADDRESS,
    show_default=True,
    metavar="HOST:PORT",
    help="The admin address of any node.",
)
@USER
@CERTS
@click.option("--json", "as_json", is_flag=True, help="Print one JSON object, for programs.")
@click.option(
    "--timeout",
    type=click.FloatRange(min=0.1, max=60.0),
    default=5.0,
    show_default=True,
    help="Seconds to wait for the node's response.",
)
@click.option("--watch", "watches", is_flag=True, help="Refresh every second until Ctrl-C.")
@click.option("--no-color", is_flag=True, help="Print without colours.")
def status(
    *,
    address: str,
    user: str,
    certs: Path | None,
    as_json: bool,
    timeout: float,
    watches: bool,
    no_color: bool,
) -> None:
    """Show the members with their usage, the Raft groups and their replicas.

    With --watch, another member is queried if the first stops responding. A login is needed only
    for the details of damage, which name tables.

    Exit codes: 0 healthy; 1 a member is unreachable, degraded or damaged, a link is routed or
    down, a group has no leader or a removed voter, or logical decoding has stopped; 2 usage; 3 no
    PhantomDB node responds at the address.
    """
    try:
        where = Address.parse(address)
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint="--address") from error
    output = TerminalOutput(RealWorld.make().clock, no_color=no_color)
    look = partial(
        _read_cluster, timeout, cache(partial(admin_client, where, timeout, user, certs)), output
    )
    if watches:
        with suppress(KeyboardInterrupt):
            _watch(where, look, output, as_json=as_json)
        sys.exit(INTERRUPTED)
    try:
        cluster = look(where)
    except PhantomError as error:
        output.fail(error)
        sys.exit(REFUSED)
    _print(cluster, output, as_json=as_json)
    if cluster.problems():
        sys.exit(UNHEALTHY)


def _read_cluster(
    timeout_s: float, client: Callable[[], Admin], output: TerminalOutput, address: Address
) -> ClusterView:
    """Return the cluster's state. Logs in only if there is damage to describe."""
    cluster = view.look(address, timeout_s)
    if any(member.damage for member in cluster.members):
        try:
            answer = replace(client(), address=address).ask("GET", "/cluster")
            return replace(cluster, members=view.read(answer.encode(), address).members)
        except PhantomError as error:
            output.fail(error)
    return cluster


def _watch(
    first: Address, look: Callable[[Address], ClusterView], output: TerminalOutput, *, as_json: bool
) -> None:
    """Refresh until interrupted. If the node fails, query another, so a failover stays visible."""
    addresses = deque([first])
    while True:
        try:
            cluster = look(addresses[0])
        except PhantomError as error:
            output.fail(PhantomError(error.message))
            addresses.rotate(-1)
        else:
            addresses += [
                member.admin
                for member in cluster.members
                if member.api_url and member.admin not in addresses
            ]
            if not as_json:
                output.clear()
            _print(cluster, output, as_json=as_json)
        RealWorld.make().clock.sleep(WATCH_S)


def _print(cluster: ClusterView, output: TerminalOutput, *, as_json: bool) -> None:
    problems = cluster.problems()
    if as_json:
        click.echo(json.dumps({"healthy": not problems, "problems": problems, **asdict(cluster)}))
    else:
        _show(cluster, problems, output)


def _sql_memory(member: Member) -> str | None:
    if member.sql_held is None or member.sql_limit is None:
        return None
    return f"{-(-member.sql_held >> 20)} of {member.sql_limit >> 20} MiB"


def _usage(member: Member) -> tuple[object, ...]:
    if (usage := member.usage) is None:
        return None, None, None, None
    return round(usage.cpu), round(usage.disk), usage.connections, round(usage.statements)


def _show_loads(cluster: ClusterView, output: TerminalOutput) -> None:
    if busy := [group for group in cluster.groups if group.load]:
        busy.sort(key=lambda group: group.load or 0, reverse=True)
        rows = [(group.id, group.leader, group.load) for group in busy[:_BUSIEST_GROUPS]]
        output.table(("busiest groups", "leader", "load %"), rows)
        output.say("")


def _show(cluster: ClusterView, problems: list[str], output: TerminalOutput) -> None:
    # Members and their load.
    output.table(
        ("member", "role", "state", "sql", "admin", "term", "lag", "disk free", "sql memory"),
        [
            (
                member.name,
                member.role,
                member.state,
                str(Address(member.host, member.port)) if member.host else None,
                member.api_url or None,
                member.timeline,
                member.lag,
                None if member.disk_free is None else f"{member.disk_free >> 20} MiB",
                _sql_memory(member),
            )
            for member in cluster.members
        ],
    )
    output.say("")
    if any(member.usage for member in cluster.members):
        output.table(
            ("member", "cpu %", "disk %", "connections", "statements/s"),
            [(member.name, *_usage(member)) for member in cluster.members],
        )
        output.say("")

    # The first groups in full, and the shard groups as a summary.
    output.table(
        ("group", "leader", "term", "replica", "applied", "lag"),
        [
            # A group is named once; its other replicas stand below it.
            (*((group.id, group.leader, group.term) if at == 0 else ("", "", "")), *replica)
            for group in cluster.groups
            if group.id < FIRST_SHARD_GROUP
            for at, replica in enumerate((r.node, r.applied, r.lag) for r in group.replicas)
        ],
    )
    output.say("")
    if shards := cluster.shard_groups:
        led = Counter(group.leader for group in shards)
        names = [member.name for member in cluster.members]
        output.table(
            ("member", "shard groups led", "largest lag"),
            [(name, f"{led[name]} of {len(shards)}", cluster.lag(name)) for name in names],
        )
        output.say("")
    _show_loads(cluster, output)

    # Notices and the verdict.
    for notice in cluster.notices():
        output.say(notice)
    if (count := cluster.survivable_failures) is not None:
        output.say(f"survives: {count} node failure{'s' * (count != 1)}")
    if cluster.network:
        output.say(f"network: {cluster.network}")
    output.say("; ".join(problems) if problems else "healthy")
