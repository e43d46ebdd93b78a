//! Decodes fields into a date and time, resolving ambiguity by PostgreSQL's rules.
//!
//! A number fills a field that is still missing: day or year if a month name is present, otherwise
//! the next in the session's date order. Three or more digits are a year. Six or more are a whole
//! date or, after a date, a whole time.

use super::iso::decode_iso;
use super::{Abbreviation, DateContext, OffsetSource, ParseError};
use crate::calendar::{
    Civil, EPOCH_JULIAN_DAY, MICROS_PER_DAY, MICROS_PER_SECOND, days_of_civil, days_of_month,
};
use crate::tokens::{Keyword, Shape, keyword, split_fields};
use crate::{DateOrder, TimeZone};

/// The largest UTC offset, in hours.
pub(crate) const OFFSET_HOURS_MAX: i32 = 15;

/// The result of parsing a date or timestamp.
#[derive(Debug)]
pub(crate) struct Decoded {
    pub civil: Civil,
    pub offset_source: OffsetSource,
    pub special: Option<Special>,
}

/// The result of parsing a time of day.
pub(crate) struct DecodedTime {
    pub civil: Civil,
    pub offset_source: OffsetSource,
    pub has_date: bool,
}

/// A keyword that replaces the whole date. Other fields are parsed but ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Special {
    Infinity,
    NegativeInfinity,
    Epoch,
}

type ParseResult<T = ()> = Result<T, ParseError>;

/// Which fields are known, as bits.
mod known {
    pub const YEAR: u32 = 1;
    pub const MONTH: u32 = 2;
    pub const DAY: u32 = 4;
    pub const DATE: u32 = YEAR | MONTH | DAY;
    pub const YEAR_MONTH: u32 = YEAR | MONTH;
    pub const MONTH_DAY: u32 = MONTH | DAY;
    pub const TIME: u32 = 8;
    pub const ZONE: u32 = 16;
    pub const DAY_OF_YEAR: u32 = 32;
    pub const DAY_OF_WEEK: u32 = 64;
    pub const SPECIAL: u32 = 128;
    pub const AM_PM: u32 = 256;
    pub const ERA: u32 = 512;
    pub const DAYLIGHT: u32 = 1024;
}

/// The kind of field that must come next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    Anything,
    Time,
    JulianDay,
}

#[allow(clippy::struct_excessive_bools, reason = "independent flags set by the fields")]
struct Decoder<'a> {
    today: DateContext<'a>,
    civil: Civil,
    offset_source: OffsetSource,
    special: Option<Special>,
    known: u32,
    expected: Expected,
    day_of_year: i32,
    month_is_named: bool,
    year_has_two_digits: bool,
    julian: bool,
    before_christ: bool,
    /// True for PM, false for AM, and `None` if neither was given.
    afternoon: Option<bool>,
}

/// Parses a date with an optional time and zone. The error for an unknown zone carries its name.
pub(crate) fn decode(text: &str, today: DateContext<'_>) -> Result<Decoded, (ParseError, String)> {
    decode_iso(text.as_bytes()).map_or_else(|| decode_fields(text, today), Ok)
}

/// The general path, which accepts every format.
pub(crate) fn decode_fields(
    text: &str,
    today: DateContext<'_>,
) -> Result<Decoded, (ParseError, String)> {
    let without_field = |fault| (fault, String::new());
    let fields = split_fields(text).ok_or_else(|| without_field(ParseError::Format))?;
    let mut decoder = Decoder::new(today);
    for (shape, field) in &fields {
        let added = decoder.field(*shape, field).map_err(|fault| (fault, field.clone()))?;
        if decoder.known & added != 0 {
            return Err(without_field(ParseError::Format));
        }
        decoder.known |= added;
    }
    decoder.finish().map_err(without_field)
}

/// Parses a time of day, with an optional leading date and an optional zone.
pub(crate) fn decode_time(
    text: &str,
    today: DateContext<'_>,
) -> Result<DecodedTime, (ParseError, String)> {
    let without_field = |fault| (fault, String::new());
    let fields = split_fields(text).ok_or_else(|| without_field(ParseError::Format))?;
    let shape = |at: usize| fields.get(at).map(|(shape, _)| *shape);
    let has_date = fields.len() > 1
        && (shape(fields.len() - 1) == Some(Shape::Date) || shape(1) == Some(Shape::Time));
    let mut decoder = Decoder::new(today);
    for (at, (shape, field)) in fields.iter().enumerate() {
        let added = match shape {
            Shape::Date | Shape::Number if at == 0 && has_date => decoder.date(field),
            Shape::Date => decoder.zone_field(field, decoder.known | known::DATE),
            Shape::Number => decoder.time_number(field),
            Shape::Word | Shape::Signed => decoder.time_word(field),
            Shape::Time | Shape::Offset => decoder.field(*shape, field),
        };
        let added = added.map_err(|fault| (fault, field.clone()))?;
        if decoder.known & added != 0 {
            return Err(without_field(ParseError::Format));
        }
        decoder.known |= added;
    }
    decoder.finish_time().map_err(without_field)
}

impl<'a> Decoder<'a> {
    fn new(today: DateContext<'a>) -> Self {
        Self {
            today,
            civil: Civil::default(),
            offset_source: OffsetSource::Session,
            special: None,
            known: 0,
            expected: Expected::Anything,
            day_of_year: 0,
            month_is_named: false,
            year_has_two_digits: false,
            julian: false,
            before_christ: false,
            afternoon: None,
        }
    }

    fn has(&self, fields: u32) -> bool {
        self.known & fields == fields
    }

    /// Decodes one field, and returns the bits of the components that it set.
    fn field(&mut self, shape: Shape, field: &str) -> ParseResult<u32> {
        match shape {
            Shape::Date => self.date_field(field),
            Shape::Time => {
                match std::mem::replace(&mut self.expected, Expected::Anything) {
                    Expected::Anything | Expected::Time => {}
                    Expected::JulianDay => return Err(ParseError::Format),
                }
                self.time(field)?;
                Ok(known::TIME)
            }
            Shape::Offset => {
                self.offset_source = OffsetSource::Offset(offset(field)?);
                Ok(known::ZONE)
            }
            Shape::Number => self.number_field(field),
            Shape::Word | Shape::Signed => self.word(field),
        }
    }

    fn date_field(&mut self, field: &str) -> ParseResult<u32> {
        if self.expected == Expected::JulianDay {
            return self.julian_day(field);
        }
        if self.expected == Expected::Anything && !self.has(known::MONTH | known::DAY) {
            return self.date(field);
        }
        // The date is already set, so this field is a zone or a time.
        self.zone_field(field, self.known)
    }

    /// Decodes a time that is joined to its offset (`040506-08`), or the name of a zone.
    fn zone_field(&mut self, field: &str, known: u32) -> ParseResult<u32> {
        if field.starts_with(|c: char| c.is_ascii_digit()) || self.expected == Expected::Time {
            self.expected = Expected::Anything;
            if self.has(known::TIME) {
                return Err(ParseError::Format);
            }
            let (time, zone) = field.split_at(field.find('-').ok_or(ParseError::Format)?);
            self.offset_source = OffsetSource::Offset(offset(zone)?);
            let added = self.concatenated_number(time, known)?;
            return Ok(added | known::ZONE);
        }
        self.offset_source =
            OffsetSource::Zone(TimeZone::from_setting(field).ok_or(ParseError::Zone)?);
        Ok(known::ZONE)
    }

    fn number_field(&mut self, field: &str) -> ParseResult<u32> {
        match std::mem::replace(&mut self.expected, Expected::Anything) {
            Expected::JulianDay => return self.julian_day(field),
            Expected::Time => return self.concatenated_number(field, self.known | known::DATE),
            Expected::Anything => {}
        }
        let point = field.find('.');
        if point.is_some() && self.known & known::DATE == 0 {
            return self.date(field);
        }
        let whole = point.unwrap_or(field.len());
        let incomplete = self.known & known::DATE == 0 || !self.has(known::TIME);
        if point.is_some() && whole > 2 || point.is_none() && whole >= 6 && incomplete {
            return self.concatenated_number(field, self.known);
        }
        self.number(field, self.known)
    }

    /// Decodes a numeric field while parsing a `time`.
    fn time_number(&mut self, field: &str) -> ParseResult<u32> {
        self.expected = Expected::Anything;
        let whole = field.find('.');
        match whole {
            Some(..=2) => Err(ParseError::Format),
            None if field.len() <= 4 => self.number(field, self.known | known::DATE),
            _ => self.concatenated_number(field, self.known | known::DATE),
        }
    }

    /// Decodes a word while parsing a `time`.
    fn time_word(&mut self, word: &str) -> ParseResult<u32> {
        let is_date = match keyword(word) {
            Some(
                Keyword::Infinity
                | Keyword::NegativeInfinity
                | Keyword::Epoch
                | Keyword::Today
                | Keyword::Tomorrow
                | Keyword::Yesterday
                | Keyword::Month(_)
                | Keyword::DayOfWeek
                | Keyword::Julian,
            ) => OffsetSource::of_abbreviation(word).is_none(),
            Some(Keyword::IsoTime) => {
                self.expected = Expected::Time;
                return Ok(0);
            }
            _ => false,
        };
        if is_date { Err(ParseError::Format) } else { self.word(word) }
    }

    fn finish_time(mut self) -> ParseResult<DecodedTime> {
        self.check_date()?;
        self.apply_half_of_day()?;
        self.check_time()?;
        // A named zone's UTC offset depends on the date.
        let has_date = self.has(known::DATE);
        let needs_date = !has_date
            && matches!(&self.offset_source, OffsetSource::Zone(zone) if !zone.is_fixed());
        if !self.has(known::TIME) || needs_date {
            return Err(ParseError::Format);
        }
        Ok(DecodedTime { civil: self.civil, offset_source: self.offset_source, has_date })
    }

    fn word(&mut self, word: &str) -> ParseResult<u32> {
        // A zone abbreviation takes precedence over a keyword, and a keyword over a zone name.
        if let Some(place) = OffsetSource::of_abbreviation(word) {
            self.offset_source = place;
            let is_daylight = matches!(Abbreviation::find(word), Some(Abbreviation::Daylight(_)));
            return Ok(if is_daylight { known::ZONE | known::DAYLIGHT } else { known::ZONE });
        }
        let Some(keyword) = keyword(word) else {
            self.offset_source =
                OffsetSource::Zone(TimeZone::from_setting(word).ok_or(ParseError::Format)?);
            return Ok(known::ZONE);
        };

        match keyword {
            Keyword::Infinity => self.set_special(Special::Infinity),
            Keyword::NegativeInfinity => self.set_special(Special::NegativeInfinity),
            Keyword::Epoch => self.set_special(Special::Epoch),
            Keyword::Now => {
                let (civil, offset) = self.today.civil();
                self.special = None;
                self.civil = civil;
                self.offset_source = OffsetSource::Offset(offset);
                Ok(known::DATE | known::TIME | known::ZONE)
            }
            Keyword::Today => self.day_from_today(0),
            Keyword::Tomorrow => self.day_from_today(1),
            Keyword::Yesterday => self.day_from_today(-1),
            Keyword::AllBalls => {
                self.offset_source = OffsetSource::Offset(0);
                Ok(known::TIME | known::ZONE)
            }
            Keyword::Month(month) => Ok(self.named_month(month)),
            Keyword::DayOfWeek => Ok(known::DAY_OF_WEEK),
            Keyword::Ad | Keyword::Bc => {
                self.before_christ = keyword == Keyword::Bc;
                Ok(known::ERA)
            }
            Keyword::Am | Keyword::Pm => {
                self.afternoon = Some(keyword == Keyword::Pm);
                Ok(known::AM_PM)
            }
            Keyword::Dst => {
                let OffsetSource::Offset(seconds) = self.offset_source else {
                    return Err(ParseError::Format);
                };
                self.offset_source = OffsetSource::Offset(seconds + 3600);
                Ok(known::DAYLIGHT)
            }
            Keyword::IsoTime if self.has(known::DATE) => {
                self.expected = Expected::Time;
                Ok(0)
            }
            Keyword::Julian => {
                self.expected = Expected::JulianDay;
                Ok(0)
            }
            Keyword::Ignored => Ok(0),
            Keyword::IsoTime | Keyword::Unit => Err(ParseError::Format),
        }
    }

    #[allow(clippy::unnecessary_wraps, reason = "the signature matches the other cases of `word`")]
    fn set_special(&mut self, special: Special) -> ParseResult<u32> {
        self.special = Some(special);
        Ok(known::SPECIAL)
    }

    #[allow(clippy::unnecessary_wraps, reason = "the signature matches the other cases of `word`")]
    fn day_from_today(&mut self, days: i64) -> ParseResult<u32> {
        let (civil, _) = self.today.civil();
        self.special = None;
        let Civil { year, month, day, .. } = Civil::of_days(civil.days() + days);
        self.civil = Civil { year, month, day, ..self.civil };
        Ok(known::DATE)
    }

    fn named_month(&mut self, month: i32) -> u32 {
        // A number that was taken for the month was the day.
        let was_day = self.has(known::MONTH)
            && !self.month_is_named
            && !self.has(known::DAY)
            && (1..=31).contains(&self.civil.month);
        if was_day {
            self.civil.day = self.civil.month;
        }
        self.month_is_named = true;
        self.civil.month = month;
        if was_day { known::DAY } else { known::MONTH }
    }

    fn julian_day(&mut self, field: &str) -> ParseResult<u32> {
        self.expected = Expected::Anything;
        let digits = field.bytes().take_while(u8::is_ascii_digit).count();
        let day: i32 = field[..digits].parse().map_err(|_| ParseError::Range)?;
        let Civil { year, month, day, .. } = Civil::of_days(i64::from(day) - EPOCH_JULIAN_DAY);
        self.civil = Civil { year, month, day, ..self.civil };
        self.julian = true;
        match field.as_bytes().get(digits) {
            None => Ok(known::DATE),
            Some(b'.') => {
                let fraction: f64 = field[digits..].parse().map_err(|_| ParseError::Format)?;
                self.set_time((fraction * MICROS_PER_DAY as f64) as i64);
                Ok(known::DATE | known::TIME)
            }
            Some(b'-' | b'+') => {
                self.offset_source = OffsetSource::Offset(offset(&field[digits..])?);
                Ok(known::DATE | known::TIME | known::ZONE)
            }
            Some(_) => Err(ParseError::Format),
        }
    }

    fn set_time(&mut self, micros: i64) {
        let Civil { hour, minute, second, micros, .. } = Civil::of_micros(micros);
        self.civil = Civil { hour, minute, second, micros, ..self.civil };
    }

    /// A whole date: numbers and a month's name, between separators.
    fn date(&mut self, field: &str) -> ParseResult<u32> {
        let mut parts = Vec::new();
        let mut rest = field;
        while !rest.is_empty() {
            rest = rest.trim_start_matches(|c: char| !c.is_ascii_alphanumeric());
            let digits = rest.starts_with(|c: char| c.is_ascii_digit());
            let ends =
                |c: char| if digits { !c.is_ascii_digit() } else { !c.is_ascii_alphabetic() };
            let end = rest.find(ends).unwrap_or(rest.len());
            if end == 0 {
                return Err(ParseError::Format);
            }
            parts.push((digits, &rest[..end]));
            // The character that ends a part is skipped.
            rest = rest.get(end + 1..).unwrap_or("");
        }
        let mut added = 0;
        for (_, part) in parts.iter().filter(|(digits, _)| !digits) {
            match keyword(part) {
                Some(Keyword::Ignored) => continue,
                Some(Keyword::Month(month)) => self.civil.month = month,
                _ => return Err(ParseError::Format),
            }
            self.month_is_named = true;
            self.add_once(&mut added, known::MONTH)?;
        }
        for (_, part) in parts.iter().filter(|(digits, _)| *digits) {
            let one = self.number(part, self.known | added)?;
            self.add_once(&mut added, one)?;
        }
        let date = (self.known | added) & !(known::DAY_OF_YEAR | known::ZONE);
        if date == known::DATE { Ok(added) } else { Err(ParseError::Format) }
    }

    /// Adds a component's bit to `added`. Fails if the text has given that component before.
    fn add_once(&self, added: &mut u32, one: u32) -> ParseResult {
        if (self.known | *added) & one != 0 {
            return Err(ParseError::Format);
        }
        *added |= one;
        Ok(())
    }

    /// Decodes a number as the next component that `known` lacks.
    fn number(&mut self, field: &str, known: u32) -> ParseResult<u32> {
        let digits = field.bytes().take_while(u8::is_ascii_digit).count();
        match field.as_bytes().get(digits) {
            None => {}
            // A time without separators, or a day with a fraction, which is ignored.
            Some(b'.') if digits > 2 => {
                return self.concatenated_number(field, known | known::DATE);
            }
            Some(b'.') => {
                fraction(&field[digits..])?;
            }
            Some(_) => return Err(ParseError::Format),
        }
        let value: i32 = match &field[..digits] {
            "" => return Err(ParseError::Format),
            text => text.parse().map_err(|_| ParseError::Range)?,
        };
        let date = known & known::DATE;
        if field.len() == 3 && date == known::YEAR && (1..=366).contains(&value) {
            self.day_of_year = value;
            return Ok(known::DAY_OF_YEAR | known::MONTH | known::DAY);
        }

        // Choose the component from those already known, and from the session's date order.
        let year_first = field.len() >= 3 || self.today.order == DateOrder::Ymd;
        let component = match date {
            0 if year_first => known::YEAR,
            0 if self.today.order == DateOrder::Dmy => known::DAY,
            0 | known::YEAR | known::DAY => known::MONTH,
            known::MONTH if self.month_is_named && year_first => known::YEAR,
            known::YEAR_MONTH
                if self.month_is_named && field.len() >= 3 && self.year_has_two_digits =>
            {
                // The number that was taken for the year was the day.
                self.civil.day = self.civil.year;
                self.civil.year = value;
                self.year_has_two_digits = false;
                return Ok(known::DAY);
            }
            known::MONTH | known::YEAR_MONTH => known::DAY,
            known::MONTH_DAY => known::YEAR,
            known::DATE => return self.concatenated_number(field, known),
            _ => return Err(ParseError::Format),
        };
        match component {
            known::YEAR => {
                self.civil.year = value;
                self.year_has_two_digits = field.len() <= 2;
            }
            known::MONTH => self.civil.month = value,
            _ => self.civil.day = value,
        }
        Ok(component)
    }

    /// Decodes fields without separators: `20011223`, `011223`, or, after a date or with a fraction, `040506`
    /// and `0405`.
    fn concatenated_number(&mut self, field: &str, known: u32) -> ParseResult<u32> {
        let (whole, part) = field.split_at(field.find('.').unwrap_or(field.len()));
        let number = |text: &str| text.parse::<i32>().map_err(|_| ParseError::Format);
        if !part.is_empty() {
            self.civil.micros = fraction(part)?;
        } else if known & known::DATE != known::DATE && whole.len() >= 6 {
            let (rest, day) = whole.split_at(whole.len() - 2);
            let (year, month) = rest.split_at(rest.len() - 2);
            // C's atoi would truncate an overlong year; report it as out of range instead.
            let year_value = year.parse().map_err(|_| ParseError::Range)?;
            (self.civil.year, self.civil.month, self.civil.day) =
                (year_value, number(month)?, number(day)?);
            self.year_has_two_digits = year.len() == 2;
            return Ok(known::DATE);
        }
        if known & known::TIME != 0 || !whole.is_ascii() {
            return Err(ParseError::Format);
        }
        match whole.len() {
            6 => self.civil.second = number(&whole[4..])?,
            4 => self.civil.second = 0,
            _ => return Err(ParseError::Format),
        }
        (self.civil.hour, self.civil.minute) = (number(&whole[..2])?, number(&whole[2..4])?);
        Ok(known::TIME)
    }

    /// `hh:mm`, `hh:mm:ss`, `hh:mm:ss.ffffff`, `mm:ss.ffffff`
    fn time(&mut self, field: &str) -> ParseResult {
        let mut parts = field.split(':');
        let number = |text: Option<&str>| -> ParseResult<i32> {
            match text {
                None | Some("") => Ok(0),
                Some(text) => text.parse().map_err(|_| {
                    if text.bytes().all(|b| b.is_ascii_digit()) {
                        ParseError::Range
                    } else {
                        ParseError::Format
                    }
                }),
            }
        };

        let first = number(parts.next())?;
        let second = parts.next().ok_or(ParseError::Format)?;
        let third = parts.next();
        if parts.next().is_some() {
            return Err(ParseError::Format);
        }

        // Two parts are minutes and seconds if the second has a fraction.
        let (last, minutes_first) = match third {
            None if second.contains('.') => (second, true),
            None => ("", false),
            Some(third) => (third, false),
        };
        let (whole, part) = last.split_at(last.find('.').unwrap_or(last.len()));
        self.civil.micros = if part.is_empty() { 0 } else { fraction(part)? };
        self.civil.second = number(Some(whole))?;
        (self.civil.hour, self.civil.minute) =
            if minutes_first { (0, first) } else { (first, number(Some(second))?) };
        self.check_time()
    }

    fn check_time(&self) -> ParseResult {
        let Civil { hour, minute, second, micros, .. } = self.civil;
        let sane = (0..=24).contains(&hour)
            && (0..=59).contains(&minute)
            && (0..=60).contains(&second)
            && (0..=MICROS_PER_SECOND as i32).contains(&micros)
            && self.civil.time_micros() <= MICROS_PER_DAY;
        if sane { Ok(()) } else { Err(ParseError::Range) }
    }

    fn finish(mut self) -> ParseResult<Decoded> {
        if self.special.is_none() {
            self.check_date()?;
            self.apply_half_of_day()?;
            if !self.has(known::DATE) {
                return Err(ParseError::Format);
            }
        }
        Ok(Decoded { civil: self.civil, offset_source: self.offset_source, special: self.special })
    }

    fn apply_half_of_day(&mut self) -> ParseResult {
        let Some(afternoon) = self.afternoon else { return Ok(()) };
        if self.civil.hour > 12 {
            return Err(ParseError::Range);
        }
        self.civil.hour = self.civil.hour % 12 + if afternoon { 12 } else { 0 };
        Ok(())
    }

    fn check_date(&mut self) -> ParseResult {
        let civil = &mut self.civil;

        // Normalize the year: 1 BC is year 0, and two digits mean 1970 to 2069.
        if self.known & known::YEAR != 0 && !self.julian {
            if self.before_christ {
                if civil.year <= 0 {
                    return Err(ParseError::Range);
                }
                civil.year = 1 - civil.year;
            } else if self.year_has_two_digits {
                civil.year += match civil.year {
                    ..70 => 2000,
                    70..100 => 1900,
                    _ => 0,
                };
            } else if civil.year <= 0 {
                return Err(ParseError::Range);
            }
        }

        if self.known & known::DAY_OF_YEAR != 0 {
            let days = days_of_civil(civil.year, 1, 1) + i64::from(self.day_of_year) - 1;
            let Civil { year, month, day, .. } = Civil::of_days(days);
            *civil = Civil { year, month, day, ..*civil };
        }

        // An impossible month or day suggests that the fields are in the wrong order.
        if self.known & known::MONTH != 0 && !(1..=12).contains(&civil.month)
            || self.known & known::DAY != 0 && !(1..=31).contains(&civil.day)
        {
            return Err(ParseError::Order);
        }
        if self.known & known::DATE == known::DATE
            && civil.day > days_of_month(civil.year, civil.month)
        {
            return Err(ParseError::Range);
        }
        Ok(())
    }
}

/// `.ffffff` in microseconds, rounded.
fn fraction(text: &str) -> ParseResult<i32> {
    if !text[1..].bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(ParseError::Format);
    }
    let value: f64 =
        if text.len() == 1 { 0.0 } else { text.parse().map_err(|_| ParseError::Format)? };
    Ok((value * MICROS_PER_SECOND as f64).round_ties_even() as i32)
}

/// `+hh`, `+hhmm`, `+hh:mm`, `+hh:mm:ss` in seconds.
fn offset(text: &str) -> ParseResult<i32> {
    let negative = match text.as_bytes().first() {
        Some(b'-') => true,
        Some(b'+') => false,
        _ => return Err(ParseError::Format),
    };
    let (mut hours, mut rest) = leading_number(&text[1..])?;
    let (mut minutes, mut seconds) = (0, 0);
    if let Some(after) = rest.strip_prefix(':') {
        (minutes, rest) = leading_number(after)?;
        if let Some(after) = rest.strip_prefix(':') {
            (seconds, rest) = leading_number(after)?;
        }
    } else if rest.is_empty() && text.len() > 3 {
        (hours, minutes) = (hours / 100, hours % 100);
    }
    if hours > OFFSET_HOURS_MAX || minutes > 59 || seconds > 59 {
        return Err(ParseError::Offset);
    }
    if !rest.is_empty() {
        return Err(ParseError::Format);
    }
    let total = (hours * 60 + minutes) * 60 + seconds;
    Ok(if negative { -total } else { total })
}

/// Splits off the leading number of `text`, which is 0 if there are no digits.
fn leading_number(text: &str) -> ParseResult<(i32, &str)> {
    let (digits, rest) =
        text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    match digits {
        "" => Ok((0, rest)),
        digits => Ok((digits.parse().map_err(|_| ParseError::Offset)?, rest)),
    }
}
