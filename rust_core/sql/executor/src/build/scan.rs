//! Builds the operator that reads a table.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set};
use phantom_catalog::Table;
use phantom_catalog::equality::{is_equality, same_keys};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_ir::program::{Compiler, Shape, Source};
use phantom_optimizer::path::{Access, Finder, Presorted, RowGoal};
use phantom_optimizer::plan::{RuntimeFilter, ScanPlan, column_of};
use phantom_types::{Column, TypeId, codec};

use super::rerun::LateScan;
use super::{Builder, Built, Inputs};
use crate::op::{
    Correlated, FedScan, NearestScan, OneRow, PathScan, Project, ScanConditions, ScanParts,
    TransientScan,
};
use crate::operator::Operator;

/// For a scan of which only the first rows are wanted: the receiver of their order, and whether any
/// order will do.
type FirstRows = Option<(Presorted, bool)>;

pub(super) fn first_rows_of(wanted: Option<&RowGoal<'_>>) -> FirstRows {
    wanted.map(|wanted| (wanted.presorted.clone(), wanted.order.is_empty()))
}

/// The operator that reads by these paths, or by the keys of joins.
pub(super) fn open(
    parts: ScanParts,
    access: Access,
    first: FirstRows,
    feeds: &[Arc<RuntimeFilter>],
) -> Box<dyn Operator> {
    if feeds.is_empty() {
        Box::new(PathScan::of(parts, access, first))
    } else {
        Box::new(FedScan::new(parts, access.paths, feeds.to_vec()))
    }
}

impl Builder<'_> {
    /// Builds a scan that applies conditions and returns the needed columns.
    pub(super) fn scan(&self, plan: &ScanPlan<'_>, needed: &Set<Source>) -> Result<Built> {
        let relation = plan.relation;
        let table = self.inputs.tables.get(usize::from(relation));
        let table = table.ok_or_else(|| Error::internal("scanned table is missing"))?;
        let columns = columns_of(relation, needed);
        let mut shape = self.scan_shape(relation, &columns)?;
        let with_identity = needed.contains(&Source::Key(relation));
        if with_identity {
            shape.push(Source::Key(relation), TypeId::BYTEA);
            shape.push(Source::Version(relation), TypeId::INT8);
        }

        let conditions = self.scan_conditions(relation, &plan.conditions)?;
        let parts = ScanParts {
            table: table.clone(),
            conditions,
            output: positions(&columns),
            with_identity,
        };

        // Conditions that depend on subqueries delay the scan until those have run.
        if !plan.late.is_empty() {
            let one: Built = (Box::new(OneRow::default()), Shape::default());
            let values = self.with_subqueries(plan.late.iter().copied(), one)?;
            shape.append(&values.1);
            return Ok((Box::new(LateScan::new(plan, parts, values, self.inputs.clone())), shape));
        }

        // Use a vector index if the plan chose one.
        let (access, first) = (plan.access.clone(), first_rows_of(plan.wanted.as_ref()));
        if let (Some(nearest), Some(wanted)) = (plan.nearest, &plan.wanted) {
            let index =
                table.indexes.get(nearest.index).expect("the planned index exists").storage_id;
            #[expect(clippy::cast_sign_loss, reason = "a LIMIT is not negative")]
            let wanted = (wanted.rows as usize, wanted.presorted.clone());
            let vector = self.single_value(nearest.vector)?;
            return Ok((Box::new(NearestScan::new((parts, access), index, wanted, vector)), shape));
        }

        // A correlated scan that no index serves may build a transient one.
        let compared = self.correlation(plan, self.compiler());
        let is_unindexed = |(columns, _): &(Vec<u16>, _)| {
            !access.first().is_by_key()
                && columns.iter().any(|attnum| !access.first().columns.contains(attnum))
        };
        let Some((columns, value)) =
            compared.filter(is_unindexed).filter(|_| plan.feeds.is_empty())
        else {
            return Ok((open(parts, access, first, &plan.feeds), shape));
        };
        let run = Correlated {
            name: (relation, positions(&columns)),
            value,
            all_rows: &|| self.shared_access(table, plan),
            upcoming: &|| self.upcoming_values(plan),
        };
        let scan = (PathScan::of(parts, access, first), plan.access.first());
        let shared = (&self.inputs.transient, &self.inputs.memory);
        Ok((Box::new(TransientScan::new(scan, table, run, shared)), shape))
    }

    /// One row with the value of an expression that reads no column. EXPLAIN does not count its subqueries.
    fn single_value(&self, expr: &Expr) -> Result<Box<dyn Operator>> {
        let inputs = Inputs { counts: None, ..self.inputs.clone() };
        let one: Built = (Box::new(OneRow::default()), Shape::default());
        let (input, shape) = Builder { inputs: &inputs, ..*self }.with_subqueries([expr], one)?;
        Ok(Box::new(Project::new(input, vec![self.compiler().compile(expr, &shape)?])))
    }

    pub(super) fn scan_shape(&self, relation: u16, columns: &[u16]) -> Result<Shape> {
        let mut shape = Shape::default();
        for attnum in columns {
            let table = self.inputs.tables.get(usize::from(relation));
            let column = table.and_then(|table| table.column(*attnum)).ok_or_else(|| {
                Error::internal(format!("relation {relation} has no column {attnum}"))
            })?;
            shape.push(Source::Column(relation, *attnum), column.ty);
        }
        Ok(shape)
    }

    /// Compiles conditions. Consecutive ones that read the same columns share the decoding.
    fn scan_conditions(&self, relation: u16, conditions: &[&Expr]) -> Result<Vec<ScanConditions>> {
        let read = |condition: &Expr| columns_of(relation, &Source::of_all([condition]));
        let compile = |same: &[&Expr]| {
            let columns = same.first().map_or_default(|first| read(first));
            let programs = self.conditions(same, &self.scan_shape(relation, &columns)?)?;
            Ok(ScanConditions { columns: positions(&columns), programs })
        };
        conditions.chunk_by(|a, b| read(a) == read(b)).map(compile).collect()
    }

    /// Whether an expression reads a value of an outer row.
    fn reads_outer(&self, expr: &Expr) -> bool {
        self.inputs.first_outer.is_some_and(|first| {
            expr.any(
                &mut |node| matches!(node.kind, ExprKind::Param(at) if usize::from(at) >= first),
            )
        })
    }

    /// The columns that must equal values of an outer row, and the encoding of those values.
    fn correlation(
        &self,
        plan: &ScanPlan<'_>,
        compiler: Compiler<'_>,
    ) -> Option<(Vec<u16>, Vec<u8>)> {
        self.inputs.first_outer?;
        let (mut columns, mut key) = (Vec::new(), Vec::new());
        for condition in &plan.conditions {
            let ExprKind::Call(procedure, sides) = &condition.kind else { continue };
            let [a, b] = sides.as_slice() else { continue };
            for (column, value) in [(a, b), (b, a)] {
                if let Some(attnum) = column_of(column, plan.relation)
                    && self.reads_outer(value)
                    && is_equality(*procedure)
                    && same_keys(a.ty, b.ty)
                    && let Some(value) = compiler.constant(value)
                {
                    columns.push(attnum);
                    codec::comparison::encode_column(&value, &mut key);
                }
            }
        }
        (!columns.is_empty()).then_some((columns, key))
    }

    /// The paths of the conditions that all runs of a correlated scan share.
    fn shared_access(&self, table: &Arc<Table>, plan: &ScanPlan<'_>) -> Access {
        let shared =
            plan.conditions.iter().copied().filter(|condition| !self.reads_outer(condition));
        let (conditions, estimator) = (&shared.collect::<Vec<_>>(), &self.estimator());
        Finder { table, relation: plan.relation, conditions, estimator }.choose(None, false).0
    }

    /// The results of `correlation` for all rows of the current batch of outer rows.
    fn upcoming_values(&self, plan: &ScanPlan<'_>) -> Vec<Vec<u8>> {
        let outer = self.inputs.outer_batch.as_deref().unwrap_or_default();
        let same = self.inputs.parameters.iter().take(self.inputs.parameters.len() - outer.len());
        let of_row = |row| {
            let outer_values = outer.iter().map(|column| column.datum(row));
            let parameters = &same.clone().cloned().chain(outer_values).collect::<Vec<_>>();
            Some(self.correlation(plan, Compiler { parameters, ..self.compiler() })?.1)
        };
        (0..outer.first().map_or(0, Column::len)).filter_map(of_row).collect()
    }
}

/// Converts column numbers to 0-based positions.
fn positions(columns: &[u16]) -> Vec<usize> {
    columns.iter().map(|attnum| usize::from(*attnum) - 1).collect()
}

/// The columns of a relation that are read, in order.
fn columns_of(relation: u16, needed: &Set<Source>) -> Vec<u16> {
    let column = |source: &Source| match source {
        Source::Column(of, attnum) if *of == relation => Some(*attnum),
        _ => None,
    };
    needed.iter().filter_map(column).collect()
}
