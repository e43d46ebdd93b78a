//! COMMENT ON a table, column, constraint, index or sequence. The comment is stored with its table.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ObjectType};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, SqlState, sqlstate};
use phantom_query::catalog::system::numbers::{CLASSES, CONSTRAINTS, constraint_of, index_of};
use phantom_query::catalog::{Comment, Table, Term};

use super::user_type;
use crate::bind::names::refuse_system_catalog;
use crate::bind::{Binder, inner, strings_of, words};
use crate::schema::{Action, AlterTable, SchemaChange, UserTypeAction};
use crate::statement::Body;

/// Checks that a relation is of the kind that the statement names.
fn check_kind(table: &Table, kind: ObjectType) -> Result<()> {
    let (wanted, matches) = match kind {
        ObjectType::ObjectSequence => ("sequence", table.sequence.is_some()),
        ObjectType::ObjectView => ("view", table.is_view()),
        ObjectType::ObjectMatview => ("materialized view", table.is_materialized()),
        _ => ("table", table.sequence.is_none() && table.view.is_none()),
    };
    if !matches {
        let message = format!("\"{}\" is not a {wanted}", table.name);
        return Err(missing(sqlstate::WRONG_OBJECT_TYPE, message));
    }
    Ok(())
}

impl Binder<'_> {
    pub(in crate::bind) fn comment(&mut self, comment: &protobuf::CommentStmt) -> Result<Body> {
        let kind = comment.objtype();
        let absent = || Error::unsupported(format!("COMMENT ON {}", words::object(kind)));
        let remark = Some(comment.comment.clone()).filter(|text| !text.is_empty());
        if kind == ObjectType::ObjectType {
            let action = UserTypeAction::Comment(remark);
            return user_type::change_type(self, comment.object.as_deref(), action);
        }
        let list = match inner(comment.object.as_deref()) {
            Some(Node::List(list)) => list,
            Some(Node::String(name)) => match kind {
                ObjectType::ObjectSchema => {
                    return Ok(Self::comment_on_schema(&name.sval, remark));
                }
                ObjectType::ObjectExtension => {
                    return self.comment_on_extension(&name.sval, remark);
                }
                ObjectType::ObjectRole => return Ok(self.comment_on_role(&name.sval, remark)),
                _ => return Err(absent()),
            },
            _ => return Err(absent()),
        };
        let mut names = strings_of(&list.items);
        let part = match kind {
            ObjectType::ObjectColumn | ObjectType::ObjectTabconstraint => names.pop(),
            ObjectType::ObjectTable
            | ObjectType::ObjectSequence
            | ObjectType::ObjectIndex
            | ObjectType::ObjectMatview
            | ObjectType::ObjectView => None,
            _ => return Err(absent()),
        };
        let (table, (class, oid, column)) = match (kind, part) {
            (ObjectType::ObjectIndex, _) => {
                let (table, index) = self.commented_index(&names)?;
                (table, (CLASSES, index, 0))
            }
            (ObjectType::ObjectTabconstraint, Some(name)) => {
                let table = self.commented(&names)?;
                let message =
                    || format!("constraint \"{name}\" for table \"{}\" does not exist", table.name);
                let oid = constraint_named(&table, name);
                let oid = oid.ok_or_else(|| missing(sqlstate::UNDEFINED_OBJECT, message()))?;
                (table, (CONSTRAINTS, oid, 0))
            }
            (_, Some(column)) => {
                let table = self.commented(&names)?;
                let message =
                    || format!("column \"{column}\" of relation \"{}\" does not exist", table.name);
                let attnum = table.attnum(column);
                let attnum =
                    attnum.ok_or_else(|| missing(sqlstate::UNDEFINED_COLUMN, message()))?;
                let oid = table.oid;
                (table, (CLASSES, oid, attnum))
            }
            (_, None) => {
                let table = self.commented(&names)?;
                check_kind(&table, kind)?;
                let oid = table.oid;
                (table, (CLASSES, oid, 0))
            }
        };
        let names = vec![(table.schema.clone(), table.name.clone())];
        let comment =
            Action::Comment(Comment { class, oid, column, text: comment.comment.clone() });
        let alter = AlterTable::only(names, Some(table), comment);
        Ok(Body::Schema(SchemaChange::AlterTable(alter)))
    }

    /// Looks a possibly qualified name up with `find`, along the search path if it has no schema.
    fn found<T>(&self, names: &[&str], find: impl Fn(&str, &str) -> Option<T>) -> Result<T> {
        match *names {
            [name] => refuse_system_catalog("pg_catalog", name)?,
            [.., schema, name] => refuse_system_catalog(schema, name)?,
            [] => {}
        }
        let found = match *names {
            [name] => self.along_path(name, |schema| find(schema, name)),
            [.., schema, name] => find(self.schema_meant(schema), name),
            [] => None,
        };
        found.ok_or_else(|| {
            let message = format!("relation \"{}\" does not exist", names.join("."));
            missing(sqlstate::UNDEFINED_TABLE, message)
        })
    }

    pub(super) fn commented(&self, names: &[&str]) -> Result<Arc<Table>> {
        self.found(names, |schema, name| self.context.catalog.table(schema, name).cloned())
    }

    pub(in crate::bind) fn commented_index(&self, names: &[&str]) -> Result<(Arc<Table>, u32)> {
        self.found(names, |schema, name| {
            let mut tables = self.context.catalog.tables_with(Term::name(schema, name));
            tables.find_map(|table| {
                let is_key = table.primary_key_name == name && !table.primary_key.is_empty();
                let own = || table.indexes.iter().find(|index| index.name == name);
                let index = if is_key { Some(index_of(table.oid)) } else { own().map(|it| it.oid) };
                Some((Arc::clone(table), index?))
            })
        })
    }
}

fn missing(code: SqlState, message: String) -> Error {
    Error::new(code, message)
}

fn constraint_named(table: &Table, name: &str) -> Option<u32> {
    if table.primary_key_name == name && !table.primary_key.is_empty() {
        return Some(constraint_of(table.oid));
    }
    let checks = table.checks.iter().map(|check| (&check.name, check.oid));
    let keys = table.foreign_keys.iter().map(|key| (&key.name, key.oid));
    let unique = table.indexes.iter().filter(|index| index.is_constraint);
    let unique = unique.map(|index| (&index.name, constraint_of(index.oid)));
    checks.chain(keys).chain(unique).find(|(known, _)| *known == name).map(|(_, oid)| oid)
}
