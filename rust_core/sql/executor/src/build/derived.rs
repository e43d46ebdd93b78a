//! Builds the operators for subqueries and for FROM items other than tables.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_catalog::equality::same_form;
use phantom_ir::bound::{Cte, Derived, Expr, ExprKind, Nested, Query, Rows, SetOperation};
use phantom_ir::program::{Shape, Source};
use phantom_optimizer::plan::partition_arms;
use phantom_types::{Batch, TypeId};

use super::each::push_columns;
use super::lock::exported_by;
use super::partitions::PartitionScans;
use super::{Builder, Built, Inputs};
use crate::build::rerun::{QueryLocation, Recursive, RecursiveParts};
use crate::op::{Append, Combine, CteReader, CteRows, Distinct, GatheredRows, ValueRows};
use crate::operator::Operator;

impl Builder<'_> {
    /// The inputs of the query, extended by the queries of its WITH.
    pub(super) fn with_ctes(&self) -> Result<Inputs> {
        let mut inputs = self.inputs.clone();
        for with_query in self.query.with.iter().filter(|cte| cte.number < Cte::FIRST_OF_PARTITIONS)
        {
            let types = visible_types(&with_query.query);
            if with_query.query.is_write() || with_query.query.is_merge() {
                let rows = CteRows::empty(&types, &inputs.memory);
                inputs.ctes.insert(with_query.number, (rows, types));
                continue;
            }
            let builder = Builder { query: &with_query.query, inputs: &inputs, eval: self.eval };
            let make = || builder.cte_rows(with_query, &types);
            let rows = if let Some(invariants) = inputs.invariants.upgrade() {
                let recursion = with_query.recursion.iter().map(|term| &term.query);
                let queries: Vec<_> = recursion.chain([&with_query.query]).collect();
                let place = QueryLocation::Cte(with_query.number);
                invariants.rows.get_or_make(place, &queries, &inputs, make)?
            } else {
                make()?
            };
            inputs.ctes.insert(with_query.number, (rows, types));
        }
        Ok(inputs)
    }

    /// The rows of the WITH query that this builder is for.
    fn cte_rows(&self, cte: &Cte, types: &[TypeId]) -> Result<Arc<CteRows>> {
        let mut input: Box<dyn Operator> =
            Box::new(Append::new(vec![self.select()?], types.to_vec()));
        if let Some(recursion) = &cte.recursion {
            check_types(&visible_types(&recursion.query), types)?;
            input = Box::new(Recursive::new(RecursiveParts {
                first: input,
                number: cte.number,
                all: recursion.all,
                query: recursion.query.clone(),
                inputs: self.inputs.clone(),
                types: types.to_vec(),
            }));
        }
        Ok(CteRows::new(input, types, &self.inputs.memory))
    }

    /// The visible columns of this uncorrelated query. All runs of an enclosing query read the same rows.
    pub(super) fn shared_rows(&self, place: QueryLocation) -> Result<Box<dyn Operator>> {
        let Some(invariants) = self.inputs.invariants.upgrade() else { return self.select() };
        let make = || {
            let types = visible_types(self.query);
            let input = self.visible_rows(self.query, self.inputs, &types)?;
            Ok(CteRows::new(input, &types, &self.inputs.memory))
        };
        let rows = invariants.rows.get_or_make(place, &[self.query], self.inputs, make)?;
        Ok(Box::new(CteReader::new(rows)))
    }

    /// Whether a subquery in FROM should keep its rows for later runs. A single run gains nothing from that.
    /// Unlike a subquery in an expression, one that has effects or may read a changing setting runs each time.
    fn is_worth_sharing(&self, relation: u16, nested: &Nested) -> bool {
        let Inputs { invariants, partition_feeds, merged_partition, .. } = self.inputs;
        nested.outer.is_empty()
            && partition_feeds.is_empty()
            && merged_partition.is_none()
            && invariants
                .upgrade()
                .is_some_and(|invariants| invariants.is_repeated(QueryLocation::Derived(relation)))
            && !self.inputs.follows_settings()
            && !nested.query.is_volatile()
            && !nested.query.has_locks()
    }

    /// The rows of a derived relation.
    pub(super) fn derived(&self, derived: &Derived, needed: &Set<Source>) -> Result<Built> {
        let types = &derived.types;
        let mut shape = Shape::default();
        let exported = exported_by(derived, needed);
        push_columns(derived, &exported, &mut shape);
        let operator: Box<dyn Operator> = match &derived.rows {
            Rows::Query(nested) if nested.outer.iter().any(|outer| outer.value.has_subquery()) => {
                return self.for_one_row(derived, &exported);
            }
            Rows::Query(nested) => {
                check_types(&visible_types(&nested.query), types)?;
                let rows = if exported.is_empty() && self.is_worth_sharing(derived.relation, nested)
                {
                    let builder = Builder { query: &nested.query, ..*self };
                    builder.shared_rows(QueryLocation::Derived(derived.relation))?
                } else {
                    self.nested(nested, &exported)?
                };
                Box::new(Append::new(vec![rows], shape.types().to_vec()))
            }
            Rows::Values(rows) => {
                for row in rows {
                    check_types(&row.iter().map(|value| value.ty).collect::<Vec<_>>(), types)?;
                }
                let parameters = self.inputs.parameters.clone();
                Box::new(ValueRows::new(rows.clone(), parameters, types.clone()))
            }
            Rows::Set { of, .. }
                if !exported.is_empty()
                    || !partition_arms(derived, &self.inputs.tables).is_empty() =>
            {
                of.iter().try_for_each(|arm| check_types(&visible_types(arm), types))?;
                PartitionScans { builder: self, derived, exported: &exported, types: shape.types() }
                    .build(of)?
            }
            Rows::Set { operation, all, of } => self.set_operation(*operation, *all, of, types)?,
            Rows::Cte(number) => {
                let cte = self.inputs.ctes.get(number);
                let (rows, cte_types) = cte.ok_or_else(|| {
                    Error::internal(format!("WITH query {number} is not in scope"))
                })?;
                check_types(cte_types, types)?;
                Box::new(CteReader::new(rows.clone()))
            }
            &Rows::Gathered(fragment) => Box::new(GatheredRows { fragment, types: types.clone() }),
            Rows::Calls { .. } => return self.for_one_row(derived, &[]),
        };
        Ok((operator, shape))
    }

    /// Builds a set operation over several queries.
    fn set_operation(
        &self,
        operation: SetOperation,
        all: bool,
        queries: &[Query],
        types: &[TypeId],
    ) -> Result<Box<dyn Operator>> {
        let mut arms = Vec::with_capacity(queries.len());
        for query in queries {
            arms.push(self.visible_rows(query, self.inputs, types)?);
        }
        if operation == SetOperation::Union {
            let appended = Box::new(Append::new(arms, types.to_vec()));
            let columns = (0..types.len()).collect();
            return Ok(if all { appended } else { Box::new(Distinct::new(appended, columns)) });
        }
        let combine = |left, right| -> Box<dyn Operator> {
            Box::new(Combine::new(operation, all, (left, right)))
        };
        arms.into_iter()
            .reduce(combine)
            .ok_or_else(|| Error::internal("set operation has no inputs"))
    }

    /// Builds a subquery whose outer references are already known.
    fn nested(&self, nested: &Nested, exported: &[Source]) -> Result<Box<dyn Operator>> {
        if nested.outer.is_empty() {
            return Builder { query: &nested.query, ..*self }.subquery_rows(exported);
        }
        let one = Batch::new(Vec::new(), 1);
        let mut values = Vec::with_capacity(nested.outer.len());
        for outer in &nested.outer {
            let mut program = self.compiler().compile(&outer.value, &Shape::default())?;
            values.push(program.run(one.columns(), one.selection(), self.eval)?.datum(0));
        }
        let query = parameterized(nested, self.inputs.parameters.len())?;
        let inputs = self.inputs.with_values(values);
        Builder { query: &query, inputs: &inputs, eval: self.eval }.subquery_rows(exported)
    }

    /// The visible columns of a query.
    pub(super) fn visible_rows(
        &self,
        query: &Query,
        inputs: &Inputs,
        types: &[TypeId],
    ) -> Result<Box<dyn Operator>> {
        check_types(&visible_types(query), types)?;
        let operator = Builder { query, inputs, eval: self.eval }.select()?;
        Ok(Box::new(Append::new(vec![operator], types.to_vec())))
    }
}

/// The types of the visible targets.
fn visible_types(query: &Query) -> Vec<TypeId> {
    query.visible_targets().map(|target| target.expr.ty).collect()
}

fn check_types(found: &[TypeId], wanted: &[TypeId]) -> Result<()> {
    let fits = found.len() == wanted.len()
        && found.iter().zip(wanted).all(|(found, wanted)| same_form(*found, *wanted));
    if fits {
        Ok(())
    } else {
        Err(Error::internal(format!("expected column types {wanted:?}, got {found:?}")))
    }
}

/// Replaces a subquery's outer references with parameters, numbered from `first`.
pub(crate) fn parameterized(nested: &Nested, first: usize) -> Result<Query> {
    let mut numbers = Map::new();
    for (at, outer) in nested.outer.iter().enumerate() {
        let number = u16::try_from(first + at).map_err(|_| {
            let message = "subquery has too many outer references";
            Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message)
        })?;
        numbers.insert((outer.relation, outer.attnum), number);
    }
    let mut query = nested.query.clone();
    replace_columns(&mut query, &numbers);
    Ok(query)
}

fn replace_columns(query: &mut Query, numbers: &Map<(u16, u16), u16>) {
    query.for_each_expr_mut(&mut |expr| replace_column(expr, numbers));
    query.for_each_part_mut(&mut |part| replace_columns(part, numbers));
}

fn replace_column(expr: &mut Expr, numbers: &Map<(u16, u16), u16>) {
    if let ExprKind::Column { relation, attnum } = expr.kind
        && let Some(number) = numbers.get(&(relation, attnum))
    {
        expr.kind = ExprKind::Param(*number);
    }
    expr.for_each_operand_mut(&mut |operand| replace_column(operand, numbers));
}
