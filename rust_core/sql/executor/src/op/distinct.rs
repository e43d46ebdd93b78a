//! DISTINCT and DISTINCT ON: streams the first row of each key.

use phantom_base::Result;
use phantom_ir::bound::SortKey;
use phantom_types::{Column, TypeId};

use super::Sort;
use crate::operator::{Operator, Progress, StepContext};
use crate::row_store::first_of_runs;
use crate::spill::SeenRows;

/// Distinct over some columns; the others are carried along.
pub(crate) struct Distinct {
    /// `None` once it has ended.
    input: Option<Box<dyn Operator>>,
    seen: SeenRows,
    /// The types and sort keys of its input, if it must keep that order.
    order: Option<(Vec<TypeId>, Vec<SortKey>)>,
    /// Restores that order among the spilled rows, which follow all others.
    sorted_rest: Option<Sort>,
}

impl Distinct {
    /// Compares the columns at `over`. If it spills, the order of rows changes.
    pub fn new(input: Box<dyn Operator>, over: Vec<usize>) -> Self {
        Self { input: Some(input), seen: SeenRows::new(over), order: None, sorted_rest: None }
    }

    /// Like `new`, but keeps the order of rows with these types, which are sorted by `keys`.
    pub fn in_order(
        input: Box<dyn Operator>,
        over: Vec<usize>,
        types: &[TypeId],
        keys: &[SortKey],
    ) -> Box<dyn Operator> {
        let leading: Vec<SortKey> =
            keys.iter().copied().take_while(|key| over.contains(&key.target.into())).collect();
        if over.iter().all(|at| leading.iter().any(|key| usize::from(key.target) == *at)) {
            return Box::new(Unique { input, keys: leading, last: None });
        }
        let order = (!keys.is_empty()).then(|| (types.to_vec(), keys.to_vec()));
        Box::new(Self { order, ..Self::new(input, over) })
    }
}

impl Operator for Distinct {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();
        while let Some(input) = &mut self.input {
            cx.eval.meter.settle(metered_bytes);
            match input.step(cx)? {
                Progress::Batch(mut batch) => {
                    let kept =
                        self.seen.first_rows(batch.columns(), batch.selection(), cx.memory)?;
                    if !kept.is_empty() {
                        batch.select(kept);
                        return Ok(Progress::Batch(batch.compact()));
                    }
                }
                Progress::Yield => return Ok(Progress::Yield),
                Progress::Done => self.input = None,
            }
        }

        if let Some((types, keys)) = self.order.take().filter(|_| self.seen.has_spilled()) {
            let seen = std::mem::replace(&mut self.seen, SeenRows::new(Vec::new()));
            let rest = Self { input: None, seen, order: None, sorted_rest: None };
            self.sorted_rest = Some(Sort::new(Box::new(rest), &types, keys, None));
        }
        match &mut self.sorted_rest {
            Some(sort) => sort.step(cx),
            None => self.seen.rest(cx),
        }
    }
}

/// Distinct over rows whose equal keys are adjacent. It holds one row.
struct Unique {
    input: Box<dyn Operator>,
    keys: Vec<SortKey>,
    last: Option<Vec<Column>>,
}

impl Operator for Unique {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();
        loop {
            cx.eval.meter.settle(metered_bytes);
            let mut batch = match self.input.step(cx)? {
                Progress::Batch(batch) => batch,
                other => return Ok(other),
            };
            let first = first_of_runs(&self.keys, self.last.as_deref(), &batch);
            let kept: Vec<u32> =
                (0..).zip(first).filter_map(|(row, is_first)| is_first.then_some(row)).collect();
            if let Some(last) = kept.last() {
                self.last =
                    Some(batch.columns().iter().map(|column| column.gather(&[*last])).collect());
                batch.select(kept);
                return Ok(Progress::Batch(batch.compact()));
            }
        }
    }
}
