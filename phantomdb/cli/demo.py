"""`phantomdb demo`: a whole cluster here, on real data, with real trouble."""

import signal
import sys
from importlib.util import find_spec
from pathlib import Path

import click
from click.core import ParameterSource

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.cli.output import TerminalOutput
from phantomdb.server.node.world import RealWorld
lazy from phantomdb.tools.demo import run

FAILED, REFUSED, INTERRUPTED = 1, 3, 130


@click.command(
    epilog="Example: phantomdb demo --nodes 3 --load flights --trouble kill-leader",
)
@click.option(
    "--nodes",
    type=click.Choice(["1", "3"]),
    default="3",
    show_default=True,
    help="Number of nodes.",
)
@click.option(
    "--load",
    type=click.Choice(["flights", "bank", "orders", "wave", "regions"]),
    default="flights",
    show_default=True,
    help=(
        "Workload: New York's flights of 2013 (367,687 rows), bank transfers, order sagas, a "
        "wave of load, or two linked clusters."
    ),
)
@click.option(
    "--trouble",
    type=click.Choice(["none", "kill-leader", "failover"]),
    default="none",
    show_default=True,
    help="Fault to inject during writes: kill-leader (with flights) or failover (with bank).",
)
@click.option(
    "--add-node",
    is_flag=True,
    help="Add a node during writes, and show shards and tenants move (with flights).",
)
@click.option(
    "--keep", is_flag=True, help="Keep the cluster running until Ctrl-C, and keep its files."
)
@click.option(
    "--directory",
    type=click.Path(path_type=Path, file_okay=False),
    help="Directory for the nodes' data; it is kept.  [default: a temporary one]",
)
@click.option(
    "--rows",
    type=click.IntRange(min=1),
    metavar="N",
    help="Load at most N rows of each table.  [default: all]",
)
@click.option("--no-color", is_flag=True, help="Print without colours.")
def demo(
    *,
    nodes: str,
    load: str,
    trouble: str,
    add_node: bool,
    keep: bool,
    directory: Path | None,
    rows: int | None,
    no_color: bool,
) -> None:
    """Start a local cluster, load real data, query it, break it, and check that nothing is lost.

    Without --nodes, --load, --trouble and --add-node it is the whole tour: shards, the cache,
    search, vectors, a failover and a new node.

    The flights are distributed over 32 shards, and answers are compared with SQLite's on the same
    rows. With kill-leader, a leader gets SIGKILL during transfers across shards, and every sum and
    every acknowledged transfer is checked. With failover, the primary is killed, switched over and
    stopped, behind HAProxy if that is installed.

    The workload orders always kills a saga worker and, with three nodes, the leader. With wave, a
    scaling policy grows the cluster to five nodes and shrinks it again. With regions, two clusters
    are cut apart and written, and must converge.

    Exit codes: 0 all checks passed, 1 a check failed, 2 usage, 3 refused, 130 interrupted.
    """
    source_of = click.get_current_context().get_parameter_source
    if all(
        source_of(option) is ParameterSource.DEFAULT
        for option in ("nodes", "load", "trouble", "add_node")
    ):
        trouble, add_node = "kill-leader", True
    if trouble not in ("none", {"flights": "kill-leader", "bank": "failover"}.get(load)):
        raise click.UsageError(f"--trouble {trouble} cannot be used with --load {load}")
    if trouble != "none" and nodes == "1":
        raise click.UsageError(
            f"--trouble {trouble} needs --nodes 3: a single node cannot fail over"
        )
    if load == "wave" and nodes == "1":
        raise click.UsageError("--load wave needs --nodes 3: scaling never goes below that")
    if add_node and load != "flights":
        raise click.UsageError(f"--add-node cannot be used with --load {load}")
    # SIGTERM ends it as Ctrl-C does: with all of its processes.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    world = RealWorld.make()
    output = TerminalOutput(world.clock, no_color=no_color)
    try:
        if find_spec("psycopg") is None or find_spec("psycopg_pool") is None:
            raise Refused(
                "the demo needs psycopg and its pool",
                hint="In a clone of PhantomDB, run: pip install '.[demo]'",
            )
        plan = run.DemoOptions(int(nodes), load, trouble != "none", keep, directory, rows, add_node)
        failed = run.Demo(plan, output, world.clock, world.random).run()
    except PhantomError as error:
        output.fail(error)
        sys.exit(REFUSED if isinstance(error, Refused) else FAILED)
    except KeyboardInterrupt:
        output.say("Interrupted; all processes are ended.")
        sys.exit(INTERRUPTED)
    if failed:
        sys.exit(FAILED)
