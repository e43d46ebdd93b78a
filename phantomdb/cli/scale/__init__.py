"""`phantomdb scale`: policies for the cluster's size, their plan, and the program that acts."""

import json

import click

from phantomdb.cli.operate.remote import Remote, remote
from phantomdb.cli.scale.policy import format_value, policy
from phantomdb.cli.scale.prepare import prepare
from phantomdb.cli.scale.roll import roll
from phantomdb.cli.scale.run import run
from phantomdb.control.scaling.state import describe_change


@click.group(commands=[policy, prepare, roll, run], epilog="Example: phantomdb scale plan")
def scale() -> None:
    """Let the cluster ask for machines under load, and give them back.

    A policy decides, and `scale run` carries its decisions out. `phantomdb decision list` shows
    them. Showing needs phantom_monitor, changing policies phantom_admin, and the rest
    phantom_operator.
    """


@scale.command(epilog="Example: phantomdb scale plan")
@remote
def plan(api: Remote) -> None:
    """Show the size that each policy asks for now, and why. Changes nothing."""
    reply = json.loads(api.admin.ask("GET", "/v1/scale/plan"))
    if api.as_json:
        api.show((), [reply])
        return
    say, nodes = api.output.say, reply["nodes"]
    if reply["policies"]:
        shown = [
            policy
            | {"now": format_value(policy, "value"), "target": format_value(policy, "target")}
            for policy in reply["policies"]
        ]
        api.show(("name", "mode", "metric", "now", "target", "wanted", "why"), shown)
        say("")
    if reply["wanted"] == nodes:
        say(f"The cluster stays at {nodes} node{'s' * (nodes != 1)}: {reply['why']}.")
    else:
        change = describe_change(nodes, reply["wanted"])
        say(f"Policy {reply['policy']} would {change}: {reply['why']}.")
    for advice in reply["policies"]:
        if advice["mode"] == "recommend" and advice["wanted"] != nodes:
            change = describe_change(nodes, advice["wanted"])
            say(f"Policy {advice['name']} only recommends: {change}.")
    if action := reply["action"]:
        states = {
            "decided": action["waiting"] or "waiting for `phantomdb scale run`",
            "growing": "waiting for the new nodes to join",
            "draining": f"draining {action['victim']}",
            "removed": f"waiting for `phantomdb scale run` to release {action['victim']}",
        }
        change = describe_change(action["from"], action["to"])
        state = action["error"] or states[action["state"]]
        say(f"Under way since {action['time']}: {change}; {state}.")


@scale.command(epilog="Example: phantomdb scale cancel")
@remote
def cancel(api: Remote) -> None:
    """Abandon the change of size that is under way, and pause its policy.

    Machines that were asked for still join. A drain goes on, unless it is cancelled with
    `phantomdb node drain --cancel`, and its machine is not released.
    """
    action = json.loads(api.admin.ask("DELETE", "/v1/scale/action"))
    change = describe_change(action["from"], action["to"])
    left = f" The machine of {action['victim']} is left to you." if action["victim"] else ""
    api.done(f"The decision to {change} is cancelled, and policy {action['policy']} paused.{left}")
