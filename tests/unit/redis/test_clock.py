"""A time to live ends on time, whatever the cluster's clock has yet to gain."""

from hypothesis import given
from hypothesis import strategies as st

from phantomdb.server.redis.store.clock import ExpiryClock

NOW_MS = 1_700_000_000_000


def real_ms_until(expires, lag_ms):
    """Return when a clock that runs 5 % fast, until it has caught up, shows `expires`."""
    ahead_ms = expires - NOW_MS
    return max(ahead_ms / 1.05, ahead_ms - lag_ms)


@given(st.integers(1, 10**9), st.just(0) | st.integers(20, 10**9))
def test_a_duration_ends_neither_early_nor_late(duration_ms, lag_ms):
    clock = ExpiryClock(lambda: lag_ms)
    expires = clock.expiry_in(NOW_MS, duration_ms)
    assert duration_ms - 1e-3 <= real_ms_until(expires, lag_ms) < duration_ms + 1
    assert clock.left_ms(NOW_MS, expires) == duration_ms


@given(st.integers(1, 10**9), st.integers(0, 10**9))
def test_a_moment_never_comes_early_and_is_reported_as_it_was_set(duration_ms, lag_ms):
    clock, wall_ms = ExpiryClock(lambda: lag_ms), NOW_MS + lag_ms + duration_ms
    expires = clock.expiry_at(NOW_MS, wall_ms)
    assert duration_ms - 1e-3 <= real_ms_until(expires, lag_ms) < duration_ms + 1_000
    assert clock.wall_ms(NOW_MS, expires) == wall_ms


def test_a_lag_that_does_not_shrink_lengthens_nothing():
    lags, gains = [], []
    clock = ExpiryClock(lambda: lags[-1])
    for second, lag_ms in enumerate([5_000, 4_950, 4_900, 4_901, 4_899, 9_000]):
        lags.append(lag_ms)
        clock.observe(second)
        gains.append(clock.gain_ms())
    assert gains == [5_000, 4_950, 4_900, 0, 0, 9_000]
