//! Functions of text. Lengths and positions count characters, from 1.

use phantom_base::{Error, Result, sqlstate};
pub(crate) use phantom_text::characters::{lower, upper};
use phantom_types::{Datum, EvalContext, format};

use super::definition::{Function, function, sql_function};
use super::lanes::{Int4, Kind, Text, binary, unary};
use crate::Kernel;

/// PostgreSQL's maximum text length in bytes: a gigabyte, including the header.
const TEXT_BYTES_MAX: usize = (1 << 30) - 1;
/// The maximum length of a UTF-8 character, in bytes.
const CHARACTER_BYTES_MAX: usize = 4;
/// Character sets of up to this many bytes are searched linearly.
const SHORT_SET_BYTES: usize = 32;
/// The cost of finding one match, in steps.
const MATCH_STEPS: usize = 8;

unary! {
    TEXTLEN(Text) -> Int4 = |text| Ok(length(text) as i32);
    TEXTOCTETLEN(Text) -> Int4 = |text| Ok(text.len() as i32);
    LOWER(Text) -> Text = |text| Ok(lower(text));
    UPPER(Text) -> Text = |text| Ok(upper(text));
    LOWER_ASCII(Text) -> Text = |text| Ok(text.to_ascii_lowercase());
    UPPER_ASCII(Text) -> Text = |text| Ok(text.to_ascii_uppercase());
    TEXT_REVERSE(Text) -> Text = |text| Ok(text.chars().rev().collect());
    BTRIM1(Text) -> Text = |text| Ok(text.trim_matches(' ').to_owned());
    LTRIM1(Text) -> Text = |text| Ok(text.trim_start_matches(' ').to_owned());
    RTRIM1(Text) -> Text = |text| Ok(text.trim_end_matches(' ').to_owned());
}

binary! {
    TEXTCAT(Text, Text) -> Text = |a, b| Ok([a, b].concat());
    TEXTPOS(Text, Text) -> Int4 = |text, part| Ok(position(text, part));
    BTRIM(Text, Text) -> Text = |text, set| Ok(trim(text, set, true, true).to_owned());
    LTRIM(Text, Text) -> Text = |text, set| Ok(trim(text, set, true, false).to_owned());
    RTRIM(Text, Text) -> Text = |text, set| Ok(trim(text, set, false, true).to_owned());
    TEXT_LEFT(Text, Int4) -> Text = |text, n| Ok(text[..left_end(text, n)].to_owned());
    // The rightmost n characters are those that left(text, -n) omits.
    TEXT_RIGHT(Text, Int4) -> Text = |text, n| Ok(text[right_start(text, n)..].to_owned());
    TEXT_SUBSTR_NO_LEN(Text, Int4) -> Text = |text, start| {
        Ok(text[offset(text, i64::from(start) - 1)..].to_owned())
    };
    REPEAT(Text, Int4) -> Text = |text, count, meter| {
        let count = usize::try_from(count).unwrap_or(0);
        let bytes = text.len().checked_mul(count).filter(|bytes| bytes + 4 <= TEXT_BYTES_MAX);
        let bytes = bytes.ok_or_else(too_large)?;
        meter.afford(bytes)?;
        meter.spend(bytes)?;
        Ok(text.repeat(count))
    };
}

const TEXT_SUBSTR: Kernel = Kernel::scalar(|arguments, _| {
    let text = Text::of(&arguments[0]);
    let (start, len) = (i64::from(Int4::of(&arguments[1])), i64::from(Int4::of(&arguments[2])));
    if len < 0 {
        return Err(Error::new(sqlstate::SUBSTRING_ERROR, "negative substring length not allowed"));
    }
    let from = offset(text, start - 1);
    let to = offset(text, start - 1 + len);
    Ok(Datum::text(&text[from..to]))
});

const REPLACE_TEXT: Kernel = Kernel::scalar(|arguments, cx| {
    let (text, from) = (Text::of(&arguments[0]), Text::of(&arguments[1]));
    if from.is_empty() || !text.contains(from) {
        return Ok(arguments[0].clone());
    }
    let to = Text::of(&arguments[2]);
    let (mut pace, mut bytes) = (cx.meter.pace(), text.len());
    for _ in text.matches(from) {
        pace.step(MATCH_STEPS)?;
        bytes = bytes - from.len() + to.len();
    }
    // Check the result's size before making any replacement.
    cx.meter.afford(bytes)?;
    let (mut out, mut end) = (String::with_capacity(bytes), 0);
    for (start, _) in text.match_indices(from) {
        pace.step(MATCH_STEPS + start - end + to.len())?;
        out.push_str(&text[end..start]);
        out.push_str(to);
        end = start + from.len();
    }
    out.push_str(&text[end..]);
    pace.end()?;
    Ok(Datum::text(&out))
});

pub(crate) const SPLIT_PART: Kernel = Kernel::scalar(|arguments, _| {
    let (text, separator) = (Text::of(&arguments[0]), Text::of(&arguments[1]));
    Ok(Datum::text(split_part(text, separator, Int4::of(&arguments[2]))?))
});

const LPAD: Kernel = Kernel::scalar(|arguments, cx| pad(arguments, true, cx));
const RPAD: Kernel = Kernel::scalar(|arguments, cx| pad(arguments, false, cx));

/// `concat`: every value as its text, NULLs left out.
const TEXT_CONCAT: Kernel = Kernel::scalar(|arguments, cx| {
    cx.meter.afford(arguments.iter().map(Datum::heap_bytes).sum())?;
    let mut out = String::new();
    for value in arguments.iter().filter(|value| !value.is_null()) {
        // A boolean is `t` here: concat prints, it does not cast.
        format::write_text(value, &cx.format, &mut out);
    }
    Ok(Datum::text(&out))
});

fn length(text: &str) -> usize {
    text.chars().count()
}

/// The byte offset after `count` characters, or the end of a shorter text.
fn offset(text: &str, count: i64) -> usize {
    let Ok(count) = usize::try_from(count) else { return 0 };
    if text.is_ascii() {
        return count.min(text.len());
    }
    text.char_indices().nth(count).map_or(text.len(), |(at, _)| at)
}

/// Where the first n characters end; negative n leaves out the last -n.
fn left_end(text: &str, n: i32) -> usize {
    let n = i64::from(n);
    offset(text, if n < 0 { length(text) as i64 + n } else { n })
}

/// Where the last n characters begin; negative n leaves out the first -n.
fn right_start(text: &str, n: i32) -> usize {
    match n {
        // The minimum integer cannot be negated, and PostgreSQL then returns the whole text.
        i32::MIN => 0,
        _ if n < 0 => offset(text, -i64::from(n)),
        _ => offset(text, length(text) as i64 - i64::from(n)),
    }
}

fn position(text: &str, part: &str) -> i32 {
    text.find(part).map_or(0, |at| length(&text[..at]) as i32 + 1)
}

fn split_part<'a>(text: &'a str, separator: &str, field: i32) -> Result<&'a str> {
    if field == 0 {
        return Err(Error::new(
            sqlstate::INVALID_PARAMETER_VALUE,
            "field position must not be zero",
        ));
    }
    if separator.is_empty() {
        return Ok(if field.unsigned_abs() == 1 { text } else { "" });
    }
    let nth = field.unsigned_abs() as usize - 1;
    let found = if field > 0 {
        text.split(separator).nth(nth)
    } else {
        // Count from the end, but split from the start: it matters for `aaa` split by `aa`.
        let count = text.split(separator).count();
        count.checked_sub(nth + 1).and_then(|nth| text.split(separator).nth(nth))
    };
    Ok(found.unwrap_or(""))
}

/// The text without the characters of `set` at its ends.
fn trim<'a>(text: &'a str, set: &str, at_start: bool, at_end: bool) -> &'a str {
    let mut sorted: Vec<char> = Vec::new();
    if set.len() > SHORT_SET_BYTES {
        sorted.extend(set.chars());
        sorted.sort_unstable();
        sorted.dedup();
    }
    let is_in_set = |c: char| {
        if sorted.is_empty() { set.contains(c) } else { sorted.binary_search(&c).is_ok() }
    };
    let text = if at_start { text.trim_start_matches(is_in_set) } else { text };
    if at_end { text.trim_end_matches(is_in_set) } else { text }
}

fn pad(arguments: &[Datum], left: bool, cx: &EvalContext) -> Result<Datum> {
    let text = Text::of(&arguments[0]);
    let width = usize::try_from(Int4::of(&arguments[1])).unwrap_or(0);
    let fill = arguments.get(2).map_or(" ", |fill| Text::of(fill));
    let len = length(text);
    if len >= width || fill.is_empty() {
        return Ok(Datum::text(&text[..offset(text, width as i64)]));
    }
    if width * CHARACTER_BYTES_MAX + 4 > TEXT_BYTES_MAX {
        return Err(too_large());
    }
    let (missing, fill_length) = (width - len, length(fill));
    let (times, rest) =
        (missing / fill_length, &fill[..offset(fill, (missing % fill_length) as i64)]);
    let bytes = text.len() + times * fill.len() + rest.len();
    cx.meter.afford(bytes)?;
    cx.meter.spend(bytes)?;
    let padding = fill.repeat(times);
    let out = if left { [&padding, rest, text] } else { [text, &padding, rest] };
    Ok(Datum::text(&out.concat()))
}

pub(super) fn too_large() -> Error {
    Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, "requested length too large")
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("position(text, text)", TEXTPOS).collated("string comparison"),
    function("strpos(text, text)", TEXTPOS).collated("string comparison"),
    function("lower(text)", LOWER).collated("lower() function").ascii_variant(9001),
    function("upper(text)", UPPER).collated("upper() function").ascii_variant(9002),
    function("lpad(text, int4, text)", LPAD),
    function("rpad(text, int4, text)", RPAD),
    function("ltrim(text, text)", LTRIM),
    function("rtrim(text, text)", RTRIM),
    function("substr(text, int4, int4)", TEXT_SUBSTR),
    function("lpad(text, int4)", LPAD),
    function("rpad(text, int4)", RPAD),
    function("ltrim(text)", LTRIM1),
    function("rtrim(text)", RTRIM1),
    function("substr(text, int4)", TEXT_SUBSTR_NO_LEN),
    function("btrim(text, text)", BTRIM),
    function("btrim(text)", BTRIM1),
    function("substring(text, int4, int4)", TEXT_SUBSTR),
    function("substring(text, int4)", TEXT_SUBSTR_NO_LEN),
    function("textlen(text)", TEXTLEN),
    function("textcat(text, text)", TEXTCAT),
    function("length(text)", TEXTLEN),
    function("character_length(text)", TEXTLEN),
    function("octet_length(text)", TEXTOCTETLEN),
    function("char_length(text)", TEXTLEN),
    function("repeat(text, int4)", REPEAT),
    function("replace(text, text, text)", REPLACE_TEXT).collated("string comparison"),
    function("split_part(text, text, int4)", SPLIT_PART).collated("string comparison"),
    function("concat(any)", TEXT_CONCAT),
    function("left(text, int4)", TEXT_LEFT),
    function("right(text, int4)", TEXT_RIGHT),
    function("reverse(text)", TEXT_REVERSE),
    function("(text) -> text", LOWER_ASCII).oid(9001),
    function("(text) -> text", UPPER_ASCII).oid(9002),
    sql_function("overlay(text, text, int4, int4)", "substr($1, 1, greatest($3, 0) - 1) || $2 || substr($1, $3 + $4)"),
    sql_function("overlay(text, text, int4)", "overlay($1 PLACING $2 FROM $3 FOR length($2))"),
    function("casefold(text) -> text", LOWER).oid(9265).yielding().collated("lower() function").ascii_variant(9001),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_integer_counts_fields_and_characters_too() {
        assert_eq!(split_part("a,b", ",", i32::MIN).unwrap(), "");
        assert_eq!(split_part("a,b", "", i32::MIN).unwrap(), "");
        assert_eq!((left_end("abc", i32::MIN), right_start("abc", i32::MIN)), (0, 0));
    }

    #[test]
    fn case_is_mapped_letter_for_letter() {
        assert_eq!(lower("\u{130}STANBUL \u{1e9e}"), "istanbul \u{df}");
        assert_eq!(
            upper("stra\u{df}e \u{1fb3}\u{1f82} \u{149}"),
            "STRA\u{df}E \u{1fbc}\u{1f8a} \u{149}"
        );
    }
}
