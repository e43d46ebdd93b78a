"""A source for subscriptions. `PHANTOM_SOURCE_BIN` names the programs of another PostgreSQL."""

import os
from pathlib import Path

import pytest
from kit.sql.postgres import POSTGRES_BIN, has_postgres, postgres_server
from kit.streams.subscriptions import LOGICAL, paired


@pytest.fixture(scope="session")
def source_port():
    if not has_postgres():
        pytest.skip("needs PostgreSQL 15 and root")
    programs = Path(os.environ.get("PHANTOM_SOURCE_BIN", POSTGRES_BIN))
    with postgres_server(programs, **LOGICAL) as server:
        yield server.port


@pytest.fixture
def pair(source_port, node):
    with paired(source_port, node) as made:
        yield made
