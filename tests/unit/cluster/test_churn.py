"""Which tables are due for ANALYZE, and in which order."""

import pytest

from phantomdb.control.cluster.churn import Churn, due, pause_s

MIB = 1 << 20


@pytest.mark.parametrize(
    ("written", "rows", "bytes_then", "bytes_now", "is_due"),
    [
        (50, None, 0, 900, False),
        (51, None, 0, 900, True),
        (150, 1_000, MIB, MIB, False),
        (151, 1_000, MIB, MIB, True),
        # After a restart only the size tells.
        (0, None, 0, 2 * MIB, True),
        (0, 1_000, MIB, 2 * MIB, False),
        (0, 1_000, MIB, 4 * MIB, True),
    ],
)
def test_a_table_is_due_after_enough_writes_or_growth(written, rows, bytes_then, bytes_now, is_due):
    assert Churn("db", 1, written, rows, bytes_then, bytes_now).is_due == is_due


@pytest.mark.parametrize(
    ("parameters", "is_due"),
    [
        *(({"autovacuum_enabled": it}, False) for it in ("false", "OFF", "of", "n", "0")),
        *(({"autovacuum_enabled": it}, True) for it in ("true", "On", "y", "1")),
        ({"autovacuum_analyze_threshold": "100"}, False),
        ({"autovacuum_analyze_scale_factor": "0.2"}, False),
        ({"autovacuum_analyze_threshold": "1e2", "autovacuum_analyze_scale_factor": ".01"}, True),
    ],
)
def test_a_tables_parameters_replace_the_defaults(parameters, is_due):
    assert Churn("db", 1, 200, 1_000, MIB, MIB, list(parameters.items())).is_due == is_due


def test_tables_take_turns():
    tables = [Churn("db", oid, 0 if oid == 4 else 99, None, 0, 0) for oid in (5, 1, 4, 2, 3)]
    assert [it.oid for it in due(tables, last_oid=2)] == [3, 5, 1, 2]


def test_analysis_takes_a_twentieth_of_the_time():
    assert 2 + pause_s(2) == pytest.approx(40)
