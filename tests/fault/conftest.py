"""Nodes under faults run automatic ANALYZE and balance by load, as they do in production."""

import pytest


@pytest.fixture(scope="module", autouse=True)
def automatic_maintenance():
    """Restore the default that `tests/conftest.py` overrides, before a module starts its nodes."""
    with pytest.MonkeyPatch.context() as patch:
        patch.delenv("PHANTOMDB_AUTO_ANALYZE_S")
        patch.delenv("PHANTOMDB_BALANCE_AFTER_S")
        yield
