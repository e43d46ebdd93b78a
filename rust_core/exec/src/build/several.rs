//! Builds the operators of a statement with writes in its WITH.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result};
use phantom_query::bound::{Command, Common, Expr, Query, Target};
use phantom_types::TypeId;

use super::Builder;
use super::merge::merge;
use crate::earlier::EarlierWrites;
use crate::op::{
    Part, PartitionWriter, PartitionedParts, PartitionedWrite, RowQueue, SeveralWrites, Watch,
};
use crate::operator::Writer;
use crate::plan::Role;

impl Builder<'_> {
    /// The inputs already have the rows of the WITH. `hidden_keys` are those of all `Query::writes`, in order.
    pub(super) fn several_writes(
        &self,
        query: &Arc<Query>,
        hidden_keys: Vec<[u8; 12]>,
    ) -> Result<Box<dyn Writer>> {
        let mut all_keys = hidden_keys.into_iter();
        let mut keys_of = |write: &Query| {
            let wanted = write.hidden_keys_wanted(&self.inputs.tables);
            (write.target, all_keys.by_ref().take(wanted).collect::<Vec<_>>())
        };
        let mut keys: Map<u16, _> = query.writes().map(&mut keys_of).collect();
        let (order, of) = (query.write_order(), query.with.as_slice());
        // A lone write into partitions passes its rows on before it ends, like any other lone write.
        let updates = matches!(query.command, Command::Update { .. });
        let join = query.merge_join();
        if order == [None]
            && join.is_none()
            && !(updates && query.writes().any(|it| matches!(it.command, Command::Insert(_))))
        {
            return self.any_write((query, of), &mut keys, &self.inputs.earlier);
        }
        let mut parts = Vec::new();
        let earlier = if self.is_incremental() {
            self.inputs.earlier.clone()
        } else if join.is_some() {
            EarlierWrites::eager()
        } else {
            EarlierWrites::shared()
        };
        for position in order {
            let Some(common) = position.and_then(|at| query.with.get(at)) else {
                parts.push(match (&query.command, join) {
                    (_, Some(join)) => {
                        Part::Write(Box::new(merge(self, join, &mut keys, &earlier)?))
                    }
                    (Command::Select, _) => Part::Select(self.select_rows(&[])?),
                    _ => Part::Write(self.any_write((query, of), &mut keys, &earlier)?),
                });
                continue;
            };
            let write = Arc::new(common.query.clone());
            let rows = self.inputs.common.get(&common.number).map(|(rows, _)| Arc::clone(rows));
            let rows = rows.filter(|_| !write.has_writes_in_with());
            let rows = rows.ok_or_else(|| Error::internal("nested WITH contains a write"))?;
            let inputs = Builder { query: &write, ..*self }.with_common()?;
            let builder = Builder { query: &write, inputs: &inputs, eval: self.eval };
            let writer = builder.any_write((&write, of), &mut keys, &earlier)?;
            let watch = inputs.counts.map(|counts| Watch::new((write.number, Role::Write), counts));
            parts.push(Part::Common(writer, rows, watch));
        }
        Ok(Box::new(SeveralWrites::new(parts, earlier, query.is_merge() && join.is_none())))
    }

    /// Builds a write, whose target may be partitioned. `with` is the WITH of the whole statement.
    pub(super) fn any_write(
        &self,
        (query, with): (&Arc<Query>, &[Common]),
        keys: &mut Map<u16, Vec<[u8; 12]>>,
        earlier: &EarlierWrites,
    ) -> Result<Box<dyn Writer>> {
        let mut keys_of = |write: &Query| keys.remove(&write.target).unwrap_or_default();
        let table = self.target()?;
        if table.partitioning.is_none() {
            return self.one_write(query, keys_of(query), (earlier, None));
        }

        // Build a writer for each partition. An UPDATE may move rows between them.
        let route = query.checks.iter().find(|it| it.is_partition_bound());
        let moves = route.is_some() && matches!(query.command, Command::Update { .. });
        let (mut modifiers, mut inserters) = (Vec::new(), Map::new());
        for common in
            with.iter().filter(|it| it.number == Common::FIRST_OF_PARTITIONS + query.target)
        {
            let mut write = common.query.clone();
            if moves && self.is_incremental() && matches!(write.command, Command::Insert(_)) {
                // The updater computes RETURNING from the row that the new partition's triggers have left.
                let builder = Builder { query: &write, ..*self };
                let columns = (1..).zip(&builder.target()?.columns);
                write.targets = columns
                    .map(|(attnum, it)| Target::of(Expr::column(write.target, attnum, it.ty)))
                    .collect();
            }
            let write = Arc::new(write);
            let queue = RowQueue::default();
            let builder = Builder { query: &write, ..*self };
            let (partition, inserts) =
                (builder.target()?, matches!(write.command, Command::Insert(_)));
            let writer = builder.one_write(
                &write,
                keys_of(&write),
                (earlier, (inserts || moves).then_some(&queue)),
            )?;
            let (from, to) = if inserts { (table, partition) } else { (partition, table) };
            let columns = to.columns.iter().map(|it| from.attnum(&it.name)).collect();
            let writer =
                PartitionWriter { partition: Arc::clone(partition), writer, queue, columns };
            if inserts {
                inserters.insert(partition.oid, writer);
            } else {
                modifiers.push(writer);
            }
        }

        Ok(Box::new(PartitionedWrite::new(PartitionedParts {
            table: Arc::clone(table),
            parents: self
                .inputs
                .tables
                .iter()
                .filter(|it| it.partitioning.is_some())
                .cloned()
                .collect(),
            route: route.map_or_else(|| Expr::null(TypeId::OID), |it| it.condition.clone()),
            source: self.inserted_rows(query)?,
            shared: (moves && !inserters.is_empty()).then(|| earlier.clone()),
            modifiers,
            inserters,
            merged: self.inputs.merge.as_ref().map(|it| it.rows.clone()),
        })))
    }
}
