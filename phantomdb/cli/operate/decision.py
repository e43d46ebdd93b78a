"""`phantomdb decision`: cluster events and their causes."""

import json

import click

from phantomdb.cli.operate.remote import Remote, remote
from phantomdb.client.admin import Absent


@click.group(epilog="Example: phantomdb decision explain 12")
def decision() -> None:
    """Show cluster events and their causes.

    A decision records an election, a switchover, a change in a member's state, a lost quorum, a
    job, or what a scaling policy has decided. Needs phantom_monitor.
    """


@decision.command("list", epilog="Example: phantomdb decision list --limit 100")
@remote
@click.option(
    "--limit", type=click.IntRange(1, 1_000), default=20, show_default=True, help="Rows to show."
)
def list_(api: Remote, *, limit: int) -> None:
    """List the latest decisions."""
    rows = json.loads(api.admin.ask("GET", f"/v1/decisions?limit={limit}"))
    api.show(("id", "time", "kind", "what"), rows)


@decision.command(epilog="Example: phantomdb decision explain 12")
@remote
@click.argument("number", metavar="[ID]", type=click.IntRange(min=1), required=False)
def explain(api: Remote, *, number: int | None) -> None:
    """Explain the decision ID, or the latest one."""
    upto = f"&upto={number}" if number else ""
    rows = json.loads(api.admin.ask("GET", f"/v1/decisions?limit=1{upto}"))
    if not rows or number not in (None, rows[0]["id"]):
        raise Absent("there is no such decision")
    if api.as_json:
        api.show((), rows)
        return
    [row] = rows
    api.output.say(f"{row['time']}: {row['what']}.")
    api.output.say(f"Why: {row['why']}.")
    for name, why in row.get("rejected", {}).items():
        api.output.say(f"Not {name}: {why}.")
    if states := ", ".join(f"{name} {state}" for name, state in row.get("members", {}).items()):
        api.output.say(f"Members in term {row['term']}: {states}.")
