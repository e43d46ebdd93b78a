//! Prints the calls behind SQL/JSON in its own syntax, which PostgreSQL loads.

use phantom_types::{Datum, TypeId, quoted};

use super::{Expr, ExprKind, Printer, procedure_of, shown, type_name};

/// The text of a call; `None` if that syntax could not have made it.
pub(super) fn syntax_of(printer: &Printer<'_>, name: &str, arguments: &[Expr]) -> Option<String> {
    // These forms bind tightly, so their operands keep all parentheses.
    let text = |expr: &Expr| shown(expr, false, printer.names);
    if printer.previous.is_some() {
        return None;
    }
    match (name, arguments) {
        ("phantom.is_json", [value, kind, is_unique]) => {
            let kind = match constant(kind)?.as_str()? {
                "value" => "",
                "object" => " OBJECT",
                "array" => " ARRAY",
                "scalar" => " SCALAR",
                _ => return None,
            };
            let keys = if constant(is_unique)?.as_bool()? { " WITH UNIQUE KEYS" } else { "" };
            Some(format!("({} IS JSON{kind}{keys})", text(value)))
        }
        ("phantom.json_extract" | "phantom.json_extract_stable", _) => extraction(arguments, &text),
        ("phantom.with_unique_keys", [value]) => {
            // PostgreSQL takes only a string here.
            let string = match &value.kind {
                ExprKind::CastByText(of) if of.ty.is_text() || of.ty == TypeId::BPCHAR => text(of),
                _ => format!("({})::text", text(value)),
            };
            Some(format!("JSON({string} WITH UNIQUE KEYS)"))
        }
        ("phantom.json_array_of", [values, omits_nulls]) => {
            let elements = parts(values, &text)?;
            let keeps_nulls = !constant(omits_nulls)?.as_bool()? && !elements.is_empty();
            let nulls = if keeps_nulls { " NULL ON NULL" } else { "" };
            Some(format!("JSON_ARRAY({}{nulls} RETURNING json)", elements.join(", ")))
        }
        ("phantom.json_object_of", [values, omits_nulls, is_unique, aggregate_error])
            if !constant(aggregate_error)?.as_bool()? =>
        {
            let members: Vec<_> =
                parts(values, &text)?.chunks(2).map(|pair| pair.join(" : ")).collect();
            let mut list = members.join(", ");
            for (option, clause) in
                [(omits_nulls, " ABSENT ON NULL"), (is_unique, " WITH UNIQUE KEYS")]
            {
                if constant(option)?.as_bool()? && !members.is_empty() {
                    list += clause;
                }
            }
            Some(format!("JSON_OBJECT({list} RETURNING json)"))
        }
        _ => None,
    }
}

/// The keys and values of a constructor, without the conversions that it implies.
fn parts(array: &Expr, text: &dyn Fn(&Expr) -> String) -> Option<Vec<String>> {
    let part = |value: &Expr| match &value.kind {
        ExprKind::Call(oid, of)
            if procedure_of(*oid).is_some_and(|procedure| procedure.name == "to_json") =>
        {
            text(&of[0])
        }
        _ => text(value),
    };
    let ExprKind::Call(super::OF_ELEMENTS, values) = &array.kind else { return None };
    Some(values.iter().map(part).collect())
}

fn constant(expr: &Expr) -> Option<&Datum> {
    if let ExprKind::Const(value) = &expr.kind { Some(value) } else { None }
}

fn extraction(arguments: &[Expr], text: &dyn Fn(&Expr) -> String) -> Option<String> {
    let [document, variables, mode, path, typmod, allows_empty, on_empty, allows_error, on_error] =
        arguments
    else {
        return None;
    };
    let start = format!("{}, {}{}", text(document), text(path), passing(variables, text)?);
    let (function, form) = match constant(mode)?.as_str()? {
        "exists" if on_error.ty == TypeId::BOOL => {
            let clause = match (constant(allows_error)?.as_bool()?, constant(on_error)?.as_bool()) {
                (false, _) => " ERROR ON ERROR",
                (true, Some(false)) => "",
                (true, Some(true)) => " TRUE ON ERROR",
                (true, None) => " UNKNOWN ON ERROR",
            };
            return Some(format!("JSON_EXISTS({start}{clause})"));
        }
        "value" => ("JSON_VALUE", ""),
        "query" => ("JSON_QUERY", ""),
        "unquoted" => ("JSON_QUERY", " OMIT QUOTES"),
        "wrapped" => ("JSON_QUERY", " WITH UNCONDITIONAL WRAPPER"),
        "conditional" => ("JSON_QUERY", " WITH CONDITIONAL WRAPPER"),
        _ => return None,
    };

    let clause =
        |is_allowed: &Expr, result: &Expr, event: &str| match constant(is_allowed)?.as_bool()? {
            false => Some(format!(" ERROR ON {event}")),
            true if constant(result).is_some_and(Datum::is_null) => Some(String::new()),
            true if result.reads_columns() => None,
            true => Some(format!(" DEFAULT {} ON {event}", text(result))),
        };
    let clauses =
        clause(allows_empty, on_empty, "EMPTY")? + &clause(allows_error, on_error, "ERROR")?;
    let ty = type_name(on_error.ty, constant(typmod)?.as_i64()?.try_into().ok()?);
    Some(format!("{function}({start} RETURNING {ty}{form}{clauses})"))
}

/// The PASSING clause, from the object of the variables. That has them in reverse order.
fn passing(variables: &Expr, text: &dyn Fn(&Expr) -> String) -> Option<String> {
    match &variables.kind {
        ExprKind::Call(oid, members)
            if procedure_of(*oid)?.name == "jsonb_build_object" && !members.is_empty() =>
        {
            let variable = |pair: &[Expr]| {
                Some(format!("{} AS {}", text(pair.get(1)?), quoted(constant(&pair[0])?.as_str()?)))
            };
            let all: Vec<String> = members.rchunks(2).map(variable).collect::<Option<_>>()?;
            Some(format!(" PASSING {}", all.join(", ")))
        }
        _ => (text(variables) == "'{}'::jsonb").then(String::new),
    }
}
