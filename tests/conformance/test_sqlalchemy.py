"""SQLAlchemy and Alembic, as they are: with PostgreSQL 15, with one node, with a follower of three.

All three must give the same results.
"""

from collections.abc import Iterator
from typing import Any

import pytest
import sqlalchemy as sa
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from alembic.operations import Operations
from kit.clients.models import Base, Kind, Post, Tag, User, posts_tags
from kit.sql.databases import Database
from sqlalchemy.dialects import postgresql
from sqlalchemy.orm import Session, joinedload, selectinload


@pytest.fixture
def engine(database: Database) -> Iterator[sa.Engine]:
    """Make the tables of the models, which are empty."""
    engine = database.engine()
    try:
        Base.metadata.create_all(engine)
        yield engine
        Base.metadata.drop_all(engine)
    finally:
        engine.dispose()


@pytest.fixture
def filled(engine: sa.Engine) -> sa.Engine:
    """Fill them, in one transaction."""
    with Session(engine) as session, session.begin():
        ann = User(name="ann", languages=["py", "rs"], data={"a": [1, 2]}, kind=Kind.WRITER)
        first = Post(title="one", tags=[Tag(name="x"), Tag(name="y")])
        ann.posts = [first, Post(title="two", answers=first), Post(title="three")]
        session.add_all([ann, User(name="bob", balance=5, email="bob@example.org")])
    return engine


def test_objects_are_loaded_with_their_relations(filled: sa.Engine) -> None:
    with Session(filled) as session:
        by_name = sa.select(User).order_by(User.name)
        posts = selectinload(User.posts)
        ann, bob = session.scalars(by_name.options(posts.selectinload(Post.tags)))
        written = {post.title: post for post in ann.posts}
        assert {title: {tag.name for tag in post.tags} for title, post in written.items()} == {
            "one": {"x", "y"},
            "two": set(),
            "three": set(),
        }
        assert written["two"].answers is written["one"]
        assert (ann.data, ann.languages, ann.kind) == ({"a": [1, 2]}, ["py", "rs"], Kind.WRITER)
        assert (bob.posts, bob.balance, bob.kind) == ([], 5, Kind.READER)
        assert len(session.scalars(by_name.options(joinedload(User.posts))).unique().all()) == 2
        counts = sa.select(User.name, sa.func.count(Post.id)).outerjoin(Post).group_by(User.name)
        assert [*session.execute(counts.order_by(User.name))] == [("ann", 3), ("bob", 0)]
        writes = sa.exists().where(Post.user_id == User.id)
        assert session.scalars(sa.select(User.name).where(~writes)).all() == ["bob"]
        has_key = User.data.contains({"a": [1]})
        assert session.scalars(sa.select(User.name).where(has_key)).all() == ["ann"]


def test_a_rollback_to_a_savepoint_undoes_later_changes(filled: sa.Engine) -> None:
    with Session(filled) as session, session.begin():
        again = sa.insert(User).values(name="ann")
        with pytest.raises(sa.exc.IntegrityError), session.begin_nested():
            session.execute(again)
        session.add(User(name="carl"))
    with Session(filled) as session:
        names = session.scalars(sa.select(User.name).order_by(User.name)).all()
        assert names == ["ann", "bob", "carl"]


def test_changes_cascade_along_relations(filled: sa.Engine) -> None:
    with Session(filled) as session, session.begin():
        locked = sa.select(User).where(User.name == "ann").with_for_update()
        ann = session.scalars(locked).one()
        ann.balance += 7
        ann.posts.remove(next(post for post in ann.posts if post.title == "one"))
        session.execute(sa.update(User).where(User.balance > 3).values(balance=User.balance + 1))
        tag = postgresql.insert(Tag).values(name="x")
        session.execute(tag.on_conflict_do_nothing(index_elements=["name"]))
    with Session(filled) as session, session.begin():
        assert session.scalars(sa.select(Post.answers_id)).all() == [None, None]
        assert session.scalars(sa.select(posts_tags.c.tag_id)).all() == []
        balances = session.scalars(sa.select(User.balance).order_by(User.name)).all()
        assert balances == [8, 6]
        with pytest.raises(sa.exc.IntegrityError, match="users_balance"), session.begin_nested():
            session.execute(sa.update(User).values(balance=-1))
        session.delete(session.scalars(sa.select(User).where(User.name == "ann")).one())
    with Session(filled) as session:
        assert session.scalar(sa.select(sa.func.count()).select_from(Post)) == 0


def test_alembic_detects_only_real_differences(engine: sa.Engine) -> None:
    later = sa.MetaData()
    for table in Base.metadata.sorted_tables:
        table.to_metadata(later)
    later.tables["users"].append_column(sa.Column("age", sa.Integer))
    later.tables["users"].c.name.type = sa.String(40)
    with engine.connect() as connection:
        context = MigrationContext.configure(connection)
        assert compare_metadata(context, Base.metadata) == []
        found: list[Any] = compare_metadata(context, later)
        kinds = [it[0] if isinstance(it, tuple) else it[0][0] for it in found]
        assert sorted(kinds) == ["add_column", "modify_type"]


def test_alembic_changes_tables_with_rows(filled: sa.Engine) -> None:
    with filled.begin() as connection:
        alembic = Operations(MigrationContext.configure(connection))
        alembic.add_column("users", sa.Column("age", sa.Integer, server_default="5"))
        alembic.alter_column("users", "age", nullable=False, server_default=None)
        alembic.alter_column("users", "age", type_=sa.BigInteger())
        alembic.alter_column("users", "email", new_column_name="mail", type_=sa.String(200))
        alembic.create_index("users_by_age", "users", ["age", "name"])
        alembic.create_unique_constraint("users_once", "users", ["name", "mail"])
        alembic.drop_constraint("users_balance", "users")
        alembic.drop_column("users", "data")
        alembic.create_table(
            "visits",
            sa.Column("id", sa.Integer, primary_key=True),
            sa.Column("user_id", sa.Integer, sa.ForeignKey("users.id")),
        )
        alembic.rename_table("visits", "calls")
        alembic.create_foreign_key("calls_tag", "calls", "tags", ["id"], ["id"])
        alembic.create_table_comment("calls", "who came")
    inspector = sa.inspect(filled)
    columns = {column["name"]: column for column in inspector.get_columns("users")}
    assert "data" not in columns
    assert (repr(columns["age"]["type"]), columns["age"]["nullable"]) == ("BIGINT()", False)
    assert repr(columns["mail"]["type"]) == "VARCHAR(length=200)"
    keys = inspector.get_foreign_keys("calls")
    assert [(key["name"], key["referred_table"]) for key in keys] == [
        ("calls_tag", "tags"),
        ("visits_user_id_fkey", "users"),
    ]
    with filled.begin() as connection:
        ages = connection.execute(sa.text("SELECT name, age, mail FROM users ORDER BY name"))
        assert [*ages] == [("ann", 5, None), ("bob", 5, "bob@example.org")]
        Operations(MigrationContext.configure(connection)).drop_table("calls")
