"""What clients find out about tables: psql's commands, SQLAlchemy, the drivers' types.

Each test compares its results with PostgreSQL 15's.
"""

from collections.abc import Iterator
from typing import Any

import pytest
import sqlalchemy as sa
from kit.sql.databases import Database
from psycopg.types import TypeInfo

MODELS = sa.MetaData()
sa.Table(
    "shown_people",
    MODELS,
    sa.Column("id", sa.Integer, primary_key=True, autoincrement=False),
    sa.Column("name", sa.String(20), nullable=False),
    sa.Column("since", sa.DateTime(timezone=True)),
    sa.Column("amount", sa.Numeric(10, 2)),
    sa.Column("tags", sa.ARRAY(sa.Text)),
    sa.UniqueConstraint("name", "since", name="shown_once"),
    sa.Index("shown_amount", "amount", "name"),
    sa.Index(
        "shown_lower",
        sa.text("lower(name)"),
        sa.text("(amount + 1)"),
        unique=True,
        postgresql_where=sa.text("since IS NULL AND id > 0"),
    ),
)
sa.Table(
    "shown_visits",
    MODELS,
    sa.Column("place", sa.Text),
    sa.Column("person", sa.BigInteger),
    sa.Column("notes", sa.JSON),
    sa.PrimaryKeyConstraint("person", "place", name="shown_visit"),
    sa.ForeignKeyConstraint(["person"], ["shown_people.id"], ondelete="CASCADE"),
    sa.ForeignKeyConstraint(
        ["person"],
        ["shown_people.id"],
        name="shown_later",
        onupdate="SET DEFAULT",
        deferrable=True,
        initially="DEFERRED",
    ),
)

sa.Table(
    "shown_things",
    MODELS,
    sa.Column("id", sa.Integer, primary_key=True),
    sa.Column("kind", sa.String(10), server_default="it's", nullable=False),
    sa.Column("weight", sa.Integer, server_default=sa.text("7")),
    sa.Column("made", sa.DateTime, server_default=sa.func.now()),
    sa.Column("day", sa.Date, server_default="2020-02-29"),
)
sa.Table(
    "shown_events",
    MODELS,
    sa.Column("id", sa.BigInteger, sa.Identity(always=True, start=5), primary_key=True),
    sa.Column("number", sa.SmallInteger, sa.Identity(cycle=True, minvalue=-3)),
)
sa.Table(
    "shown_goods",
    MODELS,
    sa.Column("id", sa.Integer, primary_key=True, autoincrement=False),
    sa.Column("price", sa.Numeric, sa.CheckConstraint("price > 0")),
    sa.Column("kind", sa.String(5)),
    sa.CheckConstraint("kind IN ('a', 'b') OR price < id", name="known"),
)

#: psql's commands. Roles and databases are named explicitly, because other tests create some too.
COMMANDS = [
    r"\d",
    r"\dt",
    r"\di",
    r"\d shown_visit",
    r"\d shown_people",
    r"\d shown_visits",
    r"\d shown_amount",
    r"\d shown_lower",
    r"\d shown_things",
    r"\d shown_events",
    r"\d shown_goods",
    r"\d+ shown_goods",
    r"\dd",
    r"\d shown_things_id_seq",
    r"\dv",
    r"\ds",
    r"\dm",
    r"\dE",
    r"\dT",
    r"\df",
    r"\dp",
    r"\dn information*",
    r"\du postgres",
    r"\dD",
    r"\dC json",
    r"\l fresh",
    r"\d nowhere",
]


@pytest.fixture
def engines(both: tuple[Database, Database]) -> Iterator[tuple[sa.Engine, sa.Engine]]:
    """Make the models' tables on PostgreSQL and on a node."""
    made = both[0].engine(), both[1].engine()
    try:
        for one in made:
            MODELS.create_all(one)
            MODELS.create_all(one)  # It looks first, and finds them.
        yield made
    finally:
        for one in made:
            one.dispose()


@pytest.mark.usefixtures("engines")
def test_psql_output_matches_postgresql(both: tuple[Database, Database]) -> None:
    commands = [f"--command={command}" for command in COMMANDS]
    wanted, found = (database.psql(*commands) for database in both)
    assert "shown_people" in wanted[1]
    for ours, theirs in zip(found, wanted, strict=True):
        assert ours == theirs


@pytest.mark.slow
def test_each_relation_of_the_system_can_be_read(engines: tuple[sa.Engine, sa.Engine]) -> None:
    """There are tables with constraints, keys, indexes and sequences of all kinds."""
    named = """SELECT nspname, relname FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
               WHERE nspname IN ('pg_catalog', 'information_schema') AND relkind IN ('r', 'v')"""
    with engines[1].connect() as connection:
        relations = connection.execute(sa.text(named)).all()
        assert ("information_schema", "referential_constraints") in relations
        for schema, name in relations:
            connection.execute(sa.text(f'SELECT * FROM {schema}."{name}"')).all()


def test_sqlalchemy_lists_existing_objects(engines: tuple[sa.Engine, sa.Engine]) -> None:
    for what in ("get_table_names", "get_view_names", "get_schema_names"):
        wanted, found = ({*getattr(sa.inspect(one), what)()} for one in engines)
        assert found == wanted, what


def test_a_driver_finds_a_type_by_its_name(both: tuple[Database, Database]) -> None:
    def info(database: Database, name: str) -> Any:
        with database.begun() as connection:
            found = TypeInfo.fetch(connection, name)
            return found and (found.name, found.oid, found.array_oid, found.regtype)

    for name in ("jsonb", "timestamptz", "nowhere"):
        wanted, found = (info(database, name) for database in both)
        assert found == wanted


#: The properties of a table that an inspector reports.
INSPECTED = [
    "get_columns",
    "get_pk_constraint",
    "get_indexes",
    "get_unique_constraints",
    "get_foreign_keys",
    "get_check_constraints",
    "get_table_comment",
]


@pytest.mark.slow
def test_sqlalchemy_reads_what_it_has_made(engines: tuple[sa.Engine, sa.Engine]) -> None:
    inspectors = [sa.inspect(one) for one in engines]
    for table in MODELS.tables:
        for what in INSPECTED:
            wanted, found = (getattr(inspector, what)(table) for inspector in inspectors)
            assert repr(found) == repr(wanted), (what, table)


@pytest.mark.slow
def test_sqlalchemy_makes_tables_like_those_that_it_finds(
    engines: tuple[sa.Engine, sa.Engine],
) -> None:
    one = engines[1]
    found = sa.MetaData()
    found.reflect(one)
    assert {*found.tables} == {*MODELS.tables}
    found.drop_all(one)
    found.create_all(one)
    with one.begin() as connection:
        things = found.tables["shown_things"]
        made = connection.execute(things.insert().returning(things), {"weight": 3}).one()
        assert (made.id, made.kind, made.weight) == (1, "it's", 3)
    found.drop_all(one)


def test_asyncpg_finds_out_about_types(both: tuple[Database, Database]) -> None:
    """It looks up the types that it has no codec for, after turning JIT compilation off."""
    sql = "SELECT '{1,NULL}'::int4[], '{{a},{c}}'::text[], '{1.50}'::numeric[], '1'::oidvector"
    wanted, found = (tuple(one.by_asyncpg(lambda db: db.fetchrow(sql))) for one in both)
    assert found == wanted
