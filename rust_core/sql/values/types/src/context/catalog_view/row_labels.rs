//! Rewrites the enum values inside the text of a composite value, such as `(1,a)`.

use crate::TypeId;
use crate::quoting::element_text;

/// Replaces each enum value in a text that `write_text` wrote; `None` if nothing is replaced.
///
/// `field_types` describes a composite type, and `replace` returns the new text of an enum value.
pub fn replace_labels(
    ty: TypeId,
    text: &str,
    field_types: &dyn Fn(TypeId) -> Option<Vec<TypeId>>,
    replace: &dyn Fn(TypeId, &str) -> Option<String>,
) -> Option<String> {
    let user_type = ty.user_type()?;
    if ty.is_enum() {
        return replace(ty, text);
    }
    let mut is_changed = false;
    let mut part = |ty: TypeId, text: &str| {
        replace_labels(ty, text, field_types, replace).inspect(|_| is_changed = true)
    };

    let new = if ty.is_array() {
        replace_elements(text, |old| part(user_type, old))?
    } else {
        let mut is_quoted = false;
        let fields = text.strip_prefix('(')?.strip_suffix(')')?.split(|letter: char| {
            is_quoted ^= letter == '"';
            letter == ',' && !is_quoted
        });
        let fields = fields.zip(field_types(ty)?).map(|(field, ty)| {
            let value = unquoted(field).and_then(|old| part(ty, &old));
            value.map_or_else(|| field.to_owned(), |replaced| quoted(&replaced))
        });
        format!("({})", fields.collect::<Vec<_>>().join(","))
    };
    is_changed.then_some(new)
}

/// Replaces elements in the text of an array, and keeps its bounds, braces and NULLs.
fn replace_elements(text: &str, mut replace: impl FnMut(&str) -> Option<String>) -> Option<String> {
    let (bounds, body) = text.split_at(text.find('{')?);
    let mut new = bounds.to_owned();
    let mut value = String::new();
    let mut start = 0;
    let mut is_quoted = false;

    let mut letters = body.char_indices();
    while let Some((at, letter)) = letters.next() {
        match letter {
            '"' => is_quoted = !is_quoted,
            '\\' => value.push(letters.next()?.1),
            '{' | ',' | '}' if !is_quoted => {
                let written = &body[start..at];
                let replaced = if matches!(written, "" | "NULL") { None } else { replace(&value) };
                new +=
                    &replaced.map_or_else(|| written.to_owned(), |element| element_text(&element));
                new.push(letter);
                value.clear();
                start = at + 1;
            }
            _ => value.push(letter),
        }
    }
    Some(new)
}

/// The value of a field as `write_text` writes it; `None` for NULL.
fn unquoted(field: &str) -> Option<String> {
    let inside = field.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(field);
    (!field.is_empty()).then(|| inside.replace("\"\"", "\"").replace("\\\\", "\\"))
}

fn quoted(value: &str) -> String {
    if !value.is_empty()
        && !value.contains(|letter: char| letter.is_whitespace() || "\"\\(),".contains(letter))
    {
        return value.to_owned();
    }
    format!("\"{}\"", value.replace('\\', "\\\\").replace('"', "\"\""))
}
