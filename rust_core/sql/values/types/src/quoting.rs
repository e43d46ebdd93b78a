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

/// The unreserved words that continue the name of a type, as in `character varying`.
const TYPE_WORDS: [&str; 9] =
    ["varying", "without", "zone", "year", "month", "day", "hour", "minute", "second"];

/// Quotes the bare identifiers in printed SQL. Its keywords are in upper case, except in the names of types.
pub(crate) fn with_all_quoted(text: &str) -> String {
    let is_part = |c: char| c.is_alphanumeric() || matches!(c, '_' | '$');
    let mut out = String::with_capacity(text.len());
    let mut is_in_type = false;
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let (token, after) = rest.split_at(match first {
            '\'' | '"' => quoted_length(rest),
            _ if is_part(first) => rest.find(|c| !is_part(c)).unwrap_or(rest.len()),
            _ => first.len_utf8(),
        });
        rest = after;

        // A letter before a string is its prefix.
        let is_word = (first.is_ascii_lowercase() || first == '_') && !after.starts_with('\'');
        let is_keyword = is_word
            && (keywords::is_reserved(token)
                || token == "double" && after.starts_with(" precision")
                || is_in_type && out.ends_with(' ') && TYPE_WORDS.contains(&token));
        if is_word && out.ends_with("\"=") {
            // The value of a storage parameter.
            out.extend(["'", token, "'"]);
        } else if is_word && !is_keyword {
            out += &always_quoted(token);
        } else {
            out += token;
        }
        is_in_type = is_keyword || is_in_type && matches!(first, ' ' | '(' | ')' | '0'..='9');
    }
    out
}

/// The length of the string or quoted name that starts a text. A doubled quote does not end it.
pub(crate) fn quoted_length(text: &str) -> usize {
    let quote = &text[..1];
    let mut end = 0;
    while text[end..].starts_with(quote) {
        end = text[end + 1..].find(quote).map_or(text.len(), |at| end + at + 2);
    }
    end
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
