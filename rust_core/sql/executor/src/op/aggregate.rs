//! Hash aggregation: each key gets a group number, and each group a state.
//!
//! For each batch, keys are computed and looked up, then each aggregate consumes the batch with its
//! group numbers. FILTER and DISTINCT narrow the rows of one aggregate. With ORDER BY, rows are
//! buffered until the input ends. Without keys there is exactly one group, even for empty input.
//!
//! Once the groups fill the memory, rows of other groups are partitioned into temporary files. After
//! the groups have been returned, each partition is aggregated in the same way.

use phantom_base::Result;
use phantom_functions::aggregates::{Groups, States};
use phantom_ir::bound::SortKey;
use phantom_ir::key_table::{KeyTable, repeats, row_key};
use phantom_ir::program::Program;
use phantom_types::{BATCH_ROWS, Batch, Column, Nulls, Selection, TypeId, Values};

use super::ordered::OrderedRows;
use crate::memory::Reservation;
use crate::operator::{Operator, Progress, RewoundSource, StepContext};
use crate::row_store::value_bytes;
use crate::spill::{Partitions, Run, SeenRows};

/// One aggregate of a grouping.
pub(crate) struct Aggregator {
    states: States,
    /// Its arguments, followed by its other sort expressions.
    operands: Vec<Program>,
    arguments: usize,
    filter: Option<Program>,
    /// For DISTINCT: the groups and arguments of all rows so far.
    seen: Option<SeenRows>,
    /// For ORDER BY: its rows, buffered until the input ends.
    ordered: Option<OrderedRows>,
}

/// The progress of feeding buffered rows to an aggregate.
enum FeedProgress {
    /// The step's budget is spent.
    Nothing,
    /// More rows may remain.
    Some,
    All,
}

impl Aggregator {
    /// An aggregate over the first `arguments` operands of the rows that pass `filter`. The keys of
    /// `sort` index the operands.
    pub fn new(
        states: States,
        (operands, arguments): (Vec<Program>, usize),
        filter: Option<Program>,
        (is_distinct, sort): (bool, Vec<SortKey>),
    ) -> Self {
        let types: Vec<TypeId> = operands.iter().map(Program::ty).collect();
        let ordered = (!sort.is_empty()).then(|| OrderedRows::new(&types, sort));
        // Its rows are the operands followed by the group.
        let over = (0..arguments).chain([operands.len()]);
        let seen = is_distinct.then(|| SeenRows::new(over.collect()));
        Self { states, operands, arguments, filter, seen, ordered }
    }

    /// Accumulates a batch; `groups` has the group of each row, or is empty for the only group.
    fn absorb(&mut self, batch: &Batch, groups: &[u32], cx: &mut StepContext<'_>) -> Result<()> {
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
        if let Some(seen) = &mut self.seen {
            operands.push(group_column(groups, rows));
            let selection = selection_of(kept.as_deref(), rows);
            kept = Some(seen.first_rows(&operands, selection, cx.memory)?);
            operands.pop();
        }
        self.accumulate(Batch::new(operands, rows), groups, kept, cx)
    }

    /// Accumulates the `kept` rows of a batch of operands, or buffers them if their order matters.
    fn accumulate(
        &mut self,
        mut batch: Batch,
        groups: &[u32],
        kept: Option<Vec<u32>>,
        cx: &StepContext<'_>,
    ) -> Result<()> {
        let rows = batch.rows();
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
            if let Some(kept) = kept {
                batch.select(kept);
                batch = batch.compact();
            }
            ordered.push(&batch, groups);
            return Ok(());
        }
        // If no row is selected, the empty `groups` is a valid list.
        let is_one = groups.is_empty() && !selection.is_empty();
        let target_groups = if is_one { Groups::One(0) } else { Groups::Each(groups) };
        let arguments =
            batch.columns().get(..self.arguments).expect("the leading columns are the arguments");
        self.states.accumulate(target_groups, arguments, selection, &cx.eval.format)
    }

    /// Accumulates the rows that were spilled or buffered for sorting, after the input has ended.
    fn feed(&mut self, cx: &mut StepContext<'_>) -> Result<FeedProgress> {
        // First the spilled rows, whose last column holds their group numbers.
        match self.seen.as_mut().map(|seen| seen.rest(cx)).transpose()? {
            Some(Progress::Batch(batch)) => {
                let (rows, mut operands) = (batch.rows(), batch.into_columns());
                let Some((_, Values::Oid(groups), _)) = operands.pop().map(Column::into_parts)
                else {
                    unreachable!("the last column holds the group numbers");
                };
                self.accumulate(Batch::new(operands, rows), &groups, None, cx)?;
                return Ok(FeedProgress::Some);
            }
            Some(Progress::Yield) => return Ok(FeedProgress::Nothing),
            Some(Progress::Done) | None => {}
        }

        // Then the buffered rows, which must be fully sorted before any is used.
        let Some(ordered) = &mut self.ordered else { return Ok(FeedProgress::All) };
        if !ordered.sort(cx) {
            return Ok(FeedProgress::Nothing);
        }
        let left = ordered.left();
        if left == 0 {
            ordered.clear();
            return Ok(FeedProgress::All);
        }

        // Accumulate one batch, without the sort keys.
        let rows = cx.take(left.min(BATCH_ROWS));
        if rows == 0 {
            return Ok(FeedProgress::Nothing);
        }
        let (batch, groups) = ordered.take(rows);
        let arguments =
            batch.columns().get(..self.arguments).expect("the leading columns are the arguments");
        let groups = Groups::Each(&groups);
        self.states.accumulate(groups, arguments, batch.selection(), &cx.eval.format)?;
        Ok(FeedProgress::Some)
    }

    fn size_bytes(&self) -> usize {
        let ordered = self.ordered.as_ref().map_or(0, OrderedRows::size_bytes);
        self.states.size_bytes() + ordered
    }
}

fn selection_of(kept: Option<&[u32]>, batch_rows: usize) -> Selection<'_> {
    kept.map_or(Selection::All(batch_rows), |rows| Selection::Rows { rows, of: batch_rows })
}

/// The group of each row as a column; without `groups` all are of group 0.
fn group_column(groups: &[u32], rows: usize) -> Column {
    let groups = if groups.is_empty() { vec![0; rows] } else { groups.to_vec() };
    Column::from_parts(TypeId::OID, Values::Oid(groups), Nulls::none(rows))
}

/// Groups the rows of `input`. Its columns are the keys, then the aggregates.
pub(crate) struct HashAggregate {
    input: Box<dyn Operator>,
    keys: Vec<Program>,
    aggregates: Vec<Aggregator>,
    table: KeyTable,
    /// The key values of each group, taken from its first row.
    key_columns: Vec<Column>,
    key_bytes: usize,
    groups: usize,
    /// The number of aggregates that have received all their rows.
    fed: usize,
    emitted: usize,
    is_input_exhausted: bool,
    /// The rows of other groups, once no more fit. Their keys follow their columns.
    overflow: Option<Partitions>,
    /// The level at which the input would be partitioned; above 0 it is a partition itself.
    level: u32,
    pending: Vec<(Run, u32)>,
    reservation: Reservation,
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
            is_input_exhausted: false,
            overflow: None,
            level: 0,
            pending: Vec::new(),
            reservation: Reservation::new("HashAggregate"),
        }
    }

    fn absorb(&mut self, batch: Batch, cx: &mut StepContext<'_>) -> Result<()> {
        let (mut batch, keys) = self.with_keys(batch, cx)?;
        let mut groups = Vec::new();
        if self.overflow.is_none() {
            match self.groups_of(
                &keys,
                batch.rows(),
                cx.memory.bytes_before_spilling(&self.reservation),
            ) {
                Some(all) => groups = all,
                None => self.overflow = Some(Partitions::new(self.level)),
            }
        }
        if self.overflow.is_some() {
            (batch, groups) = self.spill_new_groups(batch, keys, cx)?;
        }
        if batch.rows() == 0 {
            return Ok(());
        }
        for aggregate in &mut self.aggregates {
            aggregate.states.grow(self.groups);
            aggregate.absorb(&batch, &groups, cx)?;
        }
        let bytes = self.size_bytes();
        let may_spill = self.overflow.is_none() && !self.keys.is_empty();
        if may_spill && !cx.memory.try_resize(&mut self.reservation, bytes)? {
            self.overflow = Some(Partitions::new(self.level));
        }
        cx.memory.resize(&mut self.reservation, bytes)
    }

    /// A batch of the input, and its keys.
    fn with_keys(&mut self, batch: Batch, cx: &StepContext<'_>) -> Result<(Batch, Vec<Column>)> {
        if self.level > 0 {
            let (rows, mut columns) = (batch.rows(), batch.into_columns());
            let keys = columns.split_off(columns.len() - self.keys.len());
            return Ok((Batch::new(columns, rows), keys));
        }
        let run = |key: &mut Program| key.run(batch.columns(), batch.selection(), cx.eval);
        let keys = self.keys.iter_mut().map(run).collect::<Result<_>>()?;
        Ok((batch, keys))
    }

    /// Spills the rows whose groups are not in memory, and returns the others with their groups.
    fn spill_new_groups(
        &mut self,
        batch: Batch,
        keys: Vec<Column>,
        cx: &mut StepContext<'_>,
    ) -> Result<(Batch, Vec<u32>)> {
        let (mut kept, mut groups, mut others) = (Vec::new(), Vec::new(), Vec::new());
        let mut key = Vec::with_capacity(64);
        for row in 0..batch.rows() {
            row_key(&keys, row, &mut key);
            let group = self.table.find(&key);
            if group.is_some() { &mut kept } else { &mut others }.push(row as u32);
            groups.extend(group);
        }
        let left = batch.columns().iter().map(|column| column.gather(&kept)).collect();
        let mut columns = batch.into_columns();
        let width = columns.len();
        columns.extend(keys);
        let overflow = self.overflow.as_mut().expect("the groups fill the memory");
        overflow.push((&columns, columns.split_at(width).1), others, cx.memory)?;
        Ok((Batch::new(left, kept.len()), groups))
    }

    fn drop_groups(&mut self) {
        self.table = KeyTable::default();
        self.key_columns.iter_mut().for_each(|column| *column = Column::new(column.ty()));
        self.aggregates.iter_mut().for_each(|aggregate| aggregate.states.clear());
        (self.key_bytes, self.groups, self.fed, self.emitted) = (0, 0, 0, 0);
    }

    /// Drops the groups, and makes the next partition the input; false if there is none.
    fn next_partition(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        if let Some(overflow) = self.overflow.take() {
            self.pending.extend(overflow.into_runs(cx.memory)?);
        }
        self.drop_groups();
        cx.memory.resize(&mut self.reservation, 0)?;
        let Some((run, level)) = self.pending.pop() else { return Ok(false) };
        (self.input, self.level, self.is_input_exhausted) = (Box::new(run), level, false);
        Ok(true)
    }

    fn size_bytes(&self) -> usize {
        let states: usize = self.aggregates.iter().map(Aggregator::size_bytes).sum();
        self.table.size_bytes() + self.key_bytes + states
    }

    /// Feeds the buffered rows to the aggregates, and returns whether all are done.
    fn feed(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        while let Some(aggregate) = self.aggregates.get_mut(self.fed) {
            match aggregate.feed(cx)? {
                FeedProgress::Nothing => return Ok(false),
                FeedProgress::Some => {
                    let bytes = self.size_bytes();
                    cx.memory.resize(&mut self.reservation, bytes)?;
                }
                FeedProgress::All => self.fed += 1,
            }
        }
        Ok(true)
    }

    /// The group of each row; new keys make new groups. Empty if there is one group only.
    ///
    /// Stops with `None` once the keys exceed `bytes_max`: one batch of wide keys may not fit.
    fn groups_of(&mut self, columns: &[Column], rows: usize, bytes_max: usize) -> Option<Vec<u32>> {
        if columns.is_empty() {
            return Some(Vec::new());
        }
        let mut groups = Vec::with_capacity(rows);
        let mut key = Vec::with_capacity(64);
        for (row, repeats) in repeats(columns, rows).into_iter().enumerate() {
            // Consecutive rows often belong to the same group.
            if let Some(group) = groups.last().copied().filter(|_| repeats) {
                groups.push(group);
                continue;
            }
            row_key(columns, row, &mut key);
            let (group, is_new) = self.table.insert(&key);
            if is_new {
                for (to, from) in self.key_columns.iter_mut().zip(columns) {
                    to.push_from(from, row);
                    self.key_bytes += value_bytes(from.value(row));
                }
                self.groups = self.table.len();
                if self.table.size_bytes() + self.key_bytes > bytes_max {
                    return None;
                }
            }
            groups.push(group);
        }
        Some(groups)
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
    fn rewind(&mut self) -> Option<&mut dyn RewoundSource> {
        if self
            .aggregates
            .iter()
            .any(|aggregate| aggregate.seen.is_some() || aggregate.ordered.is_some())
        {
            return None;
        }
        if std::mem::take(&mut self.is_input_exhausted) {
            self.drop_groups();
            self.groups = usize::from(self.keys.is_empty());
            self.aggregates.iter_mut().for_each(|aggregate| aggregate.states.grow(self.groups));
            self.reservation.forget();
        }
        self.input.rewind().filter(|_| self.overflow.is_none())
    }

    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        loop {
            match self.aggregate_input(cx)? {
                Progress::Done if self.next_partition(cx)? => {}
                progress => return Ok(progress),
            }
        }
    }
}

impl HashAggregate {
    /// Returns the groups of the current input that fit in memory.
    fn aggregate_input(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();
        while !self.is_input_exhausted {
            cx.eval.meter.settle(metered_bytes);
            match self.input.step(cx)? {
                Progress::Batch(batch) => self.absorb(batch, cx)?,
                Progress::Yield => return Ok(Progress::Yield),
                Progress::Done => self.is_input_exhausted = true,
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
