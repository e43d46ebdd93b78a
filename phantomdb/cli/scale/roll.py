"""`phantomdb scale roll`: replaces the outdated pods of several StatefulSets, one at a time."""

import click

from phantomdb.cli.backups.local import on_sigterm
from phantomdb.cli.scale.statefulsets import with_statefulsets
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.scaler import rollout
from phantomdb.tools.scaler.provider import ProviderFailed
lazy from phantomdb.tools.scaler.statefulsets import KubernetesProvider

#: The interval between two looks at the pods.
_LOOK_S = 3.0


@click.command(epilog="Example: phantomdb scale roll --statefulset db-a,db-b,db-c --in-cluster")
@with_statefulsets
def roll(provider: KubernetesProvider) -> None:
    """Replace outdated pods one at a time across StatefulSets, until stopped.

    A running pod is deleted only while all others are ready. The StatefulSets need the update
    strategy OnDelete. The manifests for three zones run this.
    """
    on_sigterm(0)
    clock, printed = RealWorld.make().clock, ""
    while True:
        if (state := _step(provider)) != printed:
            click.echo(printed := state)
        clock.sleep(_LOOK_S)


def _step(provider: KubernetesProvider) -> str:
    """Delete the next pod if it is time, and return a line for the log."""
    try:
        pods = provider.pods()
        if (pod := rollout.next_to_replace(pods)) is None:
            return rollout.describe(pods)
        provider.delete_pod(pod)
    except ProviderFailed as error:
        return error.message
    return f"replacing {pod.name}"
