"""The options and exit codes of the commands that talk to Kubernetes alone."""

import functools
import sys
from collections.abc import Callable
from importlib.util import find_spec
from pathlib import Path

import click

from phantomdb.base.errors import PhantomError, Refused, UsageError
from phantomdb.cli.output import TerminalOutput
from phantomdb.server.node.world import RealWorld
lazy from phantomdb.tools.scaler.statefulsets import KubernetesProvider

_TIMEOUT_S = 60.0
_USAGE, _REFUSED = 2, 3


def with_statefulsets(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options that name StatefulSets to a command, and pass it a provider of them."""

    @click.option(
        "--statefulset", metavar="NAME,...", required=True, help="The nodes' StatefulSets."
    )
    @click.option(
        "--namespace", metavar="NAME", default="default", show_default=True, help="Their namespace."
    )
    @click.option(
        "--kubeconfig",
        type=click.Path(path_type=Path, exists=True, dir_okay=False),
        help="Log in with this file's context.",
    )
    @click.option("--in-cluster", is_flag=True, help="Log in as the pod's account.")
    @functools.wraps(command)
    def run(
        *,
        statefulset: str,
        namespace: str,
        kubeconfig: Path | None,
        in_cluster: bool,
        **own: object,
    ) -> None:
        if bool(kubeconfig) == in_cluster:
            raise click.UsageError("give either --kubeconfig or --in-cluster")
        try:
            if find_spec("kubernetes") is None:
                hint = "In a clone of PhantomDB, run: pip install '.[kubernetes]'"
                raise Refused("this command needs the Kubernetes client", hint=hint)
            names = statefulset.split(",")
            command(KubernetesProvider(names, namespace, kubeconfig, timeout_s=_TIMEOUT_S), **own)
        except PhantomError as error:
            TerminalOutput(RealWorld.make().clock).fail(error)
            sys.exit(_USAGE if isinstance(error, UsageError) else _REFUSED)

    return run
