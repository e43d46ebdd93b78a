"""A database that publishes, and a PostgreSQL to compare it with or to subscribe to it."""

import pytest
from kit.sql.postgres import has_postgres, postgres
from kit.streams.publications import PROMPT, publishing, subscribed


@pytest.fixture(scope="module")
def peer_port():
    if not has_postgres():
        pytest.skip("needs PostgreSQL 15 and root")
    with postgres(**PROMPT, synchronous_commit="on") as port:
        yield port


@pytest.fixture
def database(node):
    with publishing(node.pg.port, node) as made:
        yield made


@pytest.fixture
def db(database):
    with database.connect() as connection:
        yield connection


@pytest.fixture
def pair(database, node, peer_port):
    with subscribed(database, node, peer_port) as made:
        yield made
