"""Scaling in tests: policies, the plan, and `phantomdb scale run` as a process."""

import json
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, Self

from kit.cluster.availability import get
from kit.cluster.nodes import session, wait_until

from phantomdb.client.admin import Admin
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import NodeProcess
from phantomdb.tools.scaler.local import LocalProvider
from phantomdb.tools.scaler.provider import Members

#: How long a change of size may take.
SCALE_S = 240.0


def set_policy(node: NodeProcess, name: str, **fields: object) -> None:
    """Set an automatic policy on connections that decides quickly, unless `fields` differ."""
    policy = {"metric": "connections", "target": 10, "for_s": 1, "cooldown_s": 0, "mode": "auto"}
    Admin(node.admin).ask("PUT", "/v1/scale/policies", policy | {"name": name, **fields})


def wait_plan(node: NodeProcess, what: str, holds: Callable[[Any], object]) -> Any:
    """Wait until the plan fulfils a condition, and return it."""
    found = []

    def is_so() -> bool:
        code, text = Admin(node.admin).exchange("GET", "/v1/scale/plan")
        found.append(json.loads(text))
        if code == 200 and holds(found[-1]):
            return True
        node.watch(0.2)
        return False

    try:
        wait_until(node, what, is_so, seconds=SCALE_S)
    except AssertionError as error:
        error.add_note(json.dumps(found[-1:]))
        raise
    return found[-1]


def wait_rest(node: NodeProcess, nodes: int) -> Any:
    """Wait until the cluster has that many members, and its policy has measured them."""

    def is_resting(plan: Any) -> bool:
        is_measured = "per node for" in plan["why"] and not plan["action"]
        return is_measured and len(plan["members"]) == plan["wanted"] == nodes

    return wait_plan(node, f"the cluster rests at {nodes} nodes", is_resting)


def wait_paused(node: NodeProcess) -> str:
    """Wait until the first policy is paused, and return why."""
    plan = wait_plan(node, "the policy is paused", lambda it: it["policies"][0]["paused"])
    return plan["policies"][0]["paused"]


def decisions(node: NodeProcess, policy: str) -> dict[str, str]:
    """Return what a policy has decided, in order, and why."""
    rows = [it for it in get(node, "/v1/decisions?limit=1000") if it.get("policy") == policy]
    return {it["what"].removeprefix(f"policy {policy}: "): it["why"] for it in rows}


@contextmanager
def crowd(node: NodeProcess, connections: int) -> Iterator[None]:
    """Hold idle connections: a load that is exact on any machine."""
    with ExitStack() as stack:
        for _ in range(connections):
            stack.enter_context(session(node))
        yield


class Scaler:
    """`phantomdb scale run`, which can be killed and started again."""

    def __init__(self, command: list[str], log: Path) -> None:
        self.log = log
        self._command = command
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(self._command, stdout=log, stderr=log, env={})

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, _kind, error, _trace) -> None:
        self.kill()
        if error is not None:
            error.add_note(f"--- {self.log}\n{self.log.read_text()}")


def scaler(node: NodeProcess, *options: str) -> Scaler:
    """Return the runner for a node's cluster. It runs inside `with`."""
    command = [sys.executable, "-P", "-m", "phantomdb", "scale", "run", f"--address={node.admin}"]
    return Scaler([*command, *options], node.directory.parent / "scale.log")


@contextmanager
def local_scaler(node: NodeProcess, directory: Path) -> Iterator[Scaler]:
    """Run the local provider. Afterwards, end the nodes that it has left running."""
    world, nobody = RealWorld.make(), Members(get(node, "/cluster")["scope"], {})
    local = LocalProvider(directory, world.clock, world.random, world.clock.sleep, timeout_s=1)
    try:
        with scaler(node, "--provider=local", f"--directory={directory}") as running:
            yield running
    finally:
        for name in local.nodes(nobody):
            local.release(name, nobody)
