//! Ranges: their bounds, and their text. A value is packed as its canonical binary form.

use std::cmp::Ordering;

use phantom_base::bytes::Reader;
use phantom_base::{Error, Result, sqlstate};
use phantom_datetime::{DATE_INFINITY, DATE_NEGATIVE_INFINITY, date_in_range};

use super::record::forms::{field_text, write_field_text};
use crate::lexical::{is_space, too_short};
use crate::{Datum, NO_TYPMOD, SessionFormat, TypeId};

/// The flags of the binary form. Those of the upper bound are twice those of the lower.
const EMPTY: u8 = 1;
const INCLUSIVE: u8 = 2;
const INFINITE: u8 = 8;

/// A bound, as a cut just before or just after a value. Lower and upper bounds thus have one order, and two ranges
/// are adjacent if they share a cut.
#[derive(Clone, Debug)]
pub struct Cut {
    /// The value at the cut. NULL makes it a cut before or after all values.
    pub value: Datum,
    /// Whether the cut is just after the value.
    pub is_after: bool,
}

impl Cut {
    /// The cut of a lower or upper bound. A NULL value is an infinite bound.
    pub fn new(value: Datum, is_upper: bool, is_inclusive: bool) -> Self {
        Self { is_after: if value.is_null() { is_upper } else { is_upper == is_inclusive }, value }
    }

    /// Whether the range contains the value, if this cut is its lower or upper bound.
    pub fn is_inclusive(&self, is_upper: bool) -> bool {
        !self.value.is_null() && self.is_after == is_upper
    }

    /// 0 before all values, 2 after all, and otherwise 1.
    pub fn rank(&self) -> u8 {
        if self.value.is_null() { 2 * u8::from(self.is_after) } else { 1 }
    }

    /// For a discrete type, rewrites the cut after a value as the cut before the next value.
    fn canonical(self) -> Result<Self> {
        let overflow = sqlstate::NUMERIC_VALUE_OUT_OF_RANGE;
        let (next, code, name) = match self.value {
            Datum::Int4(value) if self.is_after => {
                (value.checked_add(1).map(Datum::Int4), overflow, "integer")
            }
            Datum::Int8(value) if self.is_after => {
                (value.checked_add(1).map(Datum::Int8), overflow, "bigint")
            }
            Datum::Date(days)
                if self.is_after && ![DATE_INFINITY, DATE_NEGATIVE_INFINITY].contains(&days) =>
            {
                (
                    date_in_range(i64::from(days) + 1).then_some(Datum::Date(days + 1)),
                    sqlstate::DATETIME_FIELD_OVERFLOW,
                    "date",
                )
            }
            _ => return Ok(self),
        };
        Ok(Self {
            value: next.ok_or_else(|| Error::new(code, format!("{name} out of range")))?,
            is_after: false,
        })
    }
}

impl Ord for Cut {
    fn cmp(&self, other: &Self) -> Ordering {
        self.rank()
            .cmp(&other.rank())
            .then_with(|| self.value.compare(&other.value))
            .then(self.is_after.cmp(&other.is_after))
    }
}

impl PartialOrd for Cut {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Cut {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Cut {}

/// The lower and the upper bound; `None` if the range is empty.
pub type Bounds = Option<[Cut; 2]>;

fn subtype(ty: TypeId) -> TypeId {
    ty.subtype().expect("the type is a range type")
}

/// Makes a range, and fails with `22000` if its bounds are reversed.
pub fn pack(ty: TypeId, bounds: Bounds) -> Result<Datum> {
    let bounds = match bounds {
        Some([lower, upper]) if lower < upper => Some([lower.canonical()?, upper.canonical()?]),
        Some([lower, upper]) if lower.value.compare(&upper.value).is_gt() => {
            let message = "range lower bound must be less than or equal to range upper bound";
            return Err(Error::new(sqlstate::DATA_EXCEPTION, message));
        }
        _ => None,
    };
    let Some(bounds) = bounds.filter(|[lower, upper]| lower < upper) else {
        return Ok(Datum::packed(ty, [EMPTY]));
    };
    let mut out = vec![0];
    for (side, cut) in bounds.iter().enumerate() {
        if cut.value.is_null() {
            out[0] |= INFINITE << side;
            continue;
        }
        out[0] |= if cut.is_inclusive(side == 1) { INCLUSIVE << side } else { 0 };
        let mut bytes = Vec::new();
        super::write_binary(&cut.value, &mut bytes);
        out.extend((bytes.len() as u32).to_be_bytes().into_iter().chain(bytes));
    }
    Ok(Datum::packed(ty, out))
}

/// The bounds of a stored range.
pub fn unpack(ty: TypeId, bytes: &[u8]) -> Bounds {
    read_binary(ty, &mut Reader::new(bytes)).expect("the bytes were checked when they were read")
}

pub(super) fn read_binary(ty: TypeId, reader: &mut Reader<'_>) -> Result<Bounds> {
    let flags = reader.u8().map_err(|_| too_short())?;
    let mut cut = |side: u8| -> Result<Cut> {
        let mut value = Datum::Null;
        if flags & (INFINITE << side) == 0 {
            let bytes = reader.i32_be().and_then(|length| reader.take(length as u32 as usize));
            value = super::read_binary(subtype(ty), NO_TYPMOD, bytes.map_err(|_| too_short())?, 0)?;
        }
        Ok(Cut::new(value, side == 1, flags & (INCLUSIVE << side) != 0))
    };
    Ok(if flags & EMPTY == 0 { Some([cut(0)?, cut(1)?]) } else { None })
}

/// Writes a stored range as PostgreSQL's `range_out` does.
pub fn write_text(ty: TypeId, bytes: &[u8], format: &SessionFormat, out: &mut String) {
    let Some([lower, upper]) = unpack(ty, bytes) else { return out.push_str("empty") };
    out.push(if lower.is_inclusive(false) { '[' } else { '(' });
    write_field_text(&lower.value, "()[],", format, out);
    out.push(',');
    write_field_text(&upper.value, "()[],", format, out);
    out.push(if upper.is_inclusive(true) { ']' } else { ')' });
}

/// Reads the text format. `read` reads a bound of a type with a modifier.
pub(super) fn read_text(
    ty: TypeId,
    text: &str,
    read: impl Fn(TypeId, i32, &str) -> Result<Datum>,
) -> Result<Datum> {
    const DELIMITERS: &str = ",)]";
    let malformed = |detail: &str| {
        Error::new(
            sqlstate::INVALID_TEXT_REPRESENTATION,
            format!("malformed range literal: \"{text}\""),
        )
        .with_detail(detail)
    };

    let trimmed = text.trim_matches(is_space);
    if let Some((_, rest)) =
        trimmed.split_at_checked(5).filter(|(word, _)| word.eq_ignore_ascii_case("empty"))
    {
        return if rest.is_empty() {
            pack(ty, None)
        } else {
            Err(malformed("Junk after \"empty\" key word."))
        };
    }

    // Split the literal. An omitted bound is infinite, unlike a quoted empty one.
    let mut letters = trimmed.chars().peekable();
    let open = letters
        .next_if(|letter| "[(".contains(*letter))
        .ok_or_else(|| malformed("Missing left parenthesis or bracket."))?;
    let mut bound = |ends: &str, otherwise| -> Result<(Option<String>, char)> {
        let is_given = letters.peek().is_none_or(|letter| !DELIMITERS.contains(*letter));
        let text = field_text(&mut letters, DELIMITERS)
            .ok_or_else(|| malformed("Unexpected end of input."))?;
        Ok((
            is_given.then_some(text),
            letters.next_if(|letter| ends.contains(*letter)).ok_or_else(|| malformed(otherwise))?,
        ))
    };
    let (lower, _) = bound(",", "Missing comma after lower bound.")?;
    let (upper, close) = bound(")]", "Too many commas.")?;
    if letters.next().is_some() {
        return Err(malformed("Junk after right parenthesis or bracket."));
    }

    let value = |text: Option<String>| {
        text.map_or(Ok(Datum::Null), |text| read(subtype(ty), NO_TYPMOD, &text))
    };
    pack(
        ty,
        Some([
            Cut::new(value(lower)?, false, open == '['),
            Cut::new(value(upper)?, true, close == ']'),
        ]),
    )
}
