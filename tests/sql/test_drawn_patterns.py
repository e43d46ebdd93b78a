"""Drawn regular expressions have PostgreSQL's matches and capture groups."""

import os
from random import Random

import psycopg
import pytest
from kit.sql.databases import Database
from kit.transactions.waiting import result

PATTERNS = int(os.environ.get("PHANTOM_PATTERNS", "400"))
CHARACTERS = ["a", "a", "b", "ab", "é", ".", "[ab]", "[^a]"]
CONSTRAINTS = ["^", "$", r"\y", r"\m", r"\M"]
QUANTIFIERS = ["*", "*", "+", "?", "{2}", "{0,2}", "{1,2}", "{2,}", "{1,1}", "{0,0}"]


def item(random, depth):
    if random.random() < 0.05:
        return random.choice(CONSTRAINTS)
    atom = random.choice(CHARACTERS)
    if depth and random.random() < 0.6:
        atom = random.choice(["(", "(", "(?:"]) + pattern(random, depth - 1) + ")"
    if random.random() < 0.5:
        return atom
    return atom + random.choice(QUANTIFIERS) + random.choice(["", "", "?"])


def pattern(random, depth):
    lengths = random.choices([0, 1, 1, 2, 2, 2, 3], k=random.choice([1, 1, 2]))
    return "|".join("".join(item(random, depth) for _ in range(it)) for it in lengths)


def plain(random):
    return pattern(random, random.randint(1, 2))


def with_lookaround(random):
    around = f"(?{random.choice(['=', '!', '<=', '<!'])}{pattern(random, 1)})"
    return "".join(random.sample([around, item(random, 1), f"({pattern(random, 0)})"], 3))


def with_references(random):
    forms = [r"\1", r"\1", r"(\1)", rf"(\1|{item(random, 0)})", rf"(?:{item(random, 1)}\1)"]
    reference = random.choice(forms) + random.choice([""] * 9 + [*QUANTIFIERS, "*?", "+?"])
    group = f"({pattern(random, 0)})" + random.choice(["", "", "?", "+"])
    return group + random.choice(["", item(random, 1)]) + reference + random.choice(["", "$", "b"])


@pytest.mark.slow
@pytest.mark.parametrize("draw", [plain, with_lookaround, with_references])
def test_a_drawn_pattern_fills_its_groups_as_in_postgresql(oracle, node, draw):
    random, wrong = Random("groups"), []
    with (
        Database(oracle, "postgres").connect() as theirs,
        Database(node.pg.port, "postgres").connect() as ours,
    ):
        for _ in range(PATTERNS):
            drawn = random.choice(["", "", "(?i)"]) + draw(random)
            texts = ["".join(random.choices("aaaabbAé ", k=length)) for length in range(9)]
            query = f"SELECT t, regexp_match(t, '{drawn}') FROM unnest(ARRAY{texts}) t ORDER BY t"
            wanted, found = (result(db, query) for db in (theirs, ours))
            if found != wanted:
                wrong.append(f"{drawn}: {found}, not {wanted}")
    assert not wrong, "\n".join([f"{len(wrong)} differ", *sorted(wrong, key=len)[:8]])


@pytest.mark.timeout(60)
def test_the_search_for_groups_can_be_cancelled(node):
    """The search would take minutes, so the planner must not fold it either."""
    with Database(node.pg.port, "postgres").connect() as db:
        db.execute("SET statement_timeout = 200")
        with pytest.raises(psycopg.errors.QueryCanceled):
            db.execute("SELECT regexp_match(repeat('a', 20000000), '(a|(?:a*a*){255}b)')")


@pytest.mark.slow
def test_back_references_end_at_their_budget(node):
    with (
        Database(node.pg.port, "postgres").connect() as db,
        pytest.raises(psycopg.errors.StatementTooComplex),
    ):
        db.execute(r"SELECT repeat('a', 1001) ~ '^(a*)(a*)(a*)(a*)\1\2\3\4$'")


def test_lookahead_does_not_scan_the_text_again_for_each_match(node):
    with Database(node.pg.port, "postgres").connect() as db:
        db.execute("SET statement_timeout = '20s'")
        query = "SELECT regexp_count(repeat('a', 200000) || 'b', 'a(?=a*b)')"
        assert result(db, query) == [(200_000,)]
