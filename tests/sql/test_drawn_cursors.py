"""Drawn movements of cursors, and drawn window frames, give PostgreSQL's rows."""

import random

import pytest
from kit.clients.frontend import Frontend
from kit.sql.sqlfile import compare

COUNTS = (0, 1, 1, 2, 5, 1023, 1024, 1025, 2048, 3000)


@pytest.fixture
def agree(oracle, node):
    """Give a function that runs a statement on both servers, and returns whether it has failed."""
    with Frontend.connect(oracle) as wanted, Frontend.connect(node.pg.port) as found:

        def run(sql):
            answer = wanted.query(sql)
            assert not compare(answer, found.query(sql), "order by"), sql
            return bool(answer.errors)

        yield run


@pytest.mark.slow
@pytest.mark.parametrize("rows", [0, 3, 2048, 2500])
@pytest.mark.parametrize("scroll", ["SCROLL", "", "NO SCROLL"])
def test_a_cursor_moves_as_postgresqls_does(agree, scroll, rows):
    draw = random.Random(rows)
    declare = f"BEGIN; DECLARE c {scroll} CURSOR FOR SELECT n FROM generate_series(1, {rows}) n"
    agree(declare)
    for _ in range(250):
        count = draw.choice(COUNTS) * draw.choice((1, 1, -1))
        counted = [f"{it} {count}" for it in ("FORWARD", "BACKWARD", "ABSOLUTE", "RELATIVE")]
        direction = draw.choice([*counted * 3, "ALL", "BACKWARD ALL", "LAST", "PRIOR"])
        if agree(f"{draw.choice(('FETCH', 'MOVE'))} {direction} c"):
            agree(f"ROLLBACK; {declare}")


def test_a_cursor_without_scroll_keeps_only_its_recent_rows(node):
    rows = "SELECT repeat('x', 1000) || n FROM generate_series(1, 5000) n"
    with Frontend.connect(node.pg.port) as db:
        assert not db.query(f"BEGIN; DECLARE c CURSOR FOR {rows}; MOVE ABSOLUTE -900 c").errors
        assert db.query("FETCH FIRST c").sqlstate == "0A000"


@pytest.mark.slow
def test_cursors_that_nobody_can_name_do_not_reach_the_limit(agree):
    assert not agree("""BEGIN; CREATE FUNCTION leaky(n int) RETURNS int LANGUAGE plpgsql AS $$
        DECLARE c refcursor; BEGIN OPEN c FOR SELECT n + 1; FETCH c INTO n; RETURN n; END $$;
        SELECT sum(leaky(n)) FROM generate_series(1, 4200) n; ROLLBACK""")


#: Sort keys over an integer `k`, each with the offsets for RANGE.
KEYS = {
    "k": ("0", "3", "40", "9223372036854775807"),
    "k::int2": ("'2'", "70000"),
    "CASE k WHEN 1 THEN 'NaN' WHEN 2 THEN 'inf' ELSE k / 3.0 END": ("0.5", "'inf'"),
    "CASE k WHEN 1 THEN 'NaN' WHEN 2 THEN '-inf' ELSE k::float4 END": ("1.5", "'inf'"),
    "CASE k WHEN 1 THEN 'infinity' ELSE date '2024-01-20' + k END": ("'1 month'", "'36 hours'"),
    "timestamptz '2024-01-27' + k * interval '17 hours'": ("'1 month'", "'2 days'"),
    "time '20:00' + k * interval '20 min'": ("'3 hours'", "'1 day'"),
    "k * interval '1 day'": ("'1 month'", "'0'"),
}


@pytest.mark.slow
@pytest.mark.parametrize(("rows", "rounds"), [(40, 300), (1500, 60)])
def test_a_window_frame_has_postgresqls_rows(agree, rows, rounds):
    draw = random.Random(rows)
    source = f"(SELECT n, nullif(n * n % 61, 9) AS k FROM generate_series(1, {rows}) n) t"
    for _ in range(rounds):
        key, mode = draw.choice(list(KEYS)), draw.choice(("ROWS", "RANGE", "GROUPS"))
        offsets = KEYS[key] if mode == "RANGE" else ("0", "1", "12", "400")
        edges = [f"{it} {side}" for it in offsets for side in ("PRECEDING", "FOLLOWING")]
        start = draw.choice([*edges, "CURRENT ROW", "UNBOUNDED PRECEDING"])
        end = draw.choice([*edges, "CURRENT ROW", "UNBOUNDED FOLLOWING"])
        order = draw.choice(("", "DESC", "NULLS FIRST")) + (", n" if mode == "ROWS" else "")
        excluded = draw.choice(("NO OTHERS", "NO OTHERS", "CURRENT ROW", "GROUP", "TIES"))
        agree(f"""
            SELECT n, count(*) OVER w, sum(n) FILTER (WHERE n % 3 > 0) OVER w, min(n) OVER w,
                first_value(k) OVER w, last_value(k) OVER w, nth_value(k, 3) OVER w,
                dense_rank() OVER w, cume_dist() OVER w
            FROM {source} WINDOW w AS (PARTITION BY n % 5 = 0 ORDER BY {key} {order}
                {mode} BETWEEN {start} AND {end} EXCLUDE {excluded}) ORDER BY n""")
