//! The scan for `ORDER BY column <-> vector LIMIT k` on a column with an `hnsw` index.
//!
//! The index only proposes keys. Their rows are read at the statement's snapshot and meet all conditions, and the sort
//! above orders them by their exact distance. The scan ends once `k` proposed rows have reached that sort. It tries
//! these ways in turn, so `k` rows come back whenever `k` qualify:
//!
//! 1. If conditions confine the rows to a small range of the primary key, that range is read. If they confine them to
//!    few entries of an index, the vectors of just those rows are ranked. Both are exact.
//! 2. The graphs are searched, for more candidates each time too few have passed.
//! 3. The table is read, without the rows that were returned.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::Table;
use phantom_optimizer::path::{
    Access, CANDIDATE_COST, LOOKED_UP_MAX, Path, Place, Presorted, Ranges,
};
use phantom_types::{BATCH_ROWS, vector_elements};

use super::entries::Entries;
use crate::memory::Reservation;
use crate::op::{Cursor, ReturnedKeys, Scan, ScanParts};
use crate::operator::{KeyUse, Operator, Progress, StepContext};
use crate::storage::{Neighbours, VectorSearch};

/// A range of the primary key up to this size is read whole.
const RANGE_BYTES_MAX: u64 = 4 << 20;
/// Distances of the index that differ by less than this fraction may be in either order in SQL.
const TIE: f32 = 1e-5;

enum Phase {
    /// Computes the vector, with this operator of one row.
    Vector(Box<dyn Operator>),
    /// Collects the keys that an index of the conditions names.
    Bounds,
    /// Reads the candidates of the last search.
    Candidates,
    /// Reads the last rows.
    End,
}

/// The scan for the rows nearest to a vector.
pub(crate) struct NearestScan {
    /// The scan that reads the current rows.
    scan: Scan,
    is_reading: bool,
    phase: Phase,
    table: Arc<Table>,
    index: u32,
    /// The query vector; empty if it is NULL.
    vector: Arc<[f32]>,
    /// LIMIT plus OFFSET, and the sort that counts the rows.
    wanted: usize,
    sort: Presorted,
    /// The access paths of the conditions that are left, and the entries of the current one.
    paths: Vec<Path>,
    entries: Option<Entries>,
    /// The keys of all rows that can pass, if an index has named them.
    allowed_keys: Option<Vec<Vec<u8>>>,
    /// The last search: its count, and its result with the nearest row last.
    count: usize,
    neighbours: Neighbours,
    /// The keys that were read, and the greatest distance among them.
    returned: ReturnedKeys,
    farthest_distance: f32,
    method: &'static str,
    reservation: Reservation,
}

impl NearestScan {
    /// Searches the index with this storage id for `wanted` rows. `vector` yields one row, with the
    /// value of `Nearest::vector`.
    pub fn new(
        (parts, access): (ScanParts, Access),
        index: u32,
        (wanted, sort): (usize, Presorted),
        vector: Box<dyn Operator>,
    ) -> Self {
        let table = Arc::clone(&parts.table);
        let scan = Scan::new(parts, BATCH_ROWS);
        Self {
            phase: if scan.passes_no_row() { Phase::End } else { Phase::Vector(vector) },
            scan,
            is_reading: false,
            table,
            index,
            vector: Arc::default(),
            wanted,
            sort,
            paths: access.paths,
            entries: None,
            allowed_keys: None,
            count: 0,
            neighbours: Neighbours::default(),
            returned: ReturnedKeys::default(),
            farthest_distance: f32::NEG_INFINITY,
            method: "",
            reservation: Reservation::new("Index Scan"),
        }
    }

    /// Does one unit of work towards the next rows to read.
    fn advance(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        match &mut self.phase {
            Phase::Vector(input) => match input.step(cx)? {
                Progress::Batch(batch) => {
                    if let Some(found) =
                        batch.columns().first().and_then(|column| vector_elements(&column.datum(0)))
                    {
                        self.vector = found;
                    }
                }
                Progress::Yield => {}
                Progress::Done => self.phase = Phase::Bounds,
            },
            Phase::Bounds => return self.collect(cx),
            Phase::Candidates => self.read_candidates(cx),
            Phase::End => unreachable!("the scan has ended"),
        }
        Ok(())
    }

    /// Collects keys through the access paths of the conditions, and then starts the search.
    fn collect(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        while self.allowed_keys.is_none() && (self.entries.is_some() || self.paths.len() > 1) {
            let Some(entries) = &mut self.entries else {
                let path = Path { rows_max: LOOKED_UP_MAX, ..self.paths.remove(0) };
                self.entries = cx.storage.is_as_new_as(&self.table)?.then(|| Entries::new(path));
                continue;
            };
            if entries.are_too_many(0, cx) {
                self.entries = None;
            } else if entries.are_read() {
                self.allowed_keys = Some(entries.take_keys());
            } else if cx.take(1) == 0 {
                return Ok(());
            } else {
                entries.read(usize::MAX, &self.returned, cx)?;
            }
        }
        if self.allowed_keys.is_none() && self.is_range_small(cx)? {
            self.read_rest();
        } else {
            self.search(self.wanted.max(cx.eval.format.hnsw.ef_search as usize), cx);
        }
        Ok(())
    }

    /// The parts of the table that the conditions allow.
    fn ranges(&self) -> &Ranges {
        self.paths.last().and_then(Path::of_table).expect("the last path reads the table")
    }

    fn is_range_small(&self, cx: &StepContext<'_>) -> Result<bool> {
        let size = |place: &Place| match place {
            Place::Key(_) => Ok(0),
            Place::Span(span) => cx.storage.size_bytes(&self.table, span.bounds()),
        };
        let ranges = self.ranges();
        Ok(!ranges.is_whole()
            && ranges.places.iter().map(size).sum::<Result<u64>>()? <= RANGE_BYTES_MAX)
    }

    fn search(&mut self, count: usize, cx: &mut StepContext<'_>) {
        let among = self.allowed_keys.as_deref();
        let search = VectorSearch { index: self.index, vector: &self.vector, count, among };
        let Some(mut found) = cx.storage.nearest(&self.table, search) else {
            return self.read_rest();
        };
        cx.take(count);
        self.method = if self.allowed_keys.is_some() {
            "exact, among the rows of another index"
        } else {
            "hnsw"
        };
        found.ranked.retain(|(_, key)| !self.returned.contains(key));
        found.ranked.reverse();
        (self.count, self.neighbours, self.phase) = (count, found, Phase::Candidates);
    }

    /// Starts reading the next candidates, or decides what follows them.
    fn read_candidates(&mut self, cx: &mut StepContext<'_>) {
        let (passed, read) = (self.sort.rows(), self.returned.len());
        let missing = self.wanted.saturating_sub(passed);
        // The rows that passed so far predict how many candidates the missing ones take.
        let expected = missing * read.max(1) / passed.max(1);
        let ranked = &mut self.neighbours.ranked;
        let from = ranked.len().saturating_sub(expected.min(read.max(self.wanted)).max(missing));
        if let Some((farthest, _)) = ranked.get(from) {
            self.farthest_distance = self.farthest_distance.max(*farthest);
        }
        // A wider search may find rows that are nearer than those already read. They, and ties, are always read.
        let reach = self.farthest_distance + self.farthest_distance.abs() * TIE;
        let from = from.min(ranked.partition_point(|(distance, _)| *distance > reach));
        let mut keys: Vec<Vec<u8>> = ranked.drain(from..).map(|(_, key)| key).collect();
        if keys.is_empty() && missing > 0 {
            let count = (self.count * 4).max((read + expected) * 3 / 2);
            let count_max = (self.neighbours.rows / usize::from(CANDIDATE_COST))
                .min(cx.eval.format.hnsw.max_scan_tuples as usize);
            let is_worthwhile =
                self.neighbours.has_more && (self.allowed_keys.is_some() || count <= count_max);
            return if is_worthwhile { self.search(count, cx) } else { self.read_rest() };
        }
        if keys.is_empty() {
            // Changed rows come last, because their distances are unknown and they must not count as found.
            keys = std::mem::take(&mut self.neighbours.changed);
            keys.retain(|key| !self.returned.contains(key));
            self.phase = Phase::End;
        } else {
            self.returned.add(&keys);
        }
        self.read_keys(keys);
    }

    fn read_keys(&mut self, mut keys: Vec<Vec<u8>>) {
        keys.sort_unstable();
        keys.dedup();
        self.scan.read(Cursor::new(Ranges::of_keys(&self.table, keys)));
        self.is_reading = true;
    }

    /// Starts reading all remaining rows that can pass.
    fn read_rest(&mut self) {
        self.method = if self.count == 0 {
            "exact, without the index"
        } else {
            "exact, after too few candidates"
        };
        self.phase = Phase::End;
        if let Some(mut keys) = self.allowed_keys.take() {
            keys.retain(|key| !self.returned.contains(key));
            return self.read_keys(keys);
        }
        self.scan.read(Cursor::new(self.ranges().clone()).without(self.returned.clone()));
        self.is_reading = true;
    }

    fn size_bytes(&self) -> usize {
        let found =
            self.neighbours.ranked.iter().map(|(_, key)| key).chain(&self.neighbours.changed);
        let found = found.take(1).map(|key| size_of::<Vec<u8>>() + key.len()).sum::<usize>();
        let found = found * (self.neighbours.ranked.len() + self.neighbours.changed.len());
        self.entries.as_ref().map_or(0, Entries::size_bytes) + self.returned.size_bytes() + found
    }
}

impl Operator for NearestScan {
    fn removed(&self) -> u64 {
        self.scan.removed()
    }

    fn key_use(&self) -> KeyUse {
        KeyUse { keys: self.returned.len() as u64, search: self.method, ..self.scan.key_use() }
    }

    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        loop {
            if self.is_reading {
                match self.scan.step(cx)? {
                    Progress::Done => self.is_reading = false,
                    progress => return Ok(progress),
                }
            }
            if matches!(self.phase, Phase::End) {
                return Ok(Progress::Done);
            }
            if cx.rows == 0 {
                return Ok(Progress::Yield);
            }
            let was_computing = matches!(self.phase, Phase::Vector(_));
            self.advance(cx)?;
            let bytes = self.size_bytes();
            cx.memory.resize(&mut self.reservation, bytes)?;
            if was_computing && self.vector.is_empty() {
                // A subquery has yielded, perhaps to wait for other nodes.
                return Ok(Progress::Yield);
            }
        }
    }
}
