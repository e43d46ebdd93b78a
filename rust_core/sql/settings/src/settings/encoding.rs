//! The character encodings that clients and COPY data can use. Text is always stored as UTF-8.

use super::Settings;

/// A client's character encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// The server's own.
    Utf8,
    /// No conversion. Input must still be valid UTF-8.
    SqlAscii,
    /// ISO 8859-1.
    Latin1,
    /// Windows code page 1252.
    Win1252,
}

impl Encoding {
    /// Looks up a name or alias. Like PostgreSQL, it ignores case and all but letters and digits.
    pub fn named(name: &str) -> Option<Self> {
        let plain = name.to_ascii_lowercase().replace(|c: char| !c.is_alphanumeric(), "");
        match plain.as_str() {
            "utf8" | "unicode" => Some(Self::Utf8),
            "sqlascii" => Some(Self::SqlAscii),
            "latin1" | "iso88591" => Some(Self::Latin1),
            "win1252" | "windows1252" => Some(Self::Win1252),
            _ => None,
        }
    }

    /// PostgreSQL's name for it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Utf8 => "UTF8",
            Self::SqlAscii => "SQL_ASCII",
            Self::Latin1 => "LATIN1",
            Self::Win1252 => "WIN1252",
        }
    }

    /// Whether text must be converted to and from UTF-8.
    pub fn is_converted(self) -> bool {
        matches!(self, Self::Latin1 | Self::Win1252)
    }
}

impl Settings {
    /// The value of `client_encoding`.
    pub fn client_encoding(&self) -> Encoding {
        // This runs for each message, so it compares the stored, canonical name and does not
        // allocate.
        let name = self.values.get("client_encoding").map(String::as_str);
        let others = [Encoding::SqlAscii, Encoding::Latin1, Encoding::Win1252];
        others.into_iter().find(|encoding| name == Some(encoding.name())).unwrap_or(Encoding::Utf8)
    }
}
