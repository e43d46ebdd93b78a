"""Two linked clusters are cut apart, both are written, and their tables converge."""

import json
from collections.abc import Callable, Mapping
from contextlib import closing
from typing import Any

from phantomdb.base.errors import PhantomError
from phantomdb.base.world import Clock, Random
from phantomdb.client.admin import Admin
from phantomdb.regions import Conflict
from phantomdb.tools.demo.check import Checks
from phantomdb.tools.demo.regions.process import LinkProcess
from phantomdb.tools.demo.sessions import Connection, connect
from phantomdb.tools.processes import Cluster, Deadline, NodeProcess

_WAIT_S, _LOOK_S = 90.0, 0.1
_RESOLVER = ("--resolver", f"{__name__}:merge")
_TABLES = """
    CREATE TABLE customers (name text PRIMARY KEY, city text NOT NULL);
    CREATE TABLE stock (item text PRIMARY KEY, count int NOT NULL)
"""
_ROWS = """
    SELECT 'customers', name, city FROM customers
    UNION ALL SELECT 'stock', item, count::text FROM stock ORDER BY 1, 2
"""
_WHILE_APART = (
    ("eu", "UPDATE customers SET city = 'Lisbon' WHERE name = 'ada'"),
    ("us", "UPDATE customers SET city = 'Boston' WHERE name = 'ada'"),
    ("us", "UPDATE customers SET city = 'Denver' WHERE name = 'bo'"),
    ("eu", "DELETE FROM customers WHERE name = 'bo'"),
    ("us", "INSERT INTO customers VALUES ('di', 'Austin')"),
    ("eu", "UPDATE stock SET count = count - 3 WHERE item = 'kettle'"),
    ("us", "UPDATE stock SET count = count - 5 WHERE item = 'kettle'"),
)


def merge(conflict: Conflict) -> Mapping[str, Any] | None:
    """Count the sales of both regions. In other tables the later write wins."""
    base, earlier, later = conflict.base, conflict.earlier, conflict.later
    if conflict.table == "public.stock" and base and earlier and later:
        return later | {"count": later["count"] + earlier["count"] - base["count"]}
    return later


def run(eu: Cluster, checks: Checks, clock: Clock, random: Random) -> None:
    """Start a second cluster of the same size, and link the two."""
    us = Cluster(eu.directory / "us", nodes=len(eu.nodes), clock=clock, random=random)
    checks.output.heading(f"That cluster is eu. A second one, us, starts in {us.directory}")
    nodes = eu.nodes[0], us.nodes[0]
    link = LinkProcess("shop", nodes, "customers,stock", eu.directory / "link.log", has_cables=True)
    with closing(link), us, connect(nodes[0].pg) as first, connect(nodes[1].pg) as second:
        scene = _Scene({"eu": first, "us": second}, nodes, link, checks, clock)
        scene.copy()
        scene.cut()
        scene.mend()
        link.stop()


class _Scene:
    def __init__(
        self,
        sessions: Mapping[str, Connection],
        nodes: tuple[NodeProcess, NodeProcess],
        link: LinkProcess,
        checks: Checks,
        clock: Clock,
    ) -> None:
        self._sessions = sessions
        self._nodes = nodes
        self._link = link
        self._checks = checks
        self._output = checks.output
        self._clock = clock

    def copy(self) -> None:
        """Fill different rows into both clusters, and start the link."""
        for db in self._sessions.values():
            db.execute(_TABLES)
        self._write("eu", "INSERT INTO customers VALUES ('ada', 'Paris'), ('bo', 'Oslo')")
        self._write("us", "INSERT INTO customers VALUES ('cy', 'Reno')")
        self._write("us", "INSERT INTO stock VALUES ('kettle', 100)")
        self._output.heading("The link copies both ways")
        eu, us = (node.admin for node in self._nodes)
        self._output.say(
            f"$ phantomdb region link shop --address {eu} --other {us}"
            f" --tables customers,stock {' '.join(_RESOLVER)}"
        )
        self._link.start(*_RESOLVER)
        self._checks.add("each cluster has the other's rows", holds=self._wait(self._is_equal))
        self._wait(lambda: self._status()["state"] == "running")
        self._show_rows()

    def cut(self) -> None:
        """Cut the link off from one cluster, and write the same rows in both."""
        self._output.heading("The network is cut, and both clusters go on")
        self._link.cut(self._nodes[1])
        for region, statement in _WHILE_APART:
            self._write(region, statement)
            # The clusters' clocks differ by a few milliseconds.
            self._nodes[0].watch(_LOOK_S)
        self._show_rows()
        is_waiting = self._wait(lambda: self._status()["state"] == "waiting")
        detail = f"lag {self._status()['lag_s']:.1f} s"
        self._checks.add("region status shows that the link waits", holds=is_waiting, detail=detail)

    def mend(self) -> None:
        """Restart the link on a mended network, and show the conflicts."""
        self._output.heading("The link gets kill -9 and is run again, and the network returns")
        self._link.kill()
        self._link.mend(self._nodes[1])
        self._link.start(*_RESOLVER)
        self._checks.add("the tables converge", holds=self._wait(self._is_equal))
        self._show_rows()
        rows = {key: value for _, key, value in self._rows("eu")}
        is_later = rows.get("ada") == "Boston" and "bo" not in rows
        self._checks.add("the later write of each customer wins", holds=is_later)
        self._checks.add("the resolver counts both sales", holds=rows.get("kettle") == "92")
        self._output.heading("phantom_region.conflicts in eu")
        query = (
            "SELECT table_name, local::text, remote::text FROM phantom_region.conflicts ORDER BY id"
        )
        conflicts = self._sessions["eu"].execute(query).fetchall()
        self._output.table(("table", "version of eu", "version of us"), conflicts)
        self._checks.add("both versions of each conflict are kept", holds=len(conflicts) == 3)  # noqa: PLR2004

    def _write(self, region: str, statement: str) -> None:
        self._output.say(f"{region} sql> {statement}")
        self._sessions[region].execute(statement.encode())

    def _rows(self, region: str) -> list[Any]:
        return self._sessions[region].execute(_ROWS).fetchall()

    def _is_equal(self) -> bool:
        return self._rows("eu") == self._rows("us")

    def _show_rows(self) -> None:
        eu, us = ({row[:2]: row[2] for row in self._rows(region)} for region in ("eu", "us"))
        rows = [(*key, eu.get(key), us.get(key)) for key in sorted(eu | us)]
        self._output.table(("table", "key", "in eu", "in us"), rows)

    def _status(self) -> dict[str, Any]:
        links = json.loads(Admin(self._nodes[0].admin).ask("GET", "/v1/regions"))["links"]
        return dict(links[0]) if links else {"state": "", "lag_s": 0}

    def _wait(self, holds: Callable[[], bool]) -> bool:
        deadline = Deadline(self._clock, _WAIT_S)
        while not (is_so := holds()) and deadline.left_s:
            if self._link.process.poll() is not None:
                raise PhantomError("the link has ended", hint=self._link.log.read_text())
            self._nodes[0].watch(_LOOK_S)
        return is_so
