//! Converts values between the columns of a foreign key and the columns that they reference.

use std::borrow::Cow;

use phantom_base::Result;
use phantom_catalog::equality::refers_directly;
use phantom_catalog::{Column, ForeignKey, Table};
use phantom_functions::catalog::default_format;
use phantom_functions::{catalog, encode_key_column};
use phantom_text::collator::Collator;
use phantom_types::postgres::CastMethod;
use phantom_types::{Datum, EvalContext, TypeId, format};

/// The encoded key that some columns of a row reference; `None` with a NULL among them.
///
/// # Errors
/// Errors from casts.
pub(crate) fn referenced_key(
    row: &[Datum],
    columns: impl Iterator<Item = (u16, TypeId)>,
    collators: &[Option<&Collator>],
    eval: &EvalContext,
) -> Result<Option<Vec<u8>>> {
    let mut key = Vec::new();
    for (at, (column, referenced)) in columns.enumerate() {
        let Some(value) = row.get(usize::from(column) - 1).filter(|datum| !datum.is_null()) else {
            return Ok(None);
        };
        encode_key_column(
            &*as_referenced(value, referenced, eval)?,
            collators.get(at).copied().flatten(),
            &mut key,
        );
    }
    Ok(Some(key))
}

/// The value of type `to` that equals `value`. If there is none, a value that no key of that type has.
pub(crate) fn as_referenced<'v>(
    value: &'v Datum,
    to: TypeId,
    eval: &EvalContext,
) -> Result<Cow<'v, Datum>> {
    let from = match value {
        Datum::Text(text) if to == TypeId::BPCHAR => {
            return Ok(Cow::Owned(Datum::Padded(text.clone())));
        }
        Datum::Char(_) if to.is_text() => {
            return cast(value, (TypeId::CHAR, TypeId::TEXT), eval).map(Cow::Owned);
        }
        Datum::Int2(_) => TypeId::INT2,
        Datum::Int4(_) => TypeId::INT4,
        Datum::Int8(_) => TypeId::INT8,
        Datum::Numeric(_) => TypeId::NUMERIC,
        Datum::Time(_) => TypeId::TIME,
        Datum::Date(_) => TypeId::DATE,
        Datum::Timestamp(_) => TypeId::TIMESTAMP,
        Datum::TimestampTz(_) => TypeId::TIMESTAMPTZ,
        _ => to,
    };
    if refers_directly(from, to) {
        return Ok(Cow::Borrowed(value));
    }
    let converted = cast(value, (from, to), eval)?;
    // Noon does not equal its date.
    let may_lose = to == TypeId::DATE || from == TypeId::TIMESTAMPTZ;
    if may_lose && cast(&converted, (to, from), eval)?.compare(value).is_ne() {
        return Ok(Cow::Owned(Datum::Bytes(Vec::new().into())));
    }
    Ok(Cow::Owned(converted))
}

/// Applies the procedure of a cast. A value without one is returned as it is.
///
/// # Errors
/// Errors from that procedure.
fn cast(value: &Datum, (from, to): (TypeId, TypeId), eval: &EvalContext) -> Result<Datum> {
    let procedure = catalog::cast(from, to).and_then(|cast| match cast.how {
        CastMethod::Function(oid) => {
            catalog::procedure(oid).filter(|procedure| procedure.args.len() == 1)
        }
        CastMethod::Binary => None,
    });
    match procedure {
        Some(procedure) => procedure.call_as(to, std::slice::from_ref(value), eval),
        None => Ok(value.clone()),
    }
}

/// A child row with its parent's new key values.
pub(crate) fn cascaded_row(
    old: &[Datum],
    (table, foreign_key): (&Table, &ForeignKey),
    (parent_table, parent): (&Table, &[Datum]),
    eval: &EvalContext,
) -> Result<Vec<Datum>> {
    let mut new = old.to_vec();
    for (column, parent_attnum) in foreign_key.columns.iter().zip(&foreign_key.parent_columns) {
        let value = parent
            .get(usize::from(*parent_attnum) - 1)
            .expect("the column is in the referenced table");
        let parent_column =
            parent_table.column(*parent_attnum).expect("the column is in the referenced table");
        let at = usize::from(*column) - 1;
        let column = table.column(*column).expect("the column is in the referencing table");
        *new.get_mut(at).expect("a row has all columns") =
            assigned(column, (value, parent_column), eval)?;
    }
    Ok(new)
}

/// Converts a parent's value to the type of the child's column.
fn assigned(
    column: &Column,
    (value, parent_column): (&Datum, &Column),
    eval: &EvalContext,
) -> Result<Datum> {
    if value.is_null() || (column.ty, column.typmod) == (parent_column.ty, parent_column.typmod) {
        return Ok(value.clone());
    }
    let mut text = String::new();
    format::write_text(
        &cast(value, (parent_column.ty, column.ty), eval)?,
        &default_format(),
        &mut text,
    );
    format::read_text(column.ty, column.typmod, &text, eval)
}
