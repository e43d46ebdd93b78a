//! Finds a row among those that the parts of a statement have updated or deleted. See `Op::Verify`.

use phantom_base::sync::Arc;
use phantom_base::{Result, Set};
use phantom_query::catalog::{Table, layout_of};
use phantom_types::{Datum, RowEvent};

/// The digests of the old rows in a statement's events.
#[derive(Default)]
pub(crate) struct ReplacedRows {
    digests: Set<u128>,
    /// The number of events that were read.
    read: usize,
}

impl ReplacedRows {
    /// Whether one of `events` has replaced `row`. `tables` holds the row's table, and then its partitions. Later calls
    /// may only add events at the end.
    pub fn contains(
        &mut self,
        events: &[RowEvent],
        tables: &[Arc<Table>],
        row: &[Datum],
    ) -> Result<bool> {
        let root = &tables[0];
        for event in &events[self.read..] {
            let table = tables.iter().find(|table| table.oid == event.table);
            let Some((table, old)) = table.zip(event.old.as_ref()) else { continue };
            let layout = layout_of(table);
            let values = layout.open(old)?.values(layout.defaults())?;
            self.digests.insert(digest(root, table, &values)?);
        }
        self.read = events.len();
        Ok(self.digests.contains(&digest(root, root, row)?))
    }
}

/// The digest of a row of `table`, in the column order of `root`.
fn digest(root: &Table, table: &Table, row: &[Datum]) -> Result<u128> {
    let mut bytes = Vec::new();
    let ordered = root.columns.iter().enumerate().map(|(at, column)| {
        let in_partition = || Some(usize::from(table.attnum(&column.name)?) - 1);
        let at = if table.oid == root.oid { Some(at) } else { in_partition() };
        at.filter(|_| !column.is_dropped).map_or(Datum::Null, |at| row[at].clone())
    });
    layout_of(root).encode(&ordered.collect::<Vec<_>>(), &mut bytes)?;
    Ok(xxhash_rust::xxh3::xxh3_128(&bytes))
}
