//! A bound LOCK TABLE statement.

use phantom_base::sync::Arc;
use phantom_catalog::Table;
use phantom_types::Right;

use crate::needs::Need;

/// Tables to lock until the end of the transaction.
#[derive(Clone, Debug)]
pub struct LockTables {
    /// The tables, in the order in which they are locked.
    pub tables: Vec<Arc<Table>>,
    /// The relations that need a privilege, which partitions and children do not. The mode decides their `rights`.
    pub checked: Vec<Need>,
    /// The mode of all locks.
    pub mode: TableLockMode,
    /// False for NOWAIT.
    pub waits: bool,
}

impl LockTables {
    /// The privileges that LOCK TABLE needs on each table; any one of them is enough.
    pub fn needs(&self) -> Vec<Need> {
        let changes = Right::Update as u16 | Right::Delete as u16 | Right::Truncate as u16;
        let rights = match self.mode {
            TableLockMode::AccessShare => Right::Select as u16,
            TableLockMode::RowExclusive => changes | Right::Insert as u16,
            _ => changes,
        } | Right::Maintain as u16;
        self.checked.iter().map(|need| Need { rights, ..*need }).collect()
    }
}

/// PostgreSQL's table lock modes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TableLockMode {
    /// ACCESS SHARE
    AccessShare,
    /// ROW SHARE
    RowShare,
    /// ROW EXCLUSIVE
    RowExclusive,
    /// SHARE UPDATE EXCLUSIVE
    ShareUpdateExclusive,
    /// SHARE
    Share,
    /// SHARE ROW EXCLUSIVE
    ShareRowExclusive,
    /// EXCLUSIVE
    Exclusive,
    /// ACCESS EXCLUSIVE
    AccessExclusive,
}
