//! The effect of `lc_numeric`, `lc_time` and `lc_monetary` on formatting.
//!
//! No locale data is built in. Any name can be set, since dumps and role settings carry such names.
//! A template pattern is refused only if its result would depend on data that is missing.

use phantom_base::Error;

/// Locales that write numbers as `1,234.5`, like the C locale.
const WITH_C_SEPARATORS: [&str; 10] =
    ["en_US", "en_AU", "en_CA", "en_GB", "en_IE", "en_IN", "en_NZ", "ja_JP", "ko_KR", "zh_CN"];

/// The properties of a session's locales.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Locales {
    /// Whether `lc_numeric` has the decimal point and the group separator of the C locale.
    pub has_c_separators: bool,
    /// Whether `lc_time` has English names for days and months.
    pub has_english_names: bool,
    /// The currency symbol of `lc_monetary`, if it is known.
    pub currency: Option<char>,
}

impl Default for Locales {
    fn default() -> Self {
        Self::C
    }
}

impl Locales {
    /// The C locale, whose currency symbol prints as a space.
    pub const C: Self =
        Self { has_c_separators: true, has_english_names: true, currency: Some(' ') };

    /// The locales that the three settings name.
    pub fn named(numeric: &str, time: &str, monetary: &str) -> Self {
        let [numeric, time, monetary] = [numeric, time, monetary].map(canonical);
        Self {
            has_c_separators: numeric == "C" || WITH_C_SEPARATORS.contains(&numeric),
            has_english_names: time == "C" || time.starts_with("en_"),
            currency: match monetary {
                "C" => Self::C.currency,
                "en_US" => Some('$'),
                _ => None,
            },
        }
    }

    /// Refuses to read or print an amount, unless `lc_monetary` has dollars and cents.
    pub fn check_money(self) -> Result<(), Error> {
        if self.currency.is_some() {
            return Ok(());
        }
        Err(Error::unsupported("type money with this value of lc_monetary")
            .with_hint("Set lc_monetary to C or en_US.UTF-8."))
    }

    /// The error for a template pattern that needs the data of a setting's locale.
    pub fn unsupported(pattern: &str, setting: &str) -> Error {
        Error::unsupported(format!("template pattern \"{pattern}\" with this value of {setting}"))
            .with_hint(format!("Set {setting} to C or en_US.UTF-8."))
    }
}

/// A locale's name without its encoding.
fn canonical(name: &str) -> &str {
    match name.split_once('.').map_or(name, |(locale, _)| locale) {
        "" | "POSIX" => "C",
        "en-US" | "English_United States" => "en_US",
        other => other,
    }
}
