//! SIMILAR TO: SQL's patterns written as regular expressions.

use phantom_base::{Error, Result, sqlstate};

use crate::functions::lanes::{Text, by_row};

by_row! {
    SIMILAR_TO_ESCAPE(Text) -> Text = |pattern| written(pattern, Some('\\'));
    SIMILAR_TO_ESCAPE_WITH(Text, Text) -> Text = |pattern, escape| {
        let mut characters = escape.chars();
        let escape = characters.next();
        if characters.next().is_some() {
            let error = Error::new(sqlstate::INVALID_ESCAPE_SEQUENCE, "invalid escape string");
            return Err(error.with_hint("Escape string must be empty or one character."));
        }
        written(pattern, escape)
    };
}

/// Translates a pattern: `%` matches any text and `_` any character. Regular expression syntax is
/// kept, except for `.`, `^` and `$`.
fn written(pattern: &str, escape: Option<char>) -> Result<String> {
    let mut out = String::from("^(?:");
    let mut characters = pattern.chars().peekable();
    let mut in_brackets = false;
    while let Some(c) = characters.next() {
        if Some(c) == escape {
            let Some(next) = characters.next() else {
                out.push_str("\\\\");
                break;
            };
            if next == '"' && !in_brackets {
                return Err(Error::unsupported("a separator in a pattern of SIMILAR TO"));
            }
            if !next.is_alphanumeric() {
                out.push('\\');
            }
            out.push(next);
        } else if in_brackets {
            if c == '\\' {
                out.push('\\');
            }
            out.push(c);
            in_brackets = c != ']';
        } else {
            match c {
                '[' => {
                    out.push(c);
                    in_brackets = true;
                    // A closing bracket at the start of a class is a literal member.
                    for member in ['^', ']'] {
                        if characters.next_if_eq(&member).is_some() {
                            out.push(member);
                        }
                    }
                }
                '%' => out.push_str(".*"),
                '_' => out.push('.'),
                '(' => out.push_str("(?:"),
                '\\' | '.' | '^' | '$' => out.extend(['\\', c]),
                _ => out.push(c),
            }
        }
    }
    out.push_str(")$");
    Ok(out)
}
