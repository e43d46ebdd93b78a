//! The relations of a statement, which are numbered across all of its queries.

use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_ir::bound::{DERIVED, Expr, Relation};

use super::TypedExpr;
use super::scope::{RangeColumn, RangeEntry};

/// The maximum number of expression nodes that one statement may copy. IN, BETWEEN and CASE repeat
/// operands, so nesting them could expand a short text exponentially.
const COPIES_MAX: usize = 1 << 18;

/// A statement's relations, and its other counters.
#[derive(Default)]
pub struct RangeTable {
    /// The stored tables, by their numbers.
    pub tables: Vec<Relation>,
    /// All relations, by their numbers.
    pub entries: Map<u16, RangeEntry>,
    /// The tables that are named with ONLY.
    pub(super) named_with_only: Set<u16>,
    /// The relations of the set-returning calls in those select lists whose WHERE is volatile.
    pub(super) filtered_lists: Set<u16>,
    /// The byte offset of each column's first reference, for errors that are found later. The key is whether
    /// the reference is inside an aggregate, the relation, and the column number.
    pub first_use: Map<(bool, u16, u16), i32>,
    /// The number of derived relations, which are not tables.
    pub(super) next_derived: u16,
    /// The number of subqueries in expressions.
    pub(super) next_subquery: u16,
    /// The number of WITH queries.
    pub(super) next_cte: u16,
    /// The number of expression nodes copied so far.
    pub(super) copied: usize,
}

impl RangeTable {
    /// Adds a derived relation, and returns its number.
    pub(super) fn add_derived(&mut self, name: &str, columns: Vec<RangeColumn>) -> u16 {
        let relation = DERIVED + self.next_derived;
        self.next_derived += 1;
        self.entries.insert(relation, RangeEntry { name: name.to_owned(), table: None, columns });
        relation
    }

    /// A relation's column, by its number.
    pub(super) fn column(&self, relation: u16, attnum: u16) -> Option<&RangeColumn> {
        self.entries.get(&relation)?.columns.get(usize::from(attnum) - 1)
    }

    /// Copies an operand, counting it against `COPIES_MAX`.
    ///
    /// # Errors
    /// `54001` past `COPIES_MAX`.
    pub(super) fn copy(&mut self, expr: &Expr) -> Result<Expr> {
        self.copied = self.copied.saturating_add(expr.size());
        if self.copied <= COPIES_MAX {
            return Ok(expr.clone());
        }
        let message = "the statement is too complex";
        Err(Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message)
            .with_detail("Nested IN, BETWEEN and CASE expressions copy their operands too often.")
            .with_hint("Compare columns instead of such expressions."))
    }

    /// Like `copy`, for a value that keeps its declared type.
    pub(super) fn copy_typed(&mut self, value: &TypedExpr) -> Result<TypedExpr> {
        Ok(TypedExpr::new(self.copy(value)?, value.declared))
    }
}
