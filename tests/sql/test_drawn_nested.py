"""Generated writes to chains of foreign keys and generated nested queries, beside PostgreSQL 15."""

import os
from collections.abc import Iterator

import pytest
from kit.clients.frontend import Frontend
from kit.sql.drawn_nested import CHAIN, PAIRS, Chains, Queries
from kit.sql.sqlfile import compare

from phantomdb.tools.processes import NodeProcess

STATEMENTS = 80
FIRST_SEED = int(os.environ.get("PHANTOM_FIRST_SEED", "0"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("PHANTOM_SEEDS", "4")))
CONTENTS = " UNION ALL ".join(f"SELECT '{table}', * FROM {table}" for table in CHAIN)


@pytest.fixture
def both(oracle: int, node: NodeProcess) -> Iterator[tuple[Frontend, Frontend]]:
    with Frontend.connect(oracle) as wanted, Frontend.connect(node.pg.port) as found:
        yield wanted, found
        for db in (wanted, found):
            db.query(f"DROP TABLE IF EXISTS pair, {', '.join(CHAIN)}")


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_writes_to_a_chain_of_foreign_keys_leave_postgresqls_rows(
    both: tuple[Frontend, Frontend], seed: int
) -> None:
    wanted, found = both
    drawn = Chains(seed)
    for sql in drawn.schema():
        assert not wanted.query(sql).errors + found.query(sql).errors, sql
    failed = 0
    for _ in range(STATEMENTS):
        sql = drawn.statement()
        theirs, ours = wanted.query(sql), found.query(sql)
        # A row may violate several constraints, and either server may report any of them.
        assert (ours.sqlstate[:2], ours.tags) == (theirs.sqlstate[:2], theirs.tags), sql
        assert not compare(wanted.query(CONTENTS), found.query(CONTENTS), CONTENTS), sql
        failed += bool(theirs.errors)
    assert 0 < failed < STATEMENTS * 2 / 3


@pytest.mark.parametrize("seed", SEEDS)
def test_nested_queries_have_postgresqls_answers(
    both: tuple[Frontend, Frontend], seed: int
) -> None:
    wanted, found = both
    for sql in PAIRS:
        assert not wanted.query(sql).errors + found.query(sql).errors, sql
    drawn = Queries(seed)
    wrong = []
    for _ in range(STATEMENTS):
        sql = drawn.statement()
        theirs = wanted.query(sql)
        assert not theirs.errors, sql
        if differs := compare(theirs, found.query(sql), sql):
            wrong.append("\n".join([sql, *differs]))
        elif errors := found.query(f"EXPLAIN {sql}").errors:
            wrong.append(f"EXPLAIN {sql}\n  {errors}")
    if wrong:
        pytest.fail("\n".join([f"seed {seed}: {len(wrong)} differ", *wrong]), pytrace=False)
