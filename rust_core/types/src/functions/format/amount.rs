//! `to_char` of numbers: `FM9,999.00`, `S99`, `0000`, `RN`.

use phantom_base::{Error, Result, sqlstate};

use super::datetime::ordinal;
use crate::functions::lanes::{Kind, Text};
use crate::{Datum, EvalContext, Kernel, Numeric};

/// The significant digits of a float.
const FLOAT_DIGITS: usize = 15;
const REAL_DIGITS: usize = 6;
/// The exclusive upper bound of Roman numerals.
const ROMAN_END: i64 = 4_000;

/// One position of a number template.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Place {
    /// `9`, or `0` (true), which also prints leading zeros.
    Digit(bool),
    /// `.`, `D`
    Point,
    /// `,`, `G`
    Group,
    /// `MI`, `PL`, `SG`
    Sign(Sign),
    /// `S`: a sign anchored to the number.
    Beside,
    /// `TH`, `th`
    Ending(bool),
    Text(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sign {
    Minus,
    Plus,
    Both,
}

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a word of the template")]
struct Template {
    places: Vec<Place>,
    /// The number of digit positions before the point; `fraction` counts those after it.
    whole: usize,
    fraction: usize,
    /// The first `0` position before the point.
    first_zero: Option<usize>,
    /// The number of digit positions up to the last `0`.
    zero_end: usize,
    has_point: bool,
    /// The number of digits after `V`: the power of ten by which the number is multiplied.
    shift: Option<usize>,
    is_tight: bool,
    is_in_brackets: bool,
    /// Whether the template has an explicit position for the sign.
    has_sign: bool,
    /// `S`: true if it precedes the digits, false if it follows them.
    beside: Option<bool>,
    /// `RN`, `rn`
    roman: Option<bool>,
    /// `EEEE`
    is_scientific: bool,
}

fn template(text: &str) -> Result<Template> {
    let mut out = Template::default();
    let mut rest = text;
    let syntax = |message: &str| Err(Error::new(sqlstate::SYNTAX_ERROR, message));
    while let Some(first) = rest.chars().next() {
        let is = |word: &str| {
            rest.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word))
        };
        let mut taken = 2;
        if is("EEEE") {
            (out.is_scientific, taken) = (true, 4);
        } else if is("FM") {
            out.is_tight = true;
        } else if is("MI") || is("PL") || is("SG") {
            let sign = if is("MI") { Sign::Minus } else { Sign::Plus };
            out.places.push(Place::Sign(if is("SG") { Sign::Both } else { sign }));
            out.has_sign = true;
        } else if is("PR") {
            out.is_in_brackets = true;
        } else if is("RN") {
            out.roman = Some(rest.starts_with('R'));
        } else if is("TH") {
            out.places.push(Place::Ending(rest.starts_with('T')));
        } else {
            taken = first.len_utf8();
            match first {
                '9' | '0' => out.add_digit(first == '0'),
                '.' | 'D' | 'd' => {
                    if out.has_point {
                        return syntax("multiple decimal points");
                    }
                    if out.shift.is_some() {
                        return syntax("cannot use \"V\" and decimal point together");
                    }
                    out.has_point = true;
                    out.places.push(Place::Point);
                }
                ',' | 'G' | 'g' => out.places.push(Place::Group),
                'S' | 's' => {
                    if out.beside.is_some() {
                        return syntax("cannot use \"S\" twice");
                    }
                    out.beside = Some(out.whole + out.fraction == 0);
                    out.places.push(Place::Beside);
                }
                'V' | 'v' => out.shift = Some(0),
                'B' | 'b' => {}
                'L' | 'l' => out.places.push(Place::Text(" ".to_owned())),
                '"' => {
                    let text = &rest[1..];
                    let (text, behind) = text.split_once('"').unwrap_or((text, ""));
                    out.places.push(Place::Text(text.to_owned()));
                    taken = rest.len() - behind.len();
                }
                c => out.places.push(Place::Text(c.to_string())),
            }
        }
        rest = &rest[taken..];
    }
    Ok(out)
}

/// A number's digits before and after the point.
struct Digits {
    is_negative: bool,
    whole: String,
    fraction: String,
}

impl Template {
    /// Adds a digit position. `is_written` marks a `0`, which also prints leading zeros.
    fn add_digit(&mut self, is_written: bool) {
        if is_written && !self.has_point && self.first_zero.is_none() {
            self.first_zero = Some(self.whole);
        }
        if self.has_point {
            self.fraction += 1;
        } else {
            self.whole += 1;
        }
        if let Some(shift) = &mut self.shift {
            *shift += 1;
        }
        if is_written {
            self.zero_end = self.whole + self.fraction;
        }
        self.places.push(Place::Digit(is_written));
    }

    fn write(&self, digits: &Digits) -> String {
        let mut writer = Writer::new(self, digits);
        for place in &self.places {
            writer.place(place);
        }
        if self.is_in_brackets && writer.has_sign {
            writer.out.push(if digits.is_negative { '>' } else { ' ' });
        }
        writer.out
    }
}

struct Writer<'a> {
    template: &'a Template,
    digits: &'a Digits,
    /// The number of unused positions before the first digit.
    blanks: usize,
    /// The number of fraction digits to print.
    shown: usize,
    /// The index of the next digit position, counted across the point.
    at: usize,
    /// Whether a digit was written.
    has_digit: bool,
    has_sign: bool,
    out: String,
}

impl<'a> Writer<'a> {
    fn new(template: &'a Template, digits: &'a Digits) -> Self {
        let blanks = template.whole.saturating_sub(digits.whole.len());
        let kept = digits.fraction.trim_end_matches('0').len();
        let wanted = template.zero_end.saturating_sub(template.whole);
        let shown = if template.is_tight { kept.max(wanted) } else { digits.fraction.len() };
        let has_sign = template.has_sign;
        Self {
            template,
            digits,
            blanks,
            shown,
            at: 0,
            has_digit: false,
            has_sign,
            out: String::new(),
        }
    }

    /// Writes the sign before the first digit, unless the template places it elsewhere.
    fn sign(&mut self) {
        if std::mem::replace(&mut self.has_sign, true) {
            return;
        }
        let is_negative = self.digits.is_negative;
        let sign = match self.template.beside {
            Some(true) => Some(if is_negative { '-' } else { '+' }),
            Some(false) => None,
            None if self.template.is_in_brackets => Some(if is_negative { '<' } else { ' ' }),
            None if is_negative => Some('-'),
            None => (!self.template.is_tight).then_some(' '),
        };
        self.out.extend(sign);
    }

    fn blank(&mut self) {
        if !self.template.is_tight {
            self.out.push(' ');
        }
    }

    fn place(&mut self, place: &Place) {
        match place {
            Place::Digit(is_zero) => self.digit(*is_zero),
            Place::Point => {
                self.sign();
                self.out.push('.');
                self.has_digit = true;
            }
            Place::Group if self.has_digit => self.out.push(','),
            Place::Group => self.blank(),
            Place::Sign(wanted) => {
                let sign = match (wanted, self.digits.is_negative) {
                    (Sign::Minus | Sign::Both, true) => '-',
                    (Sign::Plus | Sign::Both, false) => '+',
                    _ => return self.blank(),
                };
                self.out.push(sign);
            }
            Place::Beside => {
                if self.template.beside == Some(false) {
                    self.out.push(if self.digits.is_negative { '-' } else { '+' });
                }
            }
            Place::Ending(is_large) => {
                if !self.digits.is_negative && self.digits.fraction.is_empty() {
                    let ending = ordinal(&self.digits.whole);
                    let large = ending.to_ascii_uppercase();
                    self.out.push_str(if *is_large { &large } else { ending });
                }
            }
            Place::Text(text) => self.out.push_str(text),
        }
    }

    fn digit(&mut self, is_zero: bool) {
        let at = self.at;
        self.at += 1;
        if let Some(place) = at.checked_sub(self.template.whole) {
            let digit = self.digits.fraction.as_bytes().get(place);
            if let Some(digit) = digit.filter(|_| place < self.shown || is_zero) {
                self.out.push(char::from(*digit));
            }
            return;
        }
        let is_forced = self.template.first_zero.is_some_and(|first| first <= at);
        if at < self.blanks {
            if !is_forced {
                return self.blank();
            }
            self.sign();
            self.out.push('0');
            self.has_digit = true;
            return;
        }
        // A lone zero before the point is omitted unless the template forces it.
        let is_bare_zero = self.digits.whole == "0" && self.template.fraction > 0 && !is_forced;
        if is_bare_zero {
            if !self.template.is_tight {
                self.out.push(' ');
            } else if self.shown == 0 {
                self.sign();
                self.out.push('0');
            }
            return;
        }
        self.sign();
        self.out.push(char::from(self.digits.whole.as_bytes()[at - self.blanks]));
        self.has_digit = true;
    }
}

fn roman(value: i64, is_large: bool, is_tight: bool) -> String {
    const PARTS: [(i64, &str); 13] = [
        (1000, "M"),
        (900, "CM"),
        (500, "D"),
        (400, "CD"),
        (100, "C"),
        (90, "XC"),
        (50, "L"),
        (40, "XL"),
        (10, "X"),
        (9, "IX"),
        (5, "V"),
        (4, "IV"),
        (1, "I"),
    ];
    if !(1..ROMAN_END).contains(&value) {
        return "#".repeat(15);
    }
    let (mut left, mut out) = (value, String::new());
    for (part, letters) in PARTS {
        while left >= part {
            out.push_str(letters);
            left -= part;
        }
    }
    let out = if is_large { out } else { out.to_ascii_lowercase() };
    if is_tight { out } else { format!("{out:>15}") }
}

/// Formats a number by a template. `rounded` returns its text with a given number of decimals.
fn write(
    arguments: &[Datum],
    cx: &EvalContext,
    value: &Numeric,
    rounded: impl FnOnce(usize) -> Result<String>,
) -> Result<Datum> {
    let template = template(Text::of(&arguments[1]))?;
    cx.meter.spend(template.places.len())?;
    if let Some(is_large) = template.roman {
        let whole = value.round(0)?.to_i64("bigint").unwrap_or(0);
        return Ok(Datum::text(&roman(whole, is_large, template.is_tight)));
    }
    if template.is_scientific {
        return scientific(value, &template);
    }
    let text = match template.shift {
        Some(shift) => {
            let factor = Numeric::parse(&format!("1e{shift}"))?;
            value.multiply(&factor)?.round(0)?.to_string()
        }
        None => rounded(template.fraction)?,
    };
    let magnitude = text.trim_start_matches('-');
    let is_negative = text.starts_with('-') && magnitude.bytes().any(|c| matches!(c, b'1'..=b'9'));
    let (whole, fraction) = magnitude.split_once('.').unwrap_or((magnitude, ""));
    let mut digits = Digits { is_negative, whole: whole.to_owned(), fraction: fraction.to_owned() };
    if digits.whole.len() > template.whole {
        digits.whole = "#".repeat(template.whole);
        digits.fraction = "#".repeat(template.fraction);
    }
    Ok(Datum::text(&template.write(&digits)))
}

/// `1.5e+00`
fn scientific(value: &Numeric, template: &Template) -> Result<Datum> {
    let number = value.to_f64()?;
    let digits = template.fraction;
    let text = format!("{:.digits$e}", number.abs());
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let sign = if number < 0.0 {
        "-"
    } else if template.is_tight {
        ""
    } else {
        " "
    };
    let mark = if exponent < 0 { '-' } else { '+' };
    Ok(Datum::text(&format!("{sign}{mantissa}e{mark}{:02}", exponent.abs())))
}

pub(crate) const NUMERIC_TO_CHAR: Kernel = Kernel::scalar(|arguments, cx| {
    let Datum::Numeric(value) = &arguments[0] else { panic!("{arguments:?} are no numeric") };
    if !value.is_finite() {
        return Err(Error::unsupported("to_char of a numeric that is not finite"));
    }
    write(arguments, cx, value, |digits| Ok(value.round(digits as i32)?.to_string()))
});

pub(crate) const INTEGER_TO_CHAR: Kernel = Kernel::scalar(|arguments, cx| {
    let value = Numeric::from(arguments[0].as_i64().expect("a whole number"));
    write(arguments, cx, &value, |digits| Ok(value.round(digits as i32)?.to_string()))
});

pub(crate) const FLOAT_TO_CHAR: Kernel = Kernel::scalar(|arguments, cx| {
    let (value, meaning) = match &arguments[0] {
        Datum::Float4(value) => (f64::from(*value), REAL_DIGITS),
        Datum::Float8(value) => (*value, FLOAT_DIGITS),
        other => panic!("{other:?} is no float"),
    };
    if !value.is_finite() {
        return Err(Error::unsupported("to_char of a float that is not finite"));
    }
    let exact = Numeric::from_f64(value)?;
    write(arguments, cx, &exact, |digits| {
        // Digits beyond the float's precision are not printed.
        let whole = format!("{:.0}", value.abs()).len();
        let digits = digits.min(meaning.saturating_sub(whole));
        Ok(format!("{value:.digits$}"))
    })
});
