//! Finds the domain that PostgreSQL would give as a value's type, for the columns of CREATE TABLE AS.
//!
//! A bound value has its base type. It keeps its domain as long as it is only selected or chosen among values
//! of the same domain.

use phantom_query::bound::{Expr, ExprKind, SubqueryKind};
use phantom_query::catalog::{CatalogSnapshot, Declared};
use phantom_types::Datum;
use phantom_types::catalog::DOMAIN_CAST;

use crate::bind::Binder;
use crate::routine::Callee;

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
