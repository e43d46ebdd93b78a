//! Reading by primary key, which orders a table's rows, and by secondary indexes.
//!
//! ```text
//! access    chooses the keys to read             span   the key range of a condition
//! order     matches key order to ORDER BY        read   reads entries, then their rows
//! feed      look-ups by the keys of a join       transient  hash indexes for subqueries
//! nearest   the rows nearest to a vector
//! ```
//!
//! The size of a range is not known in advance. A scan therefore starts with an index, and falls
//! back to the table once the index has yielded more rows than are worth looking up.

mod access;
mod feed;
mod nearest;
mod order;
mod read;
mod span;
mod transient;

pub(crate) use access::{Access, access};
pub(crate) use feed::{FedScan, KeyFilter};
pub(crate) use nearest::{Nearest, NearestScan};
pub(crate) use order::{Order, Presorted, Sorted};
pub(crate) use read::scan_rows;
pub(crate) use transient::{TransientIndexes, TransientScan};

use phantom_query::bound::{Expr, ExprKind};
use phantom_query::catalog::Table;
use phantom_types::TypeId;

/// A part of a key: a column or an expression.
#[derive(Clone, Copy)]
enum Part<'a> {
    Column(u16),
    Formula(&'a Expr),
}

impl Part<'_> {
    /// Whether an expression equals this part, ignoring casts that only relabel it.
    fn is(self, expr: &Expr, relation: u16) -> bool {
        match (&expr.kind, self) {
            (_, Self::Formula(formula)) if expr == formula => true,
            (ExprKind::Relabel(of), _) => self.is(of, relation),
            (ExprKind::Column { relation: of, attnum }, Self::Column(wanted)) => {
                (*of, *attnum) == (relation, wanted)
            }
            _ => false,
        }
    }

    fn ty(self, table: &Table) -> Option<TypeId> {
        match self {
            Self::Column(attnum) => table.column(attnum).map(|column| column.ty),
            Self::Formula(formula) => Some(formula.ty),
        }
    }

    /// Whether it may be NULL.
    fn is_nullable(self, table: &Table) -> bool {
        match self {
            Self::Column(attnum) => {
                let is_there = |column: &phantom_query::catalog::Column| column.not_null;
                !table.column(attnum).is_some_and(is_there) && !table.primary_key.contains(&attnum)
            }
            Self::Formula(_) => true,
        }
    }
}
