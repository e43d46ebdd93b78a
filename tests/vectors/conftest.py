"""A fresh database with the extension `vector`, on one node."""

import pytest
from kit.sql.databases import fresh_database


@pytest.fixture
def database(sharding_node):
    with fresh_database(sharding_node.pg.port) as made:
        with made.connect() as db:
            db.execute("CREATE EXTENSION vector")
        yield made


@pytest.fixture
def db(database):
    with database.connect() as connection:
        yield connection
