"""The bank demo: transfers continue while the primary is killed, switched over and stopped.

The teller behaves as an application should. It gives each transfer an idempotency key, and retries
until it learns that the transfer has committed. So each is booked exactly once.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial
from itertools import pairwise

import psycopg
from tenacity import Retrying, retry_if_exception_type, wait_fixed

from phantomdb.base.world import Address, Clock, Random
from phantomdb.client import view
from phantomdb.client.admin import Admin
from phantomdb.client.transport import Unreachable
from phantomdb.tools import haproxy
from phantomdb.tools.demo.check import Checks
from phantomdb.tools.demo.sessions import Connection, StatementOutcome, connect, explain, outcome
from phantomdb.tools.demo.trouble import AGAIN_S, LOOK_S, RECOVER_S, NoRecovery
from phantomdb.tools.processes import Cluster, Deadline, NodeProcess, free_ports

ACCOUNTS, BALANCE = 100, 1_000
#: How long transfers run before and after each fault.
BEFORE_S, AFTER_S = 0.5, 3.0
#: The time that one character of the chart covers.
CELL_NS = 50_000_000
#: The SQLSTATE for an idempotency key that has already committed.
_COMMITTED_BEFORE = "PH010"
_BARS = "▁▂▃▄▅▆▇█"


class Teller:
    """Books transfers through the first address that accepts a connection."""

    def __init__(self, addresses: Sequence[Address], cluster: Cluster, clock: Clock) -> None:
        self._addresses = list(addresses)
        self._cluster = cluster
        self._clock = clock
        self._connection: Connection | None = None
        #: The time at which each transfer was acknowledged.
        self.booked_ns: list[int] = []

    def work(self, seconds: float) -> None:
        """Book transfers for `seconds`, finishing the last one. Raises `NoRecovery`."""
        end = Deadline(self._clock, seconds)
        while end.left_s:
            _retrying(self._cluster, self._clock)(self._book, len(self.booked_ns))
            self.booked_ns.append(self._clock.monotonic_ns())

    def _book(self, number: int) -> None:
        """Attempt a transfer. Raises `NoRecovery` if it needs another attempt."""
        move = "UPDATE accounts SET balance = balance + $1 WHERE id = $2"
        amount = 1 + number % 9
        try:
            db = self._connection = self._connection or connect(self._addresses[0])
            with db.transaction():
                db.execute("SELECT set_config('phantom.idempotency_key', $1, true)", [str(number)])
                db.execute(move, [-amount, number % ACCOUNTS])
                db.execute(move, [amount, (7 * number + 1) % ACCOUNTS])
                db.execute("INSERT INTO transfers VALUES ($1, $2)", [number, amount])
        except psycopg.Error as error:
            if error.sqlstate == _COMMITTED_BEFORE:
                return
            if outcome(error, self._connection) is StatementOutcome.REFUSED:
                raise
            self.close()
            self._addresses.append(self._addresses.pop(0))
            raise NoRecovery(f"no transfer for {RECOVER_S:g} s", hint=explain(error)) from error

    def close(self) -> None:
        """Close the connection."""
        if self._connection is not None:
            self._connection.close()
        self._connection = None


def rate_chart(times_ns: Sequence[int]) -> str:
    """Draw a chart of transfers per 50 ms. A blank means none."""
    counts = [0] * ((times_ns[-1] - times_ns[0]) // CELL_NS + 1)
    for time_ns in times_ns:
        counts[(time_ns - times_ns[0]) // CELL_NS] += 1
    return "".join(
        _BARS[(len(_BARS) * count - 1) // max(counts)] if count else " " for count in counts
    )


def run(cluster: Cluster, checks: Checks, clock: Clock, random: Random, *, fails: bool) -> None:
    """Run the bank, with faults if `fails`, and check its books."""
    output = checks.output
    with connect(cluster.nodes[0].pg) as db:
        db.execute("CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL)")
        db.execute("CREATE TABLE transfers (number bigint, amount int)")
        opening = "INSERT INTO accounts SELECT n, $1 FROM generate_series(0, $2::int - 1) n"
        db.execute(opening, [BALANCE, ACCOUNTS])

    # Book transfers through each fault, and measure the longest gap.
    troubles: dict[str, Callable[[NodeProcess], object]] = {
        "kill -9 of": NodeProcess.kill_soon,
        "switchover from": lambda node: Admin(node.admin).ask(
            "POST", "/switchover", {"leader": node.name}
        ),
        "SIGTERM to": NodeProcess.ask_to_stop,
    }
    how = "HAProxy" if haproxy.program() else "any node (HAProxy is not installed)"
    output.heading(f"Transfers between {ACCOUNTS} accounts through {how}; a character is 50 ms")
    with (
        _addresses(cluster, clock, random) as addresses,
        closing(Teller(addresses, cluster, clock)) as teller,
    ):
        for what, trouble in troubles.items() if fails else [("no trouble for", lambda _: None)]:
            primary = cluster.node(_wait(cluster, clock, partial(_settled_primary, cluster)))
            first = len(teller.booked_ns)
            teller.work(BEFORE_S)
            trouble(primary)
            teller.work(AFTER_S)
            times = teller.booked_ns[first:]
            gap_ms = max(later - sooner for sooner, later in pairwise(times)) / 1e6
            output.say(
                f"{what} {primary.name}: {len(times):,} booked, longest gap {gap_ms:,.0f} ms"
            )
            output.say(f"|{rate_chart(times)}|")
            if not primary.is_wanted:
                primary.wait_stopped()
                primary.start()
                primary.wait_ready()

    output.heading("The books")
    for node in cluster.nodes:
        _check(node, len(teller.booked_ns), checks)


def _check(node: NodeProcess, booked: int, checks: Checks) -> None:
    with connect(node.pg) as db:
        [(money,)] = db.execute("SELECT sum(balance) FROM accounts")
        numbers = [number for (number,) in db.execute("SELECT number FROM transfers ORDER BY 1")]
    checks.add(f"{node.name} has all money", holds=money == ACCOUNTS * BALANCE, detail=f"{money:,}")
    is_exact = numbers == list(range(booked))
    checks.add(f"{node.name} has each transfer once", holds=is_exact, detail=f"{len(numbers):,}")


@contextmanager
def _addresses(cluster: Cluster, clock: Clock, random: Random) -> Iterator[list[Address]]:
    """Provide HAProxy's port for the primary if HAProxy is installed, else the nodes' ports."""
    if haproxy.program() is None:
        yield [node.pg for node in cluster.nodes]
        return
    _wait(cluster, clock, partial(_settled_primary, cluster))
    fronts = haproxy.Frontends(*(Address("127.0.0.1", port) for port in free_ports(4, random)))
    file = cluster.directory / "haproxy.cfg"
    file.write_text(haproxy.configuration(view.ask(cluster.nodes[0].admin, LOOK_S).members, fronts))

    def routed() -> str | None:
        up = haproxy.servers_up(fronts.stats)["primary"]
        return up.pop() if len(up) == 1 else None

    with haproxy.running(file):
        _wait(cluster, clock, routed)
        yield [fronts.primary]


def _settled_primary(cluster: Cluster) -> str | None:
    """Return the primary's name, once every node sees all members as healthy."""
    views = [view.ask(node.admin, LOOK_S) for node in cluster.nodes]
    is_well = all(
        member.host and member.lag is not None and not member.trouble()
        for seen in views
        for member in seen.members
    )
    return views[0].primary.name if is_well and views[0].primary else None


def _wait(cluster: Cluster, clock: Clock, primary: Callable[[], str | None]) -> str:
    def find_primary() -> str:
        with suppress(Unreachable):
            if found := primary():
                return found
        raise NoRecovery(f"the cluster has not settled on a primary after {RECOVER_S:g} s")

    return _retrying(cluster, clock)(find_primary)


def _retrying(cluster: Cluster, clock: Clock) -> Retrying:
    """Repeat a call that raises `NoRecovery` for `RECOVER_S`, and watch the nodes meanwhile."""
    deadline = Deadline(clock, RECOVER_S)
    return Retrying(
        retry=retry_if_exception_type(NoRecovery),
        stop=lambda _: not deadline.left_s,
        wait=wait_fixed(AGAIN_S),
        sleep=cluster.watch,
        reraise=True,
    )
