"""The actions that ALTER and COMMENT share among types, routines and triggers."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Rename:
    """RENAME TO."""

    name: str


@dataclass(frozen=True, slots=True)
class SetSchema:
    """SET SCHEMA."""

    schema: str


@dataclass(frozen=True, slots=True)
class SetOwner:
    """OWNER TO."""

    owner: int


@dataclass(frozen=True, slots=True)
class SetComment:
    """COMMENT ON. `None` removes the comment."""

    text: str | None
