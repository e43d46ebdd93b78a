//! Hash aggregation: each key gets a group number, and each group a state.
//!
//! For each batch, keys are computed and looked up, then each aggregate consumes the batch with its
//! group numbers. FILTER and DISTINCT narrow the rows of one aggregate. With ORDER BY, rows are
//! buffered until the input ends. Without keys there is exactly one group, even for empty input.

use phantom_agg::{Groups, States};
use phantom_base::Result;
use phantom_types::{BATCH_ROWS, Batch, Column, Selection, TypeId, codec};

use super::ordered::OrderedRows;
use super::rows::value_bytes;
use super::{Operator, Progress, StepContext};
use crate::bound::SortKey;
use crate::execute::key_table::{KeyTable, repeats, row_key};
use crate::execute::memory::Reservation;
use crate::execute::program::Program;

/// One aggregate of a grouping.
pub(in crate::execute) struct Aggregator {
    states: States,
    /// Its arguments, so many, then what else its rows are sorted by.
    operands: Vec<Program>,
    arguments: usize,
    filter: Option<Program>,
    /// Group and arguments of all rows so far, of an aggregate over distinct values.
    seen: Option<KeyTable>,
    /// Its rows, if their order matters: they wait for the last one.
    ordered: Option<OrderedRows>,
}

/// How far an aggregate has come with rows that waited for their order.
enum Fed {
    /// The rows of the step are used up.
    Nothing,
    /// There may be more.
    Some,
    All,
}

impl Aggregator {
    /// An aggregate of its first operands, so many, over the rows that pass `filter`. With a `sort` it
    /// takes them in that order, whose targets are operands.
    pub fn new(
        states: States,
        (operands, arguments): (Vec<Program>, usize),
        filter: Option<Program>,
        (is_distinct, sort): (bool, Vec<SortKey>),
    ) -> Self {
        let types: Vec<TypeId> = operands.iter().map(Program::ty).collect();
        let ordered = (!sort.is_empty()).then(|| OrderedRows::new(&types, sort));
        let seen = is_distinct.then(KeyTable::default);
        Self { states, operands, arguments, filter, seen, ordered }
    }

    /// Accumulates a batch; `groups` has the group of each row, or is empty for the only group.
    fn absorb(&mut self, batch: &Batch, groups: &[u32], cx: &StepContext<'_>) -> Result<()> {
        let rows = batch.rows();
        let mut kept = match &mut self.filter {
            None => None,
            Some(filter) => Some(filter.true_rows(batch.columns(), batch.selection(), cx.eval)?),
        };
        let mut operands = Vec::with_capacity(self.operands.len());
        for operand in &mut self.operands {
            let selection = selection_of(kept.as_deref(), rows);
            operands.push(operand.run(batch.columns(), selection, cx.eval)?);
        }
        let arguments = operands.get(..self.arguments).expect("they come first");
        if let Some(seen) = &mut self.seen {
            let selection = selection_of(kept.as_deref(), rows);
            kept = Some(unseen(seen, arguments, groups, selection));
        }
        let selection = selection_of(kept.as_deref(), rows);
        let narrowed: Vec<u32>;
        let groups = match &kept {
            Some(kept) if !groups.is_empty() => {
                let group = |row: &u32| groups.get(*row as usize).copied();
                narrowed = kept.iter().filter_map(group).collect();
                &narrowed
            }
            _ => groups,
        };
        if let Some(ordered) = &mut self.ordered {
            let mut batch = Batch::new(operands, rows);
            if let Some(kept) = kept {
                batch.select(kept);
                batch = batch.compact();
            }
            ordered.push(&batch, groups);
            return Ok(());
        }
        // Also no rows that count have groups then, none.
        let is_one = groups.is_empty() && !selection.is_empty();
        let of = if is_one { Groups::One(0) } else { Groups::Each(groups) };
        self.states.accumulate(of, arguments, selection, &cx.eval.format)
    }

    /// Accumulates rows that waited for their order, once no more come.
    fn feed(&mut self, cx: &mut StepContext<'_>) -> Result<Fed> {
        let Some(ordered) = &mut self.ordered else { return Ok(Fed::All) };
        if !ordered.sort(cx) {
            return Ok(Fed::Nothing);
        }
        let left = ordered.left();
        if left == 0 {
            self.ordered = None;
            return Ok(Fed::All);
        }
        let rows = cx.take(left.min(BATCH_ROWS));
        if rows == 0 {
            return Ok(Fed::Nothing);
        }
        let (batch, groups) = ordered.take(rows);
        let arguments = batch.columns().get(..self.arguments).expect("they come first");
        let groups = Groups::Each(&groups);
        self.states.accumulate(groups, arguments, batch.selection(), &cx.eval.format)?;
        Ok(Fed::Some)
    }

    fn size_bytes(&self) -> usize {
        let ordered = self.ordered.as_ref().map_or(0, OrderedRows::size_bytes);
        self.states.size_bytes() + self.seen.as_ref().map_or(0, KeyTable::size_bytes) + ordered
    }
}

fn selection_of(kept: Option<&[u32]>, of: usize) -> Selection<'_> {
    kept.map_or(Selection::All(of), |rows| Selection::Rows { rows, of })
}

/// The rows whose group has not seen their arguments.
fn unseen(
    seen: &mut KeyTable,
    arguments: &[Column],
    groups: &[u32],
    selection: Selection<'_>,
) -> Vec<u32> {
    let mut key = Vec::with_capacity(32);
    let mut kept = Vec::with_capacity(selection.len());
    for row in selection.iter() {
        key.clear();
        key.extend_from_slice(&groups.get(row).copied().unwrap_or(0).to_le_bytes());
        for argument in arguments {
            codec::key::encode_column(argument.value(row), &mut key);
        }
        if seen.insert(&key).1 {
            kept.push(row as u32);
        }
    }
    kept
}

/// Groups the rows of `input`. Its columns are the keys, then the aggregates.
pub(in crate::execute) struct HashAggregate {
    input: Box<dyn Operator>,
    keys: Vec<Program>,
    aggregates: Vec<Aggregator>,
    table: KeyTable,
    /// The keys of each group as its first row had them.
    key_columns: Vec<Column>,
    key_bytes: usize,
    groups: usize,
    /// How many aggregates have all their rows.
    fed: usize,
    emitted: usize,
    is_read: bool,
    held: Reservation,
}

impl HashAggregate {
    /// Groups by `keys`; without keys there is exactly one group.
    pub fn new(
        input: Box<dyn Operator>,
        keys: Vec<Program>,
        mut aggregates: Vec<Aggregator>,
    ) -> Self {
        let key_columns = keys.iter().map(|key| Column::new(key.ty())).collect();
        let groups = usize::from(keys.is_empty());
        for aggregate in &mut aggregates {
            aggregate.states.grow(groups);
        }
        Self {
            input,
            keys,
            aggregates,
            table: KeyTable::default(),
            key_columns,
            key_bytes: 0,
            groups,
            fed: 0,
            emitted: 0,
            is_read: false,
            held: Reservation::new("HashAggregate"),
        }
    }

    fn absorb(&mut self, batch: &Batch, cx: &mut StepContext<'_>) -> Result<()> {
        let groups = self.groups_of(batch, cx)?;
        for aggregate in &mut self.aggregates {
            aggregate.states.grow(self.groups);
            aggregate.absorb(batch, &groups, cx)?;
        }
        self.reserve(cx)
    }

    fn reserve(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        let states: usize = self.aggregates.iter().map(Aggregator::size_bytes).sum();
        cx.memory.resize(&mut self.held, self.table.size_bytes() + self.key_bytes + states)
    }

    /// Gives aggregates the rows that waited for their order; whether all have them.
    fn feed(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        while let Some(aggregate) = self.aggregates.get_mut(self.fed) {
            match aggregate.feed(cx)? {
                Fed::Nothing => return Ok(false),
                Fed::Some => self.reserve(cx)?,
                Fed::All => self.fed += 1,
            }
        }
        Ok(true)
    }

    /// The group of each row; new keys make new groups. Empty if there is one group only.
    fn groups_of(&mut self, batch: &Batch, cx: &StepContext<'_>) -> Result<Vec<u32>> {
        if self.keys.is_empty() {
            return Ok(Vec::new());
        }
        let mut columns = Vec::with_capacity(self.keys.len());
        for key in &mut self.keys {
            columns.push(key.run(batch.columns(), batch.selection(), cx.eval)?);
        }
        let mut groups = Vec::with_capacity(batch.rows());
        let mut key = Vec::with_capacity(64);
        for (row, repeats) in repeats(&columns, batch.rows()).into_iter().enumerate() {
            // Neighbours often are of one group.
            if let Some(group) = groups.last().copied().filter(|_| repeats) {
                groups.push(group);
                continue;
            }
            row_key(&columns, row, &mut key);
            let (group, is_new) = self.table.insert(&key);
            if is_new {
                for (to, from) in self.key_columns.iter_mut().zip(&columns) {
                    to.push_from(from, row);
                    self.key_bytes += value_bytes(from.value(row));
                }
            }
            groups.push(group);
        }
        self.groups = self.table.len();
        Ok(groups)
    }

    fn emit(&mut self, rows: usize) -> Result<Batch> {
        let range = self.emitted..self.emitted + rows;
        let mut columns: Vec<Column> =
            self.key_columns.iter().map(|column| column.slice(range.clone())).collect();
        for aggregate in &self.aggregates {
            let ty: TypeId = aggregate.states.ty();
            let mut column = Column::with_capacity(ty, rows);
            for group in range.clone() {
                column.push(&aggregate.states.finish(group)?);
            }
            columns.push(column);
        }
        self.emitted += rows;
        Ok(Batch::new(columns, rows))
    }
}

impl Operator for HashAggregate {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let held = cx.eval.meter.held();
        while !self.is_read {
            cx.eval.meter.settle(held);
            match self.input.step(cx)? {
                Progress::Batch(batch) => self.absorb(&batch, cx)?,
                Progress::Yield => return Ok(Progress::Yield),
                Progress::Done => self.is_read = true,
            }
        }
        if !self.feed(cx)? {
            return Ok(Progress::Yield);
        }
        let left = self.groups - self.emitted;
        if left == 0 {
            return Ok(Progress::Done);
        }
        match cx.take(left.min(BATCH_ROWS)) {
            0 => Ok(Progress::Yield),
            rows => self.emit(rows).map(Progress::Batch),
        }
    }
}
