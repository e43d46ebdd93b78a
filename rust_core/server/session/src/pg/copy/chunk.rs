//! The values of COPY rows, and chunks of rows that a SQL worker parses.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_executor::{Chunk, ChunkRows};
use phantom_protocol::pg::copy::reader::{Fields, Position, Reader};
use phantom_protocol::pg::encoding::decode_value;
use phantom_settings::Encoding;
use phantom_statement::copy::{Copy, CopyEndpoint, CopyFormat};
use phantom_types::{Datum, EvalContext, NO_TYPMOD, TypeId, format};

/// Characters of a bad value that its error shows.
const SHOWN_MAX: usize = 100;
/// The size that a row counts for besides its bytes, so that short rows make smaller chunks.
const ROW_BYTES: usize = 32;

/// The target and the encoding of a COPY FROM.
#[derive(Clone, Debug)]
pub struct Input {
    pub copy: Arc<Copy>,
    pub encoding: Encoding,
}

impl Input {
    /// The names and types of the copied columns.
    pub fn columns(&self) -> &[(String, TypeId)] {
        match &self.copy.endpoint {
            CopyEndpoint::Table { columns, .. } => columns,
            CopyEndpoint::Query(_) => unreachable!("only a table takes data"),
        }
    }

    /// A reader for the start of the data.
    pub fn reader(&self) -> Reader {
        let names = self.columns().iter().map(|(name, _)| name.clone()).collect();
        Reader::new(self.copy.form.clone(), names, self.encoding)
    }

    /// Appends the values of a row's fields. The context of an error names the column.
    pub fn convert(
        &self,
        fields: &Fields<'_>,
        eval: &EvalContext,
        values: &mut Vec<Datum>,
    ) -> Result<()> {
        let is_binary = self.copy.form.format == CopyFormat::Binary;
        for (at, (field, (name, ty))) in fields.iter().zip(self.columns()).enumerate() {
            values.push(match field {
                None => Datum::Null,
                Some(bytes) if is_binary => decode_value(self.encoding, Some(*ty), bytes)
                    .and_then(|bytes| format::receive(*ty, &bytes, at + 1, eval))
                    .map_err(|error| error.with_context(format!(", column {name}")))?,
                Some(bytes) => {
                    if let Some(value) = plain_integer(*ty, bytes) {
                        values.push(value);
                        continue;
                    }
                    let text = format::validate_utf8(bytes)?;
                    let context = || format!(", column {name}: \"{text:.SHOWN_MAX$}\"");
                    let value = format::read_text(*ty, NO_TYPMOD, text, eval);
                    value.map_err(|error| error.with_context(context()))?
                }
            });
        }
        Ok(())
    }
}

/// The value of an integer field that has only digits and a minus sign, which most fields of a load are.
fn plain_integer(ty: TypeId, bytes: &[u8]) -> Option<Datum> {
    let number = || {
        let (sign, digits) = bytes.strip_prefix(b"-").map_or((1, bytes), |digits| (-1, digits));
        let add = |sum: i64, digit: &u8| {
            digit.is_ascii_digit().then(|| sum * 10 + i64::from(digit - b'0'))
        };
        // Any 18 digits fit.
        (1..=18)
            .contains(&digits.len())
            .then(|| digits.iter().try_fold(0, add))?
            .map(|magnitude| sign * magnitude)
    };
    match ty {
        TypeId::INT2 => number()?.try_into().ok().map(Datum::Int2),
        TypeId::INT4 => number()?.try_into().ok().map(Datum::Int4),
        TypeId::INT8 => number().map(Datum::Int8),
        _ => None,
    }
}

/// Whole rows, as the client has sent them.
#[derive(Debug)]
pub struct RawRows {
    input: Input,
    /// The reader's position before the first row.
    pub start: Position,
    /// The line on which the last row ends.
    pub last_line: u64,
    pub bytes: Vec<u8>,
    rows: usize,
}

impl RawRows {
    pub fn new(input: Input, start: Position) -> Self {
        Self { input, start, last_line: start.lines, bytes: Vec::new(), rows: 0 }
    }

    /// Appends a row with its line end, and returns the size that it adds.
    pub fn push(&mut self, row: &[u8], last_line: u64) -> usize {
        self.bytes.extend_from_slice(row);
        (self.rows, self.last_line) = (self.rows + 1, last_line);
        row.len() + ROW_BYTES
    }
}

impl Chunk for RawRows {
    fn rows(&self) -> usize {
        self.rows
    }

    fn size_bytes(&self) -> usize {
        self.bytes.len() + self.rows * ROW_BYTES
    }

    fn open(&self) -> Box<dyn ChunkRows> {
        let mut reader = self.input.reader();
        reader.unread(self.start, [self.bytes.as_slice()]);
        Box::new(Parser { input: self.input.clone(), reader })
    }
}

struct Parser {
    input: Input,
    reader: Reader,
}

impl ChunkRows for Parser {
    fn read(&mut self, eval: &EvalContext, values: &mut Vec<Datum>) -> Result<bool> {
        let Some(fields) = self.reader.next(true)? else { return Ok(false) };
        self.input.convert(&fields, eval, values).map(|()| true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_integers_in_range_bypass_the_input_function() {
        assert_eq!(plain_integer(TypeId::INT2, b"-32768"), Some(Datum::Int2(i16::MIN)));
        assert_eq!(plain_integer(TypeId::INT4, b"007"), Some(Datum::Int4(7)));
        assert_eq!(plain_integer(TypeId::INT2, b"32768"), None);
        assert_eq!(plain_integer(TypeId::TEXT, b"1"), None);
        for other in ["", "-", "--1", " 1", "1 ", "1.0", "9999999999999999999"] {
            assert_eq!(plain_integer(TypeId::INT8, other.as_bytes()), None, "{other}");
        }
    }
}
