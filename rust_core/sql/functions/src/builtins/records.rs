//! Kernels that make, take apart and compare row values.

use std::cmp::Ordering;

use phantom_base::{Error, Result, sqlstate};
use phantom_types::codec::comparison::packed_key;
use phantom_types::record::{Encoded, altered_type, decode_as, pack};
use phantom_types::{Datum, EvalContext, NO_TYPMOD, TypeId};

use super::definition::{Function, function};
use crate::builtins::lanes::{Bool, Int4, Kind, Oid, Text};
use crate::{Kernel, oids};

fn bytes_of(row: &Datum) -> &[u8] {
    let Datum::Packed(_, bytes) = row else { panic!("expected a row, got {row:?}") };
    bytes
}

/// The elements of an array; none for NULL.
fn elements(array: &Datum) -> Vec<Datum> {
    let Datum::Array(array) = array else { return Vec::new() };
    (0..array.len()).map(|at| array.elements().datum(at)).collect()
}

/// `ROW(..)`: the types of the fields, their names or NULL, and then their values.
const MAKE: Kernel = Kernel::typed(|ty, arguments, _| {
    let types: Vec<TypeId> =
        elements(&arguments[0]).iter().map(|oid| TypeId(Oid::of(oid))).collect();
    let names = elements(&arguments[1]);
    pack(ty, &types, &arguments[2..], &names.iter().map(Text::of).collect::<Vec<_>>())
});

/// `(row).field`: the row, and the field's index.
const FIELD: Kernel = Kernel::typed(|ty, arguments, _| {
    let fields = Encoded::of(bytes_of(&arguments[0])).fields;
    let field = usize::try_from(Int4::of(&arguments[1])).ok().and_then(|at| fields.get(at));
    decode_as(*field.ok_or_else(altered_type)?, ty)
});

/// Casts a composite value to `record`: the value, and the names of its fields.
pub(crate) const TO_RECORD: Kernel = Kernel::scalar(|arguments, _| {
    let mut bytes = bytes_of(&arguments[0]).to_vec();
    bytes.extend(elements(&arguments[1]).iter().flat_map(|name| Text::of(name).bytes().chain([0])));
    Ok(Datum::packed(TypeId::RECORD, bytes))
});

/// `row IS NULL` if the second argument is true, and otherwise `row IS NOT NULL`.
const NULL_TEST: Kernel = Kernel::scalar(|arguments, _| {
    let is_null = Bool::of(&arguments[1]);
    if arguments[0].is_null() {
        return Ok(Datum::Bool(is_null));
    }
    let fields = Encoded::of(bytes_of(&arguments[0])).fields;
    Ok(Datum::Bool(fields.iter().all(|(_, bytes)| bytes.is_none() == is_null)))
});

/// Compares two row values field by field. NULLs are equal, and come last.
fn compare(arguments: &[Datum], cx: &EvalContext) -> Result<Ordering> {
    let (left, right) = (bytes_of(&arguments[0]), bytes_of(&arguments[1]));
    let (own, other) = (Encoded::of(left).fields, Encoded::of(right).fields);
    check_widths(&own, &other)?;
    for (number, (own, other)) in (1..).zip(own.into_iter().zip(other)) {
        check_alike(own, other, number, cx)?;
    }
    Ok(packed_key(TypeId::RECORD, left).cmp(&packed_key(TypeId::RECORD, right)))
}

/// The type of a field, and its value in the binary format.
type Field<'a> = (TypeId, Option<&'a [u8]>);

fn check_widths(own: &[Field<'_>], other: &[Field<'_>]) -> Result<()> {
    if own.len() == other.len() {
        return Ok(());
    }
    let message = "cannot compare record types with different numbers of columns";
    Err(Error::new(sqlstate::DATATYPE_MISMATCH, message))
}

fn check_alike(own: Field<'_>, other: Field<'_>, number: u16, cx: &EvalContext) -> Result<()> {
    let are_alike = own.0 == other.0 || own.0.is_text() && other.0.is_text();
    if are_alike || [own, other].contains(&(TypeId::UNKNOWN, None)) {
        return Ok(());
    }
    let [own, other] =
        [own.0, other.0].map(|ty| cx.format.names.type_name(ty, NO_TYPMOD).unwrap_or_default());
    let message = format!(
        "cannot compare dissimilar column types {own} and {other} at record column {number}"
    );
    Err(Error::new(sqlstate::DATATYPE_MISMATCH, message))
}

/// The first fields in which the bytes of two rows differ. So `1.0` differs from `1.00`.
fn first_difference<'a>(
    arguments: &'a [Datum],
    cx: &EvalContext,
) -> Result<Option<[Field<'a>; 2]>> {
    let [own, other] = [0, 1].map(|at| Encoded::of(bytes_of(&arguments[at])).fields);
    for (number, (own, other)) in (1..).zip(own.iter().zip(&other)) {
        check_alike(*own, *other, number, cx)?;
        if own.1 != other.1 {
            return Ok(Some([*own, *other]));
        }
    }
    check_widths(&own, &other).map(|()| None)
}

/// Compares two rows by their bytes, for the types whose binary format sorts like PostgreSQL's memory.
fn compare_images(arguments: &[Datum], cx: &EvalContext) -> Result<Ordering> {
    let Some([(ty, own), (_, other)]) = first_difference(arguments, cx)? else {
        return Ok(Ordering::Equal);
    };
    let is_word = phantom_types::postgres::type_row(ty).is_some_and(|row| row.storage.by_value);
    let is_string = ty.is_text() || matches!(ty, TypeId::BPCHAR | TypeId::BYTEA | TypeId::UUID);
    match own.zip(other) {
        None => Ok(own.is_none().cmp(&other.is_none())),
        Some((own, other)) if is_word || is_string => Ok(own.cmp(other)),
        Some(_) => {
            let name = cx.format.names.type_name(ty, NO_TYPMOD).unwrap_or_default();
            Err(Error::unsupported(format!("ordering rows by the bytes of type {name}")))
        }
    }
}

kernels! {
    IMAGE_EQ = |arguments, cx| Ok(Datum::Bool(first_difference(arguments, cx)?.is_none()));
    IMAGE_NE = |arguments, cx| Ok(Datum::Bool(first_difference(arguments, cx)?.is_some()));
    IMAGE_LT = |arguments, cx| Ok(Datum::Bool(compare_images(arguments, cx)?.is_lt()));
    IMAGE_GT = |arguments, cx| Ok(Datum::Bool(compare_images(arguments, cx)?.is_gt()));
    IMAGE_LE = |arguments, cx| Ok(Datum::Bool(compare_images(arguments, cx)?.is_le()));
    IMAGE_GE = |arguments, cx| Ok(Datum::Bool(compare_images(arguments, cx)?.is_ge()));
}

macro_rules! comparisons {
    ($($name:ident = $test:ident;)+) => { $(
        pub(crate) const $name: Kernel =
            Kernel::scalar(|arguments, cx| Ok(Datum::Bool(compare(arguments, cx)?.$test())));
    )+ };
}

comparisons! {
    EQ = is_eq;
    NE = is_ne;
    LT = is_lt;
    GT = is_gt;
    LE = is_le;
    GE = is_ge;
}

/// `(text, count, position)`: the text of one field in the text of a row.
const FIELD_TEXT: Kernel = Kernel::scalar(|arguments, _| {
    let [count, at] = [1, 2].map(|index| arguments[index].as_i64().unwrap_or(0) as usize);
    let text = arguments[0].as_str().unwrap_or_default();
    let fields =
        phantom_types::record::forms::read_fields(text, count, &|_, field| Ok(Datum::text(field)))?;
    Ok(fields.into_iter().nth(at).unwrap_or(Datum::Null))
});

/// `(values, position, field, sample)`: extracts an argument of a user-defined aggregate, with the type of
/// `sample`. If the aggregate has one argument, the array holds its values. Otherwise it holds a record for
/// each row.
const AGGREGATED: Kernel = Kernel::typed(|ty, arguments, _| {
    let found = || {
        let [Datum::Array(values), Datum::Int4(position), Datum::Int4(field), _] = arguments else {
            return None;
        };
        let at = usize::try_from(*position).ok()?.checked_sub(1).filter(|at| *at < values.len())?;
        let (own, value) = match values.elements().datum(at) {
            Datum::Packed(TypeId::RECORD, row) if ty != TypeId::RECORD => {
                phantom_types::record::unpack(&row)
                    .into_iter()
                    .nth(usize::try_from(*field).ok()?)?
            }
            value => (values.ty().element()?, value),
        };
        (own == ty).then_some(value)
    };
    found().ok_or_else(|| {
        Error::new(
            sqlstate::INVALID_PARAMETER_VALUE,
            "the array has no such argument of an aggregate",
        )
    })
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("record_eq(record, record)", EQ),
    function("record_ne(record, record)", NE),
    function("record_lt(record, record)", LT),
    function("record_gt(record, record)", GT),
    function("record_le(record, record)", LE),
    function("record_ge(record, record)", GE),
    function("record_image_eq(record, record)", IMAGE_EQ),
    function("record_image_ne(record, record)", IMAGE_NE),
    function("record_image_lt(record, record)", IMAGE_LT),
    function("record_image_gt(record, record)", IMAGE_GT),
    function("record_image_le(record, record)", IMAGE_LE),
    function("record_image_ge(record, record)", IMAGE_GE),
    function("phantom.aggregated(any, int4, int4, anyelement) -> anyelement nonstrict", AGGREGATED).oid(9379),
    function("phantom.field_text(text, int4, int4) -> text", FIELD_TEXT).oid(9378),
    function("(VARIADIC any) -> any nonstrict", MAKE).oid(oids::MAKE_ROW),
    function("(any, int4, text) -> any", FIELD).oid(oids::ROW_FIELD),
    function("(any, text[]) -> record", TO_RECORD).oid(oids::ROW_TO_RECORD),
    function("(any, bool) -> bool nonstrict", NULL_TEST).oid(oids::ROW_NULL_TEST),
];
