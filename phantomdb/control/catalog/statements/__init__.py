"""Interprets delegated statements: those without expressions, which arrive as syntax trees.

A handler is a pure function. It takes a `Context` and some fields of its syntax node, or the whole
`node`, and returns a change. `rust_core/sql/src/bind/ddl/delegated.rs` lists the statements
that are sent here.
"""

from collections.abc import Callable, Mapping
from typing import Any

import cbor2

from phantomdb.control.catalog.decisions import Change
from phantomdb.control.catalog.messages import call, call_with_node
from phantomdb.control.catalog.statements import (
    comments,
    databases,
    extensions,
    grants,
    ownership,
    reindex,
    roles,
)
from phantomdb.control.catalog.statements.context import Context
from phantomdb.control.catalog.statements.syntax import ObjectType


def _rename(context: Context, *, rename_type: ObjectType, subname: str, newname: str) -> Change:
    rename = {ObjectType.ROLE: roles.rename, ObjectType.DATABASE: databases.rename}[rename_type]
    return rename(context, subname, newname)


#: The handler of each kind of syntax node.
_HANDLERS: dict[str, Callable[..., Change]] = {
    "AlterDatabaseSetStmt": databases.alter_setting,
    "AlterDefaultPrivilegesStmt": grants.alter_defaults,
    "AlterOwnerStmt": databases.set_owner,
    "AlterRoleSetStmt": roles.alter_setting,
    "AlterRoleStmt": roles.alter,
    "CommentStmt": comments.comment_on,
    "CreateExtensionStmt": extensions.create,
    "CreateRoleStmt": roles.create,
    "CreatedbStmt": databases.create,
    "DropRoleStmt": roles.drop,
    "DropStmt": extensions.drop,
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
    return call_with_node(_HANDLERS[kind], {**node, "node": node}, context=context)
