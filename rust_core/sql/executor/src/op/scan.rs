//! Table scan, with the conditions that involve no other table.
//!
//! The scan collects a batch of raw rows. Each key filter and each condition in turn decodes its own
//! columns, only for the rows that are left. The output columns are decoded last. Conditions are
//! evaluated even if the key range implies them. Raw rows outlive a step, so memory is reserved for
//! them.

use phantom_base::sync::Arc;
use phantom_base::{Result, Timestamp};
use phantom_catalog::{Table, layout_of};
use phantom_ir::program::{LaterError, Program};
use phantom_optimizer::path::Ranges;
use phantom_types::codec::row::RowLayout;
use phantom_types::{BATCH_ROWS, Batch, Column, Nulls, TypeId, Values};

use super::{Cursor, KeyFilter};
use crate::memory::Reservation;
use crate::operator::{KeyUse, Operator, Progress, StepContext};

/// The size of raw rows at which a batch is decoded even if it is not full.
const RAW_BYTES: usize = 1 << 20;

/// The configuration of a `Scan`. Columns are 0-based.
pub(crate) struct ScanParts {
    pub table: Arc<Table>,
    /// The conditions, in evaluation order.
    pub conditions: Vec<ScanConditions>,
    /// The columns of its batches.
    pub output: Vec<usize>,
    /// Whether to append the key and the version of each row, for a writer.
    pub with_identity: bool,
}

/// Conditions that read the same columns.
pub(crate) struct ScanConditions {
    /// The columns read, in the order of the programs' shape.
    pub columns: Vec<usize>,
    pub programs: Vec<Program>,
}

/// The key and version of a row.
#[derive(Clone, Debug)]
struct Identity {
    key: Arc<[u8]>,
    version: Timestamp,
}

/// Undecoded rows, stored back to back.
#[derive(Default)]
struct RawRows {
    bytes: Vec<u8>,
    ends: Vec<usize>,
    identities: Vec<Identity>,
}

/// The operator that scans a table.
pub(crate) struct Scan {
    parts: ScanParts,
    layout: RowLayout,
    cursor: Cursor,
    key_filters: Vec<KeyFilter>,
    raw: RawRows,
    batch_rows: usize,
    error: LaterError,
    removed: u64,
    usage: KeyUse,
    reservation: Reservation,
}

impl Scan {
    /// A scan that reads nothing before `read`. `first_rows` is the size of its first batch.
    pub fn new(parts: ScanParts, first_rows: usize) -> Self {
        Self {
            layout: layout_of(&parts.table),
            cursor: Cursor::new(Ranges::of_keys(&parts.table, Vec::new())),
            parts,
            key_filters: Vec::new(),
            raw: RawRows::default(),
            batch_rows: first_rows.clamp(1, BATCH_ROWS),
            error: LaterError::default(),
            removed: 0,
            usage: KeyUse::default(),
            reservation: Reservation::new("Scan"),
        }
    }

    fn reserve(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        cx.memory.resize(&mut self.reservation, self.raw.size_bytes())
    }

    /// Whether a condition is never true.
    pub fn passes_no_row(&self) -> bool {
        let is_never = |condition: &Program| {
            condition.constant().is_some_and(|value| value.as_bool() != Some(true))
        };
        self.parts.conditions.iter().flat_map(|group| &group.programs).any(is_never)
    }

    /// Goes on with other rows of the table.
    pub fn read(&mut self, cursor: Cursor) {
        self.usage.read += std::mem::replace(&mut self.cursor, cursor).keys_read();
    }

    pub fn cursor(&mut self) -> &mut Cursor {
        &mut self.cursor
    }

    /// Drops rows by the keys of joins above from now on.
    pub fn filter_by(&mut self, filters: Vec<KeyFilter>) {
        self.key_filters = filters;
    }

    /// Fetches raw rows, as many of one place as the batch and the budget allow.
    fn fetch(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        let ScanParts { conditions, output, with_identity, .. } = &self.parts;
        let only_counts = conditions.is_empty() && output.is_empty() && self.key_filters.is_empty();
        let (raw, batch_rows, keep) = (&mut self.raw, self.batch_rows, *with_identity);
        self.cursor.read(cx, |row| {
            let bytes = if only_counts { &[] } else { row.bytes };
            raw.push(bytes, keep.then_some((row.key, row.version)));
            raw.has_room(batch_rows)
        })
    }

    /// The raw rows that pass the filters and conditions, decoded.
    fn decode(&mut self, cx: &StepContext<'_>) -> Result<Batch> {
        let mut identities = std::mem::take(&mut self.raw.identities);
        let mut rows = self.raw.slices();
        let (parts, layout) = (&mut self.parts, &self.layout);
        let read = rows.len();

        // Filter by join keys first, decoding only the key columns.
        self.key_filters.retain(|filter| !filter.is_useless());
        for filter in &mut self.key_filters {
            let keys = layout.decode(&rows, &filter.columns, layout.defaults())?;
            let kept = filter.passing(keys.columns(), rows.len());
            retain(&mut rows, &kept);
            retain(&mut identities, &kept);
        }

        // Each group of conditions decodes its columns only for the remaining rows.
        let unfiltered = rows.len();
        for ScanConditions { columns, programs } in &mut parts.conditions {
            let found = layout.decode(&rows, columns, layout.defaults())?;
            if let Some(kept) =
                self.error.narrow(programs, (found.columns(), rows.len()), cx.eval)?
            {
                retain(&mut rows, &kept);
                retain(&mut identities, &kept);
            }
        }

        // Decode the output columns last.
        let mut columns = layout.decode(&rows, &parts.output, layout.defaults())?.into_columns();
        if parts.with_identity {
            columns.extend(identity_columns(&identities));
        }

        let count = rows.len();
        self.usage.filtered += (read - unfiltered) as u64;
        self.removed += (unfiltered - count) as u64;
        self.raw.clear();
        Ok(Batch::new(columns, count))
    }
}

/// Keeps the elements at ascending positions; an empty list stays empty.
fn retain<T>(all: &mut Vec<T>, kept: &[u32]) {
    if !all.is_empty() {
        for (to, from) in kept.iter().enumerate() {
            all.swap(to, *from as usize);
        }
        all.truncate(kept.len());
    }
}

impl Operator for Scan {
    fn removed(&self) -> u64 {
        self.removed
    }

    fn key_use(&self) -> KeyUse {
        KeyUse { read: self.usage.read + self.cursor.keys_read(), ..self.usage }
    }

    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        /// A short first step makes the first batch as small as this, which limits the memory of a crowd of statements.
        const SHORT_BATCH_ROWS: usize = 64;
        if self.cursor.keys_read() == 0 {
            self.batch_rows = self.batch_rows.min(SHORT_BATCH_ROWS.max(cx.rows as usize));
        }
        loop {
            self.error.raise()?;
            while !self.cursor.is_done() && self.raw.has_room(self.batch_rows) {
                if cx.take(1) == 0 {
                    self.reserve(cx)?;
                    return Ok(Progress::Yield);
                }
                self.fetch(cx)?;
            }
            if self.raw.ends.is_empty() {
                return Ok(Progress::Done);
            }
            self.batch_rows = (self.batch_rows * 2).min(BATCH_ROWS);
            self.reserve(cx)?;
            cx.rows_read += self.raw.ends.len() as u64;
            let batch = self.decode(cx)?;
            if batch.rows() > 0 {
                return Ok(Progress::Batch(batch));
            }
        }
    }
}

/// The keys as `bytea`, the versions as the bits of a `bigint`.
fn identity_columns(identities: &[Identity]) -> [Column; 2] {
    let keys = identities.iter().map(|identity| identity.key.clone()).collect();
    let versions = identities.iter().map(|identity| identity.version.0.cast_signed()).collect();
    let nulls = Nulls::none(identities.len());
    [
        Column::from_parts(TypeId::BYTEA, Values::Bytes(keys), nulls.clone()),
        Column::from_parts(TypeId::INT8, Values::Int8(versions), nulls),
    ]
}

impl RawRows {
    fn has_room(&self, rows_max: usize) -> bool {
        self.ends.len() < rows_max && self.bytes.len() < RAW_BYTES
    }

    #[inline]
    fn push(&mut self, bytes: &[u8], identity: Option<(&[u8], Timestamp)>) {
        self.bytes.extend_from_slice(bytes);
        self.ends.push(self.bytes.len());
        if let Some((key, version)) = identity {
            self.identities.push(Identity { key: key.into(), version });
        }
    }

    fn slices(&self) -> Vec<&[u8]> {
        let mut start = 0;
        let slice = |end: &usize| {
            let bytes = self.bytes.get(start..*end).expect("offsets ascend");
            start = *end;
            bytes
        };
        self.ends.iter().map(slice).collect()
    }

    /// Its memory use in bytes.
    fn size_bytes(&self) -> usize {
        let keys: usize = self.identities.iter().map(|identity| identity.key.len()).sum();
        self.bytes.capacity()
            + self.ends.capacity() * size_of::<usize>()
            + self.identities.capacity() * size_of::<Identity>()
            + keys
    }

    /// Drops the rows, and frees any excess capacity that a large row has left.
    fn clear(&mut self) {
        self.bytes.clear();
        self.bytes.shrink_to(2 * RAW_BYTES);
        self.ends.clear();
        self.identities.clear();
    }
}
