//! Finds the domain that PostgreSQL would give as a value's type, for `pg_typeof`, the columns of CREATE TABLE AS
//! and the checks of a write.
//!
//! A bound value has its base type. It keeps its domain as long as it is only selected or chosen among values
//! of the same domain.

use phantom_base::{Error, Map, Result};
use phantom_query::bound::{Command, DERIVED, Expr, ExprKind, Query, SubqueryKind};
use phantom_query::catalog::{
    CatalogSnapshot, Declared, Mode, Routine, Table, Term, may_ask_for_type,
};
use phantom_types::catalog::{DOMAIN_CAST, DOMAIN_TEST, is_polymorphic};
use phantom_types::{Datum, TypeId};

use crate::bind::Binder;
use crate::routine::{Callee, Environment, Shape, Source};
use crate::schema::StepKind;

/// Whether a statement may reach `pg_typeof`, itself or through a polymorphic routine. Its subqueries are bound before
/// that call, and must track domains already.
pub(in crate::bind) fn is_type_observed(text: &str, catalog: &CatalogSnapshot) -> bool {
    may_ask_for_type(text) || catalog.find(Term::AsksForType).next().is_some()
}

/// Whether a parameter takes the type of its argument even if that is a domain.
pub(in crate::bind) fn takes_domain(declared: TypeId) -> bool {
    matches!(declared, TypeId::ANYELEMENT | TypeId::ANYNONARRAY | TypeId::ANYCOMPATIBLE)
}

/// Records that PostgreSQL would carry a value's domain into a result that has only the base type here.
pub(in crate::bind) fn lose_domain(binder: &mut Binder<'_>, value: &Expr) {
    if domain_of(binder, value).is_some() {
        binder.lost_domains.push(value.ty);
    }
}

/// Refuses to reveal the type of a value that may have lost a domain.
pub(in crate::bind) fn check_type_is_known(binder: &Binder<'_>, value: &Expr) -> Result<()> {
    let is_stored = matches!(value.kind, ExprKind::Column { relation, .. } if relation < DERIVED);
    let is_lost = |ty: &TypeId| *ty == value.ty || Some(*ty) == value.ty.element();
    if is_stored || domain_of(binder, value).is_some() || !binder.lost_domains.iter().any(is_lost) {
        return Ok(());
    }
    let error = Error::unsupported("pg_typeof of an array or a polymorphic result over a domain");
    Err(error.with_hint("Cast the domain's value to its base type first."))
}

/// The domain of each polymorphic parameter, by its position, if some routine may ask for it. `given` has the
/// position, the declared type and the value of each argument.
pub(in crate::bind) fn parameter_domains(
    binder: &mut Binder<'_>,
    routine: &Routine,
    given: &[(usize, TypeId, &Expr)],
) -> Result<Map<usize, u32>> {
    let mut domains = Map::new();
    if !binder.tracks_domains {
        return Ok(domains);
    }
    let is_observed = binder.context.catalog.find(Term::AsksForType).next().is_some();
    let mut results = routine.outputs().map(|it| it.declared).chain([routine.result]);
    let returns_type = results.any(|it| matches!(it, Declared::Polymorphic(_)));
    for &(place, declared, value) in given.iter().filter(|it| is_polymorphic(it.1)) {
        if routine.asks_for_type() {
            check_type_is_known(binder, value)?;
        }
        let family = given.iter().filter(|it| it.1 == declared && it.2.ty != TypeId::UNKNOWN);
        let domain = common_domain(binder, family.map(|it| it.2))
            .filter(|_| is_observed && takes_domain(declared));
        if routine.parameters[place].mode != Mode::Variadic {
            domains.extend(domain.map(|it| (place, it)));
        } else if domain.is_some() && routine.asks_for_type() {
            return Err(Error::unsupported("pg_typeof of a variadic array over a domain"));
        }
    }
    for (_, _, value) in given.iter().filter(|it| returns_type && takes_domain(it.1)) {
        lose_domain(binder, value);
    }
    Ok(domains)
}

/// Records the domains of the parameters that stand for a routine's variables.
pub(in crate::bind) fn track_variables(
    binder: &mut Binder<'_>,
    environment: &Environment,
    sources: &[Source],
) {
    if !binder.tracks_domains {
        return;
    }
    let domain = |source: &Source| match *source {
        Source::Scalar(slot) => domain_of(binder, environment.domains.get(&slot)?),
        Source::Field(slot, at) => {
            let Shape::Row(fields) = environment.shapes.get(slot)? else { return None };
            let field = fields.get(at)?;
            binder.context.catalog.table_by_oid(field.table)?.column(field.attnum)?.domain
        }
        Source::Presence(_) | Source::Table(_) => None,
    };
    binder.routines.parameter_domains = sources.iter().map(domain).collect();
}

/// The OID of a value's domain, if the statement tracks domains.
pub(in crate::bind) fn domain_of(binder: &Binder<'_>, value: &Expr) -> Option<u32> {
    if !binder.tracks_domains {
        return None;
    }
    match &value.kind {
        ExprKind::Column { relation, attnum } => {
            binder.ranges.get(relation)?.columns.get(usize::from(*attnum) - 1)?.domain
        }
        ExprKind::Call(DOMAIN_CAST, arguments) => match arguments.get(1)?.kind {
            ExprKind::Const(Datum::Oid(oid)) => Some(oid),
            _ => None,
        },
        ExprKind::Call(number, _) => {
            result_domain(binder.context.catalog, binder.routines.callee(*number)?, 0)
        }
        ExprKind::Param(at) => *binder.routines.parameter_domains.get(usize::from(*at))?,
        ExprKind::Collate(_, of) => domain_of(binder, of),
        ExprKind::Coalesce(of) | ExprKind::Extreme { of, .. } => common_domain(binder, of.iter()),
        ExprKind::Case { whens, otherwise } => {
            let values = whens.iter().map(|(_, value)| value);
            common_domain(binder, values.chain([otherwise.as_deref()?]))
        }
        ExprKind::Subquery(subquery) if matches!(subquery.kind, SubqueryKind::Scalar) => {
            let query = &subquery.nested.query;
            let target = &query.targets.first()?.expr;
            match (&target.kind, &query.grouping) {
                (ExprKind::GroupKey(at), Some(grouping)) => {
                    domain_of(binder, grouping.keys.get(usize::from(*at))?)
                }
                _ => domain_of(binder, target),
            }
        }
        _ => None,
    }
}

/// The domain that all of these values have.
pub(in crate::bind) fn common_domain<'e>(
    binder: &Binder<'_>,
    mut values: impl Iterator<Item = &'e Expr>,
) -> Option<u32> {
    let first = domain_of(binder, values.next()?)?;
    values.all(|value| domain_of(binder, value) == Some(first)).then_some(first)
}

/// The domain of a routine's result column, by its position.
pub(in crate::bind) fn result_domain(
    catalog: &CatalogSnapshot,
    callee: &Callee,
    at: usize,
) -> Option<u32> {
    let routine = callee.routine()?;
    let output = routine.parameters.iter().filter(|it| it.mode.is_output()).nth(at);
    match output.map_or(routine.result, |it| it.declared) {
        Declared::Domain(oid) => Some(oid),
        Declared::Row(table) => {
            catalog.table_by_oid(table)?.column(callee.columns.get(at)?.attnum)?.domain
        }
        _ => None,
    }
}

/// Removes a write's checks of values that already have their column's domain. Such a value can violate it: an outer
/// join gives NULL, and a constraint can be NOT VALID.
pub(in crate::bind) fn trust_domain_values(binder: &Binder<'_>, table: &Table, write: &mut Query) {
    // A trigger can assign any column, and a schema change can give a column another domain.
    if !table.triggers.is_empty() && !table.is_view()
        || binder.step_kind().is_some_and(StepKind::covers_all_rows)
    {
        return;
    }

    let has_domain = |attnum: u16| {
        let Some(column) = table.column(attnum).filter(|it| it.generated.is_none()) else {
            return false;
        };
        match &write.command {
            Command::Update { assignments } => assignments.iter().all(|(at, _)| *at != attnum),
            Command::Insert(insert) if insert.update.is_none() && !write.from.is_empty() => {
                let values = insert.rows.iter().map(|row| &row[usize::from(attnum) - 1]);
                // Routines do not check the fields of the rows that they return.
                !binder.routines.is_used && common_domain(binder, values) == column.domain
            }
            _ => false,
        }
    };
    write.checks.retain(|check| {
        let ExprKind::Call(DOMAIN_TEST, arguments) = &check.condition.kind else { return true };
        !matches!(arguments[0].kind, ExprKind::Column { attnum, .. } if has_domain(attnum))
    });
}
