"""Each problem is found, and its commands exist and keep names as single words."""

import shlex

import click
import pytest

from phantomdb.cli import main
from phantomdb.server.console.problems import Advisor

NAME = "it's; $(x)"


def member(name, state="streaming", **changes):
    disk = {"free": 100 << 30, "total": 200 << 30, "reserve": 4 << 30}
    known = {"host": "10.0.0.1", "port": 5432, "api_url": "http://10.0.0.1:5434/", "version": "1"}
    return {"name": name, "state": state, "disk": disk, "lag_ms": 0, **known, **changes}


def advisor(*others, leaders=("n1", "n1", "n1"), **changes):
    groups = [{"id": at, "leader": leader} for at, leader in enumerate(leaders, start=1)]
    members = [member("n1", "running"), *others]
    return Advisor({"members": members, "groups": groups, "answered_by": "n1", **changes})


def session(pid, state="active", seconds=100, blockers=()):
    return {"pid": pid, "state": state, "statement_s": seconds, "blockers": blockers}


def link(state, lag_s=0):
    fields = {"name": NAME, "other": "h:1", "tables": [NAME], "reason": "", "database": NAME}
    return {"unmet": [], "links": [fields | {"state": state, "lag_s": lag_s}]}


LOW = {"free": 5 << 30, "reserve": 4 << 30}
STATUS = {"waiting": None, "draining": ["n2"], "job": None, "paused": False}
SAGA = {"id": "1", "name": "order", "version": 1, "key": NAME, "error": "", "overdue_s": None}
HOLD = {"name": "h", "updated_s": 3_600, "expires_in_s": 9}
CASES = {
    "The cluster has no backup": advisor().of_backups({}),
    "The newest backup is 3 d old": advisor().of_backups({"full": 9e6, "changes": 3 * 86_400}),
    "n2 is unreachable": advisor(member("n2", "unreachable")).of_cluster(),
    "n2 is silent": advisor(member("n2", "silent")).of_cluster(),
    "n1 has no quorum": advisor(member("n2", "stopped"), leaders=[None] * 3).of_cluster(),
    "1 shard group has no leader": advisor(leaders=["n1", "n1", None]).of_cluster(),
    "The disk of n2 is full": advisor(member("n2", "degraded", disk=LOW)).of_cluster(),
    "The disk of n2 is nearly full": advisor(member("n2", disk=LOW)).of_cluster(),
    "The disk of n2 does not respond": advisor(member("n2", "stalled")).of_cluster(),
    "n2 lags by 9 s": advisor(member("n2", "running", lag_ms=9_000)).of_cluster(),
    "The nodes run 1 and 2": advisor(member("n2", version="2")).of_cluster(),
    "The link between n1 and n2 is routed through n3": advisor(
        impaired_links=[{"nodes": ["n1", "n2"], "state": "routed", "via": "n3"}]
    ).of_cluster(),
    "The link between n1 and n2 is down": advisor(
        impaired_links=[{"nodes": ["n1", "n2"], "state": "down", "via": None}]
    ).of_cluster(),
    "A removed node is still a voter of 2 groups": advisor(
        groups_with_removed_voters=[2, 3]
    ).of_cluster(),
    "Maintenance mode is on": advisor(pause=True).of_cluster(),
    "A drain cannot go on": advisor().of_rebalancing(STATUS | {"waiting": "no node is free"}),
    "Job 7 failed": advisor().of_rebalancing(
        STATUS | {"job": {"id": 7, "state": "failed", "error": ""}}
    ),
    f"The scaling policy {NAME} is paused": advisor().of_policies([{"name": NAME, "paused": "x"}]),
    "h has not advanced for 60 min": advisor().of_holds([HOLD | {"kind": "backup"}]),
    "h has not advanced for 2 h": advisor().of_holds([HOLD | {"kind": "feed", "updated_s": 7_200}]),
    "The placement rules cannot be met": advisor().of_regions({"unmet": ["x"], "links": []}),
    f"The link {NAME} is stopped": advisor().of_regions(link("stopped")),
    f"The link {NAME} lags by 8 s": advisor().of_regions(link("running", 8)),
    "Session 1 has blocked 1 statement for 100 s": advisor().of_activity(
        [session(1), session(2, blockers=[1]), session(3, blockers=[2])]
    ),
    "Session 1 has idled 100 s after BEGIN": advisor().of_activity(
        [session(1, "idle in transaction"), session(2, "idle in transaction", 3)]
    ),
    f"The saga order {NAME} is stuck": advisor().of_sagas([SAGA | {"state": "stuck"}], NAME),
    "Sagas of order, version 1, wait for a worker": advisor().of_sagas(
        [SAGA | {"state": "running", "overdue_s": 60}] * 2, NAME
    ),
    "1 index gives partial results": advisor().of_indexes([{"name": "a", "colour": "red"}]),
    "The cache is full": advisor().of_cache({"resp_full": 1}),
}


@pytest.mark.parametrize("title", CASES)
def test_a_problem_comes_with_commands_that_exist(title):
    [problem] = CASES[title]
    assert problem.title == title
    assert problem.steps
    for _, line in problem.steps:
        program, *words = shlex.split(line)
        assert "$(x)" not in words, "a name was split"
        command = main
        while program == "phantomdb" and isinstance(command, click.Group):
            command = command.get_command(click.Context(command), words.pop(0))
            assert command is not None, line
            known = {flag for parameter in command.params for flag in parameter.opts}
        assert program != "phantomdb" or {it for it in words if it.startswith("--")} <= known, line


def test_a_move_that_copies_its_rows_is_no_problem():
    moving = {"waiting": "group 4 waits for n5 to copy its rows", "job": {"state": "running"}}
    assert not list(advisor().of_rebalancing(STATUS | moving))


def test_a_healthy_cluster_has_no_problem():
    healthy = advisor(member("n2"))
    assert not [*healthy.of_cluster(), *healthy.of_rebalancing(STATUS)]
    assert not [*healthy.of_regions(link("running")), *healthy.of_activity([session(1)])]
