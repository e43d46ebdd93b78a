//! Builds the operator that reads a table.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set};
use phantom_query::bound::{Expr, ExprKind};
use phantom_query::equality::{is_equality, same_keys};
use phantom_types::{TypeId, codec};

use super::{Builder, Built, First, Inputs};
use crate::op::{
    Access, FedScan, Nearest, NearestScan, OneRow, Project, ScanConditions, ScanParts,
    TransientScan, access, scan_rows,
};
use crate::operator::Operator;
use crate::plan::{KeyFeed, column_of};
use crate::program::{Shape, Source};

impl Builder<'_> {
    /// Builds a scan that applies conditions and returns the needed columns.
    pub(super) fn scan(
        &self,
        (relation, conditions): (u16, &[&Expr]),
        feeds: &[Arc<KeyFeed>],
        needed: &Set<Source>,
        first: First<'_>,
    ) -> Result<Built> {
        let table = self.inputs.tables.get(usize::from(relation));
        let table = table.ok_or_else(|| Error::internal("a relation without a table"))?;
        let columns = columns_of(relation, needed);
        let mut shape = self.scan_shape(relation, &columns)?;
        let with_identity = needed.contains(&Source::Key(relation));
        if with_identity {
            shape.push(Source::Key(relation), TypeId::BYTEA);
            shape.push(Source::Version(relation), TypeId::INT8);
        }
        let programs = self.scan_conditions(relation, conditions)?;
        let (formulas, compiler) = (&self.inputs.formulas, self.compiler());
        let parts = ScanParts {
            table: table.clone(),
            access: access(table, relation, conditions, (formulas, &compiler), first.order),
            key_filters: Vec::new(),
            conditions: programs,
            output: places(&columns),
            first_rows: first.rows,
            with_identity,
        };
        let nearest =
            Nearest::of((table, relation), first.order, &parts.access, self.eval.format.hnsw);
        if let Some((nearest, order)) = nearest.zip(first.order) {
            let vector = self.single_value(nearest.vector)?;
            return Ok((Box::new(NearestScan::new(parts, nearest, order, vector)), shape));
        }
        let is_whole = parts.access == Access::Range { start: None, end: None };
        let correlated = is_whole.then(|| self.correlation(relation, conditions)).flatten();
        let operator: Box<dyn Operator> = if let Some((columns, value)) = correlated {
            let shared = (&self.inputs.transient, &self.inputs.memory);
            TransientScan::of_run(parts, (relation, columns), value, shared)
        } else if feeds.is_empty() {
            scan_rows(parts, first.order)
        } else {
            Box::new(FedScan::new(parts, feeds.to_vec()))
        };
        Ok((operator, shape))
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
            let columns = same.first().map(|first| read(first)).unwrap_or_default();
            let programs = self.conditions(same, &self.scan_shape(relation, &columns)?)?;
            Ok(ScanConditions { columns: places(&columns), programs })
        };
        conditions.chunk_by(|a, b| read(a) == read(b)).map(compile).collect()
    }

    /// The columns that must equal values of an outer row, and the encoding of those values.
    fn correlation(&self, relation: u16, conditions: &[&Expr]) -> Option<(Vec<usize>, Vec<u8>)> {
        let first_outer = self.inputs.first_outer?;
        let mut is_outer = |expr: &Expr| matches!(expr.kind, ExprKind::Param(at) if usize::from(at) >= first_outer);
        let (mut columns, mut key) = (Vec::new(), Vec::new());
        for condition in conditions {
            let ExprKind::Call(procedure, sides) = &condition.kind else { continue };
            let [a, b] = sides.as_slice() else { continue };
            for (column, value) in [(a, b), (b, a)] {
                if let Some(attnum) = column_of(column, relation)
                    && value.any(&mut is_outer)
                    && is_equality(*procedure)
                    && same_keys(a.ty, b.ty)
                    && let Ok(program) = self.compiler().compile(value, &Shape::default())
                    && let Some(value) = program.constant()
                {
                    columns.push(attnum);
                    codec::key::encode_column(value, &mut key);
                }
            }
        }
        (!columns.is_empty()).then(|| (places(&columns), key))
    }
}

/// Converts column numbers to 0-based positions.
fn places(columns: &[u16]) -> Vec<usize> {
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
