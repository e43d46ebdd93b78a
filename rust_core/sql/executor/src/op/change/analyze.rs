//! ANALYZE: reads a table and stores its statistics.
//!
//! - A table of up to 64 MiB is read in full, and its rows are counted. Of a larger one, a few hundred key
//!   ranges are sampled, each found by repeatedly splitting a range into similar pieces and picking one. A
//!   sampled range is weighted by the number of choices, so uneven pieces cause no bias, and the time does
//!   not grow with the table.
//! - The partitions of a table share those ranges by their sizes.
//! - A sample of the rows read is kept (`statistics::Sample`) and analysed column by column.
//! - Columns that are not analysed keep their old statistics.
#![expect(
    clippy::cast_precision_loss,
    clippy::cast_sign_loss,
    reason = "row estimates need no more precision than a float has"
)]

use phantom_base::sync::Arc;
use phantom_base::{Map, Random, Result, SeededRandom};
use phantom_catalog::statistics::{Sample, figures};
use phantom_catalog::{Statistics, Table, layout_of, place_of};
use phantom_ir::bound::Survey;
use phantom_types::Datum;
use phantom_types::codec::row::RowLayout;

use crate::memory::Reservation;
use crate::operator::{Operator, Progress, StepContext, Writer};
use crate::storage::{RowSource, RowWrite, Seen};

/// A table up to this size is read in full.
const WHOLE_BYTES: u64 = 64 << 20;
/// The number of ranges that are sampled in a larger table, and the approximate size of each.
const SAMPLED_RANGES: u64 = 300;
const RANGE_BYTES: u64 = 64 << 10;
/// The number of pieces per split of a range, and the maximum number of splits.
const PIECES: usize = 64;
const DEPTH_MAX: usize = 12;

/// A part of a table that is read.
struct SampledRange {
    table: Arc<Table>,
    start: Option<Vec<u8>>,
    end: Option<Vec<u8>>,
    /// The number of such parts that it represents.
    weight: f64,
}

/// The operator of ANALYZE.
pub(crate) struct Analyze {
    table: Arc<Table>,
    /// The columns still to analyse, in reverse order.
    columns: Vec<u16>,
    survey: Survey,
    layout: RowLayout,
    random: SeededRandom,
    /// The ranges still to read, in reverse order; `None` until they are chosen.
    ranges: Option<Vec<SampledRange>>,
    /// The table and its partitions.
    members: Arc<[Arc<Table>]>,
    /// The range that is being read, and the layout of its rows.
    source: Option<(Box<dyn RowSource>, SampledRange, RowLayout)>,
    sample: Sample,
    statistics: Statistics,
    write: Option<RowWrite>,
    is_done: bool,
    reservation: Reservation,
}

impl Analyze {
    pub fn new(table: &Arc<Table>, members: &Arc<[Arc<Table>]>, survey: &Survey) -> Self {
        let columns = if let Survey::Columns(columns) = survey { &columns[..] } else { &[] };
        let is_selected = |(attnum, column): &(u16, &phantom_catalog::Column)| {
            !column.is_dropped && (columns.is_empty() || columns.contains(&u32::from(*attnum)))
        };
        let mut columns: Vec<u16> =
            (1..).zip(&table.columns).filter(is_selected).map(|(attnum, _)| attnum).collect();
        columns.reverse();
        let found =
            Statistics { rows: Some(0.0), bytes: 0.0, stored_bytes: 0, columns: Vec::new() };
        Self {
            survey: survey.clone(),
            layout: layout_of(table),
            table: Arc::clone(table),
            columns,
            random: SeededRandom::new(table.oid.into()),
            ranges: None,
            members: Arc::clone(members),
            source: None,
            sample: Sample::new(table.oid.into()),
            statistics: found,
            write: None,
            is_done: false,
            reservation: Reservation::new("Analyze"),
        }
    }

    /// Chooses the ranges to read.
    fn choose(&mut self, cx: &StepContext<'_>) -> Result<Vec<SampledRange>> {
        let members = Arc::clone(&self.members);
        let sizes = members
            .iter()
            .map(|member| cx.storage.size_bytes(member, (None, None)))
            .collect::<Result<Vec<_>>>()?;
        self.statistics.stored_bytes = sizes.iter().sum();

        let mut ranges = Vec::new();
        if self.survey.is_given() {
            self.statistics.rows = None;
            return Ok(ranges);
        }
        for (table, bytes) in members.iter().zip(sizes) {
            let whole =
                || SampledRange { table: Arc::clone(table), start: None, end: None, weight: 1.0 };
            if self.statistics.stored_bytes <= WHOLE_BYTES {
                ranges.push(whole());
                continue;
            }
            // Reading a range twice would make its values look repeated.
            let mut chosen = Map::new();
            for _ in 0..(SAMPLED_RANGES * bytes).div_ceil(self.statistics.stored_bytes).max(1) {
                let range = self.random_range(whole(), cx)?;
                chosen.entry(range.start.clone()).or_insert(range);
            }
            let count = chosen.len() as f64;
            ranges.extend(
                chosen
                    .into_values()
                    .map(|sampled| SampledRange { weight: sampled.weight / count, ..sampled }),
            );
        }
        ranges.reverse();
        Ok(ranges)
    }

    /// Chooses one range of a large table at random.
    fn random_range(
        &mut self,
        mut range: SampledRange,
        cx: &StepContext<'_>,
    ) -> Result<SampledRange> {
        for _ in 0..DEPTH_MAX {
            let span = (range.start.as_deref(), range.end.as_deref());
            if cx.storage.size_bytes(&range.table, span)? <= RANGE_BYTES {
                break;
            }
            let keys = cx.storage.keys_between(&range.table, span, PIECES)?;
            if keys.is_empty() {
                break;
            }
            range.weight *= (keys.len() + 1) as f64;
            let at = self.random.below(keys.len() as u64 + 1) as usize;
            let before = at.checked_sub(1).and_then(|before| keys.get(before));
            range.start = before.cloned().or(range.start);
            range.end = keys.get(at).cloned().or(range.end);
        }
        Ok(range)
    }

    /// Continues reading, and returns whether all ranges are read.
    fn read(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        let mut ranges = if let Some(ranges) = self.ranges.take() {
            ranges
        } else {
            let ranges = self.choose(cx)?;

            // Analysing a column takes up to four times the sample. Others keep half of the memory.
            self.sample.limit(cx.memory.spare_bytes() / 8);
            ranges
        };
        let is_read = loop {
            let Some((source, range, layout)) = &mut self.source else {
                let Some(range) = ranges.pop() else { break true };
                let (start, end) = (range.start.as_deref(), range.end.as_deref());
                let layout = layout_of(&range.table);
                self.source = Some((cx.storage.scan(&range.table, start, end)?, range, layout));
                continue;
            };
            if cx.take(1) == 0 {
                break false;
            }
            match source.next()? {
                Some(row) => {
                    let weight = range.weight;
                    self.statistics.bytes += (row.key.len() + row.bytes.len()) as f64 * weight;
                    if let Some(rows) = &mut self.statistics.rows {
                        *rows += weight;
                    }
                    if range.table.oid == self.table.oid
                        || range.table.columns == self.table.columns
                    {
                        self.sample.add(row.bytes);
                    } else {
                        let values = layout.open(row.bytes)?.values(layout.defaults())?;
                        let mut encoded = Vec::new();
                        self.layout
                            .encode(&as_row_of(&self.table, &range.table, &values), &mut encoded)?;
                        self.sample.add(&encoded);
                    }
                }
                None => self.source = None,
            }
        };
        self.ranges = Some(ranges);
        cx.memory.resize(&mut self.reservation, self.sample.size_bytes())?;
        Ok(is_read)
    }

    /// Computes the statistics of one column.
    fn analyze_column(&mut self, attnum: u16, cx: &mut StepContext<'_>) -> Result<()> {
        let rows = self.sample.rows();
        let at = usize::from(attnum) - 1;
        let values = self.layout.decode(&rows, &[at], self.layout.defaults())?;
        // Each value is also held as its key.
        let bytes = self.sample.size_bytes() + 3 * values.size_bytes();
        cx.memory.resize(&mut self.reservation, bytes)?;
        let column = self.table.column(attnum).expect("the column exists");
        let count = self.statistics.rows.unwrap_or_default();
        self.statistics.columns.push(figures((attnum, column), values.column(0), count));
        Ok(())
    }

    /// Writes the new statistics over the stored ones.
    fn write_statistics(&mut self, cx: &StepContext<'_>) -> Result<()> {
        let (relation, key) = place_of(&self.table);
        let mut seen = Seen::Nothing;
        if let Some(stored) = cx.storage.get(&relation, &key)? {
            seen = Seen::Version(stored.version);
            if let Some(old) = Statistics::decode(&stored.bytes)? {
                self.statistics.keep(&old, &self.table);
                if self.survey.is_given() {
                    self.statistics.rows = old.rows;
                    self.statistics.bytes = old.bytes;
                }
            }
        }
        if let Survey::Given { rows, pages } = self.survey {
            self.statistics.set_size(rows, pages);
        }
        let row = Some(self.statistics.encode());
        self.write = Some(RowWrite { table: relation, key, row, seen });
        Ok(())
    }
}

/// A partition's row in the order of its ancestor's columns.
fn as_row_of(ancestor: &Table, partition: &Table, values: &[Datum]) -> Vec<Datum> {
    let value = |name: &str| values.get(usize::from(partition.attnum(name)?) - 1).cloned();
    ancestor.columns.iter().map(|column| value(&column.name).unwrap_or(Datum::Null)).collect()
}

impl Operator for Analyze {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if self.is_done {
            return Ok(Progress::Done);
        }
        if !self.read(cx)? {
            return Ok(Progress::Yield);
        }
        // Weights are fractional, but a row count is whole.
        self.statistics.rows = self.statistics.rows.map(f64::round);
        if self.sample.seen() > 0
            && let Some(attnum) = self.columns.pop()
        {
            self.sample.sort();
            self.analyze_column(attnum, cx)?;
            // Analysing one column takes as long as reading thousands of rows.
            return Ok(Progress::Yield);
        }
        self.write_statistics(cx)?;
        self.is_done = true;
        Ok(Progress::Done)
    }
}

impl Writer for Analyze {
    fn written_bytes(&self) -> usize {
        0
    }

    fn take_writes(&mut self) -> Vec<RowWrite> {
        Vec::new()
    }

    fn finish(&mut self) -> (u64, Vec<RowWrite>) {
        let count = if self.survey.is_given() {
            1
        } else {
            self.statistics.rows.unwrap_or_default() as u64
        };
        (count, self.write.take().into_iter().collect())
    }
}
