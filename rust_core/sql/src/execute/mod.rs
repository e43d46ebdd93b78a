//! The executor of bound queries, with the storage traits that it reads and the writes that it
//! returns.
//!
//! The executor never writes. A fragment reads one snapshot, and returns the rows to write with the
//! version that it read of each. The group's leader validates those versions under its latches,
//! then commits or has the statement retried.

mod build;
mod check;
pub(crate) mod entries;
mod estimate;
pub(crate) mod explain;
pub(crate) mod foreign;
mod fragment;
pub(crate) mod implied;
mod key_table;
mod memory;
mod merge_sort;
mod op;
mod plan;
mod program;
pub mod scalar;
mod spill;
#[cfg(test)]
mod tests;

pub(crate) use check::{check_row, generate};
pub use explain::{FragmentReport, NodeMeasurements, NodeReport, Placement, PlanReport};
pub use fragment::{Finished, Fragment, FragmentInput, Step};
pub use op::{Exchange, Gathered, Neighbours, VectorSearch};
pub(crate) use program::is_equality;
pub use program::same_keys;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Timestamp, sqlstate};
use phantom_types::codec::row::RowLayout;
use phantom_types::{Datum, SessionFormat, TypeId, codec};

use crate::bound::{LockStrength, WhenTaken};
use crate::catalog::{Column, Table};

/// One snapshot of the rows of a group's tables. Keys are encoded key columns, without the table.
pub trait Storage: Send + Sync {
    /// The row of a key, waiting for a disk if need be.
    fn get(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>>;

    /// What there is now, where this is a snapshot of the past. Whether a key or a value is free, and who refers
    /// to a row, holds of that.
    fn newest(&self) -> Option<&dyn Storage> {
        None
    }

    /// The row of a key if it can be had without waiting for a disk.
    fn get_cached(&self, table: &Table, key: &[u8]) -> Result<Fetch>;

    /// Whether others had locked a row, when the statement began, so that it would have to wait.
    fn is_taken(&self, _table: &Table, _key: &[u8], _strength: LockStrength) -> bool {
        false
    }

    /// Whether the snapshot shows a table as its descriptor tells it: entries of an index that came later
    /// are not in it.
    fn is_as_new_as(&self, _table: &Table) -> Result<bool> {
        Ok(true)
    }

    /// The keys under which the transaction has written in a table before; `None` if not all of them are known.
    fn written(&self, _table: &Table) -> Option<Vec<Vec<u8>>> {
        Some(Vec::new())
    }

    /// The row of a key as it was before the transaction has written there. Only for keys that are `written`.
    fn before(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>> {
        self.get(table, key)
    }

    /// Whether the transaction itself has written a version.
    fn is_own(&self, _version: Timestamp) -> bool {
        false
    }

    /// About how many bytes the rows of a span take where they lie, old versions included.
    fn size_bytes(&self, _table: &Table, _span: KeySpan<'_>) -> Result<u64> {
        Ok(0)
    }

    /// Keys that part a span into fewer than so many pieces of about equal size, in order; none where that
    /// cannot be said.
    fn keys_between(
        &self,
        _table: &Table,
        _span: KeySpan<'_>,
        _pieces: usize,
    ) -> Result<Vec<Vec<u8>>> {
        Ok(Vec::new())
    }

    /// All rows from `start`, included, to `end`, not included; `None` is unbounded. In key order.
    fn scan(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>>;

    /// The same rows in any order, which may be cheaper.
    fn scan_unordered(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        self.scan(table, start, end)
    }

    /// Searches an `hnsw` index. `None` if the index cannot serve this snapshot, as while it is being built.
    fn nearest(&self, _table: &Table, _search: VectorSearch<'_>) -> Option<Neighbours> {
        None
    }

    /// The connection to the other parts of a distributed plan, if the query is a part of one.
    fn exchange(&self) -> Option<&dyn Exchange> {
        None
    }

    /// The same rows, the last one first.
    fn scan_back(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>>;
}

/// Rows from one key, included, to another, not included; `None` is unbounded.
pub type KeySpan<'a> = (Option<&'a [u8]>, Option<&'a [u8]>);

/// A row as it is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRow {
    /// Its bytes, of the row codec.
    pub bytes: Vec<u8>,
    /// When it was written.
    pub version: Timestamp,
}

/// The answer of a look-up that must not wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fetch {
    /// The row, or that there is none.
    Found(Option<StoredRow>),
    /// It takes a disk read: ask again where waiting is allowed.
    WouldWait,
}

/// A scan.
pub trait RowSource: Send {
    /// The next row.
    fn next(&mut self) -> Result<Option<ScannedRow<'_>>>;

    /// Passes rows to `take` until it returns false. Returns whether the rows ended first.
    ///
    /// This is faster than `next`, whose result each layer of sources copies.
    fn visit(&mut self, take: &mut dyn FnMut(&ScannedRow<'_>) -> bool) -> Result<bool> {
        while let Some(row) = self.next()? {
            if !take(&row) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// A row that a scan came to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScannedRow<'a> {
    /// Its encoded key columns.
    pub key: &'a [u8],
    /// Its bytes, of the row codec.
    pub bytes: &'a [u8],
    /// When it was written.
    pub version: Timestamp,
}

/// A row that a statement wants to write.
#[derive(Clone, Debug)]
pub struct RowWrite {
    /// The table, or the relation of an index.
    pub table: Arc<Table>,
    /// The encoded key columns.
    pub key: Vec<u8>,
    /// The new row; `None` removes it.
    pub row: Option<Vec<u8>>,
    /// What the statement saw under the key.
    pub seen: Seen,
}

impl RowWrite {
    /// What a write takes beside its key and its row, about, wherever it is.
    pub const OWN_BYTES: usize = 64;

    /// Bytes that it takes.
    pub fn size_bytes(&self) -> usize {
        Self::OWN_BYTES + self.key.len() + self.row.as_ref().map_or(0, Vec::len)
    }
}

/// A row that a statement wants to lock.
#[derive(Clone, Debug)]
pub struct LockedRow {
    /// The table.
    pub table: Arc<Table>,
    /// The encoded key columns.
    pub key: Arc<[u8]>,
    /// The version that the statement saw; `None` if any will do, as long as the row is there.
    pub version: Option<Timestamp>,
    /// How much is left to others.
    pub strength: LockStrength,
    /// What happens if others have it.
    pub taken: WhenTaken,
}

/// What a statement saw under a key that it writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seen {
    /// No row.
    Nothing,
    /// A row of this version.
    Version(Timestamp),
    /// It did not look: who has a certain row, which it writes too, has what stands there.
    Covered,
}

/// How many rows a step may examine before it lets others run: counted, not timed, so that a
/// simulation replays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepBudget {
    /// Rows.
    pub rows: u32,
}

impl StepBudget {
    /// What a SQL worker gives a fragment before the next one in line.
    pub const WORKER: Self = Self { rows: 8_192 };
}

/// Refuses NULL in a column that does not take it, as PostgreSQL does.
///
/// # Errors
/// `23502` with the row in DETAIL.
fn check_not_null(table: &Table, row: &[Datum], format: &SessionFormat) -> Result<()> {
    for (column, value) in table.columns.iter().zip(row) {
        if column.not_null && value.is_null() {
            let message = format!(
                "null value in column \"{}\" of relation \"{}\" violates not-null constraint",
                column.name, table.name
            );
            return Err(Error::new(sqlstate::NOT_NULL_VIOLATION, message)
                .with_detail(format!("Failing row contains ({}).", shown_row(table, row, format)))
                .with_table(&table.schema, &table.name)
                .with_column(&column.name));
        }
    }
    Ok(())
}

/// The error for a row that a transaction would change and that is another one than its snapshot shows.
pub fn concurrent_update() -> Error {
    let message = "could not serialize access due to concurrent update";
    Error::new(sqlstate::SERIALIZATION_FAILURE, message).with_hint("Nothing was done; try again.")
}

/// The error for a key that is taken.
pub fn duplicate_key(table: &Table, row: &[Datum], format: &SessionFormat) -> Error {
    let key = shown_values(table, &table.primary_key, row, format);
    duplicate_value(table, &table.primary_key_name, &key)
}

/// The error for values that another row has.
fn duplicate_value(table: &Table, constraint: &str, key: &str) -> Error {
    let message = format!("duplicate key value violates unique constraint \"{constraint}\"");
    Error::new(sqlstate::UNIQUE_VIOLATION, message)
        .with_detail(format!("Key {key} already exists."))
        .with_table(&table.schema, &table.name)
        .with_constraint(constraint)
        .with_routine("_bt_check_unique")
}

/// Columns and their values, as a session sees them: `(a, b)=(1, 2)`.
fn shown_values(table: &Table, columns: &[u16], row: &[Datum], format: &SessionFormat) -> String {
    let names: Vec<&str> = columns
        .iter()
        .filter_map(|attnum| table.column(*attnum).map(|column| column.name.as_str()))
        .collect();
    let values = columns.iter().filter_map(|attnum| row.get(usize::from(*attnum) - 1));
    let values: Vec<String> = values.map(|value| shown_value(value, format)).collect();
    format!("({})=({})", names.join(", "), values.join(", "))
}

/// The error for a row that one statement would insert or change, and change again.
pub(crate) fn changed_twice() -> Error {
    let message = "ON CONFLICT DO UPDATE command cannot affect row a second time";
    Error::new(sqlstate::CARDINALITY_VIOLATION, message).with_hint(
        "Ensure that no rows proposed for insertion within the same command have duplicate constrained values.",
    )
}

/// Refuses a DO UPDATE that moves a row to another key.
///
/// # Errors
/// `0A000`.
pub(crate) fn check_same_key(table: &Table, new: &[Datum], key: &[u8]) -> Result<()> {
    if table.primary_key.is_empty() || key_of(table, new)? == key {
        return Ok(());
    }
    Err(Error::unsupported("ON CONFLICT DO UPDATE of a primary key")
        .with_hint("Delete the row and insert it under the new key."))
}

/// The key that the row under `key` has with new values.
///
/// # Errors
/// `54000` for a key over 8 KiB.
fn updated_key(table: &Table, key: &[u8], new: &[Datum]) -> Result<Vec<u8>> {
    if table.primary_key.is_empty() {
        Ok(table.updated_hidden_key(key, new))
    } else {
        key_of(table, new)
    }
}

/// Where a table's columns lie in its rows.
pub fn layout_of(table: &Table) -> RowLayout {
    let types: Vec<TypeId> = table.columns.iter().map(|column| column.ty).collect();
    RowLayout::new(&types).with_defaults(table.columns.iter().map(Column::missing_value).collect())
}

/// The encoded key of a row of a table with a primary key.
///
/// # Errors
/// `54000` for a key over 8 KiB.
pub fn key_of(table: &Table, row: &[Datum]) -> Result<Vec<u8>> {
    assert!(!table.primary_key.is_empty(), "{} has no key columns", table.name);
    let columns = table.primary_key.iter().map(|attnum| {
        row.get(usize::from(*attnum) - 1).expect("a row has all columns of its table")
    });
    let mut key = Vec::new();
    codec::key::encode(columns, &mut key)?;
    Ok(key)
}

fn shown_row(table: &Table, row: &[Datum], format: &SessionFormat) -> String {
    /// PostgreSQL cuts the values that it shows.
    const SHOWN_BYTES_MAX: usize = 64;
    let show = |value: &Datum| {
        let text = shown_value(value, format);
        if text.len() <= SHOWN_BYTES_MAX {
            return text;
        }
        let mut end = SHOWN_BYTES_MAX;
        while !text.is_char_boundary(end) {
            end -= 1;
        }
        format!("{}...", text.get(..end).unwrap_or_default())
    };
    let there = table.columns.iter().zip(row).filter(|(column, _)| !column.is_dropped);
    there.map(|(_, value)| show(value)).collect::<Vec<_>>().join(", ")
}

fn shown_value(value: &Datum, format: &SessionFormat) -> String {
    if value.is_null() {
        return "null".into();
    }
    let mut text = String::new();
    phantom_types::format::write_text(value, format, &mut text);
    text
}
