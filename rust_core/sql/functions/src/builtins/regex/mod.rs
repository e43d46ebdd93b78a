//! Regular expressions: `~`, `regexp_replace` and related functions, `SIMILAR TO`.
//!
//! A pattern is compiled once for a batch where it is the same in all rows, as it nearly always is.

mod groups;
mod passes;
mod pattern;
mod program;
mod references;
mod similar;

use passes::Found;
use pattern::Pattern;
use phantom_base::{Error, Result, sqlstate};
use phantom_types::regex::syntax::Flags;
use phantom_types::value::array::Array;
use phantom_types::{Column, Datum, EvalContext, Selection, TypeId, ValueRef};
pub(crate) use similar::{SIMILAR_TO_ESCAPE, SIMILAR_TO_ESCAPE_WITH};

use super::definition::{Function, function, set_function, sql_function};
use super::lanes::{Kind, Text};
use super::sets::{MaterializedRows, RowsFn};
use crate::{Argument, Kernel};

/// The last compiled patterns, which the next row usually reuses.
#[derive(Default)]
pub(super) struct PatternCache(Vec<(Box<str>, Flags, Pattern)>);

impl PatternCache {
    /// The number of patterns that are kept. A `jsonpath` may have several.
    const KEPT: usize = 4;

    fn position(&self, text: &str, flags: Flags) -> Option<usize> {
        self.0.iter().position(|(cached_text, cached_flags, _)| {
            &**cached_text == text && *cached_flags == flags
        })
    }

    fn pattern(&mut self, text: &str, flags: Flags) -> Result<&Pattern> {
        let cached_at = self.position(text, flags);
        if cached_at.is_none() {
            self.0.truncate(Self::KEPT - 1);
            self.0.insert(0, (text.into(), flags, Pattern::new(text, flags)?));
        }
        Ok(&self.0[cached_at.unwrap_or(0)].2)
    }

    /// The `like_regex` of `jsonpath`, whose flags have their own meanings.
    pub fn like_regex(
        &mut self,
        text: &str,
        (pattern, flags): (&str, &str),
        meter: &phantom_memory::Meter,
    ) -> Result<bool> {
        const COMPILING_STEPS: usize = 100_000;
        let flags = Flags {
            ignores_case: flags.contains('i'),
            stops_at_line: !flags.contains('s'),
            anchors_lines: flags.contains('m'),
            is_literal: flags.contains('q'),
            ..Flags::default()
        };
        meter.spend(self.position(pattern, flags).map_or(COMPILING_STEPS, |_| 0))?;
        self.pattern(pattern, flags)?.is_match(text, meter)
    }
}

/// Evaluates a regular expression function for one row.
type Row = fn(&[Datum], &mut PatternCache, &EvalContext) -> Result<Datum>;

/// Evaluates one row with the thread's pattern cache. Checks and index expressions are computed row by row.
pub(super) fn one_row(row: Row, arguments: &[Datum], cx: &EvalContext) -> Result<Datum> {
    /// The longest pattern that outlives its statement, in bytes.
    const KEPT_BYTES_MAX: usize = 1024;
    thread_local! {
        static PATTERNS: std::cell::Cell<PatternCache> = const { std::cell::Cell::new(PatternCache(Vec::new())) };
    }

    let mut patterns = PATTERNS.take();
    let value = row(arguments, &mut patterns, cx)?;
    patterns.0.retain(|(text, ..)| text.len() <= KEPT_BYTES_MAX);
    PATTERNS.set(patterns);
    Ok(value)
}

/// Evaluates the rows of a batch with a shared pattern cache.
pub(super) fn rows(
    (row, ty): (Row, TypeId),
    arguments: &[Argument<'_>],
    selection: Selection<'_>,
    cx: &EvalContext,
) -> Result<Column> {
    let mut patterns = PatternCache::default();
    let mut out = Column::with_capacity(ty, selection.of());
    let mut values = vec![Datum::Null; arguments.len()];

    // Rows that are not selected, or have a NULL argument, yield NULL.
    for at in selection.iter() {
        while out.len() < at {
            out.push_null();
        }
        for (value, argument) in values.iter_mut().zip(arguments) {
            *value = argument.datum(at);
        }
        if values.iter().any(Datum::is_null) {
            out.push_null();
            continue;
        }

        cx.meter.spend(values.iter().map(Datum::heap_bytes).sum())?;
        let value = row(&values, &mut patterns, cx)?;
        cx.meter.grow(value.heap_bytes())?;
        out.push(&value);
    }

    while out.len() < selection.of() {
        out.push_null();
    }
    Ok(out)
}

/// Defines kernels whose rows share compiled patterns.
macro_rules! pattern_kernels {
    ($($name:ident -> $ty:ident = $row:expr;)+) => { $(
        pub(crate) const $name: Kernel = Kernel::vector(
            |arguments, cx| $crate::builtins::regex::one_row($row, arguments, cx),
            |arguments, selection, cx| $crate::builtins::regex::rows(($row, TypeId::$ty), arguments, selection, cx),
        );
    )+ };
}
pub(super) use pattern_kernels;

pattern_kernels! {
    REGEXEQ -> BOOL = |arguments, last, cx| matches(arguments, last, cx, Flags::default());
    REGEXNE -> BOOL = |arguments, last, cx| not(&matches(arguments, last, cx, Flags::default())?);
    ICREGEXEQ -> BOOL = |arguments, last, cx| matches(arguments, last, cx, IGNORING_CASE);
    ICREGEXNE -> BOOL = |arguments, last, cx| not(&matches(arguments, last, cx, IGNORING_CASE)?);
    REGEXP_LIKE -> BOOL = |arguments, last, cx| {
        let flags = flags(arguments, 2, "regexp_like")?;
        matches(arguments, last, cx, flags)
    };
    REGEXSUBSTR -> TEXT = substring;
    REGEXP_REPLACE -> TEXT = replace;
    REGEXP_MATCH -> TEXT_ARRAY = captured;
    REGEXP_SPLIT_TO_ARRAY -> TEXT_ARRAY = split;
    REGEXP_COUNT -> INT4 = count;
    REGEXP_INSTR -> INT4 = position;
    REGEXP_SUBSTR -> TEXT = matched_text;
}

const IGNORING_CASE: Flags = Flags {
    ignores_case: true,
    stops_at_line: false,
    anchors_lines: false,
    is_expanded: false,
    is_literal: false,
    is_global: false,
    ignores_groups: false,
};

/// A text, or a `character(n)` with its blanks.
fn text(datum: &Datum) -> &str {
    match datum.into() {
        ValueRef::Text(text) | ValueRef::Padded(text) => text,
        other => panic!("expected text, got {other:?}"),
    }
}

/// Parses the optional flags argument of a function that rejects the `g` flag.
fn flags(arguments: &[Datum], at: usize, function: &str) -> Result<Flags> {
    let flags =
        arguments.get(at).map_or(Ok(Flags::default()), |flags| Flags::parse(text(flags)))?;
    if !flags.is_global {
        return Ok(flags);
    }
    let message = format!("{function}() does not support the \"global\" option");
    let error = Error::new(sqlstate::INVALID_PARAMETER_VALUE, message);
    Err(match function {
        "regexp_match" => error.with_hint("Use the regexp_matches function instead."),
        _ => error,
    })
}

fn matches(
    arguments: &[Datum],
    patterns: &mut PatternCache,
    cx: &EvalContext,
    flags: Flags,
) -> Result<Datum> {
    let pattern = patterns.pattern(text(&arguments[1]), flags)?;
    Ok(Datum::Bool(pattern.is_match(text(&arguments[0]), &cx.meter)?))
}

fn not(value: &Datum) -> Result<Datum> {
    let value = value.as_bool().ok_or_else(|| Error::internal("match result is not boolean"))?;
    Ok(Datum::Bool(!value))
}

/// The text of a capture group; NULL if the group did not take part in the match.
fn part(text: &str, found: &Found, at: usize) -> Datum {
    let place = found.get(at).cloned().flatten();
    place.map_or(Datum::Null, |place| Datum::text(&text[place]))
}

/// `substring(text FROM pattern)`: the first capture group, or else the whole match.
fn substring(arguments: &[Datum], patterns: &mut PatternCache, cx: &EvalContext) -> Result<Datum> {
    let whole = Text::of(&arguments[0]);
    let pattern = patterns.pattern(Text::of(&arguments[1]), Flags::default())?;
    let found = pattern.matches(whole, &cx.meter).find(0)?;
    Ok(found.map_or(Datum::Null, |found| part(whole, &found, pattern.groups().min(1))))
}

/// `regexp_match(text, pattern[, flags])`
fn captured(arguments: &[Datum], patterns: &mut PatternCache, cx: &EvalContext) -> Result<Datum> {
    let flags = flags(arguments, 2, "regexp_match")?;
    let whole = Text::of(&arguments[0]);
    let pattern = patterns.pattern(Text::of(&arguments[1]), flags)?;
    let found = pattern.matches(whole, &cx.meter).find(0)?;
    Ok(found.map_or(Datum::Null, |found| parts_of(whole, &found, pattern.groups())))
}

/// `regexp_matches(text, pattern[, flags])`: a row for each match with `g`, else for the first.
const REGEXP_MATCHES: RowsFn = |types, arguments, cx| {
    let flags = arguments.get(2).map_or(Ok(Flags::default()), |flags| Flags::parse(text(flags)))?;
    let whole = Text::of(&arguments[0]);
    let pattern = Pattern::new(Text::of(&arguments[1]), Flags { is_global: false, ..flags })?;
    let mut rows = Column::new(types[0]);
    each((whole, 0), &pattern, cx, |found, _, _| {
        rows.push(&parts_of(whole, found, pattern.groups()));
        cx.meter.afford(rows.heap_bytes())?;
        Ok(flags.is_global)
    })?;
    Ok(MaterializedRows::of(vec![rows]))
};

/// The capture groups as an array, or the whole match if the pattern has none.
fn parts_of(whole: &str, found: &Found, groups: usize) -> Datum {
    let parts: Vec<Datum> =
        (usize::from(groups > 0)..found.len()).map(|at| part(whole, found, at)).collect();
    Datum::Array(Array::of(TypeId::TEXT_ARRAY, &parts).into())
}

/// The start of the next search: the end of the match, or one character later if the match is
/// empty.
fn next_search_start(text: &str, start: usize, end: usize) -> Option<usize> {
    if start < end {
        return Some(end);
    }
    text[end..].chars().next().map(|c| end + c.len_utf8())
}

/// Calls `take` with the groups, start and end of each match from offset `from` on, until it returns false.
fn each(
    (whole, from): (&str, usize),
    pattern: &Pattern,
    cx: &EvalContext,
    mut take: impl FnMut(&Found, usize, usize) -> Result<bool>,
) -> Result<()> {
    let mut pace = cx.meter.pace();
    let mut matches = pattern.matches(whole, &cx.meter);
    let mut next = (from <= whole.len()).then_some(from);
    while let Some(from) = next {
        let Some(found) = matches.find(from)? else { break };
        let place = found.first().cloned().flatten().expect("a match has a position");
        pace.step(1 + place.end - from)?;
        if !take(&found, place.start, place.end)? {
            break;
        }
        next = next_search_start(whole, place.start, place.end);
    }
    pace.end()
}

/// `regexp_replace(text, pattern, replacement[, start[, n]][, flags])`
fn replace(arguments: &[Datum], patterns: &mut PatternCache, cx: &EvalContext) -> Result<Datum> {
    let from = start_offset(arguments, 3)?;
    let number = parameter(arguments, 4, "n", 0)?;
    let flag_letters = arguments[3..].last().and_then(Datum::as_str).unwrap_or("");
    if arguments.len() == 4 && flag_letters.starts_with(|c: char| c.is_ascii_digit()) {
        let message = format!("invalid regular expression option: \"{}\"", &flag_letters[..1]);
        return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message).with_hint(
            "If you meant to use regexp_replace() with a start parameter, cast the fourth argument to integer explicitly.",
        ));
    }
    let flags = Flags::parse(flag_letters)?;
    let (whole, replacement) = (Text::of(&arguments[0]), Text::of(&arguments[2]));
    let ignores_groups = !replacement.contains('\\');
    let pattern = patterns
        .pattern(Text::of(&arguments[1]), Flags { is_global: false, ignores_groups, ..flags })?;
    let (mut out, mut copied_to) = (String::new(), 0);
    // The number 0 stands for all matches.
    let number = if arguments.len() > 4 { number } else { usize::from(!flags.is_global) };
    let mut seen = 0;
    each((whole, from), pattern, cx, |found, start, end| {
        seen += 1;
        if seen < number {
            return Ok(true);
        }
        out.push_str(&whole[copied_to..start]);
        write_replacement(whole, replacement, found, &mut out);
        cx.meter.afford(out.len())?;
        copied_to = end;
        Ok(number == 0)
    })?;
    out.push_str(&whole[copied_to..]);
    Ok(Datum::text(&out))
}

/// Appends a replacement: `\1` is the first capture group, `\&` the whole match.
fn write_replacement(whole: &str, replacement: &str, found: &Found, out: &mut String) {
    let mut characters = replacement.chars();
    while let Some(c) = characters.next() {
        if c != '\\' {
            out.push(c);
            continue;
        }
        let rest = characters.as_str();
        let at = match characters.next() {
            Some('&') => 0,
            Some(digit @ '1'..='9') => digit as usize - '0' as usize,
            Some('\\') => {
                out.push('\\');
                continue;
            }
            _ => {
                // A backslash before anything else stands for itself.
                out.push('\\');
                characters = rest.chars();
                continue;
            }
        };
        if let Some(Some(place)) = found.get(at) {
            out.push_str(&whole[place.clone()]);
        }
    }
}

/// `regexp_split_to_array(text, pattern[, flags])`; an empty match at an end splits nothing.
fn split(arguments: &[Datum], patterns: &mut PatternCache, cx: &EvalContext) -> Result<Datum> {
    let flags = flags(arguments, 2, "regexp_split_to_array")?;
    let whole = Text::of(&arguments[0]);
    let pattern =
        patterns.pattern(Text::of(&arguments[1]), Flags { ignores_groups: true, ..flags })?;
    let mut parts = Column::new(TypeId::TEXT);
    let mut part_start = 0;
    each((whole, 0), pattern, cx, |_, start, end| {
        if start < whole.len() && end > part_start {
            parts.push_str(&whole[part_start..start]);
            part_start = end;
        }
        Ok(true)
    })?;
    parts.push_str(&whole[part_start..]);
    Ok(Datum::Array(Array::list(TypeId::TEXT_ARRAY, parts).into()))
}

/// `regexp_count(text, pattern[, start[, flags]])`
fn count(arguments: &[Datum], patterns: &mut PatternCache, cx: &EvalContext) -> Result<Datum> {
    let flags = flags(arguments, 3, "regexp_count")?;
    let whole = Text::of(&arguments[0]);
    let from = start_offset(arguments, 2)?;
    let pattern =
        patterns.pattern(Text::of(&arguments[1]), Flags { ignores_groups: true, ..flags })?;
    let mut count = 0;
    each((whole, from), pattern, cx, |_, _, _| {
        count += 1;
        Ok(true)
    })?;
    Ok(Datum::Int4(count))
}

fn invalid_parameter(name: &str, value: impl std::fmt::Display) -> Error {
    let message = format!("invalid value for parameter \"{name}\": {value}");
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

/// An optional integer argument, whose default is its least value.
fn parameter(arguments: &[Datum], at: usize, name: &str, least: i64) -> Result<usize> {
    let value = arguments.get(at).and_then(Datum::as_i64).unwrap_or(least);
    if value < least { Err(invalid_parameter(name, value)) } else { Ok(value as usize) }
}

/// The byte offset that the argument `start` names. It may lie beyond the text.
fn start_offset(arguments: &[Datum], at: usize) -> Result<usize> {
    let whole = Text::of(&arguments[0]);
    let mut offsets = whole.char_indices().map(|(at, _)| at).chain([whole.len()]);
    Ok(offsets.nth(parameter(arguments, at, "start", 1)? - 1).unwrap_or(usize::MAX))
}

/// The span that the arguments `start`, `n` and `subexpr` select. The last one follows the flags.
fn selected(
    arguments: &[Datum],
    function: &str,
    flags_at: usize,
    patterns: &mut PatternCache,
    cx: &EvalContext,
) -> Result<Option<std::ops::Range<usize>>> {
    let from = start_offset(arguments, 2)?;
    let mut remaining = parameter(arguments, 3, "n", 1)?;
    let group = parameter(arguments, flags_at + 1, "subexpr", 0)?;
    let flags = Flags { ignores_groups: group == 0, ..flags(arguments, flags_at, function)? };
    let pattern = patterns.pattern(Text::of(&arguments[1]), flags)?;

    // A pattern without groups counts as its own first group.
    let group = if group == 1 { pattern.groups().min(1) } else { group };
    let mut span = None;
    each((Text::of(&arguments[0]), from), pattern, cx, |found, _, _| {
        remaining -= 1;
        span = found.get(group).filter(|_| remaining == 0).cloned().flatten();
        Ok(remaining > 0)
    })?;
    Ok(span)
}

/// `regexp_instr(text, pattern[, start[, n[, endoption[, flags[, subexpr]]]]])`
fn position(arguments: &[Datum], patterns: &mut PatternCache, cx: &EvalContext) -> Result<Datum> {
    let side = parameter(arguments, 4, "endoption", 0)?;
    if side > 1 {
        return Err(invalid_parameter("endoption", side));
    }
    let span = selected(arguments, "regexp_instr", 5, patterns, cx)?;
    let before = span.map(|matched| &Text::of(&arguments[0])[..[matched.start, matched.end][side]]);
    Ok(Datum::Int4(before.map_or(0, |prefix| prefix.chars().count() as i32 + 1)))
}

/// `regexp_substr(text, pattern[, start[, n[, flags[, subexpr]]]])`
fn matched_text(
    arguments: &[Datum],
    patterns: &mut PatternCache,
    cx: &EvalContext,
) -> Result<Datum> {
    let span = selected(arguments, "regexp_substr", 4, patterns, cx)?;
    Ok(span.map_or(Datum::Null, |matched| Datum::text(&Text::of(&arguments[0])[matched])))
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("texticregexeq(text, text)", ICREGEXEQ).collated("regular expression"),
    function("texticregexne(text, text)", ICREGEXNE).collated("regular expression"),
    function("textregexeq(text, text)", REGEXEQ).collated("regular expression"),
    function("textregexne(text, text)", REGEXNE).collated("regular expression"),
    function("bpcharicregexeq(bpchar, text)", ICREGEXEQ).collated("regular expression"),
    function("bpcharicregexne(bpchar, text)", ICREGEXNE).collated("regular expression"),
    function("bpcharregexeq(bpchar, text)", REGEXEQ).collated("regular expression"),
    function("bpcharregexne(bpchar, text)", REGEXNE).collated("regular expression"),
    function("similar_to_escape(text, text)", SIMILAR_TO_ESCAPE_WITH),
    function("similar_to_escape(text)", SIMILAR_TO_ESCAPE),
    function("substring(text, text)", REGEXSUBSTR).collated("regular expression"),
    function("regexp_replace(text, text, text)", REGEXP_REPLACE).collated("regular expression"),
    function("regexp_replace(text, text, text, text)", REGEXP_REPLACE).collated("regular expression"),
    set_function("regexp_matches(text, text)", REGEXP_MATCHES),
    set_function("regexp_matches(text, text, text)", REGEXP_MATCHES),
    set_function("regexp_split_to_table(text, text)", |types, of, cx| super::sets::elements(REGEXP_SPLIT_TO_ARRAY, types, of, cx)),
    set_function("regexp_split_to_table(text, text, text)", |types, of, cx| super::sets::elements(REGEXP_SPLIT_TO_ARRAY, types, of, cx)),
    function("regexp_split_to_array(text, text)", REGEXP_SPLIT_TO_ARRAY).collated("regular expression"),
    function("regexp_split_to_array(text, text, text)", REGEXP_SPLIT_TO_ARRAY).collated("regular expression"),
    function("regexp_match(text, text)", REGEXP_MATCH).collated("regular expression"),
    function("regexp_match(text, text, text)", REGEXP_MATCH).collated("regular expression"),
    function("regexp_count(text, text)", REGEXP_COUNT).collated("regular expression"),
    function("regexp_count(text, text, int4)", REGEXP_COUNT).collated("regular expression"),
    function("regexp_count(text, text, int4, text)", REGEXP_COUNT).collated("regular expression"),
    function("regexp_like(text, text)", REGEXP_LIKE).collated("regular expression"),
    function("regexp_like(text, text, text)", REGEXP_LIKE).collated("regular expression"),
    function("regexp_instr(text, text)", REGEXP_INSTR).collated("regular expression"),
    function("regexp_instr(text, text, int4)", REGEXP_INSTR).collated("regular expression"),
    function("regexp_instr(text, text, int4, int4)", REGEXP_INSTR).collated("regular expression"),
    function("regexp_instr(text, text, int4, int4, int4)", REGEXP_INSTR).collated("regular expression"),
    function("regexp_instr(text, text, int4, int4, int4, text)", REGEXP_INSTR).collated("regular expression"),
    function("regexp_instr(text, text, int4, int4, int4, text, int4)", REGEXP_INSTR).collated("regular expression"),
    function("regexp_substr(text, text)", REGEXP_SUBSTR).collated("regular expression"),
    function("regexp_substr(text, text, int4)", REGEXP_SUBSTR).collated("regular expression"),
    function("regexp_substr(text, text, int4, int4)", REGEXP_SUBSTR).collated("regular expression"),
    function("regexp_substr(text, text, int4, int4, text)", REGEXP_SUBSTR).collated("regular expression"),
    function("regexp_substr(text, text, int4, int4, text, int4)", REGEXP_SUBSTR).collated("regular expression"),
    function("regexp_replace(text, text, text, int4, int4, text)", REGEXP_REPLACE).collated("regular expression"),
    function("regexp_replace(text, text, text, int4, int4)", REGEXP_REPLACE).collated("regular expression"),
    function("regexp_replace(text, text, text, int4)", REGEXP_REPLACE).collated("regular expression"),
    sql_function("substring(text, text, text)", "substring($1, similar_to_escape($2, $3))"),
    sql_function("similar_escape(text, text)", "similar_to_escape($1, coalesce($2, chr(92)))"),
];

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str, pattern: &str) -> Option<String> {
        let pattern = Pattern::new(pattern, Flags::default()).unwrap();
        let found = pattern.matches(text, &phantom_memory::Meter::default()).find(0).unwrap()?;
        found[0].clone().map(|place| text[place].to_owned())
    }

    #[test]
    fn the_longest_match_counts_unless_the_pattern_wants_the_shortest() {
        for (text, pattern, expected) in [
            ("foobar", "foo|foobar", "foobar"),
            ("XY1234Z", "Y*[0-9]{1,3}", "Y123"),
            ("XY1234Z", "Y*?[0-9]{1,3}", "Y1"),
            ("abc", "b??c?", ""),
            ("xaab", "(a|ab)(c|bcd)*", "a"),
            ("a\nb", "a.b", "a\nb"),
        ] {
            assert_eq!(found(text, pattern).as_deref(), Some(expected), "{pattern}");
        }
        assert_eq!(found("a\n", "a$"), None);
    }

    #[test]
    fn patterns_that_are_none_are_named() {
        for (pattern, what) in [
            ("(a", "parentheses () not balanced"),
            ("a)", "parentheses () not balanced"),
            ("[a", "brackets [] not balanced"),
            ("*a", "quantifier operand invalid"),
            ("a**", "quantifier operand invalid"),
            ("a{3,2}", "invalid repetition count(s)"),
            ("a{256}", "invalid repetition count(s)"),
            ("[z-a]", "invalid character range"),
            ("[[:foo:]]", "invalid character class"),
            ("a\\", "invalid escape \\ sequence"),
            ("((a{255}){255}){255}", "regular expression is too complex"),
        ] {
            let error = Pattern::new(pattern, Flags::default()).err().unwrap();
            assert_eq!(error.message, format!("invalid regular expression: {what}"), "{pattern}");
        }
    }
}
