"""TPC-C's database: its size, its first rows (clause 4.3), and its consistency conditions."""

import random
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

import psycopg

HERE = Path(__file__).parent
DISTRICTS = range(1, 11)
_SYLLABLES = ("BAR", "OUGHT", "ABLE", "PRI", "PRES", "ESE", "ANTI", "CALLY", "ATION", "EING")
_LOADED_AT = "2026-01-01"
_WAREHOUSE_COLUMNS = {
    "warehouse": "w_id",
    "district": "d_w_id",
    "customer": "c_w_id",
    "history": "h_w_id",
    "orders": "o_w_id",
    "new_order": "no_w_id",
    "order_line": "ol_w_id",
    "stock": "s_w_id",
}


@dataclass(frozen=True)
class Scale:
    """The defaults are the specification's. Fewer items and customers serve only for tests."""

    warehouses: int
    items: int = 100_000
    #: Of each district.
    customers: int = 3_000


class Draws(random.Random):
    """The random values of clauses 2.1.6 and 4.3.2."""

    def __init__(self, seed: int, scale: Scale) -> None:
        super().__init__(seed)
        self.scale = scale

    def _skewed(self, mask: int, least: int, most: int, shift: int) -> int:
        mixed = self.randint(0, mask) | self.randint(least, most)
        return (mixed + shift) % (most - least + 1) + least

    def item(self) -> int:
        return self._skewed(8191, 1, self.scale.items, 1234)

    def customer(self) -> int:
        return self._skewed(1023, 1, self.scale.customers, 259)

    def last_name(self, number: int | None = None, *, shift: int = 223) -> str:
        if number is None:
            number = self._skewed(255, 0, self.scale.customers // 3 - 1, shift)
        return "".join(_SYLLABLES[int(digit)] for digit in f"{number:03}")

    def text(self, least: int, most: int) -> str:
        length = self.randint(least, most)
        return self.randbytes(length // 2 + 1).hex()[:length]

    def money(self, least_cents: int, most_cents: int) -> str:
        return f"{self.randint(least_cents, most_cents) / 100:.2f}"

    def rate(self, most: int) -> str:
        return f"0.{self.randint(0, most):04}"

    def address(self) -> list[str]:
        streets = [self.text(10, 20) for _ in range(3)]
        return [*streets, self.text(2, 2), f"{self.randrange(10_000):04}11111"]

    def brand(self) -> str:
        data = self.text(26, 50)
        return data[:9] + "ORIGINAL" + data[17:] if self.random() < 0.1 else data


def _customers(draw: Draws, w: int, d: int) -> Iterator[tuple]:
    for c in range(1, draw.scale.customers + 1):
        last = draw.last_name(c - 1 if c <= draw.scale.customers // 3 else None, shift=157)
        credit = "BC" if draw.random() < 0.1 else "GC"
        yield (
            *(w, d, c, draw.text(8, 16), "OE", last, *draw.address(), f"{c:016}", _LOADED_AT),
            *(credit, 50_000, draw.rate(5_000), -10, 10, 1, 0, draw.text(300, 500)),
        )


def _district(draw: Draws, w: int, d: int) -> Iterator[tuple[str, Iterable[tuple]]]:
    count = draw.scale.customers
    ids, delivered = range(1, count + 1), count * 7 // 10
    place = (draw.text(6, 10), *draw.address(), draw.rate(2_000))
    yield "district", [(w, d, *place, 10 * count, count + 1)]
    yield "customer", _customers(draw, w, d)
    yield "history", ((w, d, c, w, d, _LOADED_AT, 10, draw.text(12, 24)) for c in ids)
    orders, lines = [], []
    for o, c in zip(ids, draw.sample(ids, count), strict=True):
        is_new, line_count = o > delivered, draw.randint(5, 15)
        carrier = None if is_new else draw.randint(1, 10)
        orders.append((w, d, o, c, _LOADED_AT, carrier, line_count, 1))
        for n in range(1, line_count + 1):
            at, amount = (None, draw.money(1, 999_999)) if is_new else (_LOADED_AT, 0)
            item = draw.randint(1, draw.scale.items)
            lines.append((w, d, o, n, item, w, at, 5, amount, draw.text(24, 24)))
    yield "orders", orders
    yield "order_line", lines
    yield "new_order", ((w, d, o) for o in ids[delivered:])


def _stock(draw: Draws, w: int) -> Iterator[tuple]:
    for i in range(1, draw.scale.items + 1):
        infos = (draw.text(24, 24) for _ in DISTRICTS)
        yield (w, i, draw.randint(10, 100), *infos, 0, 0, 0, draw.brand())


def _tables(draw: Draws) -> Iterator[tuple[str, Iterable[tuple]]]:
    scale = draw.scale
    yield "item", (
        (i, draw.randint(1, 10_000), draw.text(14, 24), draw.money(100, 10_000), draw.brand())
        for i in range(1, scale.items + 1)
    )  # fmt: skip
    for w in range(1, scale.warehouses + 1):
        place = (draw.text(6, 10), *draw.address(), draw.rate(2_000))
        yield "warehouse", [(w, *place, 100 * scale.customers)]
        yield "stock", _stock(draw, w)
        for d in DISTRICTS:
            yield from _district(draw, w, d)


def create(db: psycopg.Connection) -> None:
    """Create the empty tables."""
    db.execute((HERE / "schema.sql").read_text())


def distribute(db: psycopg.Connection) -> None:
    """Distribute the tables by warehouse, and make `item` a reference table."""
    db.execute("SELECT create_reference_table('item')")
    for table, column in _WAREHOUSE_COLUMNS.items():
        db.execute("SELECT create_distributed_table(%s, %s)", (table, column))


def load(db: psycopg.Connection, scale: Scale) -> None:
    """Fill the tables, with the same rows each time, and analyse them."""
    for table, rows in _tables(Draws(0, scale)):
        with db.cursor().copy(f"COPY {table} FROM STDIN") as copy:
            for row in rows:
                copy.write_row(row)
    db.execute("VACUUM ANALYZE")


def violated_conditions(db: psycopg.Connection) -> list[int]:
    """Return the numbers of the consistency conditions that do not hold."""
    queries = re.findall(r"^SELECT[^;]+", (HERE / "conditions.sql").read_text(), re.MULTILINE)
    assert len(queries) == 12
    return [n for n, query in enumerate(queries, 1) if db.execute(query).fetchone() != (0,)]
