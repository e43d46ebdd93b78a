//! The items that `.datetime()` yields.
//!
//! JSON has no such values. Within an evaluation, such an item is encoded as a JSON null followed by its
//! fields, so all operations on strings, numbers and containers reject it. It is converted to a string when
//! the evaluation returns it.

use std::cmp::Ordering;

use crate::builtins::datetime::current_date;
use phantom_base::bytes::Reader;
use phantom_base::{Error, Result, SqlState, sqlstate};
use phantom_datetime::{MICROS_PER_DAY, MICROS_PER_SECOND, date_in_range, instant_in_range};
use phantom_types::format::datetime::write_time_of_day;
use phantom_types::json::{Json, View};
use phantom_types::{
    CatalogView, Datum, EvalContext, Locales, SessionFormat, TimeZone, TypeId, json,
};

use crate::builtins::format::reading::read_with;
use crate::builtins::times::datetime::overflow;

/// Encodes an absent field.
const ABSENT: i64 = i64::MIN;

/// A local date, a local time, or both.
#[derive(Clone, Copy)]
pub(super) struct Moment {
    days: Option<i64>,
    micros: Option<i64>,
    offset_s: Option<i32>,
}

impl Moment {
    pub fn read(text: &str, template: &str, locales: Locales) -> Result<Self> {
        let fields = read_with(text, template, locales, true)?;
        let (days, micros) = fields.moment(text)?;
        let moment = Self {
            days: fields.has_date.then_some(days),
            micros: fields.has_time.then(|| fields.rounded(micros)),
            offset_s: fields.offset_s(text)?,
        };

        let wrong = |how| {
            Err(Error::new(sqlstate::INVALID_DATETIME_FORMAT, format!("datetime format is {how}")))
        };
        let instant = i64::try_from(moment.instant(moment.offset_s.unwrap_or(0)));
        match (fields.has_date, fields.has_time) {
            (false, false) => wrong("not dated and not timed"),
            (true, false) if moment.offset_s.is_some() => wrong("zoned but not timed"),
            (true, false) if !date_in_range(days) => {
                Err(overflow(&format!("date out of range: \"{text}\"")))
            }
            (true, true) if !instant.is_ok_and(instant_in_range) => {
                Err(overflow(&format!("{} out of range", moment.ty().name())))
            }
            _ => Ok(moment),
        }
    }

    /// Reads one of the formats of ISO 8601.
    pub fn read_iso(text: &str) -> Result<Self> {
        let read = |template: &str| Self::read(text, template, Locales::C).ok();
        let found = match text.split_once(':') {
            None => read("YYYY-MM-DD"),
            Some((start, rest)) => {
                let date = match start {
                    _ if start.contains('T') => "YYYY-MM-DD\"T\"",
                    _ if start.contains('-') => "YYYY-MM-DD ",
                    _ => "",
                };
                let fraction = if rest.contains('.') { ".US" } else { "" };
                ["", "TZH:TZM", "TZH"]
                    .iter()
                    .find_map(|zone| read(&format!("{date}HH24:MI:SS{fraction}{zone}")))
            }
        };
        found.ok_or_else(|| {
            Error::new(
                SqlState(*b"22031"),
                format!("datetime format is not recognized: \"{text}\""),
            )
            .with_hint("Pass a template to .datetime().")
        })
    }

    pub fn ty(self) -> TypeId {
        match (self.days, self.micros, self.offset_s) {
            (_, None, _) => TypeId::DATE,
            (None, _, None) => TypeId::TIME,
            (None, _, _) => TypeId::TIMETZ,
            (_, _, None) => TypeId::TIMESTAMP,
            _ => TypeId::TIMESTAMPTZ,
        }
    }

    pub fn to_item(self) -> Vec<u8> {
        let mut item = json::scalar(&View::Null);
        for field in [self.days, self.micros, self.offset_s.map(i64::from)] {
            item.extend(field.unwrap_or(ABSENT).to_le_bytes());
        }
        item
    }

    pub fn of_item(item: Json<'_>) -> Option<Self> {
        if item.bytes().len() != 1 + size_of::<[i64; 3]>() || !matches!(item.view(), View::Null) {
            return None;
        }
        let mut reader = Reader::new(&item.bytes()[1..]);
        let mut field = || reader.i64().ok().filter(|value| *value != ABSENT);
        Some(Self {
            days: field(),
            micros: field(),
            offset_s: field().map(|seconds| seconds as i32),
        })
    }

    fn instant(self, offset_s: i32) -> i128 {
        let time = self.micros.unwrap_or(0) - i64::from(offset_s) * MICROS_PER_SECOND;
        i128::from(self.days.unwrap_or(0)) * i128::from(MICROS_PER_DAY) + i128::from(time)
    }

    /// Its text in ISO 8601, with its own offset.
    pub fn text(self, names: &CatalogView) -> String {
        let offset_s = self.offset_s.unwrap_or(0);
        let mut text = String::new();
        let value = match (self.days, self.ty()) {
            (Some(days), TypeId::DATE) => Datum::Date(days as i32),
            (_, TypeId::TIMESTAMP) => Datum::Timestamp(self.instant(0) as i64),
            (_, TypeId::TIMESTAMPTZ) => Datum::TimestampTz(self.instant(offset_s) as i64),
            (_, ty) => {
                write_time_of_day(self.instant(0) as i64, &mut text);
                let sign = if offset_s < 0 { '-' } else { '+' };
                let minutes = offset_s.abs() / 60;
                return if ty == TypeId::TIME {
                    text
                } else {
                    format!("{text}{sign}{:02}:{:02}", minutes / 60, minutes % 60)
                };
            }
        };
        let format = SessionFormat {
            time_zone: TimeZone::fixed(offset_s),
            ..SessionFormat::new(names.clone())
        };
        crate::builtins::json::write((&value).into(), &format, &mut text);
        text.replace('"', "")
    }

    /// `None` if only one has a date. Fails with 0A000 if only one has an offset, unless `session`
    /// supplies the other.
    pub fn compare(self, other: Self, session: Option<&EvalContext>) -> Result<Option<Ordering>> {
        if self.days.is_some() != other.days.is_some() {
            return Ok(None);
        }
        Ok(Some(self.sort_key(other, session)?.cmp(&other.sort_key(self, session)?)))
    }

    /// Times without a date are equal only if their offsets are.
    fn sort_key(self, other: Self, session: Option<&EvalContext>) -> Result<(i128, i32)> {
        let offset_s = match (self.offset_s, other.offset_s, session) {
            (Some(own), _, _) => own,
            (None, None, _) => 0,
            (None, _, Some(cx)) => {
                let dated = Self { days: self.days.or(Some(current_date(cx).into())), ..self };
                let local =
                    i64::try_from(dated.instant(0)).ok().filter(|micros| instant_in_range(*micros));
                local.map_or(0, |micros| cx.format.time_zone.offset_of_local(micros))
            }
            (None, _, None) => {
                let [from, to] = [self, other].map(|moment| moment.ty().name());
                let message =
                    format!("cannot convert value from {from} to {to} without time zone usage");
                return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
                    .with_hint("Call the function whose name ends in _tz."));
            }
        };
        Ok((self.instant(offset_s), if self.days.is_some() { 0 } else { -offset_s }))
    }
}
