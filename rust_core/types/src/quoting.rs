//! Quotes identifiers and array elements.

use crate::keywords;
use crate::lexical::is_space;

/// Quotes an identifier if necessary, as PostgreSQL does. Reserved keywords are quoted.
pub fn quoted(name: &str) -> String {
    let is_plain = name.starts_with(|c: char| c.is_ascii_lowercase() || c == '_')
        && name.bytes().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'_')
        && !keywords::is_reserved(name);
    if is_plain { name.to_owned() } else { always_quoted(name) }
}

/// Quotes any identifier. Use it for text that will be parsed: the parser reserves more words than
/// PostgreSQL 15, whose keywords `quoted` knows.
pub fn always_quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// An element's text, quoted and escaped if an array literal requires it.
pub(crate) fn element_text(text: &str) -> String {
    if is_bare(text) {
        return text.to_owned();
    }
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Whether an element can stand without quotes.
pub(crate) fn is_bare(text: &str) -> bool {
    !text.is_empty()
        && !text.eq_ignore_ascii_case("null")
        && !text.contains(|c| matches!(c, '"' | '\\' | '{' | '}' | ',') || is_space(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_quoted_where_it_would_be_read_as_another_or_as_none() {
        for plain in ["a", "_a1", "date", "varying", "over"] {
            assert_eq!(quoted(plain), plain);
        }
        for other in ["A", "a$", "1a", "select", "user", "between", "left"] {
            assert_eq!(quoted(other), format!("\"{other}\""));
        }
        assert_eq!(quoted("a\"b"), "\"a\"\"b\"");
    }
}
