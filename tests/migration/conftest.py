"""A PostgreSQL 15 with logical decoding, and a fresh database in it for each test."""

import pytest
from kit.sql.postgres import has_postgres, postgres
from kit.streams.migrating import pair_of


@pytest.fixture(scope="module")
def source_port():
    if not has_postgres():
        pytest.skip("needs PostgreSQL 15 and root")
    with postgres(wal_level="logical", max_prepared_transactions="2") as port:
        yield port


@pytest.fixture
def pair(source_port, node):
    with pair_of(source_port, [node]) as pair:
        yield pair
