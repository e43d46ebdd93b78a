//! Hash join: the right side is built, the left side probes.
//!
//! The rows of the right side are chained by key, in input order. For each left batch, the pairs
//! with equal keys are listed within the step's budget, and filtered by the residual conditions. A
//! row with a NULL in its key matches nothing. Without keys all rows form one chain, which gives a
//! nested loop.
//!
//! In a left or full join, unmatched left rows follow the pairs of their batch, padded with NULLs,
//! unless their order matters. In a full join, unmatched right rows come at the end. A semi or anti join returns only left
//! rows. A *swapped* join preserves the right side instead of the left, and returns those rows at the end,
//! when their matches are known.
//!
//! As in PostgreSQL, an error of the right side does not count if an empty left side leaves no result.
//!
//! If the right side exceeds the memory, both sides are partitioned by key into temporary files,
//! and the partitions are joined pair by pair (a Grace hash join).

use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_ir::bound::JoinKind;
use phantom_ir::key_table::{KeyTable, row_key};
use phantom_ir::program::{Program, can_defer, narrow};
use phantom_optimizer::path::Presorted;
use phantom_optimizer::plan::{FedKeys, RuntimeFilter};
use phantom_types::{BATCH_ROWS, Batch, Column, Datum, TypeId};

use super::{Append, SubqueryValues};
use crate::memory::Reservation;
use crate::operator::{Operator, Progress, StepContext};
use crate::row_store::RowStore;
use crate::spill::{Partition, Partitions, Run};

/// The end of a chain.
const NONE: u32 = u32::MAX;
/// The approximate maximum size of a batch of pairs.
const PAIRS_BYTES: usize = 4 << 20;

/// Where a column of a pair comes from.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Side {
    Left(usize),
    Right(usize),
}

/// The configuration of a `HashJoin`.
pub(crate) struct JoinParts {
    pub kind: JoinKind,
    /// Whether the right side is preserved instead of the left. Never set for an inner or a full
    /// join.
    pub is_swapped: bool,
    /// Whether partitions by key are possible.
    pub can_spill: bool,
    /// Whether the sides may call routines with effects. Only a failure of the statement undoes the writes of a failed side.
    pub has_effects: bool,
    /// Set if the output must keep the order of the left side. A spill withdraws that order.
    pub order: Option<Presorted>,
    /// The scans that get the keys of the right side.
    pub feeds: Vec<Arc<RuntimeFilter>>,
    pub left: Box<dyn Operator>,
    pub right: Box<dyn Operator>,
    /// The types of the sides' columns.
    pub left_types: Vec<TypeId>,
    pub right_types: Vec<TypeId>,
    /// The keys of each side, pairwise. Equal values must have equal encodings.
    pub left_keys: Vec<Program>,
    pub right_keys: Vec<Program>,
    /// Conditions on pairs, over `residual_columns`.
    pub residual: Vec<Program>,
    pub residual_columns: Vec<Side>,
    /// Conditions with subqueries, over those columns and the ones that `subqueries` appends.
    pub nested: Vec<Program>,
    pub subqueries: Option<SubqueryValues>,
    /// The columns of its batches.
    pub output: Vec<Side>,
}

/// The batch of the left side that is being joined.
struct Probe {
    batch: Batch,
    /// The first candidate of each row.
    heads: Vec<u32>,
    matched: Vec<bool>,
    row: usize,
    /// The rows before this one have been returned if they are unmatched.
    padded: usize,
    /// The next candidate of `row`.
    candidate: u32,
    /// The approximate size of a row.
    row_bytes: usize,
    /// The pairs whose subqueries are running, as left and right rows.
    waiting: Option<Pairs>,
}

/// Rows of the probe, and their partners among the built rows.
type Pairs = (Vec<u32>, Vec<u32>);

/// The two sides while they are partitioned.
struct Spill {
    left: Partitions,
    right: Partitions,
    /// How many of the rows that were built have been moved.
    moved: usize,
}

/// The operator of a hash join.
pub(crate) struct HashJoin {
    /// The feeds that are still collecting, each with its keys so far.
    fed: Vec<(Arc<RuntimeFilter>, FedKeys)>,
    spill: Option<Spill>,
    /// The level at which the current sides would be partitioned.
    level: u32,
    /// Pairs of left and right partitions, and whether each can be split further.
    pending: Vec<(Partition, Partition, bool)>,
    parts: JoinParts,
    built: RowStore,
    table: KeyTable,
    /// The first and the last row of each key.
    chains: Vec<(u32, u32)>,
    /// The row after each in its chain.
    next: Vec<u32>,
    is_built: bool,
    /// The error of the right side, until the left side has a row.
    right_error: Option<Error>,
    /// For a full or swapped join: which right rows have matched, and how many have been examined
    /// since the left side ended.
    right_matched: Vec<bool>,
    right_examined: usize,
    is_left_done: bool,
    probe: Option<Probe>,
    reservation: Reservation,
    /// The reservation for the probe batch, which outlives a step.
    probe_reservation: Reservation,
}

impl HashJoin {
    /// A join that has not begun.
    pub fn new(parts: JoinParts) -> Self {
        assert_eq!(parts.left_keys.len(), parts.right_keys.len(), "keys come in pairs");
        Self {
            fed: parts.feeds.iter().map(|feed| (Arc::clone(feed), feed.begin())).collect(),
            spill: None,
            level: 0,
            pending: Vec::new(),
            built: RowStore::new(&parts.right_types),
            parts,
            table: KeyTable::default(),
            chains: Vec::new(),
            next: Vec::new(),
            is_built: false,
            right_error: None,
            right_matched: Vec::new(),
            right_examined: 0,
            is_left_done: false,
            probe: None,
            reservation: Reservation::new("HashJoin"),
            probe_reservation: Reservation::new("HashJoin"),
        }
    }

    /// Begins anew with other sides, after its end.
    pub fn restart(&mut self, sides: (Box<dyn Operator>, Box<dyn Operator>), can_spill: bool) {
        (self.parts.left, self.parts.right) = sides;
        (self.level, self.parts.can_spill) = (0, can_spill);
    }

    /// Adds a batch of the right side to the hash table.
    fn build(&mut self, batch: &Batch, cx: &mut StepContext<'_>) -> Result<()> {
        let keys = run_all(&mut self.parts.right_keys, batch, cx)?;
        self.fed.retain_mut(|(feed, fed)| {
            fed.avoids_scan = cx.storage.records_reads();
            feed.add(fed, &keys, batch.rows())
        });
        let mut key = Vec::with_capacity(64);
        for row in 0..batch.rows() {
            let number = u32::try_from(self.next.len()).expect("the memory limit bounds the count");
            self.next.push(NONE);
            if row_key(&keys, row, &mut key) {
                continue;
            }
            let (chain, is_new) = self.table.insert(&key);
            if is_new {
                self.chains.push((number, number));
                continue;
            }
            let (_, last) =
                self.chains.get_mut(chain as usize).expect("each key has a chain of rows");
            *self.next.get_mut(*last as usize).expect("each row has a chain link") = number;
            *last = number;
        }
        self.built.push(batch);
        // In a full join each row has a flag, too.
        let links = self.next.len() * (size_of::<u32>() + 1) + self.chains.len() * 8;
        let bytes = self.built.size_bytes() + self.table.size_bytes() + links;
        let fed: usize = self.fed.iter().map(|(_, fed)| fed.size_bytes()).sum();
        if cx.memory.try_resize(&mut self.reservation, bytes + fed)? {
            return Ok(());
        }
        self.fed.clear();
        if !self.parts.can_spill {
            return cx.memory.resize(&mut self.reservation, bytes);
        }
        self.parts.order.iter().for_each(Presorted::withdraw);
        let [left, right] = [self.level; 2].map(Partitions::new);
        self.spill = Some(Spill { left, right, moved: 0 });
        Ok(())
    }

    /// Moves the built rows, then the rest of both sides, to partitions. Returns whether that is
    /// complete.
    fn partition(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        let metered_bytes = cx.eval.meter.held();
        while let Some(spill) = &mut self.spill {
            cx.eval.meter.settle(metered_bytes);

            // Take the next batch. `is_built` is set once the right side is exhausted.
            let progress = if self.is_built {
                self.parts.left.step(cx)?
            } else if self.built.len() == 0 {
                self.parts.right.step(cx)?
            } else if spill.moved < self.built.len() {
                let rows_max = (PAIRS_BYTES / (self.built.row_bytes() + 1)).clamp(1, BATCH_ROWS);
                let start = spill.moved;
                spill.moved += cx.take(rows_max.min(self.built.len() - start));
                if spill.moved == start {
                    return Ok(false);
                }
                Progress::Batch(self.built.slice(start..spill.moved))
            } else {
                self.clear(cx)?;
                continue;
            };

            // Distribute its rows by the join keys of its side.
            match progress {
                Progress::Batch(batch) => {
                    let (programs, partitions) = if self.is_built {
                        (&mut self.parts.left_keys, &mut spill.left)
                    } else {
                        (&mut self.parts.right_keys, &mut spill.right)
                    };
                    let keys = run_all(programs, &batch, cx)?;
                    partitions.push((batch.columns(), &keys), 0..batch.rows() as u32, cx.memory)?;
                }
                Progress::Yield => return Ok(false),
                Progress::Done if !self.is_built => self.is_built = true,
                Progress::Done => self.finish_partitions(cx)?,
            }
        }
        Ok(true)
    }

    fn finish_partitions(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        let Some(Spill { left, right, .. }) = self.spill.take() else { return Ok(()) };
        let (left, right) = (left.finish(cx.memory)?, right.finish(cx.memory)?);
        // Rows that all went to one partition have one key, so another level would not split them.
        let was_split = right.iter().filter(|partition| partition.run.is_some()).count() > 1;
        self.pending.extend(left.into_iter().zip(right).map(|(a, b)| (a, b, was_split)));
        Ok(())
    }

    /// Drops the built rows.
    fn clear(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        (self.built, self.table) = (RowStore::new(&self.parts.right_types), KeyTable::default());
        (self.chains, self.next, self.right_matched) = (Vec::new(), Vec::new(), Vec::new());
        (self.is_built, self.is_left_done, self.right_examined) = (false, false, 0);
        cx.memory.resize(&mut self.probe_reservation, 0)?;
        cx.memory.resize(&mut self.reservation, 0)
    }

    /// Makes the next pair of partitions the sides; false if there is none.
    fn next_partition(&mut self) -> bool {
        let Some((left, right, can_spill)) = self.pending.pop() else { return false };
        let rows = |run: Option<Run>| -> Box<dyn Operator> {
            match run {
                Some(run) => Box::new(run),
                None => Box::new(Append::new(Vec::new(), Vec::new())),
            }
        };
        (self.level, self.parts.can_spill) = (right.level, can_spill);
        (self.parts.left, self.parts.right) = (rows(left.run), rows(right.run));
        true
    }

    /// Begins a batch of the left side.
    fn begin(&mut self, batch: Batch, cx: &mut StepContext<'_>) -> Result<()> {
        let per_row_bytes = batch.rows() * (size_of::<u32>() + size_of::<bool>());
        cx.memory.resize(&mut self.probe_reservation, batch.size_bytes() + per_row_bytes)?;
        let keys = run_all(&mut self.parts.left_keys, &batch, cx)?;
        let mut key = Vec::with_capacity(64);
        let mut heads = Vec::with_capacity(batch.rows());
        for row in 0..batch.rows() {
            let has_null = row_key(&keys, row, &mut key);
            let chain = if has_null { None } else { self.table.find(&key) };
            let chain = chain.and_then(|chain| self.chains.get(chain as usize));
            heads.push(chain.map_or(NONE, |(head, _)| *head));
        }
        let rows = batch.rows();
        self.probe = Some(Probe {
            candidate: heads.first().copied().unwrap_or(NONE),
            row_bytes: batch.size_bytes() / rows.max(1),
            heads,
            matched: vec![false; rows],
            row: 0,
            padded: 0,
            waiting: None,
            batch,
        });
        Ok(())
    }

    /// The maximum number of pairs in one batch.
    fn pairs_max(&self, probe: &Probe) -> usize {
        (PAIRS_BYTES / (self.built.row_bytes() + probe.row_bytes + 1)).clamp(1, BATCH_ROWS)
    }

    /// The next batch of the probe; `None` when its pairs are all examined.
    fn pairs(&mut self, cx: &mut StepContext<'_>) -> Result<Option<Progress>> {
        loop {
            let Some(mut probe) = self.probe.take() else { return Ok(None) };
            probe.skip_rows_without_candidates();
            if probe.row >= probe.heads.len() && probe.waiting.is_none() {
                let rest = self.remaining_left_rows(&probe);
                return Ok(rest.map(Progress::Batch));
            }
            let batch = self
                .next_pairs(&mut probe, cx)?
                .map(|pairs| self.record_matches(&mut probe, &pairs));
            self.probe = Some(probe);
            match batch {
                None => return Ok(Some(Progress::Yield)),
                Some(batch) if batch.rows() > 0 => return Ok(Some(Progress::Batch(batch))),
                Some(_) => {}
            }
        }
    }

    /// The next pairs that satisfy the residual conditions; `None` if the step ends first.
    fn next_pairs(&mut self, probe: &mut Probe, cx: &mut StepContext<'_>) -> Result<Option<Pairs>> {
        if probe.waiting.is_none() {
            let wanted = cx.take(self.pairs_max(probe));
            if wanted == 0 {
                return Ok(None);
            }
            let needs_all = self.keeps_pairs() || self.parts.is_swapped;
            let mut pairs = probe.list(wanted, &self.next, needs_all);
            cx.give_back(wanted - pairs.0.len());
            let (sides, built) = (&self.parts.residual_columns, &self.built);
            let columns =
                |(lefts, rights): &Pairs| pair_columns(sides, &probe.batch, built, lefts, rights);
            if !self.parts.residual.is_empty() {
                pairs = narrowed(&mut self.parts.residual, &columns(&pairs), pairs, cx)?;
            }
            match &mut self.parts.subqueries {
                Some(subqueries) if !pairs.0.is_empty() => {
                    subqueries.supply(Batch::new(columns(&pairs), pairs.0.len()));
                }
                _ => return Ok(Some(pairs)),
            }
            probe.waiting = Some(pairs);
        }
        let subqueries = self.parts.subqueries.as_mut().expect("the join has subqueries");
        let Some(values) = subqueries.poll(cx)? else { return Ok(None) };
        let pairs = probe.waiting.take().expect("pairs are waiting");
        narrowed(&mut self.parts.nested, values.columns(), pairs, cx).map(Some)
    }

    /// Marks the rows of these pairs as matched, and returns the pairs if the join outputs them.
    fn record_matches(&mut self, probe: &mut Probe, (lefts, rights): &Pairs) -> Batch {
        for left in lefts {
            *probe.matched.get_mut(*left as usize).expect("each row has a flag") = true;
        }
        if self.marks_right_rows() {
            for right in rights {
                *self.right_matched.get_mut(*right as usize).expect("each row has a flag") = true;
            }
        }
        if !self.keeps_pairs() {
            return Batch::new(Vec::new(), 0);
        }
        let padded = self.pads_in_order().then(|| {
            let nulls =
                u32::try_from(self.built.len() - 1).expect("the memory limit bounds the count");
            probe.with_unmatched((lefts, rights), nulls)
        });
        let (lefts, rights) =
            padded.as_ref().map_or((lefts, rights), |(lefts, rights)| (lefts, rights));
        let columns = pair_columns(&self.parts.output, &probe.batch, &self.built, lefts, rights);
        Batch::new(columns, lefts.len())
    }

    /// Whether unmatched left rows come among the pairs. The last built row then consists of NULLs.
    fn pads_in_order(&self) -> bool {
        self.parts.order.is_some() && self.parts.kind == JoinKind::Left
    }

    /// Ends the building of the right side.
    fn finish_build(&mut self) {
        self.is_built = true;
        self.fed.drain(..).for_each(|(feed, keys)| _ = feed.publish(keys));
        if self.marks_right_rows() {
            self.right_matched = vec![false; self.built.len()];
        }
        if self.pads_in_order() {
            let nulls =
                self.parts.right_types.iter().map(|ty| Column::constant(*ty, &Datum::Null, 1));
            self.built.push(&Batch::new(nulls.collect(), 1));
        }
    }

    /// Whether the output depends on which right rows have matched.
    fn marks_right_rows(&self) -> bool {
        self.parts.kind == JoinKind::Full || self.parts.is_swapped
    }

    /// Whether pairs are returned, not left rows.
    fn keeps_pairs(&self) -> bool {
        !matches!(self.parts.kind, JoinKind::Semi | JoinKind::Anti)
    }

    /// The left rows to output once all pairs of their batch are known.
    fn remaining_left_rows(&self, probe: &Probe) -> Option<Batch> {
        let wanted = match self.parts.kind {
            JoinKind::Inner => return None,
            _ if self.parts.is_swapped => return None,
            JoinKind::Left | JoinKind::Full | JoinKind::Anti => false,
            JoinKind::Semi => true,
        };
        let rest = probe.matched.get(probe.padded..).unwrap_or_default();
        let rows = rows_with(rest, probe.padded, wanted);
        if rows.is_empty() {
            return None;
        }
        let columns = self.parts.output.iter().map(|side| match side {
            Side::Left(at) => probe.batch.column(*at).gather(&rows),
            Side::Right(at) => {
                let ty = self.parts.right_types.get(*at).expect("each column has a type");
                Column::constant(*ty, &Datum::Null, rows.len())
            }
        });
        Some(Batch::new(columns.collect(), rows.len()))
    }

    /// The next unmatched right rows, at the end. For a swapped semi join, the matched ones.
    fn remaining_right_rows(&mut self, cx: &mut StepContext<'_>) -> Progress {
        let wanted_flag = self.parts.kind == JoinKind::Semi;
        while self.right_examined < self.right_matched.len() {
            let wanted = cx.take((self.right_matched.len() - self.right_examined).min(BATCH_ROWS));
            if wanted == 0 {
                return Progress::Yield;
            }
            let start = self.right_examined;
            self.right_examined += wanted;
            let flags =
                self.right_matched.get(start..start + wanted).expect("each row has a match flag");
            let rows = rows_with(flags, start, wanted_flag);
            if rows.is_empty() {
                continue;
            }

            // The left side's columns are NULL.
            let columns = self.parts.output.iter().map(|side| match side {
                Side::Left(at) => {
                    let ty = self.parts.left_types.get(*at).expect("each column has a type");
                    Column::constant(*ty, &Datum::Null, rows.len())
                }
                Side::Right(at) => self
                    .built
                    .columns()
                    .get(*at)
                    .expect("the column is in the join's right side")
                    .gather(&rows),
            });
            return Progress::Batch(Batch::new(columns.collect(), rows.len()));
        }
        Progress::Done
    }
}

/// The numbers of the rows whose flag is `wanted`; the first is `start`.
fn rows_with(flags: &[bool], start: usize, wanted: bool) -> Vec<u32> {
    let is_wanted = |(_, flag): &(u32, &bool)| **flag == wanted;
    (start as u32..).zip(flags).filter(is_wanted).map(|(row, _)| row).collect()
}

impl Operator for HashJoin {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        loop {
            match self.join_sides(cx)? {
                Progress::Done => self.clear(cx)?,
                other => return Ok(other),
            }
            if !self.next_partition() {
                return Ok(Progress::Done);
            }
        }
    }
}

impl HashJoin {
    /// Joins the current sides, or partitions them.
    fn join_sides(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();

        // Build the hash table from the right side, until it ends, fails or spills.
        while !self.is_built && self.spill.is_none() && self.right_error.is_none() {
            cx.eval.meter.settle(metered_bytes);
            match self.parts.right.step(cx) {
                Ok(Progress::Batch(batch)) => self.build(&batch, cx)?,
                Ok(Progress::Yield) => return Ok(Progress::Yield),
                Ok(Progress::Done) => self.finish_build(),
                Err(error)
                    if can_defer(&error) && !self.parts.has_effects && !self.marks_right_rows() =>
                {
                    self.right_error = Some(error);
                }
                Err(error) => return Err(error),
            }
        }
        if let Some(error) = &self.right_error {
            return match self.parts.left.step(cx)? {
                Progress::Batch(_) => Err(error.clone()),
                other => Ok(other),
            };
        }
        if self.spill.is_some() {
            return Ok(if self.partition(cx)? { Progress::Done } else { Progress::Yield });
        }

        // Skip the left side if an empty right side leaves no result.
        let needs_right = matches!(self.parts.kind, JoinKind::Inner | JoinKind::Semi);
        if self.built.len() == 0 && (needs_right || self.parts.is_swapped) {
            return Ok(Progress::Done);
        }

        // Probe with the left side, one batch at a time.
        loop {
            cx.eval.meter.settle(metered_bytes);
            if let Some(progress) = self.pairs(cx)? {
                return Ok(progress);
            }
            if self.is_left_done {
                return Ok(self.remaining_right_rows(cx));
            }
            match self.parts.left.step(cx)? {
                Progress::Batch(batch) => self.begin(batch, cx)?,
                Progress::Done if self.marks_right_rows() => self.is_left_done = true,
                other => return Ok(other),
            }
        }
    }
}

impl Probe {
    fn skip_rows_without_candidates(&mut self) {
        while self.candidate == NONE && self.row < self.heads.len() {
            self.row += 1;
            self.candidate = self.heads.get(self.row).copied().unwrap_or(NONE);
        }
    }

    /// Merges into pairs the rows that are known to have no match, each with the right row `nulls`.
    fn with_unmatched(&mut self, (lefts, rights): (&[u32], &[u32]), nulls: u32) -> Pairs {
        let decided = self.matched.get(self.padded..self.row).unwrap_or_default();
        let unmatched = rows_with(decided, self.padded, false).into_iter().map(|row| (row, nulls));
        self.padded = self.row;
        let mut all: Vec<(u32, u32)> = lefts.iter().copied().zip(rights.iter().copied()).collect();
        all.extend(unmatched);
        all.sort_by_key(|(left, _)| *left);
        all.into_iter().unzip()
    }

    /// Lists up to `wanted` candidate pairs, as left and right rows. Unless `needs_all` is set,
    /// rows that have already matched are skipped.
    fn list(&mut self, wanted: usize, next: &[u32], needs_all: bool) -> (Vec<u32>, Vec<u32>) {
        let (mut lefts, mut rights) = (Vec::with_capacity(wanted), Vec::with_capacity(wanted));
        while lefts.len() < wanted && self.row < self.heads.len() {
            let is_decided = !needs_all && self.matched.get(self.row) == Some(&true);
            if self.candidate == NONE || is_decided {
                self.candidate = NONE;
                self.skip_rows_without_candidates();
                continue;
            }
            lefts.push(self.row as u32);
            rights.push(self.candidate);
            self.candidate = next.get(self.candidate as usize).copied().unwrap_or(NONE);
        }
        (lefts, rights)
    }
}

fn run_all(programs: &mut [Program], batch: &Batch, cx: &StepContext<'_>) -> Result<Vec<Column>> {
    let run = |program: &mut Program| program.run(batch.columns(), batch.selection(), cx.eval);
    programs.iter_mut().map(run).collect()
}

/// The pairs for whose `columns` all conditions are true.
fn narrowed(
    conditions: &mut [Program],
    columns: &[Column],
    (lefts, rights): Pairs,
    cx: &StepContext<'_>,
) -> Result<Pairs> {
    Ok(match narrow(conditions, columns, lefts.len(), cx.eval)? {
        Some(kept) => (pick(&lefts, &kept), pick(&rights, &kept)),
        None => (lefts, rights),
    })
}

fn pick(rows: &[u32], kept: &[u32]) -> Vec<u32> {
    kept.iter().filter_map(|at| rows.get(*at as usize).copied()).collect()
}

fn pair_columns(
    sides: &[Side],
    left: &Batch,
    right: &RowStore,
    lefts: &[u32],
    rights: &[u32],
) -> Vec<Column> {
    let column = |side: &Side| match side {
        Side::Left(at) => left.column(*at).gather(lefts),
        Side::Right(at) => {
            right.columns().get(*at).expect("the column is in the join's right side").gather(rights)
        }
    };
    sides.iter().map(column).collect()
}
