//! PostgreSQL's binary format for arrays. Big endian:
//!
//! ```text
//! dimensions i32 | whether some element is NULL i32 | type of the elements u32
//! length i32, lower bound i32        a dimension
//! length i32, -1 for NULL | bytes    an element
//! ```

use phantom_base::bytes::{Reader, Truncated};
use phantom_base::{Error, Result, sqlstate};

use crate::lexical::too_short;
use crate::value::array::{Array, DIMENSIONS_MAX, Dimension, count, element_of, too_deep};
use crate::{Column, Datum, TypeId, ValueRef};

/// Appends an array in binary format, with the OID of its elements; `write` appends each element.
pub(crate) fn write_binary(
    (array, element): (&Array, u32),
    out: &mut Vec<u8>,
    write: impl Fn(ValueRef<'_>, &mut Vec<u8>),
) {
    // An empty `int2vector` or `oidvector` still has one dimension.
    let none = [Dimension { length: 0, lower: 0 }];
    let is_empty_list = array.ty().is_vector() && array.dimensions().is_empty();
    let dimensions = if is_empty_list { &none } else { array.dimensions() };
    out.extend_from_slice(&(dimensions.len() as i32).to_be_bytes());
    out.extend_from_slice(&i32::from(array.elements().nulls().any()).to_be_bytes());
    out.extend_from_slice(&element.to_be_bytes());
    for dimension in dimensions {
        out.extend_from_slice(&dimension.length.to_be_bytes());
        out.extend_from_slice(&dimension.lower.to_be_bytes());
    }
    for row in 0..array.len() {
        let value = array.elements().value(row);
        if value.is_null() {
            out.extend_from_slice(&(-1_i32).to_be_bytes());
            continue;
        }
        let start = out.len();
        out.extend_from_slice(&[0; 4]);
        write(value, out);
        let length = (out.len() - start - 4) as i32;
        out[start..start + 4].copy_from_slice(&length.to_be_bytes());
    }
}

/// Reads an array of type `ty`; `read` reads each element. Fails with 22P03 for malformed bytes and
/// with 42804 for elements of another type.
pub(crate) fn read_binary(
    ty: TypeId,
    reader: &mut Reader<'_>,
    read: impl Fn(TypeId, &[u8]) -> Result<Datum>,
) -> Result<Array> {
    let short = |_: Truncated| too_short();
    let dimensions = reader.i32_be().map_err(short)?;
    let dimensions = usize::try_from(dimensions)
        .map_err(|_| invalid(format!("invalid number of dimensions: {dimensions}")))?;
    if dimensions > DIMENSIONS_MAX {
        return Err(too_deep(dimensions));
    }
    if !(0..=1).contains(&reader.i32_be().map_err(short)?) {
        return Err(invalid("invalid array flags"));
    }
    let (given_oid, element_type) = (reader.i32_be().map_err(short)? as u32, element_of(ty));
    // An array of a domain is held as one of the base type.
    if TypeId::of_shown(given_oid) != element_type && !TypeId(given_oid).is_domain() {
        let found_name = TypeId::from_oid(given_oid).map_or("???", TypeId::sql_name);
        let message = format!(
            "binary data has array element type {given_oid} ({found_name}) instead of expected {} ({})",
            element_type.0,
            element_type.sql_name()
        );
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
    }
    let mut shape = Vec::with_capacity(dimensions);
    for _ in 0..dimensions {
        let (length, lower) = (reader.i32_be().map_err(short)?, reader.i32_be().map_err(short)?);
        shape.push(Dimension { length, lower });
    }
    let elements = count(&shape)?;
    // Each element takes at least four bytes, so a forged count cannot allocate more than the input
    // justifies.
    let mut column = Column::with_capacity(element_type, elements.min(reader.rest().len() / 4));
    for at in 1..=elements {
        let length = reader.i32_be().map_err(short)?;
        if length == -1 {
            column.push_null();
            continue;
        }
        let length = usize::try_from(length).map_err(|_| too_short())?;
        let bytes = reader.take(length).map_err(short)?;
        let value = read(element_type, bytes).map_err(|error| {
            if error.sqlstate == sqlstate::INVALID_BINARY_REPRESENTATION {
                return invalid(format!("improper binary format in array element {at}"));
            }
            error
        })?;
        column.push(&value);
    }
    let is_list = matches!(shape.as_slice(), [only] if only.lower == 0) && !column.nulls().any();
    if ty.is_vector() && elements > 0 && !is_list {
        return Err(invalid(format!("invalid {ty} data")));
    }
    Array::new(ty, shape, column)
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(sqlstate::INVALID_BINARY_REPRESENTATION, message)
}
