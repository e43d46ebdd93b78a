//! Bound schema changes, from which the control plane makes new descriptors.
//!
//! A change refers to tables by name. The caller adds their descriptors, as its transaction sees
//! them.

mod database;
mod distribution;
mod enumeration;
mod extension;
pub mod foreign_keys;
mod grant;
pub(crate) mod labels;
mod namespace;
mod rights;
mod role;
mod write;

use std::sync::Arc;

use phantom_base::Error;
use phantom_query::bound::IndexFormulas;
use phantom_query::catalog::{
    CatalogSnapshot, Check, Collation, Column, Comment, Database, Deferral, Formula, Identity,
    KeyExpression, KeyPrefixes, Sequence, Table, View,
};
use phantom_types::{TypeId, is_temporary};

use foreign_keys::NewForeignKey;

pub use database::{DatabaseAction, DatabaseChange};
pub use distribution::{CallContext, DistributionChange, DistributionFunction};
pub use enumeration::{EnumerationAction, EnumerationChange};
pub use extension::{CITUS_SCHEMA, EXTENSIONS, Extension};
pub use grant::{GrantChange, Granted};
pub use namespace::NamespaceChange;
pub use role::{Password, RoleAction, RoleChange, RoleOptions};
pub(crate) use write::Written;

/// A schema and the name of something in it; schemas themselves are in the one without a name.
pub type TableName = (String, String);

/// PostgreSQL's bound of a name, in bytes; longer ones are cut.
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
    /// CREATE, ALTER or DROP ROLE, or GRANT of one.
    Role(Box<RoleChange>),
    /// GRANT and REVOKE of rights.
    Grant(Box<GrantChange>),
    /// CREATE, ALTER or DROP TYPE.
    Enumeration(Box<EnumerationChange>),
    /// CREATE, ALTER or DROP DATABASE.
    Database(Box<DatabaseChange>),
    /// `create_distributed_table` or one of its siblings.
    Distribution(Box<DistributionChange>),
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
    /// Whether it is temporary since it reads something that is, and nobody has said so.
    pub becomes_temporary: bool,
    /// What had its name when it was bound.
    pub bound: Option<Arc<Table>>,
}

/// CREATE INDEX.
#[derive(Clone, Debug, PartialEq)]
pub struct CreateIndex {
    /// Its table.
    pub table: TableName,
    /// What it is like.
    pub index: NewIndex,
    /// What it is over that is no column, and the table that this was bound to.
    pub over: Option<(Arc<Table>, IndexFormulas)>,
    /// IF NOT EXISTS.
    pub if_not_exists: bool,
    /// CONCURRENTLY: it is no part of a transaction.
    pub is_alone: bool,
}

/// An index that is made, by itself or for a UNIQUE constraint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewIndex {
    /// Its name; empty is one made of those of its table and its columns.
    pub name: String,
    /// Its columns in key order.
    pub keys: Vec<NewIndexKey>,
    /// Whether rows must differ in them.
    pub is_unique: bool,
    /// Whether it is that of a constraint.
    pub is_constraint: bool,
    /// NULLS NOT DISTINCT.
    pub nulls_are_equal: bool,
    /// What stands in place of columns without a name, in key order.
    pub expressions: Vec<KeyExpression>,
    /// WHERE.
    pub condition: Option<Formula>,
    /// `USING hnsw`.
    pub hnsw: Option<phantom_query::catalog::Hnsw>,
    /// The columns of INCLUDE.
    pub included: Vec<String>,
}

impl NewIndex {
    /// Whether it is over columns alone, and has an entry of each row.
    pub(crate) fn is_plain(&self) -> bool {
        self.expressions.is_empty() && self.condition.is_none()
    }

    /// What its keys are called, each otherwise (PostgreSQL's `ChooseIndexColumnNames`).
    fn key_names(&self) -> Vec<String> {
        let mut names: Vec<String> = Vec::with_capacity(self.keys.len());
        let mut expressions = self.expressions.iter();
        for column in self.keys.iter().map(|key| &key.column).chain(&self.included) {
            let expression = if column.is_empty() { expressions.next() } else { None };
            let name = expression.map_or(column, |expression| &expression.name);
            let numbered = (1..).map(|n| format!("{name}{n}"));
            let mut free =
                [name.clone()].into_iter().chain(numbered).filter(|it| !names.contains(it));
            let free = free.next().expect("some number is free");
            names.push(free);
        }
        names
    }

    /// Gives its expressions names that no other key has.
    pub(crate) fn name_expressions(&mut self) {
        let names = self.key_names().into_iter().zip(&self.keys);
        let names = names.filter(|(_, key)| key.column.is_empty()).map(|(name, _)| name);
        for (expression, name) in self.expressions.iter_mut().zip(names) {
            expression.name = name;
        }
    }

    /// Its name, if it was said, in the schema of its table.
    fn said_name(&self, table: &TableName) -> Option<TableName> {
        (!self.name.is_empty()).then(|| (table.0.clone(), self.name.clone()))
    }
}

/// A column of an index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewIndexKey {
    /// Its name; empty is an expression.
    pub column: String,
    /// DESC.
    pub descending: bool,
    /// NULLS FIRST.
    pub nulls_first: bool,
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
    /// Sequences that are made with it.
    pub sequences: Vec<OwnSequence>,
    /// The indexes of its UNIQUE constraints.
    pub indexes: Vec<NewIndex>,
    /// Its CHECK constraints, without their numbers.
    pub checks: Vec<Check>,
    /// Whether it is made of a query, and what puts the rows of that into it.
    pub of_query: Option<Vec<Step>>,
    /// Its foreign keys.
    pub foreign_keys: Vec<NewForeignKey>,
    /// IF NOT EXISTS.
    pub if_not_exists: bool,
    /// ON COMMIT, of a temporary one: its session sees to it.
    pub on_commit: OnCommit,
    /// The key prefixes among its options.
    pub prefixes: KeyPrefixes,
    /// Its option `phantom.search_mapping`.
    pub search_mapping: Option<String>,
    /// The tables that LIKE copies from.
    pub like: Vec<TableName>,
    /// The comments that LIKE copies. In place of an OID, each has 0 for a column, or the 1-based position of its
    /// index or CHECK constraint.
    pub comments: Vec<Comment>,
    /// Where its name stands in the text, for errors; 0 is not told.
    pub position: u32,
}

impl CreateTable {
    /// The table as it will be, as far as expressions over its columns ask.
    pub(crate) fn described(&self) -> Table {
        let (schema, name) = self.name.clone();
        Table { schema, name, columns: self.columns.clone(), ..Table::default() }
    }
}

/// What becomes of a temporary table when a transaction commits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnCommit {
    /// Nothing.
    #[default]
    Preserve,
    /// It is empty.
    DeleteRows,
    /// It goes with the transaction that has made it.
    Drop,
}

/// A sequence that goes with a column; it has its name from the two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnSequence {
    /// The column's number.
    pub column: u16,
    /// How the column came to it.
    pub identity: Identity,
    /// What it is like; its owner has no number yet.
    pub sequence: Sequence,
}

/// CREATE SEQUENCE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateSequence {
    /// Its schema and its name.
    pub name: TableName,
    /// What it is like.
    pub sequence: Sequence,
    /// IF NOT EXISTS.
    pub if_not_exists: bool,
}

/// ALTER SEQUENCE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlterSequence {
    /// Which one.
    pub names: Vec<TableName>,
    /// The one that it was bound to, if there was one.
    pub bound: Option<Arc<Table>>,
    /// What it is like then.
    pub sequence: Sequence,
    /// RESTART: whether it begins anew.
    pub restarts: bool,
    /// IF EXISTS.
    pub if_exists: bool,
}

/// TRUNCATE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Truncate {
    /// The tables.
    pub names: Vec<TableName>,
    /// RESTART IDENTITY: whether the sequences of their columns begin anew.
    pub restarts: bool,
    /// CASCADE.
    pub cascades: bool,
}

/// ALTER TABLE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlterTable {
    /// What the statement calls it: ALTER TABLE is for views and sequences too.
    pub said: Kind,
    /// The table, and behind it the name that it gets, if it gets one.
    pub names: Vec<TableName>,
    /// The table that it was bound to, if there was one.
    pub bound: Option<Arc<Table>>,
    /// What is done, one after the other.
    pub actions: Vec<Action>,
    /// What is run then.
    pub steps: Vec<Step>,
    /// IF EXISTS.
    pub if_exists: bool,
}

impl AlterTable {
    /// One that does one thing, which no rows are read for.
    pub fn only(names: Vec<TableName>, bound: Option<Arc<Table>>, action: Action) -> Self {
        let (actions, steps) = (vec![action], Vec::new());
        Self { said: Kind::Table, names, bound, actions, steps, if_exists: false }
    }

    fn tag(&self) -> &'static str {
        match self.said {
            _ if matches!(&*self.actions, [Action::Comment(_)]) => "COMMENT",
            Kind::View => "ALTER VIEW",
            Kind::Sequence => "ALTER SEQUENCE",
            Kind::Table | Kind::Index => "ALTER TABLE",
        }
    }
}

/// What ALTER TABLE does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// RENAME TO.
    Rename(String),
    /// SET SCHEMA.
    SetSchema(String),
    /// OWNER TO.
    SetOwner(String),
    /// SET or RESET of a key prefix: the option's name, and its new value.
    SetPrefix(&'static str, Option<String>),
    /// SET or RESET of `phantom.search_mapping`.
    SetSearchMapping(Option<String>),
    /// RENAME COLUMN: its name, and the new one.
    RenameColumn(String, String),
    /// ADD COLUMN.
    AddColumn {
        /// The column.
        column: Column,
        /// What older rows have in it, in binary; `None` is NULL.
        missing: Option<Vec<u8>>,
        /// IF NOT EXISTS.
        if_not_exists: bool,
    },
    /// DROP COLUMN.
    DropColumn {
        /// Its name.
        name: String,
        /// IF EXISTS.
        if_exists: bool,
        /// CASCADE.
        cascades: bool,
    },
    /// SET DEFAULT, or DROP DEFAULT, of a column.
    SetDefault(String, Option<String>),
    /// DROP NOT NULL of a column.
    DropNotNull(String),
    /// SET NOT NULL of a column.
    SetNotNull(String),
    /// SET DATA TYPE of a column.
    SetType(NewType),
    /// Rows are to be written anew: this is the name that a table has for as long as it holds the old ones.
    MoveRows(String),
    /// ADD of a UNIQUE constraint.
    AddIndex(NewIndex),
    /// SET DEFAULT `nextval(..)` of a sequence that goes with the column.
    SetSequence(String, u32),
    /// ADD GENERATED .. AS IDENTITY.
    AddIdentity {
        /// The column.
        column: String,
        /// How it comes to its values.
        identity: Identity,
        /// The name of the sequence that is made with it.
        name: String,
        /// What that is like.
        sequence: Sequence,
        /// Whether the column is defined with it, so that existing rows get values.
        fills_rows: bool,
    },
    /// SET GENERATED of an identity column; `None` only checks that it is one.
    SetIdentity(String, Option<Identity>),
    /// DROP IDENTITY.
    DropIdentity {
        /// The column.
        column: String,
        /// IF EXISTS.
        if_exists: bool,
    },
    /// The OIDs of the views that rely on the primary key, which a later action drops.
    KeyIsUsedBy(Vec<u32>),
    /// ADD PRIMARY KEY: rows get other keys.
    AddKey {
        /// The name of the constraint.
        name: String,
        /// Its columns.
        columns: Vec<String>,
    },
    /// COMMENT ON the table or a part of it; without a text there is none.
    Comment(Comment),
    /// ADD CONSTRAINT .. CHECK; it has no number yet.
    AddCheck(Check),
    /// DROP CONSTRAINT.
    DropConstraint {
        /// Its name.
        name: String,
        /// IF EXISTS.
        if_exists: bool,
        /// CASCADE.
        cascades: bool,
    },
    /// ADD of a FOREIGN KEY.
    AddForeignKey(NewForeignKey),
    /// ALTER CONSTRAINT: its name, and when it is checked.
    AlterConstraint(String, Deferral),
    /// VALIDATE CONSTRAINT.
    ValidateConstraint(String),
    /// RENAME CONSTRAINT: its name, and the new one.
    RenameConstraint(String, String),
}

/// What a column's type becomes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewType {
    /// The column's name.
    pub column: String,
    /// The type.
    pub ty: TypeId,
    /// Its modifier.
    pub typmod: i32,
    /// How its texts are sorted.
    pub collation: Collation,
    /// USING: what its values are made of; without it, of those that it has.
    pub using: Option<String>,
    /// Whether rows stay as they are.
    pub keeps_rows: bool,
}

/// A statement that belongs to a schema change: it is run in the same transaction, which sees what the
/// change has made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// Its text.
    pub text: String,
    /// Why the change is refused if a row is returned, or if it fails with the same code.
    pub refusal: Option<Error>,
    /// Foreign keys that are not checked of the rows that it writes, by their OIDs: those only move.
    pub untouched: Vec<u32>,
}

impl Step {
    /// A statement that is run as any other.
    pub fn of(text: String) -> Self {
        Self { text, refusal: None, untouched: Vec::new() }
    }
}

/// What has a name among the tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A table.
    Table,
    /// A sequence.
    Sequence,
    /// An index.
    Index,
    /// A view.
    View,
}

impl Kind {
    /// A word of SQL.
    pub fn name(self) -> &'static str {
        match self {
            Self::Table => "table",
            Self::Sequence => "sequence",
            Self::Index => "index",
            Self::View => "view",
        }
    }
}

/// DROP TABLE, SEQUENCE, INDEX or VIEW.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Drop {
    /// What they must be.
    pub kind: Kind,
    /// Which.
    pub names: Vec<TableName>,
    /// IF EXISTS.
    pub if_exists: bool,
    /// CONCURRENTLY: it is no part of a transaction.
    pub is_alone: bool,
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
            Self::Drop(Drop { kind: Kind::Table, .. }) => "DROP TABLE",
            Self::Drop(Drop { kind: Kind::Sequence, .. }) => "DROP SEQUENCE",
            Self::Drop(Drop { kind: Kind::Index, .. }) => "DROP INDEX",
            Self::Drop(Drop { kind: Kind::View, .. }) => "DROP VIEW",
            Self::CreateView(_) => "CREATE VIEW",
            Self::Namespace(change) => change.tag(),
            Self::Role(change) => change.tag(),
            Self::Grant(change) if change.revokes => "REVOKE",
            Self::Grant(_) => "GRANT",
            Self::Enumeration(change) => change.tag(),
            Self::Database(change) => change.tag(),
            Self::Distribution(change) => change.function.tag(),
        }
    }

    /// What the index that it makes is over, given its OID, if that is no column.
    pub fn index_formulas(&self, index: u32) -> Option<IndexFormulas> {
        match self {
            Self::CreateIndex(CreateIndex { over: Some((_, formulas)), .. }) => {
                Some(IndexFormulas { index, ..formulas.clone() })
            }
            _ => None,
        }
    }

    /// What is run behind it, one after the other.
    pub fn steps(&self) -> &[Step] {
        match self {
            Self::AlterTable(alter) => &alter.steps,
            Self::Distribution(change) => change.steps(),
            Self::CreateTable(create) => create.of_query.as_deref().unwrap_or_default(),
            _ => &[],
        }
    }

    /// Whether its steps read the newest committed rows at every isolation level. A rewrite or a validation
    /// that read an older snapshot would miss commits. Only CREATE TABLE AS runs the user's own query.
    pub fn reads_newest_rows(&self) -> bool {
        !matches!(self, Self::CreateTable(_))
    }

    /// Whether the tables that it was bound to are still the same.
    pub fn is_current(&self, catalog: &CatalogSnapshot) -> bool {
        if let Self::CreateTable(CreateTable {
            name: (schema, name), if_not_exists: true, ..
        }) = self
        {
            // Rows do not go into one that was there before.
            return self.steps().is_empty() || catalog.table(schema, name).is_none();
        }
        if let Self::CreateIndex(CreateIndex { table, over: Some((bound, _)), .. }) = self {
            return catalog.table(&table.0, &table.1) == Some(bound);
        }
        if let Self::CreateView(create) = self {
            return catalog.table(&create.name.0, &create.name.1) == create.bound.as_ref();
        }
        if let Self::Grant(change) = self {
            return change.is_current(catalog);
        }
        let (Self::AlterTable(AlterTable { names, bound, .. })
        | Self::AlterSequence(AlterSequence { names, bound, .. })) = self
        else {
            return true;
        };
        let now = names.first().and_then(|(schema, name)| catalog.table(schema, name));
        now == bound.as_ref()
    }

    /// The schema of temporary tables that it is to make something in, and that is not there yet.
    pub fn new_schema(&self, catalog: &CatalogSnapshot) -> Option<&str> {
        let (schema, _) = match self {
            Self::CreateTable(create) => &create.name,
            Self::CreateSequence(create) => &create.name,
            Self::CreateView(create) => &create.name,
            _ => return None,
        };
        Some(schema.as_str()).filter(|it| is_temporary(it) && !catalog.has_schema(it))
    }

    /// What it names: the control plane gets the descriptors, in this order.
    pub fn names(&self) -> Vec<TableName> {
        match self {
            Self::CreateTable(create) => {
                let indexes = create.indexes.iter().filter_map(|it| it.said_name(&create.name));
                [create.name.clone()].into_iter().chain(indexes).collect()
            }
            Self::CreateSequence(create) => vec![create.name.clone()],
            Self::AlterSequence(alter) => alter.names.clone(),
            Self::CreateIndex(create) => {
                let name = create.index.said_name(&create.table);
                [create.table.clone()].into_iter().chain(name).collect()
            }
            Self::RenameIndex { names, .. } => names.to_vec(),
            Self::AlterTable(alter) => alter.names.clone(),
            Self::Truncate(truncate) => truncate.names.clone(),
            Self::Drop(drop) => drop.names.clone(),
            Self::CreateView(create) => vec![create.name.clone()],
            Self::Namespace(change) => change.names(),
            // They go by other names.
            Self::Role(_) | Self::Database(_) => Vec::new(),
            Self::Grant(change) if change.to == Granted::Databases => Vec::new(),
            Self::Grant(change) => change.names.clone(),
            Self::Enumeration(change) => change.names(),
            Self::Distribution(change) => change.names(),
        }
    }

    /// The schemas of which all that is in them moves or goes.
    pub fn moved_schemas(&self) -> &[String] {
        match self {
            Self::Namespace(change) => change.moved(),
            _ => &[],
        }
    }

    /// The tables that change with it beside those that it names.
    pub fn contents<'c>(&'c self, catalog: &'c CatalogSnapshot) -> Vec<&'c Table> {
        let mut contents = self.resting_on_types(catalog);
        if let Self::Namespace(change) = self {
            contents.extend(change.contents(catalog));
        }
        contents.extend(self.resting_on_relations(catalog));
        contents
    }

    /// The tables with a default that names a relation which may be dropped, and those relations.
    fn resting_on_relations<'c>(&self, catalog: &'c CatalogSnapshot) -> Vec<&'c Table> {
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
            let owner = relation.sequence.and_then(|it| catalog.table_by_oid(it.owner?.0));
            is_named(relation)
                || schemas.contains(&relation.schema)
                || owner.is_some_and(|it| is_named(it))
        };
        let mut found = Vec::new();
        for table in catalog.tables() {
            let drawn = table.columns.iter().filter_map(Column::sequence);
            // A table takes its own sequences along.
            let drawn = drawn.filter(|_| !is_named(table) && !schemas.contains(&table.schema));
            let oids = table.columns.iter().flat_map(Column::default_relations).chain(drawn);
            for relation in
                oids.filter_map(|oid| catalog.table_by_oid(oid)).map(|it| &**it).filter(may_go)
            {
                found.extend([&**table, relation]);
            }
        }
        found
    }

    /// Whether a table may get what has to hold of the rows that it has.
    pub fn adds_rules(&self) -> bool {
        match self {
            Self::CreateIndex(_) => true,
            Self::AlterTable(alter) => {
                let adds = |it: &Action| {
                    let is_rule = matches!(it, Action::AddIndex(_) | Action::AddForeignKey(_));
                    is_rule || matches!(it, Action::ValidateConstraint(_))
                };
                alter.actions.iter().any(adds)
            }
            _ => false,
        }
    }

    /// Whether it is about what is no single database's.
    pub fn is_of_cluster(&self) -> bool {
        matches!(self, Self::Role(_)) || self.databases_there(&CatalogSnapshot::default()).is_some()
    }

    /// The databases that have the names in question, if it is about databases.
    pub fn databases_there<'c>(
        &self,
        catalog: &'c CatalogSnapshot,
    ) -> Option<Vec<Option<&'c Database>>> {
        match self {
            Self::Database(change) => Some(change.there(catalog)),
            Self::Grant(change) if change.to == Granted::Databases => {
                let named = |(_, name): &TableName| catalog.database_named(name).map(|it| &**it);
                Some(change.names.iter().map(named).collect())
            }
            _ => None,
        }
    }

    /// Whether it is refused where other statements are in its transaction.
    pub fn is_alone(&self) -> bool {
        match self {
            Self::CreateIndex(create) => create.is_alone,
            Self::Drop(drop) => drop.is_alone,
            Self::Database(change) => change.is_alone(),
            _ => false,
        }
    }
}

/// A name made of a table's, a column's if it is not empty, and a label. The longer of the two is cut so
/// that the whole is a name (PostgreSQL's `makeObjectName`).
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
