"""Answers the statements on subscriptions, and the reads of their views, on any node."""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

import cbor2

from phantomdb.control.planning.session.numbers import ObjectNumbers
from phantomdb.control.sharding.rebalancing.functions import Result
from phantomdb.control.subscriptions.statements import Statement
from phantomdb.control.subscriptions.views import view_rows
from phantomdb.core.session_events import CallWanted
from phantomdb.core.sql import SqlSession
from phantomdb.server.node.subscriptions.child import Child
from phantomdb.server.node.subscriptions.supervisor import Supervisor

#: The time limit of a statement on the positions.
_STATEMENT_S = 60.0


class SubscriptionCalls:
    """The handlers of those calls."""

    def __init__(self, supervisor: Supervisor) -> None:
        self._node = supervisor.node
        self._name = supervisor.name
        self._store = supervisor.store
        self._numbers = ObjectNumbers(self._node)
        #: The handlers, by the names in `rust_core/sql/statement/src/prepared/cluster_calls.rs`.
        self.handlers: dict[str, Callable[[CallWanted], Awaitable[Result]]] = {
            "CREATE SUBSCRIPTION": self._run,
            "ALTER SUBSCRIPTION": self._run,
            "DROP SUBSCRIPTION": self._run,
            "pg_subscription": self._views,
        }

    @asynccontextmanager
    async def _session(self, database: str) -> AsyncIterator[tuple[SqlSession, int]]:
        """Open a superuser's session, and give it with its database's OID."""
        with await self._node.connect(timeout_s=_STATEMENT_S, database=database) as db:
            await db.execute("SET search_path = pg_catalog")
            found = await db.execute("SELECT oid FROM pg_database WHERE datname = $1", database)
            yield db, found.rows[0][0]

    async def _run(self, call: CallWanted) -> Result:
        [(kind, node)] = cbor2.loads(bytes.fromhex(call.arguments["tree"])).items()
        async with self._session(call.database) as (db, database), Child(self._name) as child:
            statement = Statement(
                store=self._store,
                db=db,
                ask=child.ask,
                take_oids=self._numbers.take,
                cluster=self._node.cluster,
                database=database,
                database_name=call.database,
                role=call.role,
            )
            await statement.run(kind, node)
        return Result([], statement.notices)

    async def _views(self, call: CallWanted) -> Result:
        if not (subscriptions := await self._store.read()):
            return Result([])
        now_s = self._node.now().timestamp()
        async with self._session(call.database) as (db, database):
            return Result(await view_rows(subscriptions, db, database, call.role, now_s))
