"""Splits the cases of a parametrized test between the test lane and the nightly one."""

from collections.abc import Container, Iterable

import pytest


def slow_except(cases: Iterable[object], quick: Container[object]) -> list[object]:
    """Return the cases for `parametrize`, each marked slow unless it is among the quick ones."""
    return [it if it in quick else pytest.param(it, marks=pytest.mark.slow) for it in cases]
