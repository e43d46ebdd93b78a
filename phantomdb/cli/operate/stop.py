"""`phantomdb stop`: drain and stop a node."""

import json

import click

from phantomdb.base.errors import UnknownOutcome
from phantomdb.cli.operate.remote import YES, Remote, remote
from phantomdb.client.transport import Unreachable
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import Deadline

#: The polling interval while the node stops.
_LOOK_S = 0.1


@click.command(epilog="Example: phantomdb stop --address 127.0.0.1:5434 --grace 30")
@remote
@click.option(
    "--grace",
    type=click.IntRange(0, 3_600),
    metavar="SECONDS",
    help="Time that open transactions get to finish.  [default: 5]",
)
@click.option("--now", "is_now", is_flag=True, help="Do not wait for load balancers or sessions.")
@YES
def stop(api: Remote, *, grace: int | None, is_now: bool, is_sure: bool) -> None:
    """Drain and stop the node at --address, as SIGTERM does.

    Waits until the node has closed its listeners. Needs phantom_operator. It works without a
    quorum too, unless the login is a token.
    """
    api.cluster()  # Whether it is a node.
    name = json.loads(api.admin.ask("GET", "/patroni"))["patroni"]["name"]
    if not is_sure and click.prompt(f"Type {name} to stop it", err=True) != name:
        raise click.Abort
    api.admin.ask("POST", "/sigterm", {"grace_s": 0 if is_now else grace})
    clock = RealWorld.make().clock
    deadline = Deadline(clock, api.admin.timeout_s + (grace or 0))
    while deadline.left_s:
        try:
            api.admin.ask("GET", "/liveness")
        except Unreachable as error:
            if isinstance(error.__cause__, ConnectionRefusedError):
                api.done(f"{name} has stopped")
                return
        clock.sleep(_LOOK_S)
    raise UnknownOutcome(f"{name} was asked to stop, but is still running", hint="See its log.")
