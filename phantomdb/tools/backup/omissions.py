"""The objects that the old cluster had at the restored moment, and that the new cluster lacks.

A backup copies the whole system group, so these come from its rows and need no record of their own.
That also makes them exact for any time, and for the backups of earlier releases.
"""

import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from phantomdb.control.catalog import keys
from phantomdb.control.scaling.state import Scaling
from phantomdb.control.sharding import store as placements
from phantomdb.control.sharding.policy import DEFAULT_POLICY
from phantomdb.control.transactions.prepared import store as prepared
from phantomdb.control.transactions.prepared.protocol import Stage
from phantomdb.core.rows import RowWrite

#: The relations that are restored only to be read here. `removals` empties them again.
RELATIONS = (prepared.RELATION, keys.LINK_REPORTS, keys.REBALANCING, keys.SCALING)

#: Returns the rows of a system relation.
type Rows = Callable[[int], list[bytes]]


@dataclass(frozen=True, slots=True)
class Omission:
    """One thing that is not restored, and what that means for the operator."""

    kind: str
    name: str
    detail: str


def find(rows: Rows) -> list[Omission]:
    """Return the omissions, the lost writes first."""
    return [*_transactions(rows), *_streams(rows), *_policies(rows)]


def removals(rows: Rows) -> list[RowWrite]:
    """Return the writes that delete the rows of `RELATIONS`."""
    found: list[tuple[int, keys.Key]] = [(keys.REBALANCING, [0]), (keys.SCALING, [0])]
    found = [omission for omission in found if rows(omission[0])]
    for entries in filter(None, map(prepared.decode, rows(prepared.RELATION))):
        found.append((prepared.RELATION, prepared.key_of(entries[0].name)))
    for link in map(json.loads, rows(keys.LINK_REPORTS)):
        found.append((keys.LINK_REPORTS, [link["database"], link["name"]]))
    return [RowWrite(relation, key, None, None) for relation, key in found]


def _transactions(rows: Rows) -> Iterator[Omission]:
    entries = (
        entry
        for row in rows(prepared.RELATION)
        for entry in prepared.decode(row)
        if entry.is_listed
    )
    for entry in sorted(entries, key=lambda entry: entry.name):
        detail = "its writes are lost, and it cannot be committed; tell its transaction manager"
        if entry.stage is Stage.COMMITTING:
            detail = "it was committing: check whether its writes are there, all or none"
        yield Omission("prepared transaction", entry.name, detail)


def _streams(rows: Rows) -> Iterator[Omission]:
    for slot in map(json.loads, rows(keys.SLOTS)):
        if not slot["is_temporary"]:
            detail = "its changes are lost; drop it, and copy the tables to its consumer again"
            yield Omission("replication slot", slot["name"], detail)
    for subscription in map(json.loads, rows(keys.SUBSCRIPTIONS)):
        if subscription["is_enabled"]:
            detail = (
                "it is paused; ALTER SUBSCRIPTION .. ENABLE resumes it, unless its slot is ahead"
            )
            yield Omission("subscription", subscription["name"], detail)
    for link in map(json.loads, rows(keys.LINK_REPORTS)):
        detail = f'its tables in database "{link["database"]}" need a new copy'
        yield Omission("link", link["name"], detail)


def _policies(rows: Rows) -> Iterator[Omission]:
    for state in map(placements.decode, rows(keys.REBALANCING)):
        if state.policy.survive is not DEFAULT_POLICY.survive:
            rule = f"survive {state.policy.survive.value}"
            yield Omission("placement rule", rule, f"run `phantomdb region {rule}` again")
        if state.policy.prefer:
            rule = f"prefer {state.policy.prefer}"
            yield Omission("placement rule", rule, f"run `phantomdb region {rule}` again")
        if state.is_paused:
            yield Omission("setting", "paused rebalancing", "shards move by themselves again")
    for scaling in map(Scaling.decode, rows(keys.SCALING)):
        for name in sorted(scaling.policies):
            yield Omission("scaling policy", name, "set it again")
    for configuration in map(json.loads, rows(keys.CONFIGURATION)):
        if configuration.get("is_paused"):
            yield Omission("setting", "maintenance mode", "it is off")
        if scheduled := configuration.get("scheduled"):
            yield Omission("scheduled switchover", scheduled["at"], "it is cancelled")
