"""The kill-leader demo: a node gets SIGKILL during transfers across shards.

The victim leads the catalog's group and a third of the shards. One writer books numbered transfers
through a surviving node, while an auditor sums all balances through the other. The writer never
repeats a number, so each is acknowledged, refused or unknown. Then:

- every sum that the auditor read must be the opening total;
- acknowledged transfers must exist and refused ones must not, while unknown ones may;
- every balance must follow from the transfers that exist;
- the killed node must catch up after its restart, and all nodes must show the same transfers.

The gap is the longest time between two acknowledgements: the outage that the writer saw.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from itertools import pairwise

import psycopg

from phantomdb.base.errors import PhantomError
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.world import Clock
from phantomdb.client import view
from phantomdb.tools.demo.check import Checks
from phantomdb.tools.demo.load import Watch
from phantomdb.tools.demo.output import Output
from phantomdb.tools.demo.sessions import Connection, StatementOutcome, connect, explain, outcome
from phantomdb.tools.demo.trouble import transfers
from phantomdb.tools.processes import Cluster, Deadline, NodeProcess

#: Acknowledged transfers before the kill, and after it.
WRITES = 100
#: How long the cluster may take to acknowledge again; then the demo gives up on it.
RECOVER_S = 60.0
#: How long the killed node may take to catch up.
CATCH_UP_S = 60.0
#: The interval between retries, and between polls of a node.
AGAIN_S = 0.02
#: The timeout of a request to the admin API.
LOOK_S = 2.0


class NoRecovery(PhantomError):
    """The cluster did not recover in time."""


@dataclass(slots=True)
class Writes:
    """The outcome of each numbered write, and the times of acknowledgements."""

    acknowledged: list[int] = field(default_factory=list)
    unknown: list[int] = field(default_factory=list)
    refused: list[int] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    acknowledged_at_ns: list[int] = field(default_factory=list)

    @property
    def count(self) -> int:
        """How many numbers were used."""
        return len(self.acknowledged) + len(self.unknown) + len(self.refused)

    def gap_s(self) -> float:
        """Return the longest time between two acknowledgements, in seconds."""
        pairs = pairwise(self.acknowledged_at_ns)
        return max((later - sooner for sooner, later in pairs), default=0) / 1e9

    def wrong(self, there: Sequence[int]) -> list[str]:
        """Describe how the rows that were read contradict these outcomes."""
        lost = set(self.acknowledged) - set(there)
        ghosts = set(there) - set(self.acknowledged) - set(self.unknown)
        twice = len(there) - len(set(there))
        found = [
            f"{len(lost)} acknowledged rows are missing, the first is {min(lost)}" if lost else "",
            f"{len(ghosts)} rows that were refused are there: {min(ghosts)}" if ghosts else "",
            f"{twice} rows are duplicated" if twice else "",
        ]
        return [text for text in found if text]


class Writer:
    """Runs numbered writes through one node."""

    def __init__(
        self,
        node: NodeProcess,
        write: Callable[[Connection, int], None],
        watch: Watch,
        clock: Clock,
    ) -> None:
        self.node = node
        self._write = write
        self._watch = watch
        self.writes = Writes()
        self._clock = clock
        self._connection: Connection | None = None

    def write_until(self, acknowledged: int) -> None:
        """Write until so many are acknowledged; raises `NoRecovery`, `NodeFailed`."""
        deadline = Deadline(self._clock, RECOVER_S)
        while len(self.writes.acknowledged) < acknowledged:
            if self._write_one():
                deadline = Deadline(self._clock, RECOVER_S)
            elif not deadline.left_s:
                last = self.writes.errors[-1] if self.writes.errors else "no connection"
                raise NoRecovery(
                    f"no write was acknowledged for {RECOVER_S:g} s", hint=f"The last: {last}"
                )

    def close(self) -> None:
        """Close the connection."""
        if self._connection is not None:
            self._connection.close()
        self._connection = None

    def _write_one(self) -> bool:
        writes = self.writes
        try:
            self._connection = self._connection or connect(self.node.pg)
        except psycopg.OperationalError as error:
            writes.errors.append(explain(error))
            self._watch(AGAIN_S)
            return False
        number = writes.count + 1
        try:
            self._write(self._connection, number)
        except psycopg.Error as error:
            writes.errors.append(explain(error))
            is_unknown = outcome(error, self._connection) is StatementOutcome.UNKNOWN
            (writes.unknown if is_unknown else writes.refused).append(number)
            if self._connection.closed:
                self.close()
            self._watch(AGAIN_S)
            return False
        writes.acknowledged.append(number)
        writes.acknowledged_at_ns.append(self._clock.monotonic_ns())
        return True


def kill_leader(cluster: Cluster, output: Output, checks: Checks, clock: Clock) -> Writes:
    """Kill a leader during transfers across shards, and check every sum and every balance."""
    with connect(cluster.nodes[0].pg) as connection:
        transfers.open_accounts(connection)
    leader = _leader(cluster, clock)
    teller, auditor = others = [node for node in cluster.nodes if node is not leader]
    writer = Writer(teller, transfers.book, cluster.watch, clock)
    output.say(
        f"{teller.name} books transfers between {transfers.ACCOUNTS} accounts, "
        f"while {auditor.name} sums the balances."
    )
    with closing(writer), transfers.auditing(auditor) as sums:
        writer.write_until(WRITES)
        output.say(f"kill -9 {leader.pid} ({leader.name}), in the middle of a transfer.")
        leader.kill_soon()
        writer.write_until(2 * WRITES)
        leader.kill()
    show_writes(writer.writes, output)
    check_sums(sums, checks)
    for node in others:
        check_books(node, writer.writes, checks, when=f"while {leader.name} is down")
    _restart(cluster, leader, output, checks, clock)
    when = f"with {leader.name} back"
    booked = {
        node.name: check_books(node, writer.writes, checks, when=when) for node in cluster.nodes
    }
    counts = ", ".join(f"{name} {len(numbers)}" for name, numbers in booked.items())
    same = all(numbers == booked[leader.name] for numbers in booked.values())
    checks.add("all nodes show the same transfers", holds=same, detail=counts)
    return writer.writes


def check_sums(sums: Counter[int], checks: Checks, *, when: str = "") -> None:
    """Check that the auditor read only the opening total."""
    checks.add(
        f"every sum was {transfers.TOTAL:,}{when}",
        holds=set(sums) == {transfers.TOTAL},
        detail=", ".join(f"{times:,} x {total:,}" for total, times in sums.most_common(5)),
    )


def show_writes(writes: Writes, output: Output) -> None:
    """Print the outcomes of all transfers so far, and the gaps and errors of the last scene."""
    times = writes.acknowledged_at_ns[:WRITES]
    mean_ms = (times[-1] - times[0]) / (len(times) - 1) / 1e6
    output.table(
        ("transfers", "acknowledged", "refused", "unknown", "mean gap ms", "longest gap ms"),
        [
            (
                writes.count,
                len(writes.acknowledged),
                len(writes.refused),
                len(writes.unknown),
                f"{mean_ms:.1f}",
                f"{writes.gap_s() * 1e3:,.0f}",
            )
        ],
    )
    for text in sorted(set(writes.errors)):
        output.say(f"{writes.errors.count(text)} x {text}")


def _leader(cluster: Cluster, clock: Clock) -> NodeProcess:
    """Return the node that leads the catalog's group; waits for one."""
    first = cluster.nodes[0]
    deadline = Deadline(clock, RECOVER_S)
    while deadline.left_s:
        name = view.ask(first.admin, LOOK_S).group(ROWS_GROUP).leader
        if name is not None:
            return cluster.node(name)
        cluster.watch(AGAIN_S)
    raise NoRecovery(f"group {ROWS_GROUP} has no leader after {RECOVER_S:g} s")


def _restart(
    cluster: Cluster, node: NodeProcess, output: Output, checks: Checks, clock: Clock
) -> None:
    """Restart a killed node, and wait until it has caught up."""
    asked = next(other for other in cluster.nodes if other is not node)
    start_ns = clock.monotonic_ns()
    node.start()
    node.wait_ready()
    ready_s = (clock.monotonic_ns() - start_ns) / 1e9
    deadline = Deadline(clock, CATCH_UP_S)
    lag = None
    while deadline.left_s and lag != 0:
        cluster.watch(AGAIN_S)
        lag = view.look(asked.admin, LOOK_S).lag(node.name)
    total_s = (clock.monotonic_ns() - start_ns) / 1e9
    output.say(f"{node.name} is started again: serves after {ready_s:.1f} s.")
    detail = f"after {total_s:.1f} s" if lag == 0 else f"lag {lag} after {CATCH_UP_S:g} s"
    checks.add(f"{node.name} catches up", holds=lag == 0, detail=detail)


def check_books(node: NodeProcess, writes: Writes, checks: Checks, *, when: str) -> list[int]:
    """Check a node's transfers and balances, and return the numbers of the transfers."""
    with connect(node.pg) as connection:
        numbers, balances = transfers.read(connection)
    wrong = writes.wrong(numbers)
    expected = transfers.balances_after(numbers)
    if differing := [account for account in expected if balances.get(account) != expected[account]]:
        wrong.append(f"{len(differing)} balances are wrong, the first is account {differing[0]}")
    detail = "; ".join(wrong) or f"{len(writes.acknowledged):,} transfers"
    checks.add(
        f"{node.name} has every transfer and balance, {when}", holds=not wrong, detail=detail
    )
    return numbers
