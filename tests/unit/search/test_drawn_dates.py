"""Drawn formats, zones, dates and date math give an instant or a 400."""

import os
from collections import Counter
from random import Random

import pytest
from kit.search import drawn_requests as drawn

from phantomdb.server.search.dates import DEFAULT_FORMAT, date_format, zone_of
from phantomdb.server.search.errors import SearchError

FIRST_SEED = int(os.environ.get("PHANTOM_FIRST_SEED", "1"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("PHANTOM_SEEDS", "8")))
NOW_MS = 1_711_848_600_123


def evaluate(random):
    format_ = date_format(drawn.date_format(random)) if random.random() < 0.6 else DEFAULT_FORMAT
    zone = zone_of(drawn.zone(random) if random.random() < 0.9 else str(drawn.edge(random)))
    instant_ms = random.choice([NOW_MS, 0, -62_135_596_800_000, 253_402_300_799_999, 2**63 - 1])
    given = random.choice([drawn.date(random), format_.show(instant_ms, zone), drawn.edge(random)])
    if not isinstance(given, str | int | float):
        given = ""
    found_ms = format_.evaluate(given, lambda: NOW_MS, zone, rounds_up=random.random() < 0.5)
    assert type(found_ms) is int, (format_, given)
    format_.show(found_ms, zone).encode()


@pytest.mark.parametrize(
    ("seed", "count"),
    [(0, 2_000), *(pytest.param(seed, 20_000, marks=pytest.mark.slow) for seed in SEEDS)],
)
def test_a_date_is_read_and_shown_or_refused(seed, count):
    random, statuses = Random(seed), Counter()
    for _ in range(count):
        try:
            evaluate(random)
        except SearchError as error:
            statuses[error.status] += 1
    assert statuses.keys() == {400}
    assert statuses[400] < 0.9 * count
