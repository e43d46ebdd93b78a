"""`phantomdb scale policy`: sets, lists, drops and resumes policies. The node validates them."""

import json
import math
from collections.abc import Mapping
from typing import Any

import click

from phantomdb.base.errors import UsageError
from phantomdb.cli.operate.remote import Remote, remote
from phantomdb.control.cluster.usage import HISTORY_S, Metric
from phantomdb.control.scaling import policies
from phantomdb.control.scaling.policies import Mode

_PATH = "/v1/scale/policies"


def format_value(described: Mapping[str, Any], key: str) -> str | None:
    """Return a value of a policy's metric with its unit."""
    value = described[key]
    return None if value is None else Metric(described["metric"]).describe(value)


@click.group(epilog="Example: phantomdb scale policy list")
def policy() -> None:
    """Set, list, drop and resume scaling policies."""


@policy.command(
    "set", epilog="Example: phantomdb scale policy set busy --metric cpu --target 60 --mode auto"
)
@remote
@click.argument("name")
@click.option(
    "--metric",
    type=click.Choice([metric.value for metric in Metric]),
    required=True,
    help="Percent of processors or disk, connections, statements per second, or shards' load.",
)
@click.option("--target", type=float, required=True, help="The wanted mean for each node.")
@click.option(
    "--high",
    type=float,
    help=f"Grow above this mean.  [default: {policies.HIGH_FACTOR} times the target]",
)
@click.option(
    "--low",
    type=float,
    help=f"Shrink below this mean.  [default: {policies.LOW_FACTOR} times the target]",
)
@click.option(
    "--min-nodes",
    default=policies.NODES_MIN,
    show_default=True,
    help=f"The fewest nodes. A cluster never shrinks below {policies.NODES_MIN}.",
)
@click.option(
    "--max-nodes", default=policies.MAX_NODES_DEFAULT, show_default=True, help="The most nodes."
)
@click.option(
    "--for",
    "for_s",
    type=float,
    default=policies.FOR_S_DEFAULT,
    show_default=True,
    metavar="SECONDS",
    help=f"How long the mean must stay beyond a mark; 1 to {HISTORY_S}.",
)
@click.option(
    "--cooldown",
    "cooldown_s",
    type=float,
    default=policies.COOLDOWN_S_DEFAULT,
    show_default=True,
    metavar="SECONDS",
    help="The least time between one change and the next.",
)
@click.option(
    "--mode",
    type=click.Choice([mode.value for mode in Mode]),
    default=Mode.RECOMMEND.value,
    show_default=True,
    help="Only record decisions, or let `phantomdb scale run` carry them out.",
)
def set_(api: Remote, **fields: object) -> None:
    """Create the policy NAME, or replace it. Options that are left out get their defaults."""
    for name, value in fields.items():
        if isinstance(value, float) and not math.isfinite(value):
            raise UsageError(f"--{name.removesuffix('_s')} must be a finite number, not {value}")
    reply = json.loads(api.admin.ask("PUT", _PATH, fields))
    if reply["min_nodes"] < policies.NODES_MIN:
        click.echo(f"Warning: a cluster never shrinks below {policies.NODES_MIN} nodes.", err=True)
    _show(api, [reply])


@policy.command("list", epilog="Example: phantomdb scale policy list")
@remote
def list_(api: Remote) -> None:
    """List the policies, and say why any is paused."""
    _show(api, json.loads(api.admin.ask("GET", _PATH)))


@policy.command(epilog="Example: phantomdb scale policy drop busy")
@remote
@click.argument("name")
def drop(api: Remote, *, name: str) -> None:
    """Drop the policy NAME. A change of size that has begun is finished."""
    api.admin.ask("DELETE", _PATH, {"name": name})
    api.done(f"Policy {name} is dropped.")


@policy.command(epilog="Example: phantomdb scale policy resume busy")
@remote
@click.argument("name")
def resume(api: Remote, *, name: str) -> None:
    """Let the policy NAME decide again, after a failure has paused it."""
    api.admin.ask("POST", "/v1/scale/resume", {"name": name})
    api.done(f"Policy {name} is active.")


def _show(api: Remote, listed: list[dict[str, Any]]) -> None:
    if api.as_json:
        api.show((), listed)
        return
    api.output.table(
        ("name", "mode", "metric", "low", "target", "high", "nodes", "for", "cooldown", "state"),
        [
            (
                *(policy["name"], policy["mode"], policy["metric"]),
                *(format_value(policy, key) for key in ("low", "target", "high")),
                f"{policy['min_nodes']} to {policy['max_nodes']}",
                *(f"{policy[key]:g} s" for key in ("for_s", "cooldown_s")),
                "paused" if policy["paused"] else "active",
            )
            for policy in listed
        ],
    )
    for paused in (policy for policy in listed if policy["paused"]):
        api.output.say(f"{paused['name']} is paused: {paused['paused']}")
