//! A write into a partitioned table, which drives one ordinary writer for each partition that it reaches.
//!
//! Updates and deletes run one partition after the other. New rows, and rows that an update has moved out of
//! their partition, are routed to the inserters in their order, so RETURNING keeps that order too. An
//! incremental statement inserts each moved row before it updates the next, as triggers expect.

use std::collections::VecDeque;

use phantom_base::sync::{Arc, JobMutex};
use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_catalog::Table;
use phantom_ir::bound::Expr;
use phantom_ir::scalar::Scope;
use phantom_types::{Batch, Datum, EvalContext, TypeId};

use crate::check::outside_partition;
use crate::errors::shown_values;
use crate::operator::{Operator, Progress, StepContext, TableKey, Writer};
use crate::statement_writes::EarlierWrites;
use crate::storage::RowWrite;

/// The most rows that are routed in one step.
const RUN_ROWS: usize = 256;

/// Rows of one partition, on their way into its inserter or out of its updater.
#[derive(Clone, Default)]
pub(crate) struct RowQueue(Arc<JobMutex<Queued>>);

#[derive(Default)]
struct Queued {
    rows: Vec<Vec<Datum>>,
    /// Whether the reader has asked for more since the last row arrived.
    is_drained: bool,
    is_closed: bool,
    /// The last row that has left the partition, as its new partition has stored it.
    stored: Option<Vec<Datum>>,
}

impl RowQueue {
    pub fn push(&self, row: Vec<Datum>) {
        let mut queued = self.0.lock();
        queued.rows.push(row);
        queued.is_drained = false;
    }

    pub fn has_rows(&self) -> bool {
        !self.0.lock().rows.is_empty()
    }

    pub fn take_stored(&self) -> Option<Vec<Datum>> {
        self.0.lock().stored.take()
    }
}

/// The operator that reads a queue, whose rows have these types.
pub(crate) struct QueuedRows(pub RowQueue, pub Vec<TypeId>);

impl Operator for QueuedRows {
    fn step(&mut self, _: &mut StepContext<'_>) -> Result<Progress> {
        let mut queued = self.0.0.lock();
        if queued.rows.is_empty() {
            queued.is_drained = true;
            return Ok(if queued.is_closed { Progress::Done } else { Progress::Yield });
        }
        let mut batch = Batch::with_types(&self.1);
        queued.rows.drain(..).for_each(|row| batch.push_row(&row));
        Ok(Progress::Batch(batch))
    }
}

/// The writer of one partition.
pub(crate) struct PartitionWriter {
    pub partition: Arc<Table>,
    pub writer: Box<dyn Writer>,
    pub queue: RowQueue,
    /// For each column of a queued row's destination, its number in the row's origin.
    pub columns: Vec<Option<u16>>,
}

impl PartitionWriter {
    /// Tells an updater how another partition has stored the row that it has passed on.
    fn note_stored(&self, other: &Table, row: &Batch) {
        let value = |name: &str| Some(row.column(usize::from(other.attnum(name)?) - 1).datum(0));
        let values =
            self.partition.columns.iter().map(|column| value(&column.name).unwrap_or(Datum::Null));
        self.queue.0.lock().stored = Some(values.collect());
    }

    fn converted(&self, row: &[Datum]) -> Vec<Datum> {
        let value = |at: &Option<u16>| row.get(usize::from((*at)?) - 1).cloned();
        self.columns.iter().map(|at| value(at).unwrap_or(Datum::Null)).collect()
    }
}

/// Builds the writer that has a number.
type OpenWriter = Box<dyn FnMut(usize, &EvalContext) -> Result<PartitionWriter> + Send>;

/// The configuration of a `PartitionedWrite`.
pub(crate) struct PartitionedParts {
    pub table: Arc<Table>,
    /// The partitioned tables of the statement, for errors.
    pub parents: Vec<Arc<Table>>,
    /// The OIDs of the tables that foreign keys name.
    pub referenced: Set<u32>,
    /// The partition of a new row (`Query::checks`).
    pub route: Expr,
    /// The rows of an INSERT.
    pub source: Option<Box<dyn Operator>>,
    /// The updaters or deleters in their order, each as the OID of its partition and its number for `open`.
    pub modifiers: Vec<(u32, usize)>,
    /// The same for the inserters.
    pub inserters: Map<u32, usize>,
    pub open: OpenWriter,
    /// Set if rows may move. The inserters must then see the writes of the updaters.
    pub shared: Option<EarlierWrites>,
    /// Set for an action of MERGE, whose rows choose the modifier to run.
    pub merged: Option<super::ActionRows>,
}

impl PartitionedParts {
    /// Refuses to move a row that could leave a referenced table, for which a move counts as an update.
    fn check_move(&self, from: &Table) -> Result<()> {
        let parent_of = |table: &Table| {
            let oid = table.partition.as_ref()?.parent;
            self.parents.iter().find(|parent| parent.oid == oid && oid != self.table.oid)
        };
        let mut ancestors = std::iter::successors(parent_of(from), |ancestor| parent_of(ancestor));
        let Some(referenced) = ancestors.find(|ancestor| self.referenced.contains(&ancestor.oid))
        else {
            return Ok(());
        };
        let what = format!(
            "moving a row of \"{}\", which a foreign key references, through its parent",
            referenced.name
        );
        Err(Error::unsupported(what)
            .with_hint(format!("Update that table itself, or reference \"{}\".", self.table.name)))
    }
}

/// The operator of a write into a partitioned table.
pub(crate) struct PartitionedWrite {
    parts: PartitionedParts,
    /// The number of modifiers that have ended.
    ended: usize,
    /// The number of each partition's modifier, by its OID.
    numbers: Map<u32, usize>,
    /// The modifiers that were opened, by their numbers.
    modifiers: Map<usize, PartitionWriter>,
    /// The inserters that were opened, by the OIDs of their partitions.
    inserters: Map<u32, PartitionWriter>,
    unrouted: VecDeque<Vec<Datum>>,
    /// The inserter that has rows left.
    busy_inserter: Option<u32>,
    /// The inserters that have not ended.
    open: Vec<u32>,
    count: u64,
}

impl PartitionedWrite {
    pub fn new(parts: PartitionedParts) -> Self {
        let numbers = parts.modifiers.iter().copied().collect();
        Self {
            parts,
            ended: 0,
            numbers,
            modifiers: Map::new(),
            inserters: Map::new(),
            unrouted: VecDeque::new(),
            busy_inserter: None,
            open: Vec::new(),
            count: 0,
        }
    }

    fn writers(&mut self) -> impl Iterator<Item = &mut Box<dyn Writer>> {
        self.modifiers
            .values_mut()
            .chain(self.inserters.values_mut())
            .map(|partition| &mut partition.writer)
    }

    /// Opens the modifier whose turn it is, and returns its number.
    fn next_modifier(&mut self, cx: &StepContext<'_>) -> Result<Option<usize>> {
        let in_order = |at: usize| self.parts.modifiers.get(at).map(|(_, number)| *number);
        // Once one modifier of a MERGE has ended, no more rows come.
        while self.parts.merged.is_some()
            && self.ended > 0
            && in_order(self.ended).is_some_and(|number| !self.modifiers.contains_key(&number))
        {
            self.ended += 1;
        }

        let chosen = self.parts.merged.as_ref().and_then(|rows| self.numbers.get(&rows.table()?));
        let next = chosen.copied().or_else(|| in_order(self.ended));
        if let Some(number) = next.filter(|candidate| !self.modifiers.contains_key(candidate)) {
            self.modifiers.insert(number, (self.parts.open)(number, cx.eval)?);
        }
        Ok(next)
    }

    /// Passes on the next rows that belong to one partition.
    fn route(&mut self, cx: &StepContext<'_>) -> Result<()> {
        for _ in 0..RUN_ROWS {
            let Some(row) = self.unrouted.front() else { break };
            let Datum::Oid(oid) =
                Scope::new(&[], cx.eval).value(&self.parts.route, row.as_slice())?
            else {
                return Err(outside_partition(&self.parts.table, row, cx.eval));
            };
            if *self.busy_inserter.get_or_insert(oid) != oid {
                break;
            }
            if let Some(number) = self.parts.inserters.remove(&oid) {
                self.inserters.insert(oid, (self.parts.open)(number, cx.eval)?);
                self.open.push(oid);
            }
            let inserter =
                self.inserters.get(&oid).ok_or_else(|| self.no_partition(oid, row, cx))?;
            inserter.queue.push(inserter.converted(row));
            self.unrouted.pop_front();
        }
        Ok(())
    }

    fn no_partition(&self, parent: u32, row: &[Datum], cx: &StepContext<'_>) -> Error {
        let table = &self.parts.table;
        let parent =
            self.parts.parents.iter().find(|candidate| candidate.oid == parent).unwrap_or(table);
        let keys = parent
            .partitioning
            .iter()
            .flat_map(|partitioning| &partitioning.keys)
            .flat_map(|part| part.formula.columns());
        let columns: Vec<u16> =
            keys.filter_map(|attnum| table.column_like(parent, attnum)).collect();
        let key = shown_values(table, &columns, row, &cx.eval.format).replacen(")=(", ") = (", 1);
        Error::new(
            sqlstate::CHECK_VIOLATION,
            format!("no partition of relation \"{}\" found for row", parent.name),
        )
        .with_detail(format!("Partition key of the failing row contains {key}."))
        .with_table(&parent.schema, &parent.name)
    }
}

impl Operator for PartitionedWrite {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let moves_at_once = self.parts.shared.as_ref().is_some_and(|shared| shared.is_eager);

        // By priority: drain the busy inserter, route rows, change rows, read new rows, close the inserters.
        loop {
            let modifier =
                self.next_modifier(cx)?.and_then(|number| self.modifiers.get_mut(&number));
            if let Some(inserter) = self.busy_inserter.and_then(|oid| self.inserters.get_mut(&oid))
            {
                if let Progress::Batch(batch) = inserter.writer.step(cx)? {
                    match modifier {
                        Some(updater) => updater.note_stored(&inserter.partition, &batch),
                        None => return Ok(Progress::Batch(batch)),
                    }
                }
                self.busy_inserter.take_if(|_| inserter.queue.0.lock().is_drained);
                if cx.take(1) == 0 {
                    return Ok(Progress::Yield);
                }
            } else if !self.unrouted.is_empty() && (moves_at_once || modifier.is_none()) {
                self.route(cx)?;
            } else if let Some(modifier) = modifier {
                let progress = modifier.writer.step(cx)?;
                let left = std::mem::take(&mut modifier.queue.0.lock().rows);
                if !left.is_empty() {
                    self.parts.check_move(&modifier.partition)?;
                }
                self.unrouted.extend(left.iter().map(|row| modifier.converted(row)));
                if !matches!(progress, Progress::Done) {
                    return Ok(progress);
                }
                self.ended += 1;
                if let Some(shared) = &self.parts.shared {
                    let (count, writes) = modifier.writer.finish();
                    self.count += count;
                    for write in writes {
                        shared.add(write);
                    }
                }
            } else if let Some(source) = &mut self.parts.source {
                match source.step(cx)? {
                    Progress::Batch(batch) => {
                        self.unrouted.extend((0..batch.rows()).map(|at| batch.row(at)));
                    }
                    Progress::Yield => return Ok(Progress::Yield),
                    Progress::Done => self.parts.source = None,
                }
            } else if let Some(inserter) =
                self.open.last().and_then(|oid| self.inserters.get_mut(oid))
            {
                inserter.queue.0.lock().is_closed = true;
                match inserter.writer.step(cx)? {
                    Progress::Done => _ = self.open.pop(),
                    other => return Ok(other),
                }
            } else {
                return Ok(Progress::Done);
            }
        }
    }
}

impl Writer for PartitionedWrite {
    fn written_bytes(&self) -> usize {
        self.modifiers
            .values()
            .chain(self.inserters.values())
            .map(|partition| partition.writer.written_bytes())
            .sum()
    }

    fn take_writes(&mut self) -> Vec<RowWrite> {
        if self.parts.shared.is_some() {
            return Vec::new();
        }
        self.writers().flat_map(|writer| writer.take_writes()).collect()
    }

    fn finish(&mut self) -> (u64, Vec<RowWrite>) {
        let Some(shared) = &self.parts.shared else {
            let (counts, writes): (Vec<u64>, Vec<_>) =
                self.writers().map(|writer| writer.finish()).unzip();
            return (counts.iter().sum(), writes.into_iter().flatten().collect());
        };
        // The updaters have counted the moved rows.
        self.inserters
            .values_mut()
            .flat_map(|inserter| inserter.writer.finish().1)
            .for_each(|write| shared.add(write));
        (self.count, if shared.is_eager { Vec::new() } else { shared.take() })
    }

    fn moved(&mut self) -> Map<TableKey, Arc<[u8]>> {
        self.writers().flat_map(|writer| writer.moved()).collect()
    }
}
