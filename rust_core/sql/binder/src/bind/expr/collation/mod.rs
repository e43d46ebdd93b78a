//! Collations of expressions, by PostgreSQL's rules ("Collation Support", "Concepts").
//!
//! COLLATE sets a collation explicitly. Columns, constants and text computed from non-text have
//! that of the column or type implicitly. Both propagate through functions and operators that
//! return text. Different explicit collations conflict (42P21). An explicit one beats implicit
//! ones, and any beats the database's. Different implicit ones may meet, but the result cannot be
//! compared (42P22).
//!
//! The executor knows no collations. `assign` picks the variants of case-aware functions, and has comparisons work
//! on sort keys (`phantom_optimizer::collation`), as `clauses` does for sorts and groups. COLLATE stays in the bound tree for GROUP BY,
//! DISTINCT and ORDER BY, until `strip` removes it.

pub(crate) mod clauses;
mod names;

pub(super) use names::visibility;
pub use names::{find, named};
use pg_query::protobuf;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{CatalogSnapshot, Collation};
use phantom_functions::catalog;
use phantom_ir::bound::{Aggregate, Collate, Expr, ExprKind, JoinTree, Query, SortKey, Target};
use phantom_optimizer::collation::{adapt, is_collatable, type_collation};
use phantom_types::{FIRST_USER_OID, TypeId};

use crate::bind::calls::builtin;
use crate::bind::stored::domain_rules::cast_target;
use crate::bind::{
    BindContext, Binder, NO_LOCATION, QueryLevel, RangeTable, TypedExpr, strings_of,
};

/// The parts of a binder that assign collations. As in PostgreSQL, that is a pass over bound expressions.
pub struct CollationPass<'b> {
    context: &'b BindContext<'b>,
    /// The query whose aggregates the expressions refer to.
    level: &'b mut QueryLevel,
    range_table: &'b mut RangeTable,
}

/// How an expression's collation is derived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Derivation {
    /// The type is not collatable.
    None,
    /// From its type, or from a column at this position in the text.
    Implicit(Collation, i32),
    /// Two different implicit collations met, the second at this position. The result is
    /// indeterminate.
    Conflict(Collation, Collation, i32),
    /// From a COLLATE at this position in the text.
    Explicit(Collation, i32),
}

impl Derivation {
    /// The derived collation, or the default if there is none.
    fn collation(self) -> Collation {
        match self {
            Self::Implicit(collation, _) | Self::Explicit(collation, _) => collation,
            Self::None | Self::Conflict(..) => Collation::Default,
        }
    }
}

/// Replaces `Default` with the definition of the database's collation.
pub fn resolved(context: &BindContext<'_>, collation: Collation) -> Collation {
    if collation == Collation::Default { context.catalog.database().collation } else { collation }
}

/// The collation that a new column of a type stores if it has no COLLATE.
pub fn new_column_collation(context: &BindContext<'_>, ty: TypeId) -> Collation {
    if type_collation(ty) == Some(Collation::Default) {
        resolved(context, Collation::Default)
    } else {
        Collation::Default
    }
}

/// Assigns collations to expressions, and returns the one that they have together.
pub(crate) fn common_collation<'e>(
    collations: &mut CollationPass<'_>,
    exprs: impl IntoIterator<Item = &'e mut Expr>,
) -> Result<Collation> {
    let mut common = Derivation::None;
    for expr in exprs {
        let derived = collations.assign(expr)?;
        common = collations.context.merge_derivations(common, derived)?;
    }
    Ok(common.collation())
}

/// Binds `COLLATION FOR (value)`.
pub(super) fn name_for(binder: &mut Binder<'_>, mut value: Expr) -> Result<Expr> {
    if !is_collatable(value.ty) {
        let message =
            format!("collations are not supported by type {}", binder.type_name(value.ty));
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
    }
    let collation = match binder.collations().assign(&mut value)? {
        Derivation::Implicit(collation, _) if value.ty != TypeId::UNKNOWN => collation,
        Derivation::Explicit(collation, _) => collation,
        _ => return Ok(Expr::null(TypeId::TEXT)),
    };
    let mut name =
        phantom_types::quoted(if collation.is_default() { "default" } else { collation.name() });
    if !collation.is_default() && names::find(binder, &[collation.name()])? != Some(collation) {
        name = format!("{}.{name}", phantom_types::quoted(collation.schema()));
    }
    Ok(Expr::constant(phantom_types::Datum::text(&name), TypeId::TEXT))
}

/// Gives a value an implicit collation.
pub(crate) fn implicit(value: Expr, collation: Collation) -> Expr {
    let Expr { ty, typmod, .. } = value;
    Expr {
        kind: ExprKind::Collate(Collate { collation, location: None }, Box::new(value)),
        ty,
        typmod,
    }
}

/// Gives the value of a subquery the collation of the subquery's column, unless its type has that anyway.
pub(super) fn of_subquery(context: &BindContext<'_>, value: Expr, column: Collation) -> Expr {
    match type_collation(value.ty) {
        Some(of_type) if resolved(context, of_type) != resolved(context, column) => {
            implicit(value, column)
        }
        _ => value,
    }
}

/// Whether a collation's order differs from the database's.
pub(crate) fn has_own_order(catalog: &CatalogSnapshot, collation: Collation) -> bool {
    !collation.is_default() && collation.collator() != catalog.database().collation.collator()
}

/// The collation that a call gives to the parameters and variables of a routine.
pub(crate) fn call_collation<'e>(
    collations: &mut CollationPass<'_>,

    arguments: impl Iterator<Item = (TypeId, &'e Expr)>,
) -> Result<Collation> {
    let mut has_name = false;
    let mut texts = Vec::new();
    for (declared, value) in arguments {
        has_name |= declared == TypeId::NAME && value.ty == TypeId::UNKNOWN;
        texts.extend(is_collatable(value.ty).then(|| value.clone()));
    }
    let collation = common_collation(collations, &mut texts)?;
    Ok(if has_name && collation.is_default() { Collation::C } else { collation })
}

/// The collation, other than the default, of a field of a row.
pub(crate) fn result_field_collation(
    catalog: &CatalogSnapshot,
    field: &phantom_statement::ResultColumn,
) -> Option<Collation> {
    let source = catalog.table_by_oid(field.table).and_then(|table| table.column(field.attnum));
    Some(source.map_or(field.collation, |column| column.collation))
        .filter(|collation| !collation.is_default())
}

/// Gives a value the collation of the expressions that it is computed from elsewhere.
pub(crate) fn inherit<'e>(
    collations: &mut CollationPass<'_>,
    value: Expr,
    sources: impl IntoIterator<Item = &'e mut Expr>,
) -> Expr {
    if !is_collatable(value.ty) {
        return value;
    }
    // A conflict is ignored here, and reported when the sources themselves are assigned.
    let met = |before, source| {
        collations
            .assign(source)
            .and_then(|derived| collations.context.merge_derivations(before, derived))
    };
    let collate = match sources.into_iter().try_fold(Derivation::None, met) {
        Ok(Derivation::Explicit(collation, at)) => Collate { collation, location: Some(at) },
        Ok(Derivation::Implicit(collation, _)) if !collation.is_default() => {
            Collate { collation, location: None }
        }
        _ => return value,
    };
    let Expr { ty, typmod, .. } = value;
    Expr { kind: ExprKind::Collate(collate, Box::new(value)), ty, typmod }
}

impl CollationPass<'_> {
    /// Binds the subject of a CASE, whose collation counts as implicit in the comparisons.
    ///
    /// # Errors
    /// `42P21` if the subject has conflicting explicit collations.
    pub(super) fn case_subject(&mut self, mut subject: TypedExpr) -> Result<TypedExpr> {
        let collation = match self.assign(&mut subject.expr)? {
            Derivation::None | Derivation::Implicit(..) => return Ok(subject),
            Derivation::Explicit(collation, _) => collation,
            // As in PostgreSQL, the compared value then decides.
            Derivation::Conflict(..) => Collation::Default,
        };
        Ok(subject.map(|subject| implicit(subject, collation)))
    }

    /// Assigns collations to each expression independently.
    ///
    /// # Errors
    /// `42P21` for conflicting explicit collations.
    pub fn assign_each<'e>(&mut self, exprs: impl IntoIterator<Item = &'e mut Expr>) -> Result<()> {
        exprs.into_iter().try_for_each(|expr| self.assign(expr).map(|_| ()))
    }

    /// Assigns an expression's final collations, removes COLLATE, and returns the result's
    /// collation.
    ///
    /// # Errors
    /// As `assign_each`.
    pub(crate) fn settle_collations(&mut self, expr: &mut Expr) -> Result<Collation> {
        let derived = self.assign(expr)?;
        strip_from(expr);
        Ok(derived.collation())
    }

    /// Assigns collations to targets and GROUP BY keys, and returns those of the targets.
    ///
    /// # Errors
    /// `42P21`, also for a sort or group key with conflicting implicit collations.
    pub(crate) fn assign_targets(
        &mut self,
        targets: &mut [Target],
        (sort, distinct): (&[SortKey], bool),
        group: &mut [Expr],
    ) -> Result<Vec<Collation>> {
        let mut collations = Vec::with_capacity(targets.len());
        for (at, target) in targets.iter_mut().enumerate() {
            let is_sorted = sort.iter().any(|key| usize::from(key.target) == at)
                || (distinct && !target.hidden)
                || group.contains(&target.expr);
            let derived = self.assign(&mut target.expr)?;
            if is_sorted {
                self.context.check_sorted(derived)?;
            }
            collations.push(derived.collation());
        }
        for key in group {
            let derived = self.assign(key)?;
            self.context.check_sorted(derived)?;
        }
        Ok(collations)
    }

    /// Assigns collations to join conditions.
    ///
    /// # Errors
    /// As `assign_each`.
    pub(crate) fn assign_joins(&mut self, trees: &mut [JoinTree]) -> Result<()> {
        for tree in trees {
            if let JoinTree::Join { left, right, on, .. } = tree {
                self.assign_joins(std::slice::from_mut(left))?;
                self.assign_joins(std::slice::from_mut(right))?;
                self.assign_each(on)?;
            }
        }
        Ok(())
    }

    fn assign(&mut self, expr: &mut Expr) -> Result<Derivation> {
        let inputs = match &mut expr.kind {
            ExprKind::Collate(collate, operand) => {
                self.assign(operand)?;
                return Ok(match collate.location {
                    Some(location) => Derivation::Explicit(collate.collation, location),
                    None => Derivation::Implicit(collate.collation, NO_LOCATION),
                });
            }
            ExprKind::Column { relation, attnum } => {
                let (relation, attnum) = (*relation, *attnum);
                let column = self.range_table.column(relation, attnum);
                let collation = column.map_or(Collation::Default, |column| column.collation);
                // The texts of the system catalogs sort by bytes in every database.
                let is_of_system = type_collation(expr.ty) == Some(Collation::C)
                    || column.is_some_and(|column| (1..FIRST_USER_OID).contains(&column.origin.0));
                let collation = match resolved(self.context, collation) {
                    resolved_collation if resolved_collation != collation && is_of_system => {
                        Collation::C
                    }
                    Collation::Default if expr.ty == TypeId::NAME => Collation::C,
                    resolved_collation => resolved_collation,
                };
                let place = self.range_table.used_at(relation, attnum);
                let derived = Derivation::Implicit(collation, place);
                return Ok(if is_collatable(expr.ty) { derived } else { Derivation::None });
            }
            ExprKind::AggregateRef(at) => self.assign_aggregate(usize::from(*at))?,
            // The outer values of a subquery are not compared with each other.
            ExprKind::Subquery(subquery) => {
                let outer = subquery.nested.outer.iter_mut().map(|outer| &mut outer.value);
                self.assign_each(outer)?;
                Derivation::None
            }
            _ => {
                let inputs = self.assign_operands(expr)?;
                of_domain_cast(self.context, expr)
                    .map_or(inputs, |collation| Derivation::Implicit(collation, NO_LOCATION))
            }
        };
        if let Derivation::Conflict(..) = inputs
            && let Some(what) = collated_operation(expr)
        {
            return Err(indeterminate(what));
        }
        clauses::check_returned_rows(self.context, self.range_table, expr)?;
        adapt(expr, resolved(self.context, inputs.collation()))?;
        Ok(match (type_collation(expr.ty), inputs) {
            (None, _) => Derivation::None,
            (Some(of_type), Derivation::None) => {
                Derivation::Implicit(resolved(self.context, of_type), NO_LOCATION)
            }
            (Some(_), inputs) => inputs,
        })
    }

    /// The combined derivation of an expression's operands.
    fn assign_operands(&mut self, expr: &mut Expr) -> Result<Derivation> {
        let mut inputs = Ok(Derivation::None);
        expr.for_each_operand_mut(&mut |operand| {
            if let Ok(before) = inputs {
                inputs = self
                    .assign(operand)
                    .and_then(|derived| self.context.merge_derivations(before, derived));
            }
        });
        inputs
    }

    /// The combined derivation of an aggregate's arguments. Its FILTER and extra sort keys are
    /// independent.
    fn assign_aggregate(&mut self, at: usize) -> Result<Derivation> {
        let current = self.level.aggregates.get(at).expect("the aggregate exists");
        let mut aggregate = current.clone();
        let inputs = self.assign_parts(&mut aggregate);
        let procedure = aggregate.procedure;
        *self.level.aggregates.get_mut(at).expect("the aggregate exists") = aggregate;
        match inputs? {
            Derivation::Conflict(..) if is_extreme(procedure) => {
                Err(indeterminate("string comparison"))
            }
            inputs => Ok(inputs),
        }
    }

    fn assign_parts(&mut self, aggregate: &mut Aggregate) -> Result<Derivation> {
        let Aggregate { arguments, keys, sort, filter, distinct, .. } = aggregate;
        let mut inputs = Derivation::None;
        for (at, argument) in arguments.iter_mut().enumerate() {
            let derived = self.assign(argument)?;
            if *distinct || sort.iter().any(|key| usize::from(key.target) == at) {
                self.context.check_sorted(derived)?;
            }
            inputs = self.context.merge_derivations(inputs, derived)?;
        }
        for key in keys {
            let derived = self.assign(key)?;
            self.context.check_sorted(derived)?;
        }
        self.assign_each(filter)?;
        Ok(inputs)
    }
}

impl BindContext<'_> {
    fn check_sorted(&self, derived: Derivation) -> Result<()> {
        let Derivation::Conflict(first, second, place) = derived else { return Ok(()) };
        let message = format!(
            "collation mismatch between implicit collations \"{}\" and \"{}\"",
            first.name(),
            second.name()
        );
        let hint = "You can choose the collation by applying the COLLATE clause to one or both expressions.";
        Err(self.error(sqlstate::COLLATION_MISMATCH, place, message).with_hint(hint))
    }

    /// Combines the derivations of two operands.
    fn merge_derivations(&self, before: Derivation, derived: Derivation) -> Result<Derivation> {
        use Derivation::{Conflict, Explicit, Implicit, None};
        Ok(match (before, derived) {
            (Explicit(first, _), Explicit(second, location)) if first != second => {
                let message = format!(
                    "collation mismatch between explicit collations \"{}\" and \"{}\"",
                    first.name(),
                    second.name()
                );
                return Err(self.error(sqlstate::COLLATION_MISMATCH, location, message));
            }
            (Explicit(..), _) | (_, None) | (Conflict(..), Conflict(..) | Implicit(..)) => before,
            (_, Explicit(..) | Conflict(..)) | (None, _) => derived,
            (Implicit(first, _), Implicit(second, place)) => {
                if first == second || second.is_default() {
                    before
                } else if first.is_default() {
                    derived
                } else {
                    Conflict(first, second, place)
                }
            }
        })
    }
}

impl Binder<'_> {
    /// The parts that assign collations.
    pub fn collations(&mut self) -> CollationPass<'_> {
        CollationPass {
            context: &self.context,
            level: &mut self.level,
            range_table: &mut self.range_table,
        }
    }

    /// Binds `operand COLLATE name`. An untyped operand is coerced later, beneath the COLLATE.
    pub(crate) fn collate(&mut self, clause: &protobuf::CollateClause) -> Result<TypedExpr> {
        let operand = self.bind_operand(clause.arg.as_deref())?;
        if !is_collatable(operand.ty) {
            let message =
                format!("collations are not supported by type {}", self.type_name(operand.ty));
            return Err(self.error(sqlstate::DATATYPE_MISMATCH, clause.location, message));
        }
        let collation = self.collation_named(clause)?;
        names::note_schema(&self.context, &mut self.definition, clause, collation);
        let (ty, typmod) = (operand.ty, operand.typmod);
        let collate = Collate { collation, location: Some(clause.location) };
        Ok(operand.map(|operand| Expr {
            kind: ExprKind::Collate(collate, Box::new(operand)),
            ty,
            typmod,
        }))
    }

    /// The collation that a COLLATE names.
    pub fn collation_named(&mut self, clause: &protobuf::CollateClause) -> Result<Collation> {
        let collation = named(self, &strings_of(&clause.collname));
        self.at(clause.location, collation)
    }
}

/// The collation of a cast to a domain that has one of its own.
pub(crate) fn of_domain_cast(context: &BindContext<'_>, expr: &Expr) -> Option<Collation> {
    let collation = context.catalog.domain_column(cast_target(expr)?)?.collation;
    (!collation.is_default()).then_some(collation)
}

/// The name of the operation for errors, if the expression needs a collation. LIKE, `||` and most
/// functions do not.
fn collated_operation(expr: &Expr) -> Option<&'static str> {
    match &expr.kind {
        ExprKind::Call(procedure, _) => {
            let is_comparison = |name| matches!(name, "=" | "<>" | "<" | "<=" | ">" | ">=");
            let mut rows = catalog::OPERATORS.iter().filter(|row| row.procedure == *procedure);
            let declared = catalog::procedure(*procedure).and_then(|row| row.properties.collated);
            declared
                .or_else(|| rows.any(|row| is_comparison(row.name)).then_some("string comparison"))
        }
        ExprKind::Distinct(..)
        | ExprKind::NullIf(..)
        | ExprKind::Extreme { .. }
        | ExprKind::In { .. }
        | ExprKind::AnyOf { .. } => Some("string comparison"),
        _ => None,
    }
}

/// Whether an aggregate is `max` or `min`.
fn is_extreme(procedure: u32) -> bool {
    ["max", "min"].iter().any(|name| builtin::aggregates(name).any(|row| row.oid == procedure))
}

fn indeterminate(what: &str) -> Error {
    let message = format!("could not determine which collation to use for {what}");
    Error::new(sqlstate::INDETERMINATE_COLLATION, message)
        .with_hint("Use the COLLATE clause to set the collation explicitly.")
}

/// Removes COLLATE from a query, once the function variants have been chosen.
pub(crate) fn strip(query: &mut Query) {
    query.for_each_expr_mut(&mut strip_from);
    query.for_each_query_mut(&mut strip);
}

/// Removes COLLATE from one expression.
pub(crate) fn strip_from(expr: &mut Expr) {
    while let ExprKind::Collate(_, operand) = &mut expr.kind {
        let stand_in = Expr { kind: ExprKind::Previous, ty: operand.ty, typmod: operand.typmod };
        *expr = std::mem::replace(operand, stand_in);
    }
    expr.for_each_operand_mut(&mut strip_from);
}
