"""`phantomdb region`: placement over regions and zones, and links between two clusters."""

import json
from collections.abc import Mapping
from typing import Any

import click

from phantomdb.base.errors import Refused
from phantomdb.cli.operate.rebalance import NO_WAIT, admins_of, follow
from phantomdb.cli.operate.remote import Remote, remote
from phantomdb.cli.region import links

type Json = Mapping[str, Any]
_ROUTE = "/v1/regions"


@click.group(epilog="Example: phantomdb region status")
def region() -> None:
    """Spread one cluster over regions and zones, or link two clusters.

    Nodes get their location from `phantomdb start --labels region=eu,zone=a`. Showing the status
    needs phantom_monitor, and everything else phantom_admin.
    """


@region.command(epilog="Example: phantomdb region status")
@remote
def status(api: Remote) -> None:
    """Show the regions, the placement rules, and each link's state and lag."""
    _show(api, json.loads(api.admin.ask("GET", _ROUTE)))


@region.command(epilog="Example: phantomdb region survive region")
@click.argument("failure", type=click.Choice(["node", "two-nodes", "zone", "region"]))
@remote
@NO_WAIT
def survive(api: Remote, failure: str, *, no_wait: bool) -> None:
    """Place all copies so that the cluster survives the loss of two nodes, a zone or a region.

    FAILURE two-nodes takes five nodes; zone and region take three of those. The default is node,
    which only spreads copies where it can. Interrupting the command does not stop the moves.
    """
    _change(api, {"survive": failure}, waits=not no_wait)


@region.command(epilog="Example: phantomdb region prefer eu")
@click.argument("name", metavar="[REGION]", required=False)
@remote
@click.option("--none", "clears", is_flag=True, help="Prefer no region.")
@NO_WAIT
def prefer(api: Remote, name: str | None, *, clears: bool, no_wait: bool) -> None:
    """Keep the primary and the leaders of all shards in a region, while it is up."""
    if bool(name) == clears:
        raise click.UsageError("give either a region or --none")
    _change(api, {"prefer": name}, waits=not no_wait)


def _change(api: Remote, rules: Json, *, waits: bool) -> None:
    admins = admins_of(api)
    reply = json.loads(api.admin.ask("PATCH", _ROUTE, rules))
    if waits:
        follow(api, admins, lambda status: status["state"] == "idle")
        reply = json.loads(api.admin.ask("GET", _ROUTE))
    _show(api, reply)
    if waits and reply["misplaced"]:
        message = f"the rules are set, but {reply['misplaced']} groups do not meet them yet"
        hint = "They move once the missing nodes are up. See `phantomdb rebalance status`."
        raise Refused(message, hint=hint)


def _show(api: Remote, reply: Json) -> None:
    if api.as_json:
        api.show((), [reply])
        return
    say = api.output.say
    regions = [
        region
        | {
            "region": region["name"],
            "zones": " ".join(region["zones"]),
            "nodes": " ".join(region["nodes"]),
        }
        for region in reply["regions"]
    ]
    api.show(("region", "zones", "nodes", "up", "copies", "leaders"), regions)
    say("")
    say(f"Rules: survive {reply['survive']}, prefer {reply['prefer'] or 'no region'}")
    for reason in reply["unmet"]:
        say(f"The nodes cannot meet them: {reason}.")
    if reply["misplaced"]:
        say(f"{reply['misplaced']} groups do not meet them yet.")
    if reply["links"]:
        say("")
        columns = ("link", "database", "other", "tables", "state", "lag", "rows", "conflicts")
        api.show(columns, [_link_row(link) for link in reply["links"]])
    for link in reply["links"]:
        if link["reason"]:
            say(f"{link['name']} is {link['state']}: {link['reason']}")


def _link_row(link: Json) -> Json:
    lag = None if link["lag_s"] is None else f"{link['lag_s']:.1f} s"
    return {**link, "link": link["name"], "tables": " ".join(link["tables"]), "lag": lag}


for _command in (links.link, links.unlink, links.conflicts):
    region.add_command(_command)
