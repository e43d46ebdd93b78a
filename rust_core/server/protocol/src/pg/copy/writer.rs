//! Encodes the rows of COPY TO STDOUT.

use phantom_base::Result;
use phantom_settings::Encoding;
use phantom_statement::copy::{CopyForm, CopyFormat};
use phantom_types::{Batch, SessionFormat, TypeId, ValueRef, format};

use crate::pg::encoding::encode_tail;

/// The binary header: signature, flags, and an empty extension.
pub const BINARY_HEAD: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
/// The binary trailer.
pub const BINARY_END: &[u8] = &[0xFF, 0xFF];
/// The bytes of a text that are tested for escapes together.
const BLOCK_BYTES: usize = 256;

/// Appends a row of a batch. `quoted` says which columns of CSV are always quoted.
///
/// # Errors
/// `22P05` for a value that the encoding cannot hold.
pub fn write_row(
    (form, quoted): (&CopyForm, &[bool]),
    (session, encoding): (&SessionFormat, Encoding),
    (batch, row): (&Batch, usize),
    out: &mut Vec<u8>,
) -> Result<()> {
    if form.format == CopyFormat::Binary {
        out.extend((batch.columns().len() as u16).to_be_bytes());
        for column in batch.columns() {
            write_binary((column.value(row), column.ty()), (session, encoding), out)?;
        }
        return Ok(());
    }

    // Text and CSV are written in UTF-8, and the whole line is then converted.
    let start = out.len();
    let mut text = String::new();
    for (at, column) in batch.columns().iter().enumerate() {
        if at > 0 {
            out.push(form.delimiter);
        }
        text.clear();
        match column.value(row) {
            ValueRef::Null => {
                out.extend_from_slice(form.null.as_bytes());
                continue;
            }
            ValueRef::Text(value) => text.push_str(value),
            value => format::write_text(value, session, &mut text),
        }

        if quoted.get(at) == Some(&true) {
            write_quoted(form, &text, out);
        } else if form.format == CopyFormat::Csv {
            write_csv(form, &text, batch.columns().len() == 1, out);
        } else {
            write_escaped(form, &text, out);
        }
    }

    out.push(b'\n');
    encode_tail(encoding, None, out, start)
}

fn write_binary(
    (value, ty): (ValueRef<'_>, TypeId),
    (session, encoding): (&SessionFormat, Encoding),
    out: &mut Vec<u8>,
) -> Result<()> {
    if let ValueRef::Null = value {
        out.extend((-1_i32).to_be_bytes());
        return Ok(());
    }
    let start = out.len();
    out.extend([0; 4]);
    format::send(value, session, out);
    encode_tail(encoding, Some(ty), out, start + 4)?;
    let length = u32::try_from(out.len() - start - 4).expect("a value is under 4 GiB");
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

/// Appends the header line with the column names.
pub fn write_header(form: &CopyForm, names: &[&str], out: &mut Vec<u8>) {
    for (at, name) in names.iter().enumerate() {
        if at > 0 {
            out.push(form.delimiter);
        }
        if form.format == CopyFormat::Csv {
            write_csv(form, name, names.len() == 1, out);
        } else {
            write_escaped(form, name, out);
        }
    }
    out.push(b'\n');
}

fn write_escaped(form: &CopyForm, text: &str, out: &mut Vec<u8>) {
    // Most blocks need no escape. Their test has no early exit, so that it is vectorized.
    let is_special = |byte: u8| byte < b' ' || byte == b'\\' || byte == form.delimiter;
    out.reserve(text.len() + BLOCK_BYTES);
    for block in text.as_bytes().chunks(BLOCK_BYTES) {
        if block.iter().fold(false, |has_any, byte| has_any | is_special(*byte)) {
            escape_block(form, block, out);
        } else {
            out.extend_from_slice(block);
        }
    }
}

fn escape_block(form: &CopyForm, block: &[u8], out: &mut Vec<u8>) {
    for &byte in block {
        let letter = match byte {
            8 => b'b',
            12 => b'f',
            b'\n' => b'n',
            b'\r' => b'r',
            b'\t' => b't',
            11 => b'v',
            b'\\' => b'\\',
            _ if byte == form.delimiter => byte,
            _ => {
                out.push(byte);
                continue;
            }
        };
        out.extend([b'\\', letter]);
    }
}

/// A value is quoted if it would otherwise be misread.
fn write_csv(form: &CopyForm, text: &str, is_alone: bool, out: &mut Vec<u8>) {
    let is_special = |byte| [form.delimiter, form.quote, b'\n', b'\r'].contains(&byte);
    if text != form.null && !text.bytes().any(is_special) && !(is_alone && text == "\\.") {
        out.extend_from_slice(text.as_bytes());
    } else {
        write_quoted(form, text, out);
    }
}

fn write_quoted(form: &CopyForm, text: &str, out: &mut Vec<u8>) {
    out.push(form.quote);
    for byte in text.bytes() {
        if byte == form.quote || byte == form.escape {
            out.push(form.escape);
        }
        out.push(byte);
    }
    out.push(form.quote);
}
