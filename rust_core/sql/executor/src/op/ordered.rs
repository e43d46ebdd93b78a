//! The input of an aggregate with ORDER BY, buffered in full and then sorted per group.

use phantom_ir::bound::SortKey;
use phantom_types::{Batch, Column, TypeId};

use super::sort::compare;
use crate::merge_sort::MergeSort;
use crate::operator::StepContext;
use crate::row_store::RowStore;

/// The buffered input of an ordered aggregate.
pub(super) struct OrderedRows {
    keys: Vec<SortKey>,
    rows: RowStore,
    /// The group of each row.
    groups: Vec<u32>,
    sorting: Option<MergeSort>,
    order: Vec<u32>,
    taken: usize,
}

impl OrderedRows {
    /// No rows of these types yet; a key's target is a column.
    pub fn new(types: &[TypeId], keys: Vec<SortKey>) -> Self {
        let (rows, groups) = (RowStore::new(types), Vec::new());
        Self { keys, rows, groups, sorting: None, order: Vec::new(), taken: 0 }
    }

    /// Drops all rows.
    pub fn clear(&mut self) {
        *self = Self::new(&self.rows.types(), std::mem::take(&mut self.keys));
    }

    /// Buffers rows. Without `groups`, all belong to group 0.
    pub fn push(&mut self, batch: &Batch, groups: &[u32]) {
        self.rows.push(batch);
        self.groups.extend_from_slice(groups);
        self.groups.resize(self.rows.len(), 0);
    }

    /// Its memory use, including that of sorting.
    pub fn size_bytes(&self) -> usize {
        self.rows.size_bytes() + self.rows.len() * (size_of::<u32>() + MergeSort::BYTES)
    }

    /// Continues sorting, and returns whether the sort is complete. No more rows may be added.
    pub fn sort(&mut self, cx: &mut StepContext<'_>) -> bool {
        if self.order.len() == self.rows.len() {
            return true;
        }
        let sorting = self.sorting.get_or_insert_with(|| MergeSort::new(self.rows.len()));
        let (columns, keys, groups): (&[Column], _, _) =
            (self.rows.columns(), &self.keys, &self.groups);
        let is_sorted = sorting.step(cx, |a, b| {
            let (a, b) = (a as usize, b as usize);
            groups.get(a).cmp(&groups.get(b)).then_with(|| compare(columns, keys, a, b))
        });
        if is_sorted {
            self.order = self.sorting.take().map_or_default(MergeSort::into_order);
        }
        is_sorted
    }

    /// How many rows are left to be taken.
    pub fn left(&self) -> usize {
        self.order.len() - self.taken
    }

    /// The next rows in order, and their groups.
    pub fn take(&mut self, rows: usize) -> (Batch, Vec<u32>) {
        let next = self.order.get(self.taken..self.taken + rows).expect("enough rows remain");
        self.taken += rows;
        let groups = next.iter().filter_map(|row| self.groups.get(*row as usize).copied());
        (self.rows.gather(next), groups.collect())
    }
}
