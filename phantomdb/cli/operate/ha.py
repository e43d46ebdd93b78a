"""`phantomdb ha`: the commands and columns of patronictl."""

import json

import click

from phantomdb.base.errors import NoLeader
from phantomdb.base.world import Address
from phantomdb.cli.operate.remote import YES, Remote, remote
from phantomdb.client.view import ClusterView, Member

_MEMBERS = ("Member", "Host", "Role", "State", "TL", "Lag in MB", "Tags")
_HISTORY = ("TL", "LSN", "Reason", "Timestamp", "New Leader")


@click.group(epilog="Example: phantomdb ha switchover --candidate n2")
def ha() -> None:
    """Show or change the primary, with patronictl's commands and columns.

    Switchover, failover, pause and resume need phantom_operator.
    """


@ha.command("list", epilog="Example: phantomdb ha list")
@remote
def list_(api: Remote) -> None:
    """List the members with their roles and replication lag."""
    cluster = api.cluster()
    _show(api, cluster, [_row(member) for member in cluster.members])


@ha.command(epilog="Example: phantomdb ha topology")
@remote
def topology(api: Remote) -> None:
    """Show the primary with its replicas below it."""
    cluster = api.cluster()
    first = [_row(cluster.primary)] if cluster.primary else []
    mark = "+ " if first and not api.as_json else ""
    others = [member for member in cluster.members if member is not cluster.primary]
    _show(api, cluster, first + [_row(other) | {"Member": mark + other.name} for other in others])


@ha.command(epilog="Example: phantomdb ha switchover --candidate n2 --at 2030-01-31T04:00Z")
@remote
@click.option("--leader", help="Fail unless this member is the primary.")
@click.option("--candidate", help="The new primary.  [default: the member with the least lag]")
@click.option(
    "--at",
    "--scheduled",
    "at",
    metavar="TIME",
    help="Time to run it, with a time zone.  [default: now]",
)
@click.option("--cancel", "cancels", is_flag=True, help="Cancel the scheduled switchover.")
@YES
def switchover(
    api: Remote,
    *,
    leader: str | None,
    candidate: str | None,
    at: str | None,
    cancels: bool,
    is_sure: bool,
) -> None:
    """Make another member the primary, which leads groups 1 and 2. No write is lost."""
    if cancels:
        api.done(api.admin.ask("DELETE", "/switchover"))
        return
    if leader is None:
        primary = api.cluster().primary
        if primary is None:
            raise NoLeader("the cluster has no leader")
        leader = primary.name
    if not is_sure:
        click.confirm(
            f"Let {candidate or 'another'} take over from {leader}?", abort=True, err=True
        )
    body = {"leader": leader, "candidate": candidate, "scheduled_at": None if at == "now" else at}
    api.done(api.admin.ask("POST", "/switchover", body))


@ha.command(epilog="Example: phantomdb ha failover --candidate n2")
@remote
@click.option("--candidate", required=True, help="The new primary.")
@YES
def failover(api: Remote, *, candidate: str, is_sure: bool) -> None:
    """Make a member the primary, whichever is now. This needs a majority, and loses no write."""
    if not is_sure:
        click.confirm(f"Let {candidate} take over?", abort=True, err=True)
    api.done(api.admin.ask("POST", "/failover", {"candidate": candidate}))


@ha.command(epilog="Example: phantomdb ha pause")
@remote
def pause(api: Remote) -> None:
    """Enter maintenance mode: scheduled actions wait. A failed primary is still replaced."""
    api.admin.ask("PATCH", "/config", {"pause": True})
    api.done("Maintenance mode is on; a primary that fails is still replaced.")


@ha.command(epilog="Example: phantomdb ha resume")
@remote
def resume(api: Remote) -> None:
    """Leave maintenance mode."""
    api.admin.ask("PATCH", "/config", {"pause": None})
    api.done("Maintenance mode is off.")


@ha.command(epilog="Example: phantomdb ha history")
@remote
def history(api: Remote) -> None:
    """List recent primaries and why each took over."""
    rows = json.loads(api.admin.ask("GET", "/history"))
    api.show(_HISTORY, [dict(zip(_HISTORY, row, strict=False)) for row in rows])


def _row(member: Member) -> dict[str, object]:
    host = str(Address(member.host, member.port)) if member.host else None
    lag = None if member.lag is None else member.lag >> 20
    tags = ", ".join(
        name if value is True else f"{name}={value}" for name, value in member.tags.items()
    )
    values = (member.name, host, member.role.title(), member.state, member.timeline, lag, tags)
    return dict(zip(_MEMBERS, values, strict=True))


def _show(api: Remote, cluster: ClusterView, rows: list[dict[str, object]]) -> None:
    api.show(_MEMBERS, rows)
    for notice in () if api.as_json else cluster.notices():
        api.output.say(notice)
