//! Fits texts to the lengths of `character(n)`, `varchar(n)` and `name`.

use std::borrow::Cow;

use phantom_base::{Error, Result, sqlstate};

use crate::type_id::varchar_typmod;

/// The maximum length of a `name`, in bytes.
pub(crate) const NAME_BYTES_MAX: usize = 63;

/// Pads or truncates to `character(n)`. Fails with 22001 if the text is too long, unless
/// `explicit`.
pub fn fit_bpchar(text: &str, typmod: i32, explicit: bool) -> Result<Cow<'_, str>> {
    let Some(length) = varchar_typmod(typmod) else { return Ok(text.into()) };
    let Some((cut, _)) = text.char_indices().nth(length) else {
        let missing = length - text.chars().count();
        return Ok(if missing == 0 {
            text.into()
        } else {
            (text.to_owned() + &" ".repeat(missing)).into()
        });
    };
    if !explicit && text[cut..].bytes().any(|byte| byte != b' ') {
        return Err(too_long("character", length));
    }
    Ok(text[..cut].into())
}

/// Truncates to `varchar(n)`. Fails with 22001 if the text is too long, unless `explicit`.
pub fn fit_varchar(text: &str, typmod: i32, explicit: bool) -> Result<&str> {
    let Some(length_max) = varchar_typmod(typmod) else { return Ok(text) };
    let Some((cut, _)) = text.char_indices().nth(length_max) else { return Ok(text) };
    if !explicit && text[cut..].bytes().any(|byte| byte != b' ') {
        return Err(too_long("character varying", length_max));
    }
    Ok(&text[..cut])
}

/// Truncates a text to the length of a `name`.
pub fn truncate_name(text: &str) -> &str {
    let mut end = text.len().min(NAME_BYTES_MAX);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}

fn too_long(type_name: &str, length_max: usize) -> Error {
    Error::new(
        sqlstate::STRING_DATA_RIGHT_TRUNCATION,
        format!("value too long for type {type_name}({length_max})"),
    )
}
