//! Builds the scans and writers of partitions, each when its first row is due.
//!
//! A scan is never built if parameters, outer rows or the keys of a join rule its partition out, or if a LIMIT ends the
//! query first. Ordered scans are merged; ranges that are sorted by their key just follow each other.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result};
use phantom_catalog::{PartitionBound, Table};
use phantom_functions::catalog::PARTITION_MATCHES;
use phantom_ir::bound::{Command, Derived, Expr, ExprKind, JoinTree, Query, SortKey, Target};
use phantom_ir::partition_map::PartitionMap;
use phantom_ir::program::{Compiler, Source};
use phantom_optimizer::path::RowGoal;
use phantom_optimizer::plan::{Plan, column_of, key_column, partition_arms};
use phantom_types::{EvalContext, TypeId};

use super::lock::identity_in;
use super::rerun::Invariants;
use super::{Builder, Inputs};
use crate::op::{Append, MergeAppend, PartitionWriter, RowQueue};
use crate::operator::{Operator, Progress, StepContext};
use crate::statement_writes::EarlierWrites;

/// Whether the gate (one-time filter) of a partition's query is false, so that the partition is pruned.
pub(super) fn is_ruled_out(query: &Query, compiler: Compiler<'_>) -> bool {
    let is_gate = |condition: &&Expr| {
        condition.any(&mut |node| matches!(node.kind, ExprKind::Call(PARTITION_MATCHES, _)))
    };
    let mut gates = query.filter.iter().flat_map(Expr::conjuncts).filter(is_gate);
    gates.any(|gate| compiler.constant(gate).is_some_and(|value| value.as_bool() == Some(false)))
}

/// The sort keys of the partitions that are a query's whole FROM, if it only takes their first rows in that order.
fn merge_keys<'q>(query: &'q Query, tables: &[Arc<Table>]) -> Option<&'q [SortKey]> {
    let [JoinTree::Derived(derived)] = query.from.as_slice() else { return None };
    let arms = partition_arms(derived, tables);
    let keys = &arms.first()?.sort;
    let inside = |key: &SortKey| {
        let attnum =
            column_of(&query.targets.get(usize::from(key.target))?.expr, derived.relation)?;
        Some(SortKey { target: attnum.checked_sub(1)?, ..*key })
    };
    let is_plain = query.grouping.is_none() && query.windows.is_empty() && !query.distinct;
    let is_same = query.sort.iter().map(inside).eq(keys.iter().copied().map(Some))
        && arms.iter().all(|arm| arm.sort == *keys);
    (is_plain && is_same && !keys.is_empty()).then_some(keys)
}

/// Connects the plan of a partition's query, or of the query above, to the operators between them.
pub(super) fn adapt_plan(builder: &Builder<'_>, plan: &mut Plan<'_>, wanted: Option<&RowGoal<'_>>) {
    let Builder { query, inputs, .. } = builder;
    if let Some(scan) = plan.as_scan_mut() {
        scan.feeds.extend(inputs.partition_feeds.get(&scan.relation).cloned());
        if let Some((_, count)) =
            inputs.merged_partition.filter(|(relation, _)| *relation == scan.relation)
            && scan.access.first().presorted > 0
        {
            scan.access.first_rows = scan.access.first_rows.div_ceil(count);
        }
    } else if let Some(wanted) = wanted
        && matches!(plan, Plan::Derived(_))
        && merge_keys(query, &inputs.tables).is_some()
    {
        wanted.presorted.set(wanted.order.len());
    }
}

/// The UNION ALL of a table's partitions.
pub(super) struct PartitionScans<'a> {
    pub builder: &'a Builder<'a>,
    pub derived: &'a Derived,
    /// The parts of the rows' identity that follow their columns.
    pub exported: &'a [Source],
    pub types: &'a [TypeId],
}

impl PartitionScans<'_> {
    pub fn build(&self, arms: &[Query]) -> Result<Box<dyn Operator>> {
        let Builder { query, inputs, .. } = *self.builder;
        let arms = arms.iter().filter(|arm| !is_ruled_out(arm, self.builder.compiler())).collect();
        let keys = merge_keys(query, &inputs.tables).unwrap_or_default();
        let runs = match keys.first() {
            Some(first) => sorted_runs(arms, *first, &inputs.tables),
            None => vec![arms],
        };

        let shared = Arc::new(ScanContext {
            inputs: inputs.clone(),
            union: self.derived.relation,
            exported: self.exported.to_vec(),
            runs: runs.len(),
        });
        let scan = |arm: &Query| -> Result<Box<dyn Operator>> {
            let relation = arm
                .only_table()
                .ok_or_else(|| Error::internal("a locked union has more than partitions"))?;
            Ok(Box::new(LazyScan {
                shared: Arc::clone(&shared),
                query: arm.clone(),
                relation,
                scan: None,
            }))
        };
        let mut operators = Vec::<Box<dyn Operator>>::new();
        for run in runs {
            operators.push(Box::new(Append::new(
                run.into_iter().map(scan).collect::<Result<_>>()?,
                self.types.to_vec(),
            )));
        }
        Ok(if operators.len() == 1 {
            operators.remove(0)
        } else {
            Box::new(MergeAppend::new(operators, keys.to_vec(), self.types.to_vec()))
        })
    }
}

/// Groups sorted queries into runs, each of which is sorted as a whole. `key` is their first sort key.
fn sorted_runs<'q>(
    arms: Vec<&'q Query>,
    key: SortKey,
    tables: &[Arc<Table>],
) -> Vec<Vec<&'q Query>> {
    let parents: Map<u32, _> = tables
        .iter()
        .filter_map(|table| Some((table.oid, (table, PartitionMap::of_some(table, &[])?))))
        .collect();
    let range_of = |arm: &Query| {
        let partition = tables.get(usize::from(arm.only_table()?))?.partition.as_ref()?;
        let (parent, map) = parents.get(&partition.parent)?;
        let is_range =
            matches!(&partition.bound, PartitionBound::Range(from, _) if from.len() == 1);
        (is_range && key_column(arm, parent, tables)? == key.target + 1)
            .then(|| (parent.oid, map.spans(&partition.bound)))
    };

    let mut runs = Vec::new();
    let mut ranges = Map::<u32, Map<_, &Query>>::new();
    for arm in arms {
        let alone = match range_of(arm) {
            Some((parent, spans)) => ranges.entry(parent).or_default().insert(spans, arm),
            None => Some(arm),
        };
        runs.extend(alone.map(|arm| vec![arm]));
    }
    for of_parent in ranges.into_values().map(Map::into_values) {
        runs.push(if key.descending { of_parent.rev().collect() } else { of_parent.collect() });
    }
    runs
}

/// The state that the scans of one union share.
struct ScanContext {
    inputs: Inputs,
    union: u16,
    exported: Vec<Source>,
    runs: usize,
}

/// The rows of one partition.
struct LazyScan {
    shared: Arc<ScanContext>,
    query: Query,
    relation: u16,
    scan: Option<Box<dyn Operator>>,
}

impl Operator for LazyScan {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if let Some(scan) = &mut self.scan {
            return scan.step(cx);
        }
        let ScanContext { inputs, union, exported, runs } = &*self.shared;
        if inputs.partition_feeds.get(union).is_some_and(|feed| feed.rules_out(self.relation)) {
            return Ok(Progress::Done);
        }

        let inputs = Inputs { merged_partition: Some((self.relation, *runs)), ..inputs.clone() };
        let identity: Vec<_> =
            exported.iter().map(|source| identity_in(self.relation, *source)).collect();
        let scan = Builder { query: &self.query, inputs: &inputs, eval: cx.eval }
            .subquery_rows(&identity)?;
        self.scan.insert(scan).step(cx)
    }
}

/// Builds the writers of one write into a partitioned table.
pub(super) struct PartitionWriters {
    pub inputs: Inputs,
    pub table: Arc<Table>,
    pub earlier: EarlierWrites,
    /// The row ids of each inserter, by its target.
    pub keys: Map<u16, Vec<[u8; 12]>>,
    /// Whether updated rows may change their partition.
    pub moves: bool,
    /// The results of subqueries, which the writers share.
    pub _invariants: Option<Arc<Invariants>>,
}

impl PartitionWriters {
    /// Builds the write at a position of the statement's WITH.
    pub fn open(&mut self, number: usize, eval: &EvalContext) -> Result<PartitionWriter> {
        let inputs = &self.inputs;
        let mut write =
            inputs.statement.with.get(number).expect("the write was listed").query.clone();
        let partition = Arc::clone(Builder { query: &write, inputs, eval }.target()?);
        let inserts = matches!(write.command, Command::Insert(_));
        if self.moves && inserts && inputs.earlier.is_incremental {
            // The updater computes RETURNING from the row that the new partition's triggers have left.
            let columns = (1..).zip(&partition.columns);
            write.targets = columns
                .map(|(attnum, column)| Target::of(Expr::column(write.target, attnum, column.ty)))
                .collect();
        }

        let write = Arc::new(write);
        let queue = RowQueue::default();
        let keys = self.keys.remove(&write.target).unwrap_or_default();
        let context = (&self.earlier, (inserts || self.moves).then_some(&queue));
        let writer = Builder { query: &write, inputs, eval }.one_write(&write, keys, context)?;
        let (from, to) =
            if inserts { (&self.table, &partition) } else { (&partition, &self.table) };
        let columns = to.columns.iter().map(|column| from.attnum(&column.name)).collect();
        Ok(PartitionWriter { partition, writer, queue, columns })
    }
}
