//! A query's request for the rows of a system relation.

use phantom_base::Set;
use phantom_memory::QueryMemory;

use crate::{Datum, EvalContext};

/// A value by which rows of system relations are looked up.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CatalogKey {
    /// An OID.
    Oid(u32),
    /// A name.
    Name(String),
}

impl CatalogKey {
    /// The key of an OID or a text; `None` for other values.
    pub fn of(value: &Datum) -> Option<Self> {
        match value {
            Datum::Oid(oid) | Datum::Registered(_, oid) => Some(Self::Oid(*oid)),
            Datum::Text(name) => Some(Self::Name(name.to_string())),
            _ => None,
        }
    }
}

/// The only values of a column that matter to a query.
#[derive(Clone, Debug)]
pub struct ColumnFilter {
    /// The column's position, from 0.
    pub column: usize,
    /// Its values.
    pub keys: Set<CatalogKey>,
}

/// A request for the rows of a system relation.
#[derive(Clone, Copy)]
pub struct RowRequest<'a> {
    /// The relation's OID.
    pub relation: u32,
    /// Rows that fail a filter may be left out. The query checks its conditions in any case.
    pub filters: &'a [ColumnFilter],
    /// The reader's time, format, search path and role.
    pub eval: &'a EvalContext,
    /// The memory of the reader's query.
    pub memory: &'a QueryMemory,
}
