"""`phantomdb shard`: the shards of distributed tables."""

import json

import click

from phantomdb.cli.operate.remote import YES, Remote, remote
from phantomdb.client.admin import Absent
from phantomdb.server.node.world import RealWorld

_COLUMNS = ("database", "table", "column", "shard", "group", "leader", "replicas")
#: The interval between checks whether the repair has ended.
_CHECK_S = 0.5


@click.group(epilog="Example: phantomdb shard list")
def shard() -> None:
    """Show the shards of distributed and reference tables, or give up lost ones.

    Needs phantom_monitor.
    """


@shard.command("list", epilog="Example: phantomdb shard list --table orders")
@remote
@click.option("--table", metavar="[SCHEMA.]NAME", help="Show only the shards of this table.")
def list_(api: Remote, *, table: str | None) -> None:
    """List each shard with its Raft group, its leader and its replicas."""
    rows = json.loads(api.admin.ask("GET", "/v1/shards"))
    if table is not None:
        rows = [row for row in rows if table in (row["table"], row["table"].partition(".")[2])]
        if not rows:
            raise Absent(f"{table} is not a distributed or reference table")
    if api.as_json:
        api.show((), rows)
    elif rows:
        # As text, an id gets no thousands separators.
        shown = [
            row | {"shard": str(row["shard"]), "replicas": ", ".join(row["replicas"])}
            for row in rows
        ]
        api.show(_COLUMNS, shown)
    else:
        api.output.say("No table is distributed. Use SELECT create_distributed_table(...).")


@shard.command(epilog="Example: phantomdb shard abandon 7 10 --yes")
@remote
@click.argument("groups", metavar="GROUP...", nargs=-1, required=True, type=click.IntRange(min=0))
@YES
@click.option("--no-wait", is_flag=True, help="Do not wait until indexes are rebuilt.")
def abandon(api: Remote, *, groups: tuple[int, ...], is_sure: bool, no_wait: bool) -> None:
    """Give up the rows of shard groups whose copies are all lost, and remove their nodes.

    GROUP is the column `group` of `shard list`. The shards become empty, and their tables work
    again. Transactions keep what they wrote in other shards. A group that no table uses only has
    to have lost its quorum. Needs phantom_admin.
    """
    path, body = "/v1/shards/abandon", {"groups": groups}
    if not is_sure:
        loss = json.loads(api.admin.ask("POST", path, body | {"dry_run": True}))
        for emptied in loss["emptied"]:
            click.echo(
                f"Group {emptied['group']} has rows of {', '.join(emptied['tables'])}.", err=True
            )
        nodes = f", and remove {', '.join(loss['removed'])}" * bool(loss["removed"])
        click.confirm(f"Give up these rows{nodes} for good?", abort=True, err=True)
    loss = json.loads(api.admin.ask("POST", path, body))
    removed = "".join(f" {name} is removed." for name in loss["removed"])
    findings = "See `phantomdb decision list` for the repair." if no_wait else _repaired(api)
    api.done(f"The shards are empty.{removed} {findings}")


def _repaired(api: Remote) -> str:
    """Wait for the repair that follows the last abandonment, and return its findings."""
    clock = RealWorld.make().clock
    while True:
        decisions = json.loads(api.admin.ask("GET", "/v1/decisions"))
        ours = [
            decision for decision in decisions if decision["kind"] in ("abandon", "shard repair")
        ]
        if ours and ours[-1]["kind"] != "abandon":
            return f"{ours[-1]['what'].capitalize()}: {ours[-1]['why'].rstrip('.')}."
        clock.sleep(_CHECK_S)
