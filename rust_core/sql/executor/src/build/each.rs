//! Builds the operators for functions in FROM and for LATERAL subqueries.

use phantom_base::{Error, Result, Set};
use phantom_catalog::equality::same_form;
use phantom_functions::catalog;
use phantom_functions::catalog::ResolvedTypes;
use phantom_ir::bound::{Derived, Expr, FIRST_SESSION_CALL, Query, Rows, SetCall};
use phantom_ir::program::{Shape, Source};
use phantom_optimizer::plan::Plan;
use phantom_types::TypeId;

use super::derived::parameterized;
use super::lock::{exported_by, identity_type};
use super::{Builder, Built};
use crate::build::rerun::{LateralCall, LateralJoin, LateralParts, LateralSource, SetFunction};
use crate::memory::Memory;
use crate::op::{OneRow, RowByRow};

impl Builder<'_> {
    /// Builds a lateral join: each input row with the rows that are produced for it.
    pub(super) fn lateral_join(
        &self,
        (input, derived): (&Plan<'_>, &Derived),
        (conditions, keeps_unmatched): (&[&Expr], bool),
        needed: &Set<Source>,
    ) -> Result<Built> {
        let mut below = Source::of_all(conditions.iter().copied());
        below.extend(needed);
        let only_arguments = &Source::of_all(read_by(derived)) - &below;
        below.extend(&only_arguments);
        let built = self.rows(input, &below)?;
        self.lateral_join_over(
            built,
            (derived, &exported_by(derived, needed)),
            (conditions, keeps_unmatched),
            &only_arguments,
        )
    }

    /// Builds functions or a subquery whose arguments read no other relation.
    pub(super) fn for_one_row(&self, derived: &Derived, exported: &[Source]) -> Result<Built> {
        let one_row: Built = (Box::new(OneRow::default()), Shape::default());
        self.lateral_join_over(one_row, (derived, exported), (&[], false), &Set::new())
    }

    fn lateral_join_over(
        &self,
        built: Built,
        (derived, exported): (&Derived, &[Source]),
        (conditions, keeps_unmatched): (&[&Expr], bool),
        only_arguments: &Set<Source>,
    ) -> Result<Built> {
        let width = built.1.types().len();
        let (mut input, input_shape) = self.with_subqueries(read_by(derived), built)?;
        let needs_single_rows = self.inputs.session.is_some()
            && match &derived.rows {
                Rows::Calls { of, .. } => {
                    of.iter().any(|call| call.procedure >= FIRST_SESSION_CALL)
                }
                Rows::Query(nested) => {
                    nested.query.has_call()
                        || nested.query.has_locks()
                            && self.inputs.statement.cursor_locks().is_some()
                }
                _ => false,
            };
        let has_volatile_arguments = matches!(derived.rows, Rows::Calls { .. })
            && read_by(derived).into_iter().any(Expr::is_volatile);
        if needs_single_rows || has_volatile_arguments {
            input = Box::new(RowByRow::new(input));
        }
        let maker = self.lateral_source(derived, exported, &input_shape)?;

        // Repeating an array for each of its elements would take quadratic time and memory.
        let mut shape = Shape::default();
        let mut passed = Vec::new();
        for (at, (source, ty)) in input_shape.columns().enumerate().take(width) {
            if !only_arguments.contains(&source) {
                shape.push(source, ty);
                passed.push(at);
            }
        }
        let left_types = shape.types().to_vec();
        push_columns(derived, exported, &mut shape);
        let types = shape.types().iter().skip(left_types.len()).copied().collect();
        let conditions = self.conditions(conditions, &shape)?;
        let parts = LateralParts {
            input,
            source: maker,
            passed,
            left_types,
            types,
            conditions,
            keeps_unmatched,
        };
        Ok((Box::new(LateralJoin::new(parts, Memory::new(&self.inputs.memory))), shape))
    }

    fn lateral_source(
        &self,
        derived: &Derived,
        exported: &[Source],
        shape: &Shape,
    ) -> Result<LateralSource> {
        match &derived.rows {
            Rows::Calls { of: target, counted } => {
                let types = target.iter().flat_map(|call| &call.types).copied();
                let types = types.chain(counted.then_some(TypeId::INT8));
                if target.is_empty() || !types.eq(derived.types.iter().copied()) {
                    return Err(Error::internal(
                        "functions in FROM return unexpected column types",
                    ));
                }
                let calls = target.iter().map(|call| self.set_call(call, shape));
                Ok(LateralSource::Calls { of: calls.collect::<Result<_>>()?, counted: *counted })
            }
            Rows::Query(nested) => {
                let outer = nested.outer.iter().map(|outer| &outer.value);
                let query = parameterized(nested, self.inputs.parameters.len())?;
                let types: Vec<TypeId> =
                    query.visible_targets().map(|target| target.expr.ty).collect();
                if !types.iter().zip(&derived.types).all(|(a, b)| same_form(*a, *b)) {
                    return Err(Error::internal(
                        "lateral subquery returns unexpected column types",
                    ));
                }
                let outer = self.compiler().compile_all(outer, shape)?;
                let (inputs, exported) = (self.inputs.clone(), exported.to_vec());
                Ok(LateralSource::Query { query: Box::new(query), inputs, outer, exported })
            }
            _ => Err(Error::internal("lateral source is not a function or subquery")),
        }
    }

    fn set_call(&self, call: &SetCall, shape: &Shape) -> Result<LateralCall> {
        let arguments = self.compiler().compile_all(&call.arguments, shape)?;
        if call.procedure >= FIRST_SESSION_CALL {
            let function = SetFunction::Session(self.call_queue()?, call.procedure);
            return Ok(LateralCall { function, arguments, types: call.types.clone() });
        }

        let procedure = catalog::set_procedure(call.procedure).filter(|row| {
            if row.oid == catalog::PACKED_ROWS {
                return call.arguments.len() == 1;
            }
            let given: Vec<TypeId> = call.arguments.iter().map(|argument| argument.ty).collect();
            let Some(resolved_types) = ResolvedTypes::of(row.args, &given) else { return false };
            let fits = |(wanted, given): (&TypeId, TypeId)| {
                resolved_types.type_of(*wanted).is_some_and(|wanted| same_form(wanted, given))
            };
            let columns = row.columns.iter().map(|(_, ty)| ty);
            let defined = if row.columns.is_empty() { call.types.as_slice() } else { &[] };
            (given.len() == row.args.len() + 2 * defined.len() || row.oid == catalog::JSON_TABLE)
                && call.types.len() == row.columns.len() + defined.len()
                && !defined.iter().any(|ty| ty.is_pseudo())
                && row.args.iter().zip(given).all(fits)
                && columns.zip(call.types.iter().copied()).all(fits)
        });
        let procedure = procedure.ok_or_else(|| {
            Error::internal(format!("wrong signature for function {}", call.procedure))
        })?;
        let function =
            if call.is_end_row() { SetFunction::EndRow } else { SetFunction::BuiltIn(procedure) };
        Ok(LateralCall { function, arguments, types: call.types.clone() })
    }
}

/// The expressions through which a lateral relation reads the preceding relations.
fn read_by(derived: &Derived) -> Vec<&Expr> {
    match &derived.rows {
        Rows::Calls { of, .. } => of.iter().flat_map(|call| &call.arguments).collect(),
        Rows::Query(nested) => nested.outer.iter().map(|outer| &outer.value).collect(),
        Rows::Values(_) | Rows::Set { .. } | Rows::Cte(_) | Rows::Gathered(_) => Vec::new(),
    }
}

/// Adds the columns of a derived relation, then the row identities that it exports.
pub(super) fn push_columns(derived: &Derived, exported: &[Source], shape: &mut Shape) {
    for (attnum, ty) in (1..).zip(&derived.types) {
        shape.push(Source::Column(derived.relation, attnum), *ty);
    }
    for source in exported {
        shape.push(*source, identity_type(*source));
    }
}

/// Passes rows on one by one if the query calls set-returning functions with an end row (see
/// `SetCall::end_row`) and the statement has a LIMIT. The LIMIT cannot move below the query that discards the
/// end rows, so a whole batch would allocate too many values from a sequence.
pub(super) fn on_demand(builder: &Builder<'_>, (input, shape): Built) -> Built {
    let has_end_row = builder
        .query
        .derived()
        .any(|derived| matches!(&derived.rows, Rows::Calls { of, .. } if of.iter().any(SetCall::is_end_row)));
    if has_end_row && has_limit(&builder.inputs.statement) {
        return (Box::new(RowByRow::new(input)), shape);
    }
    (input, shape)
}

fn has_limit(query: &Query) -> bool {
    let mut found = query.limit.is_some();
    query.for_each_query(&mut |inside| found = found || has_limit(inside));
    found
}
