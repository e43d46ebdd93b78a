//! LIKE and ILIKE: `%` matches any text, `_` any character, and a backslash escapes the next one.
//!
//! Matching backtracks only to the most recent `%`. Everything before it has matched as early as
//! possible, which is never worse.

use phantom_base::{Error, Result, sqlstate};
use phantom_memory::Meter;
use phantom_text::unicode::full_lowercase;
use phantom_types::{Column, Datum, EvalContext, Selection};

use super::definition::{Function, function};
use super::lanes::{Bool, Kind, Padded, Text, binary, by_row, map1, map2};
use super::text::lower;
use crate::{Argument, Kernel};

const TEXTLIKE: Kernel = Kernel::vector(
    |arguments, cx| scalar(arguments, false, cx),
    |arguments, selection, cx| like_column(arguments, selection, false, cx),
);
const TEXTNLIKE: Kernel = Kernel::vector(
    |arguments, cx| scalar(arguments, true, cx),
    |arguments, selection, cx| like_column(arguments, selection, true, cx),
);

binary! {
    TEXTICLIKE(Text, Text) -> Bool = |text, pattern, meter| {
        like(&lower(text), &lower(pattern), meter)
    };
    TEXTICNLIKE(Text, Text) -> Bool = |text, pattern, meter| {
        Ok(!like(&lower(text), &lower(pattern), meter)?)
    };
    TEXTICLIKE_ASCII(Text, Text) -> Bool = |text, pattern, meter| {
        like(&text.to_ascii_lowercase(), &pattern.to_ascii_lowercase(), meter)
    };
    TEXTICNLIKE_ASCII(Text, Text) -> Bool = |text, pattern, meter| {
        Ok(!like(&text.to_ascii_lowercase(), &pattern.to_ascii_lowercase(), meter)?)
    };
    LIKE_ESCAPE(Text, Text) -> Text = |pattern, escape| with_backslashes(pattern, escape);
}

by_row! {
    BPCHARLIKE(Padded, Text) -> Bool = |text, pattern; cx| like(text, pattern, &cx.meter);
    BPCHARNLIKE(Padded, Text) -> Bool = |text, pattern; cx| Ok(!like(text, pattern, &cx.meter)?);
    BPCHARICLIKE(Padded, Text) -> Bool = |text, pattern; cx| {
        like(&lower(text), &lower(pattern), &cx.meter)
    };
    BPCHARICNLIKE(Padded, Text) -> Bool = |text, pattern; cx| {
        Ok(!like(&lower(text), &lower(pattern), &cx.meter)?)
    };
}

kernels! {
    ILIKE_ASCII = |arguments, cx| folded(arguments, str::to_ascii_lowercase, false, cx);
    NOT_ILIKE_ASCII = |arguments, cx| folded(arguments, str::to_ascii_lowercase, true, cx);
    ILIKE_ICU = |arguments, cx| folded(arguments, full_lowercase, false, cx);
    NOT_ILIKE_ICU = |arguments, cx| folded(arguments, full_lowercase, true, cx);
}

/// ILIKE of a text or a `character`, under a case mapping.
fn folded(
    arguments: &[Datum],
    fold: fn(&str) -> String,
    negated: bool,
    cx: &EvalContext,
) -> Result<Datum> {
    let text = if let Datum::Padded(text) = &arguments[0] { text } else { Text::of(&arguments[0]) };
    Ok(Datum::Bool(like(&fold(text), &fold(Text::of(&arguments[1])), &cx.meter)? != negated))
}

fn scalar(arguments: &[Datum], negated: bool, cx: &EvalContext) -> Result<Datum> {
    let (text, pattern) = (Text::of(&arguments[0]), Text::of(&arguments[1]));
    Ok(Datum::Bool(like(text, pattern, &cx.meter)? != negated))
}

/// Evaluates LIKE for a batch. A constant pattern of a common shape becomes a standard-library
/// search.
fn like_column(
    arguments: &[Argument<'_>],
    selection: Selection<'_>,
    negated: bool,
    cx: &EvalContext,
) -> Result<Column> {
    let meter = &cx.meter;
    let Some(Argument::Constant(Datum::Text(pattern))) = arguments.get(1) else {
        return map2::<Text, Text, Bool>(arguments, selection, meter, |text, pattern| {
            Ok(like(text, pattern, meter)? != negated)
        });
    };
    let texts = &arguments[..1];
    let shape = Shape::of(pattern);
    map1::<Text, Bool>(texts, selection, meter, |text| Ok(shape.matches(text, meter)? != negated))
}

enum Shape<'a> {
    Equal(&'a str),
    Prefix(&'a str),
    Suffix(&'a str),
    Contains(&'a str),
    /// A pattern with several literal parts, and the longest part. A search for that part rules out most
    /// texts.
    Parts(&'a str, &'a str),
    Other(&'a str),
}

impl<'a> Shape<'a> {
    fn of(pattern: &'a str) -> Self {
        if pattern.contains(['\\', '_']) {
            return Self::Other(pattern);
        }
        let inner = pattern.trim_start_matches('%').trim_end_matches('%');
        match (inner.contains('%'), pattern.starts_with('%'), pattern.ends_with('%')) {
            (true, ..) => {
                let longest = inner.split('%').max_by_key(|part| part.len());
                Self::Parts(pattern, longest.unwrap_or_default())
            }
            (_, false, false) => Self::Equal(inner),
            (_, false, true) => Self::Prefix(inner),
            (_, true, false) => Self::Suffix(inner),
            (_, true, true) => Self::Contains(inner),
        }
    }

    fn matches(&self, text: &str, meter: &Meter) -> Result<bool> {
        Ok(match self {
            Self::Equal(part) => text == *part,
            Self::Prefix(part) => text.starts_with(part),
            Self::Suffix(part) => text.ends_with(part),
            Self::Contains(part) => text.contains(part),
            Self::Parts(pattern, part) => text.contains(part) && like(text, pattern, meter)?,
            Self::Other(pattern) => return like(text, pattern, meter),
        })
    }
}

/// Whether `text` matches `pattern`. Fails with 22025 if matching reaches a trailing backslash.
///
/// Backtracking is charged to the meter, since texts of n and m characters may take n * m steps.
pub fn like(text: &str, pattern: &str, meter: &Meter) -> Result<bool> {
    let (text, pattern) = (text.as_bytes(), pattern.as_bytes());
    let (mut t, mut p) = (0, 0);
    // The last %: the pattern position after it, and the text position that it has consumed up to.
    let mut star: Option<(usize, usize)> = None;
    let mut pace = meter.pace();
    while t < text.len() {
        let matched = match pattern.get(p) {
            Some(b'%') => {
                // A run of % and _ matches one character per _, then any text.
                while let Some(wildcard @ (b'%' | b'_')) = pattern.get(p) {
                    if *wildcard == b'_' {
                        if t == text.len() {
                            return Ok(false);
                        }
                        t = next_char(text, t);
                    }
                    p += 1;
                }
                if p == pattern.len() {
                    return Ok(true);
                }
                if pattern[p] == b'\\' && p + 1 == pattern.len() {
                    return Err(ends_with_escape());
                }
                star = Some((p, t));
                continue;
            }
            Some(b'_') => {
                t = next_char(text, t);
                p += 1;
                continue;
            }
            Some(b'\\') => {
                p += 1;
                let literal = pattern.get(p).ok_or_else(ends_with_escape)?;
                *literal == text[t]
            }
            Some(byte) => *byte == text[t],
            None => false,
        };
        if matched {
            t += 1;
            p += 1;
        } else if let Some((star_pattern, star_text)) = star {
            let reach = next_char(text, star_text);
            pace.step(1 + t - star_text)?;
            star = Some((star_pattern, reach));
            (t, p) = (reach, star_pattern);
        } else {
            return Ok(false);
        }
    }
    pace.end()?;
    Ok(pattern[p..].iter().all(|&byte| byte == b'%'))
}

/// The offset of the character after the one at `at`.
fn next_char(text: &[u8], at: usize) -> usize {
    let continued = text[at + 1..].iter().take_while(|&&byte| byte & 0xC0 == 0x80).count();
    at + 1 + continued
}

fn ends_with_escape() -> Error {
    Error::new(sqlstate::INVALID_ESCAPE_SEQUENCE, "LIKE pattern must not end with escape character")
}

/// Rewrites a pattern with a custom escape character, or none, to use backslashes.
pub(super) fn with_backslashes(pattern: &str, escape: &str) -> Result<String> {
    let mut characters = escape.chars();
    let escape = characters.next();
    if characters.next().is_some() {
        return Err(Error::new(sqlstate::INVALID_ESCAPE_SEQUENCE, "invalid escape string")
            .with_hint("Escape string must be empty or one character."));
    }
    if escape == Some('\\') {
        return Ok(pattern.to_owned());
    }
    let mut out = String::with_capacity(pattern.len() + 8);
    let mut escaped = false;
    for character in pattern.chars() {
        if Some(character) == escape && !escaped {
            out.push('\\');
            escaped = true;
            continue;
        }
        if character == '\\' && !escaped {
            out.push('\\');
        }
        out.push(character);
        escaped = false;
    }
    Ok(out)
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("textlike(text, text)", TEXTLIKE),
    function("textnlike(text, text)", TEXTNLIKE),
    function("like(text, text)", TEXTLIKE),
    function("notlike(text, text)", TEXTNLIKE),
    function("bpcharlike(bpchar, text)", BPCHARLIKE),
    function("bpcharnlike(bpchar, text)", BPCHARNLIKE),
    function("texticlike(text, text)", TEXTICLIKE).collated("ILIKE").ascii_variant(9003).icu_variant(9715),
    function("texticnlike(text, text)", TEXTICNLIKE).collated("ILIKE").ascii_variant(9004).icu_variant(9716),
    function("like_escape(text, text)", LIKE_ESCAPE),
    function("bpchariclike(bpchar, text)", BPCHARICLIKE).ascii_variant(9717).icu_variant(9719),
    function("bpcharicnlike(bpchar, text)", BPCHARICNLIKE).ascii_variant(9718).icu_variant(9727),
    function("(text, text) -> bool", TEXTICLIKE_ASCII).oid(9003),
    function("(text, text) -> bool", TEXTICNLIKE_ASCII).oid(9004),
    function("(text, text) -> bool", ILIKE_ICU).oid(9715),
    function("(text, text) -> bool", NOT_ILIKE_ICU).oid(9716),
    function("(bpchar, text) -> bool", ILIKE_ASCII).oid(9717),
    function("(bpchar, text) -> bool", NOT_ILIKE_ASCII).oid(9718),
    function("(bpchar, text) -> bool", ILIKE_ICU).oid(9719),
    function("(bpchar, text) -> bool", NOT_ILIKE_ICU).oid(9727),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_sql_says() {
        let meter = Meter::default();
        for (text, pattern, expected) in [
            ("abc", "abc", true),
            ("abc", "a%", true),
            ("abc", "%c", true),
            ("abc", "%b%", true),
            ("abc", "_b_", true),
            ("abc", "__", false),
            ("", "%", true),
            ("", "_", false),
            ("aXbXc", "a%b%c", true),
            ("aab", "%ab", true),
            ("a%b", "a\\%b", true),
            ("axb", "a\\%b", false),
            ("h\u{e9}llo", "h_llo", true),
            ("\u{e9}\u{e9}", "%_\u{e9}", true),
            ("mississippi", "%is%ip%", true),
            ("mississippi", "%is%ix%", false),
        ] {
            assert_eq!(like(text, pattern, &meter).unwrap(), expected, "{text} like {pattern}");
            assert_eq!(
                Shape::of(pattern).matches(text, &meter).unwrap(),
                expected,
                "{text} by shape"
            );
        }
    }

    #[test]
    fn a_match_that_goes_back_far_ends_with_its_meter() {
        let text = "a".repeat(100_000);
        let pattern = format!("%{}b", "a".repeat(20_000));
        let meter = Meter::brief();
        assert!(like(&text, &pattern, &meter).is_err());
        assert!(meter.ran_out());
        let short = &text[..100];
        assert!(!like(short, "%aab%", &Meter::brief()).unwrap());
    }

    #[test]
    fn an_escape_at_the_end_counts_only_where_it_is_reached() {
        let meter = Meter::default();
        assert!(!like("abc", "x\\", &meter).unwrap());
        assert!(!like("abc", "abc\\", &meter).unwrap());
        assert!(!like("a", "%__\\", &meter).unwrap());
        assert!(!like("abc", "%c\\", &meter).unwrap());
        for (text, pattern) in [
            ("abc", "ab\\"),
            ("abc", "%\\"),
            ("abc", "%_\\"),
            ("abc", "_%_\\"),
            ("abc", "%___\\"),
            ("abc", "%b\\"),
        ] {
            let error = like(text, pattern, &meter).unwrap_err();
            assert_eq!(error.sqlstate, sqlstate::INVALID_ESCAPE_SEQUENCE);
        }
    }
}
