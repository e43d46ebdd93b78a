//! The result of a routine: converts the values of RETURN, RETURN NEXT and RETURN QUERY to its columns.

use phantom_base::{Error, sqlstate};
use phantom_statement::ResultColumn;
use phantom_statement::routine::{Callee, Code, Fields, LoadedRoutine};
use phantom_types::{Datum, TypeId};

use super::errors::INVALID_FUNCTION_DEFINITION;
use super::operands::Answer;
use super::variables::{Value, converted};
use crate::context::{Context, Step};
use crate::rows::Rows;

/// The row that a routine which is not set-returning returns for NULL. A trigger returns no row instead, as
/// does a callee with `marks_null`.
pub(super) fn null_row(loaded: &LoadedRoutine) -> Rows {
    let null = |column: &ResultColumn| {
        // A `void` result is an empty text in PL/pgSQL, and NULL in a body in SQL.
        if column.ty == TypeId::VOID && !loaded.is_sql { Datum::text("") } else { Datum::Null }
    };
    match loaded.callee.code {
        Code::Trigger(..) => Rows::default(),
        _ if loaded.callee.marks_null => Rows::default(),
        _ => Rows::of(loaded.callee.columns.iter().map(null).collect()),
    }
}

/// Adds the presence column, a hidden flag that tells a row from NULL, to the rows of a set if the callee has
/// `marks_null`. As in PostgreSQL, RETURN NEXT NULL gives a row of NULLs.
pub(super) fn finished_set(callee: &Callee, mut rows: Rows) -> Rows {
    if !callee.marks_null {
        return rows;
    }
    let mut marked = Rows::default();
    while let Some(mut row) = rows.pop() {
        row.push(Datum::Bool(true));
        marked.push(row);
    }
    marked
}

/// The row that a value, or else the output parameters, give; `None` for a NULL row.
pub(super) fn row_of(
    loaded: &LoadedRoutine,
    value: Option<&Value>,
    variables: &[Value],
    cx: &mut Context<'_>,
) -> Step<Option<Vec<Datum>>> {
    let callee = &loaded.callee;

    // Without a value, the output parameters form the result.
    let value = match (value, loaded.outputs.as_slice()) {
        (Some(value), _) => value,
        (None, []) => return Ok(None),
        (None, [only]) if matches!(variables[*only], Value::Row(..)) => &variables[*only],
        (None, outputs) => {
            let both = outputs.iter().zip(callee.columns.iter());
            return both
                .map(|(slot, column)| variables[*slot].to(column.ty, cx))
                .collect::<Step<_>>()
                .map(Some);
        }
    };

    // Convert the value to the declared result type.
    match value {
        _ if !callee.is_row => Ok(Some(vec![value.to(callee.columns[0].ty, cx)?])),
        Value::Row(fields, Some(values)) => {
            let message = match callee.code {
                Code::Trigger(..) => {
                    "returned row structure does not match the structure of the triggering table"
                }
                _ if callee.returns_set() => "wrong record type supplied in RETURN NEXT",
                _ => "returned record type does not match expected record type",
            };
            check_structure(fields, &callee.columns, message, cx)?;
            converted((fields, values), &callee.columns, cx).map(Some)
        }
        _ if value.is_null() => Ok(None),
        _ => {
            let message =
                "cannot return non-composite value from function returning composite type";
            Err(Error::new(sqlstate::DATATYPE_MISMATCH, message).into())
        }
    }
}

/// Checks a result against the domains of its columns.
pub(super) fn checked(
    loaded: &LoadedRoutine,
    variables: &super::variables::Variables,
    mut rows: Rows,
    cx: &mut Context<'_>,
) -> Step<Rows> {
    let mut checked = Rows::default();
    while let Some(mut row) = rows.pop() {
        for (at, domain) in &loaded.result_domains {
            if !row[*at].is_null() {
                row[*at] = variables.cast_to_domain(row[*at].clone(), domain, cx)?;
            } else if !variables.is_null_trusted(*at, domain) {
                cx.cast(Datum::Null, domain)?;
            }
        }
        checked.push(row);
    }
    Ok(checked)
}

/// Checks that rows have exactly the types of a result.
fn check_structure(
    given: &[ResultColumn],
    wanted: &[ResultColumn],
    message: &str,
    cx: &Context<'_>,
) -> Step {
    let name = |ty: TypeId| cx.text_of(&Datum::Registered(TypeId::REGTYPE, ty.0));
    let mut both = (1..).zip(given.iter().zip(wanted));
    let detail = match both.find(|(_, (given, wanted))| given.ty != wanted.ty) {
        Some((at, (given, wanted))) => {
            format!(
                "Returned type {} does not match expected type {} in column {at}.",
                name(given.ty),
                name(wanted.ty)
            )
        }
        None if given.len() == wanted.len() => return Ok(()),
        None => format!(
            "Number of returned columns ({}) does not match expected column count ({}).",
            given.len(),
            wanted.len()
        ),
    };
    Err(Error::new(sqlstate::DATATYPE_MISMATCH, message).with_detail(detail).into())
}

/// Moves the rows of a query to the result.
pub(super) fn append(
    loaded: &LoadedRoutine,
    answer: &mut Answer,
    result: &mut Rows,
    cx: &mut Context<'_>,
) -> Step {
    const MISMATCH: &str = "structure of query does not match function result type";
    let (fields, columns) = (&answer.plan.fields, &loaded.callee.columns);

    // If the result is one column of a composite type or `record`, each row of the query becomes one such
    // value. The exception is a body in SQL whose only column has that type, or `record`, already.
    if let [column] = &**columns
        && !loaded.callee.is_row
        && let Some(wanted) = fields_of_result(column.ty, fields, cx)
        && !matches!(&**fields, [only] if loaded.is_sql && [column.ty, TypeId::RECORD].contains(&only.ty))
    {
        // The query has the fields of a composite type.
        if !loaded.is_sql || fields.len() != wanted.len() {
            check_structure(fields, &wanted, MISMATCH, cx)?;
        }
        while let Some(row) = answer.rows.get(0) {
            result.push(vec![Value::Row(fields.clone(), Some(row.to_vec())).to(column.ty, cx)?]);
            answer.rows.pop();
            // The row is done, so its large casts will not be repeated.
            cx.cache.large_casts.clear();
        }
        return Ok(());
    }

    // Check the query's columns against the declared result.
    if !loaded.is_sql {
        check_structure(fields, columns, MISMATCH, cx)?;
    } else if fields.len() != columns.len() {
        let message = format!("return type mismatch in function {}", loaded.name);
        let detail = format!(
            "Final statement returns {} columns instead of {}.",
            fields.len(),
            columns.len()
        );
        return Err(Error::new(INVALID_FUNCTION_DEFINITION, message).with_detail(detail).into());
    }

    // Move the rows if their types already match, and otherwise convert them.
    let is_same = |(a, b): (&ResultColumn, &ResultColumn)| {
        a.ty == b.ty && (b.typmod < 0 || a.typmod == b.typmod)
    };
    if fields.iter().zip(columns.iter()).all(is_same) {
        result.append(std::mem::take(&mut answer.rows));
    }
    while let Some(row) = answer.rows.get(0) {
        result.push(converted((fields, row), columns, cx)?);
        answer.rows.pop();
        // The row is done, so its large casts will not be repeated.
        cx.cache.large_casts.clear();
    }
    Ok(())
}

/// The fields of a result that is one row value. An anonymous record takes those of its query.
fn fields_of_result(ty: TypeId, query_fields: &Fields, cx: &mut Context<'_>) -> Option<Fields> {
    if ty == TypeId::RECORD {
        return Some(query_fields.clone());
    }
    super::variables::fields_of_composite(ty, cx)
}
