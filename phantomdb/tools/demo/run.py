"""Runs the demo: starts and loads a cluster, queries it, injects faults and adds a node."""

import shutil
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg

from phantomdb.base.errors import InUse, PhantomError
from phantomdb.base.world import Clock, Random
from phantomdb.tools.demo import (
    bank,
    cache,
    flights,
    regions,
    search,
    shards,
    trouble,
    vectors,
    wave,
)
from phantomdb.tools.demo.check import Check, Checks
from phantomdb.tools.demo.load import Loader, compare_counts
from phantomdb.tools.demo.oracle import Oracle, differences
from phantomdb.tools.demo.orders import run as orders
from phantomdb.tools.demo.output import Output
from phantomdb.tools.demo.questions import QUESTIONS
from phantomdb.tools.demo.sessions import DATABASE, connect, explain
from phantomdb.tools.demo.trouble import growth
from phantomdb.tools.processes import Cluster

#: Rows of an answer that are shown; all are compared.
SHOWN_ROWS = 6
#: The interval between checks that a kept cluster's nodes are still running.
KEEP_LOOK_S = 1.0


@dataclass(frozen=True, slots=True)
class DemoOptions:
    """The demo's options. `rows_max` bounds each table, `directory` is kept if it is given."""

    nodes: int
    load: str
    has_trouble: bool
    keep: bool
    directory: Path | None
    rows_max: int | None
    adds_node: bool = False

    def __post_init__(self) -> None:
        assert self.nodes > 1 or not self.has_trouble, "a single node cannot fail over"


class DemoFailed(PhantomError):
    """A statement or connection failed unexpectedly."""


class Demo:
    """One run."""

    def __init__(self, plan: DemoOptions, output: Output, clock: Clock, random: Random) -> None:
        self._plan = plan
        self._output = output
        self._clock = clock
        self._random = random
        self._checks = Checks(output)

    def run(self) -> list[Check]:
        """Run the demo, and return the checks that failed.

        Raises `DataMissing` or another error if the demo could not run. All processes are always
        stopped. After a failure, a temporary directory is kept for its logs.
        """
        plan, output = self._plan, self._output
        start_ns = self._clock.monotonic_ns()
        folder = flights.find() if plan.load == "flights" else None
        with self._directory() as directory:
            cluster = Cluster(
                directory,
                nodes=plan.nodes,
                clock=self._clock,
                random=self._random,
                serves_resp=folder is not None,
                serves_search=folder is not None,
            )
            output.heading(f"A cluster of {plan.nodes} in {directory}")
            with cluster:
                try:
                    self._run_on(cluster, folder)
                except (psycopg.Error, PhantomError) as error:
                    cluster.watch(0)  # A node that has ended explains more than what it led to.
                    if isinstance(error, psycopg.Error):
                        raise DemoFailed(explain(error)) from error
                    raise
                seconds = (self._clock.monotonic_ns() - start_ns) / 1e9
                self._sum_up(seconds)
                if plan.keep:
                    self._keep(cluster)
        return self._checks.failed

    def _run_on(self, cluster: Cluster, folder: Path | None) -> None:
        plan, output, checks = self._plan, self._output, self._checks
        output.table(
            ("node", "pid", "psql", "console"),
            [
                (node.name, str(node.pid), _url(node.pg.port), f"http://{node.admin}/ui")
                for node in cluster.nodes
            ],
        )

        # The other loads have their own scenes.
        if plan.load == "orders":
            orders.run(cluster, checks, self._clock)
            return
        if plan.load == "wave":
            wave.run(cluster, checks, self._clock, self._random)
            return
        if plan.load == "regions":
            regions.run(cluster, checks, self._clock, self._random)
            return
        if folder is None:
            bank.run(cluster, checks, self._clock, self._random, fails=plan.has_trouble)
            return

        with closing(Oracle()) as oracle:
            self._show_flights(cluster, folder, oracle)

    def _show_flights(self, cluster: Cluster, folder: Path, oracle: Oracle) -> None:
        plan, output, checks = self._plan, self._output, self._checks

        # Load the flights, and show each feature on them.
        output.heading("Load: what left New York's airports in 2013")
        Loader(cluster, output, self._clock).load(folder, oracle, checks, rows_max=plan.rows_max)
        output.heading("Shards")
        shards.show(cluster, checks, self._clock)
        output.heading("A query runs on all nodes")
        shards.show_plan(cluster, output)
        output.heading("Questions, with SQLite's answers beside")
        self._ask(cluster, oracle)
        output.heading("Redis protocol: a cache that is never stale")
        cache.show(cluster, checks)
        output.heading("Search with Elasticsearch's API")
        search.show(cluster, checks)
        output.heading("Vectors with pgvector's SQL: hours with similar weather")
        vectors.show(cluster, checks)

        # Disturb the cluster, and check that no row was lost.
        writes = None
        if plan.has_trouble:
            output.heading("Trouble: kill -9 of a leader, during transfers across shards")
            writes = trouble.kill_leader(cluster, output, checks, self._clock)
        if plan.adds_node:
            output.heading("Growth: a node joins, and shards move to it during transfers")
            growth.add_node(cluster, checks, self._clock, writes)
        if plan.has_trouble or plan.adds_node:
            wanted = [oracle.count(table) for table in flights.TABLES]
            name = "every node still counts all rows"
            compare_counts(name, cluster.nodes, wanted, checks)

    def _ask(self, cluster: Cluster, oracle: Oracle) -> None:
        for at, question in enumerate(QUESTIONS, start=1):
            node = cluster.nodes[at % len(cluster.nodes)]
            name = f"answer {at} is SQLite's"
            self._output.say("")
            self._output.say(f"{at}. {question.title}")
            with connect(node.pg) as connection:
                start_ns = self._clock.monotonic_ns()
                try:
                    cursor = connection.execute(question.sql)
                    rows = cursor.fetchall()
                except psycopg.Error as error:
                    self._checks.add(name, holds=False, detail=explain(error))
                    continue
                took_ms = (self._clock.monotonic_ns() - start_ns) / 1e6
                columns = [column.name for column in cursor.description or ()]
            wrong = differences(rows, oracle.answer(question.oracle_sql))
            self._output.table(columns, rows, rows_max=SHOWN_ROWS)
            detail = "; ".join(wrong) or f"rows: {len(rows)}, {took_ms:,.0f} ms on {node.name}"
            self._checks.add(name, holds=not wrong, detail=detail)

    def _sum_up(self, seconds: float) -> None:
        checks = self._checks
        self._output.heading("Summary")
        for check in checks.failed:
            self._output.verdict(check.name, holds=False, detail=check.detail)
        held = len(checks.done) - len(checks.failed)
        self._output.say(f"{held} of {len(checks.done)} checks hold; {seconds:.0f} s.")

    def _keep(self, cluster: Cluster) -> None:
        """Leave the cluster running until it is interrupted or one of its nodes ends."""
        url = _url(cluster.nodes[0].pg.port)
        self._output.say(f"The cluster stays: psql {url}. Ctrl-C ends it.")
        try:
            while True:
                cluster.watch(KEEP_LOOK_S)
        except KeyboardInterrupt:
            self._output.say("Ending it.")

    @contextmanager
    def _directory(self) -> Iterator[Path]:
        """Yield a directory for the nodes: the given one, or else a temporary one."""
        named = self._plan.directory
        if named is not None:
            named.mkdir(parents=True, exist_ok=True)
            if any(named.iterdir()):
                raise InUse(
                    f"{named} is not empty",
                    hint="The demo starts with nothing; name a new directory.",
                )
            yield named.resolve()
            return
        own = Path(tempfile.mkdtemp(prefix="phantomdb-demo-"))
        is_wanted = True  # Whatever goes wrong, its logs say more.
        try:
            yield own
            is_wanted = self._plan.keep or bool(self._checks.failed)
        except KeyboardInterrupt:
            is_wanted = False
            raise
        finally:
            if is_wanted:
                self._output.say(f"Data and logs of the nodes stay in {own}.")
            else:
                shutil.rmtree(own, ignore_errors=True)


def _url(port: int) -> str:
    return f"postgresql://postgres@127.0.0.1:{port}/{DATABASE}"
