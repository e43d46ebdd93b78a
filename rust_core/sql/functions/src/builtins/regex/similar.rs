//! SIMILAR TO: SQL's patterns written as regular expressions.

use phantom_base::{Error, Result, SqlState, sqlstate};

use crate::builtins::lanes::{Text, by_row};

by_row! {
    SIMILAR_TO_ESCAPE(Text) -> Text = |pattern| translate_pattern(pattern, Some('\\'));
    SIMILAR_TO_ESCAPE_WITH(Text, Text) -> Text = |pattern, escape| {
        let mut characters = escape.chars();
        let escape = characters.next();
        if characters.next().is_some() {
            let error = Error::new(sqlstate::INVALID_ESCAPE_SEQUENCE, "invalid escape string");
            return Err(error.with_hint("Escape string must be empty or one character."));
        }
        translate_pattern(pattern, escape)
    };
}

/// Translates a pattern: `%` matches any text and `_` any character. Regular expression syntax is
/// kept, except for `.`, `^` and `$`.
fn translate_pattern(pattern: &str, escape: Option<char>) -> Result<String> {
    let mut out = String::from("^(?:");
    let mut characters = pattern.chars().peekable();
    // The text between two separators is a group. The part before it takes as little as it can.
    let mut separators = ["){1,1}?(", "){1,1}(?:"].into_iter();
    let mut brackets = 0;
    while let Some(c) = characters.next() {
        match c {
            _ if Some(c) == escape => match characters.next() {
                Some('"') if brackets == 0 => {
                    out += separators.next().ok_or_else(third_separator)?;
                }
                Some(next) => out.extend(['\\', next]),
                None => {}
            },
            '\\' => out.push_str("\\\\"),
            '[' => {
                out.push(c);
                brackets += 1;
                // A closing bracket at the start of a class is a literal member.
                for member in ['^', ']'] {
                    out.extend(characters.next_if(|next| {
                        brackets == 1 && *next == member && Some(member) != escape
                    }));
                }
            }
            _ if brackets > 0 => {
                out.push(c);
                brackets -= usize::from(c == ']');
            }
            '%' => out.push_str(".*"),
            '_' => out.push('.'),
            '(' => out.push_str("(?:"),
            '.' | '^' | '$' => out.extend(['\\', c]),
            _ => out.push(c),
        }
    }
    out.push_str(")$");
    Ok(out)
}

fn third_separator() -> Error {
    let message =
        "SQL regular expression may not contain more than two escape-double-quote separators";
    Error::new(SqlState(*b"2200C"), message)
}
