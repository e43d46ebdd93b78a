"""Which fills of followed keys are accepted."""

from hypothesis import given
from hypothesis import strategies as st

from phantomdb.server.redis.store import bindings
from phantomdb.server.redis.store.bindings import FILL_S, Misses


@given(
    st.lists(
        st.tuples(
            st.sampled_from([1, 2]),
            st.sampled_from([b"a", b"b"]),
            st.sampled_from([None, (1, 7), (1, 8), (2, 7)]),
            st.integers(0, 8),
        )
    )
)
def test_a_fill_needs_its_own_miss_and_that_all_recent_misses_saw_the_current_row(steps):
    misses, history, now = Misses(0), [], 0
    for connection, key, version, pause_s in steps:
        now += pause_s
        recent = [(by, it) for by, own, it, at in history if own == key and now <= at + FILL_S]
        assert misses.allows_fill(connection, key, version, now) == (
            version is not None
            and (connection, version) in recent
            and all(it == version for _, it in recent)
        )
        misses.record(connection, key, version, now)
        history.append((connection, key, version, now))


def test_no_fill_is_allowed_while_a_miss_may_be_forgotten(monkeypatch):
    monkeypatch.setattr(bindings, "MISSES_MAX", 1)
    misses = Misses(unknown_until=5)
    misses.record(7, b"a", 1, 0)
    assert [misses.allows_fill(7, b"a", 1, now) for now in (4, 5)] == [False, True]
    misses.record(7, b"b", 1, 9)
    misses.record(7, b"b", 2, 11)
    assert [misses.allows_fill(7, b"b", 2, now) for now in (12, 20)] == [False, True]
