"""Places orders, kills a worker and the leader while they are processed, and checks the books."""

import logging
from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from typing import TypedDict

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.world import Clock
from phantomdb.client import view
from phantomdb.database import Database
from phantomdb.tools.demo.check import Checks
from phantomdb.tools.demo.orders import saga
from phantomdb.tools.demo.trouble import LOOK_S, RECOVER_S, NoRecovery
from phantomdb.tools.processes import PHANTOMDB, Cluster, Deadline, Program

ORDERS = 200
ITEMS = ("kettle", "lamp", "radio", "teapot")
#: Of each item; enough for all orders.
STOCK = 1_000
#: The card of every so many orders is declined.
DECLINED_EVERY = 7
#: Short, so that the killed worker's orders are soon taken over.
LEASE_S = 2
#: Between two looks at the orders, in seconds.
POLL_S = 0.05


class Order(TypedDict):
    """The input of the saga."""

    number: int
    item: str
    count: int
    cents: int
    card: str


def run(cluster: Cluster, checks: Checks, clock: Clock) -> None:
    """Run the shop. A cluster of one node loses only a worker."""
    output = checks.output
    output.heading(f"{ORDERS} orders as sagas (reserve, charge, ship) on two workers")
    # The pool would report each connection that the killed node takes with it.
    logging.getLogger("psycopg.pool").setLevel(logging.ERROR)
    dsn = ",".join(str(node.pg) for node in cluster.nodes)
    orders = [_order(number) for number in range(ORDERS)]
    with Database(dsn, user="postgres", dbname="postgres") as db, ExitStack() as stack:
        db.run(lambda connection: connection.execute(saga.TABLES), key="tables")
        fill = "INSERT INTO stock SELECT unnest(%s::text[]), %s"
        db.run(lambda connection: connection.execute(fill, [list(ITEMS), STOCK]), key="stock")
        for order in orders:
            db.sagas.start(saga.order, order, key=f"order-{order['number']}")
        workers = [
            stack.enter_context(_worker(dsn, cluster.directory / f"worker{number}.log"))
            for number in (1, 2)
        ]
        finished = _wait(db, cluster, clock, ORDERS // 4)
        workers[0].kill()
        output.say(
            f"{finished:>4} finished: kill -9 of the worker with pid {workers[0].process.pid}"
        )
        if len(cluster.nodes) > 1:
            finished = _wait(db, cluster, clock, ORDERS // 2)
            name = view.ask(cluster.nodes[0].admin, LOOK_S).group(ROWS_GROUP).leader
            leader = cluster.node(name) if name else cluster.nodes[0]
            leader.kill()
            output.say(f"{finished:>4} finished: kill -9 of the leader, {leader.name}")
            leader.start()
            leader.wait_ready()
        output.say(f"{_wait(db, cluster, clock, ORDERS):>4} finished")
        _check(db, orders, checks)
        output.say(f"With --keep, try: phantomdb saga show order-0 --dsn {dsn}")


def _order(number: int) -> Order:
    count = 1 + number % 3
    card = "valid" if number % DECLINED_EVERY else saga.DECLINED_CARD
    item = ITEMS[number % len(ITEMS)]
    return Order(number=number, item=item, count=count, cents=1_990 * count, card=card)


def _worker(dsn: str, log: Path) -> Program:
    command = [*PHANTOMDB, "saga", "work", saga.__name__]
    command += ["--dsn", f"postgresql://postgres@{dsn}/postgres"]
    command += ["--lease", str(LEASE_S), "--concurrency", "4"]
    return Program(command, log)


def _wait(db: Database, cluster: Cluster, clock: Clock, wanted: int) -> int:
    """Wait until so many orders have finished, and return how many have."""
    deadline = Deadline(clock, RECOVER_S)
    while True:
        [(finished,)] = db.read("SELECT count(*) FROM phantom_saga.saga WHERE wake_at IS NULL")
        if finished >= wanted:
            return int(finished)
        if not deadline.left_s:
            raise NoRecovery(
                f"only {finished} of {wanted} orders have finished after {RECOVER_S:g} s",
                hint=f"The logs of the workers are in {cluster.directory}.",
            )
        cluster.watch(POLL_S)


def _check(db: Database, orders: list[Order], checks: Checks) -> None:
    checks.output.heading("The books")
    sql = """
        SELECT state, count(*), count(*) FILTER (WHERE epoch > 1) FROM phantom_saga.saga
        GROUP BY state ORDER BY state
    """
    states = db.read(sql)
    checks.output.table(("state", "orders", "claimed more than once"), states)
    paid = [order for order in orders if order["card"] != saga.DECLINED_CARD]
    checks.add(
        "paid orders are done, and declined ones compensated",
        holds=[row[:2] for row in states]
        == [("compensated", len(orders) - len(paid)), ("done", len(paid))],
    )
    shipped = [number for (number,) in db.read("SELECT order_number FROM shipments ORDER BY 1")]
    checks.add(
        "each paid order was shipped once",
        holds=shipped == [order["number"] for order in paid],
        detail=f"{len(shipped)} shipments",
    )
    [(count, cents, requests)] = db.read("SELECT count(*), sum(cents), sum(requests) FROM payments")
    checks.add(
        "each paid order was charged once",
        holds=(count, cents) == (len(paid), sum(order["cents"] for order in paid)),
        detail=f"{count} payments from {requests} requests",
    )
    sold = Counter(order["item"] for order in paid for _ in range(order["count"]))
    stock: dict[str, int] = dict(db.read("SELECT item, available FROM stock"))
    checks.add(
        "the stock lacks exactly what was shipped",
        holds=stock == {item: STOCK - sold[item] for item in ITEMS},
        detail=f"{sold.total()} items",
    )
