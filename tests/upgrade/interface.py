"""Observes an installed release from outside: its flags, routes, JSON keys and metric names.

`record.py` stores the result for a release, and `test_interface.py` compares today's with it.
"""

import http.client
import json
import re
import subprocess
from collections.abc import Iterator

from kit.cluster import SYSTEM_GROUP, leader_of

from phantomdb.tools.processes import Cluster, NodeProcess

#: Run by the release's interpreter. Prints one line for each command, flag and variable.
LIST_FLAGS = """
import click
from phantomdb.cli import main

def walk(command, path, parent):
    context = click.Context(command, parent, path.split()[-1], **command.context_settings)
    print(path)
    for param in command.params:
        if isinstance(param, click.Argument):
            print(path, param.name.upper())
            continue
        for flag in param.opts + param.secondary_opts:
            print(path, flag)
            for choice in getattr(param.type, "choices", ()):
                print(path, flag, choice)
        if param.envvar:
            for name in [param.envvar] if isinstance(param.envvar, str) else param.envvar:
                print(path, f"${name}")
        elif context.auto_envvar_prefix:
            print(path, f"${context.auto_envvar_prefix}_{param.name.upper()}")
    if isinstance(command, click.Group):
        for name in command.list_commands(context):
            walk(command.get_command(context, name), f"{path} {name}", context)

walk(main, "phantomdb", None)
"""
HEALTH_CHECKS = """/ /primary /read-write /master /leader /replica /sync /synchronous /quorum /async
    /asynchronous /standby-leader /standby_leader /read-only-sync /read-only-synchronous
    /read-only-quorum /read-only /writable /health /readiness /liveness /patroni"""
READS = """/cluster /metrics /history /config /v1/decisions /v1/audit /v1/tokens /v1/shards
    /v1/rebalance /v1/rebalance/plan /v1/regions /v1/whoami /v1/scale/usage /v1/scale/plan
    /v1/scale/policies /v1/now /v1/holds"""
#: Requests that change something, with bodies that leave the nodes running in their roles.
WRITES: list[tuple[str, str, object]] = [
    ("POST", "/v1/tokens", {"role": "postgres", "seconds": 60}),
    ("DELETE", "/v1/tokens", {"id": "none"}),
    ("PATCH", "/config", {}),
    ("PUT", "/config", {}),
    ("POST", "/reload", {}),
    ("POST", "/switchover", {}),
    ("DELETE", "/switchover", {}),
    ("POST", "/failover", {}),
    ("POST", "/restart", {"role": "none"}),
    ("DELETE", "/restart", {}),
    ("POST", "/sigterm", {"grace_s": -1}),
    ("POST", "/reinitialize", {}),
    ("PUT", "/v1/holds", {"name": "kept", "ttl_s": 600}),
    ("DELETE", "/v1/holds", {"name": "none"}),
    ("PUT", "/v1/scale/policies", {"name": "busy", "metric": "cpu", "target": 60}),
    ("DELETE", "/v1/scale/policies", {"name": "none"}),
    ("POST", "/v1/nodes/drain", {}),
    ("POST", "/v1/nodes/remove", {}),
    ("PATCH", "/v1/regions", {}),
    ("POST", "/v1/changes", {}),
    ("POST", "/v1/backup/plan", {}),
    ("POST", "/v1/backup/page", {}),
]
#: Commands that only read, and have `--json`.
COMMANDS = (
    "status",
    "node list",
    "node show n1",
    "ha list",
    "ha history",
    "decision list",
    "token list",
    "audit",
)
TIMEOUT_S = 60


def flags(python: str) -> set[str]:
    """Return the commands, flags, choices and variables of an interpreter's `phantomdb`."""
    return set(_output([python, "-P", "-c", LIST_FLAGS]).splitlines())


def served(python: str, cluster: Cluster) -> dict[str, set[str]]:
    """Return the routes, JSON keys and metrics of a running cluster."""
    primary = leader_of(cluster, SYSTEM_GROUP)
    replica = next(node for node in cluster.nodes if node is not primary)
    found: dict[str, set[str]] = {"routes": set(), "json_keys": set(), "metrics": set()}
    reads = [("GET", path, None) for path in f"{HEALTH_CHECKS} {READS}".split()]
    checks = [(how, path, None) for how in ("HEAD", "OPTIONS") for path in HEALTH_CHECKS.split()]
    for node, requests in ((primary, WRITES + reads + checks), (replica, reads)):
        for method, path, body in requests:
            status, text = _request(node, method, path, body)
            if status == 405 or (status == 404 and method != "DELETE"):
                continue
            found["routes"].add(f"{method} {path}")
            if path == "/metrics":
                found["metrics"].update(_metrics(text))
            elif text.startswith(("{", "[")):
                found["json_keys"].update(_keys(json.loads(text), f"{method} {path} "))
    for command in COMMANDS:
        words = [*command.split(), "--json", "--address", str(primary.admin)]
        for line in _output([python, "-P", "-m", "phantomdb", *words]).splitlines():
            found["json_keys"].update(_keys(json.loads(line), f"phantomdb {command} "))
    return found


def _output(command: list[str]) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert done.stdout or done.returncode == 0, f"{command[-5:]}: {done.stderr}"
    return done.stdout


def _request(node: NodeProcess, method: str, path: str, body: object) -> tuple[int, str]:
    connection = http.client.HTTPConnection(node.admin.host, node.admin.port, timeout=TIMEOUT_S)
    try:
        connection.request(method, path, None if body is None else json.dumps(body))
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


def _keys(value: object, path: str) -> Iterator[str]:
    """Yield the path of every key in a JSON value, as `jq` writes it."""
    if isinstance(value, dict):
        for key, inner in value.items():
            yield f"{path}.{key}"
            yield from _keys(inner, f"{path}.{key}")
    elif isinstance(value, list):
        for inner in value:
            yield from _keys(inner, f"{path}[]")


def _metrics(text: str) -> Iterator[str]:
    """Yield each metric's name with its type, and with each of its labels."""
    for line in text.splitlines():
        if line.startswith("# TYPE "):
            yield line.removeprefix("# TYPE ")
        elif found := re.match(r"(\w+)\{(.*)\}", line):
            for label in re.findall(r'(\w+)="(?:[^"\\]|\\.)*"', found[2]):
                yield f"{found[1]}{{{label}}}"
