//! Bound window functions (OVER).
//!
//! They are computed after grouping, and before DISTINCT, ORDER BY and LIMIT. Each window is
//! numbered like a relation, and expressions refer to its calls as columns.

use minicbor::{Decode, Encode};
use phantom_types::TypeId;

use super::{Expr, SortKey};

/// A window definition, and the calls over it.
#[derive(Clone, Debug, PartialEq)]
pub struct Window {
    /// Its number, from `DERIVED` on.
    pub relation: u16,
    /// PARTITION BY.
    pub partition: Vec<Expr>,
    /// The expressions of ORDER BY.
    pub order: Vec<Expr>,
    /// The keys of ORDER BY. Their `target` indexes `order`.
    pub sort: Vec<SortKey>,
    /// The frame.
    pub frame: Frame,
    /// The calls over this window.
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

/// A window frame: the rows of the partition that a call sees for each row.
#[derive(Clone, Debug, PartialEq)]
pub struct Frame {
    /// The unit of its offsets.
    pub mode: FrameMode,
    /// The rows that it leaves out.
    pub exclusion: Exclusion,
    /// The start of the frame.
    pub start: FrameEnd,
    /// The end of the frame.
    pub end: FrameEnd,
}

/// The unit in which a frame is measured. Outside ROWS, peers in ORDER BY have the same ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameMode {
    /// The difference between the values of the only sort key.
    Range,
    /// Rows.
    Rows,
    /// Groups of peers.
    Groups,
}

/// EXCLUDE.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Exclusion {
    /// NO OTHERS
    #[n(0)]
    Nothing,
    /// CURRENT ROW
    #[n(1)]
    Row,
    /// The row and its peers.
    #[n(2)]
    Group,
    /// Its peers.
    #[n(3)]
    Ties,
}

impl Frame {
    /// Whether it counts rows, or is a RANGE without offsets, and excludes nothing.
    pub fn is_basic(&self) -> bool {
        let has_offset = self.start.offset().or(self.end.offset()).is_some();
        (self.mode == FrameMode::Rows || self.mode == FrameMode::Range && !has_offset)
            && self.exclusion == Exclusion::Nothing
    }
}

/// An end of a frame.
#[derive(Clone, Debug, PartialEq)]
pub enum FrameEnd {
    /// UNBOUNDED PRECEDING
    First,
    /// `n PRECEDING`, where `n` reads no columns. Outside RANGE it is an int8.
    Preceding(Expr),
    /// CURRENT ROW
    Current,
    /// `n FOLLOWING`
    Following(Expr),
    /// UNBOUNDED FOLLOWING
    Last,
}

impl Window {
    /// The expressions that it evaluates for each row or group.
    pub fn operands(&self) -> impl Iterator<Item = &Expr> {
        let of_calls = self.calls.iter().flat_map(|call| call.arguments.iter().chain(&call.filter));
        self.partition.iter().chain(&self.order).chain(of_calls)
    }

    /// Like `operands`, but mutable.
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
            Self::Preceding(offset) | Self::Following(offset) => Some(offset),
            Self::First | Self::Current | Self::Last => None,
        }
    }

    /// Its offset.
    pub fn offset_mut(&mut self) -> Option<&mut Expr> {
        match self {
            Self::Preceding(offset) | Self::Following(offset) => Some(offset),
            Self::First | Self::Current | Self::Last => None,
        }
    }
}
