//! Table scan, with the conditions that involve no other table.
//!
//! The scan collects a batch of raw rows, decodes the conditions' columns, and decodes the other
//! needed columns only for rows that pass. Conditions are evaluated even if the key range implies
//! them. Raw rows outlive a step, so memory is reserved for them.

use phantom_base::sync::Arc;
use phantom_base::{Result, Timestamp};
use phantom_types::codec::row::RowLayout;
use phantom_types::{BATCH_ROWS, Batch, Column, Nulls, TypeId, Values};

use super::{Access, Operator, Progress, StepContext};
use crate::catalog::Table;
use crate::execute::memory::Reservation;
use crate::execute::program::{Program, narrow};
use crate::execute::{RowSource, layout_of};

/// Bytes of raw rows after which a batch is decoded though it is not full.
const RAW_BYTES: usize = 1 << 20;

/// What a scan is made of. Columns are 0-based.
pub(in crate::execute) struct ScanParts {
    pub table: Arc<Table>,
    pub access: Access,
    /// The columns that the conditions read, in the order of their shape.
    pub filter_columns: Vec<usize>,
    /// Conditions over `filter_columns`.
    pub filter: Vec<Program>,
    /// The columns of its batches.
    pub output: Vec<usize>,
    /// How many rows the first batch need not exceed: a LIMIT above may want no more.
    pub first_rows: usize,
    /// Whether a writer wants two columns more: the keys of the rows, and their versions.
    pub with_identity: bool,
}

/// The key and version of a row.
#[derive(Clone, Debug)]
struct Identity {
    key: Arc<[u8]>,
    version: Timestamp,
}

/// Rows as they came, one behind the other.
#[derive(Default)]
struct RawRows {
    bytes: Vec<u8>,
    ends: Vec<usize>,
    identities: Vec<Identity>,
}

/// See the module.
pub(in crate::execute) struct Scan {
    parts: ScanParts,
    layout: RowLayout,
    source: Option<Box<dyn RowSource>>,
    next_key: usize,
    is_exhausted: bool,
    raw: RawRows,
    /// Whether somebody wants more of rows than how many there are.
    reads_columns: bool,
    batch_rows: usize,
    removed: u64,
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
        let is_exhausted = parts.filter.iter().any(is_never);
        let reads_columns = !(parts.filter_columns.is_empty() && parts.output.is_empty());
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

    /// Reads other rows from here on; those of a range from `source`, if that is open.
    pub fn read(&mut self, access: Access, source: Option<Box<dyn RowSource>>) {
        (self.parts.access, self.source, self.next_key) = (access, source, 0);
        self.is_exhausted = false;
    }

    /// Adds the next row to the raw ones, and of a range as many more as a batch and the step take.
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
            Access::Range { start, end } => {
                if self.source.is_none() {
                    let source =
                        cx.storage.scan_unordered(table, start.as_deref(), end.as_deref())?;
                    self.source = Some(source);
                }
                let source = self.source.as_mut().expect("it was opened");
                while let Some(row) = source.next()? {
                    let keep = self.parts.with_identity;
                    let bytes = if self.reads_columns { row.bytes } else { &[] };
                    self.raw.push(bytes, keep.then_some((row.key, row.version)));
                    if !self.raw.has_room(self.batch_rows) || cx.take(1) == 0 {
                        return Ok(());
                    }
                }
                self.is_exhausted = true;
            }
            Access::Sorted(..) | Access::Index(_) => unreachable!("`index` finds those rows"),
        }
        Ok(())
    }

    /// The raw rows that pass the conditions, decoded.
    fn decode(&mut self, cx: &StepContext<'_>) -> Result<Batch> {
        let mut rows = self.raw.slices();
        let parts = &mut self.parts;
        let found = self.layout.decode(&rows, &parts.filter_columns, self.layout.defaults())?;
        let kept = narrow(&mut parts.filter, found.columns(), rows.len(), cx.eval)?;
        if let Some(kept) = &kept {
            rows = kept.iter().filter_map(|row| rows.get(*row as usize).copied()).collect();
        }
        let is_found = |column: &usize| parts.filter_columns.contains(column);
        let others: Vec<usize> =
            parts.output.iter().copied().filter(|column| !is_found(column)).collect();
        let mut others =
            self.layout.decode(&rows, &others, self.layout.defaults())?.into_columns().into_iter();
        let mut columns: Vec<Column> = parts
            .output
            .iter()
            .map(|column| match parts.filter_columns.iter().position(|found| found == column) {
                None => others.next().expect("a column for each that was not decoded yet"),
                Some(at) => match &kept {
                    None => found.column(at).clone(),
                    Some(kept) => found.column(at).gather(kept),
                },
            })
            .collect();
        let count = rows.len();
        self.removed += (found.rows() - count) as u64;
        if parts.with_identity {
            let all = std::mem::take(&mut self.raw.identities);
            columns.extend(match kept {
                None => identity_columns(&all),
                Some(kept) => {
                    let kept = kept.iter().filter_map(|row| all.get(*row as usize).cloned());
                    identity_columns(&kept.collect::<Vec<Identity>>())
                }
            });
        }
        self.raw.clear();
        Ok(Batch::new(columns, count))
    }
}

impl Operator for Scan {
    fn removed(&self) -> u64 {
        self.removed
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

    /// Bytes of memory, for accounts.
    fn size_bytes(&self) -> usize {
        let keys: usize = self.identities.iter().map(|identity| identity.key.len()).sum();
        self.bytes.capacity()
            + self.ends.capacity() * size_of::<usize>()
            + self.identities.capacity() * size_of::<Identity>()
            + keys
    }

    /// Forgets the rows, and the memory that a large one has taken.
    fn clear(&mut self) {
        self.bytes.clear();
        self.bytes.shrink_to(2 * RAW_BYTES);
        self.ends.clear();
        self.identities.clear();
    }
}
