"""No cast, operator or function fails with XX000 on values at the edges of their types.

The signatures are those of the installed PostgreSQL, and pgvector's. Each call is made with
constants, on columns, and with parameters in a statement by key, since each has code of its own.
`PHANTOM_SEED` draws other values.
"""

import os
import random
import re
from collections.abc import Iterator, Sequence

import pytest
from kit.clients.frontend import Frontend, bind, execute, message, parse
from kit.sql.edge_values import ENUM, VALUES
from kit.sql.signatures import calls

SEED = int(os.environ.get("PHANTOM_SEED", "1"))
DATABASE = "sweep"
#: The answers for a cast, operator, function or type that does not exist here.
ABSENT = {"0A000", "42883", "42846", "42704", "42725", "42809", "42601", "42804"}


class Sweep:
    """Runs expressions, and collects those that end with an internal error."""

    def __init__(self, db: Frontend) -> None:
        self._db = db
        self.random = random.Random(SEED)
        self.types = [name for name in VALUES if not db.query(f"SELECT NULL::{name}").errors]
        self.failures: dict[str, str] = {}
        self.answered = 0

    def exists(self, template: str, types: Sequence[str]) -> bool:
        nulls = [f"NULL::{name}" for name in types]
        return self._run(template, f"SELECT {template.format(*nulls)}") not in ABSENT

    def call(self, template: str, types: Sequence[str], values: Sequence[str | None]) -> None:
        texts = ["NULL" if it is None else "'" + it.replace("'", "''") + "'" for it in values]
        constants = [f"{text}::{name}" for text, name in zip(texts, types, strict=True)]
        self._run(template, f"SELECT {template.format(*constants)} LIMIT 5")
        if not types:
            return
        columns, row = [f"c{at}" for at in range(len(types))], ", ".join(constants)
        rows = f"(VALUES ({row}), ({row})) v ({', '.join(columns)})"
        self._run(template, f"SELECT {template.format(*columns)} FROM {rows} LIMIT 5")
        parameters = [f"${at}::{name}" for at, name in enumerate(types, 1)]
        by_key = f"SELECT {template.format(*parameters)} FROM one WHERE k = 1"
        if "generate_series" in template:  # Only here, since LIMIT rules a point plan out.
            by_key += " LIMIT 5"
        self._run(template, by_key, [None if it is None else it.encode() for it in values])

    def draw(self, template: str, declared: Sequence[str], count: int) -> None:
        """Call with drawn values, and with drawn types for those that are polymorphic."""
        is_polymorphic = any(name.startswith("any") for name in declared)
        for _ in range(count * (6 if is_polymorphic else 1)):
            element = self.random.choice([it for it in self.types if f"{it}[]" in self.types])
            types = [self._concrete(name, element) for name in declared]
            if set(types) <= set(self.types) and self.exists(template, types):
                self.call(
                    template, types, [self.random.choice([*VALUES[it], None]) for it in types]
                )
            elif not is_polymorphic:
                return

    def _concrete(self, name: str, element: str) -> str:
        if name in ("any", "anyenum"):
            return ENUM if name == "anyenum" else self.random.choice(self.types)
        if name.startswith("any"):
            return f"{element}[]" if name in ("anyarray", "anycompatiblearray") else element
        return re.sub(r"^char\b", '"char"', name)

    def _run(self, template: str, sql: str, parameters: list | None = None) -> str:
        if parameters is None:
            answer = self._db.query(sql)
        else:
            binding = bind(values=parameters, results=[1])
            self._db.send(parse(sql), binding, execute(rows_max=5), message(b"S"))
            answer = self._db.answer()
        self.answered += not answer.errors
        if answer.sqlstate == "XX000":
            self.failures.setdefault(template, f"{sql[:300]} {parameters}: {answer.error['M']}")
        return answer.sqlstate

    def check(self, answered_min: int) -> None:
        assert not self.failures, "\n".join(self.failures.values())
        assert self.answered >= answered_min


@pytest.fixture
def sweep(node) -> Iterator[Sweep]:
    with Frontend.connect(node.pg.port) as admin:
        assert not admin.query(f"CREATE DATABASE {DATABASE}").errors
        with Frontend.connect(node.pg.port, database=DATABASE) as db:
            for sql in (
                "CREATE EXTENSION vector",
                f"CREATE TYPE {ENUM} AS ENUM ('sad', '')",
                "CREATE TABLE one (k int PRIMARY KEY); INSERT INTO one VALUES (1)",
                "SET statement_timeout = '2s'",
            ):
                assert not db.query(sql).errors
            yield Sweep(db)
        assert not admin.query(f"DROP DATABASE {DATABASE} WITH (FORCE)").errors


def sweep_casts(sweep: Sweep, sources: Sequence[str]) -> None:
    modified = ["varchar(1)", "char(2)[]", "numeric(3, 1)", "numeric(1, -3)[]", "timestamp(0)"]
    for source in sources:
        for target in [*sweep.types, *modified, "time(0)[]", "interval(0)", "vector(2)"]:
            if sweep.exists(template := f"{{}}::{target}", [source]):
                for value in VALUES[source]:
                    sweep.call(template, [source], [value])


@pytest.mark.slow
def test_no_cast_of_an_array_of_oids_is_an_internal_error(sweep):
    sweep_casts(sweep, ["oid[]", "regtype[]"])
    sweep.check(300)


def test_no_search_of_an_array_with_the_last_subscript_is_an_internal_error(sweep):
    for template in ("array_position({}, {})", "array_positions({}, {})"):
        sweep.call(template, ["int4[]", "int4"], ["[2147483646:2147483646]={1}", "2"])
    sweep.check(6)


@pytest.mark.slow
def test_no_call_of_a_sample_is_an_internal_error(sweep, oracle):
    for template, types in sweep.random.sample(calls(oracle), 400):
        sweep.draw(template, types, 1)
    sweep.check(200)


@pytest.mark.slow
def test_no_cast_is_an_internal_error(sweep):
    sweep_casts(sweep, sweep.types)
    sweep.check(8_000)


@pytest.mark.slow
@pytest.mark.timeout(1_800)
def test_no_operator_or_function_is_an_internal_error(sweep, oracle):
    for template, types in calls(oracle):
        sweep.draw(template, types, 20)
    sweep.check(40_000)
