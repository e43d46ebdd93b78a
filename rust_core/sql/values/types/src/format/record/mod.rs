//! Row values: those of composite types, and anonymous records.
//!
//! A value is a `Datum::Packed` that describes itself, so it can be stored, compared and printed
//! without the catalog. Big endian:
//!
//! ```text
//! depth u8 | count u16 | count x (type u32 | length i32, -1 for NULL | binary value) | names
//! ```
//!
//! Only an anonymous record may have names, each of which ends with a zero byte.

pub mod forms;

use phantom_base::bytes::Reader;
use phantom_base::{Error, Result, SqlState, sqlstate};

pub use crate::context::catalog_view::Attribute;
use crate::{Datum, NO_TYPMOD, TypeId, ValueRef, format};

/// The most levels of rows and arrays in a row value. Each level doubles the quotes in its text.
pub const DEPTH_MAX: u8 = 8;

/// The fields of a row value, still encoded.
pub struct Encoded<'a> {
    /// The type and the bytes of each field; `None` is NULL.
    pub fields: Vec<(TypeId, Option<&'a [u8]>)>,
    names: &'a [u8],
}

impl<'a> Encoded<'a> {
    fn read(bytes: &'a [u8]) -> Option<Self> {
        let mut reader = Reader::new(bytes.get(1..)?);
        let count = u16::from_be_bytes(reader.array().ok()?);
        let fields = (0..count).map(|_| read_field(&mut reader)).collect::<Option<_>>()?;
        Some(Self { fields, names: reader.rest() })
    }

    /// Splits a stored row value into its fields.
    pub fn of(bytes: &'a [u8]) -> Self {
        Self::read(bytes).expect("a row value was checked when it was made")
    }
}

/// Reads a field's type and bytes. PostgreSQL's binary format has them in the same form.
fn read_field<'a>(reader: &mut Reader<'a>) -> Option<(TypeId, Option<&'a [u8]>)> {
    let ty = TypeId::of_shown(reader.i32_be().ok()?.cast_unsigned());
    Some(match reader.i32_be().ok()? {
        -1 => (ty, None),
        length => (ty, Some(reader.take(usize::try_from(length).ok()?).ok()?)),
    })
}

/// Appends a field, whose bytes `write` supplies.
fn write_field(ty: TypeId, value: &Datum, out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    out.extend(ty.0.to_be_bytes());
    out.extend((-1_i32).to_be_bytes());
    if !value.is_null() {
        let start = out.len();
        write(out);
        let length = (out.len() - start) as u32;
        out[start - 4..start].copy_from_slice(&length.to_be_bytes());
    }
}

pub(crate) fn decode((ty, bytes): (TypeId, Option<&[u8]>)) -> Result<Datum> {
    bytes.map_or(Ok(Datum::Null), |bytes| format::read_binary(ty, NO_TYPMOD, bytes, 0))
}

/// The levels of rows and arrays in a value.
fn depth(value: ValueRef<'_>) -> u8 {
    match value {
        ValueRef::Packed(ty, bytes) if ty.is_row() => bytes.first().copied().unwrap_or_default(),
        ValueRef::Array(array) if array.elements().ty().is_row() => {
            let elements = (0..array.len()).map(|at| depth(array.elements().value(at)));
            1 + elements.max().unwrap_or_default()
        }
        ValueRef::Array(_) => 1,
        _ => 0,
    }
}

/// Makes a row value of type `ty`.
///
/// # Errors
/// `54000` past `DEPTH_MAX`.
pub fn pack(ty: TypeId, types: &[TypeId], values: &[Datum], names: &[&str]) -> Result<Datum> {
    let depth = 1 + values.iter().map(|value| depth(value.into())).max().unwrap_or_default();
    let Some(count) = u16::try_from(types.len()).ok().filter(|_| depth <= DEPTH_MAX) else {
        let message = format!("row values and their arrays can nest at most {DEPTH_MAX} deep");
        return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
    };
    assert_eq!(types.len(), values.len(), "each field has a type");
    let mut out = vec![depth];
    out.extend(count.to_be_bytes());
    for (ty, value) in types.iter().zip(values) {
        write_field(*ty, value, &mut out, |out| format::write_binary(value, out));
    }
    out.extend(names.iter().flat_map(|name| name.bytes().chain([0])));
    Ok(Datum::packed(ty, out))
}

/// The types and values of a row value's fields.
pub fn unpack(bytes: &[u8]) -> Vec<(TypeId, Datum)> {
    let fields = Encoded::of(bytes).fields.into_iter();
    fields.map(|field| (field.0, decode(field).expect("a row value was checked"))).collect()
}

/// The values of a composite value's fields, which must have these types.
///
/// # Errors
/// `22P07` if the value was made before its type was altered.
pub fn unpack_as(bytes: &[u8], types: impl ExactSizeIterator<Item = TypeId>) -> Result<Vec<Datum>> {
    let fields = Encoded::of(bytes).fields;
    if fields.len() != types.len() {
        return Err(altered_type());
    }
    fields.into_iter().zip(types).map(|(field, ty)| decode_as(field, ty)).collect()
}

/// Decodes a field of a composite value, for code that relies on the type of its attribute.
pub fn decode_as(field: (TypeId, Option<&[u8]>), ty: TypeId) -> Result<Datum> {
    if field.1.is_some() && field.0 != ty && !(field.0.is_text() && ty.is_text()) {
        return Err(altered_type());
    }
    decode(field)
}

/// The error for a value that has outlived a change of its composite type, as a variable's can.
pub fn altered_type() -> Error {
    let message = "row type of datum tuple was altered after the datum's creation";
    Error::new(SqlState(*b"22P07"), message)
}

/// The names that an anonymous record carries.
fn own_names(bytes: &[u8]) -> Vec<String> {
    let names = String::from_utf8_lossy(Encoded::of(bytes).names);
    names.split_terminator('\0').map(str::to_owned).collect()
}

/// Checks bytes from a disk or a peer, and returns them as a value of `ty`.
pub(crate) fn checked(ty: TypeId, bytes: &[u8]) -> Option<Datum> {
    let is_valid = |field: (TypeId, Option<&[u8]>)| {
        TypeId::from_oid(field.0.0).is_some_and(|ty| !ty.is_pseudo()) && decode(field).is_ok()
    };
    let is_well_formed = (1..=DEPTH_MAX).contains(bytes.first()?)
        && Encoded::read(bytes)?.fields.into_iter().all(is_valid);
    is_well_formed.then(|| Datum::packed(ty, bytes))
}

/// A row value with each field replaced by another value of its type and depth.
pub fn map_fields(ty: TypeId, bytes: &[u8], map: impl Fn(TypeId, Datum) -> Datum) -> Datum {
    let (types, values): (Vec<_>, Vec<_>) =
        unpack(bytes).into_iter().map(|(ty, value)| (ty, map(ty, value))).unzip();
    let names = own_names(bytes);
    pack(ty, &types, &values, &names.iter().map(String::as_str).collect::<Vec<_>>())
        .expect("the depth is unchanged")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_comes_back_and_cut_bytes_are_refused() {
        let (types, values) = ([TypeId::INT4, TypeId::VARCHAR], [Datum::Null, Datum::text("a")]);
        let Ok(Datum::Packed(ty, bytes)) = pack(TypeId::RECORD, &types, &values, &[]) else {
            panic!("a row value");
        };
        assert_eq!(unpack(&bytes), types.into_iter().zip(values).collect::<Vec<_>>());
        assert!(checked(ty, &bytes).is_some());
        assert!((0..bytes.len()).all(|end| checked(ty, &bytes[..end]).is_none()));
    }

    #[test]
    fn nesting_is_limited() {
        let wrap = |value, _| pack(TypeId::RECORD, &[TypeId::RECORD], &[value], &[]);
        assert!((0..DEPTH_MAX).try_fold(Datum::Null, wrap).is_ok());
        let error = (0..=DEPTH_MAX).try_fold(Datum::Null, wrap).unwrap_err();
        assert_eq!(error.sqlstate, sqlstate::PROGRAM_LIMIT_EXCEEDED);
    }
}
