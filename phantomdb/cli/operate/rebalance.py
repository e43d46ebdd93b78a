"""`phantomdb rebalance`: plans, starts, shows and stops moves of shards."""

import json
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

import click
from tenacity import RetryError, Retrying, retry_if_exception, stop_after_delay, wait_fixed

from phantomdb.base.errors import PhantomError, Refused, UnknownOutcome
from phantomdb.base.retries import UNAVAILABLE
from phantomdb.cli.operate.remote import Remote, remote
from phantomdb.client.admin import Admin
from phantomdb.server.node.world import RealWorld

type Json = Mapping[str, Any]
#: The interval between requests for a job's progress.
POLL_S = 0.2
_BAR_WIDTH = 30
_UNITS = ("B", "KiB", "MiB", "GiB", "TiB")
#: The option of commands that wait for their moves.
NO_WAIT = click.option("--no-wait", is_flag=True, help="Return at once. The moves go on.")


@click.group(epilog="Example: phantomdb rebalance status")
def rebalance() -> None:
    """Move shards between nodes. Reads and writes go on meanwhile.

    Rebalancing starts by itself when a node joins, or has been unreachable for
    phantom.repair_after. Showing needs phantom_monitor, and starting and stopping phantom_operator.
    """


@rebalance.command(epilog="Example: phantomdb rebalance plan")
@remote
def plan(api: Remote) -> None:
    """Show each node's share, and the moves that `start` would make. Changes nothing."""
    reply = json.loads(api.admin.ask("GET", "/v1/rebalance/plan"))
    if api.as_json:
        api.show((), [reply])
        return
    _show_nodes(api, reply["nodes"])
    api.output.say("")
    if moves := reply["moves"]:
        _show_moves(api, moves)
        api.output.say(
            f"{len(moves)} moves, {_size(sum(move['size_bytes'] for move in moves))} to copy"
        )
    else:
        api.output.say("Nothing needs to move.")
    if databases := reply.get("databases_without_homes"):
        api.output.say(f"Every node stores the local tables of: {', '.join(databases)}.")
        api.output.say("To spread them, run SELECT phantom_database_distribute() in each.")


@rebalance.command(epilog="Example: phantomdb rebalance start")
@remote
@NO_WAIT
def start(api: Remote, *, no_wait: bool) -> None:
    """Make the planned moves, and let rebalancing start by itself again.

    Interrupting the command does not stop the moves.
    """
    admins = admins_of(api)
    job = json.loads(api.admin.ask("POST", "/v1/rebalance"))["job"]
    if job and not api.as_json:
        _show_moves(api, job["moves"])
    if job is None:
        api.done("Nothing needs to move.")
    elif no_wait:
        api.done(f"Job {job['id']} is running.")
    else:
        reply = follow(api, admins, lambda status: _has_ended(status["job"], job["id"]))
        _show_status(api, reply)
        if reply["job"]["id"] == job["id"] and reply["job"]["state"] != "finished":
            raise Refused(f"job {job['id']} has ended as {reply['job']['state']}")


@rebalance.command(epilog="Example: phantomdb rebalance status --wait")
@remote
@click.option("--wait", "waits", is_flag=True, help="Follow the progress until nothing moves.")
def status(api: Remote, *, waits: bool) -> None:
    """Show the running or last job, its progress and its unfinished moves."""
    if waits:
        _show_status(api, follow(api, admins_of(api), lambda status: status["state"] == "idle"))
    else:
        _show_status(api, json.loads(api.admin.ask("GET", "/v1/rebalance")))


@rebalance.command(epilog="Example: phantomdb rebalance stop")
@remote
def stop(api: Remote) -> None:
    """Cancel the running job, and pause rebalancing and repairs until `start`.

    Finished moves stay. Unfinished copies are dropped.
    """
    job = json.loads(api.admin.ask("DELETE", "/v1/rebalance"))["job"]
    what = "No job was running."
    if job:
        what = (
            f"Job {job['id']} is cancelled after {job['moves_done']} of {job['moves_total']} moves."
        )
    api.done(f"{what} Rebalancing and repairs are paused until `phantomdb rebalance start`.")


def _has_ended(job: Json, number: int) -> bool:
    return bool(job["id"] != number or job["state"] != "running")


def admins_of(api: Remote, *, without: str = "") -> list[Admin]:
    """Return clients of the given address and then of the other members, with `without` last."""
    cluster = api.cluster()
    others = [
        member
        for member in cluster.members
        if member.api_url and member.name != cluster.answered_by
    ]
    admins = [replace(api.admin, address=other.admin) for other in others if other.name != without]
    return [*admins, api.admin] if cluster.answered_by == without else [api.admin, *admins]


def follow(api: Remote, admins: Sequence[Admin], is_done: Callable[[Json], bool]) -> Json:
    """Show a progress bar until the status is done, and return that status.

    If a node fails, the next one is asked. Raises `UnknownOutcome` if none answers for the timeout.
    """
    clock, in_turn = RealWorld.make().clock, deque(admins)
    with api.output.gauge("moves") as show:
        while not is_done(reply := _ask_for_status(api, in_turn)):
            if (job := reply["job"]) and job["state"] == "running":
                note = "; ".join(filter(None, [_copied(job), reply["waiting"]]))
                show(job["moves_done"], job["moves_total"], note)
            elif reply["waiting"]:
                show(0, 0, f"waiting: {reply['waiting']}")
            clock.sleep(POLL_S)
    return reply


def _ask_for_status(api: Remote, admins: deque[Admin]) -> Json:
    """Ask the first of `admins`, and rotate them after each failure."""

    def may_pass(error: BaseException) -> bool:
        is_given = admins[0] is api.admin
        return isinstance(error, PhantomError) and (error.sqlstate in UNAVAILABLE or not is_given)

    retrying = Retrying(
        retry=retry_if_exception(may_pass),
        stop=stop_after_delay(api.admin.timeout_s),
        wait=wait_fixed(POLL_S),
        before_sleep=lambda _: admins.rotate(-1),
    )
    try:
        return dict(json.loads(retrying(lambda: admins[0].ask("GET", "/v1/rebalance"))))
    except RetryError as failure:
        hint = "The moves go on. See `phantomdb rebalance status`."
        raise UnknownOutcome(f"no node answers: {failure.__cause__}", hint=hint) from failure


def _show_status(api: Remote, reply: Json) -> None:
    if api.as_json:
        api.show((), [reply])
        return
    say = api.output.say
    _show_nodes(api, reply["nodes"])
    say("")
    if job := reply["job"]:
        done, total = job["moves_done"], job["moves_total"]
        filled = _BAR_WIDTH * done // total if total else _BAR_WIDTH
        say(f"Job {job['id']} ({job['kind']}, {job['author']}) is {job['state']}.")
        say(f"[{'#' * filled:.<{_BAR_WIDTH}}] {done} of {total} moves, {_copied(job)}")
        if job["error"]:
            say(job["error"])
        if left := [
            move for move in job["moves"] if move["state"] in ("running", "scheduled", "failed")
        ]:
            _show_moves(api, left)
    else:
        say("No job has run yet.")
    if reply["draining"]:
        say(f"Draining: {', '.join(reply['draining'])}")
    if reply["waiting"]:
        say(f"Waiting: {reply['waiting']}")
    if reply["paused"]:
        say("Rebalancing and repairs are paused until `phantomdb rebalance start`.")
    if reply["maintenance"]:
        say("Maintenance mode is on, so no job starts by itself.")


def _show_nodes(api: Remote, nodes: Sequence[Json]) -> None:
    api.output.table(
        ("node", "condition", "copies", "planned", "leaders", "size"),
        [
            (
                *(
                    node[key]
                    for key in ("name", "condition", "copies", "planned_copies", "leaders")
                ),
                _size(node["size_bytes"]),
            )
            for node in nodes
        ],
    )


def _show_moves(api: Remote, moves: Sequence[Json]) -> None:
    columns = ["group", "action", "from", "to", "size", "reason"]
    columns += ["state"] if "state" in moves[0] else []
    sized = [
        {**move, "size": _size(move["size_bytes"]) if move["size_bytes"] else None}
        for move in moves
    ]
    api.show(columns, sized)


def _copied(job: Json) -> str:
    return f"{_size(job['bytes_done'])} of {_size(job['bytes_total'])}"


def _size(size_bytes: int) -> str:
    power = min(max(size_bytes.bit_length() - 1, 0) // 10, len(_UNITS) - 1)
    return f"{size_bytes / 1024**power:.{1 if power else 0}f} {_UNITS[power]}"
