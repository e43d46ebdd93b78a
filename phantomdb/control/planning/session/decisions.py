"""Answers the requests of sessions that the core cannot decide by itself.

A plan is answered at once, a schema change as soon as there are OIDs for its new objects. An answer
changes nothing by itself: the core writes it in the session's transaction. If a decision fails, the
statement fails with that error.
"""

import logging
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from typing import Protocol

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.control.catalog import changes
from phantomdb.control.catalog.decisions import Change, Decision
from phantomdb.control.catalog.distribution.homes import WithHome
from phantomdb.control.catalog.statements.context import LookupsNeeded
from phantomdb.control.catalog.templates.copy import CopyDatabase
from phantomdb.control.planning import messages, route
from phantomdb.control.planning.plan import Query
from phantomdb.control.planning.session import search_names, templates
from phantomdb.control.planning.session.numbers import ObjectNumbers
from phantomdb.control.planning.session.prefixes import PrefixBarrier
from phantomdb.control.routines import INLINE, compile_body
from phantomdb.core import Node
from phantomdb.core.events import SessionRequest
from phantomdb.core.session_events import (
    CallWanted,
    CompileWanted,
    InterruptWanted,
    PlanWanted,
    PositionsWanted,
    PrefixesChanged,
    ReleaseWanted,
    ReplicationWanted,
    SchemaWanted,
    SlotRequest,
    TwoPhaseWanted,
)
from phantomdb.core.syntax import check_syntax

logger = logging.getLogger("phantomdb.session.decisions")


class Undecided(PhantomError, sqlstate="XX000"):
    """A decision failed because of a bug. The node's log has the traceback."""


class TwoPhaseCoordinator(Protocol):
    """Runs the transactions that clients prepare."""

    async def answer(self, session: int, wanted: TwoPhaseWanted) -> None:
        """Carry out a step of a session's statement."""

    async def check_unused(self, database: int, name: str) -> None:
        """Raise if a database has prepared transactions."""


class DatabaseSessions(Protocol):
    """The sessions that all nodes have in a database, which is given by its OID."""

    async def check_unused(self, database: int, subject: str, own_count: int = 0) -> None:
        """Raise if more than `own_count` of them stay. `subject` names the database."""

    async def terminate(self, database: int, role: str) -> None:
        """End them all, or raise if a role may not."""


def _distribute(facts: bytes) -> bytes:
    try:
        return messages.distribute(facts)
    except Exception:
        # A bug in the planner only makes the statement slower.
        logger.exception("a query could not be planned")
        return messages.spanning("the planner failed; see the node's log")


class Decisions:
    """Decides for all sessions of a node."""

    def __init__(
        self,
        node: Node,
        nursery: trio.Nursery,
        place: Callable[[Change], Awaitable[Change]],
        call: Callable[[int, CallWanted], Awaitable[None]],
        prefixes: PrefixBarrier,
        *,
        decide: Callable[[Change, Sequence[int]], Decision],
        prepared: TwoPhaseCoordinator,
        check_droppable: Callable[[int, str], Awaitable[None]],
        drop_slots: Callable[[int, str], Awaitable[None]],
        sessions: DatabaseSessions,
        replicate: Callable[[int, SlotRequest], None],
    ) -> None:
        """`nursery` has the decisions in progress. `place` finds shards; `call` runs functions.

        `decide` decides a schema change, given its fresh OIDs. `check_droppable` may refuse to
        drop the database with an OID and a name. `drop_slots` then drops its replication slots.
        `replicate` takes the requests on slots.
        """
        self._sessions = sessions
        self._drop_slots = drop_slots
        self._check_droppable = check_droppable
        self._replicate = replicate
        self._decide = decide
        self._call = call
        self._prepared = prepared
        self._prefixes = prefixes
        self._node = node
        self._place = place
        self._nursery = nursery
        self._oids = ObjectNumbers(node)

    def wanted(self, event: SessionRequest) -> None:
        """Answer a request at once, or start a task that will."""
        match event.wanted:
            case PlanWanted(number, query):
                self._plan(event.session, number, query)
            case SchemaWanted(number, change):
                self._nursery.start_soon(self._decide_change, event.session, number, change)
            case CallWanted() as call:
                self._nursery.start_soon(self._call, event.session, call)
            case TwoPhaseWanted() as step:
                self._nursery.start_soon(self._prepared.answer, event.session, step)
            case ReplicationWanted() | InterruptWanted() | ReleaseWanted() | PositionsWanted():
                self._replicate(event.session, event.wanted)
            case PrefixesChanged(number):
                self._nursery.start_soon(self._prefixes.answer, event.session, number)
            case CompileWanted(number, source):
                self._compile(event.session, number, source)

    def _compile(self, session: int, event: int, source: str) -> None:
        try:
            self._node.answer_compile(session, event, compile_body(source, INLINE, check_syntax))
        except PhantomError as error:
            # A position would refer to the body, which is not the client's statement.
            error.position = 0
            self._node.fail_session(session, event, error)
        except Exception:
            # A bug in the compiler fails only this statement.
            logger.exception("a block could not be compiled")
            self._node.fail_session(session, event, Undecided("the block failed to compile"))

    def _plan(self, session: int, event: int, encoded: bytes) -> None:
        query = Query.decode(encoded)
        try:
            plan = route.plan(query, self._node.groups)
        except PhantomError as error:
            self._node.fail_session(session, event, error)
        else:
            self._node.plan_session(
                session, event, plan.encode(query.facts and _distribute(query.facts))
            )

    async def _with_template(self, change: Change) -> Change:
        """Check that a template is unused and can be copied, and read its sequences."""
        if isinstance(change, WithHome):
            return replace(change, creation=await self._with_template(change.creation))
        if not isinstance(change, CopyDatabase):
            return change
        await self._prepared.check_unused(change.template.oid, change.template.name)
        subject = f'source database "{change.template.name}"'
        await self._sessions.check_unused(change.template.oid, subject, int(change.is_from_inside))
        await templates.check_stored_oids(self._node, change)
        return replace(change, positions=await templates.positions(self._node, change))

    async def _vacate_database(self, change: Decision, database: int, name: str) -> None:
        """Check that a database may be dropped or renamed, and wait for its sessions to end."""
        is_dropped = change.objects[database] is None
        if is_dropped:
            await self._check_droppable(database, name)
        if change.terminating_role is None:
            await self._sessions.check_unused(database, f'database "{name}"')
        else:
            await self._sessions.terminate(database, change.terminating_role)
        if is_dropped:
            await self._drop_slots(database, name)

    async def _decide_change(self, session: int, event: int, encoded: bytes) -> None:
        try:
            change = await self._with_template(changes.decode(encoded, check_syntax))
            change = await self._place(change)
            if isinstance(change, Decision) and change.unused_database:
                database, name = change.unused_database
                await self._prepared.check_unused(database, name)
                await self._vacate_database(change, database, name)
            oid_count = change.oids_needed
            decision = self._decide(change, await self._oids.take(oid_count) if oid_count else ())
            decision = await search_names.guarded(self._node, encoded, decision)
            objects = {
                oid: None if descriptor is None else descriptor.encode()
                for oid, descriptor in decision.objects.items()
            }
        except LookupsNeeded as needed:
            self._node.request_lookups(session, event, needed.lookups)
            return
        except PhantomError as error:
            self._node.fail_session(session, event, error)
            return
        except Exception:
            # A bug here fails only this statement.
            logger.exception("a schema change could not be decided")
            self._node.fail_session(session, event, Undecided("the schema change failed"))
            return
        self._node.change_schema(
            session, event, objects, decision.notices, decision.steps, template=decision.template
        )
