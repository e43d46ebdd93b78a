"""`to_char` and `to_number` have PostgreSQL's results and SQLSTATEs for drawn templates."""

import os
from random import Random

import psycopg
import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of
from kit.sql.databases import Database
from kit.transactions.waiting import result

TEMPLATES = int(os.environ.get("PHANTOM_TEMPLATES", "200"))
TEXT = [" ", "-", ":", "é", '"at "', r"\"", r'"a\"b"']
MARKS = "FM FM fm S MI PL SG PR pr TH th L B C V V9 RN rn EEEE SP Fm , G . D 9 0"
OF_INTERVALS = (
    "HH HH12 HH24 MI SS MS US FF1 FF4 SSSS AM p.m. Y,YYY YYYY YYY yy Y CC MM RM rm DDD DD W WW Q FX"
)
OF_DATES = (
    "BC a.d. MONTH Month month Mon mon DAY Day DY Dy D ID IDDD IW IYYY IY I J TZ tz TZH TZM OF"
)
INSTANTS = ["2024-03-01 00:04:05.06", "2021-01-03 13:59:11.987654", "0044-12-22 12:00 BC"]
FRACTIONS = [0, 1, 25, -25, 0.5, -0.04, 2.5, 9.996, -100, 12.5, 1234.567]
VALUES = {
    "numeric": FRACTIONS,
    "float8": FRACTIONS,
    "float4": FRACTIONS,
    "int4": [0, 1, -3, 12, 25, -100],
    "int8": [0, 2, -25, 1234567],
    "timestamp": INSTANTS,
    "timestamptz": INSTANTS,
    "interval": [
        "0",
        "1 year 2 mons 3 days 15:04:05.6",
        "-14 mons -3 days -3:04:05.6",
        "-2 years",
    ],
}


def number_template(random):
    words = random.choices("99990,", k=random.randrange(6))
    if random.random() < 0.5:
        words += [".", *random.choices("990", k=random.randrange(4))]
    for mark in random.choices(MARKS.split() + TEXT, k=random.randrange(3)):
        words.insert(random.choice([0, len(words), random.randint(0, len(words))]), mark)
    # PostgreSQL 15 copies a NUL into its result for this combination.
    if "RN" in map(str.upper, words):
        words = [word for word in words if word != "SG"]
    # It refuses two kinds of sign only if PR comes last. PhantomDB refuses both orders.
    if {"MI", "PL", "SG"} & set(words):
        words.sort(key=lambda word: word.upper() == "PR")
    return random.choice(["", "FM"]) + "".join(words)


def time_template(random, fields):
    return "".join(
        random.choice(["", "", "FM", "TM", "fm", "tm"])
        + word
        + random.choice(["", "", "", "TH", "th", "SP"])
        + random.choice(TEXT)
        for word in random.choices(fields.split(), k=random.randint(1, 3))
    )


def template(random, kind):
    if kind == "interval":
        return time_template(random, OF_INTERVALS)
    if kind.startswith("timestamp"):
        return time_template(random, f"{OF_INTERVALS} {OF_DATES} TMMonth FMDay")
    return number_template(random)


@pytest.mark.slow
@pytest.mark.parametrize("kind", VALUES)
def test_a_drawn_template_prints_as_in_postgresql(oracle, node, kind):
    random, wrong = Random(kind), []
    with (
        Database(oracle, "postgres").connect() as theirs,
        Database(node.pg.port, "postgres").connect() as ours,
    ):
        for db in (theirs, ours):
            db.execute("SET TimeZone = 'Asia/Kolkata'")
        for drawn in sorted({template(random, kind) for _ in range(TEMPLATES)}, key=len):
            calls = ", ".join(f"to_char('{it}'::{kind}, '{drawn}')" for it in VALUES[kind])
            wanted, found = (result(db, f"SELECT {calls}") for db in (theirs, ours))
            if found != wanted:
                wrong.append(f"{drawn}: {found}, not {wanted}")
    assert not wrong, "\n".join([f"{len(wrong)} differ", *wrong[:8]])


def test_a_drawn_template_reads_a_number_as_in_postgresql(oracle, node):
    random, wrong, numbers = Random("to_number"), [], 0
    with (
        Database(oracle, "postgres").connect() as theirs,
        Database(node.pg.port, "postgres").connect() as ours,
    ):
        for drawn in sorted({number_template(random) for _ in range(TEMPLATES)} | {""}):
            noise = ["".join(random.choices("0112345 .,-+<$é", k=length)) for length in (3, 5, 9)]
            printed = f"to_char({random.choice(FRACTIONS)}, '{drawn}')"
            for text in (printed, *(f"'{it}'" for it in noise)):
                query = f"SELECT to_number({text}, '{drawn}')::text"
                wanted, found = (result(db, query) for db in (theirs, ours))
                numbers += isinstance(wanted, list)
                if found != wanted:
                    wrong.append(f"{query}: {found}, not {wanted}")
    assert not wrong, "\n".join([f"{len(wrong)} differ", *wrong[:8]])
    assert numbers > TEMPLATES


@pytest.mark.parametrize(
    ("setting", "call", "american"),
    [
        ("lc_numeric", "to_number('1,234.5', '9G999D9')", "1234.5"),
        ("lc_numeric", "to_char(1.5, 'FM9d9')", "1.5"),
        ("lc_monetary", "to_char(1, 'FML9')", "$1"),
        ("lc_time", "to_char(date '2020-03-01', 'TMMonth')", "March"),
        ("lc_time", "to_date('2020 Mar', 'YYYY TMMon')", "2020-03-01"),
    ],
)
def test_only_patterns_that_need_the_data_of_a_locale_are_refused(node, setting, call, american):
    with Database(node.pg.port, "postgres").connect() as db:
        db.execute(f"SET {setting} = 'en_US.UTF-8'")
        assert result(db, f"SELECT {call}::text") == [(american,)]

        db.execute(f"SET {setting} = 'de_DE.UTF-8'")
        with pytest.raises(psycopg.errors.FeatureNotSupported, match=setting):
            db.execute(f"SELECT {call}::text")
        plain = "SELECT to_char(1234.5, 'S9,999.9'), to_char(date '2020-03-01', 'Mon TMDD')"
        assert result(db, plain) == [("+1,234.5", "Mar 01")]


def test_the_leader_formats_in_the_locales_of_the_session(shared_cluster):
    leader = leader_of(shared_cluster, ROWS_GROUP)
    follower = next(node for node in shared_cluster.nodes if node is not leader)
    with Database(follower.pg.port, "postgres").connect() as db:
        db.execute("CREATE TABLE prices (k int PRIMARY KEY)")
        db.execute("SET lc_monetary = 'en_US.UTF-8'; SET lc_numeric = 'de_DE.UTF-8'")
        assert result(db, "INSERT INTO prices VALUES (1) RETURNING to_char(k, 'FML9')") == [("$1",)]
        assert result(db, "DELETE FROM prices RETURNING to_char(k, '9D9')") == "0A000"
        db.execute("DROP TABLE prices")
