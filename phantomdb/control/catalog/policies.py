"""The actions of ALTER TABLE on row security and policies."""

from collections.abc import Collection
from dataclasses import replace
from typing import Any

from phantomdb.base.errors import Notice
from phantomdb.control.catalog.decisions import DuplicateObject, UndefinedObject, skipped
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.stored_queries import Policy


def with_security(table: Table, **changed: Any) -> Table:
    """Return `table` with some fields of its row security changed."""
    return replace(table, security=replace(table.security, **changed))


def without_policies(table: Table, gone: Collection[Policy]) -> Table:
    """Return `table` without some policies and their comments."""
    oids = {policy.oid for policy in gone}
    policies = tuple(policy for policy in table.security.policies if policy.oid not in oids)
    comments = tuple(comment for comment in table.comments if comment.oid not in oids)
    return with_security(replace(table, comments=comments), policies=policies)


def without_roles(table: Table, roles: Collection[int]) -> Table:
    """Remove some roles from a table's policies, and drop the policies that then have none."""
    policies = []
    for policy in table.security.policies:
        command, is_permissive, targets, *conditions = policy.definition
        left = [target for target in targets if target not in roles]
        policies.append(replace(policy, definition=(command, is_permissive, left, *conditions)))
    emptied = [policy for policy in policies if not policy.definition[2]]
    return without_policies(with_security(table, policies=tuple(policies)), emptied)


def put_policy(table: Table, policy: Policy, oid: int = 0) -> tuple[Table, None]:
    """Add a policy under a new `oid`, or else replace one. Raises `DuplicateObject`."""
    policy = replace(policy, oid=oid or policy.oid)
    others = [other for other in table.security.policies if other.oid != policy.oid]
    if any(other.name == policy.name for other in others):
        raise DuplicateObject(f'policy "{policy.name}" for table "{table.name}" already exists')
    policies = sorted([*others, policy], key=lambda other: other.name)
    return with_security(table, policies=tuple(policies)), None


def drop_policy(table: Table, name: str, *, if_exists: bool) -> tuple[Table, Notice | None]:
    """Remove a policy. Raises `UndefinedObject`."""
    if gone := [policy for policy in table.security.policies if policy.name == name]:
        return without_policies(table, gone), None
    if not if_exists:
        raise UndefinedObject(f'policy "{name}" for table "{table.name}" does not exist')
    return table, skipped(f'policy "{name}" for relation "{table.name}" does not exist')
