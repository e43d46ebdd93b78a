"""COMMENT ON. A table stores the comments on its columns, constraints and indexes."""

from phantomdb.control.catalog.alter.rules import column_index, with_comment
from phantomdb.control.catalog.decisions import (
    Change,
    Decision,
    UndefinedObject,
    UndefinedTable,
    WrongObjectType,
    updated,
)
from phantomdb.control.catalog.descriptors import (
    CONSTRAINT_BIT,
    INDEX_BIT,
    PG_CLASS,
    Comment,
    Table,
)
from phantomdb.control.catalog.indexes import find_index
from phantomdb.control.catalog.namespaces import CommentSchema
from phantomdb.control.catalog.roles.access import FIRST_ROLE, Access
from phantomdb.control.catalog.roles.changes import CommentRole
from phantomdb.control.catalog.statements import databases, extensions
from phantomdb.control.catalog.statements.context import Context
from phantomdb.control.catalog.statements.syntax import List, ObjectType, String

#: The OID of `pg_constraint`.
_PG_CONSTRAINT = 2606


def comment_on(
    context: Context, *, objtype: ObjectType, object_: String | List, comment: str
) -> Change:
    """COMMENT ON. An empty `comment` removes the old one."""
    if isinstance(object_, List):
        return _on_relation(context, objtype, object_.names[-1], comment)

    name, text = object_.sval, comment or None
    match objtype:
        case ObjectType.ROLE:
            return CommentRole(context.roles([name]), name, text)
        case ObjectType.DATABASE:
            return databases.comment_on(context, name, text)
        case ObjectType.EXTENSION:
            return extensions.comment_on(context, name, text)
    [schema] = context.existing_schemas(name)
    context.require_owner(schema.access, "schema", name)
    return CommentSchema(name, text, schema.row)


def _on_relation(context: Context, objtype: ObjectType, name: str, text: str) -> Change:
    [table] = context.targets()
    assert isinstance(table, Table), "the binder has resolved a relation"
    owner_subject = (objtype.word, name)
    match objtype:
        case ObjectType.COLUMN:
            comment = Comment(PG_CLASS, table.oid, column_index(table, name) + 1, text)
            owner_subject = ("relation", table.name)
        case ObjectType.TABCONSTRAINT:
            comment = Comment(_PG_CONSTRAINT, _constraint_oid(table, name), 0, text)
            owner_subject = ("relation", table.name)
        case ObjectType.INDEX:
            comment = Comment(PG_CLASS, _index_oid(table, name), 0, text)
        case _ if (table.kind, table.name) == (objtype.word, name):
            comment = Comment(PG_CLASS, table.oid, 0, text)
        case _:
            raise WrongObjectType(f'"{name}" is not a {objtype.word}')

    context.require_owner(table.access or Access(FIRST_ROLE), *owner_subject)
    commented = with_comment(table, comment)
    return Decision() if commented == table else updated(commented)


def _index_oid(table: Table, name: str) -> int:
    if table.primary_key and table.primary_key_name == name:
        return table.oid | INDEX_BIT
    index = find_index(table, name)
    if index is None:
        raise UndefinedTable(f'relation "{name}" does not exist')
    return index.oid


def _constraint_oid(table: Table, name: str) -> int:
    oids = {
        index.name: index.oid | CONSTRAINT_BIT for index in table.indexes if index.is_constraint
    }
    oids |= {foreign_key.name: foreign_key.oid for foreign_key in table.foreign_keys}
    oids |= {check.name: check.oid for check in table.checks}
    if trigger := table.constraint_trigger(name):
        oids[name] = trigger.oid | CONSTRAINT_BIT
    if table.primary_key:
        oids[table.primary_key_name] = table.oid | CONSTRAINT_BIT
    if name not in oids:
        raise UndefinedObject(f'constraint "{name}" for table "{table.name}" does not exist')
    return oids[name]
