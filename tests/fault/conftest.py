"""Nodes under faults run automatic ANALYZE, as they do in production."""

import pytest


@pytest.fixture(scope="module", autouse=True)
def automatic_analyze():
    """Restore the default that `tests/conftest.py` overrides, before a module starts its nodes."""
    with pytest.MonkeyPatch.context() as patch:
        patch.delenv("PHANTOMDB_AUTO_ANALYZE_S")
        yield
