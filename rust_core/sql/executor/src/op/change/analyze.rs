//! ANALYZE: reads a table and stores its statistics.
//!
//! - A table of up to 64 MiB is read in full, and its rows are counted. A larger one is read at a
//!   few hundred places, each found by repeatedly splitting a range into similar pieces and picking
//!   one. A place is weighted by the number of choices, so uneven pieces cause no bias, and the
//!   time does not grow with the table.
//! - The partitions of a table share those places by their sizes.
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
/// The number of places read in a larger table, and the approximate size of each.
const PLACES: u64 = 300;
const PLACE_BYTES: u64 = 64 << 10;
/// The number of pieces per split of a range, and the maximum number of splits.
const PIECES: usize = 64;
const DEPTH_MAX: usize = 12;

/// A part of a table that is read.
struct Place {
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
    /// The places still to read, in reverse order; `None` until they are chosen.
    places: Option<Vec<Place>>,
    /// The table and its partitions.
    members: Arc<[Arc<Table>]>,
    /// The place that is read, and the layout of its rows.
    source: Option<(Box<dyn RowSource>, Place, RowLayout)>,
    sample: Sample,
    found: Statistics,
    write: Option<RowWrite>,
    is_done: bool,
    held: Reservation,
}

impl Analyze {
    pub fn new(table: &Arc<Table>, members: &Arc<[Arc<Table>]>, survey: &Survey) -> Self {
        let columns = if let Survey::Columns(columns) = survey { &columns[..] } else { &[] };
        let is_meant = |(attnum, column): &(u16, &phantom_catalog::Column)| {
            !column.is_dropped && (columns.is_empty() || columns.contains(&u32::from(*attnum)))
        };
        let mut columns: Vec<u16> =
            (1..).zip(&table.columns).filter(is_meant).map(|(attnum, _)| attnum).collect();
        columns.reverse();
        let found =
            Statistics { rows: Some(0.0), bytes: 0.0, stored_bytes: 0, columns: Vec::new() };
        Self {
            survey: survey.clone(),
            layout: layout_of(table),
            table: Arc::clone(table),
            columns,
            random: SeededRandom::new(table.oid.into()),
            places: None,
            members: Arc::clone(members),
            source: None,
            sample: Sample::new(table.oid.into()),
            found,
            write: None,
            is_done: false,
            held: Reservation::new("Analyze"),
        }
    }

    /// Chooses the places to read.
    fn choose(&mut self, cx: &StepContext<'_>) -> Result<Vec<Place>> {
        let members = Arc::clone(&self.members);
        let sizes = members
            .iter()
            .map(|it| cx.storage.size_bytes(it, (None, None)))
            .collect::<Result<Vec<_>>>()?;
        self.found.stored_bytes = sizes.iter().sum();

        let mut places = Vec::new();
        if self.survey.is_given() {
            self.found.rows = None;
            return Ok(places);
        }
        for (table, bytes) in members.iter().zip(sizes) {
            let whole = || Place { table: Arc::clone(table), start: None, end: None, weight: 1.0 };
            if self.found.stored_bytes <= WHOLE_BYTES {
                places.push(whole());
                continue;
            }
            // Reading a place twice would make its values look repeated.
            let mut drawn = Map::new();
            for _ in 0..(PLACES * bytes).div_ceil(self.found.stored_bytes).max(1) {
                let place = self.draw(whole(), cx)?;
                drawn.entry(place.start.clone()).or_insert(place);
            }
            let count = drawn.len() as f64;
            places.extend(drawn.into_values().map(|it| Place { weight: it.weight / count, ..it }));
        }
        places.reverse();
        Ok(places)
    }

    /// Draws one place of a large table.
    fn draw(&mut self, mut place: Place, cx: &StepContext<'_>) -> Result<Place> {
        for _ in 0..DEPTH_MAX {
            let span = (place.start.as_deref(), place.end.as_deref());
            if cx.storage.size_bytes(&place.table, span)? <= PLACE_BYTES {
                break;
            }
            let keys = cx.storage.keys_between(&place.table, span, PIECES)?;
            if keys.is_empty() {
                break;
            }
            place.weight *= (keys.len() + 1) as f64;
            let at = self.random.below(keys.len() as u64 + 1) as usize;
            let before = at.checked_sub(1).and_then(|before| keys.get(before));
            place.start = before.cloned().or(place.start);
            place.end = keys.get(at).cloned().or(place.end);
        }
        Ok(place)
    }

    /// Continues reading, and returns whether all places are read.
    fn read(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        let mut places = if let Some(places) = self.places.take() {
            places
        } else {
            let places = self.choose(cx)?;

            // Analysing a column takes up to four times the sample. Others keep half of the memory.
            self.sample.limit(cx.memory.spare_bytes() / 8);
            places
        };
        let is_read = loop {
            let Some((source, place, layout)) = &mut self.source else {
                let Some(place) = places.pop() else { break true };
                let (start, end) = (place.start.as_deref(), place.end.as_deref());
                let layout = layout_of(&place.table);
                self.source = Some((cx.storage.scan(&place.table, start, end)?, place, layout));
                continue;
            };
            if cx.take(1) == 0 {
                break false;
            }
            match source.next()? {
                Some(row) => {
                    let weight = place.weight;
                    self.found.bytes += (row.key.len() + row.bytes.len()) as f64 * weight;
                    if let Some(rows) = &mut self.found.rows {
                        *rows += weight;
                    }
                    if place.table.oid == self.table.oid
                        || place.table.columns == self.table.columns
                    {
                        self.sample.add(row.bytes);
                    } else {
                        let values = layout.open(row.bytes)?.values(layout.defaults())?;
                        let mut encoded = Vec::new();
                        self.layout
                            .encode(&as_row_of(&self.table, &place.table, &values), &mut encoded)?;
                        self.sample.add(&encoded);
                    }
                }
                None => self.source = None,
            }
        };
        self.places = Some(places);
        cx.memory.resize(&mut self.held, self.sample.size_bytes())?;
        Ok(is_read)
    }

    /// Computes the statistics of one column.
    fn look_at(&mut self, attnum: u16, cx: &mut StepContext<'_>) -> Result<()> {
        let rows = self.sample.rows();
        let at = usize::from(attnum) - 1;
        let values = self.layout.decode(&rows, &[at], self.layout.defaults())?;
        // Each value is also held as its key.
        let bytes = self.sample.size_bytes() + 3 * values.size_bytes();
        cx.memory.resize(&mut self.held, bytes)?;
        let column = self.table.column(attnum).expect("the column exists");
        let count = self.found.rows.unwrap_or_default();
        self.found.columns.push(figures((attnum, column), values.column(0), count));
        Ok(())
    }

    /// Writes the new statistics over the stored ones.
    fn finish_with(&mut self, cx: &StepContext<'_>) -> Result<()> {
        let (relation, key) = place_of(&self.table);
        let mut seen = Seen::Nothing;
        if let Some(stored) = cx.storage.get(&relation, &key)? {
            seen = Seen::Version(stored.version);
            if let Some(old) = Statistics::decode(&stored.bytes)? {
                self.found.keep(&old, &self.table);
                if self.survey.is_given() {
                    self.found.rows = old.rows;
                    self.found.bytes = old.bytes;
                }
            }
        }
        if let Survey::Given { rows, pages } = self.survey {
            self.found.set_size(rows, pages);
        }
        let row = Some(self.found.encode());
        self.write = Some(RowWrite { table: relation, key, row, seen });
        Ok(())
    }
}

/// A partition's row in the order of its ancestor's columns.
fn as_row_of(ancestor: &Table, partition: &Table, values: &[Datum]) -> Vec<Datum> {
    let value = |name: &str| values.get(usize::from(partition.attnum(name)?) - 1).cloned();
    ancestor.columns.iter().map(|it| value(&it.name).unwrap_or(Datum::Null)).collect()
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
        self.found.rows = self.found.rows.map(f64::round);
        if self.sample.seen() > 0
            && let Some(attnum) = self.columns.pop()
        {
            self.sample.sort();
            self.look_at(attnum, cx)?;
            // Analysing one column takes as long as reading thousands of rows.
            return Ok(Progress::Yield);
        }
        self.finish_with(cx)?;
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
        let count =
            if self.survey.is_given() { 1 } else { self.found.rows.unwrap_or_default() as u64 };
        (count, self.write.take().into_iter().collect())
    }
}
