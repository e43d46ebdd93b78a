//! The supported collations: those of PostgreSQL that sort by bytes, as keys do.
//!
//! They differ only in case mapping, which `C`, `POSIX` and `ucs_basic` limit to ASCII.

use phantom_base::{Error, Result, sqlstate};

/// A supported collation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Collation {
    /// The default collation of the database.
    Default,
    /// `C`
    C,
    /// `POSIX`
    Posix,
    /// `C.utf8`
    CUtf8,
    /// `ucs_basic`
    UcsBasic,
}

impl Collation {
    /// All supported collations.
    pub const ALL: [Self; 5] = [Self::Default, Self::C, Self::Posix, Self::CUtf8, Self::UcsBasic];

    /// Its `collname`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::C => "C",
            Self::Posix => "POSIX",
            Self::CUtf8 => "C.utf8",
            Self::UcsBasic => "ucs_basic",
        }
    }

    /// The supported collation of this name.
    pub fn known(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.name() == name)
    }

    /// Whether case mapping is limited to ASCII.
    pub fn is_ascii(self) -> bool {
        matches!(self, Self::C | Self::Posix | Self::UcsBasic)
    }

    /// Resolves a collation name, which may be qualified.
    ///
    /// # Errors
    /// `42704` for an unknown name, `3F000` for an unknown schema, `0A000` for an unsupported
    /// collation of PostgreSQL, and `42601` for too many dotted names.
    pub fn named(words: &[&str], database: &str) -> Result<Self> {
        let (schema, name) = match *words {
            [name] => ("", name),
            [schema, name] => (schema, name),
            [catalog, schema, name] if catalog == database => (schema, name),
            [_, _, _] => {
                let message =
                    format!("cross-database references are not implemented: {}", words.join("."));
                return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
            }
            _ => {
                let message =
                    format!("improper qualified name (too many dotted names): {}", words.join("."));
                return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
            }
        };

        if !matches!(schema, "" | "pg_catalog" | "public" | "information_schema") {
            let message = format!("schema \"{schema}\" does not exist");
            return Err(Error::new(sqlstate::INVALID_SCHEMA_NAME, message));
        }

        // All collations are in `pg_catalog`.
        if matches!(schema, "" | "pg_catalog") {
            if let Some(found) = Self::known(name) {
                return Ok(found);
            }
            if is_of_icu(name) {
                return Err(Error::unsupported(format!("collation \"{name}\"")));
            }
        }

        let message =
            format!("collation \"{}\" for encoding \"UTF8\" does not exist", words.join("."));
        Err(Error::new(sqlstate::UNDEFINED_OBJECT, message))
    }
}

/// Whether a name has the form of PostgreSQL's roughly 800 ICU collations: a language, an optional
/// script and region, and `x-icu`.
fn is_of_icu(name: &str) -> bool {
    let Some(tag) = name.strip_suffix("-x-icu") else { return false };
    let mut parts = tag.split('-');
    let is_language = |part: &str| {
        matches!(part.len(), 2 | 3) && part.chars().all(|letter| letter.is_ascii_lowercase())
    };
    parts.next().is_some_and(is_language)
        && parts.all(|part| part.chars().all(|letter| letter.is_ascii_alphanumeric()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_means_a_collation_that_postgresql_has() {
        let named =
            |words: &[&str]| Collation::named(words, "postgres").map_err(|error| error.sqlstate);
        for collation in Collation::ALL {
            assert_eq!(named(&[collation.name()]), Ok(collation));
            assert_eq!(named(&["pg_catalog", collation.name()]), Ok(collation));
        }
        assert_eq!(named(&["postgres", "pg_catalog", "C"]), Ok(Collation::C));
        assert_eq!(named(&["a", "pg_catalog", "C"]), Err(sqlstate::FEATURE_NOT_SUPPORTED));
        assert_eq!(named(&["a", "b", "c", "d"]), Err(sqlstate::SYNTAX_ERROR));
        assert_eq!(named(&["a", "C"]), Err(sqlstate::INVALID_SCHEMA_NAME));
        for absent in ["en-x-icu", "und-x-icu", "zh-Hant-TW-x-icu", "es-419-x-icu"] {
            assert_eq!(named(&[absent]), Err(sqlstate::FEATURE_NOT_SUPPORTED), "{absent}");
        }
        for unknown in [&["public", "C"] as &[&str], &["c"], &["x-icu"], &["EN-x-icu"], &["en_US"]]
        {
            assert_eq!(named(unknown), Err(sqlstate::UNDEFINED_OBJECT), "{unknown:?}");
        }
    }
}
