"""`phantomdb shard`: the shards of distributed tables."""

import json

import click

from phantomdb.cli.operate.remote import Remote, remote
from phantomdb.client.admin import Absent

_COLUMNS = ("database", "table", "column", "shard", "group", "leader", "replicas")


@click.group(epilog="Example: phantomdb shard list")
def shard() -> None:
    """Show the shards of distributed and reference tables.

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
            it | {"shard": str(it["shard"]), "replicas": ", ".join(it["replicas"])} for it in rows
        ]
        api.show(_COLUMNS, shown)
    else:
        api.output.say("No table is distributed. Use SELECT create_distributed_table(...).")
