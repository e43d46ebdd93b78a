//! Multiranges. A value is packed as its binary form: a count, then each range after its length.
//! The ranges are sorted and not empty, and no two of them touch.

use phantom_base::bytes::Reader;
use phantom_base::{Error, Result, sqlstate};

use super::range::{self, Cut};
use crate::lexical::{is_space, too_short};
use crate::packed::bytes_of;
use crate::{Datum, NO_TYPMOD, SessionFormat, TypeId};

/// The bounds of ranges that are not empty.
pub type Spans = Vec<[Cut; 2]>;

fn member(ty: TypeId) -> TypeId {
    ty.member_range().expect("the type is a multirange type")
}

/// Makes the union of some ranges.
pub fn pack(ty: TypeId, mut spans: Spans) -> Result<Datum> {
    spans.sort();
    spans.dedup_by(|next, kept| {
        let touches = next[0] <= kept[1];
        if touches && next[1] >= kept[1] {
            kept[1] = next[1].clone();
        }
        touches
    });

    let mut out = (spans.len() as u32).to_be_bytes().to_vec();
    for span in spans {
        let range = range::pack(member(ty), Some(span))?;
        out.extend((bytes_of(&range).len() as u32).to_be_bytes());
        out.extend(bytes_of(&range));
    }
    Ok(Datum::packed(ty, out))
}

fn split<'a>(reader: &mut Reader<'a>) -> Result<Vec<&'a [u8]>> {
    let count = reader.i32_be().map_err(|_| too_short())? as u32;
    let mut next = || reader.i32_be().and_then(|length| reader.take(length as u32 as usize));
    (0..count).map(|_| next().map_err(|_| too_short())).collect()
}

/// The packed ranges of a multirange.
pub fn ranges(bytes: &[u8]) -> Vec<&[u8]> {
    split(&mut Reader::new(bytes)).expect("the bytes were checked when they were read")
}

/// The spans of a multirange, or of a range.
pub(crate) fn unpack(ty: TypeId, bytes: &[u8]) -> Spans {
    match ty.member_range() {
        Some(member) => {
            ranges(bytes).iter().filter_map(|packed| range::unpack(member, packed)).collect()
        }
        None => range::unpack(ty, bytes).into_iter().collect(),
    }
}

/// Like `unpack`, for a datum.
pub fn spans_of(value: &Datum) -> Spans {
    let Datum::Packed(ty, bytes) = value else { panic!("expected ranges, got {value:?}") };
    unpack(*ty, bytes)
}

pub(super) fn read_binary(ty: TypeId, reader: &mut Reader<'_>) -> Result<Datum> {
    let mut spans = Vec::new();
    for bytes in split(reader)? {
        spans.extend(spans_of(&super::read_binary(member(ty), NO_TYPMOD, bytes, 0)?));
    }
    pack(ty, spans)
}

/// Writes a stored multirange as PostgreSQL's `multirange_out` does.
pub fn write_text(ty: TypeId, bytes: &[u8], format: &SessionFormat, out: &mut String) {
    out.push('{');
    for (at, bytes) in ranges(bytes).into_iter().enumerate() {
        out.extend((at > 0).then_some(','));
        range::write_text(member(ty), bytes, format, out);
    }
    out.push('}');
}

const UNEXPECTED_END: &str = "Unexpected end of input.";

/// The length of the range that a text starts with, or the detail of an error.
fn range_length(text: &str) -> std::result::Result<usize, &'static str> {
    if text.get(..5).is_some_and(|word| word.eq_ignore_ascii_case("empty")) {
        return Ok(5);
    }
    if text.starts_with(|c| c != '[' && c != '(') {
        return Err("Expected range start.");
    }
    let mut is_quoted = false;
    let mut letters = text.char_indices();
    while let Some((at, letter)) = letters.next() {
        match letter {
            '\\' => drop(letters.next()),
            '"' => is_quoted = !is_quoted,
            ']' | ')' if !is_quoted => return Ok(at + 1),
            _ => {}
        }
    }
    Err(UNEXPECTED_END)
}

/// Reads the text format. `read` reads a range.
pub(super) fn read_text(
    ty: TypeId,
    text: &str,
    read: impl Fn(TypeId, i32, &str) -> Result<Datum>,
) -> Result<Datum> {
    let malformed = |detail: &str| {
        let message = format!("malformed multirange literal: \"{text}\"");
        Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message).with_detail(detail)
    };
    let inside = text.trim_matches(is_space).strip_prefix('{');
    let mut rest = inside.ok_or_else(|| malformed("Missing left brace."))?.trim_matches(is_space);

    let mut spans = Vec::new();
    let mut has_more = !rest.starts_with('}');
    while has_more {
        let (range, after) = rest.split_at(range_length(rest).map_err(malformed)?);
        spans.extend(spans_of(&read(member(ty), NO_TYPMOD, range)?));
        rest = after.trim_start_matches(is_space);
        has_more = rest.starts_with(',');
        rest = rest[usize::from(has_more)..].trim_start_matches(is_space);
    }

    match rest {
        "}" => pack(ty, spans),
        "" => Err(malformed(UNEXPECTED_END)),
        _ if rest.starts_with('}') => Err(malformed("Junk after closing right brace.")),
        _ => Err(malformed("Expected comma or end of multirange.")),
    }
}
