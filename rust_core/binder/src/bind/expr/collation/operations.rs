//! Adapts one operator or function to the collation of its operands. Doing so twice changes nothing.

use phantom_base::{Error, Result, sqlstate};
use phantom_query::bound::{Expr, ExprKind};
use phantom_query::catalog::{Collation, Routine};
use phantom_types::{Collator, TypeId, catalog};

use super::{collator_of, common, has_own_order, is_collatable};
use crate::bind::Binder;

pub(super) fn adapt(expr: &mut Expr, collation: Collation) -> Result<()> {
    if let ExprKind::Call(procedure, _) = &mut expr.kind
        && collation.is_ascii()
    {
        *procedure = catalog::of_ascii(*procedure).unwrap_or(*procedure);
    }
    let Some(collator) = collation.collator() else { return Ok(()) };
    let mut has_texts = false;
    let mut has_keys = false;
    expr.for_each_operand(&mut |it| {
        has_texts |= collator_of(it.ty, collation).is_some();
        has_keys |= it.as_sort_key().is_some();
    });
    if !has_texts || has_keys {
        return Ok(());
    }

    let is_exact = collator.is_deterministic();
    let on_keys =
        |expr: &mut Expr, collator| expr.for_each_operand_mut(&mut |it| it.collate(collator));
    match &mut expr.kind {
        ExprKind::Extreme { .. } if !is_exact => {
            return Err(nondeterministic("LEAST and GREATEST"));
        }
        ExprKind::Extreme { .. } => {
            on_keys(expr, collator.deterministic());
            expr.uncollate();
        }
        ExprKind::Distinct(..) | ExprKind::In { .. } if !is_exact => on_keys(expr, collator),
        ExprKind::NullIf(equal, value, other) if !is_exact => {
            if value.is_volatile() {
                return Err(nondeterministic("NULLIF of a volatile value"));
            }
            let mut differs =
                Expr::condition(ExprKind::Distinct(*equal, value.clone(), other.clone()));
            on_keys(&mut differs, collator);
            *expr = value.clone().only_if(differs);
        }
        ExprKind::Call(procedure, arguments) if name_of(*procedure) == "array_sort" => {
            arguments[0].collate(collator.deterministic());
            expr.uncollate();
        }
        ExprKind::Call(procedure, _) | ExprKind::AnyOf { procedure, .. } => {
            match name_of(*procedure) {
                "<" | "<=" | ">" | ">=" | "width_bucket" => on_keys(expr, collator),
                "=" | "<>" | "@>" | "<@" | "&&" | "array_position" | "array_positions"
                    if !is_exact =>
                {
                    on_keys(expr, collator);
                }
                "lower" => map_case(expr, catalog::COLLATED_LOWER, collation),
                "upper" => map_case(expr, catalog::COLLATED_UPPER, collation),
                name @ ("initcap" | "casefold")
                    if collation.locale().is_some_and(|it| it.provider == "i") =>
                {
                    return Err(Error::unsupported(format!("{name} under an ICU collation"))
                        .with_hint("Give its argument COLLATE \"C.utf8\"."));
                }
                name => check_matching(name, collator)?,
            }
        }
        _ => {}
    }
    Ok(())
}

/// The name of a function's operator, or else its own.
fn name_of(procedure: u32) -> &'static str {
    let operator = catalog::OPERATORS.iter().find(|it| it.procedure == procedure).map(|it| it.name);
    operator.or_else(|| Some(catalog::signature(procedure)?.name)).unwrap_or_default()
}

/// libc maps single letters as the plain functions do, in all languages but the Turkic ones.
fn map_case(expr: &mut Expr, variant: u32, collation: Collation) {
    let is_icu = collation.locale().is_some_and(|it| it.provider == "i");
    if let ExprKind::Call(procedure, arguments) = &mut expr.kind
        && let Some(collator) = collation.collator().filter(|it| is_icu || it.is_turkic())
    {
        *procedure = variant;
        arguments.push(Expr::rules_of(collator));
    }
}

/// Refuses a function that would match parts of texts by other rules than the collator's.
fn check_matching(name: &str, collator: &Collator) -> Result<()> {
    if collator.is_turkic()
        && matches!(name, "~~*" | "!~~*" | "~*" | "!~*" | "initcap" | "casefold")
    {
        return Err(Error::unsupported(format!("{name} under a Turkic collation"))
            .with_hint("Use lower() or upper()."));
    }
    Err(nondeterministic(match name {
        _ if collator.is_deterministic() => return Ok(()),
        "~~" | "!~~" => "LIKE",
        "~~*" | "!~~*" => "ILIKE",
        _ if name.starts_with("regexp_") || matches!(name, "~" | "!~" | "~*" | "!~*") => {
            "regular expressions"
        }
        "position" | "strpos" | "replace" | "split_part" | "string_to_array" | "^@"
        | "starts_with" => "substring searches",
        "mode of an array" => "mode",
        "array_remove" | "array_replace" | "hashtext" | "hashtextextended" => name,
        _ => return Ok(()),
    }))
}

pub(super) fn nondeterministic(what: &str) -> Error {
    Error::new(
        sqlstate::FEATURE_NOT_SUPPORTED,
        format!("nondeterministic collations are not supported for {what}"),
    )
}

/// Refuses a call that would have a routine compare its parameters by a language. A body is bound once for all
/// calls, with the default collation.
pub(in crate::bind) fn check_routine_call<'e>(
    binder: &mut Binder<'_>,
    routine: &Routine,
    arguments: impl Iterator<Item = &'e Expr>,
) -> Result<()> {
    let mut texts: Vec<Expr> =
        arguments.filter(|it| is_collatable(it.ty) && it.ty != TypeId::NAME).cloned().collect();
    let collation = common(binder, &mut texts)?;
    let catalog = binder.context.catalog;
    if has_own_order(catalog, collation) && may_compare(binder, routine, collation) {
        let what = format!(
            "an argument of function {} with collation \"{}\"",
            routine.name,
            collation.name()
        );
        return Err(Error::unsupported(what).with_hint(
            "Pass it with COLLATE \"default\", and name the collation in the function.",
        ));
    }
    Ok(())
}

/// Likewise for a variable that `%TYPE` would give the collation of a column. A DO block has no `routine`.
pub(in crate::bind) fn check_variable(
    binder: &Binder<'_>,
    routine: Option<&Routine>,
    collation: Collation,
) -> Result<()> {
    if has_own_order(binder.context.catalog, collation)
        && routine.is_none_or(|it| may_compare(binder, it, collation))
    {
        let what = format!("%TYPE of a column with collation \"{}\"", collation.name());
        return Err(Error::unsupported(what)
            .with_hint("Name the type, and write COLLATE where the variable is compared."));
    }
    Ok(())
}

/// Whether a routine's body may depend on the collation of a value, or pass the value to another routine.
fn may_compare(binder: &Binder<'_>, routine: &Routine, collation: Collation) -> bool {
    let catalog = binder.context.catalog;
    let called = || routine.aggregate.iter().flat_map(|it| [it.transition, it.finish]);
    let sources: Vec<_> = called()
        .filter_map(|it| catalog.routine(it))
        .map(|it| &*it.source)
        .chain([&*routine.source])
        .collect();
    let body = sources.join(" ").to_lowercase().replace("<>", "=");
    let mut words = body.split(|it: char| !it.is_alphanumeric() && it != '_');
    let schemas = || binder.context.settings.path().iter().chain([&routine.schema]);
    let is_routine = |name: &str| schemas().any(|it| catalog.routines(it, name).next().is_some());
    !collation.is_deterministic()
        || called().any(|it| it != 0 && catalog.routine(it).is_none())
        || body.contains(['<', '>'])
        || words.any(|it| {
            is_routine(it)
                || matches!(
                    it,
                    "order"
                        | "between"
                        | "min"
                        | "max"
                        | "least"
                        | "greatest"
                        | "lower"
                        | "upper"
                        | "initcap"
                        | "ilike"
                        | "within"
                        | "distinct"
                        | "array_sort"
                )
        })
}
