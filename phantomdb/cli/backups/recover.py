"""`phantomdb recover`: makes a new node from the survivors of a lost quorum."""

import json
import shlex
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import click

from phantomdb.base.errors import UsageError
from phantomdb.base.groups import FIRST_SHARD_GROUP
from phantomdb.cli.backups.local import local, on_sigterm
from phantomdb.cli.output import TerminalOutput
from phantomdb.feed import timestamp_ms
from phantomdb.tools.backup.restore import check_empty
from phantomdb.tools.recovery import copies
from phantomdb.tools.recovery.catalog import label
from phantomdb.tools.recovery.plan import RecoveryPlan, make_plan
from phantomdb.tools.recovery.write import write

_TERMINATED = 143
#: The most transactions that the report lists as text.
_LISTED_MAX = 20


def _groups(_context: click.Context, _parameter: click.Parameter, texts: list[str]) -> set[int]:
    words = [word.strip() for text in texts for word in text.split(",")]
    if not all(word.isdecimal() and int(word) >= FIRST_SHARD_GROUP for word in words):
        raise click.BadParameter(f"name shard groups by number, from {FIRST_SHARD_GROUP} on")
    return set(map(int, words))


@click.command(epilog="Example: phantomdb recover /var/lib/phantomdb --data /var/lib/new --yes")
@local
@click.argument(
    "directories", metavar="DIR...", nargs=-1, required=True, type=click.Path(path_type=Path)
)
@click.option(
    "--data",
    type=click.Path(path_type=Path, file_okay=False),
    required=True,
    metavar="NEW",
    help="The data directory to make. It must be absent or empty.",
)
@click.option("--yes", "writes", is_flag=True, help="Write NEW. Without this, only report.")
@click.option(
    "--latest",
    is_flag=True,
    help="Keep all that the survivors have, even if that tears transactions across shards.",
)
@click.option(
    "--empty-shard",
    "empty",
    multiple=True,
    callback=_groups,
    metavar="GROUP,...",
    help="Give up the rows of these shard groups, which no survivor has.",
)
@click.option(
    "--scratch",
    type=click.Path(path_type=Path, file_okay=False, exists=True),
    metavar="DIR",
    help="Where to put temporary copies of the survivors.  [default: beside NEW]",
)
def recover(
    output: TerminalOutput,
    *,
    directories: tuple[Path, ...],
    data: Path,
    writes: bool,
    latest: bool,
    empty: set[int],
    scratch: Path | None,
    as_json: bool,
) -> None:
    """Make a data directory from stopped nodes whose cluster has lost its majority for good.

    Each DIR is the data directory of a survivor, and is not changed. A node that starts in NEW is a
    new cluster of one, which others can join. It has whole transactions up to the reported time.
    """
    on_sigterm(_TERMINATED)
    scratch = scratch or next(parent for parent in data.resolve().parents if parent.is_dir())
    for directory in directories:
        if any(path.resolve().is_relative_to(directory.resolve()) for path in (data, scratch)):
            raise UsageError(f"NEW and --scratch must lie outside {directory}")
    check_empty(data)
    with copies.opened(directories, scratch) as survivors:
        plan = make_plan(list(survivors.values()), latest=latest, empty=empty)
        report = _report(plan, {survivor.node: str(path) for path, survivor in survivors.items()})
        if not as_json:
            _show(output, report)
        if writes:
            with output.gauge("groups") as show:
                write(plan, data, lambda done, total: show(done, total, "recovering"))
    if as_json:
        click.echo(json.dumps(report | {"data": str(data), "written": writes}))
    elif writes:
        output.say("Never start the old nodes again: two of them could form the old cluster.")
        output.say(f"Start the new one with: phantomdb start --data {shlex.quote(str(data))}")
    else:
        output.say(f"Nothing was written. Run this again with --yes to make {data}.")


def _time(ts: int | None) -> str | None:
    moment = datetime.fromtimestamp(timestamp_ms(ts or 0) / 1_000, UTC)
    return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z") if ts else None


def _report(plan: RecoveryPlan, directories: Mapping[int, str]) -> dict[str, Any]:
    sources = [
        {
            "group": group,
            "source": directories[replica.node],
            "complete_until": _time(replica.frontier),
            "last_commit": _time(replica.newest),
        }
        for group, replica in plan.sources.items()
    ]
    undecided = [
        {
            "transaction": decision.transaction.hex(),
            "outcome": "committed" if decision.commit else "aborted",
            "groups": decision.participants,
            "unknown_in": decision.silent,
        }
        for decision in plan.decisions
        if decision.silent
    ]
    return {
        "cut": _time(plan.cut),
        "ts": plan.cut and str(plan.cut),
        "may_be_torn": plan.may_tear,
        "groups": sources,
        "discarded_rows": dict(sorted(plan.discarded().items())),
        "undecided": undecided,
        "prepared": plan.prepared_names(),
        "emptied": [
            {"group": group, "tables": sorted(map(label, tables))}
            for group, tables in plan.emptied.items()
        ],
    }


def _show(output: TerminalOutput, report: Mapping[str, Any]) -> None:
    columns = ["group", "source", "complete until", "last commit"]
    output.table(columns, [[*group.values()] for group in report["groups"]])
    if report["cut"]:
        output.say(f"The cut is at {report['cut']}, in the cluster's time.")
        output.say("Later commits are lost; the survivors cannot show how many.")
    else:
        output.say("All that the survivors have is kept. Commits that they lack are lost.")
    if discarded := report["discarded_rows"]:
        output.table(["table", "rows written after the cut"], [*map(list, discarded.items())])
    if undecided := report["undecided"]:
        output.say(f"{len(undecided):,} commits across shards are unknown in some of their groups:")
        rows = [[*transaction.values()] for transaction in undecided[:_LISTED_MAX]]
        output.table(["transaction", "outcome", "groups", "unknown in"], rows)
    if prepared := report["prepared"]:
        output.say("These prepared transactions are lost, unless they were already committing:")
        output.table(["gid"], [[name] for name in prepared])
    for shard in report["emptied"]:
        output.say(f"Group {shard['group']} loses its rows of {', '.join(shard['tables'])}.")
    if report["may_be_torn"]:
        output.say(
            "Warning: transactions across shards may be torn. The new node rebuilds unique indexes"
            " and counts orphaned rows; `phantomdb decision list` then shows what it has found."
        )
    output.say("Sequences skip ahead. Backups, feeds and links must start from a full copy.")
