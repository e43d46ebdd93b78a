//! The row on which a cursor stands, for WHERE CURRENT OF.
//!
//! Its key identifies it. The cursor has locked it, so only its own transaction can give that key to another row.

use std::sync::Weak;

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_catalog::Table;
use phantom_functions::tid_of_row;
use phantom_ir::bound::Command;
use phantom_statement::{Planned, Prepared};
use phantom_types::Datum;

/// The effect that later writes may have had on a row's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeyState {
    Held,
    Freed,
    Unknown,
}

/// A cursor's position.
#[derive(Clone, Debug)]
pub struct CurrentRow {
    /// See `Prepared::cursor_tables`.
    tables: Vec<u32>,
    /// The `tableoid` and the key for each table; empty unless the cursor is on a row.
    keys: Vec<Datum>,
    state: KeyState,
    /// No less than the number of open savepoints that precede its fetch.
    depth: usize,
}

impl CurrentRow {
    /// The position of a query's cursor, from the values that follow its visible columns.
    pub fn new(query: &Prepared, keys: Vec<Datum>) -> Self {
        Self { tables: query.cursor_tables.clone(), keys, state: KeyState::Held, depth: usize::MAX }
    }

    /// Records a new savepoint at a position.
    pub fn note_savepoint(&mut self, at: usize) {
        self.depth = self.depth.min(at);
    }

    /// Records a rollback to the savepoint at a position, which releases the lock of a later fetch.
    pub fn note_rollback(&mut self, at: usize) {
        if self.depth > at {
            self.state = KeyState::Unknown;
        }
    }

    /// Records a statement of the transaction.
    pub fn note_writes(&mut self, planned: &Planned) {
        let is_own = |candidate: &Arc<Table>| {
            self.tables.contains(&candidate.oid) || self.keys.contains(&Datum::Oid(candidate.oid))
        };
        if !planned.tables.iter().any(is_own) {
            return;
        }
        if planned.query.writes().any(|query| query.command == Command::Delete)
            && self.state == KeyState::Held
        {
            self.state = KeyState::Freed;
        }
        for write in planned.query.writes() {
            let table = &planned.tables[usize::from(write.target)];
            let assignments = match &write.command {
                Command::Update { assignments } => assignments.as_slice(),
                Command::Insert(insert) => {
                    insert.update.as_ref().map_or(&[][..], |update| &update.assignments)
                }
                _ => continue,
            };
            let may_reuse = self.state == KeyState::Freed
                && matches!(write.command, Command::Insert(_))
                && (is_own(table) || table.partitioning.is_some());
            let may_move = assignments.iter().any(|(attnum, _)| {
                planned.tables.iter().any(|other| {
                    other
                        .column_like(table, *attnum)
                        .is_some_and(|column| decides_placement(other, column))
                })
            });
            if may_reuse || may_move {
                self.state = KeyState::Unknown;
            }
        }
    }

    /// The value that the row of a table has in the condition that replaces WHERE CURRENT OF.
    pub(crate) fn tid_in(
        &self,
        cursor: &str,
        table: u32,
        name: &str,
        has_relatives: bool,
    ) -> Result<Datum> {
        let invalid = |state: &str| {
            Err(Error::new(sqlstate::INVALID_CURSOR_STATE, format!("cursor \"{cursor}\" {state}")))
        };
        let mut found = (0..self.tables.len()).filter(|at| self.tables[*at] == table);
        let at = match (found.next(), found.next()) {
            (Some(at), None) => at,
            (Some(_), Some(_)) => {
                return invalid(&format!(
                    "has multiple FOR UPDATE/SHARE references to table \"{name}\""
                ));
            }
            _ if self.tables.is_empty() || has_relatives => {
                return Err(Error::unsupported("WHERE CURRENT OF this cursor").with_hint(format!(
                    "Declare the cursor with FOR UPDATE, and with \"{name}\" in its FROM."
                )));
            }
            _ => {
                return invalid(&format!(
                    "does not have a FOR UPDATE/SHARE reference to table \"{name}\""
                ));
            }
        };
        match self.keys.get(2 * at..) {
            _ if self.state == KeyState::Unknown => Err(Error::unsupported(
                "WHERE CURRENT OF a row whose key may have changed since its fetch",
            )),
            Some([partition, Datum::Bytes(key), ..]) => {
                Ok(tid_of_row(key, std::slice::from_ref(partition)))
            }
            _ => invalid("is not positioned on a row"),
        }
    }
}

/// Whether a column decides the key or the partition of a table's rows.
fn decides_placement(table: &Table, column: u16) -> bool {
    let mut partition_columns = table
        .partitioning
        .iter()
        .flat_map(|partitioning| &partitioning.keys)
        .flat_map(|key| key.formula.columns());
    table.primary_key.contains(&column)
        || table.hashing().is_some_and(|hashing| hashing.column == column)
        || partition_columns.any(|attnum| attnum == column)
}

/// The positions of FOR loops over cursors, which have no portals. Each counts while its loop holds the lease.
#[derive(Debug, Default)]
pub struct LoopRows(Map<String, (Weak<()>, CurrentRow)>);

impl LoopRows {
    pub(crate) fn set(&mut self, cursor: &str, lease: &Arc<()>, row: CurrentRow) {
        self.0.retain(|_, (lease, _)| lease.strong_count() > 0);
        self.0.insert(cursor.to_owned(), (Arc::downgrade(lease), row));
    }

    pub(crate) fn get(&self, cursor: &str) -> Option<&CurrentRow> {
        self.0.get(cursor).filter(|(lease, _)| lease.strong_count() > 0).map(|(_, row)| row)
    }

    /// All positions.
    pub fn all(&mut self) -> impl Iterator<Item = &mut CurrentRow> {
        self.0.values_mut().map(|(_, row)| row)
    }
}
