//! Operators that use the order of their input to end early.
//!
//! A scan may leave its ordered path at any time (`Presorted`). The rows that these operators have
//! passed on by then are final, and the rest is treated as unordered.

use phantom_base::Result;
use phantom_base::sync::{Arc, JobMutex};
use phantom_ir::bound::SortKey;
use phantom_ir::program::Program;
use phantom_optimizer::path::Presorted;
use phantom_types::{Batch, Column, TypeId};

use super::Sort;
use crate::memory::Reservation;
use crate::operator::{Operator, Progress, StepContext};
use crate::row_store::compare_across;

fn slice(columns: &[Column], rows: std::ops::Range<usize>) -> Vec<Column> {
    columns.iter().map(|column| column.slice(rows.clone())).collect()
}

/// ORDER BY over presorted rows. It sorts and returns each finished run of groups that tie on the
/// presorted keys, and passes rows through if all keys are presorted.
pub(crate) struct IncrementalSort {
    runs: Runs,
    sort: Option<Sort>,
    types: Vec<TypeId>,
    /// The number of rows that are still needed.
    bound: Option<usize>,
}

/// The input, cut into runs of whole groups. It ends after each run.
#[derive(Clone)]
struct Runs(Arc<JobMutex<RunState>>);

struct RunState {
    /// `None` once it has ended.
    input: Option<Box<dyn Operator>>,
    keys: Vec<SortKey>,
    presorted: Presorted,
    /// Rows that were read and not passed on.
    pending: Option<Batch>,
    /// The last row of the current run, while its group may go on.
    last: Option<Vec<Column>>,
    is_cut: bool,
    reservation: Reservation,
}

impl IncrementalSort {
    /// Sorts rows of these types. With a bound, only that many rows are needed.
    pub fn new(
        input: Box<dyn Operator>,
        types: &[TypeId],
        keys: Vec<SortKey>,
        (bound, presorted): (Option<usize>, Presorted),
    ) -> Self {
        let (input, reservation) = (Some(input), Reservation::new("Incremental Sort"));
        let state = RunState {
            input,
            keys,
            presorted,
            pending: None,
            last: None,
            is_cut: false,
            reservation,
        };
        Self {
            runs: Runs(Arc::new(JobMutex::new(state))),
            sort: None,
            types: types.to_vec(),
            bound,
        }
    }
}

impl RunState {
    fn next_batch(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if let Some(batch) = self.pending.take() {
            cx.memory.resize(&mut self.reservation, 0)?;
            return Ok(Progress::Batch(batch));
        }
        let Some(input) = &mut self.input else { return Ok(Progress::Done) };
        let progress = input.step(cx)?;
        match &progress {
            Progress::Batch(batch) => self.presorted.add_rows(batch.rows()),
            Progress::Done => self.input = None,
            Progress::Yield => {}
        }
        Ok(progress)
    }

    fn keep(&mut self, batch: Batch, cx: &mut StepContext<'_>) -> Result<()> {
        cx.memory.resize(&mut self.reservation, batch.size_bytes())?;
        self.pending = Some(batch);
        Ok(())
    }

    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if std::mem::take(&mut self.is_cut) {
            return Ok(Progress::Done);
        }
        let batch = match self.next_batch(cx)? {
            Progress::Batch(batch) => batch,
            other => return Ok(other),
        };
        let keys = self.keys.get(..self.presorted.keys()).unwrap_or_default();
        if keys.is_empty() {
            return Ok(Progress::Batch(batch));
        }
        let (columns, rows) = (batch.columns(), batch.rows());
        let differs =
            |row: (&[Column], usize)| compare_across(keys, row, (columns, rows - 1)).is_ne();
        if let Some(end) = (0..rows).rev().find(|row| differs((columns, *row))).map(|row| row + 1) {
            (self.last, self.is_cut) = (None, true);
            self.keep(Batch::new(slice(columns, end..rows), rows - end), cx)?;
            return Ok(Progress::Batch(Batch::new(slice(columns, 0..end), end)));
        }
        if self.last.as_ref().is_some_and(|last| differs((last, 0))) {
            self.last = None;
            self.keep(batch, cx)?;
            return Ok(Progress::Done);
        }
        self.last = Some(slice(columns, rows - 1..rows));
        Ok(Progress::Batch(batch))
    }
}

impl Operator for Runs {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        self.0.lock().step(cx)
    }
}

impl Operator for IncrementalSort {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let batch = loop {
            if let Some(sort) = &mut self.sort {
                match sort.step(cx)? {
                    Progress::Batch(batch) => break batch,
                    Progress::Yield => return Ok(Progress::Yield),
                    Progress::Done => self.sort = None,
                }
            }
            let mut state = self.runs.0.lock();
            match state.next_batch(cx)? {
                Progress::Batch(batch) if state.presorted.keys() == state.keys.len() => {
                    break batch;
                }
                Progress::Batch(batch) => state.pending = Some(batch),
                other => return Ok(other),
            }
            let input = Box::new(self.runs.clone());
            self.sort = Some(Sort::new(input, &self.types, state.keys.clone(), self.bound));
        };
        self.bound = self.bound.map(|bound| bound.saturating_sub(batch.rows()));
        Ok(Progress::Batch(batch))
    }
}

/// Passes on the rows of the first groups of presorted keys, for a GROUP BY or DISTINCT whose first
/// results are needed. Each such group gives at least one result.
pub(crate) struct FirstGroups {
    /// `None` once enough groups have ended.
    input: Option<Box<dyn Operator>>,
    /// The values of the sort keys, and the keys over those values.
    programs: Vec<Program>,
    keys: Vec<SortKey>,
    presorted: Presorted,
    /// The number of groups that must still end.
    left: u64,
    /// The keys of the previous row.
    last: Option<Vec<Column>>,
}

impl FirstGroups {
    /// Passes on at least `groups` groups.
    pub fn new(
        input: Box<dyn Operator>,
        programs: Vec<Program>,
        presorted: Presorted,
        groups: u64,
    ) -> Self {
        // Only equality matters.
        let key = |target| SortKey { target, descending: false, nulls_first: false };
        let keys = (0..).take(programs.len()).map(key).collect();
        Self { input: Some(input), programs, keys, presorted, left: groups.max(1), last: None }
    }
}

impl Operator for FirstGroups {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let Some(input) = &mut self.input else { return Ok(Progress::Done) };
        let batch = match input.step(cx)? {
            Progress::Batch(batch) if self.presorted.keys() > 0 => batch,
            other => return Ok(other),
        };
        let (count, rows, metered_bytes) =
            (self.presorted.keys(), batch.rows(), cx.eval.meter.held());
        let run = |program: &mut Program| program.run(batch.columns(), batch.selection(), cx.eval);
        let values = self.programs.iter_mut().take(count).map(run).collect::<Result<Vec<_>>>()?;
        cx.eval.meter.settle(metered_bytes);
        let keys = self.keys.get(..values.len()).unwrap_or_default();
        for row in 0..rows {
            let before = match row.checked_sub(1) {
                Some(before) => Some((values.as_slice(), before)),
                None => self.last.as_deref().map(|last| (last, 0)),
            };
            let is_new = before
                .is_some_and(|previous| compare_across(keys, previous, (&values, row)).is_ne());
            self.left -= u64::from(is_new);
            if self.left == 0 {
                self.input = None;
                let first = Batch::new(slice(batch.columns(), 0..row), row);
                return Ok(if row == 0 { Progress::Done } else { Progress::Batch(first) });
            }
        }
        self.last = Some(slice(&values, rows - 1..rows));
        Ok(Progress::Batch(batch))
    }
}

/// Passes on rows until one has come in order, for `min` or `max`.
pub(crate) struct FirstRow {
    /// `None` once that row has come.
    pub input: Option<Box<dyn Operator>>,
    pub presorted: Presorted,
}

impl Operator for FirstRow {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let Some(input) = &mut self.input else { return Ok(Progress::Done) };
        let progress = input.step(cx)?;
        if matches!(progress, Progress::Batch(_)) && self.presorted.keys() > 0 {
            self.input = None;
        }
        Ok(progress)
    }
}
