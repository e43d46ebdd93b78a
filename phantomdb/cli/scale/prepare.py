"""`phantomdb scale prepare`: sets the sizes that a StatefulSet's manifest cannot hold."""

import click

from phantomdb.cli.scale.statefulsets import with_statefulsets
lazy from phantomdb.tools.scaler.statefulsets import KubernetesProvider


@click.command(
    epilog="Example: phantomdb scale prepare --statefulset db --volume-size 100Gi --in-cluster"
)
@with_statefulsets
@click.option(
    "--first-replicas",
    type=click.IntRange(1, 32),
    metavar="N",
    help="Scale a StatefulSet to N pods if it has one, as it does when it is new.",
)
@click.option("--volume-size", metavar="SIZE", help="Expand the pods' smaller claims to SIZE.")
def prepare(
    provider: KubernetesProvider, *, first_replicas: int | None, volume_size: str | None
) -> None:
    """Set the first size of a StatefulSet, or expand its volumes. The Helm chart runs this.

    It is safe to repeat, and never makes anything smaller.
    """
    if not (first_replicas or volume_size):
        raise click.UsageError("give --first-replicas or --volume-size")
    if first_replicas:
        provider.set_first_size(first_replicas)
    for claim in provider.expand_volumes(volume_size) if volume_size else ():
        click.echo(f"requested {volume_size} for {claim}")
