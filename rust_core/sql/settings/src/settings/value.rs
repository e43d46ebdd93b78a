//! Values of settings: read as PostgreSQL reads them, printed as SHOW prints them.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::{DateOrder, DateOutput, Interval, SessionFormat, TimeZone};

use super::known::{Setting, SettingKind, Unit};
use super::networks::Networks;
use super::path::path_names;

/// The longest identifier, as in PostgreSQL.
const NAME_BYTES_MAX: usize = 63;

/// Parses and validates a setting's value. `format` has the session's current formats.
///
/// # Errors
/// `22023` for an invalid value, `0A000` for one that PostgreSQL accepts but is unsupported here.
pub(super) fn read(setting: &Setting, value: &str, format: &SessionFormat) -> Result<String> {
    match &setting.kind {
        SettingKind::Bool => boolean(setting, value),
        SettingKind::Off => match boolean(setting, value)?.as_str() {
            "off" => Ok("off".into()),
            on => Err(Error::unsupported(format!("{} = '{on}'", setting.name))),
        },
        SettingKind::Integer(from, to, unit) => integer(setting, value, *from, *to, *unit),
        SettingKind::Real(from, to) => real(setting, value, *from, *to),
        SettingKind::Delay(max) => delay(setting, value, *max),
        SettingKind::Short(bytes_max) if value.len() > *bytes_max => {
            let detail = format!("It can have at most {bytes_max} bytes.");
            Err(invalid(setting, value).with_detail(detail))
        }
        SettingKind::Text | SettingKind::Short(_) => Ok(value.to_owned()),
        SettingKind::Name => {
            Ok(value.split_at(value.floor_char_boundary(NAME_BYTES_MAX)).0.to_owned())
        }
        SettingKind::TextConfig => {
            let name = value.trim().to_ascii_lowercase().replace('"', "");
            match phantom_text::config::Config::named(
                name.strip_prefix("pg_catalog.").unwrap_or(&name),
            ) {
                Ok(config) => Ok(format!("pg_catalog.{}", config.name)),
                Err(error) if error.sqlstate == sqlstate::FEATURE_NOT_SUPPORTED => Err(error),
                Err(_) => Err(invalid(setting, value)),
            }
        }
        SettingKind::Networks => match Networks::read(value) {
            Some(_) => Ok(value.to_owned()),
            None => Err(invalid(setting, value)
                .with_hint("It is a list of networks, such as 10.0.0.0/8, 192.168.1.7.")),
        },
        SettingKind::Token => match value.parse::<i64>() {
            Ok(number) if number >= 0 => Ok(number.to_string()),
            _ => Err(invalid(setting, value).with_hint("phantom_session_token() returns one.")),
        },
        SettingKind::Path => path_names(value)
            .map(|_| value.to_owned())
            .ok_or_else(|| invalid(setting, value).with_detail("List syntax is invalid.")),
        SettingKind::Word(words) => word(setting, words, value),
        SettingKind::DateStyle => {
            let (output, order) = date_style(value, format)
                .map_err(|word| invalid(setting, value).with_detail(word))?;
            Ok(date_style_text(output, order))
        }
        SettingKind::TimeZone => time_zone(setting, value),
        SettingKind::Role | SettingKind::Fixed => {
            unreachable!("the caller handles roles and fixed settings")
        }
    }
}

fn time_zone(setting: &Setting, value: &str) -> Result<String> {
    if value.eq_ignore_ascii_case("default") || value.eq_ignore_ascii_case("local") {
        return Ok(setting.default.to_owned());
    }
    if let Some(offset) = interval_zone(value) {
        return offset
            .map(|zone| zone.name().to_owned())
            .map_err(|detail| invalid(setting, value).with_detail(detail));
    }
    let zone =
        TimeZone::from_setting(value).ok_or_else(|| match value.trim_start().parse::<f64>() {
            Ok(_) => invalid(setting, value).with_detail("UTC timezone offset is out of range."),
            Err(_) => invalid(setting, value),
        })?;
    if !zone.has_whole_minutes() {
        let message = format!("time zone \"{value}\" appears to use leap seconds");
        return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
            .with_detail("PostgreSQL does not support leap seconds."));
    }
    Ok(zone.name().to_owned())
}

/// The zone for `INTERVAL '+02:00'`, or the reason why it is invalid; `None` for any other form.
fn interval_zone(value: &str) -> Option<std::result::Result<TimeZone, &'static str>> {
    const WEEK_S: i32 = 7 * 86_400;
    let rest =
        value.get(..8).filter(|word| word.eq_ignore_ascii_case("interval")).and(value.get(8..))?;
    let text = rest.trim_start().strip_prefix('\'')?.strip_suffix('\'')?;
    Some(match Interval::parse(text).ok()? {
        Interval { months: 0, days: 0, micros } => {
            let seconds = i32::try_from(micros / 1_000_000)
                .ok()
                .filter(|offset_s| (1 - WEEK_S..WEEK_S).contains(offset_s));
            seconds.map(TimeZone::fixed).ok_or("UTC timezone offset is out of range.")
        }
        Interval { months: 0, .. } => Err("Cannot specify days in time zone interval."),
        Interval { .. } => Err("Cannot specify months in time zone interval."),
    })
}

fn invalid(setting: &Setting, value: &str) -> Error {
    let message = format!("invalid value for parameter \"{}\": \"{value}\"", setting.name);
    Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
}

fn boolean(setting: &Setting, value: &str) -> Result<String> {
    let lower = value.trim().to_ascii_lowercase();
    let is = |word: &str, shortest: usize| lower.len() >= shortest && word.starts_with(&lower);
    if is("true", 1) || is("yes", 1) || lower == "on" || lower == "1" {
        Ok("on".into())
    } else if is("false", 1) || is("no", 1) || is("off", 2) || lower == "0" {
        Ok("off".into())
    } else {
        let message = format!("parameter \"{}\" requires a Boolean value", setting.name);
        Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message))
    }
}

/// The accepted units, largest first, each as a multiple of the base unit.
fn units(unit: Unit) -> &'static [(&'static str, f64)] {
    match unit {
        Unit::None => &[],
        Unit::Milliseconds => &[
            ("d", 86_400_000.0),
            ("h", 3_600_000.0),
            ("min", 60_000.0),
            ("s", 1_000.0),
            ("ms", 1.0),
            ("us", 0.001),
        ],
        Unit::Kilobytes => &[
            ("TB", 1_073_741_824.0),
            ("GB", 1_048_576.0),
            ("MB", 1_024.0),
            ("kB", 1.0),
            ("B", 1.0 / 1_024.0),
        ],
        Unit::Megabytes => &[
            ("TB", 1_048_576.0),
            ("GB", 1_024.0),
            ("MB", 1.0),
            ("kB", 1.0 / 1_024.0),
            ("B", 1.0 / 1_048_576.0),
        ],
        Unit::Pages => &[
            ("TB", 134_217_728.0),
            ("GB", 131_072.0),
            ("MB", 128.0),
            ("kB", 0.125),
            ("B", 1.0 / 8_192.0),
        ],
    }
}

/// Parses a number with an optional unit into base units, like PostgreSQL's `parse_int`. It accepts
/// hexadecimal, octal and fractions, and rounds a fraction to the next smaller unit.
fn in_base_units(setting: &Setting, value: &str, unit: Unit) -> Result<f64> {
    let (number, suffix) = leading_number(value).ok_or_else(|| invalid(setting, value))?;
    let suffix = suffix.trim();
    let number = if suffix.is_empty() {
        number
    } else {
        let units = units(unit);
        let Some(at) = units.iter().position(|(name, _)| *name == suffix) else {
            return Err(invalid(setting, value).with_hint(units_hint(unit)));
        };
        let size = units.get(at).map_or(1.0, |(_, size)| *size);
        match units.get(at + 1) {
            Some((_, smaller)) => (number * size / smaller).round_ties_even() * smaller,
            None => number * size,
        }
    };
    Ok(number)
}

fn delay(setting: &Setting, value: &str, max: f64) -> Result<String> {
    let number = match value.trim().parse::<f64>() {
        Ok(number) if number.is_nan() => return Err(invalid(setting, value)),
        Ok(number) => number,
        Err(_) => in_base_units(setting, value, Unit::Milliseconds)?,
    };
    if !(0.0..=max).contains(&number) {
        let name = setting.name;
        let message =
            format!("{number} ms is outside the valid range for parameter \"{name}\" (0 .. {max})");
        return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
    }
    Ok(six_digits(number).to_string())
}

/// Rounds to the significant digits that SHOW prints.
fn six_digits(number: f64) -> f64 {
    format!("{number:.5e}").parse().unwrap_or(number)
}

fn integer(setting: &Setting, value: &str, from: i64, to: i64, unit: Unit) -> Result<String> {
    // The value must fit 32 bits, and then the setting's own range.
    let number = in_base_units(setting, value, unit)?.round_ties_even();
    if number.abs() > f64::from(i32::MAX) {
        return Err(invalid(setting, value).with_hint("Value exceeds integer range."));
    }
    #[expect(clippy::cast_possible_truncation, reason = "it is whole and was compared above")]
    let number = number as i64;
    if (from..=to).contains(&number) {
        return Ok(number.to_string());
    }

    let shown = match unit {
        Unit::Milliseconds => " ms",
        Unit::Kilobytes => " kB",
        Unit::Megabytes => " MB",
        Unit::Pages => " 8kB",
        Unit::None => "",
    };
    let message = format!(
        "{number}{shown} is outside the valid range for parameter \"{}\" ({from} .. {to})",
        setting.name
    );
    Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message))
}

/// The number that a text begins with, and the rest.
fn leading_number(text: &str) -> Option<(f64, &str)> {
    let text = text.trim_start();
    let (sign, unsigned) = match text.strip_prefix('-') {
        Some(unsigned) => (-1.0, unsigned),
        None => (1.0, text.strip_prefix('+').unwrap_or(text)),
    };
    let hexadecimal = unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X"));
    let (number, rest) = if let Some(digits) = hexadecimal {
        in_base(digits, 16)?
    } else {
        let end = unsigned.find(|c: char| !c.is_ascii_digit()).unwrap_or(unsigned.len());
        let is_decimal = unsigned.get(end..).is_some_and(|rest| rest.starts_with(['.', 'e', 'E']));
        if is_decimal {
            decimal(unsigned)?
        } else {
            in_base(unsigned, if end > 1 && unsigned.starts_with('0') { 8 } else { 10 })?
        }
    };
    Some((sign * number, rest))
}

fn in_base(text: &str, base: u32) -> Option<(f64, &str)> {
    let end = text.find(|c: char| !c.is_digit(base)).unwrap_or(text.len());
    let (digits, rest) = text.split_at(end);
    // A number that overflows is beyond every setting's range.
    let digits = (!digits.is_empty()).then_some(digits)?;
    let number =
        u64::from_str_radix(digits, base).ok().and_then(|number| u32::try_from(number).ok());
    Some((number.map_or(f64::MAX, f64::from), rest))
}

/// Parses the longest numeric prefix: `1e3`, but not the `e` of `1 e`.
fn decimal(text: &str) -> Option<(f64, &str)> {
    let is_part = |c: char| c.is_ascii_digit() || matches!(c, '.' | 'e' | 'E' | '+' | '-');
    let longest = text.find(|c| !is_part(c)).unwrap_or(text.len());
    (1..=longest).rev().find_map(|end| {
        let (number, rest) = text.split_at(end);
        Some((number.parse::<f64>().ok()?, rest))
    })
}

fn units_hint(unit: Unit) -> &'static str {
    match unit {
        Unit::Milliseconds => {
            "Valid units for this parameter are \"us\", \"ms\", \"s\", \"min\", \"h\", and \"d\"."
        }
        Unit::Kilobytes | Unit::Megabytes | Unit::Pages => {
            "Valid units for this parameter are \"B\", \"kB\", \"MB\", \"GB\", and \"TB\"."
        }
        Unit::None => "",
    }
}

fn real(setting: &Setting, value: &str, from: f64, to: f64) -> Result<String> {
    let number = value.trim().parse::<f64>().ok().filter(|number| number.is_finite());
    let number = number.ok_or_else(|| invalid(setting, value))?;
    if (from..=to).contains(&number) {
        return Ok(number.to_string());
    }
    let to = if to < f64::MAX { to.to_string() } else { "1.79769e+308".to_owned() };
    let message = format!(
        "{number} is outside the valid range for parameter \"{}\" ({from} .. {to})",
        setting.name
    );
    Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message))
}

/// Maps PostgreSQL's undocumented aliases to the documented value: boolean spellings in enum
/// settings, and the message level `debug`.
fn undocumented<'a>(setting: &Setting, words: &[&'static str], wanted: &'a str) -> &'a str {
    match wanted.to_ascii_lowercase().as_str() {
        "true" | "yes" | "1" if words.contains(&"on") => "on",
        "false" | "no" | "0" if words.contains(&"off") => "off",
        "debug" if setting.name == "client_min_messages" => "debug2",
        _ => wanted,
    }
}

fn word(setting: &Setting, words: &[&'static str], value: &str) -> Result<String> {
    let wanted = undocumented(setting, words, value.trim());
    let encoding = (setting.name == "client_encoding").then_some(wanted);
    let wanted =
        encoding.and_then(super::Encoding::named).map_or(wanted, |encoding| encoding.name());
    let found = words.iter().find(|word| word.eq_ignore_ascii_case(wanted));
    if let Some(found) = found {
        return Ok((*found).to_owned());
    }
    if setting.name == "client_min_messages" && wanted.eq_ignore_ascii_case("info") {
        return Ok("info".to_owned());
    }
    // PostgreSQL accepts these values, but ignoring them would change the meaning of statements.
    let lower = wanted.to_ascii_lowercase();
    let is_absent = match setting.name {
        "backslash_quote" => matches!(lower.as_str(), "off" | "false" | "no" | "0"),
        "client_encoding"
        | "standard_conforming_strings"
        | "synchronous_commit"
        | "default_table_access_method"
        | "default_tablespace"
        | "temp_tablespaces" => true,
        "password_encryption" => lower == "md5",
        _ => false,
    };
    if is_absent {
        return Err(Error::unsupported(format!("{} = '{wanted}'", setting.name)));
    }
    let hint = format!("Available values: {}.", words.join(", "));
    Err(invalid(setting, value).with_hint(hint))
}

/// Parses a `DateStyle`. The error is the text for the DETAIL field.
pub(super) fn date_style(
    value: &str,
    current: &SessionFormat,
) -> std::result::Result<(DateOutput, DateOrder), String> {
    let (mut output, mut order) = (current.date_output, current.date_order);
    // German dates have their day first, unless another order is asked for.
    if value.to_ascii_lowercase().contains("german") {
        order = DateOrder::Dmy;
    }
    for word in value.split([',', ' ']).filter(|word| !word.is_empty()) {
        match word.to_ascii_lowercase().as_str() {
            "iso" => output = DateOutput::Iso,
            "sql" => output = DateOutput::Sql,
            "postgres" => output = DateOutput::Postgres,
            "german" => output = DateOutput::German,
            "mdy" | "us" | "noneuro" | "noneuropean" => order = DateOrder::Mdy,
            "dmy" | "euro" | "european" => order = DateOrder::Dmy,
            "ymd" => order = DateOrder::Ymd,
            "default" => (output, order) = (DateOutput::Iso, DateOrder::Mdy),
            unknown => return Err(format!("Unrecognized key word: \"{unknown}\".")),
        }
    }
    Ok((output, order))
}

fn date_style_text(output: DateOutput, order: DateOrder) -> String {
    let output = match output {
        DateOutput::Iso => "ISO",
        DateOutput::Sql => "SQL",
        DateOutput::Postgres => "Postgres",
        DateOutput::German => "German",
    };
    let order = match order {
        DateOrder::Mdy => "MDY",
        DateOrder::Dmy => "DMY",
        DateOrder::Ymd => "YMD",
    };
    format!("{output}, {order}")
}

/// A value as SHOW prints it, in the largest unit that divides it.
pub(super) fn printed(known: &Setting, value: &str) -> String {
    if matches!(known.kind, SettingKind::Role) {
        return super::roles::name_of(value).to_owned();
    }
    if let (SettingKind::Delay(_), Ok(number)) = (&known.kind, value.parse::<f64>())
        && number > 0.0
    {
        return if value.contains('.') {
            format!("{}us", six_digits(number * 1e3))
        } else {
            format!("{value}ms")
        };
    }
    let SettingKind::Integer(_, _, unit) = known.kind else { return value.to_owned() };
    let Ok(number) = value.parse::<i64>() else { return value.to_owned() };
    let units: &[(i64, &str)] = match unit {
        Unit::None => return value.to_owned(),
        Unit::Milliseconds => {
            &[(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1_000, "s"), (1, "ms")]
        }
        Unit::Kilobytes => &[(1 << 30, "TB"), (1 << 20, "GB"), (1 << 10, "MB"), (1, "kB")],
        Unit::Megabytes => &[(1 << 20, "TB"), (1 << 10, "GB"), (1, "MB")],
        Unit::Pages => &[(131_072, "GB"), (128, "MB")],
    };
    if number <= 0 {
        return number.to_string();
    }
    match units.iter().find(|(size, _)| number % size == 0) {
        Some((size, name)) => format!("{}{name}", number / size),
        None => format!("{}kB", number * 8),
    }
}
