//! Table scan, with the conditions that involve no other table.
//!
//! The scan collects a batch of raw rows. Each key filter and each condition in turn decodes its own
//! columns, only for the rows that are left. The output columns are decoded last. Conditions are
//! evaluated even if the key range implies them. Raw rows outlive a step, so memory is reserved for
//! them.

use phantom_base::sync::Arc;
use phantom_base::{Result, Timestamp};
use phantom_query::catalog::{Table, layout_of};
use phantom_types::codec::row::RowLayout;
use phantom_types::{BATCH_ROWS, Batch, Column, Nulls, TypeId, Values, codec};

use super::{Access, KeyFilter};
use crate::memory::Reservation;
use crate::operator::{KeyUse, Operator, Progress, StepContext};
use crate::program::{Program, narrow};
use crate::storage::RowSource;

/// The size of raw rows at which a batch is decoded even if it is not full.
const RAW_BYTES: usize = 1 << 20;

/// The cost of opening a range, in rows of the step's budget.
const SEEK_ROWS: usize = 8;

/// The configuration of a `Scan`. Columns are 0-based.
pub(crate) struct ScanParts {
    pub table: Arc<Table>,
    pub access: Access,
    /// Filters by the keys of joins above.
    pub key_filters: Vec<KeyFilter>,
    /// The conditions, in evaluation order.
    pub conditions: Vec<ScanConditions>,
    /// The columns of its batches.
    pub output: Vec<usize>,
    /// The size of the first batch, which a LIMIT above may keep small.
    pub first_rows: usize,
    /// Whether to append the key and the version of each row, for a writer.
    pub with_identity: bool,
}

/// Conditions that read the same columns.
pub(crate) struct ScanConditions {
    /// Those columns, in the order of the programs' shape.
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
    source: Option<Box<dyn RowSource>>,
    next_key: usize,
    is_exhausted: bool,
    raw: RawRows,
    /// Whether any column is read, or only the number of rows.
    reads_columns: bool,
    batch_rows: usize,
    removed: u64,
    /// Rows that key filters have dropped.
    filtered: u64,
    held: Reservation,
}

impl Scan {
    /// A scan that has not begun.
    pub fn new(parts: ScanParts) -> Self {
        let layout = layout_of(&parts.table);
        let batch_rows = parts.first_rows.clamp(1, BATCH_ROWS);
        let is_never = |condition: &Program| {
            condition.constant().is_some_and(|value| value.as_bool() != Some(true))
        };
        let is_exhausted = parts.conditions.iter().flat_map(|it| &it.programs).any(is_never);
        let reads_columns = !(parts.conditions.is_empty()
            && parts.key_filters.is_empty()
            && parts.output.is_empty());
        Self {
            parts,
            layout,
            source: None,
            next_key: 0,
            is_exhausted,
            raw: RawRows::default(),
            reads_columns,
            batch_rows,
            removed: 0,
            filtered: 0,
            held: Reservation::new("Scan"),
        }
    }

    fn reserve(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        cx.memory.resize(&mut self.held, self.raw.size_bytes())
    }

    /// Whether no row can pass the conditions.
    pub fn is_exhausted(&self) -> bool {
        self.is_exhausted
    }

    /// Switches to another access path. A range is read from `source`, if that is given.
    pub fn read(&mut self, access: Access, source: Option<Box<dyn RowSource>>) {
        (self.parts.access, self.source, self.next_key) = (access, source, 0);
        self.is_exhausted = false;
    }

    /// Fetches the next raw row. From a range, fetches as many as the batch and the budget allow.
    fn fetch(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        let table = &self.parts.table;
        match &self.parts.access {
            Access::Keys(keys) => {
                let Some(key) = keys.get(self.next_key) else {
                    self.is_exhausted = true;
                    return Ok(());
                };
                self.next_key += 1;
                if let Some(row) = cx.storage.get(table, key)? {
                    let keep = self.parts.with_identity;
                    self.raw.push(&row.bytes, keep.then_some((key.as_slice(), row.version)));
                }
            }
            Access::Prefixes(prefixes) => {
                if self.source.is_none() {
                    let Some(prefix) = prefixes.get(self.next_key) else {
                        self.is_exhausted = true;
                        return Ok(());
                    };
                    self.next_key += 1;
                    cx.take(SEEK_ROWS);
                    let end = codec::key::after_prefix(prefix);
                    self.source = Some(cx.storage.scan(table, Some(prefix), end.as_deref())?);
                }
                if self.drain(cx)? {
                    self.source = None;
                }
            }
            Access::Range { start, end } => {
                if self.source.is_none() {
                    let source =
                        cx.storage.scan_unordered(table, start.as_deref(), end.as_deref())?;
                    self.source = Some(source);
                }
                self.is_exhausted = self.drain(cx)?;
            }
            Access::Sorted(..) | Access::Index(_) => unreachable!("`index` finds those rows"),
        }
        Ok(())
    }

    /// Fetches rows of the open range until the batch is full or the budget is spent. Returns
    /// whether the range has ended.
    fn drain(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        let source = self.source.as_mut().expect("it was opened");
        let keep = self.parts.with_identity;
        source.visit(&mut |row| {
            let bytes = if self.reads_columns { row.bytes } else { &[] };
            self.raw.push(bytes, keep.then_some((row.key, row.version)));
            self.raw.has_room(self.batch_rows) && cx.take(1) != 0
        })
    }

    /// The raw rows that pass the filters and conditions, decoded.
    fn decode(&mut self, cx: &StepContext<'_>) -> Result<Batch> {
        let mut identities = std::mem::take(&mut self.raw.identities);
        let mut rows = self.raw.slices();
        let (parts, layout) = (&mut self.parts, &self.layout);
        let read = rows.len();
        parts.key_filters.retain(|filter| !filter.is_useless());
        for filter in &mut parts.key_filters {
            let keys = layout.decode(&rows, &filter.columns, layout.defaults())?;
            let kept = filter.passing(keys.columns(), rows.len());
            retain(&mut rows, &kept);
            retain(&mut identities, &kept);
        }
        let unfiltered = rows.len();
        for ScanConditions { columns, programs } in &mut parts.conditions {
            let found = layout.decode(&rows, columns, layout.defaults())?;
            if let Some(kept) = narrow(programs, found.columns(), rows.len(), cx.eval)? {
                retain(&mut rows, &kept);
                retain(&mut identities, &kept);
            }
        }
        let mut columns = layout.decode(&rows, &parts.output, layout.defaults())?.into_columns();
        if parts.with_identity {
            columns.extend(identity_columns(&identities));
        }
        let count = rows.len();
        self.filtered += (read - unfiltered) as u64;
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
        KeyUse { filtered: self.filtered, ..KeyUse::default() }
    }

    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        loop {
            while !self.is_exhausted && self.raw.has_room(self.batch_rows) {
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
fn identity_columns(of: &[Identity]) -> [Column; 2] {
    let keys = of.iter().map(|identity| identity.key.clone()).collect();
    let versions = of.iter().map(|identity| identity.version.0.cast_signed()).collect();
    let nulls = Nulls::none(of.len());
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
            let bytes = self.bytes.get(start..*end).expect("ends ascend");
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
