"""Applies lifecycle policies to the indexes that name them, as each index's owner.

Every node with a search listener does. Each step is one schema change that is conditional on the
definition which it was decided from, so two nodes cannot both take it.
"""

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.base.periodic import every
from phantomdb.core.sql.pool import SUPERUSER
from phantomdb.server.search.cluster_settings import ClusterSettings
from phantomdb.server.search.errors import SearchError, illegal, no_index
from phantomdb.server.search.indexes.catalog import Catalog, Index
from phantomdb.server.search.indexes.lifecycle import Lifecycle
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.indexes.sessions import Sessions
from phantomdb.server.search.indexes.settings import POLICY_NAME, ROLLOVER_ALIAS
from phantomdb.server.search.indexes.templates import POLICY
from phantomdb.server.search.retention.rollover import Rollover, Rollovers
from phantomdb.server.search.retention.rules import Policy

logger = logging.getLogger("phantomdb.search.rest.service")

#: The pause between two looks at the settings, and at the catalog while no index has a policy.
_TICK_S = 2.0
_IDLE_S = 10.0
_OWNER = "SELECT pg_get_userbyid(relowner)::text FROM pg_class WHERE oid = $1::oid"


@dataclass(frozen=True, slots=True)
class Enforcer:
    """The background task of one node."""

    catalog: Catalog
    lifecycle: Lifecycle
    sessions: Sessions
    rollovers: Rollovers
    settings: ClusterSettings
    #: The agreed wall time, so that one node's wrong clock deletes nothing early.
    now_ms: Callable[[], int]

    async def run(self) -> None:
        """Poll until cancelled. While no index has a policy, that takes no statement."""
        polled_at = trio.current_time()

        async def poll_if_due() -> None:
            nonlocal polled_at
            await self.catalog.reload_if_changed()
            if not self._managed():
                return
            if trio.current_time() >= polled_at + await self.settings.poll_interval_s():
                polled_at = trio.current_time()
                await self._poll()

        await every(
            "apply lifecycle policies",
            lambda: _TICK_S if self._managed() else _IDLE_S,
            poll_if_due,
            sleeps_first=True,
            errors=(SearchError, PhantomError, Exception),
            logger=logger,
        )

    def _managed(self) -> list[Index]:
        return [
            index
            for index in self.catalog.indexes.values()
            if index.definition.settings.get(POLICY_NAME)
        ]

    async def _poll(self) -> None:
        await self.catalog.confirm()
        for index in self._managed():
            try:
                await self._apply(index)
            except (SearchError, PhantomError) as error:
                logger.warning("cannot apply the policy of index [%s]: %s", index.name, error)

    async def _apply(self, index: Index) -> None:
        definition, name = index.definition, index.definition.settings[POLICY_NAME]
        if (stored := await self.lifecycle.templates.find(POLICY, name)) is None:
            raise illegal(f"the policy [{name}] does not exist")
        policy = Policy.read(stored["policy"])

        def deletion(newest: Mapping[str, Definition]) -> dict[str, None]:
            return {index.name: None} if newest.get(index.name) is definition else {}

        if policy.awaits_rollover(definition):
            if not (alias := definition.settings.get(ROLLOVER_ALIAS)):
                raise illegal(f"[index.{ROLLOVER_ALIAS}] is not set")
            request = Rollover(alias, policy.rollover, old_name=index.name)
            await self.rollovers.run(await self._owner_of(index), request)
        elif policy.is_expired(definition, self.now_ms()):
            logger.info("deleting index [%s] by the policy [%s]", index.name, name)
            await self.lifecycle.change_all(await self._owner_of(index), deletion)

    async def _owner_of(self, index: Index) -> str:
        for [owner] in (await self.sessions.execute(SUPERUSER, _OWNER, index.oid)).rows:
            return str(owner)
        raise no_index(index.name)
