//! Derives the index entries that stored rows should have, for `phantomdb verify`.

use phantom_base::Result;
use phantom_catalog::{Index, Table};
use phantom_types::EvalContext;

use super::{Fill, RowMapping};
use crate::entries::Indexes;

/// Computes entries as a write does.
pub struct ExpectedEntries {
    mapping: RowMapping,
    indexes: Indexes,
    eval: EvalContext,
    key: Vec<u8>,
}

impl ExpectedEntries {
    /// Prepares for the indexes of a fill that moves no rows.
    pub fn new(fill: Fill, eval: EvalContext) -> Self {
        let is_filled = |index: &Index| fill.indexes.contains(&index.oid);
        let indexes = Indexes::of(&fill.target, &fill.formulas, is_filled);
        let mapping = RowMapping::new(fill, &indexes);
        Self { mapping, indexes, eval, key: Vec::new() }
    }

    /// Passes the relation and the key of each of a row's entries to `visit`.
    ///
    /// # Errors
    /// `XX001` for a row that does not decode; those of the indexes' expressions.
    pub fn visit(
        &mut self,
        row_key: &[u8],
        row: &[u8],
        mut visit: impl FnMut(&Table, &[u8]),
    ) -> Result<()> {
        let values = self.mapping.values(row)?;
        let indexes = &self.indexes;
        indexes.visit_entries(
            (values.as_slice(), row_key),
            &self.eval,
            &mut self.key,
            |at, key, _| {
                visit(indexes.get(at).relation.as_ref(), key);
                Ok(())
            },
        )
    }
}
