//! Bound schema changes, from which the control plane makes new descriptors.
//!
//! A change refers to tables by name. The caller adds their descriptors, as its transaction sees
//! them.

mod alter;
mod delegated;
mod distribution;
mod domain;
mod extension;
pub mod foreign_keys;
pub mod labels;
pub mod message;
mod namespace;
mod rights;
mod routine;
mod step;
mod trigger;
mod user_type;

use std::sync::Arc;

use phantom_catalog::Exclusion;
use phantom_catalog::{
    CatalogSnapshot, Check, Column, Comment, DeferrableKey, Formula, Hint, Identity, Inheritance,
    KeyExpression, KeyPrefixes, Sequence, StatisticsObject, Table, Term, View,
};
use phantom_ir::bound::IndexFormulas;
use phantom_types::is_temporary;
use serde::Serialize;

use foreign_keys::NewForeignKey;

pub use alter::{Action, AlterTable, HintTarget, NewType, PolicyAction};
pub use delegated::{Delegated, Password, Reindex, Scope, SessionNames};
pub use distribution::{CallContext, DistributionChange, DistributionFunction, with_home};
pub use domain::{AlterDomain, DomainAction};
pub use extension::{CITUS_SCHEMA, EXTENSIONS, Extension, PLPGSQL};
pub use namespace::NamespaceChange;
pub use rights::Privilege;
pub use routine::{RoutineAction, RoutineChange, RoutineOption, callers, index_calls, indexed_by};
pub use step::{Exemptions, NewSchema, Skip, Step, StepKind, emptied_table_error};
pub use trigger::{TriggerAction, TriggerChange};
pub use user_type::{UserTypeAction, UserTypeChange};

/// A schema and an object name. Schemas themselves are named under the empty schema.
pub type TableName = (String, String);

/// PostgreSQL's limit on the length of a name, in bytes. Longer names are truncated.
const NAME_BYTES_MAX: usize = 63;

/// A schema change.
#[derive(Clone, Debug, PartialEq)]
pub enum SchemaChange {
    /// CREATE TABLE.
    CreateTable(CreateTable),
    /// CREATE SEQUENCE.
    CreateSequence(CreateSequence),
    /// ALTER SEQUENCE.
    AlterSequence(AlterSequence),
    /// ALTER TABLE.
    AlterTable(AlterTable),
    /// CREATE INDEX.
    CreateIndex(CreateIndex),
    /// ALTER INDEX .. RENAME.
    RenameIndex {
        /// Its name, and the new one.
        names: [TableName; 2],
        /// IF EXISTS.
        if_exists: bool,
    },
    /// TRUNCATE.
    Truncate(Truncate),
    /// DROP TABLE, SEQUENCE, INDEX or VIEW.
    Drop(Drop),
    /// CREATE, ALTER or DROP SCHEMA.
    Namespace(NamespaceChange),
    /// CREATE VIEW.
    CreateView(Box<CreateView>),
    /// A statement that the control plane interprets from its syntax tree.
    Delegated(Box<Delegated>),
    /// CREATE, ALTER or DROP TYPE.
    UserType(Box<UserTypeChange>),
    /// `create_distributed_table` or one of its siblings.
    Distribution(Box<DistributionChange>),
    /// CREATE, ALTER or DROP FUNCTION or PROCEDURE.
    Routine(Box<RoutineChange>),
    /// CREATE, ALTER or DROP TRIGGER.
    Trigger(Box<TriggerChange>),
}

/// CREATE VIEW.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateView {
    /// Its schema and its name.
    pub name: TableName,
    /// Its columns.
    pub columns: Vec<Column>,
    /// Its query.
    pub view: View,
    /// OR REPLACE.
    pub replaces: bool,
    /// Whether the view was not declared temporary, but reads a temporary relation.
    pub becomes_temporary: bool,
    /// Set for a materialized view: the step that fills it, unless it is WITH NO DATA.
    pub filling: Option<Vec<Step>>,
    /// The storage parameters of a materialized view.
    pub hints: Vec<Hint>,
    /// IF NOT EXISTS.
    pub if_not_exists: bool,
    /// The relation that had its name at bind time.
    pub bound: Option<Arc<Table>>,
}

/// CREATE INDEX.
#[derive(Clone, Debug, PartialEq)]
pub struct CreateIndex {
    /// Its table.
    pub table: TableName,
    /// The index definition.
    pub index: NewIndex,
    /// Its bound expressions and predicate, if it has any, with the table that they were bound to.
    pub over: Option<(Arc<Table>, IndexFormulas)>,
    /// IF NOT EXISTS.
    pub if_not_exists: bool,
    /// CONCURRENTLY: the statement cannot run inside a transaction block.
    pub is_concurrent: bool,
    /// ON ONLY: the partitions get no such index.
    pub is_only: bool,
}

/// A new index, which may back a UNIQUE constraint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewIndex {
    /// Its name. If empty, one is derived from the table and columns.
    pub name: String,
    /// Its columns in key order.
    pub keys: Vec<NewIndexKey>,
    /// Whether the index is unique.
    pub is_unique: bool,
    /// Whether it backs a constraint.
    pub is_constraint: bool,
    /// NULLS NOT DISTINCT.
    pub nulls_are_equal: bool,
    /// See `Index::deferrable`.
    pub deferrable: Option<DeferrableKey>,
    /// See `Index::exclusion`.
    pub exclusion: Option<Exclusion>,
    /// The expressions of the keys that have no column name, in key order.
    pub expressions: Vec<KeyExpression>,
    /// WHERE.
    pub condition: Option<Formula>,
    /// USING.
    pub method: phantom_catalog::Method,
    /// The columns of INCLUDE.
    pub included: Vec<String>,
    /// Its storage parameters.
    pub parameters: Vec<(String, String)>,
}

impl NewIndex {
    /// Whether the index has neither expressions nor a predicate.
    pub fn is_plain(&self) -> bool {
        self.expressions.is_empty() && self.condition.is_none()
    }

    /// A distinct name for each key (PostgreSQL's `ChooseIndexColumnNames`).
    fn key_names(&self) -> Vec<String> {
        let mut names: Vec<String> = Vec::with_capacity(self.keys.len());
        let mut expressions = self.expressions.iter();
        for column in self.keys.iter().map(|key| &key.column).chain(&self.included) {
            let expression = if column.is_empty() { expressions.next() } else { None };
            let name = expression.map_or(column, |expression| &expression.name);
            let numbered = (1..).map(|n| format!("{name}{n}"));
            let mut free = [name.clone()]
                .into_iter()
                .chain(numbered)
                .filter(|candidate| !names.contains(candidate));
            let free = free.next().expect("some numbered name is unused");
            names.push(free);
        }
        names
    }

    /// The middle part of its default name.
    pub fn name_of_keys(&self) -> String {
        let mut names = self.key_names();
        if let Some(exclusion) = &self.exclusion {
            let included = names.split_off(self.keys.len());
            names = [exclusion.as_declared(names), included].concat();
        }
        names.join("_")
    }

    /// Gives its expressions names that no other key has.
    pub fn name_expressions(&mut self) {
        let names = self.key_names().into_iter().zip(&self.keys);
        let names = names.filter(|(_, key)| key.column.is_empty()).map(|(name, _)| name);
        for (expression, name) in self.expressions.iter_mut().zip(names) {
            expression.name = name;
        }
    }

    /// The index's explicit name, if it has one, in its table's schema.
    fn explicit_name(&self, table: &TableName) -> Option<TableName> {
        (!self.name.is_empty()).then(|| (table.0.clone(), self.name.clone()))
    }
}

/// A column of an index.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct NewIndexKey {
    /// The column's name; empty for an expression.
    pub column: String,
    /// DESC.
    pub descending: bool,
    /// NULLS FIRST.
    pub nulls_first: bool,
    /// See `IndexKey::pattern_class`.
    pub pattern_class: Option<u8>,
    /// The stored form of `IndexKey::collation`.
    pub collation: Option<&'static str>,
}

/// CREATE TABLE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateTable {
    /// Its schema and its name.
    pub name: TableName,
    /// Its columns.
    pub columns: Vec<Column>,
    /// Column numbers of the primary key, in key order.
    pub primary_key: Vec<u16>,
    /// The name of the primary key's constraint; empty without one.
    pub primary_key_name: String,
    /// The sequences that are created for its columns.
    pub sequences: Vec<OwnSequence>,
    /// The indexes of its UNIQUE constraints.
    pub indexes: Vec<NewIndex>,
    /// Its CHECK constraints, which have no OIDs yet.
    pub checks: Vec<Check>,
    /// For CREATE TABLE AS, the steps that insert the query's rows.
    pub of_query: Option<Vec<Step>>,
    /// Its foreign keys.
    pub foreign_keys: Vec<NewForeignKey>,
    /// IF NOT EXISTS.
    pub if_not_exists: bool,
    /// The ON COMMIT action of a temporary table, which its session performs.
    pub on_commit: OnCommit,
    /// The key prefixes among its options.
    pub prefixes: KeyPrefixes,
    /// Its option `phantom.search_mapping`.
    pub search_mapping: Option<String>,
    /// The storage parameters of the table and of its primary key.
    pub hints: Vec<Hint>,
    /// Whether its definition is invalid, which IF NOT EXISTS excuses as long as the relation exists.
    pub is_invalid: bool,
    /// The tables that LIKE copies from.
    pub like: Vec<TableName>,
    /// The comments that LIKE copies. In place of an OID, each has 0 for a column, or the 1-based position of its
    /// index or CHECK constraint.
    pub comments: Vec<Comment>,
    /// PARTITION BY.
    pub partitioning: Option<phantom_catalog::Partitioning>,
    /// INHERITS.
    pub inheritance: Inheritance,
    /// The statistics objects that LIKE copies, without their OIDs.
    pub statistics: Vec<StatisticsObject>,
    /// The position of its name in the text, for errors; 0 means none.
    pub position: u32,
}

impl CreateTable {
    /// A provisional descriptor, sufficient to bind expressions over its columns.
    pub fn described(&self) -> Table {
        let (schema, name) = self.name.clone();
        Table { schema, name, columns: self.columns.clone(), ..Table::default() }
    }
}

/// The ON COMMIT action of a temporary table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnCommit {
    /// PRESERVE ROWS.
    #[default]
    Preserve,
    /// DELETE ROWS: the table is emptied at each commit.
    DeleteRows,
    /// DROP: the table is dropped when the creating transaction commits.
    Drop,
}

/// A sequence that a column owns. Its name derives from the table and the column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnSequence {
    /// The column's number.
    pub column: u16,
    /// Whether the column is a `serial` or an identity column.
    pub identity: Identity,
    /// The sequence's options. Its owning table has no OID yet.
    pub sequence: Sequence,
}

/// CREATE SEQUENCE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateSequence {
    /// Its schema and its name.
    pub name: TableName,
    /// The sequence's options.
    pub sequence: Sequence,
    /// Its `Hint::PERSISTENCE`, if it or its owner is unlogged.
    pub persistence: Option<&'static str>,
    /// IF NOT EXISTS.
    pub if_not_exists: bool,
}

/// ALTER SEQUENCE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlterSequence {
    /// The sequence's name.
    pub names: Vec<TableName>,
    /// The sequence at bind time, if it existed.
    pub bound: Option<Arc<Table>>,
    /// The new options.
    pub sequence: Sequence,
    /// Whether RESTART was given.
    pub restarts: bool,
    /// IF EXISTS.
    pub if_exists: bool,
}

/// TRUNCATE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Truncate {
    /// The tables.
    pub names: Vec<TableName>,
    /// RESTART IDENTITY: restarts the sequences that their columns own.
    pub restarts: bool,
    /// CASCADE.
    pub cascades: bool,
    /// Whether a subscription applies it. Its worker has then checked the foreign keys.
    pub is_replicated: bool,
}

/// A kind of relation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelationKind {
    /// A table.
    Table,
    /// A sequence.
    Sequence,
    /// An index.
    Index,
    /// A view.
    View,
    /// A materialized view.
    MaterializedView,
}

impl RelationKind {
    /// The SQL word for the kind.
    pub fn name(self) -> &'static str {
        match self {
            Self::Table => "table",
            Self::Sequence => "sequence",
            Self::Index => "index",
            Self::View => "view",
            Self::MaterializedView => "materialized view",
        }
    }
}

/// DROP TABLE, SEQUENCE, INDEX or VIEW.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Drop {
    /// The expected kind of the relations.
    pub kind: RelationKind,
    /// The names to drop.
    pub names: Vec<TableName>,
    /// IF EXISTS.
    pub if_exists: bool,
    /// CONCURRENTLY: the statement cannot run inside a transaction block.
    pub is_concurrent: bool,
    /// CASCADE.
    pub cascades: bool,
}

impl SchemaChange {
    /// The command tag.
    pub fn tag(&self) -> &'static str {
        match self {
            Self::CreateTable(CreateTable { of_query: Some(_), .. }) => "CREATE TABLE AS",
            Self::CreateTable(_) => "CREATE TABLE",
            Self::CreateSequence(_) => "CREATE SEQUENCE",
            Self::AlterSequence(_) => "ALTER SEQUENCE",
            Self::AlterTable(alter) => alter.tag(),
            Self::CreateIndex(_) => "CREATE INDEX",
            Self::RenameIndex { .. } => "ALTER INDEX",
            Self::Truncate(..) => "TRUNCATE TABLE",
            Self::Drop(Drop { kind: RelationKind::Table, .. }) => "DROP TABLE",
            Self::Drop(Drop { kind: RelationKind::Sequence, .. }) => "DROP SEQUENCE",
            Self::Drop(Drop { kind: RelationKind::Index, .. }) => "DROP INDEX",
            Self::Drop(Drop { kind: RelationKind::View, .. }) => "DROP VIEW",
            Self::Drop(Drop { kind: RelationKind::MaterializedView, .. }) => {
                "DROP MATERIALIZED VIEW"
            }
            Self::CreateView(create) if create.filling.is_some() => "CREATE MATERIALIZED VIEW",
            Self::CreateView(_) => "CREATE VIEW",
            Self::Namespace(change) => change.tag(),
            Self::Delegated(statement) => statement.tag,
            Self::UserType(change) => change.tag(),
            Self::Distribution(change) => change.function.tag(),
            Self::Routine(change) => change.tag,
            Self::Trigger(change) => change.tag(),
        }
    }

    /// The steps that run after the change, in order.
    pub fn steps(&self) -> &[Step] {
        match self {
            Self::AlterTable(alter) => &alter.steps,
            Self::Delegated(statement) => &statement.steps,
            Self::Namespace(NamespaceChange::Create { elements, .. }) => elements,
            Self::CreateView(create) => create.filling.as_deref().unwrap_or_default(),
            Self::Distribution(change) => change.steps(),
            Self::Routine(change) => change.steps(),
            Self::UserType(change) => change.of_domain().map_or(&[], |alter| &alter.steps),
            Self::CreateTable(create) => create.of_query.as_deref().unwrap_or_default(),
            _ => &[],
        }
    }

    /// Whether its steps read the newest committed rows at every isolation level. A rewrite or a validation
    /// that read an older snapshot would miss commits. Only a new relation is filled by the user's own query.
    pub fn reads_newest_rows(&self) -> bool {
        !matches!(
            self,
            Self::CreateTable(CreateTable { of_query: Some(_), .. }) | Self::CreateView(_)
        )
    }

    /// Whether the tables that it was bound to are still the same.
    pub fn is_current(&self, catalog: &CatalogSnapshot) -> bool {
        if let Self::CreateTable(CreateTable {
            name: (schema, name),
            if_not_exists: true,
            is_invalid,
            ..
        }) = self
        {
            if *is_invalid {
                return catalog.holder(schema, name).is_some();
            }
            // Rows must not be inserted into a table that already existed.
            return self.steps().is_empty() || catalog.table(schema, name).is_none();
        }
        if let Self::CreateIndex(CreateIndex { table, over: Some((bound, _)), .. }) = self {
            return catalog.table(&table.0, &table.1) == Some(bound);
        }
        if let Self::CreateView(create) = self {
            return catalog.table(&create.name.0, &create.name.1) == create.bound.as_ref();
        }
        match self {
            Self::Delegated(change) => return change.is_current(catalog),
            Self::Routine(change) => return change.is_current(catalog),
            Self::Trigger(change) => return change.is_current(catalog),
            Self::UserType(change) => {
                return change.of_domain().is_none_or(|alter| alter.is_current(catalog));
            }
            _ => {}
        }
        let (Self::AlterTable(AlterTable { names, bound, .. })
        | Self::AlterSequence(AlterSequence { names, bound, .. })) = self
        else {
            return true;
        };
        let now = names.first().and_then(|(schema, name)| catalog.table(schema, name));
        now == bound.as_ref()
    }

    /// The temporary schema that the change creates an object in, if that schema does not exist
    /// yet.
    pub fn new_schema(&self, catalog: &CatalogSnapshot) -> Option<&str> {
        let schema = match self {
            Self::CreateTable(create) => &create.name.0,
            Self::CreateSequence(create) => &create.name.0,
            Self::CreateView(create) => &create.name.0,
            Self::Routine(change) => change.new_schema()?,
            _ => return None,
        };
        Some(schema).filter(|schema| is_temporary(schema) && !catalog.has_schema(schema))
    }

    /// The names that the change refers to. The control plane receives their descriptors in this
    /// order.
    pub fn names(&self) -> Vec<TableName> {
        match self {
            Self::CreateTable(create) => {
                let indexes =
                    create.indexes.iter().filter_map(|index| index.explicit_name(&create.name));
                [create.name.clone()].into_iter().chain(indexes).collect()
            }
            Self::CreateSequence(create) => vec![create.name.clone()],
            Self::AlterSequence(alter) => alter.names.clone(),
            Self::CreateIndex(create) => {
                let name = create.index.explicit_name(&create.table);
                [create.table.clone()].into_iter().chain(name).collect()
            }
            Self::RenameIndex { names, .. } => names.to_vec(),
            Self::AlterTable(alter) => alter.names.clone(),
            Self::Truncate(truncate) => truncate.names.clone(),
            Self::Drop(drop) => drop.names.clone(),
            Self::CreateView(create) => vec![create.name.clone()],
            Self::Namespace(change) => change.names(),
            Self::Trigger(change) => vec![change.table.clone()],
            // Routines are looked up in their own namespace.
            Self::Routine(_) => Vec::new(),
            Self::Delegated(statement) => statement.names.clone(),
            Self::UserType(change) => change.names(),
            Self::Distribution(change) => change.names(),
        }
    }

    /// The schemas whose contents are all moved or dropped.
    pub fn moved_schemas(&self) -> &[String] {
        match self {
            Self::Namespace(change) => change.moved(),
            _ => &[],
        }
    }

    /// The tables that the change affects besides those that it names.
    pub fn contents<'c>(&'c self, catalog: &'c CatalogSnapshot) -> Vec<&'c Table> {
        let mut contents = self.depending_on_types(catalog);
        if let Self::Namespace(change) = self {
            contents.extend(change.contents(catalog));
        }
        contents.extend(self.depending_on_relations(catalog));
        let other = |action: &Action| match action {
            Action::SetPartition { child: oid, .. } | Action::SetParent { parent: oid, .. } => {
                Some(*oid)
            }
            _ => None,
        };
        let others = match self {
            Self::AlterTable(alter) => alter.actions.iter().filter_map(other).collect(),
            Self::CreateTable(create) => create.inheritance.parents.clone(),
            _ => Vec::new(),
        };
        contents.extend(others.into_iter().filter_map(|oid| Some(&**catalog.table_by_oid(oid)?)));
        contents
    }

    /// The tables with a default that names a relation which may be dropped, and the relations that defaults or
    /// routines name.
    fn depending_on_relations<'c>(&self, catalog: &'c CatalogSnapshot) -> Vec<&'c Table> {
        let drops_column = |action: &Action| matches!(action, Action::DropColumn { .. });
        let (names, schemas): (&[TableName], &[String]) = match self {
            Self::Drop(drop) => (&drop.names, &[]),
            Self::AlterTable(alter) if alter.actions.iter().any(drops_column) => {
                (&alter.names, &[])
            }
            Self::Namespace(NamespaceChange::Drop { names, .. }) => (&[], names),
            _ => return Vec::new(),
        };
        let is_named = |table: &Table| {
            names.iter().any(|(schema, name)| (schema, name) == (&table.schema, &table.name))
        };
        let may_go = |relation: &&Table| {
            let owner =
                relation.sequence.and_then(|sequence| catalog.table_by_oid(sequence.owner?.0));
            is_named(relation)
                || schemas.contains(&relation.schema)
                || owner.is_some_and(|owner| is_named(owner))
        };

        // The dependents of a named table include its sequences.
        let targets = names.iter().filter_map(|(schema, name)| catalog.table(schema, name));
        let mut candidates: Vec<u32> = targets.map(|table| table.oid).collect();
        candidates.extend(catalog.find_any(candidates.iter().copied().map(Term::DependsOn)));
        candidates.extend(catalog.find_any(schemas.iter().cloned().map(Term::Schema)));

        // A routine may name such a sequence.
        let relations =
            candidates.iter().filter_map(|oid| catalog.table_by_oid(*oid)).map(|table| &**table);
        let has_routine = |relation: &&Table| {
            catalog.find(Term::DependsOn(relation.oid)).any(|oid| catalog.routine(oid).is_some())
        };
        let mut found: Vec<&Table> = relations.filter(may_go).filter(has_routine).collect();

        for table in catalog.dependent_tables(candidates) {
            let sequences = table.columns.iter().filter_map(Column::sequence);
            // A table's own sequences are dropped with it.
            let sequences =
                sequences.filter(|_| !is_named(table) && !schemas.contains(&table.schema));
            let oids = table.columns.iter().flat_map(Column::default_relations).chain(sequences);
            for relation in oids
                .filter_map(|oid| catalog.table_by_oid(oid))
                .map(|table| &**table)
                .filter(may_go)
            {
                found.extend([&**table, relation]);
            }
        }
        found
    }

    /// Whether the change adds an index or a foreign key, or validates a constraint, so that
    /// existing rows must be processed.
    pub fn adds_rules(&self) -> bool {
        match self {
            Self::AlterTable(alter) => {
                let adds = |action: &Action| {
                    let is_rule = matches!(action, Action::AddIndex(_) | Action::AddForeignKey(_));
                    is_rule || matches!(action, Action::ValidateConstraint(_))
                };
                alter.actions.iter().any(adds)
            }
            _ => self.is_index_build(),
        }
    }

    /// Whether the change concerns cluster-wide objects: roles or databases.
    pub fn is_of_cluster(&self) -> bool {
        matches!(self, Self::Delegated(statement) if statement.scope != Scope::Database)
    }

    /// Whether it splits a shard.
    pub fn is_split(&self) -> bool {
        matches!(self, Self::Distribution(call) if call.function.is_split())
    }

    /// Whether the change cannot run inside a transaction block.
    pub fn forbids_transaction_block(&self) -> bool {
        match self {
            Self::CreateIndex(create) => create.is_concurrent,
            Self::Drop(drop) => drop.is_concurrent,
            Self::AlterTable(alter) => alter.is_concurrent,
            Self::Delegated(statement) => {
                statement.scope == Scope::ClusterOutsideTransaction
                    || self.reindex().is_some_and(|reindex| reindex.is_concurrent)
            }
            Self::Distribution(call) => {
                call.function == DistributionFunction::DistributeConcurrently
                    || call.function.is_split()
            }
            _ => false,
        }
    }

    /// The name of such a change in errors.
    pub fn command_name(&self) -> String {
        if matches!(self, Self::AlterTable(_)) {
            return "ALTER TABLE ... DETACH CONCURRENTLY".to_owned();
        }
        let has_keyword = self.is_index_build() || matches!(self, Self::Drop(_));
        format!("{}{}", self.tag(), if has_keyword { " CONCURRENTLY" } else { "" })
    }
}

/// Builds a name from a table, an optional column and a label. The longer of the first two is
/// truncated until the result fits (PostgreSQL's `makeObjectName`).
pub fn object_name(table: &str, column: &str, label: &str) -> String {
    let is_of_column = !column.is_empty();
    let room = NAME_BYTES_MAX - label.len() - 1 - usize::from(is_of_column);
    let (mut of_table, mut of_column) = (table.len(), column.len());
    while of_table + of_column > room {
        if of_table > of_column {
            of_table -= 1;
        } else {
            of_column -= 1;
        }
    }
    let cut = |name: &str, mut end: usize| {
        while !name.is_char_boundary(end) {
            end -= 1;
        }
        name.get(..end).unwrap_or_default().to_owned()
    };
    let table = cut(table, of_table);
    if is_of_column {
        format!("{table}_{}_{label}", cut(column, of_column))
    } else {
        format!("{table}_{label}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_name_is_cut_where_it_is_longer() {
        assert_eq!(object_name("t", "id", "seq"), "t_id_seq");
        let (long, short) = ("x".repeat(63), "y".repeat(20));
        let name = object_name(&long, &short, "seq");
        assert_eq!(name, format!("{}_{short}_seq", "x".repeat(63 - 20 - 5)));
        // Two bytes each: none of them is cut in half.
        assert_eq!(object_name(&"\u{e9}".repeat(40), "", "seq1").len(), 2 * 29 + 5);
        assert_eq!(object_name(&"\u{e9}".repeat(40), "", "seq").len(), 2 * 29 + 4);
    }
}
