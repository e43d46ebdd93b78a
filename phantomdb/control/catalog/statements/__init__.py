"""Interprets delegated statements: those without expressions, which arrive as syntax trees.

A handler is a pure function. It takes a `Context` and some fields of its syntax node, or the whole
`node`, and returns a change. `rust_core/sql/ddl/src/ddl/delegated.rs` lists the statements
that are sent here.
"""

from collections.abc import Callable, Mapping
from typing import Any

import cbor2

from phantomdb.control.catalog.decisions import Change
from phantomdb.control.catalog.messages import call, call_with_node
from phantomdb.control.catalog.statements import (
    cluster,
    collations,
    comments,
    databases,
    drop_owned,
    extensions,
    grants,
    ownership,
    publications,
    reindex,
    roles,
    statistics,
)
from phantomdb.control.catalog.statements.context import Context
from phantomdb.control.catalog.statements.syntax import ObjectType, RoleSpec, String


def _drop(
    context: Context, *, remove_type: ObjectType, objects: tuple[String, ...], missing_ok: bool
) -> Change:
    drop = publications.drop if remove_type is ObjectType.PUBLICATION else extensions.drop
    return drop(context, objects=objects, missing_ok=missing_ok)


def _set_owner(
    context: Context, *, object_type: ObjectType, object_: String, newowner: RoleSpec
) -> Change:
    if object_type is ObjectType.PUBLICATION:
        return publications.set_owner(context, object_.sval, newowner)
    return databases.set_owner(context, object_=object_, newowner=newowner)


def _rename(
    context: Context, *, rename_type: ObjectType, object_: String | None, subname: str, newname: str
) -> Change:
    if rename_type is ObjectType.PUBLICATION and object_:
        return publications.rename(context, object_.sval, newname)
    rename = {ObjectType.ROLE: roles.rename, ObjectType.DATABASE: databases.rename}[rename_type]
    return rename(context, subname, newname)


#: The handler of each kind of syntax node.
_HANDLERS: dict[str, Callable[..., Change]] = {
    "AlterDatabaseSetStmt": databases.alter_setting,
    "AlterDatabaseStmt": databases.alter,
    "AlterDefaultPrivilegesStmt": grants.alter_defaults,
    "AlterOwnerStmt": _set_owner,
    "AlterPublicationStmt": publications.alter,
    "AlterRoleSetStmt": roles.alter_setting,
    "AlterRoleStmt": roles.alter,
    "ClusterStmt": cluster.cluster,
    "CommentStmt": comments.comment_on,
    "CreateExtensionStmt": extensions.create,
    "CreatePublicationStmt": publications.create,
    "CreateRoleStmt": roles.create,
    "CreatedbStmt": databases.create,
    "DropOwnedStmt": drop_owned.drop_owned,
    "DropRoleStmt": roles.drop,
    "DropStmt": _drop,
    "DropdbStmt": databases.drop,
    "GrantRoleStmt": roles.grant,
    "GrantStmt": grants.grant,
    "ReassignOwnedStmt": ownership.reassign_owned,
    "ReindexStmt": reindex.reindex,
    "RenameStmt": _rename,
}


def interpret(message: Mapping[str, Any]) -> Change:
    """Return a statement's change. Raises `LookupsNeeded`, or the statement's error."""
    context = call(Context, message)
    [(kind, node)] = cbor2.loads(context.tree).items()
    handlers = _HANDLERS if context.collations is None else collations.HANDLERS
    if statistics.is_subject(kind, node):
        handlers = statistics.HANDLERS
    return call_with_node(handlers[kind], {**node, "node": node}, context=context)
