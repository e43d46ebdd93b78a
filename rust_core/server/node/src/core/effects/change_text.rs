//! Turns a page of a table's changes into JSON, for the change feed.
//!
//! ```text
//! page     [change..]
//! change   [commit timestamp as a string, row id in hex | null, row before | null, row after | null]
//! row      [text | null, ..]      the columns that are not dropped, as PostgreSQL prints them by default in UTC
//! ```

use std::fmt::Write;

use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{Column, Table};
use phantom_lsm::{OpKind, Ops};
use phantom_mvcc::changes::BEFORE;
use phantom_mvcc::key::{RelationId, row_of};
use phantom_types::codec::row::RowLayout;
use phantom_types::{CatalogView, SessionFormat, format};

const WRITES: &str = "writing to a String cannot fail";
/// The limit on a page's text beyond escapes. A few stored bytes can stand for a number of 100,000 digits.
const TEXT_BYTES_MAX: usize = 320 << 20;
/// The text for one stored byte: a control character in `jsonb` takes seven, and a version may be shown twice.
const ESCAPED_BYTES_MAX: usize = 14;

/// The JSON of an uncompressed page that was read with the rows before the changes.
///
/// # Errors
/// `XX001` for a row that does not decode, `54000` for too much text.
pub fn json(table: &Table, names: CatalogView, ops: &[u8]) -> Result<String> {
    let writer = RowWriter::new(table, names);
    let (mut out, mut last_key, mut last_row) = (String::from("["), &[][..], None);
    for op in Ops::new(ops) {
        let op = op.map_err(|_| damaged())?;
        let (key, _) = op.key.split_last_chunk::<8>().ok_or_else(damaged)?;
        let after = (op.kind == OpKind::Put).then(|| writer.write(op.value)).transpose()?;
        let before = last_row.take().filter(|_| key == last_key);
        if op.keyspace != BEFORE && (before.is_some() || after.is_some()) {
            let comma = if out.len() > 1 { "," } else { "" };
            write!(out, "{comma}[\"{}\",", op.timestamp()).expect(WRITES);
            write_row_id(table, key, &mut out);
            let [before, after] = [&before, &after].map(|row| row.as_deref().unwrap_or("null"));
            write!(out, ",{before},{after}]").expect(WRITES);
        }
        if out.len() > TEXT_BYTES_MAX + ESCAPED_BYTES_MAX * ops.len() {
            let message = format!(
                "the change of \"{}\" at {} takes its page to {} bytes of text",
                table.name,
                op.timestamp(),
                out.len()
            );
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
        }
        (last_key, last_row) = (key, after);
    }
    Ok(out + "]")
}

fn write_row_id(table: &Table, key: &[u8], out: &mut String) {
    match RelationId::parse(key).filter(|_| table.primary_key.is_empty()) {
        Some((_, id)) => {
            out.push('"');
            for byte in id {
                write!(out, "{byte:02x}").expect(WRITES);
            }
            out.push('"');
        }
        None => out.push_str("null"),
    }
}

struct RowWriter<'a> {
    columns: &'a [Column],
    layout: RowLayout,
    format: SessionFormat,
}

impl<'a> RowWriter<'a> {
    fn new(table: &'a Table, names: CatalogView) -> Self {
        let columns = table.columns.as_slice();
        let types: Vec<_> = columns.iter().map(|column| column.ty).collect();
        let defaults = columns.iter().map(Column::missing_value).collect();
        let format = SessionFormat::new(names);
        Self { columns, layout: RowLayout::new(&types).with_defaults(defaults), format }
    }

    fn write(&self, stored: &[u8]) -> Result<String> {
        let row = self.layout.open(row_of(stored).ok_or_else(damaged)?)?;
        let values = row.values(self.layout.defaults())?;
        let (mut out, mut text) = (String::from("["), String::new());
        for (value, _) in values.iter().zip(self.columns).filter(|(_, column)| !column.is_dropped) {
            if out.len() > 1 {
                out.push(',');
            }
            if value.is_null() {
                out.push_str("null");
            } else {
                text.clear();
                format::write_text(value, &self.format, &mut text);
                write_string(&text, &mut out);
            }
        }
        Ok(out + "]")
    }
}

fn write_string(text: &str, out: &mut String) {
    out.push('"');
    for letter in text.chars() {
        match letter {
            '"' | '\\' => out.extend(['\\', letter]),
            ..' ' => write!(out, "\\u{:04x}", u32::from(letter)).expect(WRITES),
            _ => out.push(letter),
        }
    }
    out.push('"');
}

pub fn damaged() -> Error {
    Error::new(sqlstate::DATA_CORRUPTED, "a page of changes does not decode")
}
