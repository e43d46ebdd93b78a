"""`phantomdb node`: the members of a cluster."""

import json
from dataclasses import asdict

import click

from phantomdb.base.errors import Refused
from phantomdb.base.groups import FIRST_SHARD_GROUP
from phantomdb.cli.operate.rebalance import NO_WAIT, admins_of, follow
from phantomdb.cli.operate.remote import YES, Remote, remote
from phantomdb.client.admin import Absent
from phantomdb.client.view import ClusterView, Member

_COLUMNS = ("name", "role", "state", "version", "api_url", "leads", "lag", "lag_ms")


@click.group(epilog="Example: phantomdb node list")
def node() -> None:
    """Show, drain and remove the members of a cluster."""


@node.command("list", epilog="Example: phantomdb node list")
@remote
def list_(api: Remote) -> None:
    """List the members with their versions, the groups they lead, and their lag."""
    cluster = api.cluster()
    api.show(
        _COLUMNS, [_row(member, cluster, is_brief=not api.as_json) for member in cluster.members]
    )


@node.command(epilog="Example: phantomdb node show n1")
@remote
@click.argument("name")
def show(api: Remote, *, name: str) -> None:
    """Show the details of member NAME. Sizes are in bytes."""
    cluster = api.cluster()
    _check_member(cluster, name)
    rows = {member.name: _row(member, cluster) for member in cluster.members}
    if api.as_json:
        api.show((), [rows[name]])
    else:
        api.output.table(
            ("what", name),
            [(what, str(value)) for what, value in rows[name].items() if value is not None],
        )


@node.command(epilog="Example: phantomdb node drain n4")
@remote
@click.argument("name")
@click.option("--cancel", "cancels", is_flag=True, help="Let a draining node take shards again.")
@NO_WAIT
def drain(api: Remote, *, name: str, cancels: bool, no_wait: bool) -> None:
    """Move all shards and votes off member NAME, and wait until that is done.

    The node keeps serving clients. Needs phantom_operator.
    """
    _check_member(api.cluster(), name)
    if cancels:
        api.admin.ask("DELETE", "/v1/nodes/drain", {"name": name})
        api.done(f"{name} takes shards again.")
    else:
        _leave(api, name, removes=False, waits=not no_wait)


@node.command(epilog="Example: phantomdb node remove n4 --yes")
@remote
@click.argument("name")
@YES
@NO_WAIT
def remove(api: Remote, *, name: str, is_sure: bool, no_wait: bool) -> None:
    """Drain member NAME, remove it for good, and wait until that is done.

    The node may be dead. If it runs, it stops. Its data directory cannot be used again. Needs
    phantom_admin.
    """
    _check_member(api.cluster(), name)
    if not is_sure:
        click.confirm(f"Remove {name} from the cluster for good?", abort=True, err=True)
    _leave(api, name, removes=True, waits=not no_wait)


def _leave(api: Remote, name: str, *, removes: bool, waits: bool) -> None:
    admins = admins_of(api, without=name if removes else "")
    path = "/v1/nodes/remove" if removes else "/v1/nodes/drain"
    for warning in json.loads(api.admin.ask("POST", path, {"name": name}))["warnings"]:
        click.echo(f"Warning: {warning}.", err=True)
    if not waits:
        api.done(f"{name} is draining. See `phantomdb rebalance status`.")
        return
    status = follow(api, admins, lambda status: name not in status["draining"])
    for left in (
        node for node in status["nodes"] if node["name"] == name and node["condition"] != "removed"
    ):
        if removes or left["planned_copies"] or left["condition"] != "draining":
            raise Refused(
                f"the drain of {name} was cancelled", hint="See `phantomdb decision list`."
            )
    api.done(f"{name} is {'removed' if removes else 'drained'}.")


def _check_member(cluster: ClusterView, name: str) -> None:
    names = [member.name for member in cluster.members]
    if name not in names:
        raise Absent(f"{name} is not a member", hint=f"The members are {', '.join(names)}.")


def _row(member: Member, cluster: ClusterView, *, is_brief: bool = False) -> dict[str, object]:
    led = [group.id for group in cluster.groups if group.leader == member.name]
    first = [group for group in led if group < FIRST_SHARD_GROUP]
    if is_brief and first != led:
        shards = f"shard groups: {len(led) - len(first)}"
        return asdict(member) | {"leads": ", ".join([*map(str, first), shards])}
    return asdict(member) | {"leads": led}
