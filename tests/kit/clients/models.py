"""A small application as people write it with SQLAlchemy: relations, keys, many types."""

import enum
from datetime import datetime
from decimal import Decimal
from typing import Any

import sqlalchemy as sa
from sqlalchemy.dialects import postgresql
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column, relationship


class Base(DeclarativeBase):
    """What the models share."""


class Kind(enum.Enum):
    """What a user is."""

    READER = 1
    WRITER = 2


posts_tags = sa.Table(
    "posts_tags",
    Base.metadata,
    sa.Column("post_id", sa.ForeignKey("posts.id", ondelete="CASCADE"), primary_key=True),
    sa.Column("tag_id", sa.ForeignKey("tags.id"), primary_key=True),
)


class User(Base):
    """Somebody who writes posts."""

    __tablename__ = "users"
    __table_args__ = (sa.CheckConstraint("balance >= 0", name="users_balance"),)

    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str] = mapped_column(sa.String(30), unique=True)
    email: Mapped[str | None] = mapped_column(index=True)
    created: Mapped[datetime] = mapped_column(
        sa.DateTime(timezone=True), server_default=sa.func.now()
    )
    balance: Mapped[Decimal] = mapped_column(sa.Numeric(10, 2), default=0)
    data: Mapped[dict[str, Any]] = mapped_column(postgresql.JSONB, default=dict)
    languages: Mapped[list[str]] = mapped_column(postgresql.ARRAY(sa.Text), default=list)
    kind: Mapped[Kind] = mapped_column(sa.Enum(Kind, native_enum=False), default=Kind.READER)
    posts: Mapped[list[Post]] = relationship(back_populates="user", cascade="all, delete-orphan")


class Post(Base):
    """What a user has written, perhaps to answer another."""

    __tablename__ = "posts"

    id: Mapped[int] = mapped_column(sa.BigInteger, sa.Identity(), primary_key=True)
    user_id: Mapped[int] = mapped_column(sa.ForeignKey("users.id"))
    answers_id: Mapped[int | None] = mapped_column(sa.ForeignKey("posts.id", ondelete="SET NULL"))
    title: Mapped[str]
    user: Mapped[User] = relationship(back_populates="posts")
    answers: Mapped[Post | None] = relationship(remote_side="Post.id")
    tags: Mapped[list[Tag]] = relationship(secondary=posts_tags)


class Tag(Base):
    """What posts are found by."""

    __tablename__ = "tags"

    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str] = mapped_column(unique=True)
