"""`phantomdb node`: the members of a cluster."""

from dataclasses import asdict

import click

from phantomdb.cli.operate.remote import Remote, remote
from phantomdb.client.admin import Absent
from phantomdb.client.view import FIRST_SHARD_GROUP, ClusterView, Member

_COLUMNS = ("name", "role", "state", "version", "api_url", "leads", "lag", "lag_ms")


@click.group(epilog="Example: phantomdb node list")
def node() -> None:
    """Show the members of a cluster."""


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
    rows = {member.name: _row(member, cluster) for member in cluster.members}
    if name not in rows:
        raise Absent(f"{name} is not a member", hint=f"The members are {', '.join(rows)}.")
    if api.as_json:
        api.show((), [rows[name]])
    else:
        api.output.table(
            ("what", name), [(what, str(it)) for what, it in rows[name].items() if it is not None]
        )


def _row(member: Member, cluster: ClusterView, *, is_brief: bool = False) -> dict[str, object]:
    led = [it.id for it in cluster.groups if it.leader == member.name]
    first = [group for group in led if group < FIRST_SHARD_GROUP]
    if is_brief and first != led:
        shards = f"shard groups: {len(led) - len(first)}"
        return asdict(member) | {"leads": ", ".join([*map(str, first), shards])}
    return asdict(member) | {"leads": led}
