//! Templates of `to_char`, `to_date` and `to_timestamp`: `FMMonth DDth, YYYY`.

use phantom_base::Result;
use phantom_types::Locales;

/// A field of a date or a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Field {
    /// `HH12`, `HH`
    Hour12,
    /// `HH24`
    Hour24,
    Minute,
    Second,
    /// `SSSS`: since midnight.
    SecondOfDay,
    /// `MS`, `US`, `FF3`: digits of a fraction of a second.
    Fraction(usize),
    /// `AM`, `PM`; true for the forms with dots.
    HalfOfDay(bool),
    /// `AD`, `BC`; true for the forms with dots.
    Era(bool),
    /// `YYYY`, `YYY`, ..: how many digits.
    Year(usize),
    /// `Y,YYY`
    YearWithComma,
    /// `IYYY`, ..: the year of the ISO week.
    IsoYear(usize),
    Century,
    /// `MONTH`
    MonthName,
    /// `MON`
    MonthShort,
    /// `MM`
    Month,
    /// `RM`
    MonthRoman,
    /// `DAY`
    DayName,
    /// `DY`
    DayShort,
    /// `DDD`
    DayOfYear,
    /// `IDDD`
    IsoDayOfYear,
    /// `DD`
    Day,
    /// `D`: Sunday is 1.
    DayOfWeek,
    /// `ID`: Monday is 1.
    IsoDayOfWeek,
    /// `W`
    WeekOfMonth,
    /// `WW`
    WeekOfYear,
    /// `IW`
    IsoWeek,
    Quarter,
    /// `J`
    Julian,
    /// `TZ`
    ZoneName,
    /// `TZH`
    ZoneHour,
    /// `TZM`
    ZoneMinute,
    /// `OF`
    ZoneOffset,
}

impl Field {
    /// Whether it is a part of a time of day.
    pub fn is_of_time(self) -> bool {
        matches!(
            self,
            Self::Hour12
                | Self::Hour24
                | Self::Minute
                | Self::Second
                | Self::SecondOfDay
                | Self::Fraction(_)
                | Self::HalfOfDay(_)
        )
    }
}

/// The letter case of a printed word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Case {
    Upper,
    Title,
    Lower,
}

/// A piece of a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Piece {
    /// Literal text, and whether it was quoted.
    Text(String, bool),
    Field {
        field: Field,
        /// Its keyword, in upper case.
        word: &'static str,
        case: Case,
        /// `FM`, or `TM` before a name: no padding with spaces or zeros.
        is_fill_mode: bool,
        /// `TH`, `th`: append an ordinal suffix.
        ending: Option<Case>,
    },
}

/// The template keywords. A keyword comes before any other that is its prefix.
#[rustfmt::skip] // As a table.
const WORDS: &[(&str, Field)] = &[
    ("A.D.", Field::Era(true)), ("A.M.", Field::HalfOfDay(true)), ("AD", Field::Era(false)),
    ("AM", Field::HalfOfDay(false)), ("B.C.", Field::Era(true)), ("BC", Field::Era(false)),
    ("CC", Field::Century), ("DAY", Field::DayName), ("DDD", Field::DayOfYear), ("DD", Field::Day),
    ("DY", Field::DayShort), ("D", Field::DayOfWeek), ("FF1", Field::Fraction(1)),
    ("FF2", Field::Fraction(2)), ("FF3", Field::Fraction(3)), ("FF4", Field::Fraction(4)),
    ("FF5", Field::Fraction(5)), ("FF6", Field::Fraction(6)), ("HH24", Field::Hour24),
    ("HH12", Field::Hour12), ("HH", Field::Hour12), ("IDDD", Field::IsoDayOfYear),
    ("ID", Field::IsoDayOfWeek), ("IW", Field::IsoWeek), ("IYYY", Field::IsoYear(4)),
    ("IYY", Field::IsoYear(3)), ("IY", Field::IsoYear(2)), ("I", Field::IsoYear(1)),
    ("J", Field::Julian), ("MI", Field::Minute), ("MM", Field::Month), ("MONTH", Field::MonthName),
    ("MON", Field::MonthShort), ("MS", Field::Fraction(3)), ("OF", Field::ZoneOffset),
    ("P.M.", Field::HalfOfDay(true)), ("PM", Field::HalfOfDay(false)), ("Q", Field::Quarter),
    ("RM", Field::MonthRoman), ("SSSSS", Field::SecondOfDay), ("SSSS", Field::SecondOfDay),
    ("SS", Field::Second), ("TZH", Field::ZoneHour), ("TZM", Field::ZoneMinute),
    ("TZ", Field::ZoneName), ("US", Field::Fraction(6)), ("WW", Field::WeekOfYear),
    ("W", Field::WeekOfMonth), ("Y,YYY", Field::YearWithComma), ("YYYY", Field::Year(4)),
    ("YYY", Field::Year(3)), ("YY", Field::Year(2)), ("Y", Field::Year(1)),
];

/// The keyword at the start of a text, in upper or lower case, or capitalized if it is a month or
/// day name.
fn word(text: &str) -> Option<(&'static str, Field, Case)> {
    WORDS.iter().find_map(|(word, field)| {
        let start = text.get(..word.len())?;
        let lower = word.to_ascii_lowercase();
        let is_name = matches!(
            field,
            Field::MonthName | Field::MonthShort | Field::DayName | Field::DayShort
        );
        let case = match start {
            _ if start == *word => Case::Upper,
            _ if start == lower => Case::Lower,
            _ if is_name && is_title(start, word, &lower) => Case::Title,
            _ => return None,
        };
        Some((*word, *field, case))
    })
}

fn is_title(text: &str, upper: &str, lower: &str) -> bool {
    text.get(..1) == upper.get(..1) && text.get(1..) == lower.get(1..)
}

/// The text after a leading keyword, which is all in upper or all in lower case.
pub(super) fn after_keyword<'t>(text: &'t str, word: &str) -> Option<&'t str> {
    let (start, rest) = text.split_at_checked(word.len())?;
    let is_lower = start.bytes().eq(word.bytes().map(|c| c.to_ascii_lowercase()));
    (start == word || is_lower).then_some(rest)
}

/// Takes a quoted text, or else one character, from the start of a template.
pub(super) fn literal(rest: &mut &str) -> String {
    let mut text = String::new();
    let mut characters = rest.chars();
    match characters.next() {
        Some('"') => loop {
            match characters.next() {
                None | Some('"') => break,
                Some('\\') => text.push(characters.next().unwrap_or('\\')),
                Some(c) => text.push(c),
            }
        },
        Some('\\') if characters.as_str().starts_with('"') => text.extend(characters.next()),
        other => text.extend(other),
    }
    *rest = characters.as_str();
    text
}

/// Cuts a template into its pieces.
///
/// # Errors
/// `0A000` for `TM` before a name, unless `lc_time` is English.
pub(crate) fn pieces(template: &str, locales: Locales) -> Result<Vec<Piece>> {
    let mut out: Vec<Piece> = Vec::new();
    let mut rest = template;
    while !rest.is_empty() {
        // A keyword has at most one prefix and one suffix. A prefix of anything else is dropped.
        let filled = after_keyword(rest, "FM");
        let translated = after_keyword(rest, "TM");
        rest = filled.or(translated).unwrap_or(rest);
        if let Some((word, field, case)) = word(rest) {
            rest = &rest[word.len()..];
            let is_name = matches!(field, Field::MonthName | Field::DayName);
            let is_short_name = matches!(field, Field::MonthShort | Field::DayShort);
            if translated.is_some() && (is_name || is_short_name) && !locales.has_english_names {
                return Err(Locales::unsupported(&format!("TM{word}"), "lc_time"));
            }
            let is_fill_mode = filled.is_some() || translated.is_some() && is_name;
            out.push(Piece::Field { field, word, case, is_fill_mode, ending: suffix(&mut rest) });
        } else if let Some(behind) = after_keyword(rest, "FX") {
            rest = behind;
            suffix(&mut rest);
        } else if !rest.is_empty() {
            let is_quoted = rest.starts_with('"');
            let text = literal(&mut rest);
            match out.last_mut() {
                Some(Piece::Text(before, false)) if !is_quoted => before.push_str(&text),
                _ => out.push(Piece::Text(text, is_quoted)),
            }
        }
    }
    Ok(out)
}

/// Takes a keyword's suffix, and returns the case of an ordinal ending. `SP` has no effect.
fn suffix(rest: &mut &str) -> Option<Case> {
    let ending = match rest.get(..2)? {
        "TH" => Some(Case::Upper),
        "th" => Some(Case::Lower),
        "SP" => None,
        _ => return None,
    };
    *rest = &rest[2..];
    ending
}
