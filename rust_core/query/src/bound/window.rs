//! Bound window functions (OVER).
//!
//! They are computed after grouping, and before DISTINCT, ORDER BY and LIMIT. Each window is
//! numbered like a relation, and expressions refer to its calls as columns.

use phantom_types::TypeId;

use super::{Expr, SortKey};

/// Rows that are looked at together, and what is computed of them.
#[derive(Clone, Debug, PartialEq)]
pub struct Window {
    /// Its number, from `DERIVED` on.
    pub relation: u16,
    /// PARTITION BY: rows with equal values are beside each other.
    pub partition: Vec<Expr>,
    /// What ORDER BY reads.
    pub order: Vec<Expr>,
    /// ORDER BY; targets count `order`.
    pub sort: Vec<SortKey>,
    /// The rows that count for a row, of those beside it.
    pub frame: Frame,
    /// What is computed.
    pub calls: Vec<WindowCall>,
}

/// A call of a function over a window.
#[derive(Clone, Debug, PartialEq)]
pub struct WindowCall {
    /// The function or aggregate, by its OID in `pg_proc`.
    pub procedure: u32,
    /// Its arguments.
    pub arguments: Vec<Expr>,
    /// FILTER, of an aggregate.
    pub filter: Option<Expr>,
    /// The type of its value.
    pub ty: TypeId,
}

/// Which rows beside a row count for it.
#[derive(Clone, Debug, PartialEq)]
pub struct Frame {
    /// ROWS; else RANGE, where rows that ORDER BY finds equal have equal frames.
    pub by_rows: bool,
    /// Where it begins.
    pub start: FrameEnd,
    /// Where it ends.
    pub end: FrameEnd,
}

/// An end of a frame.
#[derive(Clone, Debug, PartialEq)]
pub enum FrameEnd {
    /// UNBOUNDED PRECEDING
    First,
    /// So many rows before the row: int8, without columns.
    Before(Expr),
    /// CURRENT ROW
    Current,
    /// So many rows behind the row.
    Behind(Expr),
    /// UNBOUNDED FOLLOWING
    Last,
}

impl Window {
    /// What it reads of the rows, or of the groups.
    pub fn operands(&self) -> impl Iterator<Item = &Expr> {
        let of_calls = self.calls.iter().flat_map(|call| call.arguments.iter().chain(&call.filter));
        self.partition.iter().chain(&self.order).chain(of_calls)
    }

    /// The same, to be changed.
    pub fn operands_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        let of_calls = self
            .calls
            .iter_mut()
            .flat_map(|call| call.arguments.iter_mut().chain(&mut call.filter));
        self.partition.iter_mut().chain(&mut self.order).chain(of_calls)
    }
}

impl FrameEnd {
    /// Its offset.
    pub fn offset(&self) -> Option<&Expr> {
        match self {
            Self::Before(offset) | Self::Behind(offset) => Some(offset),
            Self::First | Self::Current | Self::Last => None,
        }
    }

    /// Its offset.
    pub fn offset_mut(&mut self) -> Option<&mut Expr> {
        match self {
            Self::Before(offset) | Self::Behind(offset) => Some(offset),
            Self::First | Self::Current | Self::Last => None,
        }
    }
}
