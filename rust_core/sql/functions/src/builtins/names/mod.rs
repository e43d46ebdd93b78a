//! Functions of the OID alias types (`regclass`, `regtype` and so on), and name look-ups.

pub(crate) mod citus;
pub(crate) mod descriptions;
pub(crate) mod encodings;
pub(crate) mod extracts;
pub(crate) mod labels;
pub(crate) mod privileges;
pub(crate) mod system;

use phantom_base::{Error, Result};
use phantom_types::context::catalog_view::{is_missing, read_checked};
use phantom_types::{Datum, TypeId};

use super::definition::{Function, function};
use super::lanes::{Int4, Kind, Oid, Text};
use super::out_of_range;
use crate::Kernel;

pub(crate) fn oid_of(datum: &Datum) -> Result<u32> {
    match datum {
        Datum::Registered(_, oid) | Datum::Oid(oid) => Ok(*oid),
        Datum::Int2(value) => Ok(i32::from(*value).cast_unsigned()),
        Datum::Int4(value) => Ok(value.cast_unsigned()),
        Datum::Int8(value) => u32::try_from(*value).map_err(|_| out_of_range("OID")),
        other => Err(Error::internal(format!("expected an OID, got {other:?}"))),
    }
}

/// Casts an integer or an OID to an OID alias type.
const TO_REGISTERED: Kernel = Kernel::typed(|ty, arguments, _| {
    if !ty.is_registered() || ty.is_enum() {
        return Err(Error::internal(format!("{ty} has no names")));
    }
    Ok(Datum::Registered(ty, oid_of(&arguments[0])?))
});
const REGISTERED_OID: Kernel = Kernel::scalar(|arguments, _| oid_of(&arguments[0]).map(Datum::Oid));
const REGISTERED_INT4: Kernel =
    Kernel::scalar(|arguments, _| Ok(Datum::Int4(oid_of(&arguments[0])?.cast_signed())));
const REGISTERED_INT8: Kernel =
    Kernel::scalar(|arguments, _| Ok(Datum::Int8(oid_of(&arguments[0])?.into())));

/// `regclass(text)`
const TEXT_REGCLASS: Kernel = Kernel::scalar(|arguments, cx| {
    let oid = read_checked(TypeId::REGCLASS, Text::of(&arguments[0]), &cx.format.names)?;
    Ok(Datum::Registered(TypeId::REGCLASS, oid))
});

/// `to_regclass(text)` and its relatives, which return NULL if the object does not exist.
const TO_REG: Kernel = Kernel::typed(|ty, arguments, cx| {
    match read_checked(ty, Text::of(&arguments[0]), &cx.format.names) {
        Ok(oid) => Ok(Datum::Registered(ty, oid)),
        Err(error) if is_missing(&error) => Ok(Datum::Null),
        // Drivers probe for types by name, and some row types do not exist here.
        Err(error) if ty == TypeId::REGTYPE && error.sqlstate.as_str() == "0A000" => {
            Ok(Datum::Null)
        }
        Err(error) => Err(error),
    }
});

/// `format_type(oid, typmod)`. A NULL modifier is left out of the name.
const FORMAT_TYPE: Kernel = Kernel::scalar(|arguments, cx| {
    if arguments[0].is_null() {
        return Ok(Datum::Null);
    }
    let oid = Oid::of(&arguments[0]);
    let typmod = if arguments[1].is_null() { -1 } else { Int4::of(&arguments[1]) };
    // `character` and `bit` would mean a length of 1.
    let is_unbounded = typmod < 0 && !arguments[1].is_null();
    let name = match TypeId::from_oid(oid) {
        Some(TypeId::BPCHAR) if is_unbounded => Some("bpchar".to_owned()),
        Some(TypeId::BPCHAR_ARRAY) if is_unbounded => Some("bpchar[]".to_owned()),
        Some(TypeId::BIT) if is_unbounded => Some("\"bit\"".to_owned()),
        Some(TypeId::BIT_ARRAY) if is_unbounded => Some("\"bit\"[]".to_owned()),
        ty => ty.and_then(|ty| cx.format.names.type_name(ty, typmod)),
    };
    let name = name
        .or_else(|| cx.format.names.any_type_name(oid))
        .map(|type_name| cx.format.requoted(type_name));
    Ok(Datum::text(&name.unwrap_or_else(|| if oid == 0 { "-" } else { "???" }.to_owned())))
});

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("regclass(text)", TEXT_REGCLASS).reads_catalog(),
    function("format_type(oid, int4)", FORMAT_TYPE).reads_catalog(),
    function("to_regprocedure(text)", TO_REG).reads_catalog(),
    function("to_regtype(text)", TO_REG).reads_catalog(),
    function("to_regproc(text)", TO_REG).reads_catalog(),
    function("to_regclass(text)", TO_REG).reads_catalog(),
    function("to_regnamespace(text)", TO_REG).reads_catalog(),
    function("to_regrole(text)", TO_REG).reads_catalog(),
    function("(any) -> any", TO_REGISTERED).oid(9030),
    function("(any) -> oid", REGISTERED_OID).oid(9031),
    function("(any) -> int4", REGISTERED_INT4).oid(9032),
    function("(any) -> int8", REGISTERED_INT8).oid(9033),
];
