//! Binds ALTER TABLE, its RENAME forms, and TRUNCATE.
//!
//! None of these touches rows here. An added column reads as one constant in all older rows. A
//! dropped column keeps its position, but is hidden.

use std::sync::Arc;

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AlterTableType, ConstrType, DropBehavior, ObjectType};
use phantom_base::{Error, Result, sqlstate};
use phantom_query::catalog::{Column, ColumnDefault, Deferral, Identity, Sequence, Table};
use phantom_query::scalar::{NoColumns, Scope};
use phantom_types::format;

use super::check::{table_after, validating};
use super::column::Constraints;
use super::key::key_of_rows;
use super::table_options;
use crate::bind::{Binder, inner, names, words};
use crate::schema::{
    Action, AlterTable, EnumerationAction, Kind, SchemaChange, TableName, Truncate, object_name,
};
use crate::statement::{Body, Utility};

/// An added column, its value in older rows, its constraints, and its own sequence.
type Added = (Column, Option<Vec<u8>>, Constraints, Option<(Identity, Sequence)>);

/// The relation kind for ALTER's object type, if it is a supported one.
pub(super) fn altered_kind(specified: ObjectType) -> Option<Kind> {
    match specified {
        ObjectType::ObjectTable => Some(Kind::Table),
        ObjectType::ObjectSequence => Some(Kind::Sequence),
        ObjectType::ObjectView => Some(Kind::View),
        _ => None,
    }
}

/// Whether a statement only enables or disables all triggers of a table, or those of users.
pub(in crate::bind) fn is_of_triggers(alter: &protobuf::AlterTableStmt) -> bool {
    use AlterTableType::{AtDisableTrigAll, AtDisableTrigUser, AtEnableTrigAll, AtEnableTrigUser};
    let switches = [AtDisableTrigAll, AtDisableTrigUser, AtEnableTrigAll, AtEnableTrigUser];
    alter.cmds.iter().all(|command| match inner(Some(command)) {
        Some(Node::AlterTableCmd(command)) => switches.contains(&command.subtype()),
        _ => false,
    })
}

impl Binder<'_> {
    /// ENABLE and DISABLE TRIGGER. Only foreign keys have triggers, so USER changes nothing.
    pub(in crate::bind) fn switch_triggers(
        &mut self,
        alter: &protobuf::AlterTableStmt,
    ) -> Result<Body> {
        let range = alter.relation.as_ref().expect("ALTER TABLE names a table");
        let nothing = Body::Utility(Utility::Maintain("ALTER TABLE"));
        self.is_single_use = true;
        let table = match self.look_up(range) {
            Err(error) if alter.missing_ok && error.sqlstate == sqlstate::UNDEFINED_TABLE => {
                return Ok(nothing);
            }
            found => found.map_err(|error| error.with_position(0))?,
        };
        let are_enabled = alter.cmds.iter().rev().find_map(|command| match inner(Some(command))? {
            Node::AlterTableCmd(it) if it.subtype() == AlterTableType::AtEnableTrigAll => {
                Some(true)
            }
            Node::AlterTableCmd(it) if it.subtype() == AlterTableType::AtDisableTrigAll => {
                Some(false)
            }
            _ => None,
        });
        Ok(are_enabled.map_or(nothing, |are_enabled| {
            Body::Utility(Utility::Triggers { table: table.oid, are_enabled })
        }))
    }

    pub(in crate::bind) fn alter_table(
        &mut self,
        alter: &protobuf::AlterTableStmt,
    ) -> Result<Body> {
        let range = alter.relation.as_ref().expect("ALTER TABLE names a table");
        let Some(specified) = altered_kind(alter.objtype()) else {
            let kind = words::object(alter.objtype());
            return Err(Error::unsupported(format!("ALTER {kind}")));
        };
        let name = self.changed_name(range)?;
        self.check_kind(&name, specified)?;
        let mut actions = Vec::with_capacity(alter.cmds.len());
        let (mut checks, mut steps) = (Vec::new(), Vec::new());
        for command in &alter.cmds {
            match inner(Some(command)) {
                Some(Node::AlterTableCmd(command))
                    if command.subtype() == AlterTableType::AtSetIdentity =>
                {
                    actions.push(self.set_identity(command, &name, &mut steps)?);
                }
                Some(Node::AlterTableCmd(command)) => {
                    actions.extend(self.actions(command, (&name, &actions), &mut checks)?);
                }
                other => return Err(Error::unsupported(words::of(other))),
            }
        }
        let bound = self.context.catalog.table(&name.0, &name.1).cloned();
        let if_exists = alter.missing_ok;
        // As in PostgreSQL, constraints are dropped first, wherever they appear in the statement.
        actions.sort_by_key(|action| !matches!(action, Action::DropConstraint { .. }));
        steps.extend(self.rewriting(&name, &mut actions)?);
        steps.extend(self.filling(&name, &actions));
        steps.extend(validating(bound.as_ref(), &actions));
        steps.extend(self.add_checks(&name, &mut actions, (&checks, if_exists))?);
        let new = actions.iter().filter_map(|action| match action {
            Action::AddIndex(index) if !index.name.is_empty() => {
                Some((name.0.clone(), index.name.clone()))
            }
            _ => None,
        });
        let names = [name.clone()].into_iter().chain(new).collect();
        let alter = AlterTable { specified, names, bound, actions, steps, if_exists };
        Ok(Body::Schema(SchemaChange::AlterTable(alter)))
    }

    pub(in crate::bind) fn rename(&mut self, rename: &protobuf::RenameStmt) -> Result<Body> {
        match (rename.rename_type(), &rename.relation) {
            (ObjectType::ObjectSchema, _) => return Self::rename_schema(rename),
            (ObjectType::ObjectRole, _) => return Ok(self.rename_role(rename)),
            (ObjectType::ObjectType, _) => {
                let action = EnumerationAction::Rename(rename.newname.clone());
                return self.change_type(rename.object.as_deref(), action);
            }
            (ObjectType::ObjectIndex, Some(range)) => {
                let name = self.changed_name(range)?;
                let names = [name.clone(), (name.0, rename.newname.clone())];
                let if_exists = rename.missing_ok;
                return Ok(Body::Schema(SchemaChange::RenameIndex { names, if_exists }));
            }
            (ObjectType::ObjectTabconstraint, Some(range)) => {
                let name = self.changed_name(range)?;
                let new = (name.0.clone(), rename.newname.clone());
                let action =
                    Action::RenameConstraint(rename.subname.clone(), rename.newname.clone());
                let names = vec![name, new];
                let (bound, if_exists) = (self.bound_to(&names), rename.missing_ok);
                let alter = AlterTable { if_exists, ..AlterTable::only(names, bound, action) };
                return Ok(Body::Schema(SchemaChange::AlterTable(alter)));
            }
            _ => {}
        }
        let is_column = rename.rename_type() == ObjectType::ObjectColumn;
        let of = if is_column { rename.relation_type() } else { rename.rename_type() };
        let specified = altered_kind(of);
        let (Some(range), Some(specified)) = (&rename.relation, specified) else {
            let kind = words::object(rename.rename_type());
            return Err(Error::unsupported(format!("ALTER {kind} .. RENAME")));
        };
        let name = self.changed_name(range)?;
        self.check_kind(&name, specified)?;
        let mut names = vec![name.clone()];
        let action = if is_column {
            Action::RenameColumn(rename.subname.clone(), rename.newname.clone())
        } else {
            names.push((name.0, rename.newname.clone()));
            Action::Rename(rename.newname.clone())
        };
        let (bound, if_exists) = (self.bound_to(&names), rename.missing_ok);
        let alter = AlterTable { specified, if_exists, ..AlterTable::only(names, bound, action) };
        Ok(Body::Schema(SchemaChange::AlterTable(alter)))
    }

    /// Checks the relation's kind: ALTER TABLE also accepts views and sequences, ALTER VIEW only
    /// views.
    ///
    /// # Errors
    /// `42809` for the wrong kind of relation.
    pub(super) fn check_kind(&self, (schema, name): &TableName, specified: Kind) -> Result<()> {
        match self.context.catalog.table(schema, name) {
            Some(table) if specified != Kind::Table && table.kind() != specified.name() => {
                let message = format!("\"{name}\" is not a {}", specified.name());
                Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message))
            }
            _ => Ok(()),
        }
    }

    /// The table with the first of these names, if it exists.
    fn bound_to(&self, names: &[TableName]) -> Option<Arc<Table>> {
        let (schema, name) = names.first()?;
        self.context.catalog.table(schema, name).cloned()
    }

    pub(in crate::bind) fn truncate(&mut self, truncate: &protobuf::TruncateStmt) -> Result<Body> {
        let mut names = Vec::with_capacity(truncate.relations.len());
        for relation in &truncate.relations {
            match inner(Some(relation)) {
                Some(Node::RangeVar(range)) => names.push(self.changed_name(range)?),
                other => return Err(Error::unsupported(words::of(other))),
            }
        }
        let restarts = truncate.restart_seqs;
        let cascades = truncate.behavior() == DropBehavior::DropCascade;
        Ok(Body::Schema(SchemaChange::Truncate(Truncate { names, restarts, cascades })))
    }

    /// The schema and name of a table to change, which need not exist.
    pub(super) fn changed_name(&self, range: &protobuf::RangeVar) -> Result<TableName> {
        let absent = names::refuse_system_catalog(&range.schemaname, &range.relname);
        self.at(range.location, absent)?;
        Ok(self.whole_name(&range.schemaname, &range.relname))
    }

    /// The actions of one command, given the actions `before` it. CHECK constraints are collected
    /// in `checks`, and bound once all columns are known.
    fn actions(
        &mut self,
        command: &protobuf::AlterTableCmd,
        (of, before): (&TableName, &[Action]),
        checks: &mut Vec<protobuf::Constraint>,
    ) -> Result<Vec<Action>> {
        match (command.subtype(), inner(command.def.as_deref())) {
            (AlterTableType::AtAddColumn, Some(Node::ColumnDef(definition))) => {
                let (column, missing, found, sequence) =
                    self.added_column(definition, of, before)?;
                let table = self.context.catalog.table(&of.0, &of.1);
                let is_there = table.is_some_and(|table| table.attnum(&column.name).is_some());
                let if_not_exists = command.missing_ok;
                // A column that is skipped because it exists adds no constraints.
                checks.extend(found.checks.into_iter().filter(|_| !is_there));
                let drawn = sequence.map(|(identity, sequence)| {
                    let column = column.name.clone();
                    let name = object_name(&of.1, &column, "seq");
                    Action::AddIdentity { column, identity, name, sequence, fills_rows: true }
                });
                let indexes = found.keys.into_iter().map(|key| {
                    if key.is_primary {
                        key_of_rows(&of.1, &key.name, key.columns)
                    } else {
                        Action::AddIndex(key.into_index())
                    }
                });
                let keys = found.foreign_keys.into_iter().map(Action::AddForeignKey);
                let more = drawn.into_iter().chain(indexes).chain(keys);
                let more = more.filter(|_| !(is_there && if_not_exists));
                let add = Action::AddColumn { column, missing, if_not_exists };
                Ok([add].into_iter().chain(more).collect())
            }
            (AlterTableType::AtAddConstraint, Some(Node::Constraint(constraint)))
                if matches!(
                    constraint.contype(),
                    ConstrType::ConstrUnique | ConstrType::ConstrForeign
                ) =>
            {
                let mut found = Constraints::default();
                self.table_constraint(constraint, &mut found)?;
                if let Some(key) = found.foreign_keys.pop() {
                    return Ok(vec![Action::AddForeignKey(key)]);
                }
                let key = found.keys.pop().expect("it is one of them");
                if let Some(table) = self.context.catalog.table(&of.0, &of.1) {
                    self.key_columns(&columns_after(table, before), &key).map_err(without_place)?;
                }
                Ok(vec![Action::AddIndex(key.into_index())])
            }
            (AlterTableType::AtAddConstraint, Some(Node::Constraint(constraint)))
                if constraint.contype() == ConstrType::ConstrPrimary =>
            {
                Ok(vec![self.added_key(constraint, of)?])
            }
            (AlterTableType::AtAddIdentity, Some(Node::Constraint(constraint))) => {
                Ok(vec![self.added_identity(constraint, of, command.name.clone())?])
            }
            (AlterTableType::AtChangeOwner, _) => {
                self.known_role(command.newowner.as_ref())?;
                let owner = command.newowner.as_ref().map(|role| self.role_name(role));
                Ok(owner.transpose()?.map(Action::SetOwner).into_iter().collect())
            }
            (AlterTableType::AtAddConstraint, Some(Node::Constraint(constraint))) => {
                checks.push(self.added_constraint(constraint)?);
                Ok(Vec::new())
            }
            (AlterTableType::AtAlterColumnType, Some(Node::ColumnDef(definition))) => {
                Ok(vec![Action::SetType(self.new_type(definition, &command.name, of)?)])
            }
            (
                kind @ (AlterTableType::AtSetRelOptions | AlterTableType::AtResetRelOptions),
                Some(Node::List(list)),
            ) => table_options::actions(&list.items, kind == AlterTableType::AtSetRelOptions),
            (AlterTableType::AtSetLogged | AlterTableType::AtSetUnLogged, _) => Ok(Vec::new()),
            _ => Ok(vec![self.action(command, of, before)?]),
        }
    }

    fn action(
        &mut self,
        command: &protobuf::AlterTableCmd,
        of: &TableName,
        before: &[Action],
    ) -> Result<Action> {
        let name = || command.name.clone();
        Ok(match command.subtype() {
            AlterTableType::AtDropColumn => {
                let cascades = command.behavior() == DropBehavior::DropCascade;
                Action::DropColumn { name: name(), if_exists: command.missing_ok, cascades }
            }
            AlterTableType::AtColumnDefault => {
                let table = self.context.catalog.table(&of.0, &of.1);
                let column = table.and_then(|table| {
                    columns_after(table, before)
                        .into_iter()
                        .find(|it| it.name == command.name && !it.is_dropped)
                });
                if let (Some(value), Some(column)) = (inner(command.def.as_deref()), &column)
                    && let Some(sequence) = self.own_sequence(value, column, of)?
                {
                    return Ok(Action::SetSequence(name(), sequence));
                }
                let default = match (inner(command.def.as_deref()), column) {
                    (Some(value), Some(column)) => {
                        self.default_text(value, &column).map_err(|error| error.with_position(0))?
                    }
                    // The catalog reports the missing column when the change runs.
                    _ => None,
                };
                Action::SetDefault(name(), default)
            }
            AlterTableType::AtDropIdentity => {
                Action::DropIdentity { column: name(), if_exists: command.missing_ok }
            }
            AlterTableType::AtDropNotNull => Action::DropNotNull(name()),
            AlterTableType::AtSetNotNull => Action::SetNotNull(name()),
            AlterTableType::AtAlterConstraint => match inner(command.def.as_deref()) {
                Some(Node::AtalterConstraint(alter)) if alter.alter_deferrability => {
                    let deferral = Deferral::of(alter.deferrable, alter.initdeferred);
                    Action::AlterConstraint(alter.conname.clone(), deferral)
                }
                _ => return Err(Error::unsupported("ALTER CONSTRAINT of this form")),
            },
            AlterTableType::AtValidateConstraint => Action::ValidateConstraint(name()),
            AlterTableType::AtDropConstraint => {
                let cascades = command.behavior() == DropBehavior::DropCascade;
                Action::DropConstraint { name: name(), if_exists: command.missing_ok, cascades }
            }
            other => {
                let what = other.as_str_name().trim_start_matches("AT_");
                return Err(Error::unsupported(format!("ALTER TABLE .. {}", spaced(what))));
            }
        })
    }

    /// Binds ADD COLUMN, and computes the column's value in existing rows.
    fn added_column(
        &mut self,
        definition: &protobuf::ColumnDef,
        (schema, table): &TableName,
        before: &[Action],
    ) -> Result<Added> {
        let mut found = Constraints::default();
        let defined = self.column_definition(definition, table, &mut found)?;
        let (mut column, sequence) = (defined.column, defined.sequence);
        if let (Some(node), Some(old)) =
            (&defined.generation, self.context.catalog.table(schema, table))
        {
            let mut new = table_after(old, before);
            new.columns.push(column.clone());
            let formula = self.generation(&Arc::new(new), &column, node);
            column.generated = Some(formula.map_err(|error| error.with_position(0))?);
        }
        let Some(ColumnDefault::Expression(text)) = &column.default else {
            return Ok((column, None, found, sequence));
        };
        let value = self.default_of_text(text, &column)?;
        if value.draws() {
            // Each row gets its own value when the table is rewritten.
            return Ok((column, None, found, sequence));
        }
        let value = Scope::new(&[], self.context.eval).value(&value, &NoColumns)?;
        if value.is_null() {
            if column.not_null {
                let message = format!(
                    "column \"{}\" of relation \"{table}\" contains null values",
                    column.name
                );
                return Err(Error::new(sqlstate::NOT_NULL_VIOLATION, message));
            }
            return Ok((column, None, found, sequence));
        }
        let mut missing = Vec::new();
        format::write_binary(&value, &mut missing);
        Ok((column, Some(missing), found, sequence))
    }
}

/// The columns of a table, followed by those that `actions` add.
fn columns_after(table: &Table, actions: &[Action]) -> Vec<Column> {
    let added = actions.iter().filter_map(|action| match action {
        Action::AddColumn { column, .. } => Some(column),
        _ => None,
    });
    table.columns.iter().chain(added).cloned().collect()
}

/// Converts a name such as `SetNotNull` to its SQL words, `SET NOT NULL`.
fn spaced(name: &str) -> String {
    let mut spaced = String::new();
    for (at, letter) in name.chars().enumerate() {
        if at > 0 && letter.is_uppercase() {
            spaced.push(' ');
        }
        spaced.push(letter.to_ascii_uppercase());
    }
    spaced
}

/// Removes the position from the error of an absent column, as PostgreSQL does.
fn without_place(error: Error) -> Error {
    if error.sqlstate == sqlstate::UNDEFINED_COLUMN { error.with_position(0) } else { error }
}
