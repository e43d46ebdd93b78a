"""The state of a move: one row in the target's database, so any machine can continue the move."""

import json
from dataclasses import asdict, dataclass, field
from typing import Literal

import msgspec

from phantomdb.base.errors import NotSupported, PhantomError, Refused, UsageError
from phantomdb.base.retries import LOCK_TIMEOUT
from phantomdb.tools.migration import inventory
from phantomdb.tools.migration.endpoints import Endpoint

_FORMAT = 1


@dataclass(slots=True)
class Move:
    """A move that has begun."""

    #: The name of its publication, slot and subscription.
    name: str
    #: The source's `inventory.identity`.
    source: str
    #: The fingerprints of the source's schema and roles when they were copied.
    objects: dict[str, str]
    roles: dict[str, str]
    #: OIDs at the source.
    skipped_tables: list[int]
    skips_large_objects: bool
    sets_identity: bool
    #: In the last two phases, any part of the stream may be gone.
    phase: Literal["schema", "rows", "reversed", "finishing", "abandoning"] = "schema"
    #: The former replica identities of the source's tables, by their OIDs.
    identities: dict[str, str] = field(default_factory=dict)
    #: The statements that restore the target's suspended triggers and constraints.
    suspended: list[str] = field(default_factory=list)
    #: Whether any part of the way back may exist.
    has_way_back: bool = False
    #: Like `identities` and `suspended`, for the way back. So they are of the other server.
    back_identities: dict[str, str] = field(default_factory=dict)
    back_suspended: list[str] = field(default_factory=list)

    @property
    def back_name(self) -> str:
        """The name of the publication, slot and subscription of the way back."""
        return f"{self.name}_back"

    def require_unfinished(self) -> None:
        """Raise `Refused` if only the way back is left."""
        if self.phase == "reversed":
            hint = "phantomdb migrate back returns to the source, and abandon ends the way back."
            raise Refused("this move is finished", hint=hint)

    def create(self, target: Endpoint) -> None:
        """Store a new move, in the open transaction."""
        target.run("CREATE SCHEMA phantom_migration")
        target.run(
            "CREATE TABLE phantom_migration.move (format int PRIMARY KEY, state text NOT NULL)"
        )
        target.run(
            t"INSERT INTO phantom_migration.move VALUES ({_FORMAT}, {json.dumps(asdict(self))})"
        )

    def save(self, target: Endpoint) -> None:
        """Store the fields."""
        target.run(t"UPDATE phantom_migration.move SET state = {json.dumps(asdict(self))}")


def find(target: Endpoint, source: Endpoint | None = None) -> Move | None:
    """Return the move into a database. Raises `UsageError` if it has another source."""
    if not target.holds("SELECT to_regclass('phantom_migration.move') IS NOT NULL"):
        return None
    [(version, state)] = target.run("SELECT format, state FROM phantom_migration.move")
    if version != _FORMAT:
        raise NotSupported("a newer release of phantomdb started this move")
    move = msgspec.json.decode(state, type=Move)
    if source and move.source != inventory.identity(source):
        raise UsageError(f'the move into database "{target.database}" has another source')
    return move


def require(target: Endpoint, source: Endpoint | None) -> Move:
    """Return the move into a database, or raise `Refused`."""
    move = target.retried(lambda: find(target, source))
    if move is None:
        raise Refused(
            f'no move into database "{target.database}" is under way',
            hint="It has not been started, or it has been finished or abandoned.",
        )
    return move


def remove(target: Endpoint) -> None:
    """Delete the record."""
    target.run("DROP SCHEMA phantom_migration CASCADE")


def lock(source: Endpoint, target: Endpoint) -> None:
    """Exclude other commands until the source's session ends. That outlasts the loss of a node."""
    try:
        with source.transaction():
            # The session of an earlier command may still be ending.
            source.run("SET LOCAL lock_timeout = '3s'")
            database = target.database
            source.run(
                t"SELECT pg_advisory_lock(hashtext('phantomdb migrate'), hashtext({database}))"
            )
    except PhantomError as error:
        if error.sqlstate not in LOCK_TIMEOUT:
            raise
        raise Refused("another phantomdb migrate is working on this move") from None
