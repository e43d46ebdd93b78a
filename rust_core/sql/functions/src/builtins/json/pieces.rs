//! The pieces that JSON aggregates concatenate: one per row, with its leading delimiter.

use phantom_base::Result;
use phantom_types::{Datum, SessionFormat, TypeId, ValueRef};

use super::{as_type, invalid, write, write_name};

/// The separator between two pieces.
pub const DELIMITER: &str = ", ";
/// The separator before an element that has a line of its own.
pub const LINE_DELIMITER: &str = ", \n ";

/// Appends a value as an element, and returns the delimiter that precedes it. An array or a row
/// has a line of its own.
pub fn write_element(
    value: ValueRef<'_>,
    format: &SessionFormat,
    out: &mut String,
) -> &'static str {
    write(value, format, out);
    let has_own_line = matches!(value, ValueRef::Array(_))
        || matches!(value, ValueRef::Packed(ty, _) if ty.is_row());
    if has_own_line { LINE_DELIMITER } else { DELIMITER }
}

/// Appends a member of an object.
///
/// # Errors
/// `22023` for a key that is NULL or not a scalar.
pub fn write_member(
    name: ValueRef<'_>,
    value: ValueRef<'_>,
    format: &SessionFormat,
    out: &mut String,
) -> Result<()> {
    if name.is_null() {
        return Err(invalid("field name must not be null"));
    }
    write_name(name, format, out)?;
    out.push_str(" : ");
    write(value, format, out);
    Ok(())
}

/// A whole text as `json` or `jsonb`.
///
/// # Errors
/// `22P02` for a `jsonb` that would nest too deep.
pub fn whole(text: String, ty: TypeId) -> Result<Datum> {
    as_type(text, ty == TypeId::JSONB)
}
