//! Point plans: statements by primary key, which need no planner and no operator tree.
//!
//! `classify` decides at bind time. For each set of parameters, `PointPlan` computes the keys
//! before any read, and then the effect on each row found. The supported forms are SELECT, UPDATE
//! and DELETE by a complete primary key or a list of them, INSERT of up to `ROWS_MAX` rows,
//! and SELECT without FROM. An INSERT's keys include its unique index entries and its parent rows.
//! A statement that changes contended index entries of an existing row does not qualify: those keys
//! are unknown until the row is read.

mod classify;
mod prefix;
mod row;
mod run;

pub use classify::classify;
pub use prefix::{KeyPrefixes, only_key};
pub use run::{Effect, PointRun, TouchedKeys};

use phantom_base::sync::Arc;
use phantom_catalog::Table;
use phantom_ir::bound::{Expr, Query};
use phantom_types::codec::row::RowLayout;

use crate::entries::Indexes;
use crate::foreign::ParentKey;

/// The maximum number of keys in a point plan, which keeps its step under a millisecond.
pub const KEYS_MAX: usize = 128;
/// The maximum number of rows that a point plan inserts.
pub const ROWS_MAX: usize = 128;

/// The parent lookup for one foreign key of new rows.
#[derive(Clone, Debug)]
pub(crate) struct Parent {
    /// The position of the foreign key among those of the table.
    pub foreign_key: usize,
    pub table: Arc<Table>,
    pub lookup: ParentKey,
    /// Whether the check is deferred to the commit, in a transaction of several statements.
    pub is_deferred: bool,
}

/// A statement by key.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub struct PointPlan {
    /// The whole statement.
    pub query: Arc<Query>,
    /// Its table; `None` for SELECT without FROM.
    pub table: Option<Arc<Table>>,
    /// Of SELECT, UPDATE and DELETE: for each key its columns' values, in key order, over
    /// parameters only.
    pub(crate) keys: Vec<Vec<Expr>>,
    /// Whether every row under its keys passes the filter, which then is not evaluated.
    pub(crate) is_exact: bool,
    /// Whether it has a list of composite keys, or a list that is locked or sorted. Leaders need the
    /// feature `KEY_LISTS` for these.
    pub is_key_list: bool,
    /// Whether it is a SELECT without a locking clause that calls `phantom.lock_token()`.
    pub watches_locks: bool,
    /// Whether it calls a function that the general executor cannot evaluate.
    pub is_required: bool,
    /// The indexes whose entries it may write.
    pub(crate) indexes: Indexes,
    /// Of INSERT: where the parents of its rows must be, one for each foreign key.
    pub(crate) parents: Vec<Parent>,
    /// The row layout of the table.
    pub(crate) layout: RowLayout,
}
