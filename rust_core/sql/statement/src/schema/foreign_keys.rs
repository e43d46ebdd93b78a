//! Foreign key definitions, and their resolution against a catalog.
//!
//! They are resolved when the schema change is decided, because the referenced table may have been
//! created since the statement was bound.

use phantom_base::{Error, Result, Set, sqlstate};
use phantom_catalog::equality::can_refer;
use phantom_catalog::{
    CatalogSnapshot, Column, DeferrableKey, Deferral, ForeignKey, Referential, Table,
};
use phantom_types::is_temporary;
use serde::Serialize;

use crate::schema::{Action, NewIndex, SchemaChange, Step, TableName, object_name};

/// A FOREIGN KEY or REFERENCES.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewForeignKey {
    /// Its name. If empty, one is derived from the table and columns.
    pub name: String,
    /// Its columns.
    pub columns: Vec<String>,
    /// The table that it refers to.
    pub parent: TableName,
    /// The referenced columns; empty means the primary key.
    pub parent_columns: Vec<String>,
    /// ON DELETE.
    pub on_delete: Referential,
    /// ON UPDATE.
    pub on_update: Referential,
    /// The columns that ON DELETE SET NULL or SET DEFAULT changes; empty means all.
    pub set_columns: Vec<String>,
    /// When it is checked.
    pub deferral: Deferral,
    /// MATCH FULL.
    pub is_full: bool,
    /// NOT VALID.
    pub is_not_valid: bool,
}

/// A new foreign key whose table and columns have been resolved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ResolvedKey {
    /// The referenced table's OID; 0 for a self-reference, since the table may have no OID yet.
    pub parent: u32,
    name: String,
    columns: Vec<String>,
    parent_columns: Vec<u16>,
    on_delete: u8,
    on_update: u8,
    set_columns: Vec<u16>,
    /// See `ForeignKey::flags`.
    flags: u8,
}

/// The reserved pseudo-schema in which foreign keys and deferrable indexes are named by OID.
pub const BY_OID: &str = "pg_constraint";
/// The same for constraint triggers.
pub const TRIGGERS_BY_OID: &str = "pg_trigger";

/// The step that checks these foreign keys and indexes against the transaction's writes.
pub fn due(keys: &Set<u32>) -> Step {
    immediate(BY_OID, keys)
}

/// The step that runs the deferred firings of these triggers, and checks each of `keys` whose turn comes
/// earlier.
pub fn due_triggers(triggers: &Set<u32>, keys: &Set<u32>) -> Step {
    immediate(TRIGGERS_BY_OID, &(triggers | keys))
}

fn immediate(schema: &str, oids: &Set<u32>) -> Step {
    let names: Vec<String> = oids.iter().map(|oid| format!("{schema}.\"{oid}\"")).collect();
    Step::of(format!("SET CONSTRAINTS {} IMMEDIATE", names.join(", ")))
}

/// The parts of a table that foreign keys need, as they will be after the change.
#[derive(Default)]
struct TableOutline {
    name: TableName,
    columns: Vec<Column>,
    primary_key: Vec<u16>,
    unique: Vec<Vec<u16>>,
    /// The deferrable keys, which cannot be referenced.
    deferrable: Vec<(DeferrableKey, Vec<u16>)>,
    /// Names of constraints.
    constraint_names: Vec<String>,
}

impl SchemaChange {
    /// Resolves the change's new foreign keys, in order.
    ///
    /// # Errors
    /// PostgreSQL's errors for an invalid reference.
    pub fn foreign_keys(&self, catalog: &CatalogSnapshot) -> Result<Vec<ResolvedKey>> {
        let mut own = TableOutline::default();
        let mut resolved = Vec::new();
        match self {
            Self::CreateTable(create) => {
                own.name = create.name.clone();
                own.columns.clone_from(&create.columns);
                own.primary_key.clone_from(&create.primary_key);
                own.constraint_names.push(create.primary_key_name.clone());
                for index in create
                    .indexes
                    .iter()
                    .filter(|index| index.is_constraint || index.is_unique && index.is_plain())
                {
                    own.add_unique(index);
                }
                for key in &create.foreign_keys {
                    resolved.push(own.resolve(key, catalog)?);
                }
            }
            Self::AlterTable(alter) => {
                let name = alter.names.first().cloned().unwrap_or_default();
                let Some(table) = catalog.table(&name.0, &name.1) else { return Ok(resolved) };
                let mut table = Table::clone(table);
                for action in &alter.actions {
                    if let Action::AddForeignKey(key) = action {
                        own = TableOutline::of(&table, name.clone());
                        own.constraint_names
                            .extend(resolved.iter().map(|key: &ResolvedKey| key.name.clone()));
                        resolved.push(own.resolve(key, catalog)?);
                    }
                    action.apply(&mut table);
                }
            }
            _ => {}
        }
        Ok(resolved)
    }
}

impl TableOutline {
    fn of(table: &Table, name: TableName) -> Self {
        let unique = table.indexes.iter().filter(|index| index.is_referenceable());
        let constraints = table.indexes.iter().filter(|index| index.is_constraint);
        let keys = table.foreign_keys.iter().map(|key| key.name.clone());
        let keys = keys.chain(table.checks.iter().map(|check| check.name.clone()));
        let keys = keys.chain(table.constraint_triggers().map(|(_, trigger)| trigger.name.clone()));
        let names = [table.primary_key_name.clone()].into_iter();
        let names = names.chain(constraints.map(|index| index.name.clone())).chain(keys);
        Self {
            name,
            columns: table.columns.clone(),
            primary_key: table.primary_key.clone(),
            unique: unique.map(|index| index.columns().collect()).collect(),
            deferrable: table
                .indexes
                .iter()
                .filter(|index| index.exclusion.is_none())
                .filter_map(|index| Some((index.deferrable?, index.columns().collect())))
                .collect(),
            constraint_names: names.filter(|name| !name.is_empty()).collect(),
        }
    }

    fn add_unique(&mut self, index: &NewIndex) {
        let numbers =
            index.keys.iter().filter_map(|key| number_of(&self.columns, &key.column)).collect();
        match index.deferrable {
            _ if index.exclusion.is_some() => {}
            Some(key) => self.deferrable.push((key, numbers)),
            None => self.unique.push(numbers),
        }
        self.constraint_names.push(index.name.clone());
    }

    fn resolve(&mut self, key: &NewForeignKey, catalog: &CatalogSnapshot) -> Result<ResolvedKey> {
        // Find the parent, which may be this table.
        let there;
        let (parent, of) = if key.parent == self.name {
            (0, &*self)
        } else {
            let (schema, name) = &key.parent;
            let table = catalog.table(schema, name).ok_or_else(|| {
                let message = format!("relation \"{name}\" does not exist");
                Error::new(sqlstate::UNDEFINED_TABLE, message)
            })?;
            if table.view.is_some() || table.sequence.is_some() {
                let message = format!("referenced relation \"{name}\" is not a table");
                return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
            }
            check_lifetimes(&self.name.0, schema)?;
            there = Self::of(table, key.parent.clone());
            (table.oid, &there)
        };

        // Match the referencing columns with the referenced ones.
        let columns = numbers(&self.columns, &key.columns)?;
        if columns.iter().any(|column| column_of(&self.columns, *column).generated.is_some()) {
            refuse_writing_actions(key)?;
        }
        let set_columns = self.columns_set(key, &columns)?;
        let parent_columns = of.referenced(key)?;
        if columns.len() != parent_columns.len() {
            let message = "number of referencing and referenced columns for foreign key disagree";
            return Err(Error::new(sqlstate::INVALID_FOREIGN_KEY, message));
        }
        let name = self.name_of(key)?;
        for (column, referenced) in columns.iter().zip(&parent_columns) {
            let column = column_of(&self.columns, *column);
            check_types(&name, column, column_of(&of.columns, *referenced), catalog)?;
        }

        self.constraint_names.push(name.clone());
        let columns = key.columns.clone();
        let NewForeignKey { deferral, is_full, is_not_valid, .. } = *key;
        let specified = ForeignKey { deferral, is_full, is_not_valid, ..ForeignKey::default() };
        let flags = specified.flags();
        Ok(ResolvedKey {
            parent,
            name,
            columns,
            parent_columns,
            on_delete: key.on_delete as u8,
            on_update: key.on_update as u8,
            set_columns,
            flags,
        })
    }

    /// The columns that ON DELETE sets, each once.
    fn columns_set(&self, key: &NewForeignKey, columns: &[u16]) -> Result<Vec<u16>> {
        let mut set: Vec<u16> = Vec::with_capacity(key.set_columns.len());
        for (name, column) in key.set_columns.iter().zip(numbers(&self.columns, &key.set_columns)?)
        {
            if !columns.contains(&column) {
                let message = format!(
                    "column \"{name}\" referenced in ON DELETE SET action must be part of foreign key"
                );
                return Err(Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message));
            }
            if !set.contains(&column) {
                set.push(column);
            }
        }
        Ok(set)
    }

    /// The columns of this table that a foreign key references.
    fn referenced(&self, key: &NewForeignKey) -> Result<Vec<u16>> {
        let name = &self.name.1;
        let deferrable = |kind| {
            let message = format!("cannot use a deferrable {kind} for referenced table \"{name}\"");
            Err(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message))
        };
        if key.parent_columns.is_empty() {
            if self.deferrable.iter().any(|(key, _)| key.is_primary) {
                return deferrable("primary key");
            }
            if self.primary_key.is_empty() {
                let message = format!("there is no primary key for referenced table \"{name}\"");
                return Err(Error::new(sqlstate::UNDEFINED_OBJECT, message));
            }
            return Ok(self.primary_key.clone());
        }
        let columns = numbers(&self.columns, &key.parent_columns)?;
        let set = |of: &[u16]| of.iter().copied().collect::<Set<u16>>();
        let mut keys = self.unique.iter().chain([&self.primary_key]);
        if set(&columns).len() < columns.len() || !keys.any(|of| set(of) == set(&columns)) {
            if self.deferrable.iter().any(|(_, of)| set(of) == set(&columns)) {
                return deferrable("unique constraint");
            }
            let message = format!(
                "there is no unique constraint matching given keys for referenced table \"{name}\""
            );
            return Err(Error::new(sqlstate::INVALID_FOREIGN_KEY, message));
        }
        Ok(columns)
    }

    fn name_of(&self, key: &NewForeignKey) -> Result<String> {
        let table = &self.name.1;
        if !key.name.is_empty() {
            if self.constraint_names.contains(&key.name) {
                let name = &key.name;
                let message =
                    format!("constraint \"{name}\" for relation \"{table}\" already exists");
                return Err(Error::new(sqlstate::DUPLICATE_OBJECT, message));
            }
            return Ok(key.name.clone());
        }
        let columns = key.columns.join("_");
        let mut names = (0..).map(|n| {
            let label = if n == 0 { "fkey".to_owned() } else { format!("fkey{n}") };
            object_name(table, &columns, &label)
        });
        Ok(names
            .find(|name| !self.constraint_names.contains(name))
            .expect("some numbered name is unused"))
    }
}

/// Checks that a foreign key does not connect a permanent table with a temporary one, or the
/// temporary tables of two sessions.
///
/// # Errors
/// `42P16` if it does.
fn check_lifetimes(child: &str, parent: &str) -> Result<()> {
    let message = match (is_temporary(child), is_temporary(parent)) {
        (false, true) => "constraints on permanent tables may reference only permanent tables",
        (true, false) => "constraints on temporary tables may reference only temporary tables",
        (true, true) if child != parent => {
            "constraints on temporary tables must involve temporary tables of this session"
        }
        _ => return Ok(()),
    };
    Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message))
}

/// Refuses actions that would assign to a generated column.
fn refuse_writing_actions(key: &NewForeignKey) -> Result<()> {
    let sets = |action| matches!(action, Referential::SetNull | Referential::SetDefault);
    let event = match () {
        () if sets(key.on_update) || key.on_update == Referential::Cascade => "UPDATE",
        () if sets(key.on_delete) => "DELETE",
        () => return Ok(()),
    };
    let message =
        format!("invalid ON {event} action for foreign key constraint containing generated column");
    Err(Error::new(sqlstate::SYNTAX_ERROR, message))
}

fn number_of(columns: &[Column], name: &str) -> Option<u16> {
    let at = columns.iter().position(|column| column.name == name && !column.is_dropped)?;
    u16::try_from(at + 1).ok()
}

fn column_of(columns: &[Column], number: u16) -> &Column {
    columns.get(usize::from(number) - 1).expect("the column exists")
}

fn numbers(columns: &[Column], names: &[String]) -> Result<Vec<u16>> {
    let number = |name: &String| {
        number_of(columns, name).ok_or_else(|| {
            let message =
                format!("column \"{name}\" referenced in foreign key constraint does not exist");
            Error::new(sqlstate::UNDEFINED_COLUMN, message)
        })
    };
    names.iter().map(number).collect()
}

/// Checks that values of a column can be looked up in the referenced column.
pub fn check_types(
    name: &str,
    column: &Column,
    referenced: &Column,
    catalog: &CatalogSnapshot,
) -> Result<()> {
    if can_refer(column.ty, referenced.ty) {
        return Ok(());
    }
    let (own, other) = (catalog.type_name(column.ty), catalog.type_name(referenced.ty));
    let message = format!("foreign key constraint \"{name}\" cannot be implemented");
    Err(Error::new(sqlstate::DATATYPE_MISMATCH, message).with_detail(format!(
        "Key columns \"{}\" and \"{}\" are of incompatible types: {own} and {other}.",
        column.name, referenced.name
    )))
}
