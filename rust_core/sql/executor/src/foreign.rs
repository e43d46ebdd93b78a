//! Foreign keys: where to look up a row's parent, and the errors for violations.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_catalog::equality::refers_directly;
use phantom_catalog::{Deferral, ForeignKey, Index, Table};
use phantom_functions::encode_key_column;
use phantom_ir::bound::{Command, Expr, Query};
use phantom_text::collator::Collator;
use phantom_types::{Datum, EvalContext, SessionFormat, TypeId};

use crate::errors::shown_values;
use crate::referring::referenced_key;

/// Locates the parents of a foreign key's rows, by primary key or in a unique index.
#[derive(Clone, Debug)]
pub(crate) struct ParentKey {
    /// The parent, or the relation of its index.
    pub relation: Arc<Table>,
    /// The position of the index among the parent's that have entries; `None` is the primary key.
    pub index: Option<usize>,
    /// The columns of the child that are looked up, in the order of that key.
    columns: Vec<u16>,
    /// The types of that key.
    types: Vec<TypeId>,
    /// Its collators. A primary key has none.
    collators: Vec<Option<&'static Collator>>,
}

impl ParentKey {
    /// Finds the parent's key for a foreign key; `None` if the referenced columns are not unique.
    pub fn of(key: &ForeignKey, parent: &Arc<Table>) -> Option<Self> {
        let wanted: Set<u16> = key.parent_columns.iter().copied().collect();
        let in_order = |columns: &[u16]| {
            let child_column = |column: &u16| {
                let at = key.parent_columns.iter().position(|referenced| referenced == column)?;
                key.columns.get(at).copied()
            };
            let is_referenced_key = columns.iter().copied().collect::<Set<u16>>() == wanted;
            let types =
                columns.iter().filter_map(|attnum| Some(parent.column(*attnum)?.ty)).collect();
            let child_columns = columns
                .iter()
                .map(child_column)
                .collect::<Option<Vec<u16>>>()
                .filter(|_| is_referenced_key)?;
            Some((child_columns, types))
        };
        if let Some((columns, types)) = in_order(&parent.primary_key) {
            return Some(Self {
                relation: Arc::clone(parent),
                index: None,
                columns,
                types,
                collators: Vec::new(),
            });
        }
        let mut unique = parent
            .indexes
            .iter()
            .filter(|index| index.method.has_entries())
            .enumerate()
            .filter(|(_, index)| index.is_referenceable());
        unique.find_map(|(at, index)| {
            let (columns, types) = in_order(&index.columns().collect::<Vec<u16>>())?;
            Some(Self {
                relation: index.relation(parent).into(),
                index: Some(at),
                columns,
                types,
                collators: index.collators(parent).collect(),
            })
        })
    }

    /// Whether the values of `child` need no conversion to be looked up.
    pub fn is_direct(&self, child: &Table) -> bool {
        let mut pairs = self.columns.iter().zip(&self.types);
        pairs.all(|(column, ty)| {
            child.column(*column).is_some_and(|definition| refers_directly(definition.ty, *ty))
        })
    }

    /// The key of a row's parent; `None` if a referencing column is NULL.
    ///
    /// # Errors
    /// Errors from casts.
    pub fn converted_key(&self, row: &[Datum], eval: &EvalContext) -> Result<Option<Vec<u8>>> {
        referenced_key(
            row,
            self.columns.iter().copied().zip(self.types.iter().copied()),
            &self.collators,
            eval,
        )
    }

    /// Like `converted_key`, for a foreign key that `is_direct`.
    pub fn key(&self, row: &[Datum]) -> Option<Vec<u8>> {
        let value = |column: &u16| row.get(usize::from(*column) - 1);
        let values: Vec<&Datum> = self.columns.iter().filter_map(value).collect();
        if values.iter().any(|value| value.is_null()) {
            return None;
        }
        let mut key = Vec::new();
        for (at, value) in values.into_iter().enumerate() {
            encode_key_column(value, self.collators.get(at).copied().flatten(), &mut key);
        }
        Some(key)
    }
}

/// The error for a row that violates MATCH FULL.
pub(crate) fn mixed_nulls(child: &Table, key: &ForeignKey) -> Error {
    violated(child, key)
        .with_detail("MATCH FULL does not allow mixing of null and nonnull key values.")
}

fn violated(child: &Table, key: &ForeignKey) -> Error {
    let message = format!(
        "insert or update on table \"{}\" violates foreign key constraint \"{}\"",
        child.name, key.name
    );
    Error::new(sqlstate::FOREIGN_KEY_VIOLATION, message)
        .with_table(&child.schema, &child.name)
        .with_constraint(&key.name)
}

/// Whether the foreign key or index with this OID is checked at commit. `switched` lists those whose timing the
/// transaction has changed.
pub(crate) fn is_deferred(oid: u32, deferral: Deferral, switched: &[u32]) -> bool {
    (deferral == Deferral::Initial) != switched.contains(&oid)
}

/// The error for a row whose parent does not exist.
pub(crate) fn missing_parent(
    child: &Table,
    key: &ForeignKey,
    parent: &Table,
    row: &[Datum],
    format: &SessionFormat,
) -> Error {
    let values = shown_values(child, &key.columns, row, format);
    violated(child, key)
        .with_detail(format!("Key {values} is not present in table \"{}\".", parent.name))
}

/// The error for deleting or changing a parent that rows still reference.
pub(crate) fn still_referenced(
    parent: &Table,
    row: &[Datum],
    key: &ForeignKey,
    child: &Table,
    format: &SessionFormat,
) -> Error {
    let message = format!(
        "update or delete on table \"{}\" violates foreign key constraint \"{}\" on table \"{}\"",
        parent.name, key.name, child.name
    );
    let values = shown_values(parent, &key.parent_columns, row, format);
    Error::new(sqlstate::FOREIGN_KEY_VIOLATION, message)
        .with_detail(format!("Key {values} is still referenced from table \"{}\".", child.name))
        .with_table(&child.schema, &child.name)
        .with_constraint(&key.name)
}

/// The error for detaching a partition that holds the parent of a row.
pub(crate) fn referenced_partition(
    partition: &Table,
    child: &Table,
    key: &ForeignKey,
    row: &[Datum],
    format: &SessionFormat,
) -> Error {
    let message = format!(
        "removing partition \"{}\" violates foreign key constraint \"{}\"",
        partition.name, key.name
    );
    let values = shown_values(child, &key.columns, row, format);
    Error::new(sqlstate::FOREIGN_KEY_VIOLATION, message)
        .with_detail(format!("Key {values} is still referenced from table \"{}\".", child.name))
        .with_table(&child.schema, &child.name)
        .with_constraint(&key.name)
}

/// The checks that follow a statement's writes: those of foreign keys, and of deferrable unique keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ForeignKeyChecks {
    /// Whether the written rows may lack a parent.
    pub parents: bool,
    /// Whether other rows may lose their parent.
    pub children: bool,
    /// Whether the written rows may repeat a deferrable key, or violate an EXCLUDE constraint.
    pub duplicates: bool,
}

impl ForeignKeyChecks {
    /// The checks for one command on a table.
    pub fn of(table: &Table, command: &Command) -> Self {
        let has_keys = !table.foreign_keys.is_empty();
        let is_referenced = !table.referenced_by.is_empty();
        match command {
            Command::Select | Command::Enforce(_) | Command::Settle(_) | Command::Analyze(_) => {
                Self::default()
            }
            Command::Delete => Self { children: is_referenced, ..Self::default() },
            Command::Insert(insert) => {
                let update = insert.update.as_ref().map(|update| &update.assignments);
                let children = update.is_some_and(|of| Self::of_update(table, of).children);
                let duplicates = table.checked_keys().next().is_some();
                Self { parents: has_keys, children, duplicates }
            }
            Command::Update { assignments } => Self::of_update(table, assignments),
        }
    }

    /// The checks for all writes of a statement.
    pub fn of_statement(query: &Query, tables: &[Arc<Table>]) -> Self {
        let checks_of =
            |write: &Query| Some(Self::of(tables.get(usize::from(write.target))?, &write.command));
        query.writes().filter_map(checks_of).fold(Self::default(), |all, one| Self {
            parents: all.parents || one.parents,
            children: all.children || one.children,
            duplicates: all.duplicates || one.duplicates,
        })
    }

    fn of_update(table: &Table, assignments: &[(u16, Expr)]) -> Self {
        let is_assigned = |column: &u16| assignments.iter().any(|(attnum, _)| attnum == column);
        let mut unique = table.indexes.iter().filter(|index| index.is_referenceable());
        let changes_key = table.primary_key.iter().any(is_assigned)
            || unique.any(|index| index.columns().any(|column| is_assigned(&column)));
        Self {
            parents: table.foreign_keys.iter().any(|key| key.columns.iter().any(is_assigned)),
            children: changes_key && !table.referenced_by.is_empty(),
            duplicates: table
                .checked_keys()
                .flat_map(Index::reads)
                .any(|attnum| is_assigned(&attnum)),
        }
    }

    /// Whether any check is needed.
    pub fn any(self) -> bool {
        self.parents || self.children || self.duplicates
    }
}

/// A table's foreign key at a position.
pub(crate) fn foreign_key_of(table: &Table, at: usize) -> Result<&ForeignKey> {
    table.foreign_keys.get(at).ok_or_else(|| Error::internal("foreign key is missing"))
}
