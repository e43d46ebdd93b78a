//! The state of `string_agg` and the JSON aggregates: one text, to which each row appends a piece.
//!
//! Every piece includes its leading delimiter, because the first piece is known only after all
//! states are combined.

use phantom_base::Result;
use phantom_base::bytes::Reader;
use phantom_types::{Datum, SessionFormat, TypeId, ValueRef};

use crate::aggregates::errors::{corrupt, short};
use crate::aggregates::registry::Function;
use crate::builtins::json::pieces::{
    DELIMITER, LINE_DELIMITER, whole, write_element, write_member,
};

/// The pieces of a group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pieces {
    bytes: Vec<u8>,
    /// The offset of the first piece, after its delimiter; `None` while there is none.
    start: Option<usize>,
}

impl Pieces {
    /// Adds a row's piece, and returns the bytes that it allocated. Fails with 22023 for an invalid
    /// object key.
    pub fn add(
        &mut self,
        function: Function,
        (first, second): (ValueRef<'_>, ValueRef<'_>),
        format: &SessionFormat,
    ) -> Result<usize> {
        if function == Function::Joined {
            return Ok(match first {
                ValueRef::Null => 0,
                _ => self.push(bytes_of(second), bytes_of(first)),
            });
        }
        let mut piece = String::new();
        let delimiter = if function == Function::JsonObject {
            write_member(first, second, format, &mut piece)?;
            DELIMITER
        } else if function == Function::JsonRows && !first.is_null() {
            write_element(first, format, &mut piece);
            LINE_DELIMITER
        } else {
            write_element(first, format, &mut piece)
        };
        Ok(self.push(delimiter.as_bytes(), piece.as_bytes()))
    }

    fn push(&mut self, delimiter: &[u8], piece: &[u8]) -> usize {
        let before = self.bytes.capacity();
        self.bytes.extend_from_slice(delimiter);
        self.start.get_or_insert(self.bytes.len());
        self.bytes.extend_from_slice(piece);
        self.bytes.capacity() - before
    }

    /// Appends the pieces of `other`, and returns the bytes that it allocated.
    pub fn append(&mut self, other: &Self) -> usize {
        let Some(start) = other.start else { return 0 };
        let (delimiter, pieces) = other.bytes.split_at(start);
        self.push(delimiter, pieces)
    }

    /// The value of type `ty`; NULL for no pieces.
    pub fn finish(&self, function: Function, ty: TypeId) -> Result<Datum> {
        let Some(start) = self.start else { return Ok(Datum::Null) };
        let pieces = &self.bytes[start..];
        if ty == TypeId::BYTEA {
            return Ok(Datum::Bytes(pieces.into()));
        }
        let text =
            std::str::from_utf8(pieces).map_err(|_| corrupt("has text that is not UTF-8"))?;
        match function {
            Function::JsonArray | Function::JsonRows => whole(format!("[{text}]"), ty),
            Function::JsonObject => whole(format!("{{ {text} }}"), ty),
            _ => Ok(Datum::text(text)),
        }
    }

    /// Serializes the pieces, prefixed with the length of the first delimiter.
    pub fn write(&self, out: &mut Vec<u8>) {
        if let Some(start) = self.start {
            out.extend_from_slice(&(start as u32).to_le_bytes());
            out.extend_from_slice(&self.bytes);
        }
    }

    /// Deserializes a state from the remaining bytes.
    pub fn read(reader: &mut Reader<'_>) -> Result<Self> {
        if reader.is_empty() {
            return Ok(Self::default());
        }
        let start = reader.u32().map_err(short)? as usize;
        let bytes = reader.take(reader.rest().len()).map_err(short)?.to_vec();
        if start > bytes.len() {
            return Err(corrupt("has an unterminated delimiter"));
        }
        Ok(Self { bytes, start: Some(start) })
    }
}

/// The bytes of a `text` or `bytea`; empty for NULL.
fn bytes_of(value: ValueRef<'_>) -> &[u8] {
    match value {
        ValueRef::Text(text) => text.as_bytes(),
        ValueRef::Bytes(bytes) => bytes,
        ValueRef::Null => &[],
        other => panic!("expected text, got {other:?}"),
    }
}
