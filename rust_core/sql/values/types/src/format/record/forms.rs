//! The text and binary formats of row values, as clients write and read them.

use std::iter::Peekable;
use std::str::Chars;

use phantom_base::bytes::Reader;
use phantom_base::{Error, Result, sqlstate};

use super::{Attribute, own_names, pack, read_field, unpack, write_field};
use crate::lexical::too_short;
use crate::{Datum, EvalContext, NO_TYPMOD, SessionFormat, TypeId, format};

fn is_blank(letter: char) -> bool {
    letter.is_ascii_whitespace() || letter == '\x0b'
}

/// Appends `(a,"b c",)`.
pub fn write_text(bytes: &[u8], format: &SessionFormat, out: &mut String) {
    out.push('(');
    for (at, (_, value)) in unpack(bytes).iter().enumerate() {
        out.extend((at > 0).then_some(','));
        write_field_text(value, "(),", format, out);
    }
    out.push(')');
}

/// Appends a field, in quotes if it has one of the `delimiters`. NULL is empty.
pub(crate) fn write_field_text(
    value: &Datum,
    delimiters: &str,
    format: &SessionFormat,
    out: &mut String,
) {
    if value.is_null() {
        return;
    }
    let mut text = String::new();
    format::write_text(value, format, &mut text);
    if text.is_empty()
        || text.contains(|letter| {
            matches!(letter, '"' | '\\') || delimiters.contains(letter) || is_blank(letter)
        })
    {
        out.extend(["\"", &text.replace('\\', "\\\\").replace('"', "\"\""), "\""]);
    } else {
        out.push_str(&text);
    }
}

/// Appends PostgreSQL's binary format.
pub(crate) fn send(bytes: &[u8], format: &SessionFormat, out: &mut Vec<u8>) {
    let fields = unpack(bytes);
    out.extend((fields.len() as u32).to_be_bytes());
    for (ty, value) in &fields {
        write_field(TypeId(ty.shown_oid()), value, out, |out| format::send(value, format, out));
    }
}

/// The fields of a row value with their names, which are `f1`, `f2`, .. if it has none.
pub fn named_fields(ty: TypeId, bytes: &[u8], format: &SessionFormat) -> Vec<(String, Datum)> {
    let mut names = match format.names.attributes(ty) {
        Some(attributes) => attributes.into_iter().map(|attribute| attribute.name).collect(),
        None => own_names(bytes),
    }
    .into_iter();
    let numbered = (1..).zip(unpack(bytes));
    numbered
        .map(|(at, (_, value))| (names.next().unwrap_or_else(|| format!("f{at}")), value))
        .collect()
}

/// The attributes of a composite type whose values are being read.
pub fn attributes_of(ty: TypeId, cx: &EvalContext) -> Result<Vec<Attribute>> {
    if ty == TypeId::RECORD {
        let message = "input of anonymous composite types is not implemented";
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }
    cx.format.names.attributes(ty).ok_or_else(|| {
        Error::new(sqlstate::UNDEFINED_OBJECT, format!("type with OID {} does not exist", ty.0))
    })
}

fn packed(ty: TypeId, attributes: &[Attribute], values: &[Datum]) -> Result<Datum> {
    pack(ty, &attributes.iter().map(|attribute| attribute.ty).collect::<Vec<_>>(), values, &[])
}

/// Reads a field up to its delimiter; `None` if the text ends first.
pub(crate) fn field_text(letters: &mut Peekable<Chars<'_>>, delimiters: &str) -> Option<String> {
    let (mut text, mut is_quoted) = (String::new(), false);
    while is_quoted || !delimiters.contains(*letters.peek()?) {
        match letters.next()? {
            '\\' => text.push(letters.next()?),
            '"' if is_quoted && letters.next_if_eq(&'"').is_some() => text.push('"'),
            '"' => is_quoted = !is_quoted,
            letter => text.push(letter),
        }
    }
    Some(text)
}

/// Reads the text format. `read` reads a field of a type with a modifier.
pub(crate) fn read_text(
    ty: TypeId,
    text: &str,
    cx: &EvalContext,
    read: &dyn Fn(TypeId, i32, &str) -> Result<Datum>,
) -> Result<Datum> {
    let attributes = attributes_of(ty, cx)?;
    let values = read_fields(text, attributes.len(), &|at, field| {
        read(attributes[at].ty, attributes[at].typmod, field)
    })?;
    packed(ty, &attributes, &values)
}

/// Splits the text of a row with `count` fields. `read` gets the position and the text of each field that is
/// not NULL.
pub fn read_fields(
    text: &str,
    count: usize,
    read: &dyn Fn(usize, &str) -> Result<Datum>,
) -> Result<Vec<Datum>> {
    let malformed = |detail: &str| {
        let message = format!("malformed record literal: \"{text}\"");
        Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message).with_detail(detail)
    };

    let mut letters = text.trim_start_matches(is_blank).chars().peekable();
    letters.next_if_eq(&'(').ok_or_else(|| malformed("Missing left parenthesis."))?;
    let mut values = Vec::new();
    for at in 0..count {
        if !values.is_empty() {
            letters.next_if_eq(&',').ok_or_else(|| malformed("Too few columns."))?;
        }

        // An omitted field is NULL, unlike a quoted empty one.
        values.push(if matches!(letters.peek(), Some(',' | ')')) {
            Datum::Null
        } else {
            let field = field_text(&mut letters, ",)");
            let field = field.ok_or_else(|| malformed("Unexpected end of input."))?;
            read(at, &field)?
        });
    }

    letters.next_if_eq(&')').ok_or_else(|| malformed("Too many columns."))?;
    if !letters.all(is_blank) {
        return Err(malformed("Junk after right parenthesis."));
    }
    Ok(values)
}

/// Reads PostgreSQL's binary format from bind parameter `parameter`.
pub(crate) fn receive(
    ty: TypeId,
    bytes: &[u8],
    parameter: usize,
    cx: &EvalContext,
) -> Result<Datum> {
    let (attributes, mut reader) = (attributes_of(ty, cx)?, Reader::new(bytes));
    let mismatch = |message: String| Error::new(sqlstate::DATATYPE_MISMATCH, message);
    let count = reader.i32_be().map_err(|_| too_short())?;
    if usize::try_from(count) != Ok(attributes.len()) {
        let expected = attributes.len();
        return Err(mismatch(format!("wrong number of columns: {count}, expected {expected}")));
    }
    let mut values = Vec::with_capacity(attributes.len());
    for (number, attribute) in (1..).zip(&attributes) {
        let (given, bytes) = read_field(&mut reader).ok_or_else(too_short)?;
        // The OIDs of users' types differ between servers, so a copied value may have others.
        if given != attribute.ty && given.user_type().or(attribute.ty.user_type()).is_none() {
            let (given, expected) = (given.0, attribute.ty.0);
            return Err(mismatch(format!(
                "binary data has type {given} instead of expected {expected} in record column {number}"
            )));
        }
        values.push(match bytes {
            None => Datum::Null,
            Some(bytes) if attribute.typmod == NO_TYPMOD => {
                format::receive(attribute.ty, bytes, parameter, cx)?
            }
            Some(bytes) => format::read_binary(attribute.ty, attribute.typmod, bytes, parameter)?,
        });
    }
    if !reader.is_empty() {
        return Err(format::binary::too_long(parameter));
    }
    packed(ty, &attributes, &values)
}
