"""Applies the rule of `control.catalog.search_names` to a session's schema change.

A change does not name the session's role, so the role that owns the table must meet the rule. A
more privileged role can own it for the moment, as the search API does. Only a distribution can end
in a step, which checks the session's role: that lets a superuser restore any dump.
"""

from collections.abc import Iterable
from dataclasses import replace

import cbor2

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.catalog.decisions import Decision
from phantomdb.control.catalog.descriptors import Descriptor, Table, decode_any
from phantomdb.control.catalog.roles.changes import Denied
from phantomdb.control.catalog.search_names import DATABASE, Claim, claims_of, requirements
from phantomdb.core import Node
from phantomdb.core.pacing import Pacer


async def guarded(node: Node, request: bytes, decision: Decision) -> Decision:
    """Return the decision on a request, maybe with further steps, or raise `Denied`."""
    if not (claims := _claims(decision.objects.values())):
        return decision
    message = cbor2.loads(request)
    before = set(_claims(decode_any(it) for it in message.get("existing", ()) if it))
    if not (wanted := [it for it in claims if it not in before]):
        return decision

    needed = requirements(wanted, await _committed(node))
    if message.get("change", {}).get("kind") == "distribute":
        return replace(decision, steps=(*decision.steps, *(it.step() for it in needed)))
    if needed := [it for it in needed if it.owners != {it.claimant}]:
        with await node.connect() as session:
            for requirement in needed:
                if not (await session.execute(requirement.query())).rows:
                    raise Denied(requirement.message, hint="This applies to the table's owner.")
    return decision


def _claims(descriptors: Iterable[Descriptor | None]) -> list[Claim]:
    return [claim for it in descriptors if isinstance(it, Table) for claim in claims_of(it)]


async def _committed(node: Node) -> list[Claim]:
    await node.barrier(ROWS_GROUP)
    claims, pacer = [], Pacer()
    for database, encoded in await node.distributed_tables():
        if database == DATABASE:
            claims += claims_of(Table.decode(encoded))
            await pacer.pause()
    return claims
