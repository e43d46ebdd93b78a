//! `hstore`. A value is packed like a `jsonb` object of strings and nulls, which orders its keys in the same way.

use phantom_base::bytes::Reader;
use phantom_base::{Error, Result, sqlstate};

use crate::json::{self, Json, View};
use crate::lexical::{is_space, too_short};
use crate::{Datum, TypeId};

/// Packs pairs. Of equal keys, the first wins.
pub fn pack<K: AsRef<str>, V: AsRef<str>>(
    pairs: impl IntoIterator<Item = (K, Option<V>)>,
) -> Datum {
    let scalar = |value: Option<V>| {
        json::scalar(&value.as_ref().map_or(View::Null, |text| View::String(text.as_ref())))
    };
    let mut members: Vec<_> = pairs.into_iter().map(|(key, value)| (key, scalar(value))).collect();
    members.reverse();
    Datum::packed(TypeId::HSTORE, json::object(members))
}

/// The keys and values of a stored `hstore`.
pub fn unpack(bytes: &[u8]) -> impl ExactSizeIterator<Item = (&str, Option<&str>)> {
    let View::Object(members) = Json::new(bytes).view() else { panic!("an hstore is an object") };
    members.iter().map(|(key, value)| {
        (key, if let View::String(text) = value.view() { Some(text) } else { None })
    })
}

/// Bytes that compare like the value. PostgreSQL compares the concatenated keys and values, then the number of pairs,
/// then the length of each text. NULL comes after the empty text.
pub(crate) fn comparison_key(bytes: &[u8]) -> Vec<u8> {
    let texts = || unpack(bytes).flat_map(|(key, value)| [Some(key), value]);
    let mut key: Vec<u8> = texts().flatten().flat_map(str::bytes).chain([0]).collect();
    key.extend((unpack(bytes).len() as u32).to_be_bytes());
    for text in texts() {
        key.extend((text.map_or(0, str::len) as u32).to_be_bytes());
        key.push(text.is_none().into());
    }
    key
}

pub(crate) fn is_valid(bytes: &[u8]) -> bool {
    json::is_valid(bytes, 0) && Json::new(bytes).kind() == "object"
}

/// The error of a key that is NULL.
pub fn null_key() -> Error {
    Error::new(sqlstate::NULL_VALUE_NOT_ALLOWED, "null value not allowed for hstore key")
}

/// Writes a stored `hstore` as PostgreSQL's `hstore_out` does.
pub fn write_text(bytes: &[u8], out: &mut String) {
    let quoted = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
    for (at, (key, value)) in unpack(bytes).enumerate() {
        out.extend([
            if at == 0 { "" } else { ", " },
            &quoted(key),
            "=>",
            value.map(quoted).as_deref().unwrap_or("NULL"),
        ]);
    }
}

pub(crate) fn write_binary(bytes: &[u8], out: &mut Vec<u8>) {
    out.extend((unpack(bytes).len() as u32).to_be_bytes());
    for text in unpack(bytes).flat_map(|(key, value)| [Some(key), value]) {
        out.extend(text.map_or(-1, |text| text.len() as i32).to_be_bytes());
        out.extend(text.unwrap_or_default().as_bytes());
    }
}

pub(crate) fn read_binary(
    reader: &mut Reader<'_>,
    validate: fn(&[u8]) -> Result<&str>,
) -> Result<Datum> {
    let count = reader.i32_be().map_err(|_| too_short())?.cast_unsigned();
    let mut text = || {
        let length = usize::try_from(reader.i32_be().map_err(|_| too_short())?).ok();
        length.map(|length| validate(reader.take(length).map_err(|_| too_short())?)).transpose()
    };
    (0..count)
        .map(|_| Ok((text()?.ok_or_else(null_key)?, text()?)))
        .collect::<Result<Vec<_>>>()
        .map(pack)
}

/// Reads `key => value, ..`.
pub(crate) fn read_text(text: &str) -> Result<Datum> {
    let (mut rest, mut pairs) = (text.trim_start_matches(is_space), Vec::new());
    while !rest.is_empty() {
        pairs.push(read_pair(&mut rest).ok_or_else(|| {
            let message = match rest.chars().next() {
                Some(near) => format!(
                    "syntax error in hstore, near \"{near}\" at position {}",
                    text.len() - rest.len()
                ),
                None => "syntax error in hstore: unexpected end of string".to_owned(),
            };
            Error::new(sqlstate::SYNTAX_ERROR, message)
        })?);
    }
    Ok(pack(pairs))
}

fn read_pair(rest: &mut &str) -> Option<(String, Option<String>)> {
    if rest.starts_with('=') {
        return None;
    }
    let key = read_word(rest, '=')?;
    *rest = rest.strip_prefix("=>")?.trim_start_matches(is_space);
    let (is_quoted, value) = (rest.starts_with('"'), read_word(rest, ',')?);
    if !rest.is_empty() {
        *rest = rest.strip_prefix(',')?.trim_start_matches(is_space);
    }
    Some((key, Some(value).filter(|word| is_quoted || !word.eq_ignore_ascii_case("null"))))
}

/// Reads a word and the space after it. Without quotes, it ends at a space or at `end`.
fn read_word(rest: &mut &str, end: char) -> Option<String> {
    let (mut letters, mut word) = (std::mem::take(rest).chars(), String::new());
    let is_quoted = letters.as_str().starts_with('"');
    if is_quoted {
        letters.next();
    }
    while is_quoted
        || word.is_empty()
        || letters.as_str().starts_with(|letter| letter != end && !is_space(letter))
    {
        match letters.next()? {
            '"' if is_quoted => break,
            '\\' => word.push(letters.next()?),
            letter => word.push(letter),
        }
    }
    *rest = letters.as_str().trim_start_matches(is_space);
    Some(word)
}
