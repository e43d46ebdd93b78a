"""The wave demo: a policy grows three nodes to five under load, and shrinks them again.

One writer books transfers across shards throughout, while an auditor sums the balances. A crowd of
readers comes and goes. `phantomdb scale run` is killed and restarted in the middle of the growth,
and again in the middle of a drain.
"""

import json
import os
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from threading import Event  # noqa: TID251 - the demo is not a node
from typing import Any

import psycopg

from phantomdb.base.errors import NoLeader, UnknownOutcome
from phantomdb.base.world import Clock, Random
from phantomdb.client.admin import Admin
from phantomdb.client.transactions import execute
from phantomdb.tools.demo.check import Checks
from phantomdb.tools.demo.sessions import StatementOutcome, connect, outcome
from phantomdb.tools.demo.trouble import NoRecovery, Writer, check_books, check_sums, transfers
from phantomdb.tools.demo.wave.chart import Chart
from phantomdb.tools.processes import PHANTOMDB, STOP_S, Cluster, Deadline, NodeProcess, Program
from phantomdb.tools.scaler.local import LocalProvider
from phantomdb.tools.scaler.provider import Members

type Json = Mapping[str, Any]
SMALL, LARGE = 3, 5
SHARDS = 8
#: The crowd's statements per second, and the policy's target for each node. The crowd needs five
#: nodes even if a slow machine serves only half of it.
CROWD_RATE, TARGET = 600, 60
#: How long each half of the wave may take.
PHASE_S = 300.0
#: The writer's pause between two transfers.
PAUSE_S = 0.2
#: The crowd sends its statements in bursts at this interval.
_BURST_S = 0.05
_POLICY = {"name": "wave", "metric": "statements", "target": TARGET, "mode": "auto"}
_POLICY |= {"min_nodes": SMALL, "max_nodes": LARGE, "for_s": 3, "cooldown_s": 2}


class _Scaler(Program):
    """The process of `phantomdb scale run`, and the nodes that it starts."""

    def __init__(self, cluster: Cluster) -> None:
        self.directory = cluster.directory / "scaled"
        command = [*PHANTOMDB, "scale", "run", "--provider=local", f"--directory={self.directory}"]
        command += [f"--address={cluster.nodes[0].admin}"]
        super().__init__(command, cluster.directory / "scale.log")

    def restart(self) -> None:
        """Send SIGKILL if it runs, and start it."""
        self.kill()
        # A login from the environment is meant for another cluster.
        environment = {
            k: value for k, value in os.environ.items() if not k.startswith("PHANTOMDB_")
        }
        self.start(environment=environment)


class _Wave:
    """One run."""

    def __init__(self, cluster: Cluster, checks: Checks, clock: Clock) -> None:
        self._cluster, self._checks, self._clock = cluster, checks, clock
        self._admin = Admin(cluster.nodes[0].admin)
        self.scaler = _Scaler(cluster)
        self.writer = Writer(cluster.nodes[0], transfers.book, cluster.watch, clock)
        self.chart = Chart(checks.output, clock, load_max=CROWD_RATE * 1.25, nodes_max=LARGE)
        self.plan: Json = self.get("/v1/scale/plan")
        self._shown = 0

    def get(self, path: str) -> Any:
        """Return the JSON of an admin route."""
        return json.loads(self._admin.ask("GET", path))

    def until(self, what: str, holds: Callable[[Json], object]) -> None:
        """Book transfers and draw, until the plan fulfils a condition. Raises `NoRecovery`."""
        deadline = Deadline(self._clock, PHASE_S)
        while not holds(self.plan):
            paused = [policy["paused"] for policy in self.plan["policies"] if policy["paused"]]
            if paused or not deadline.left_s:
                raise NoRecovery(f"the cluster did not {what}: {self.plan['why']}")
            self.writer.write_until(len(self.writer.writes.acknowledged) + 1)
            self._cluster.watch(PAUSE_S)
            with suppress(NoLeader, UnknownOutcome):
                self._look()

    def _look(self) -> None:
        self.plan = self.get("/v1/scale/plan")
        if self.chart.is_due():
            self._note_decisions()
            load = sum(
                member["usage"]["statements"] for member in self.plan["members"] if member["usage"]
            )
            self.chart.draw(load, len(self.plan["members"]))

    def _note_decisions(self) -> None:
        for row in self.get("/v1/decisions?limit=20"):
            if row["kind"] == "scale" and row["id"] > self._shown:
                self._shown = row["id"]
                self.chart.note(row["what"].partition(": ")[2])

    def _interrupt(self) -> None:
        """Kill the scaler once it has begun to change the size, and start it again."""
        nodes = self.plan["nodes"]

        def has_begun(plan: Json) -> bool:
            action = plan["action"]
            return plan["nodes"] != nodes or (action is not None and action["state"] != "decided")

        self.until("change its size", has_begun)
        self.scaler.restart()
        with suppress(NoLeader, UnknownOutcome):
            self._note_decisions()
        self.chart.note("kill -9 of `scale run`")

    def rise_and_fall(self) -> dict[str, int]:
        """Run the wave, and return each node's copies at its crest."""
        self.scaler.restart()
        self._admin.ask("PUT", "/v1/scale/policies", _POLICY)
        self.until("rest", _is_resting_at(SMALL))
        with _crowd(self._cluster.nodes[1], self._clock):
            self.chart.note("the crowd comes")
            self._interrupt()
            self.until(f"grow to {LARGE} nodes", _is_resting_at(LARGE))
            copies = {node["name"]: node["copies"] for node in self.get("/v1/rebalance")["nodes"]}
        self.chart.note("the crowd leaves")
        self._interrupt()
        self.until(f"shrink to {SMALL} nodes", _is_resting_at(SMALL))
        self.chart.note("at rest")
        self.until("rest", lambda _: not self.chart.has_notes())
        self._admin.ask("DELETE", "/v1/scale/policies", {"name": "wave"})
        return copies


def _is_resting_at(nodes: int) -> Callable[[Json], bool]:
    def holds(plan: Json) -> bool:
        # A reason begins with the metric once a whole window has been measured.
        is_measured = plan["why"].startswith("statements")
        return is_measured and plan["nodes"] == plan["wanted"] == nodes and not plan["action"]

    return holds


def run(cluster: Cluster, checks: Checks, clock: Clock, random: Random) -> None:
    """Run the wave on a cluster of three, and check the sizes and the books."""
    output = checks.output
    with connect(cluster.nodes[0].pg) as db:
        execute(db, t"SET citus.shard_count = {SHARDS:l}")
        transfers.open_accounts(db)
    output.heading("A wave of load, and a policy that follows it")
    output.say(
        f"phantomdb scale policy set wave --metric statements --target {TARGET} "
        f"--min-nodes {SMALL} --max-nodes {LARGE} --for 3 --cooldown 2 --mode auto"
    )
    wave = _Wave(cluster, checks, clock)
    output.say(f"phantomdb scale run --provider local --directory {wave.scaler.directory}")
    output.say("")
    local = LocalProvider(wave.scaler.directory, clock, random, Event().wait, timeout_s=STOP_S)
    nobody = Members(wave.plan["cluster"], {})
    try:
        with closing(wave.writer), transfers.auditing(cluster.nodes[2], pause_s=PAUSE_S) as sums:
            copies = wave.rise_and_fall()
    finally:
        wave.scaler.kill()
        left = local.nodes(nobody)
        for name in left:
            local.release(name, nobody)
    output.heading("Decisions")
    rows = [
        decision for decision in wave.get("/v1/decisions?limit=200") if decision["kind"] == "scale"
    ]
    output.table(("what", "why"), [(row["what"], row["why"]) for row in rows])
    output.say("")
    shares = ", ".join(f"{name} {count}" for name, count in copies.items())
    is_spread = len(copies) == LARGE and all(copies.values())
    checks.add(f"{LARGE} nodes held shards at the crest", holds=is_spread, detail=shares)
    checks.add("the added nodes are released", holds=not left, detail=", ".join(left))
    check_sums(sums, checks, when=" during the wave")
    for node in cluster.nodes:
        check_books(node, wave.writer.writes, checks, when="after the wave")


@contextmanager
def _crowd(node: NodeProcess, clock: Clock) -> Iterator[None]:
    """Read balances at `CROWD_RATE` while the block runs."""
    stop, burst = Event(), [[account] for account in range(round(CROWD_RATE * _BURST_S))]

    def read() -> None:
        with connect(node.pg) as db:
            db.execute("SET phantom.follower_reads = nearest")
            while not stop.is_set():
                pause = Deadline(clock, _BURST_S)
                try:
                    db.cursor().executemany("SELECT balance FROM accounts WHERE id = $1", burst)
                except psycopg.Error as error:
                    if outcome(error, db) is not StatementOutcome.RETRY:
                        raise
                stop.wait(pause.left_s)

    with ThreadPoolExecutor(1) as thread:
        reader = thread.submit(read)
        try:
            yield
        finally:
            stop.set()
        reader.result()
