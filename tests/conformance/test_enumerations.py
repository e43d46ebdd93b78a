"""Enumerated types in the hands of SQLAlchemy, psycopg and asyncpg: as with PostgreSQL 15."""

import enum

import asyncpg
import psycopg
import pytest
import sqlalchemy as sa
from kit.sql.databases import Database
from psycopg.types.enum import EnumInfo, register_enum
from sqlalchemy.dialects import postgresql
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column


class Mood(enum.Enum):
    """Labels, in their order."""

    sad = "sad"
    ok = "ok"
    happy = "happy"


class Base(DeclarativeBase):
    """What the models have in common."""


class Person(Base):
    """Somebody with a mood."""

    __tablename__ = "enum_people"

    id: Mapped[int] = mapped_column(primary_key=True)
    mood: Mapped[Mood] = mapped_column(sa.Enum(Mood, name="person_mood"), default=Mood.ok)
    moods: Mapped[list[Mood]] = mapped_column(
        postgresql.ARRAY(sa.Enum(Mood, name="person_mood")), default=list
    )


def test_sqlalchemy_makes_reads_and_drops_them(database: Database) -> None:
    engine = database.engine()
    try:
        Base.metadata.create_all(engine)
        Base.metadata.create_all(engine)
        with Session(engine) as session, session.begin():
            session.add_all(
                [Person(id=1, mood=Mood.happy, moods=[Mood.sad, Mood.ok]), Person(id=2)]
            )
        with Session(engine) as session:
            by_mood = sa.select(Person).order_by(Person.mood)
            found = [(it.id, it.mood, it.moods) for it in session.scalars(by_mood)]
            assert found == [(2, Mood.ok, []), (1, Mood.happy, [Mood.sad, Mood.ok])]
            better = sa.select(Person.id).where(Person.mood > Mood.ok)
            assert session.scalars(better).all() == [1]
        inspector = sa.inspect(engine)
        assert isinstance(inspector, postgresql.base.PGInspector)
        mood = {"name": "person_mood", "schema": "public", "visible": True}
        [own] = [it for it in inspector.get_enums() if it["name"] == "person_mood"]
        assert own == {**mood, "labels": ["sad", "ok", "happy"]}
        column = next(it for it in inspector.get_columns("enum_people") if it["name"] == "mood")
        assert isinstance(column["type"], postgresql.ENUM)
        assert (column["type"].name, column["type"].enums) == ("person_mood", own["labels"])
        Base.metadata.drop_all(engine)
        assert "person_mood" not in [it["name"] for it in sa.inspect(engine).get_enums()]
    finally:
        engine.dispose()


@pytest.fixture
def typed(database: Database) -> Database:
    """Make a type, and a table with a column of it."""
    with database.connect() as db:
        db.execute("CREATE TYPE driver_mood AS ENUM ('sad', 'ok', 'happy')")
        db.execute("CREATE TABLE driver_moods (now driver_mood PRIMARY KEY, ever driver_mood[])")
    return database


@pytest.mark.parametrize("binary", [False, True])
def test_psycopg_adapts_a_registered_enum(typed: Database, *, binary: bool) -> None:
    with typed.connect() as db:
        info = EnumInfo.fetch(db, "driver_mood")
        assert info is not None
        assert list(info.labels) == ["sad", "ok", "happy"]
        register_enum(info, db, Mood)
        cursor = db.cursor(binary=binary)
        values = "(%b, %b)" if binary else "(%t, %t)"
        row = (Mood.happy, [Mood.sad, None])
        cursor.execute(f"INSERT INTO driver_moods VALUES {values}", row)
        assert cursor.execute("SELECT now, ever FROM driver_moods").fetchone() == row
        cursor.execute("SELECT ever FROM driver_moods WHERE now = %s", [Mood.happy])
        assert cursor.fetchall() == [([Mood.sad, None],)]
        with pytest.raises(psycopg.errors.InvalidTextRepresentation, match="for enum driver_mood"):
            cursor.execute("SELECT %s::driver_mood", ["nix"])


def test_asyncpg_discovers_an_enum_by_itself(typed: Database) -> None:
    async def use(db: asyncpg.Connection) -> None:
        insert = "INSERT INTO driver_moods VALUES ($1, $2)"
        await db.execute(insert, "ok", ["happy", None, "sad"])
        await db.execute(insert, "sad", [])
        rows = await db.fetch("SELECT * FROM driver_moods ORDER BY now")
        assert [tuple(row) for row in rows] == [("sad", []), ("ok", ["happy", None, "sad"])]
        wanted = "SELECT now FROM driver_moods WHERE now = ANY ($1::driver_mood[])"
        assert await db.fetchval(wanted, ["ok", "happy"]) == "ok"
        with pytest.raises(asyncpg.InvalidTextRepresentationError):
            await db.execute(insert, "nix", [])
        copied = await db.copy_records_to_table("driver_moods", records=[("happy", ["ok"])])
        assert copied == "COPY 1"
        assert await db.fetchval("SELECT max(now) FROM driver_moods") == "happy"

    typed.by_asyncpg(use)
