"""Applies the rule of `control.catalog.search_names` to a session's schema change.

A change does not name the session's role, so the role that owns the table must meet the rule, or a
caller that the search API has recorded for this very change. Only a distribution can end in a step,
which checks the session's role: that lets a superuser restore any dump.
"""

from collections.abc import Iterable
from dataclasses import replace
from string.templatelib import Template

import cbor2

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.own_schemas import FOREIGN_OBJECTS
from phantomdb.control.catalog.decisions import Decision
from phantomdb.control.catalog.descriptors import Descriptor, Table, decode_any
from phantomdb.control.catalog.roles.changes import Denied
from phantomdb.control.catalog.search_names import (
    CALLERS,
    CALLERS_GRANTEES,
    DATABASE,
    META_SCHEMA,
    Claim,
    Requirement,
    claims_of,
    digest,
    requirements,
)
from phantomdb.core import Node
from phantomdb.core.pacing import Pacer
from phantomdb.core.sql import SqlSession

_HAS_CALLERS = t"SELECT 1 WHERE pg_catalog.to_regclass({CALLERS:l}) IS NOT NULL"


async def guarded(node: Node, request: bytes, decision: Decision) -> Decision:
    """Return the decision on a request, maybe with further steps, or raise `Denied`."""
    if not (claims := _claims(decision.objects.values())):
        return decision
    message = cbor2.loads(request)
    before = set(_claims(decode_any(encoded) for encoded in message.get("existing", ()) if encoded))
    if not (wanted := [claim for claim in claims if claim not in before]):
        return decision

    needed = requirements(wanted, await _committed(node))
    if message.get("change", {}).get("kind") == "distribute":
        return replace(
            decision, steps=(*decision.steps, *(requirement.step() for requirement in needed))
        )
    if needed := [
        requirement for requirement in needed if requirement.owners != {requirement.claimant}
    ]:
        with await node.connect() as session:
            for requirement in needed:
                if not await _is_met(session, requirement, decision):
                    raise Denied(requirement.message, hint="This applies to the table's owner.")
    return decision


async def _is_met(session: SqlSession, requirement: Requirement, decision: Decision) -> bool:
    async def has_rows(query: str | Template, *parameters: str) -> bool:
        return bool((await session.execute(query, *parameters)).rows)

    if await has_rows(requirement.query(requirement.claimant)):
        return True
    if not await has_rows(_HAS_CALLERS) or await has_rows(FOREIGN_OBJECTS, META_SCHEMA):
        return False
    if await has_rows(CALLERS_GRANTEES):
        return False
    table = decision.objects[requirement.index]
    assert isinstance(table, Table), "only tables make claims"
    key = digest(table.oid, table.search_mapping or "")
    callers = await session.execute(
        t"SELECT caller FROM {Template(CALLERS):q} WHERE digest = {key}"
    )
    return any([await has_rows(requirement.query(int(caller))) for [caller] in callers.rows])


def _claims(descriptors: Iterable[Descriptor | None]) -> list[Claim]:
    return [
        claim
        for descriptor in descriptors
        if isinstance(descriptor, Table)
        for claim in claims_of(descriptor)
    ]


async def _committed(node: Node) -> list[Claim]:
    await node.barrier(ROWS_GROUP)
    claims, pacer = [], Pacer()
    for database, encoded in await node.distributed_tables():
        if database == DATABASE:
            claims += claims_of(Table.decode(encoded))
            await pacer.pause()
    return claims
