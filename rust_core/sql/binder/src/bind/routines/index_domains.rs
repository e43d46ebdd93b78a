//! Keeps an index from silently ignoring a domain.
//!
//! An index runs polymorphic routines on the base types of domains. A statement that defines one is refused if that
//! could matter. But an earlier release may have defined it, or an overload may follow. So a write also computes its
//! unique keys with the domains, as PostgreSQL does, and fails if they differ.
//!
//! An index also keeps the time zone and the overloads of its definition. ON CONFLICT checks its keys against the writer's in the
//! same way, because it would otherwise skip or overwrite another row than in PostgreSQL.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{Formula, Index, Table};
use phantom_ir::bound::{Checked, Command, Expr, Test};
use phantom_types::stored_calls;

use super::inline::either;
use super::zones::texts_differ;
use crate::bind::Binder;
use crate::bind::stored::constants::bind_stored;
use crate::bind::stored::formulas::{EXPRESSIONS, PREDICATES, bound_formula, over_row};
use crate::bind::stored::{checks, row_scope};

/// Refuses the indexes of an altered table that would ignore the new domains of some columns.
///
/// # Errors
/// `0A000`.
pub fn check_retyped_indexes(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    retyped: &[u16],
) -> Result<()> {
    let has_domain = |attnum: u16| {
        retyped.contains(&attnum)
            && table.column(attnum).is_some_and(|column| column.domain.is_some())
    };
    for index in &table.indexes {
        let keys = index.expressions.iter().map(|key| (&key.formula, EXPRESSIONS));
        for (formula, clause) in
            keys.chain(index.condition.iter().map(|formula| (formula, PREDICATES)))
        {
            if formula.columns().into_iter().any(has_domain)
                && let (_, Some(refusal)) = bound_with_refusal(binder, table, formula, clause)?
            {
                return Err(refusal);
            }
        }
    }
    Ok(())
}

/// Binds a formula of an index. Also returns the error that would refuse it as a new one, if there is any.
fn bound_with_refusal(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    formula: &Formula,
    clause: &'static str,
) -> Result<(Expr, Option<Error>)> {
    let bodies = binder.routines.inlined;
    binder.routines.ignored_domain = None;
    let bound = bound_formula(binder, table, formula, clause)?;
    binder.routines.inlined = bodies;
    Ok((bound, binder.routines.ignored_domain.take()))
}

/// The checks of a table's new rows: one for each unique index or exclusion constraint that ignores a domain.
pub(crate) fn key_checks(binder: &mut Binder<'_>, table: &Arc<Table>) -> Result<Vec<Checked>> {
    let mut all = Vec::new();
    for index in &table.indexes {
        let is_enforced =
            index.is_unique || index.deferrable.is_some() || index.exclusion.is_some();
        if binder.context.catalog.has_domains()
            && is_enforced
            && let Some(differs) = key_differs(binder, table, index, differs_with_domains)?
        {
            all.push(refusal(index, differs, "the domain of a polymorphic argument"));
        }
    }
    Ok(all)
}

/// The checks of the new rows of an INSERT with ON CONFLICT: one for each index to which the writer could give another key.
pub(crate) fn conflict_checks(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    command: &Command,
) -> Result<Vec<Checked>> {
    let mut all = Vec::new();
    let Command::Insert(insert) = command else { return Ok(all) };
    if !insert.skip_conflicts && insert.update.is_none()
        || binder.context.settings.is_applying_changes()
    {
        return Ok(all);
    }
    for index in table.indexes.iter().filter(|index| index.is_unique || index.exclusion.is_some()) {
        if (insert.arbiters.is_empty() || insert.arbiters.contains(&index.oid))
            && let Some(differs) = key_differs(binder, table, index, differs_for_writer)?
        {
            all.push(refusal(index, differs, "the session's settings or a later overload"));
        }
    }
    Ok(all)
}

/// The check that fails for a row whose key `differs`.
fn refusal(index: &Index, differs: Expr, cause: &str) -> Checked {
    let message =
        format!("a key of index \"{}\" that depends on {cause} is not supported", index.name);
    let is_same = either(differs, Expr::truth(false), Expr::truth(true));
    let required = is_same.or_fail(sqlstate::FEATURE_NOT_SUPPORTED, &message, None);
    // Without the test, it would count as the check of a policy.
    Checked { name: index.name.clone(), condition: required.is(Test::True) }
}

/// The condition that PostgreSQL would give a row another index entry, combined from the conditions for the
/// index's formulas; `None` if no formula can differ.
fn key_differs(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    index: &Index,
    formula_differs: impl Fn(
        &mut Binder<'_>,
        &Arc<Table>,
        &Formula,
        &'static str,
    ) -> Result<Option<Expr>>,
) -> Result<Option<Expr>> {
    let mut differences = Vec::new();
    for key in &index.expressions {
        differences.extend(formula_differs(binder, table, &key.formula, EXPRESSIONS)?);
    }
    let mut differs = differences.into_iter().reduce(any);
    let Some(predicate) = &index.condition else { return Ok(differs) };

    // The keys of a row outside the index are not computed.
    if let Some(of_keys) = differs {
        differs = Some(of_keys.only_if(bound_formula(binder, table, predicate, PREDICATES)?));
    }
    let of_predicate = formula_differs(binder, table, predicate, PREDICATES)?;
    Ok(of_predicate.into_iter().chain(differs).reduce(any))
}

/// `first OR second`, evaluated in that order.
fn any(first: Expr, second: Expr) -> Expr {
    either(first, Expr::truth(true), second)
}

/// The condition that domains would give an expression or the predicate another value.
fn differs_with_domains(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    formula: &Formula,
    clause: &'static str,
) -> Result<Option<Expr>> {
    if stored_calls(&formula.text).is_empty() {
        return Ok(None);
    }
    let (of_index, Some(_)) = bound_with_refusal(binder, table, formula, clause)? else {
        return Ok(None);
    };
    let with_domains = row_scope::over_table(binder, table, |binder| {
        let text = formula.text(table, false);
        bind_stored(binder, &text, |binder, node| over_row(binder, node, checks::WHERE))
    })?;
    Ok(Some(texts_differ(of_index, with_domains)))
}

/// The condition that the writer's settings, or the overloads that exist now, would give a formula another
/// value.
fn differs_for_writer(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    formula: &Formula,
    clause: &'static str,
) -> Result<Option<Expr>> {
    if stored_calls(&formula.text).is_empty() {
        return Ok(None);
    }
    let (of_index, None) = bound_with_refusal(binder, table, formula, clause)? else {
        return Ok(None);
    };
    binder.routines.follows_writer = true;
    let of_writer = bound_with_refusal(binder, table, formula, clause);
    binder.routines.follows_writer = false;
    let (of_writer, _) = of_writer?;
    Ok((of_writer != of_index).then(|| texts_differ(of_index, of_writer)))
}
