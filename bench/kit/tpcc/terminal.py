"""TPC-C's five transactions (clauses 2.4 to 2.8), in the two styles that its clients use.

`RowByRow` sends a statement for each row. `ByLists` names an order's or a delivery's rows together,
by lists of row values. Both run at READ COMMITTED and lock what they read in order to change it.
Statements are prepared once and go straight to libpq, so the client takes little of the machine.
"""

import re
from collections.abc import Sequence
from contextlib import suppress
from itertools import count

import psycopg
from kit.tpcc.data import DISTRICTS, Draws
from psycopg.errors import error_from_result
from psycopg.pq import ExecStatus

Row = list[str]
#: The supplying warehouse, the item and the quantity.
Line = tuple[int, int, int]
_CUSTOMER = "c_w_id = ? AND c_d_id = ? AND c_id = ?"
_OLDEST = """
    SELECT no_o_id FROM new_order WHERE no_w_id = ? AND no_d_id = ?
    ORDER BY no_o_id LIMIT 1 FOR UPDATE
"""


class Terminal:
    """One client. Subclasses decide how it reads and writes several rows."""

    def __init__(self, db: psycopg.Connection, draw: Draws, number: int) -> None:
        self._libpq, self._draw = db.pgconn, draw
        self._names: dict[str, bytes] = {}
        self._w = number % draw.scale.warehouses + 1
        self._own_district = number // draw.scale.warehouses % len(DISTRICTS) + 1

    def run(self, sql: str, *values: object) -> list[Row]:
        """Run a statement whose parameters are written as `?`. Values come back as text."""
        if (name := self._names.get(sql)) is None:
            name, numbers = b"s%d" % len(self._names), count(1)
            numbered = re.sub(r"\?", lambda _: f"${next(numbers)}", sql)
            self._rows(self._libpq.prepare(name, numbered.encode()))
            self._names[sql] = name
        return self._rows(self._libpq.exec_prepared(name, [str(it).encode() for it in values]))

    @staticmethod
    def _rows(result) -> list[Row]:
        if result.status == ExecStatus.FATAL_ERROR:
            raise error_from_result(result)
        value, columns = result.get_value, range(result.nfields)
        return [[str(value(r, c) or b"", "ascii") for c in columns] for r in range(result.ntuples)]

    def _warehouse(self, remote_share: float) -> int:
        count = self._draw.scale.warehouses
        if count == 1 or self._draw.random() >= remote_share:
            return self._w
        return (self._w + self._draw.randrange(count - 1)) % count + 1

    def _customer(self, w: int, d: int) -> int:
        """Choose a customer by number, or as the middle one with a last name."""
        if self._draw.random() >= 0.6:
            return self._draw.customer()
        named = "SELECT c_id FROM customer WHERE c_w_id = ? AND c_d_id = ? AND c_last = ?"
        found = self.run(f"{named} ORDER BY c_first", w, d, self._draw.last_name())
        return int(found[(len(found) - 1) // 2][0])

    def _draw_order(self) -> tuple[int, int, list[Line]]:
        """Choose a new order's district, customer and lines."""
        draw, w = self._draw, self._w
        d, c = draw.choice(DISTRICTS), draw.customer()
        wanted = {(self._warehouse(0.01), draw.item()) for _ in range(draw.randint(5, 15))}
        # Locks are taken in one order. One order in a hundred ends with an unknown item.
        lines = [(supplier, item, draw.randint(1, 10)) for supplier, item in sorted(wanted)]
        if draw.random() < 0.01:
            lines[-1] = (w, draw.scale.items + 1, 1)
        return d, c, lines

    def new_order(self) -> None:
        w, (d, c, lines) = self._w, self._draw_order()
        self.run("BEGIN")
        taxed = "SELECT c_discount, c_last, c_credit, w_tax FROM customer, warehouse"
        [_] = self.run(
            f"{taxed} WHERE w_id = ? AND c_w_id = w_id AND c_d_id = ? AND c_id = ?", w, d, c
        )
        district = "d_w_id = ? AND d_id = ?"
        [[o, _]] = self.run(
            f"SELECT d_next_o_id, d_tax FROM district WHERE {district} FOR UPDATE", w, d
        )
        self.run(f"UPDATE district SET d_next_o_id = ? WHERE {district}", int(o) + 1, w, d)
        is_local = int(all(line[0] == w for line in lines))
        order = (w, d, o, c, len(lines), is_local)
        self.run("INSERT INTO orders VALUES (?, ?, ?, ?, now(), NULL, ?, ?)", *order)
        self.run("INSERT INTO new_order VALUES (?, ?, ?)", w, d, o)
        self.run("COMMIT" if self._add_lines(d, o, lines) else "ROLLBACK")

    def _add_lines(self, d: int, o: str, lines: list[Line]) -> bool:
        """Take the items from the stock and insert the lines, unless an item is unknown."""
        raise NotImplementedError

    def _take(self, line: Line, in_stock: str) -> None:
        supplier, item, quantity = line
        left = int(in_stock) - quantity
        changes = (
            "s_ytd = s_ytd + ?, s_order_cnt = s_order_cnt + 1, s_remote_cnt = s_remote_cnt + ?"
        )
        values = (
            left if left >= 10 else left + 91,
            quantity,
            int(supplier != self._w),
            supplier,
            item,
        )
        self.run(
            f"UPDATE stock SET s_quantity = ?, {changes} WHERE s_w_id = ? AND s_i_id = ?", *values
        )

    def _insert_lines(self, d: int, o: str, lines: list[tuple[int, Line, str, str]]) -> None:
        """Insert lines, each with its number, its item's price and its district's text."""
        values = []
        for number, (supplier, item, quantity), price, info in lines:
            amount = f"{quantity * float(price):.2f}"
            values += (self._w, d, o, number, item, supplier, quantity, amount, info)
        rows = ", ".join(["(?, ?, ?, ?, ?, ?, NULL, ?, ?, ?)"] * len(lines))
        self.run(f"INSERT INTO order_line VALUES {rows}", *values)

    def payment(self) -> None:
        draw, w = self._draw, self._w
        d, amount, c_w = draw.choice(DISTRICTS), draw.money(100, 500_000), self._warehouse(0.15)
        c_d = d if c_w == w else draw.choice(DISTRICTS)
        self.run("BEGIN")
        self.run("UPDATE warehouse SET w_ytd = w_ytd + ? WHERE w_id = ?", amount, w)
        place = "w_name, w_street_1, w_street_2, w_city, w_state, w_zip"
        [[w_name, *_]] = self.run(f"SELECT {place} FROM warehouse WHERE w_id = ?", w)
        self.run(
            "UPDATE district SET d_ytd = d_ytd + ? WHERE d_w_id = ? AND d_id = ?", amount, w, d
        )
        place = place.replace("w_", "d_")
        [[d_name, *_]] = self.run(
            f"SELECT {place} FROM district WHERE d_w_id = ? AND d_id = ?", w, d
        )
        key = (c_w, c_d, self._customer(c_w, c_d))
        shown = """c_credit, c_first, c_middle, c_last, c_street_1, c_street_2, c_city, c_state,
            c_zip, c_phone, c_since, c_credit_lim, c_discount, c_balance"""
        [[credit, *_]] = self.run(
            f"SELECT {shown} FROM customer WHERE {_CUSTOMER} FOR UPDATE", *key
        )
        paid = """UPDATE customer SET c_balance = c_balance - ?, c_ytd_payment = c_ytd_payment + ?,
            c_payment_cnt = c_payment_cnt + 1"""
        if credit == "BC":
            [[data]] = self.run(f"SELECT c_data FROM customer WHERE {_CUSTOMER}", *key)
            data = f"{key} {d} {w} {amount} {data}"[:500]
            self.run(f"{paid}, c_data = ? WHERE {_CUSTOMER}", amount, amount, data, *key)
        else:
            self.run(f"{paid} WHERE {_CUSTOMER}", amount, amount, *key)
        entry = (*key, w, d, amount, f"{w_name}    {d_name}")
        self.run("INSERT INTO history VALUES (?, ?, ?, ?, ?, now(), ?, ?)", *entry)
        self.run("COMMIT")

    def order_status(self) -> None:
        w, d = self._w, self._draw.choice(DISTRICTS)
        self.run("BEGIN")
        key = (w, d, self._customer(w, d))
        [_] = self.run(
            f"SELECT c_balance, c_first, c_middle, c_last FROM customer WHERE {_CUSTOMER}", *key
        )
        orders = "orders WHERE o_w_id = ? AND o_d_id = ? AND o_c_id = ? ORDER BY o_id DESC LIMIT 1"
        [[o, *_]] = self.run(f"SELECT o_id, o_carrier_id, o_entry_d FROM {orders}", *key)
        shown = "ol_i_id, ol_supply_w_id, ol_quantity, ol_amount, ol_delivery_d"
        lines = "order_line WHERE ol_w_id = ? AND ol_d_id = ? AND ol_o_id = ?"
        assert self.run(f"SELECT {shown} FROM {lines}", w, d, o)
        self.run("COMMIT")

    def delivery(self) -> None:
        self.run("BEGIN")
        oldest = ((d, self.run(_OLDEST, self._w, d)) for d in DISTRICTS)
        if orders := [(self._w, d, found[0][0]) for d, found in oldest if found]:
            for customer, amount in self._deliver(orders, self._draw.randint(1, 10)):
                changes = "c_balance = c_balance + ?, c_delivery_cnt = c_delivery_cnt + 1"
                self.run(f"UPDATE customer SET {changes} WHERE {_CUSTOMER}", amount, *customer)
        self.run("COMMIT")

    def _deliver(self, orders: list[tuple], carrier: int) -> list[tuple[tuple, str]]:
        """Mark orders as delivered. Return the key of each one's customer, and its amount."""
        raise NotImplementedError

    def stock_level(self) -> None:
        w, d = self._w, self._own_district
        self.run("BEGIN")
        [[o]] = self.run("SELECT d_next_o_id FROM district WHERE d_w_id = ? AND d_id = ?", w, d)
        low = """
            SELECT count(DISTINCT s_i_id) FROM order_line, stock
            WHERE ol_w_id = ? AND ol_d_id = ? AND ol_o_id < ? AND ol_o_id >= ?
              AND s_w_id = ? AND s_i_id = ol_i_id AND s_quantity < ?
        """
        [_] = self.run(low, w, d, o, int(o) - 20, w, self._draw.randint(10, 20))
        self.run("COMMIT")


class RowByRow(Terminal):
    """Sends a statement for each row."""

    def _add_lines(self, d: int, o: str, lines: list[Line]) -> bool:
        for number, line in enumerate(lines, 1):
            items = self.run("SELECT i_price, i_name, i_data FROM item WHERE i_id = ?", line[1])
            if not items:
                return False
            stock = "stock WHERE s_w_id = ? AND s_i_id = ? FOR UPDATE"
            [[left, info, _]] = self.run(
                f"SELECT s_quantity, s_dist_{d:02}, s_data FROM {stock}", *line[:2]
            )
            self._take(line, left)
            self._insert_lines(d, o, [(number, line, items[0][0], info)])
        return True

    def _deliver(self, orders: list[tuple], carrier: int) -> list[tuple[tuple, str]]:
        order, lines = (
            "o_w_id = ? AND o_d_id = ? AND o_id = ?",
            "ol_w_id = ? AND ol_d_id = ? AND ol_o_id = ?",
        )
        owed = []
        for key in orders:
            self.run(
                "DELETE FROM new_order WHERE no_w_id = ? AND no_d_id = ? AND no_o_id = ?", *key
            )
            [[c]] = self.run(f"SELECT o_c_id FROM orders WHERE {order}", *key)
            self.run(f"UPDATE orders SET o_carrier_id = ? WHERE {order}", carrier, *key)
            self.run(f"UPDATE order_line SET ol_delivery_d = now() WHERE {lines}", *key)
            [[amount]] = self.run(f"SELECT sum(ol_amount) FROM order_line WHERE {lines}", *key)
            owed.append(((*key[:2], c), amount))
        return owed


class ByFunction(RowByRow):
    """Sends a new order as one call of the function in new_order.sql."""

    def new_order(self) -> None:
        d, c, lines = self._draw_order()
        arrays = ("{" + ",".join(map(str, column)) + "}" for column in zip(*lines, strict=True))
        # The function raises this error for an unknown item, which rolls the order back.
        with suppress(psycopg.errors.NoDataFound):
            self.run("SELECT place_order(?, ?, ?, ?, ?, ?)", self._w, d, c, *arrays)


def _listed(rows: Sequence[Sequence[object]]) -> tuple[str, list[object]]:
    """Return the text of a list of row values, and its parameters."""
    row = f"({', '.join('?' * len(rows[0]))})"
    return f"({', '.join([row] * len(rows))})", [value for it in rows for value in it]


class ByLists(Terminal):
    """Names several rows in one statement."""

    def _add_lines(self, d: int, o: str, lines: list[Line]) -> bool:
        marks, ids = _listed([line[1:2] for line in lines])
        found = self.run(
            f"SELECT i_id, i_price, i_name, i_data FROM item WHERE i_id IN {marks}", *ids
        )
        prices = {int(row[0]): row[1] for row in found}
        if not prices.keys() >= set(ids):
            return False
        marks, keys = _listed([line[:2] for line in lines])
        shown = f"s_w_id, s_i_id, s_quantity, s_dist_{d:02}, s_data"
        found = self.run(
            f"SELECT {shown} FROM stock WHERE (s_w_id, s_i_id) IN {marks} FOR UPDATE", *keys
        )
        stock = {(int(row[0]), int(row[1])): row[2:4] for row in found}
        for line in lines:
            self._take(line, stock[line[:2]][0])
        self._insert_lines(
            d, o, [(n, it, prices[it[1]], stock[it[:2]][1]) for n, it in enumerate(lines, 1)]
        )
        return True

    def _deliver(self, orders: list[tuple], carrier: int) -> list[tuple[tuple, str]]:
        marks, keys = _listed(orders)
        order, lines = (
            f"(o_w_id, o_d_id, o_id) IN {marks}",
            f"(ol_w_id, ol_d_id, ol_o_id) IN {marks}",
        )
        self.run(f"DELETE FROM new_order WHERE (no_w_id, no_d_id, no_o_id) IN {marks}", *keys)
        self.run(f"UPDATE orders SET o_carrier_id = ? WHERE {order}", carrier, *keys)
        customers = sorted(self.run(f"SELECT o_d_id, o_c_id FROM orders WHERE {order}", *keys))
        self.run(f"UPDATE order_line SET ol_delivery_d = now() WHERE {lines}", *keys)
        sums = f"SELECT ol_d_id, sum(ol_amount) FROM order_line WHERE {lines} GROUP BY ol_d_id"
        amounts = dict(self.run(sums, *keys))
        return [((self._w, d, c), amounts[d]) for d, c in customers]
