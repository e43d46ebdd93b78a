//! The client side of the PostgreSQL protocol, for sessions that run inside a node.
//!
//! A *call* is one or more statements followed by Sync. `Caller` writes its messages and parses
//! the session's output into rows. Statements are prepared on first use and kept by their text.
//! Results are in binary format. The session is trusted, so its output is not validated.

use phantom_base::{Error, Map, Result, SqlState, sqlstate};

/// The most statements that stay prepared. Beyond it, all are prepared again.
const PREPARED_MAX: usize = 512;
/// The most bytes of rows that one call returns.
pub const RESULT_BYTES_MAX: usize = 64 << 20;

/// A parameter's value. Its type is inferred from the statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Parameter<'a> {
    /// NULL.
    Null,
    /// A value in its type's binary format.
    Binary(&'a [u8]),
    /// A value in its type's text format.
    Text(&'a [u8]),
    /// A `bigint`.
    Int8(i64),
}

/// A row's values in binary format; `None` is NULL.
pub type Row = Vec<Option<Vec<u8>>>;

/// The result of one statement.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rows {
    /// The name and type OID of each column, if a description was requested.
    pub columns: Vec<(String, u32)>,
    /// The returned rows.
    pub rows: Vec<Row>,
    /// The number of rows that were returned or written.
    pub count: u64,
}

/// The end of a call.
#[derive(Clone, Debug)]
pub struct CallOutcome {
    /// One result for each statement, or the first error.
    pub results: Result<Vec<Rows>>,
    /// Whether the session is now inside a transaction block, even a failed one.
    pub is_in_block: bool,
}

/// The client of one session.
#[derive(Debug, Default)]
pub struct Caller {
    /// The names of prepared statements, by text.
    prepared: Map<Box<str>, Box<str>>,
    out: Vec<u8>,
    /// The length of the prefix of `out` that the session has consumed.
    sent: usize,
    /// The start of a message whose rest has not arrived.
    partial: Vec<u8>,
    current: Rows,
    results: Vec<Rows>,
    result_bytes: usize,
    error: Option<Error>,
}

impl Caller {
    /// Adds a statement to the call. `text` has no NUL, and there are at most 65,535 parameters.
    pub fn add(&mut self, text: &str, parameters: &[Parameter<'_>], describes: bool) {
        if !self.prepared.contains_key(text) {
            self.prepare(text);
        }
        let name = self.prepared.get(text).expect("the statement is prepared");
        let count = u16::try_from(parameters.len()).expect("the caller has checked the count");
        // Bind: the unnamed portal, the statement's name, each parameter's format, and then their values.
        message(&mut self.out, b'B', |out| {
            out.push(0);
            string(out, name);
            out.extend(count.to_be_bytes());
            for parameter in parameters {
                out.extend([0, u8::from(!matches!(parameter, Parameter::Text(_)))]);
            }
            out.extend(count.to_be_bytes());
            for parameter in parameters {
                match parameter {
                    Parameter::Null => out.extend((-1_i32).to_be_bytes()),
                    Parameter::Binary(bytes) | Parameter::Text(bytes) => value(out, bytes),
                    Parameter::Int8(number) => value(out, &number.to_be_bytes()),
                }
            }
            // One result format, binary, for all columns.
            out.extend([0, 1, 0, 1]);
        });
        if describes {
            message(&mut self.out, b'D', |out| out.extend(b"P\0"));
        }
        // Execute the unnamed portal, without a row limit.
        message(&mut self.out, b'E', |out| out.extend([0; 5]));
    }

    fn prepare(&mut self, text: &str) {
        if self.prepared.len() >= PREPARED_MAX {
            self.prepared.clear();
        }
        // Names are reused after the map is cleared, so the name's last statement is closed first.
        let name = self.prepared.len().to_string();
        message(&mut self.out, b'C', |out| {
            out.push(b'S');
            string(out, &name);
        });
        message(&mut self.out, b'P', |out| {
            string(out, &name);
            string(out, text);
            out.extend([0, 0]);
        });
        self.prepared.insert(text.into(), name.into());
    }

    /// Ends the call's statements.
    pub fn sync(&mut self) {
        message(&mut self.out, b'S', |_| {});
    }

    /// Makes a whole call of a text that may hold several statements, without parameters.
    pub fn query(&mut self, text: &str) {
        message(&mut self.out, b'Q', |out| string(out, text));
    }

    /// The bytes that the session has yet to consume.
    pub fn unsent(&self) -> &[u8] {
        &self.out[self.sent..]
    }

    /// Records that the session has consumed `count` bytes.
    pub fn mark_sent(&mut self, count: usize) {
        self.sent += count;
        if self.sent == self.out.len() {
            self.out.clear();
            self.out.shrink_to(4 << 10);
            self.sent = 0;
        }
    }

    /// Parses output of the session. Returns the end of the call once it has arrived.
    pub fn receive(&mut self, mut bytes: Vec<u8>) -> Option<CallOutcome> {
        if !self.partial.is_empty() {
            self.partial.append(&mut bytes);
            bytes = std::mem::take(&mut self.partial);
        }
        let (mut rest, mut outcome) = (&bytes[..], None);
        while let Some((&[kind, a, b, c, d], after)) = rest.split_first_chunk()
            && let Some((body, after)) =
                after.split_at_checked(u32::from_be_bytes([a, b, c, d]) as usize - 4)
        {
            rest = after;
            match kind {
                b'T' => self.current.columns = columns_of(body),
                b'D' => self.add_row(body),
                b'C' | b'I' => {
                    self.current.count = count_of(body);
                    self.results.push(std::mem::take(&mut self.current));
                }
                b'E' => _ = self.error.get_or_insert_with(|| error_of(body)),
                b'Z' => outcome = Some(self.end(body != b"I")),
                _ => {}
            }
        }
        if !rest.is_empty() {
            bytes.drain(..bytes.len() - rest.len());
            self.partial = bytes;
        }
        outcome
    }

    fn add_row(&mut self, body: &[u8]) {
        self.result_bytes += body.len();
        if self.result_bytes <= RESULT_BYTES_MAX {
            self.current.rows.push(row_of(body));
        } else if self.error.is_none() {
            let message = format!("a result exceeds the limit of {RESULT_BYTES_MAX} bytes");
            self.error = Some(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
        }
    }

    fn end(&mut self, is_in_block: bool) -> CallOutcome {
        let results = std::mem::take(&mut self.results);
        (self.current, self.result_bytes) = (Rows::default(), 0);
        let Some(error) = self.error.take() else {
            return CallOutcome { results: Ok(results), is_in_block };
        };
        // The session has skipped every Parse after the error, and a statement may be outdated.
        self.prepared.clear();
        CallOutcome { results: Err(error), is_in_block }
    }

    /// Ends a call whose session has ended first. Its statements may have taken effect.
    pub fn abandon(&mut self) -> CallOutcome {
        let why =
            self.error.take().map_or_else(|| "no reason".to_owned(), |error| error.message.clone());
        let message = format!("the session ended during a statement: {why}");
        self.error = Some(Error::new(sqlstate::STATEMENT_COMPLETION_UNKNOWN, message));
        self.end(false)
    }
}

fn message(out: &mut Vec<u8>, kind: u8, body: impl FnOnce(&mut Vec<u8>)) {
    out.extend([kind, 0, 0, 0, 0]);
    let start = out.len() - 4;
    body(out);
    let length = (out.len() - start) as u32;
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

fn string(out: &mut Vec<u8>, text: &str) {
    out.extend_from_slice(text.as_bytes());
    out.push(0);
}

fn value(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend((bytes.len() as u32).to_be_bytes());
    out.extend_from_slice(bytes);
}

/// Parses a RowDescription. After its name, each field has 18 bytes, with the type at offset 6.
fn columns_of(body: &[u8]) -> Vec<(String, u32)> {
    let (mut rest, mut columns) = (&body[2..], Vec::new());
    while let Some(end) = rest.iter().position(|byte| *byte == 0) {
        let (name, field) = (&rest[..end], &rest[end + 1..]);
        let oid = u32::from_be_bytes([field[6], field[7], field[8], field[9]]);
        columns.push((String::from_utf8_lossy(name).into_owned(), oid));
        rest = &field[18..];
    }
    columns
}

fn row_of(body: &[u8]) -> Row {
    let mut row = Vec::with_capacity(u16::from_be_bytes([body[0], body[1]]).into());
    let mut rest = &body[2..];
    while let Some((length, after)) = rest.split_first_chunk() {
        let length = usize::try_from(i32::from_be_bytes(*length)).ok();
        let (bytes, after) = after.split_at(length.unwrap_or(0));
        row.push(length.map(|_| bytes.to_vec()));
        rest = after;
    }
    row
}

/// The number at the end of a command tag, or 0.
fn count_of(tag: &[u8]) -> u64 {
    let last = tag.rsplit(|byte| *byte == b' ').next().unwrap_or_default();
    let digits = last.iter().take_while(|byte| byte.is_ascii_digit());
    digits.fold(0, |count, digit| count * 10 + u64::from(digit - b'0'))
}

/// Parses an ErrorResponse, whose fields are each tagged with a letter.
fn error_of(body: &[u8]) -> Error {
    let field = |letter: u8| {
        let mut fields = body.split(|byte| *byte == 0);
        let text = fields.find_map(|field| field.strip_prefix(&[letter]));
        String::from_utf8_lossy(text.unwrap_or_default()).into_owned()
    };
    Error::new(SqlState::parse(&field(b'C')).unwrap_or(sqlstate::INTERNAL_ERROR), field(b'M'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_ends_when_its_session_is_ready_however_the_output_is_split() {
        let output =
            b"D\0\0\0\x10\0\x02\0\0\0\x02hi\xff\xff\xff\xffC\0\0\0\x0fINSERT 0 1\0Z\0\0\0\x05T";
        for cut in 0..output.len() {
            let mut caller = Caller::default();
            assert!(caller.receive(output[..cut].to_vec()).is_none());
            let end = caller.receive(output[cut..].to_vec()).expect("it has ended");
            let rows = vec![vec![Some(b"hi".to_vec()), None]];
            assert_eq!(end.results, Ok(vec![Rows { columns: Vec::new(), rows, count: 1 }]));
            assert!(end.is_in_block);
        }
    }

    #[test]
    fn a_call_whose_session_ends_has_an_unknown_outcome() {
        let mut caller = Caller::default();
        assert!(caller.receive(b"E\0\0\0\x12C57P01\0Mlate\0\0".to_vec()).is_none());
        let error = caller.abandon().results.expect_err("it has failed");
        assert_eq!(error.sqlstate, sqlstate::STATEMENT_COMPLETION_UNKNOWN);
    }
}
