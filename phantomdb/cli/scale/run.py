"""`phantomdb scale run`: builds a provider from its options, and runs it."""

import json
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import click

from phantomdb.base.errors import Refused, UsageError
from phantomdb.cli.operate.remote import Remote, remote
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.scaler.command import CommandProvider
from phantomdb.tools.scaler.local import LocalProvider
from phantomdb.tools.scaler.provider import Provider
from phantomdb.tools.scaler.runner import JOIN_S, Runner
lazy from phantomdb.tools.scaler.statefulsets import KubernetesProvider

#: The options of each provider. It needs the first.
_OPTIONS_OF = {
    "local": ("directory", "node_config"),
    "command": ("command",),
    "kubernetes": ("statefulset", "namespace", "kubeconfig", "in_cluster"),
}
_FILE = click.Path(path_type=Path, exists=True, dir_okay=False)
_SECONDS = click.FloatRange(0.1, 86_400)


@dataclass(frozen=True, slots=True)
class _Options:
    provider: str
    provider_timeout: float
    directory: Path
    node_config: Path | None
    command: str
    statefulset: str
    namespace: str | None
    kubeconfig: Path | None
    in_cluster: bool


@click.command(epilog="Example: phantomdb scale run --provider local --directory ./nodes")
@remote
@click.option(
    "--provider",
    type=click.Choice(list(_OPTIONS_OF)),
    required=True,
    help="Where machines come from: local processes, your own program, or a StatefulSet.",
)
@click.option(
    "--directory",
    type=click.Path(path_type=Path, file_okay=False),
    help="For local: the directory of the new nodes' data and logs.",
)
@click.option("--node-config", type=_FILE, help="For local: the `start --config` of the new nodes.")
@click.option("--command", help="For command: the program, with its first arguments.")
@click.option("--statefulset", metavar="NAME,...", help="For kubernetes: the nodes' StatefulSets.")
@click.option(
    "--namespace", metavar="NAME", help="For kubernetes: their namespace.  [default: default]"
)
@click.option("--kubeconfig", type=_FILE, help="For kubernetes: log in with this file's context.")
@click.option("--in-cluster", is_flag=True, help="For kubernetes: log in as the pod's account.")
@click.option(
    "--provider-timeout",
    type=_SECONDS,
    default=120.0,
    show_default=True,
    metavar="SECONDS",
    help="How long one call of the provider may take.",
)
@click.option(
    "--join-timeout",
    type=_SECONDS,
    default=JOIN_S,
    show_default=True,
    metavar="SECONDS",
    help="How long new machines may take to join.",
)
def run(api: Remote, *, join_timeout: float, **given: Any) -> None:
    """Carry out the decisions of automatic policies, until SIGTERM or Ctrl-C.

    A node is drained and removed before its machine is released. The command may be killed and
    restarted at any point. If the provider fails or hangs, the policy is paused. Run one for each
    cluster.
    """
    options, world = _Options(**given), RealWorld.make()
    _check(options)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    with _provider(options, world) as provider:
        say = partial(_say, api, world)
        Runner(api.admin, provider, world.clock, say, join_s=join_timeout).run(world.clock.sleep)


def _check(options: _Options) -> None:
    for provider, names in _OPTIONS_OF.items():
        if provider == options.provider and not getattr(options, names[0]):
            raise UsageError(f"--provider {provider} needs --{names[0]}")
        for name in names:
            if provider != options.provider and getattr(options, name):
                raise UsageError(f"--{name.replace('_', '-')} is for --provider {provider}")
    # There is no default, since the current context of kubectl may be any cluster.
    if options.provider == "kubernetes" and bool(options.kubeconfig) == options.in_cluster:
        raise UsageError("--provider kubernetes needs either --kubeconfig or --in-cluster")


@contextmanager
def _provider(options: _Options, world: RealWorld) -> Iterator[Provider]:
    timeout_s = options.provider_timeout
    if options.provider == "command":
        yield CommandProvider(options.command, timeout_s=timeout_s)
    elif options.provider == "local":
        local = LocalProvider(
            options.directory,
            world.clock,
            world.random,
            world.clock.sleep,
            timeout_s=timeout_s,
            config=options.node_config,
        )
        with local.locked():
            yield local
    elif find_spec("kubernetes") is None:
        hint = "In a clone of PhantomDB, run: pip install '.[kubernetes]'"
        raise Refused("--provider kubernetes needs the Kubernetes client", hint=hint)
    else:
        namespace = options.namespace or "default"
        yield KubernetesProvider(
            options.statefulset.split(","), namespace, options.kubeconfig, timeout_s=timeout_s
        )


def _say(api: Remote, world: RealWorld, text: str) -> None:
    time = datetime.fromtimestamp(world.clock.wall_ns() / 1e9, UTC).isoformat(timespec="seconds")
    line = "".join(character if character.isprintable() else " " for character in text)
    click.echo(json.dumps({"time": time, "message": text}) if api.as_json else f"{time} {line}")
