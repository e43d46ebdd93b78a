//! Rows buffered by an operator: the concatenated columns of many batches.

use std::cmp::Ordering;
use std::ops::Range;

use phantom_ir::bound::SortKey;
use phantom_types::{Batch, Column, TypeId, ValueRef};

/// Buffered rows, numbered in insertion order.
#[derive(Debug)]
pub(crate) struct RowStore {
    columns: Vec<Column>,
    rows: usize,
    bytes: usize,
}

impl RowStore {
    /// No rows of these types.
    pub fn new(types: &[TypeId]) -> Self {
        let columns = types.iter().map(|ty| Column::new(*ty)).collect();
        Self { columns, rows: 0, bytes: 0 }
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        self.rows
    }

    /// The columns.
    pub fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// Its memory use in bytes.
    pub fn size_bytes(&self) -> usize {
        self.bytes
    }

    /// The average size of a row, in bytes.
    pub fn row_bytes(&self) -> usize {
        self.bytes / self.rows.max(1)
    }

    /// The types of the columns.
    pub fn types(&self) -> Vec<TypeId> {
        self.columns.iter().map(Column::ty).collect()
    }

    /// Appends all rows of a batch.
    pub fn push(&mut self, batch: &Batch) {
        assert_eq!(batch.columns().len(), self.columns.len(), "batches differ in width");
        for (to, from) in self.columns.iter_mut().zip(batch.columns()) {
            to.append(from);
        }
        self.rows += batch.rows();
        self.bytes += batch.size_bytes();
    }

    /// A batch of the listed rows, in that order.
    pub fn gather(&self, rows: &[u32]) -> Batch {
        let columns = self.columns.iter().map(|column| column.gather(rows)).collect();
        Batch::new(columns, rows.len())
    }

    /// A batch of the rows of a range.
    pub fn slice(&self, rows: Range<usize>) -> Batch {
        let columns = self.columns.iter().map(|column| column.slice(rows.clone())).collect();
        Batch::new(columns, rows.len())
    }

    /// Keeps the listed rows alone, in that order.
    pub fn retain(&mut self, rows: &[u32]) {
        let batch = self.gather(rows);
        self.bytes = batch.size_bytes();
        self.rows = rows.len();
        self.columns = batch.into_columns();
    }
}

/// About how many bytes a value takes, in memory or in a message.
pub(crate) fn value_bytes(value: ValueRef<'_>) -> usize {
    match value {
        ValueRef::Null | ValueRef::Bool(_) | ValueRef::Char(_) => 1,
        ValueRef::Int2(_)
        | ValueRef::Int4(_)
        | ValueRef::Float4(_)
        | ValueRef::Oid(_)
        | ValueRef::Registered(..)
        | ValueRef::Date(_) => 4,
        ValueRef::Int8(_)
        | ValueRef::Float8(_)
        | ValueRef::Time(_)
        | ValueRef::Timestamp(_)
        | ValueRef::TimestampTz(_) => 8,
        ValueRef::Numeric(value) => value.size_bytes(),
        ValueRef::Lsn(_) => size_of::<u64>(),
        ValueRef::Uuid(_) | ValueRef::Interval(_) => 16,
        ValueRef::Text(text) | ValueRef::Padded(text) | ValueRef::Json(text) => text.len() + 4,
        ValueRef::Bytes(bytes) | ValueRef::Jsonb(bytes) | ValueRef::Packed(_, bytes) => {
            bytes.len() + 4
        }
        ValueRef::Array(array) => array.size_bytes() + 4,
        ValueRef::Vector(vector) => vector.len() * 4 + 4,
    }
}

/// The order of two rows that lie in different columns of the same types.
pub(crate) fn compare_across(
    keys: &[SortKey],
    (left, a): (&[Column], usize),
    (right, b): (&[Column], usize),
) -> Ordering {
    for key in keys {
        let at = usize::from(key.target);
        let [left, right] =
            [left, right].map(|columns| columns.get(at).expect("the key is in range"));
        let order = match (left.is_null(a), right.is_null(b)) {
            (true, true) => Ordering::Equal,
            (true, false) if key.nulls_first => Ordering::Less,
            (true, false) => Ordering::Greater,
            (false, true) if key.nulls_first => Ordering::Greater,
            (false, true) => Ordering::Less,
            (false, false) => {
                let order = left.compare(a, right, b);
                if key.descending { order.reverse() } else { order }
            }
        };
        if order.is_ne() {
            return order;
        }
    }
    Ordering::Equal
}

/// For each row of a batch, whether its keys differ from those of the row before. `previous` is the one row before the batch.
pub(crate) fn first_of_runs(
    keys: &[SortKey],
    previous: Option<&[Column]>,
    batch: &Batch,
) -> impl Iterator<Item = bool> {
    (0..batch.rows()).map(move |row| {
        let before = if row == 0 {
            previous.map(|columns| (columns, 0))
        } else {
            Some((batch.columns(), row - 1))
        };
        before.is_none_or(|before| compare_across(keys, before, (batch.columns(), row)).is_ne())
    })
}
