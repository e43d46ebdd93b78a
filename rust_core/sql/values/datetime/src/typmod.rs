//! The type modifier of `interval`, which packs a field mask and a precision.

/// The field mask that keeps all fields. An interval's type modifier packs such a mask and a
/// precision.
const ALL_FIELDS: i32 = 0x7FFF;

/// The precision bits of a type modifier. If all are set, no precision was given.
const ALL_DIGITS: i32 = 0xFFFF;

/// The bits of the field mask in an interval's type modifier.
#[allow(missing_docs, reason = "each constant is named after its field")]
pub mod field {
    pub const MONTH: i32 = 1 << 1;
    pub const YEAR: i32 = 1 << 2;
    pub const DAY: i32 = 1 << 3;
    pub const HOUR: i32 = 1 << 10;
    pub const MINUTE: i32 = 1 << 11;
    pub const SECOND: i32 = 1 << 12;
}

/// The field mask and precision of a type modifier; `None` if there is no modifier.
pub fn interval_typmod(typmod: i32) -> Option<(i32, Option<u32>)> {
    if typmod < 0 {
        return None;
    }
    let digits = typmod & ALL_DIGITS;
    let digits = if digits == ALL_DIGITS { None } else { u32::try_from(digits).ok() };
    Some((typmod >> 16 & ALL_FIELDS, digits))
}

/// Packs a field mask and a precision into a type modifier.
pub fn pack_interval(fields: i32, digits: Option<i32>) -> i32 {
    (fields & ALL_FIELDS) << 16 | digits.unwrap_or(ALL_DIGITS) & ALL_DIGITS
}

/// The SQL qualifier for a field mask, such as ` year`; `None` if the mask has none.
pub fn interval_fields(fields: i32) -> Option<&'static str> {
    use field::{DAY, HOUR, MINUTE, MONTH, SECOND, YEAR};
    const FORMS: [(i32, &str); 14] = [
        (ALL_FIELDS, ""),
        (YEAR, " year"),
        (MONTH, " month"),
        (DAY, " day"),
        (HOUR, " hour"),
        (MINUTE, " minute"),
        (SECOND, " second"),
        (YEAR | MONTH, " year to month"),
        (DAY | HOUR, " day to hour"),
        (DAY | HOUR | MINUTE, " day to minute"),
        (DAY | HOUR | MINUTE | SECOND, " day to second"),
        (HOUR | MINUTE, " hour to minute"),
        (HOUR | MINUTE | SECOND, " hour to second"),
        (MINUTE | SECOND, " minute to second"),
    ];
    FORMS.iter().find(|(form, _)| *form == fields).map(|(_, words)| *words)
}

/// The absence of a modifier.
pub const NO_TYPMOD: i32 = -1;
