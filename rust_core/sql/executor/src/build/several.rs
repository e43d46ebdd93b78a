//! Builds the operators of a statement with writes in its WITH.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result};
use phantom_ir::bound::{Command, Cte, Expr, Query};
use phantom_optimizer::plan::Role;
use phantom_types::TypeId;

use super::Builder;
use super::merge::merge;
use super::partitions::{PartitionWriters, is_ruled_out};
use super::rerun::Invariants;
use crate::op::{PartitionedParts, PartitionedWrite, SeveralWrites, StatementPart, Watch};
use crate::operator::Writer;
use crate::statement_writes::EarlierWrites;

impl Builder<'_> {
    /// Builds the writes. `self.inputs` must already have the rows of the WITH queries. `hidden_keys` are the
    /// row IDs for all `Query::writes`, in order.
    pub(super) fn several_writes(
        &self,
        query: &Arc<Query>,
        hidden_keys: Vec<[u8; 12]>,
    ) -> Result<Box<dyn Writer>> {
        let mut all_keys = hidden_keys.into_iter();
        let mut keys_of = |write: &Query| {
            let wanted = write.row_ids_wanted(&self.inputs.tables);
            (write.target, all_keys.by_ref().take(wanted).collect::<Vec<_>>())
        };
        let mut keys: Map<u16, _> = query.writes().map(&mut keys_of).collect();
        let order = query.write_order();
        // A lone write into partitions passes its rows on before it ends, like any other lone write.
        let updates = matches!(query.command, Command::Update { .. });
        let join = query.merge_join();
        if order == [None]
            && join.is_none()
            && !(updates && query.writes().any(|write| matches!(write.command, Command::Insert(_))))
        {
            return self.any_write(query, &mut keys, &self.inputs.earlier);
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
            let Some(cte) = position.and_then(|at| query.with.get(at)) else {
                parts.push(match (&query.command, join) {
                    (_, Some(join)) => {
                        StatementPart::Write(Box::new(merge(self, join, &mut keys, &earlier)?))
                    }
                    (Command::Select, _) => StatementPart::Select(self.select_rows(&[])?),
                    _ => StatementPart::Write(self.any_write(query, &mut keys, &earlier)?),
                });
                continue;
            };
            let write = Arc::new(cte.query.clone());
            let rows = self.inputs.ctes.get(&cte.number).map(|(rows, _)| Arc::clone(rows));
            let rows = rows.filter(|_| !write.has_writes_in_with());
            let rows = rows.ok_or_else(|| Error::internal("nested WITH contains a write"))?;
            let inputs = Builder { query: &write, ..*self }.with_ctes()?;
            let builder = Builder { query: &write, inputs: &inputs, eval: self.eval };
            let writer = builder.any_write(&write, &mut keys, &earlier)?;
            let watch = inputs.counts.map(|counts| Watch::new((write.number, Role::Write), counts));
            parts.push(StatementPart::Cte(writer, rows, watch));
        }
        Ok(Box::new(SeveralWrites::new(parts, earlier)))
    }

    /// Builds a write, whose target may have partitions.
    pub(super) fn any_write(
        &self,
        query: &Arc<Query>,
        keys: &mut Map<u16, Vec<[u8; 12]>>,
        earlier: &EarlierWrites,
    ) -> Result<Box<dyn Writer>> {
        let table = self.target()?;
        let with = self.inputs.statement.with.iter().enumerate();
        let mut copies = with
            .filter(|(_, cte)| cte.number == Cte::FIRST_OF_PARTITIONS + query.target)
            .peekable();
        if table.partitioning.is_none() && copies.peek().is_none() {
            return self.one_write(
                query,
                keys.remove(&query.target).unwrap_or_default(),
                (earlier, None),
            );
        }

        // List the writers of the partitions. An UPDATE may move rows between them.
        let route = query.checks.iter().find(|check| check.is_partition_bound());
        let moves = route.is_some() && matches!(query.command, Command::Update { .. });
        let mut inputs = self.inputs.clone();
        let mut writers = PartitionWriters {
            _invariants: Invariants::open(&mut inputs),
            inputs,
            table: Arc::clone(table),
            earlier: earlier.clone(),
            keys: Map::new(),
            moves,
        };
        let mut modifiers = Vec::new();
        let mut inserters = Map::new();
        for (number, Cte { query: write, .. }) in copies {
            let oid = Builder { query: write, ..*self }.target()?.oid;
            writers.keys.extend(keys.remove_entry(&write.target));
            if matches!(write.command, Command::Insert(_)) {
                inserters.insert(oid, number);
            } else if self.inputs.merge.is_some() || !is_ruled_out(write, self.compiler()) {
                modifiers.push((oid, number));
            }
        }

        Ok(Box::new(PartitionedWrite::new(PartitionedParts {
            table: Arc::clone(table),
            parents: self
                .inputs
                .tables
                .iter()
                .filter(|table| table.partitioning.is_some())
                .cloned()
                .collect(),
            referenced: self
                .inputs
                .tables
                .iter()
                .flat_map(|table| table.declared_keys())
                .map(|key| key.parent)
                .collect(),
            route: route.map_or_else(|| Expr::null(TypeId::OID), |check| check.condition.clone()),
            source: self.inserted_rows(query)?,
            shared: (moves && !inserters.is_empty()).then(|| earlier.clone()),
            modifiers,
            inserters,
            open: Box::new(move |number, eval| writers.open(number, eval)),
            merged: self.inputs.merge.as_ref().map(|merge| merge.rows.clone()),
        })))
    }
}
