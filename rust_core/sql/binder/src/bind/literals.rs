//! Chooses the time and the formats in which a literal such as `'2024-01-02 12:00'` is read.
//!
//! The time and formats in which a statement's literals were first read are its "reading". A statement that
//! is bound again keeps that reading. But PostgreSQL parses an SQL function's body for each execution if it
//! has a subquery, or else for each plan, and it plans a statement with parameters repeatedly. PL/pgSQL keeps
//! the reading of the first execution in a session, which only the interpreter knows.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_catalog::Language;
use phantom_statement::LiteralReading;
use phantom_types::{
    DateOrder, Datum, EvalContext, IntervalOutput, SessionFormat, TimeZone, TypeId, format,
};

use super::{Binder, SessionContext};

/// The state of a statement's literals that depend on the session.
#[derive(Default)]
pub(super) struct SessionLiterals {
    /// The earlier reading, if the statement is bound again.
    pub earlier_reading: Option<Arc<LiteralReading>>,
    /// Whether the statement has a literal that depends on the session.
    has_any: bool,
    /// Whether such a literal is in the inlined body of an SQL function.
    pub has_inlined: bool,
    /// Whether a table may store the call whose body is being bound, so that the interpreter cannot take its place.
    pub is_in_storable_call: bool,
}

/// Records a literal of a type, and returns the context for reading it.
pub(super) fn note(binder: &mut Binder<'_>, ty: TypeId) -> EvalContext {
    let mut eval = binder.context.eval_now();
    if !format::depends_on_session(ty) || ty.is_registered() {
        return eval;
    }
    binder.literals.has_any = true;

    let routine =
        binder.routines.inlining.last().and_then(|oid| binder.context.catalog.routine(*oid));
    if routine.is_some_and(|routine| routine.language == Language::Sql) {
        binder.literals.has_inlined = true;
        // The body itself is one level.
        if binder.outer.levels.len() > 1 || binder.has_parameters() {
            binder.dependencies.follows_formats = true;
            return eval;
        }
    }
    if let Some(kept) = &binder.literals.earlier_reading {
        kept.restore(&mut eval);
    }
    eval
}

/// Gives up inlining a body in PL/pgSQL if its literal would have another value at another time or in other formats.
pub(super) fn check_inlined(
    binder: &Binder<'_>,
    (ty, typmod): (TypeId, i32),
    text: &str,
    (value, reads_clock): &(Datum, bool),
) -> Result<()> {
    let mut routines =
        binder.routines.inlining.iter().filter_map(|oid| binder.context.catalog.routine(*oid));
    if binder.literals.is_in_storable_call
        || ty.is_registered()
        || routines.all(|routine| routine.language == Language::Sql)
    {
        return Ok(());
    }

    let samples = [
        (DateOrder::Mdy, IntervalOutput::Postgres, 0),
        (DateOrder::Dmy, IntervalOutput::SqlStandard, 3_600),
        (DateOrder::Ymd, IntervalOutput::Postgres, 0),
    ];
    let is_same = |(date_order, interval_output, offset_s)| {
        let mut eval = binder.context.eval_now();
        let time_zone = TimeZone::fixed(offset_s);
        eval.format = Arc::new(SessionFormat {
            date_order,
            interval_output,
            time_zone,
            ..SessionFormat::clone(&eval.format)
        });
        format::read_literal(ty, typmod, text, &eval).is_ok_and(|(other, _)| other == *value)
    };
    if *reads_clock || !samples.into_iter().all(is_same) {
        return Err(Error::unsupported("inlining a literal that depends on the session"));
    }
    Ok(())
}

/// The value of `Prepared::literals`.
pub(super) fn reading(binder: &Binder<'_>) -> Option<Arc<LiteralReading>> {
    if binder.literals.earlier_reading.is_some() || !binder.literals.has_any {
        return binder.literals.earlier_reading.clone();
    }
    let SessionContext { catalog, settings, eval, .. } = *binder.context;
    let tables = binder.range_table.entries.values().filter_map(|entry| entry.table.as_ref());
    let relations = tables
        .chain(&binder.dependencies.relations)
        .filter_map(|table| catalog.table_by_oid(table.oid))
        .cloned()
        .collect();
    let routines =
        binder.routines.called.iter().filter_map(|oid| catalog.routine(*oid)).cloned().collect();
    Some(Arc::new(LiteralReading::new(relations, routines, catalog, settings, eval)))
}
