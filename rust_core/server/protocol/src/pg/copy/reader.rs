//! An incremental parser for the rows of COPY FROM STDIN.

use std::borrow::Cow;

use phantom_base::{Error, Result, sqlstate};
use phantom_settings::Encoding;
use phantom_statement::copy::{CopyForm, CopyFormat, ForceOptions, Header};

use crate::pg::codec::MESSAGE_BYTES_MAX;
use crate::pg::encoding::decode;

/// The signature that starts the binary format.
const SIGNATURE: &[u8] = b"PGCOPY\n\xff\r\n\0";
/// The line that ends text and CSV data.
const END_MARKER: &[u8] = b"\\.";

/// The raw fields of a row; `None` is NULL.
pub type Fields<'a> = Vec<Option<Cow<'a, [u8]>>>;

fn format_error(message: impl Into<String>) -> Error {
    Error::new(sqlstate::BAD_COPY_FILE_FORMAT, message)
}

fn unexpected_end() -> Error {
    format_error("unexpected EOF in COPY data")
}

/// The state of a reader between two rows.
#[derive(Clone, Copy, Debug)]
pub struct Position {
    /// The lines before it.
    pub lines: u64,
    line_end: Option<u8>,
}

/// The result of `Reader::skip`.
pub enum Skipped<'a> {
    /// A row that was not parsed.
    Row {
        /// The position before the row.
        start: Position,
        /// The row with its line end.
        bytes: &'a [u8],
        /// The line on which the row ends.
        last_line: u64,
    },
    /// More input is needed.
    Incomplete,
    /// The end of the data or an error follows, which `Reader::next` reports.
    NoRow,
}

/// Splits COPY data into rows and fields.
pub struct Reader {
    form: CopyForm,
    columns: Vec<String>,
    encoding: Encoding,
    buffer: Vec<u8>,
    /// The last line in UTF-8, if it had to be converted.
    decoded: Vec<u8>,
    /// The last byte of every line, CR or LF, once the first line has ended.
    line_end: Option<u8>,
    /// Line ends inside the quotes of the unfinished row.
    quoted_lines: u64,
    /// The offset of the next row, and the offset up to which it has been scanned.
    start: usize,
    at: usize,
    /// Whether `at` is inside quotes.
    is_quoted: bool,
    /// Whether the header has been consumed.
    has_begun: bool,
    /// Whether the end marker was read. Later input is ignored.
    has_ended: bool,
    /// Lines that were read, or rows of binary data.
    lines: u64,
}

impl Reader {
    /// Creates a reader for rows with these columns.
    pub fn new(form: CopyForm, columns: Vec<String>, encoding: Encoding) -> Self {
        let (buffer, has_begun, has_ended) = (Vec::new(), false, false);
        Self {
            form,
            columns,
            encoding,
            buffer,
            decoded: Vec::new(),
            line_end: None,
            quoted_lines: 0,
            start: 0,
            at: 0,
            is_quoted: false,
            has_begun,
            has_ended,
            lines: 0,
        }
    }

    /// The 1-based number of the line on which the last row ended.
    pub fn lines(&self) -> u64 {
        self.lines
    }

    /// The size of the input that is not read yet.
    pub fn unread_bytes(&self) -> usize {
        self.buffer.len() - self.start
    }

    /// Buffers more input.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.buffer.drain(..self.start);
        self.at -= self.start;
        self.start = 0;
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the next complete row. `is_all` means that no more input will come.
    ///
    /// # Errors
    /// `22P04` for malformed data, `54000` for a row that is too long, `22P05` for a byte that the encoding
    /// does not define.
    pub fn next(&mut self, is_all: bool) -> Result<Option<Fields<'_>>> {
        if self.has_ended {
            self.start = self.buffer.len();
            self.at = self.start;
            return Ok(None);
        }
        if !self.pass_header(is_all)? {
            return Ok(None);
        }
        if self.form.format == CopyFormat::Binary {
            return self.next_binary(is_all);
        }

        // Read and decode one line of text or CSV.
        let Some((from, to)) = self.line(is_all)? else { return Ok(None) };
        let line = match decode(self.encoding, &self.buffer[from..to])? {
            Cow::Borrowed(line) => line,
            Cow::Owned(line) => {
                self.decoded = line;
                &self.decoded
            }
        };
        if line == END_MARKER {
            self.has_ended = true;
            return Ok(None);
        }

        // Split it, and apply FORCE_NOT_NULL and FORCE_NULL.
        let mut fields = self.checked(self.fields(line)?)?;
        let ForceOptions { not_null, null, .. } = &self.form.forced;
        if not_null.is_some() || null.is_some() {
            let marker = self.form.null.as_bytes();
            for (field, name) in fields.iter_mut().zip(&self.columns) {
                match field {
                    None if ForceOptions::applies(not_null.as_ref(), name) => {
                        *field = Some(marker.into());
                    }
                    Some(value)
                        if **value == *marker && ForceOptions::applies(null.as_ref(), name) =>
                    {
                        *field = None;
                    }
                    _ => {}
                }
            }
        }
        Ok(Some(fields))
    }

    /// Consumes the next complete row without splitting it into fields.
    pub fn skip(&mut self, is_all: bool) -> Skipped<'_> {
        let mut before = (self.start, self.position());
        let is_row = match self.pass_header(is_all) {
            Ok(true) if !self.has_ended => {
                before = (self.start, self.position());
                self.pass_row(is_all)
            }
            Ok(false) => Ok(None),
            Ok(true) | Err(_) => Ok(Some(false)),
        };
        let (from, start) = before;
        match is_row {
            Ok(Some(true)) => {
                Skipped::Row { start, bytes: &self.buffer[from..self.start], last_line: self.lines }
            }
            Ok(None) if !is_all => Skipped::Incomplete,
            _ => {
                self.go_back(from, start);
                Skipped::NoRow
            }
        }
    }

    /// Puts back the rows that were skipped since `start`.
    pub fn unread<'a>(&mut self, start: Position, rows: impl IntoIterator<Item = &'a [u8]>) {
        let rest = std::mem::take(&mut self.buffer);
        for bytes in rows {
            self.buffer.extend_from_slice(bytes);
        }
        self.buffer.extend_from_slice(&rest[self.start..]);
        self.has_begun = true;
        self.go_back(0, start);
    }

    fn position(&self) -> Position {
        Position { lines: self.lines, line_end: self.line_end }
    }

    /// Returns to a position, which lies at `offset` in the buffer.
    fn go_back(&mut self, offset: usize, Position { lines, line_end }: Position) {
        (self.start, self.at, self.lines, self.line_end) = (offset, offset, lines, line_end);
        (self.is_quoted, self.quoted_lines) = (false, 0);
    }

    /// Consumes the header, unless that is done. Returns false while it is incomplete.
    fn pass_header(&mut self, is_all: bool) -> Result<bool> {
        if self.has_begun {
            return Ok(true);
        }
        if self.form.format == CopyFormat::Binary {
            let Some(length) = binary_head(&self.buffer)? else {
                self.check_length(self.buffer.len())?;
                return if is_all { Err(unexpected_end()) } else { Ok(false) };
            };
            (self.start, self.at) = (length, length);
        } else if self.form.header != Header::Absent {
            let Some((from, to)) = self.line(is_all)? else { return Ok(false) };
            if self.form.header == Header::Match {
                self.check_header(&decode(self.encoding, &self.buffer[from..to])?)?;
            }
        }
        self.has_begun = true;
        Ok(true)
    }

    /// Consumes a row or the end marker, and returns whether it was a row; `None` if it is incomplete.
    fn pass_row(&mut self, is_all: bool) -> Result<Option<bool>> {
        if self.form.format != CopyFormat::Binary {
            return Ok(self.line(is_all)?.map(|(from, to)| self.buffer[from..to] != *END_MARKER));
        }
        self.check_length(binary_row_bytes(&self.buffer[self.start..]))?;
        let Some((row, length)) = binary_row(&self.buffer[self.start..])? else { return Ok(None) };
        let is_row = row.is_some();
        self.start += length;
        (self.at, self.lines) = (self.start, self.lines + 1);
        Ok(Some(is_row))
    }

    fn fields<'a>(&self, line: &'a [u8]) -> Result<Fields<'a>> {
        let is_csv = self.form.format == CopyFormat::Csv;
        let is_plain = !line.contains(if is_csv { &self.form.quote } else { &b'\\' });
        Ok(match self.form.format {
            _ if is_plain => self.plain_fields(line),
            CopyFormat::Csv => csv_fields(line, &self.form)?,
            _ => text_fields(line, &self.form),
        })
    }

    /// HEADER MATCH: the line must name the copied columns, in their order.
    fn check_header(&self, line: &[u8]) -> Result<()> {
        let (names, wanted) = (self.fields(line)?, self.columns.len());
        if names.len() != wanted {
            return Err(format_error(format!(
                "wrong number of fields in header line: got {}, expected {wanted}",
                names.len()
            )));
        }
        for (number, (name, column)) in (1..).zip(names.iter().zip(&self.columns)) {
            let got = match name {
                Some(name) if **name == *column.as_bytes() => continue,
                Some(name) => format!("\"{}\"", String::from_utf8_lossy(name)),
                None => format!("null value (\"{}\")", self.form.null),
            };
            return Err(format_error(format!(
                "column name mismatch in header line field {number}: got {got}, expected \"{column}\""
            )));
        }
        Ok(())
    }

    /// The fields of a line without quotes or backslashes, the common case. They are borrowed in
    /// place.
    fn plain_fields<'a>(&self, line: &'a [u8]) -> Fields<'a> {
        let mut fields = Vec::with_capacity(self.columns.len());
        let values = line.split(|byte| *byte == self.form.delimiter);
        fields.extend(values.map(|raw| (raw != self.form.null.as_bytes()).then(|| raw.into())));
        fields
    }

    fn checked<'a>(&self, fields: Fields<'a>) -> Result<Fields<'a>> {
        if let Some(missing) = self.columns.get(fields.len()) {
            return Err(format_error(format!("missing data for column \"{missing}\"")));
        }
        if fields.len() > self.columns.len() {
            return Err(format_error("extra data after last expected column"));
        }
        Ok(fields)
    }

    /// The next whole line, without its end.
    fn line(&mut self, is_all: bool) -> Result<Option<(usize, usize)>> {
        let is_csv = self.form.format == CopyFormat::Csv;
        let special = if is_csv { [self.form.quote, self.form.escape] } else { [b'\\'; 2] };
        loop {
            self.at += plain_len(self.buffer.get(self.at..).unwrap_or_default(), special);
            let Some(byte) = self.buffer.get(self.at).copied() else { break };
            // The meaning of a backslash or a carriage return depends on the byte after it.
            let is_last = || self.at + 1 == self.buffer.len() && !is_all;
            match byte {
                b'\\' if !is_csv && is_last() => break,
                b'\\' if !is_csv => self.at += 1,
                _ if is_csv && byte == self.form.quote => self.is_quoted = !self.is_quoted,
                _ if is_csv && self.is_quoted && byte == self.form.escape => self.at += 1,
                b'\r' if !self.is_quoted && is_last() => break,
                b'\r' | b'\n' if !self.is_quoted => return self.end_line(byte).map(Some),
                b'\r' | b'\n' => {
                    self.quoted_lines += u64::from(byte == self.line_end.unwrap_or(b'\n'));
                }
                _ => {}
            }
            self.at += 1;
        }
        self.check_length(self.buffer.len() - self.start)?;
        // Without a line end, the buffer holds a whole line only at the end of the input.
        if !is_all || self.start == self.buffer.len() {
            return Ok(None);
        }
        self.lines += 1 + std::mem::take(&mut self.quoted_lines);
        if self.is_quoted {
            return Err(format_error("unterminated CSV quoted field"));
        }
        let whole = (self.start, self.buffer.len());
        (self.start, self.at) = (whole.1, whole.1);
        Ok(Some(whole))
    }

    /// Ends the line at `byte`, a CR or LF outside quotes. The first line decides whether lines end in a
    /// lone CR or in LF; a CR may precede any LF.
    fn end_line(&mut self, byte: u8) -> Result<(usize, usize)> {
        self.check_length(self.at - self.start)?;
        self.lines += 1 + std::mem::take(&mut self.quoted_lines);
        let is_pair = self.buffer[self.at..].starts_with(b"\r\n") && self.line_end != Some(b'\r');
        let end = if is_pair { b'\n' } else { byte };
        if *self.line_end.get_or_insert(end) != end {
            let (name, escaped) =
                if end == b'\r' { ("carriage return", "\\r") } else { ("newline", "\\n") };
            return Err(if self.form.format == CopyFormat::Csv {
                format_error(format!("unquoted {name} found in data"))
                    .with_hint(format!("Use quoted CSV field to represent {name}."))
            } else {
                format_error(format!("literal {name} found in data"))
                    .with_hint(format!("Use \"{escaped}\" to represent {name}."))
            });
        }
        let line = (self.start, self.at);
        self.at += 1 + usize::from(is_pair);
        self.start = self.at;
        Ok(line)
    }

    /// Refuses a row once more than `MESSAGE_BYTES_MAX` of it has arrived. `lines` is then its first
    /// line.
    fn check_length(&mut self, bytes: usize) -> Result<()> {
        if bytes <= MESSAGE_BYTES_MAX {
            return Ok(());
        }
        self.lines += 1;
        let hint = match self.form.format {
            CopyFormat::Csv => "Look for a quote that is never closed in this line.",
            CopyFormat::Text | CopyFormat::Binary => "Check the FORMAT of the data.",
        };
        let message = format!("row of COPY data is longer than {MESSAGE_BYTES_MAX} bytes");
        Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message).with_hint(hint))
    }

    fn next_binary(&mut self, is_all: bool) -> Result<Option<Fields<'_>>> {
        let cut = || if is_all { Err(unexpected_end()) } else { Ok(None) };
        self.check_length(binary_row_bytes(&self.buffer[self.start..]))?;
        let rest = &self.buffer[self.start..];
        if rest.is_empty() {
            // The trailer is optional, and pgx omits it.
            return Ok(None);
        }
        let Some((row, length)) = binary_row(rest)? else { return cut() };
        self.start += length;
        self.at = self.start;
        self.has_ended = row.is_none();
        self.lines += u64::from(row.is_some());
        row.map(|fields| self.checked(fields)).transpose()
    }
}

/// The number of bytes before the first that is CR, LF or one of `special`.
fn plain_len(bytes: &[u8], special: [u8; 2]) -> usize {
    let is_special =
        |byte: u8| byte == b'\n' || byte == b'\r' || byte == special[0] || byte == special[1];
    // Without an early exit, the compiler compares a whole block at once.
    let is_plain =
        |block: &&[u8; 16]| block.iter().map(|byte| u8::from(is_special(*byte))).max() == Some(0);
    let in_blocks = bytes.as_chunks().0.iter().take_while(is_plain).count() * 16;
    in_blocks + bytes[in_blocks..].iter().take_while(|byte| !is_special(**byte)).count()
}

/// The next part of binary data and its length; `None` if it is still incomplete.
type BinaryPart<'a> = Option<(Option<Fields<'a>>, usize)>;

fn number<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..at + N)?.try_into().ok()
}

/// The length of the header (signature, flags, extension), once it is complete.
fn binary_head(bytes: &[u8]) -> Result<Option<usize>> {
    let begins = bytes.len().min(SIGNATURE.len());
    if bytes[..begins] != SIGNATURE[..begins] {
        return Err(format_error("COPY file signature not recognized"));
    }
    let Some(length) = number(bytes, SIGNATURE.len() + 4).map(u32::from_be_bytes) else {
        return Ok(None);
    };
    let end = SIGNATURE.len() + 8 + length as usize;
    Ok((bytes.len() >= end).then_some(end))
}

/// The minimum length of the next row, from the field lengths received so far.
fn binary_row_bytes(bytes: &[u8]) -> usize {
    let mut end = 2;
    for _ in 0..number(bytes, 0).map_or(0, i16::from_be_bytes) {
        let length = number(bytes, end).map(i32::from_be_bytes);
        let Some(length) = length.filter(|length| *length >= -1) else { break };
        end += 4 + usize::try_from(length).unwrap_or(0);
    }
    end
}

/// A row, or the end mark.
fn binary_row(bytes: &[u8]) -> Result<BinaryPart<'_>> {
    let Some(count) = number(bytes, 0).map(i16::from_be_bytes) else { return Ok(None) };
    if count == -1 {
        return Ok(Some((None, 2)));
    }
    let mut at = 2;
    let mut fields = Vec::with_capacity(usize::try_from(count).unwrap_or(0));
    for _ in 0..count {
        let Some(length) = number(bytes, at).map(i32::from_be_bytes) else { return Ok(None) };
        at += 4;
        if length < -1 {
            return Err(format_error("invalid field size"));
        }
        let Ok(length) = usize::try_from(length) else {
            fields.push(None);
            continue;
        };
        let Some(value) = bytes.get(at..at + length) else { return Ok(None) };
        fields.push(Some(value.into()));
        at += length;
    }
    Ok(Some((Some(fields), at)))
}

fn text_fields<'a>(line: &'a [u8], form: &CopyForm) -> Fields<'a> {
    let mut fields = Vec::new();
    let (mut start, mut at) = (0, 0);
    loop {
        match line.get(at) {
            Some(b'\\') => at += 2,
            Some(byte) if *byte != form.delimiter => at += 1,
            end => {
                let raw = line.get(start..at).unwrap_or(&line[start..]);
                fields.push((raw != form.null.as_bytes()).then(|| without_backslashes(raw)));
                if end.is_none() {
                    return fields;
                }
                (start, at) = (at + 1, at + 1);
            }
        }
    }
}

fn without_backslashes(raw: &[u8]) -> Cow<'_, [u8]> {
    if !raw.contains(&b'\\') {
        return raw.into();
    }

    let mut value = Vec::with_capacity(raw.len());
    let mut bytes = raw.iter().copied().peekable();
    while let Some(byte) = bytes.next() {
        if byte != b'\\' {
            value.push(byte);
            continue;
        }

        // A backslash at the very end stands for itself.
        let Some(meant) = bytes.next() else {
            value.push(b'\\');
            break;
        };

        // A numeric escape has up to three octal or two hexadecimal digits.
        let is_hex = bytes.peek().is_some_and(u8::is_ascii_hexdigit);
        let mut digits = |first: u32, radix: u32, most: usize| {
            let mut number = first;
            for _ in 0..most {
                let digit = bytes.peek().and_then(|byte| char::from(*byte).to_digit(radix));
                let Some(digit) = digit else { break };
                bytes.next();
                number = number * radix + digit;
            }
            (number & 0xFF) as u8
        };
        value.push(match meant {
            b'b' => 8,
            b'f' => 12,
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'v' => 11,
            b'0'..=b'7' => digits(u32::from(meant - b'0'), 8, 2),
            b'x' if is_hex => digits(0, 16, 2),
            other => other,
        });
    }
    value.into()
}

fn csv_fields(line: &[u8], form: &CopyForm) -> Result<Fields<'static>> {
    let mut fields = Vec::new();
    let (mut value, mut was_quoted, mut is_quoted) = (Vec::new(), false, false);
    let mut bytes = line.iter().copied().peekable();

    loop {
        let byte = bytes.next();
        match byte {
            Some(byte) if is_quoted => {
                let next = bytes.peek().copied();
                let is_escaped = next == Some(form.quote) || next == Some(form.escape);
                if byte == form.escape && is_escaped {
                    value.extend(bytes.next());
                } else if byte == form.quote {
                    is_quoted = false;
                } else {
                    value.push(byte);
                }
            }
            None if is_quoted => return Err(format_error("unterminated CSV quoted field")),
            Some(byte) if byte == form.quote => (is_quoted, was_quoted) = (true, true),
            Some(byte) if byte != form.delimiter => value.push(byte),
            _ => {
                // The field ends here. Only an unquoted one can be NULL.
                let is_null = !was_quoted && value == form.null.as_bytes();
                let value = std::mem::take(&mut value);
                fields.push((!is_null).then_some(value.into()));
                was_quoted = false;
                if byte.is_none() {
                    return Ok(fields);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn form(format: CopyFormat) -> CopyForm {
        let is_csv = format == CopyFormat::Csv;
        let (delimiter, null) = if is_csv { (b',', "") } else { (b'\t', "\\N") };
        let (quote, escape) = (b'"', b'"');
        CopyForm {
            format,
            delimiter,
            null: null.into(),
            header: Header::Absent,
            forced: ForceOptions::default(),
            quote,
            escape,
            encoding: None,
        }
    }

    type Row = Vec<Option<Vec<u8>>>;

    fn owned(fields: Fields<'_>) -> Row {
        fields.into_iter().map(|field| field.map(Cow::into_owned)).collect()
    }

    /// All rows, however the bytes are split.
    fn rows(form: &CopyForm, columns: usize, bytes: &[u8]) -> Result<Vec<Row>> {
        let names: Vec<String> = (0..columns).map(|n| format!("c{n}")).collect();
        let read = |piece: usize| {
            let (mut reader, mut rows) =
                (Reader::new(form.clone(), names.clone(), Encoding::Utf8), Vec::new());
            for part in bytes.chunks(piece) {
                reader.feed(part);
                while let Some(row) = reader.next(false)? {
                    rows.push(owned(row));
                }
            }
            while let Some(row) = reader.next(true)? {
                rows.push(owned(row));
            }
            Ok(rows)
        };
        let whole = read(bytes.len().max(1));
        for piece in 1..bytes.len().min(20) {
            assert_eq!(read(piece), whole, "in pieces of {piece}");
            assert_eq!(
                rows_of_chunks(form, &names, bytes, piece),
                whole,
                "cut in pieces of {piece}"
            );
        }
        whole
    }

    /// All rows, where each that can be skipped is parsed as a chunk by a reader of its own.
    fn rows_of_chunks(
        form: &CopyForm,
        names: &[String],
        bytes: &[u8],
        piece: usize,
    ) -> Result<Vec<Row>> {
        let new = || Reader::new(form.clone(), names.to_vec(), Encoding::Utf8);
        let (mut reader, mut rows) = (new(), Vec::new());
        for part in bytes.chunks(piece).chain([&[][..]]) {
            reader.feed(part);
            while let Skipped::Row { start, bytes, last_line } = reader.skip(part.is_empty()) {
                let mut chunk = new();
                chunk.unread(start, [bytes]);
                rows.push(owned(chunk.next(true)?.unwrap()));
                assert_eq!(chunk.lines(), last_line);
                assert!(chunk.next(true)?.is_none());
            }
        }
        assert!(reader.next(true)?.is_none(), "only an end or an error is left");
        Ok(rows)
    }

    fn some(values: &[&str]) -> Row {
        let value = |value: &&str| (*value != "NULL").then(|| value.as_bytes().to_vec());
        values.iter().map(value).collect()
    }

    #[test]
    fn text_has_backslashes() {
        let text = form(CopyFormat::Text);
        let found =
            rows(&text, 2, b"1\tone\\ttwo\r\n2\t\\N\n3\t\\x41\\102\\\\N\n\\.\nrest").unwrap();
        assert_eq!(found, [some(&["1", "one\ttwo"]), some(&["2", "NULL"]), some(&["3", "AB\\N"])]);
        assert_eq!(rows(&text, 1, b"last").unwrap(), [some(&["last"])]);
        let error = |bytes| rows(&text, 2, bytes).unwrap_err().message.clone();
        assert_eq!(error(b"1\n"), "missing data for column \"c1\"");
        assert_eq!(error(b"1\t2\t3\n"), "extra data after last expected column");
    }

    #[test]
    fn csv_has_quotes() {
        let csv = CopyForm { header: Header::Present, ..form(CopyFormat::Csv) };
        let found = rows(&csv, 2, b"a,b\n1,\"x\"\"y,\nz\"\n,\"\"\n").unwrap();
        assert_eq!(found, [some(&["1", "x\"y,\nz"]), some(&["NULL", ""])]);
        let error = rows(&csv, 2, b"a,b\n1,\"x").unwrap_err();
        assert_eq!(error.message, "unterminated CSV quoted field");
        let other = CopyForm { quote: b'\'', escape: b'\\', ..form(CopyFormat::Csv) };
        assert_eq!(rows(&other, 1, b"'it\\'s'\n").unwrap(), [some(&["it's"])]);
    }

    #[test]
    fn binary_has_lengths() {
        let binary = form(CopyFormat::Binary);
        let mut bytes = [SIGNATURE, &[0; 8]].concat();
        bytes.extend([0, 2, 0, 0, 0, 1, b'x', 0xFF, 0xFF, 0xFF, 0xFF]);
        let cut = &bytes[..bytes.len() - 1];
        assert_eq!(rows(&binary, 2, cut).unwrap_err().message, "unexpected EOF in COPY data");
        assert_eq!(rows(&binary, 2, &bytes).unwrap(), [some(&["x", "NULL"])], "no end is marked");
        bytes.extend([0xFF, 0xFF]);
        assert_eq!(rows(&binary, 2, &bytes).unwrap(), [some(&["x", "NULL"])]);
        assert!(rows(&binary, 2, b"text").is_err());
    }

    #[test]
    fn fuzzed_data_is_read_alike_however_it_is_split() {
        let samples: [(CopyFormat, &[u8]); 3] = [
            (CopyFormat::Text, b"1\tone\\ttwo\n2\t\\N\n3\t\\x41\\102\\\\\n\\.\n"),
            (CopyFormat::Csv, b"1,\"a \"\"b\"\"\r\nc\"\r\n2,\r\n3,\"\"\r\n\\.\r\n"),
            (
                CopyFormat::Binary,
                b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\0\x02\0\0\0\x01a\xff\xff\xff\xff\xff\xff",
            ),
        ];
        for (format, sample) in samples {
            phantom_base::fuzz::run(&[sample], |input| drop(rows(&form(format), 2, input)));
        }
    }
}
