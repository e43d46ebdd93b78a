//! `to_char` of numbers, and `to_number`. A number's characters fill the template's positions from left to
//! right.
//!
//! Odd templates give PostgreSQL's odd results: `99.` prints no point, and nothing after it.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::type_id::numeric_modifier;
use phantom_types::{Datum, EvalContext, Numeric};

use super::amount_template::{Place, Signing, Template};
use super::datetime::ordinal;
use crate::Kernel;
use crate::builtins::definition::{Function, function};
use crate::builtins::lanes::{Decimal, Kind, Text, by_row};

/// The significant digits of a float.
const FLOAT_DIGITS: usize = 15;
const REAL_DIGITS: usize = 6;
/// The exclusive upper bound of Roman numerals.
const ROMAN_END: i64 = 4_000;

/// Prints one number.
struct Writer<'a> {
    template: &'a Template,
    /// The number without its sign, or `#` for each digit if it is too large.
    digits: String,
    sign: char,
    /// The text before the first digit, until it is written, and the text after the last.
    prefix: Option<char>,
    suffix: Option<char>,
    /// The number of unused positions before the first digit.
    blanks: usize,
    /// In fill mode, the index in `digits` of the last character to print.
    last: Option<usize>,
    /// The number of digit positions that precede the suffix.
    suffix_at: usize,
    /// The index of the next digit position. The point counts as one.
    at: usize,
    /// Whether the previous position printed a digit.
    follows_digit: bool,
    out: String,
}

impl<'a> Writer<'a> {
    fn new(template: &'a Template, number: &str) -> Self {
        let is_fill_mode = template.has(&["FM"]);
        let sign = if number.starts_with('-') { '-' } else { '+' };
        let mut digits = number.trim_start_matches('-').to_owned();
        let whole = digits.find('.').unwrap_or(digits.len());
        let blanks = template.whole.saturating_sub(whole);
        if whole > template.whole {
            digits = format!("{}.{}", "#".repeat(template.whole), "#".repeat(template.fraction));
        }

        // Fill mode drops the trailing zeros that no `0` asks for.
        let last = (is_fill_mode && template.has_point() && digits.contains('.')).then(|| {
            let forced = template.zero_end.saturating_sub(blanks).min(digits.len() - 1);
            forced.max(digits.trim_end_matches('0').len() - 1)
        });

        let space = (!is_fill_mode).then_some(' ');
        let (prefix, suffix) = match (template.signing, sign) {
            (Signing::Anchored(before), _) if before == template.whole => (None, Some(sign)),
            (Signing::Anchored(_), _) | (Signing::Plain, '-') => (Some(sign), None),
            (Signing::Plain, _) => (space, None),
            (Signing::Brackets, '-') => (Some('<'), Some('>')),
            (Signing::Brackets, _) => (space, space),
            (Signing::Elsewhere, _) => (None, None),
        };
        Self {
            template,
            digits,
            sign,
            prefix,
            suffix,
            blanks,
            last,
            suffix_at: template.whole + template.fraction + usize::from(template.has_point()),
            at: 0,
            follows_digit: false,
            out: String::new(),
        }
    }

    fn write(mut self) -> String {
        let template = self.template;
        for place in &template.places {
            match place {
                Place::Digit(_) | Place::Point => {
                    if self.digit(matches!(place, Place::Digit(true))).is_none() {
                        break;
                    }
                }
                Place::Group if self.follows_digit => self.out.push(','),
                Place::Sign(shown) if shown.contains(self.sign) => self.out.push(self.sign),
                Place::Group | Place::Sign(_) => self.blank(),
                Place::Ending(is_upper) => self.ending(*is_upper),
                Place::Currency(symbol) => self.out.push(*symbol),
                Place::Text(text) => self.out.push_str(text),
                Place::Roman(_) => unreachable!("`write_roman` prints such a template"),
            }
        }
        self.out
    }

    fn blank(&mut self) {
        if !self.template.has(&["FM"]) {
            self.out.push(' ');
        }
    }

    fn ending(&mut self, is_upper: bool) {
        if self.sign == '+' && !self.template.has_point() && !self.digits.contains('.') {
            let ending = ordinal(&self.digits);
            let upper = ending.to_ascii_uppercase();
            self.out.push_str(if is_upper { &upper } else { ending });
        }
    }

    /// Fills a digit position. Returns `None` if the number has no character left for it.
    fn digit(&mut self, is_zero: bool) -> Option<()> {
        let index = self.at.checked_sub(self.blanks);
        let is_forced = self.template.first_zero.is_some_and(|first| first <= self.at);
        let is_dropped = index.zip(self.last).is_some_and(|(index, last)| index > last) && !is_zero;
        // A lone zero before the point is omitted, unless no other digit would remain.
        let is_lone_zero =
            index == Some(0) && self.digits.starts_with("0.") && self.template.first_zero.is_none();
        let shown = match index {
            None => is_forced.then_some('0'),
            Some(_) if is_dropped => None,
            Some(_) if is_lone_zero => (self.last == Some(1)).then_some('0'),
            Some(index) => Some(char::from(*self.digits.as_bytes().get(index)?)),
        };
        match shown {
            Some(shown) => self.out.extend(self.prefix.take().into_iter().chain([shown])),
            None => self.blank(),
        }
        self.follows_digit = !is_lone_zero && shown.is_some_and(|character| character != '.');

        self.at += 1;
        if self.at == self.suffix_at {
            self.out.extend(self.suffix);
        }
        Some(())
    }
}

fn roman(value: i64, is_upper: bool, is_fill_mode: bool) -> String {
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
    let out = if is_upper { out } else { out.to_ascii_lowercase() };
    if is_fill_mode { out } else { format!("{out:>15}") }
}

/// Prints a template with `RN`, in which digits and signs mean nothing.
fn write_roman(template: &Template, value: i64) -> String {
    let is_fill_mode = template.has(&["FM"]);
    let shown = |place: &Place| match place {
        Place::Roman(is_upper) => roman(value, *is_upper, is_fill_mode),
        Place::Currency(symbol) => symbol.to_string(),
        Place::Text(text) => text.clone(),
        Place::Group | Place::Sign(_) if !is_fill_mode => " ".to_owned(),
        _ => String::new(),
    };
    template.places.iter().map(shown).collect()
}

/// Prints a number that is already shifted and rounded for the template.
fn write(template: &Template, number: &str) -> Datum {
    Datum::text(&Writer::new(template, number).write())
}

/// `1.5e+00`
fn scientific(mantissa: &str, exponent: i32) -> Datum {
    let space = if mantissa.starts_with('-') { "" } else { " " };
    Datum::text(&format!("{space}{mantissa}e{exponent:+03}"))
}

fn scientific_float(value: f64, digits: usize) -> Result<Datum> {
    if u16::try_from(digits + 1).is_err() {
        return Err(Error::unsupported(format!("to_char with {digits} digits before EEEE")));
    }
    let text = format!("{value:.digits$e}");
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    Ok(scientific(mantissa, exponent.parse().unwrap_or(0)))
}

fn template_of(arguments: &[Datum], cx: &EvalContext) -> Result<Template> {
    let text = Text::of(&arguments[1]);
    cx.meter.spend(text.len())?;
    Template::parse(text, cx.format.locales)
}

fn write_exact(template: &Template, value: &Numeric) -> Result<Datum> {
    let shifted = |power: i32| -> Result<String> {
        let digits = template.fraction as i32;
        if power == 0 {
            return Ok(value.round(digits)?.to_string());
        }
        Ok(Numeric::parse(&format!("{value}e{power}"))?.round(digits)?.to_string())
    };
    if template.has(&["RN"]) {
        let whole = value.round(0)?.to_i64("bigint").unwrap_or(0);
        return Ok(Datum::text(&write_roman(template, whole)));
    }
    if template.has(&["EEEE"]) {
        let text = value.to_string();
        let point = text.find('.').unwrap_or(text.len()) as i32;
        let first = text.find(|c| matches!(c, '1'..='9')).map_or(point - 1, |at| at as i32);
        let exponent = point - first - i32::from(first < point);
        return Ok(scientific(&shifted(-exponent)?, exponent));
    }
    Ok(write(template, &shifted(template.shift as i32)?))
}

const NUMERIC_TO_CHAR: Kernel = Kernel::scalar(|arguments, cx| {
    let Datum::Numeric(value) = &arguments[0] else {
        panic!("expected a numeric, got {arguments:?}")
    };
    if !value.is_finite() {
        return Err(Error::unsupported("to_char of a numeric that is not finite"));
    }
    write_exact(&template_of(arguments, cx)?, value)
});

const INTEGER_TO_CHAR: Kernel = Kernel::scalar(|arguments, cx| {
    let template = template_of(arguments, cx)?;
    match &arguments[0] {
        Datum::Int4(value) if template.has(&["EEEE"]) => {
            scientific_float(f64::from(*value), template.fraction)
        }
        value => write_exact(&template, &Numeric::from(value.as_i64().expect("a whole number"))),
    }
});

const FLOAT_TO_CHAR: Kernel = Kernel::scalar(|arguments, cx| {
    let mut template = template_of(arguments, cx)?;
    let shift = if template.has(&["RN"]) { 0 } else { template.shift as i32 };
    let (value, significant) = match &arguments[0] {
        Datum::Float4(value) => (f64::from(value * 10_f32.powi(shift)), REAL_DIGITS),
        Datum::Float8(value) => (value * 10_f64.powi(shift), FLOAT_DIGITS),
        other => panic!("expected a float, got {other:?}"),
    };
    if !value.is_finite() {
        return Err(Error::unsupported("to_char of a float that is not finite"));
    }
    if template.has(&["RN"]) {
        return Ok(Datum::text(&write_roman(&template, value.round_ties_even() as i64)));
    }
    if template.has(&["EEEE"]) {
        return scientific_float(value, template.fraction);
    }
    // Digits beyond the float's precision are not printed.
    let whole = format!("{:.0}", value.abs()).len();
    let digits = template.fraction.min(significant.saturating_sub(whole));
    template.fraction = digits;
    Ok(write(&template, &format!("{value:.digits$}")))
});

/// Reads one number. A digit position consumes a byte even if that is no digit.
struct Reader<'a> {
    template: &'a Template,
    rest: &'a [u8],
    sign: Option<u8>,
    /// The digits and the point that have been read.
    number: String,
    /// The number of digits after the point, once that has been read.
    scale: Option<usize>,
}

impl Reader<'_> {
    fn read(&mut self, place: &Place) {
        match place {
            Place::Digit(_) => self.digit(true),
            Place::Point => self.digit(false),
            Place::Group if !self.template.has(&["FM"]) => {
                self.take(b",");
            }
            Place::Sign(signs) => match self.take(signs.as_bytes()) {
                Some(sign) => self.sign = Some(sign),
                None => self.skip_symbol(),
            },
            Place::Currency(_) => self.skip_symbol(),
            Place::Ending(_) if !self.template.has_point() => {
                self.skip_symbol();
                self.skip_symbol();
            }
            Place::Text(text) => text.chars().for_each(|_| self.skip_character()),
            Place::Group | Place::Ending(_) | Place::Roman(_) => {}
        }
    }

    /// Consumes the next byte if it is one of `wanted`.
    fn take(&mut self, wanted: &[u8]) -> Option<u8> {
        let (first, rest) = self.rest.split_first().filter(|(first, _)| wanted.contains(first))?;
        self.rest = rest;
        Some(*first)
    }

    fn skip_character(&mut self) {
        let length = self.rest.first().map_or(0, |first| first.leading_ones().max(1));
        self.rest = self.rest.get(length as usize..).unwrap_or_default();
    }

    /// Skips a character, unless it could be part of a number.
    fn skip_symbol(&mut self) {
        if self.rest.first().is_some_and(|first| !b"0123456789.,+-".contains(first)) {
            self.skip_character();
        }
    }

    fn has_digits(&self) -> bool {
        self.number.len() > usize::from(self.scale.is_some())
    }

    /// Reads a digit or the point, and a sign next to it.
    fn digit(&mut self, may_follow_sign: bool) {
        let template = self.template;
        self.take(b" ");
        if may_follow_sign && self.sign.is_none() && !self.has_digits() {
            let is_bracketed = template.signing == Signing::Brackets && self.take(b"<").is_some();
            self.sign = if is_bracketed { Some(b'-') } else { self.take(b"+-") };
        }

        let Some(&byte) = self.rest.split_off_first() else { return };
        let is_point = byte == b'.' && template.has_point() && self.scale.is_none();
        let is_of_number = is_point || byte.is_ascii_digit();
        if is_of_number {
            // Surplus decimals are dropped, not rounded.
            if self.scale == Some(template.fraction) {
                return;
            }
            self.number.push(byte.into());
            self.scale = if is_point { Some(0) } else { self.scale.map(|digits| digits + 1) };
        }

        // A short number's trailing sign comes before the template's position for it.
        if self.sign.is_none() && self.has_digits() {
            if is_of_number && template.has(&["S"]) {
                self.sign = self.take(b"+-");
            } else if b"+-".contains(&byte) && template.has(&["MI", "PL", "SG"]) {
                self.sign = Some(byte);
            }
        }
    }
}

fn to_number(text: &str, template: &str, cx: &EvalContext) -> Result<Option<Numeric>> {
    if template.is_empty() {
        return Ok(None);
    }
    cx.meter.afford(template.len().saturating_mul(size_of::<Place>()))?;
    let template = &Template::parse(template, cx.format.locales)?;
    if let Some(word) = ["EEEE", "RN"].into_iter().find(|word| template.has(&[word])) {
        let message = format!("\"{word}\" not supported for input");
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }

    let mut reader =
        Reader { template, rest: text.as_bytes(), sign: None, number: String::new(), scale: None };
    template.places.iter().for_each(|place| reader.read(place));
    let sign = char::from(reader.sign.unwrap_or(b' '));
    let number = Numeric::parse(&format!("{sign}{}", reader.number.trim_end_matches('.')))?;

    // Without a point in the text, the positions of the decimals may have read whole digits.
    let scale = reader.scale.unwrap_or(0);
    if let (Ok(precision), Ok(scale @ ..=1_000)) =
        (i16::try_from(template.whole + scale), i16::try_from(scale))
    {
        number.fit(numeric_modifier(precision.into(), scale.into()))?;
    }

    if !template.has(&["V"]) {
        return Ok(Some(number));
    }
    let factor = Numeric::from(10).power(&Numeric::from(-(template.shift as i64)), &cx.meter)?;
    number.multiply_within(&factor, &cx.meter).map(Some)
}

by_row! {
    TO_NUMBER(Text, Text) -> Option<Decimal> = |text, template; cx| to_number(text, template, cx);
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("to_char(numeric, text)", NUMERIC_TO_CHAR),
    function("to_char(int4, text)", INTEGER_TO_CHAR),
    function("to_char(int8, text)", INTEGER_TO_CHAR),
    function("to_char(float4, text)", FLOAT_TO_CHAR),
    function("to_char(float8, text)", FLOAT_TO_CHAR),
    function("to_number(text, text)", TO_NUMBER),
];
