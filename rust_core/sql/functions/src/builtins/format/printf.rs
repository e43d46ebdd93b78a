//! `format(template, values ..)`: `%s` is a value, `%I` a name, `%L` a literal.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::{Datum, EvalContext};

use super::{literal, printed};
use crate::Kernel;
use crate::builtins::lanes::{Kind, Text};

/// The maximum field width, in characters.
const WIDTH_MAX: usize = 1 << 20;

pub(crate) const TEXT_FORMAT: Kernel = Kernel::scalar(|arguments, cx| {
    let [template, values @ ..] = arguments else { return Ok(Datum::Null) };
    if template.is_null() {
        return Ok(Datum::Null);
    }
    let mut writer = Writer { values, next: 0, cx };
    let mut out = String::new();
    let mut rest = Text::of(template);
    while let Some(at) = rest.find('%') {
        out.push_str(&rest[..at]);
        rest = writer.specifier(&rest[at + 1..], &mut out)?;
        cx.meter.afford(out.len())?;
    }
    out.push_str(rest);
    Ok(Datum::text(&out))
});

struct Writer<'a> {
    values: &'a [Datum],
    /// The index of the value that the next specifier without a position takes.
    next: usize,
    cx: &'a EvalContext,
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

fn unterminated() -> Error {
    invalid("unterminated format() type specifier").with_hint("For a single \"%\" use \"%%\".")
}

/// Digits at the start of a text, and what follows them.
fn number(text: &str) -> Result<(Option<usize>, &str)> {
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (digits, rest) = text.split_at(end);
    if digits.is_empty() {
        return Ok((None, rest));
    }
    let value = digits.parse::<i32>().ok().and_then(|value| usize::try_from(value).ok());
    let value = value.ok_or_else(|| {
        Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, "number is out of range")
    })?;
    Ok((Some(value), rest))
}

impl<'a> Writer<'a> {
    /// Writes the specifier that follows a `%`, and returns the rest of the template.
    fn specifier<'t>(&mut self, text: &'t str, out: &mut String) -> Result<&'t str> {
        if let Some(rest) = text.strip_prefix('%') {
            out.push('%');
            return Ok(rest);
        }

        // A leading number is the argument's position if `$` follows, and otherwise the width.
        let (first, mut rest) = number(text)?;
        let (mut place, mut width) = (None, first);
        if let (Some(at), Some(after)) = (first, rest.strip_prefix('$')) {
            if at == 0 {
                let message = "format specifies argument 0, but arguments are numbered from 1";
                return Err(invalid(message));
            }
            (place, width, rest) = (Some(at - 1), None, after);
        }

        // Read the flags and the width. `*` takes the width from an argument.
        let mut is_left = false;
        if width.is_none() {
            while let Some(after) = rest.strip_prefix('-') {
                (is_left, rest) = (true, after);
            }
            if let Some(after) = rest.strip_prefix('*') {
                let (at, after) = number(after)?;
                let at = match (at, after.strip_prefix('$')) {
                    (Some(at), Some(after)) => {
                        rest = after;
                        Some(at.checked_sub(1).ok_or_else(unterminated)?)
                    }
                    (Some(_), None) => return Err(unterminated()),
                    (None, _) => {
                        rest = after;
                        None
                    }
                };
                let asked = self.value(at)?.as_i64().unwrap_or(0);
                is_left |= asked < 0;
                width = usize::try_from(asked.unsigned_abs()).ok();
            } else {
                (width, rest) = number(rest)?;
            }
        }

        // Format the value by its type letter, and pad it.
        let mut letters = rest.chars();
        let letter = letters.next().ok_or_else(unterminated)?;
        if !matches!(letter, 's' | 'I' | 'L') {
            let message = format!("unrecognized format() type specifier \"{letter}\"");
            return Err(invalid(message).with_hint("For a single \"%\" use \"%%\"."));
        }
        let shown = self.shown(letter, place)?;
        let width = width.unwrap_or(0);
        if width > WIDTH_MAX {
            let message = "requested length too large";
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let missing = width.saturating_sub(shown.chars().count());
        let blanks = " ".repeat(missing);
        out.push_str(&if is_left { shown + &blanks } else { blanks + &shown });
        Ok(letters.as_str())
    }

    fn value(&mut self, place: Option<usize>) -> Result<&'a Datum> {
        let at = place.unwrap_or(self.next);
        self.next = at + 1;
        self.values.get(at).ok_or_else(|| invalid("too few arguments for format()"))
    }

    fn shown(&mut self, letter: char, place: Option<usize>) -> Result<String> {
        let value = self.value(place)?;
        Ok(match (letter, value.is_null()) {
            ('s', true) => String::new(),
            ('L', true) => "NULL".to_owned(),
            (_, true) => {
                let message = "null values cannot be formatted as an SQL identifier";
                return Err(Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, message));
            }
            ('s', false) => printed(value, self.cx),
            ('L', false) => literal(&printed(value, self.cx)),
            (_, false) => self.cx.format.identifier(&printed(value, self.cx)),
        })
    }
}
