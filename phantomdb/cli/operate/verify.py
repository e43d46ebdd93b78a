"""`phantomdb verify`: checks a running cluster for damage."""

import json
import sys
from contextlib import suppress
from typing import TypedDict

import click

from phantomdb.base.errors import PhantomError, Refused, UsageError
from phantomdb.cli.operate.remote import YES, Remote, remote
from phantomdb.client.admin import Absent
from phantomdb.server.node.world import RealWorld

DAMAGED, INCOMPLETE = 1, 3
#: The interval between looks at the progress.
LOOK_S = 0.2
_PATH = "/v1/verify"


class _Check(TypedDict):
    name: str
    unit: str
    done: int
    total: int
    problems: list[str]
    failures: list[str]
    skipped: list[str]
    read_bytes: int
    counts: dict[str, int]


class _Run(TypedDict):
    id: str
    wanted: list[str]
    state: str
    checks: list[_Check]


@click.command(epilog="Example: phantomdb verify --address 127.0.0.1:5434")
@click.option(
    "--only",
    type=click.Choice(["files", "replicas", "search", "tables"]),
    multiple=True,
    help="Run just this check; may be repeated. `search` includes hnsw indexes.",
)
@click.option("--cancel", "cancels", is_flag=True, help="Stop the verification that the node runs.")
@click.option(
    "--end-dispute",
    "disputed",
    type=click.IntRange(1),
    metavar="GROUP",
    help="Trust the readable copies of a group's disputed rows, when the others are lost.",
)
@YES
@remote
def verify(
    there: Remote, *, only: tuple[str, ...], cancels: bool, disputed: int | None, is_sure: bool
) -> None:
    """Check all files, the replicas of each group, and the indexes and foreign keys of tables.

    The cluster keeps serving, and repairs damaged files and replicas. Unlike the weekly scrub,
    this reads at full speed. Ctrl-C stops it.

    Exit codes: 0 clean; 1 damage was found; 2 usage; 3 some data could not be checked.
    """
    if disputed:
        if only or cancels:
            raise UsageError("--end-dispute cannot be combined with --only or --cancel")
        _end_dispute(there, disputed, is_sure=is_sure)
        return
    if cancels:
        there.admin.ask("DELETE", _PATH)
        there.done("the verification is cancelled")
        return
    started = json.loads(there.admin.ask("POST", _PATH, {"checks": only or None}))
    try:
        checks = _follow(there, started)
    except KeyboardInterrupt:
        with suppress(PhantomError):
            there.admin.ask("DELETE", _PATH)
        raise

    is_damaged = any(check["problems"] for check in checks)
    is_clean = not is_damaged and not any(check["failures"] for check in checks)
    if there.as_json:
        click.echo(json.dumps({"clean": is_clean, "checks": checks}))
    elif is_damaged:
        there.output.say('`phantomdb status` shows repairs. See "Data is corrupt" in the runbooks.')
    if not is_clean:
        sys.exit(DAMAGED if is_damaged else INCOMPLETE)


def _end_dispute(there: Remote, group: int, *, is_sure: bool) -> None:
    if not is_sure:
        click.echo("An absent or unreadable copy may be the right one.", err=True)
        click.confirm(f"Trust the readable copies of group {group}?", abort=True, err=True)
    ended = json.loads(there.admin.ask("POST", f"{_PATH}/end-dispute", {"group": group}))
    kept = f"the rows on {' and '.join(ended['kept'])}" if ended["kept"] else "the readable rows"
    there.done(f"the dispute in group {group} has ended; {kept} count")


def _follow(there: Remote, run: _Run) -> list[_Check]:
    """Show the progress and the result of each check, and return them all."""
    for at in range(len(run["wanted"])):
        while len(run["checks"]) <= at:
            run = _look_again(there, run["id"])
        with there.output.gauge(run["checks"][at]["unit"]) as show:
            while run["state"] == "running" and len(run["checks"]) == at + 1:
                check = run["checks"][at]
                doing = f"checking {check['name']}"
                if check["unit"] in ("groups", "tables"):  # One of them may take long.
                    doing += f", {check['read_bytes'] >> 20:,} MiB read"
                show(check["done"], check["total"], doing)
                run = _look_again(there, run["id"])
        if not there.as_json:
            _print(there, run["checks"][at])
    return list(run["checks"])


def _look_again(there: Remote, run_id: str) -> _Run:
    RealWorld.make().clock.sleep(LOOK_S)
    with suppress(Absent):
        run: _Run = json.loads(there.admin.ask("GET", _PATH))
        if run["id"] == run_id and run["state"] != "cancelled":
            return run
    raise Refused("the verification was cancelled, or its node has restarted", hint="Run it again.")


def _print(there: Remote, check: _Check) -> None:
    holds = not check["problems"] and not check["failures"]
    counts = {check["unit"]: check["done"], **check["counts"]}
    detail = ", ".join(f"{count:,} {unit.replace('_', ' ')}" for unit, count in counts.items())
    there.output.verdict(check["name"], holds=holds, detail=detail)
    for problem in check["problems"]:
        there.output.say(f"  {problem}")
    for failure in check["failures"]:
        there.output.say(f"  not checked: {failure}")
    for skipped in check["skipped"]:
        there.output.say(f"  skipped: {skipped}")
