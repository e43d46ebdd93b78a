//! Conversion between the server's UTF-8 and a client's encoding.
//!
//! Every supported encoding keeps ASCII as it is, so delimiters, quotes and line ends can be found before
//! conversion. A value that cannot be converted is the error `22P05`, as in PostgreSQL. In messages and
//! column names, a character that the client lacks becomes `?`.

use std::borrow::Cow;

use encoding_rs::{WINDOWS_1252, mem};
use phantom_base::bytes::Reader;
use phantom_base::{Error, Result, sqlstate};
use phantom_settings::Encoding;
use phantom_types::TypeId;

/// Bytes that code page 1252 leaves undefined. The library maps each to the control character with the same
/// number, as browsers do; PostgreSQL refuses them.
const UNDEFINED_IN_1252: [u8; 5] = [0x81, 0x8D, 0x8F, 0x90, 0x9D];

/// Converts a client's text to UTF-8. Text that needs no conversion is not validated.
///
/// # Errors
/// `22P05` for a byte that the encoding does not define.
pub fn decode(encoding: Encoding, bytes: &[u8]) -> Result<Cow<'_, [u8]>> {
    let text = match encoding {
        Encoding::Utf8 | Encoding::SqlAscii => return Ok(bytes.into()),
        Encoding::Latin1 => mem::decode_latin1(bytes),
        Encoding::Win1252 => {
            if let Some(byte) = bytes.iter().find(|byte| UNDEFINED_IN_1252.contains(byte)) {
                return Err(untranslatable(&[*byte], encoding, Encoding::Utf8));
            }
            WINDOWS_1252.decode_without_bom_handling(bytes).0
        }
    };
    Ok(match text {
        Cow::Borrowed(text) => text.as_bytes().into(),
        Cow::Owned(text) => text.into_bytes().into(),
    })
}

/// Converts the server's text to a client's encoding.
///
/// # Errors
/// `22P05` for a character that the encoding lacks.
pub fn encode(encoding: Encoding, utf8: &[u8]) -> Result<Cow<'_, [u8]>> {
    if !encoding.is_converted() || utf8.is_ascii() {
        return Ok(utf8.into());
    }
    let text = String::from_utf8_lossy(utf8);
    if let Some(bytes) = try_encode(encoding, &text) {
        return Ok(bytes.into());
    }
    let lacking = characters(&text).find(|one| try_encode(encoding, one).is_none());
    Err(untranslatable(lacking.unwrap_or_default().as_bytes(), Encoding::Utf8, encoding))
}

/// Converts a message or a name, with `?` for each character that the encoding lacks.
pub fn encode_lossy(encoding: Encoding, text: &str) -> Cow<'_, [u8]> {
    encode(encoding, text.as_bytes()).unwrap_or_else(|_| {
        let each = characters(text).map(|one| try_encode(encoding, one).unwrap_or(vec![b'?']));
        each.flatten().collect()
    })
}

/// Converts the value at the end of `out`, from `start` on. `binary` is its type if it is in binary format.
///
/// # Errors
/// As `encode`.
pub fn encode_tail(
    encoding: Encoding,
    binary: Option<TypeId>,
    out: &mut Vec<u8>,
    start: usize,
) -> Result<()> {
    if !encoding.is_converted() {
        return Ok(());
    }
    if let Cow::Owned(bytes) = convert_value(encode, encoding, binary, &out[start..])? {
        out.truncate(start);
        out.extend(bytes);
    }
    Ok(())
}

/// Converts a client's value. `binary` is its type if it is in binary format.
///
/// # Errors
/// As `decode`.
pub fn decode_value(
    encoding: Encoding,
    binary: Option<TypeId>,
    bytes: &[u8],
) -> Result<Cow<'_, [u8]>> {
    if !encoding.is_converted() {
        return Ok(bytes.into());
    }
    convert_value(decode, encoding, binary, bytes)
}

type Convert = fn(Encoding, &[u8]) -> Result<Cow<'_, [u8]>>;

fn convert_value(
    convert: Convert,
    encoding: Encoding,
    binary: Option<TypeId>,
    bytes: &[u8],
) -> Result<Cow<'_, [u8]>> {
    match binary {
        Some(ty) if ty.element().is_some_and(has_text) => {
            // A malformed array is passed on as it is, and its type reports the error.
            let Some((head, elements)) = split_array(bytes) else { return Ok(bytes.into()) };
            let mut array = head.to_vec();
            for element in elements {
                let element = element.map(|element| convert(encoding, element)).transpose()?;
                let length = element.as_ref().map_or(u32::MAX, |element| element.len() as u32);
                array.extend(length.to_be_bytes());
                array.extend_from_slice(&element.unwrap_or_default());
            }
            Ok(array.into())
        }
        Some(ty) if ty.has_rows() => {
            Err(Error::unsupported("a row value in binary format and another encoding than UTF8"))
        }
        Some(TypeId::HSTORE | TypeId::HSTORE_ARRAY) => {
            Err(Error::unsupported("hstore in binary format and another encoding than UTF8"))
        }
        Some(ty) if !has_text(ty) => Ok(bytes.into()),
        _ => convert(encoding, bytes),
    }
}

/// Whether a type's binary format is text.
fn has_text(ty: TypeId) -> bool {
    ty.is_sent_as_text() || ty.is_enum()
}

/// The elements of a binary array; `None` is NULL.
type Elements<'a> = Vec<Option<&'a [u8]>>;

/// Splits a binary array into its header and its elements.
fn split_array(bytes: &[u8]) -> Option<(&[u8], Elements<'_>)> {
    let dimensions = u32::from_be_bytes(*bytes.first_chunk()?) as usize;
    let (head, rest) = bytes.split_at_checked(12 + 8 * dimensions)?;
    let (mut reader, mut elements) = (Reader::new(rest), Vec::new());
    while !reader.is_empty() {
        elements.push(match reader.i32_be().ok()? {
            -1 => None,
            length => Some(reader.take(usize::try_from(length).ok()?).ok()?),
        });
    }
    Some((head, elements))
}

fn characters(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive(|_: char| true)
}

fn try_encode(encoding: Encoding, text: &str) -> Option<Vec<u8>> {
    if encoding == Encoding::Latin1 {
        return mem::is_str_latin1(text).then(|| mem::encode_latin1_lossy(text).into_owned());
    }
    let (bytes, _, has_errors) = WINDOWS_1252.encode(text);
    let is_exact = !has_errors && !bytes.iter().any(|byte| UNDEFINED_IN_1252.contains(byte));
    is_exact.then(|| bytes.into_owned())
}

fn untranslatable(bytes: &[u8], from: Encoding, to: Encoding) -> Error {
    let shown: Vec<String> = bytes.iter().map(|byte| format!("0x{byte:02x}")).collect();
    let message = format!(
        "character with byte sequence {} in encoding \"{}\" has no equivalent in encoding \"{}\"",
        shown.join(" "),
        from.name(),
        to.name()
    );
    Error::new(sqlstate::UNTRANSLATABLE_CHARACTER, message)
}
