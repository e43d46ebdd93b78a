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

use phantom_base::sync::Arc;
use phantom_base::{Result, Set};
use phantom_query::bound::{Expr, ExprKind, Query};
use phantom_query::catalog::{Index, Table};
use phantom_types::vector::SearchSettings;
use phantom_types::{BATCH_ROWS, Datum};

use super::access::LOOKED_UP_MAX;
use super::read::{KEY_BYTES, Named, without};
use super::{Access, Order, Part, Presorted};
use crate::memory::Reservation;
use crate::op::{Scan, ScanParts};
use crate::operator::{KeyUse, Operator, Progress, StepContext};
use crate::program::Source;
use crate::storage::{Neighbours, VectorSearch};

/// A range of the primary key up to this size is read whole.
const RANGE_BYTES_MAX: u64 = 4 << 20;
/// Finding and looking up one candidate costs about as much as scanning this many rows.
const CANDIDATE_COST: usize = 16;
/// Distances of the index that differ by less than this fraction may be in either order in SQL.
const TIE: f32 = 1e-5;

/// An order by distance that an index serves.
#[derive(Clone, Copy)]
pub(crate) struct Nearest<'a> {
    pub index: &'a Index,
    /// The sort key, and its operand that is the same for all rows.
    pub distance: &'a Expr,
    pub vector: &'a Expr,
}

impl<'a> Nearest<'a> {
    /// The search that replaces `access`, if there is one.
    pub fn of(
        (table, relation): (&'a Table, u16),
        order: Option<&Order<'a>>,
        access: &Access,
        settings: SearchSettings,
    ) -> Option<Self> {
        let (distance, key) = *order?.keys().first()?;
        let ExprKind::Call(procedure, sides) = &distance.kind else { return None };
        let [left, right] = sides.as_slice() else { return None };
        let has_better = matches!(access, Access::Keys(_)) || access.sorted().is_some();
        if has_better || key.descending || key.nulls_first || !settings.uses_index {
            return None;
        }
        table.indexes.iter().find_map(|index| {
            index.hnsw.filter(|hnsw| hnsw.metric.procedure() == *procedure)?;
            let column = Part::Column(index.columns().next()?);
            let mut sides = [(left, right), (right, left)].into_iter();
            let (_, vector) = sides.find(|(side, _)| column.is(side, relation))?;
            is_fixed(vector).then_some(Self { index, distance, vector })
        })
    }
}

/// Whether an expression has one value for all rows, which a second evaluation also yields.
fn is_fixed(expr: &Expr) -> bool {
    let is_of_query = |source: &Source| matches!(source, Source::Subquery(_) | Source::Failure(_));
    !expr.draws()
        && Source::of_all([expr]).iter().all(is_of_query)
        && !expr.any(&mut |it| matches!(&it.kind, ExprKind::Subquery(it) if !is_repeatable(&it.nested.query)))
}

fn is_repeatable(query: &Query) -> bool {
    let mut is_plain = query.locks.is_empty() && !query.draws() && query.derived().next().is_none();
    query.for_each_query(&mut |inside| is_plain &= is_repeatable(inside));
    is_plain
}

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
    /// The access paths of the conditions.
    access: Access,
    named: Named,
    /// Whether `named` has the keys of all rows that can pass.
    is_bounded: bool,
    /// The last search: its count, and its result with the nearest row last.
    count: usize,
    found: Neighbours,
    /// The keys that were read, and the greatest distance among them.
    returned: Set<Vec<u8>>,
    reach: f32,
    method: &'static str,
    held: Reservation,
}

impl NearestScan {
    /// `vector` yields one row, with the value of `Nearest::vector`.
    pub fn new(
        mut parts: ScanParts,
        nearest: Nearest<'_>,
        order: &Order<'_>,
        vector: Box<dyn Operator>,
    ) -> Self {
        let access = std::mem::replace(&mut parts.access, Access::Keys(Vec::new()));
        let (table, wanted) = (Arc::clone(&parts.table), parts.first_rows);
        let scan = Scan::new(ScanParts { first_rows: BATCH_ROWS, ..parts });
        Self {
            phase: if scan.is_exhausted() { Phase::End } else { Phase::Vector(vector) },
            scan,
            is_reading: false,
            table,
            index: nearest.index.storage_id,
            vector: Arc::default(),
            wanted,
            sort: order.presorted.clone(),
            access,
            named: Named::default(),
            is_bounded: false,
            count: 0,
            found: Neighbours::default(),
            returned: Set::new(),
            reach: f32::NEG_INFINITY,
            method: "",
            held: Reservation::new("Index Scan"),
        }
    }

    /// Does one unit of work towards the next rows to read.
    fn advance(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        match &mut self.phase {
            Phase::Vector(input) => match input.step(cx)? {
                Progress::Batch(batch) => {
                    if let Some(Datum::Vector(vector)) =
                        batch.columns().first().map(|it| it.datum(0))
                    {
                        self.vector = vector;
                    }
                }
                Progress::Yield => {}
                Progress::Done => self.phase = Phase::Bounds,
            },
            Phase::Bounds => return self.collect(cx),
            Phase::Candidates => return self.read_candidates(cx),
            Phase::End => unreachable!("the caller has checked"),
        }
        Ok(())
    }

    /// Collects keys through the access paths of the conditions, and then starts the search.
    fn collect(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        while let Access::Index(entries) = &mut self.access {
            let named = &mut self.named;
            let is_first = named.at == 0 && named.keys.is_empty();
            if named.keys.len() > LOOKED_UP_MAX
                || named.bytes > (LOOKED_UP_MAX * KEY_BYTES).min(cx.memory.spare_bytes())
                || is_first && !cx.storage.is_as_new_as(&self.table)?
            {
                self.access = std::mem::replace(&mut *entries.instead, Access::Keys(Vec::new()));
                self.named = Named::default();
            } else if named.at == entries.places.len() {
                named.keys.sort_unstable();
                self.is_bounded = true;
                break;
            } else if cx.take(1) == 0 {
                return Ok(());
            } else {
                named.read(entries, cx)?;
            }
        }
        if let Access::Range { start, end } = &self.access
            && (start.is_some() || end.is_some())
            && cx.storage.size_bytes(&self.table, (start.as_deref(), end.as_deref()))?
                <= RANGE_BYTES_MAX
        {
            return self.read_rest(cx);
        }
        self.search(self.wanted.max(cx.eval.format.hnsw.ef_search as usize), cx)
    }

    fn search(&mut self, count: usize, cx: &mut StepContext<'_>) -> Result<()> {
        let among = self.is_bounded.then_some(self.named.keys.as_slice());
        let search = VectorSearch { index: self.index, vector: &self.vector, count, among };
        let Some(mut found) = cx.storage.nearest(&self.table, search) else {
            return self.read_rest(cx);
        };
        cx.take(count);
        self.method =
            if self.is_bounded { "exact, among the rows of another index" } else { "hnsw" };
        found.ranked.retain(|(_, key)| !self.returned.contains(key));
        found.ranked.reverse();
        (self.count, self.found, self.phase) = (count, found, Phase::Candidates);
        Ok(())
    }

    /// Starts reading the next candidates, or decides what follows them.
    fn read_candidates(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        let (passed, read) = (self.sort.rows(), self.returned.len());
        let missing = self.wanted.saturating_sub(passed);
        // The rows that passed so far predict how many candidates the missing ones take.
        let expected = missing * read.max(1) / passed.max(1);
        let ranked = &mut self.found.ranked;
        let from = ranked.len().saturating_sub(expected.min(read.max(self.wanted)).max(missing));
        if let Some((farthest, _)) = ranked.get(from) {
            self.reach = self.reach.max(*farthest);
        }
        // A wider search may find rows that are nearer than those already read. They, and ties, are always read.
        let reach = self.reach + self.reach.abs() * TIE;
        let from = from.min(ranked.partition_point(|(distance, _)| *distance > reach));
        let mut keys: Vec<Vec<u8>> = ranked.drain(from..).map(|(_, key)| key).collect();
        if keys.is_empty() && missing > 0 {
            let count = (self.count * 4).max((read + expected) * 3 / 2);
            let count_max = (self.found.rows / CANDIDATE_COST)
                .min(cx.eval.format.hnsw.max_scan_tuples as usize);
            let is_worthwhile = self.found.has_more && (self.is_bounded || count <= count_max);
            return if is_worthwhile { self.search(count, cx) } else { self.read_rest(cx) };
        }
        if keys.is_empty() {
            // Changed rows come last, because their distances are unknown and they must not count as found.
            keys = std::mem::take(&mut self.found.changed);
            keys.retain(|key| !self.returned.contains(key));
            self.phase = Phase::End;
        } else {
            self.returned.extend(keys.iter().cloned());
        }
        self.read_keys(keys);
        Ok(())
    }

    fn read_keys(&mut self, mut keys: Vec<Vec<u8>>) {
        keys.sort_unstable();
        keys.dedup();
        self.scan.read(Access::Keys(keys), None);
        self.is_reading = true;
    }

    /// Starts reading all remaining rows that can pass.
    fn read_rest(&mut self, cx: &StepContext<'_>) -> Result<()> {
        self.method = if self.count == 0 {
            "exact, without the index"
        } else {
            "exact, after too few candidates"
        };
        self.phase = Phase::End;
        if self.is_bounded {
            let mut keys = std::mem::take(&mut self.named.keys);
            keys.retain(|key| !self.returned.contains(key));
            self.read_keys(keys);
            return Ok(());
        }
        let Access::Range { start, end } = &self.access else {
            unreachable!("the last way is a range of the table");
        };
        let mut source =
            cx.storage.scan_unordered(&self.table, start.as_deref(), end.as_deref())?;
        if !self.returned.is_empty() {
            source = without(source, self.returned.clone());
        }
        self.scan.read(self.access.clone(), Some(source));
        self.is_reading = true;
        Ok(())
    }

    fn size_bytes(&self) -> usize {
        let keys = self.returned.len() + self.found.ranked.len() + self.found.changed.len();
        self.named.bytes + keys * (size_of::<Vec<u8>>() + self.returned.first().map_or(0, Vec::len))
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
            cx.memory.resize(&mut self.held, bytes)?;
            if was_computing && self.vector.is_empty() {
                // A subquery has yielded, perhaps to wait for other nodes.
                return Ok(Progress::Yield);
            }
        }
    }
}
