//! Adapts one operator or function to the collation of its operands. Doing so twice changes nothing.

use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::Collation;
use phantom_functions::catalog;
use phantom_ir::bound::{Expr, ExprKind, SetCall};
use phantom_text::collator::Collator;
use phantom_types::{Ctype, Datum, TypeId};

/// The default collation of a type; `None` if it is not collatable.
pub fn type_collation(ty: TypeId) -> Option<Collation> {
    match ty {
        TypeId::NAME => Some(Collation::C),
        ty if ty.is_text() || ty == TypeId::BPCHAR => Some(Collation::Default),
        ty => type_collation(ty.element()?),
    }
}

/// Whether values of a type have collations at all.
pub fn is_collatable(ty: TypeId) -> bool {
    type_collation(ty).is_some()
}

/// The collator that orders the values of a type. Some types take no COLLATE, but hold texts.
pub fn collator_of(ty: TypeId, collation: Collation) -> Option<&'static Collator> {
    let ty = ty.element().unwrap_or(ty);
    collation.collator().filter(|_| {
        is_collatable(ty) || ty.is_row() || matches!(ty, TypeId::JSONB | TypeId::CITEXT)
    })
}

/// Rewrites the operator or function at the top of an expression to follow a collation.
pub fn adapt(expr: &mut Expr, collation: Collation) -> Result<()> {
    adapt_to_collator(expr, collation)?;
    let ctype = collation.ctype();
    let (procedure, pattern) = match &mut expr.kind {
        _ if ctype == Ctype::Libc => return Ok(()),
        ExprKind::Call(procedure, arguments) => (procedure, arguments.get_mut(1)),
        ExprKind::AnyOf { procedure, array, .. } => (procedure, Some(&mut **array)),
        _ => return Ok(()),
    };
    let Some(properties) = catalog::procedure(*procedure).map(|function| &function.properties)
    else {
        return Ok(());
    };
    if let (Some(pattern), Some("regular expression")) = (pattern, properties.collated) {
        mark_pattern(*procedure, pattern, ctype);
    }
    let variant =
        if ctype == Ctype::Icu { properties.icu_variant } else { properties.ascii_variant };
    *procedure = variant.unwrap_or(*procedure);
    Ok(())
}

/// Like `adapt`, for a set-returning function.
pub fn adapt_set_call(call: &mut SetCall, ctype: Ctype) {
    if ctype != Ctype::Libc && name_of(call.procedure).starts_with("regexp_") {
        mark_pattern(call.procedure, &mut call.arguments[1], ctype);
    }
}

/// Gives a regular expression its character classes, unless it certainly uses none.
fn mark_pattern(procedure: u32, pattern: &mut Expr, ctype: Ctype) {
    let is_settled = match &pattern.kind {
        ExprKind::Call(catalog::MARKED_PATTERN, _) => true,
        ExprKind::Const(Datum::Text(text)) => {
            Ctype::split(text).1 != Ctype::Libc
                || matches!(name_of(procedure), "~" | "!~")
                    && !["\\", "[:", "(?"].iter().any(|class| text.contains(class))
        }
        _ => false,
    };
    if !is_settled {
        let mark = Expr::constant(Datum::text(ctype.mark()), TypeId::TEXT);
        *pattern = Expr::call(catalog::MARKED_PATTERN, vec![pattern.clone(), mark], pattern.ty);
    }
}

fn adapt_to_collator(expr: &mut Expr, collation: Collation) -> Result<()> {
    let Some(collator) = collation.collator() else { return Ok(()) };
    let mut has_texts = false;
    let mut has_keys = false;
    expr.for_each_operand(&mut |operand| {
        has_texts |= collator_of(operand.ty, collation).is_some();
        has_keys |= operand.as_sort_key().is_some();
    });
    if !has_texts || has_keys {
        return Ok(());
    }

    let is_exact = collator.is_deterministic();
    let on_keys = |expr: &mut Expr, collator| {
        expr.for_each_operand_mut(&mut |operand| operand.collate(collator));
    };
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
                    if collation.locale().is_some_and(|locale| locale.provider == "i") =>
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

/// The name of the operator that a function implements, or else the function's name.
fn name_of(procedure: u32) -> &'static str {
    let operator = catalog::OPERATORS
        .iter()
        .find(|operator| operator.procedure == procedure)
        .map(|operator| operator.name);
    operator.or_else(|| Some(catalog::signature(procedure)?.name)).unwrap_or_default()
}

/// libc maps single letters as the plain functions do, in all languages but the Turkic ones.
fn map_case(expr: &mut Expr, variant: u32, collation: Collation) {
    let is_icu = collation.locale().is_some_and(|locale| locale.provider == "i");
    if let ExprKind::Call(procedure, arguments) = &mut expr.kind
        && let Some(collator) =
            collation.collator().filter(|collator| is_icu || collator.is_turkic())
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
    let what = match name {
        _ if collator.is_deterministic() => return Ok(()),
        "~~" | "!~~" => "LIKE",
        "~~*" | "!~~*" => "ILIKE",
        _ if name.starts_with("regexp_") || matches!(name, "~" | "!~" | "~*" | "!~*") => {
            "regular expressions"
        }
        "position" | "strpos" | "replace" | "split_part" | "string_to_array" | "^@"
        | "starts_with" => "substring searches",
        "mode of an array" => return Err(nondeterministic("mode")),
        "array_remove" | "array_replace" | "hashtext" | "hashtextextended" => {
            return Err(nondeterministic(name));
        }
        _ => return Ok(()),
    };
    Err(needs_deterministic(what))
}

/// The error for an operation that PostgreSQL supports under a nondeterministic collation, and PhantomDB does
/// not.
pub fn nondeterministic(what: &str) -> Error {
    needs_deterministic(what).into_refusal()
}

fn needs_deterministic(what: &str) -> Error {
    Error::new(
        sqlstate::FEATURE_NOT_SUPPORTED,
        format!("nondeterministic collations are not supported for {what}"),
    )
}
