"""Paced filtering and encoding give what the plain definitions give."""

import json
from fnmatch import fnmatchcase
from random import Random
from unittest.mock import Mock

import pytest
import trio

from phantomdb.base.budget import Budget, OverBudget, Spending, ungrouped_overruns
from phantomdb.server.search import values
from phantomdb.server.search.encoding import encode
from phantomdb.server.search.query.source import ReplyFilter, SourceFilter

NAMES = ["a", "b", "ab", "a.b", "ba"]
PATTERNS = [*NAMES, "*", "a*", "*b", "a.*", "*.b", "a.b.a", "a**a", "b*.*b", "*a*b*"]


def drawn(random, depth=4):
    match random.randrange(5) if depth else 0:
        case 0:
            return random.choice([None, 1, 2.5, 'a "text"', 10**30, True])
        case 1:
            count = random.choice([0, 1, 2, 70 if depth == 1 else 3])
            return [drawn(random, depth - 1) for _ in range(count)]
        case _:
            return {
                it: drawn(random, depth - 1) for it in random.sample(NAMES, random.randrange(4))
            }


def covers(patterns, path):
    return any(fnmatchcase(path, it) or path.startswith(f"{it}.") for it in patterns)


def plainly(value, wanted, path, is_included):
    """Return a list of what is kept of a value, which is empty for nothing."""
    if isinstance(value, list):
        kept = [part for it in value for part in plainly(it, wanted, path, is_included)]
    elif isinstance(value, dict):
        paths = {name: f"{path}.{name}" if path else name for name in value}
        kept = {
            name: part
            for name, own in paths.items()
            if not covers(wanted.excludes, own)
            for part in plainly(
                value[name], wanted, own, is_included or covers(wanted.includes, own)
            )
        }
    else:
        return [value] * is_included
    return [kept] * bool(kept or is_included)


@pytest.mark.parametrize("parsed_bytes_max", [0, 1 << 20])
async def test_a_source_filter_keeps_what_its_patterns_cover(monkeypatch, parsed_bytes_max):
    monkeypatch.setattr("phantomdb.server.search.query.source._PARSED_BYTES_MAX", parsed_bytes_max)
    random = Random(1)
    for _ in range(1_000):
        includes, excludes = (random.sample(PATTERNS, random.randrange(3)) for _ in range(2))
        wanted = SourceFilter(includes=tuple(includes), excludes=tuple(excludes))
        document = {"a": drawn(random), "b": drawn(random)}
        [expected] = plainly(document, wanted, "", not includes) or [{}]
        found = await wanted.apply(json.dumps(document))
        assert json.loads(values.dumps(found)) == expected, wanted


async def test_a_run_of_double_stars_in_filter_path_costs_no_more_than_one(monkeypatch):
    counts = []
    for length, kept in ((1, {"a": {"n": 2}}), (50, {})):
        monkeypatch.setattr(values, "is_match", is_match := Mock(wraps=values.is_match))
        wanted = ReplyFilter.of("**." * length + "n")
        assert await wanted.select({"n": 1, "a": {"n": 2, "m": 3}}) == kept
        counts.append(is_match.call_count)
    assert counts[1] <= counts[0]


async def test_a_large_reply_is_encoded_in_pieces_that_are_charged():
    random = Random(2)
    reply = {"wide": {str(at): drawn(random) for at in range(130)}, "raw": values.raw("[1, 2]")}
    reply["few"] = [drawn(random) for _ in range(60)]
    budget = Budget(trio.current_time)
    budget.charge(budget.limit_bytes - 3 * len(values.dumps(reply)) // 2)
    with Spending(budget):
        assert await encode(reply) == values.dumps(reply)
        with pytest.raises(OverBudget):
            await encode(reply)


def test_overruns_of_tasks_are_one_error_but_hide_no_other():
    nested = ExceptionGroup("", [ExceptionGroup("", [OverBudget("first")]), OverBudget()])
    with pytest.raises(OverBudget, match="first"), ungrouped_overruns():
        raise nested
    with pytest.raises(ExceptionGroup), ungrouped_overruns():
        raise ExceptionGroup("", [OverBudget(), KeyError()])
