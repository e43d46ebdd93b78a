//! Decodes frontend messages and encodes backend messages of PostgreSQL's protocol 3.0.
//!
//! Lengths are checked before allocating, and no input causes a panic. An invalid length or type is
//! `Malformed` and closes the connection, because framing is lost. A well-framed message with
//! invalid content is `Frontend::Wrong`, an ordinary error.

use phantom_base::bytes::{Reader, Truncated};
use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{Error, Severity, sqlstate};
use phantom_settings::Encoding;
use phantom_types::format::validate_utf8;

use super::encoding::{decode, encode_lossy};

/// The longest message of a client that has logged in, in bytes, its length field included.
/// The largest row fits even in hexadecimal digits.
pub const MESSAGE_BYTES_MAX: usize = 132 << 20;
/// The longest startup message, in bytes. It is small because the client is not authenticated yet.
pub const STARTUP_BYTES_MAX: usize = 10 << 10;
/// The longest SASL response, in bytes, as in PostgreSQL.
const RESPONSE_BYTES_MAX: usize = 1 << 10;

/// A protocol violation: `08P01`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub String);

impl From<Truncated> for Malformed {
    fn from(_: Truncated) -> Self {
        Self("insufficient data left in message".into())
    }
}

impl From<Malformed> for Error {
    fn from(malformed: Malformed) -> Self {
        Error::new(sqlstate::PROTOCOL_VIOLATION, malformed.0).with_severity(Severity::Fatal)
    }
}

/// The first message of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Startup {
    /// SSLRequest or GSSENCRequest.
    Encrypt,
    /// A new session with its parameters, in the order they came.
    Begin {
        /// The protocol's minor version.
        minor: u16,
        /// Names and values.
        parameters: Vec<(String, String)>,
    },
    /// Ends the running statement of another session.
    Cancel {
        /// The session that BackendKeyData named.
        pid: u32,
        /// Its secret.
        secret: u32,
    },
}

/// A message of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frontend {
    /// Simple query: a text of any number of statements.
    Query(Arc<str>),
    /// Names and parses one statement.
    Parse {
        /// The statement's name; empty is the unnamed one.
        name: String,
        /// The statement.
        text: Arc<str>,
        /// Type OIDs of the first parameters; 0 is "infer".
        parameter_types: Vec<u32>,
    },
    /// Makes a portal of a statement and values.
    Bind(Bind),
    /// Calls the function with an OID. The names in the `Bind` are empty.
    FunctionCall(u32, Box<Bind>),
    /// Asks for the shape of a statement or portal.
    Describe(Target, String),
    /// Runs a portal, up to a row limit; 0 means no limit.
    Execute {
        /// The portal's name.
        portal: String,
        /// The row limit.
        rows_max: u32,
    },
    /// Forgets a statement or portal.
    Close(Target, String),
    /// Requests all buffered output.
    Flush,
    /// Ends the implicit transaction and the skipping after an error.
    Sync,
    /// Ends the session.
    Terminate,
    /// Data of a COPY.
    CopyData(Vec<u8>),
    /// The end of the COPY data.
    CopyDone,
    /// The client aborts the COPY, with a reason.
    CopyFail(String),
    /// A well-framed message with invalid content.
    Wrong {
        /// The error to report.
        error: Error,
        /// Whether it belongs to the extended protocol, where an error skips messages until Sync.
        is_extended: bool,
        /// Whether it is a Sync, which ends the skipping even if it is invalid.
        is_sync: bool,
    },
}

/// A Bind message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bind {
    /// The portal's name; empty is the unnamed one.
    pub portal: String,
    /// The statement's name.
    pub statement: String,
    /// Format codes of the values: none, one for all, or one each.
    pub formats: Vec<i16>,
    /// The values; `None` is NULL.
    pub values: Vec<Option<Vec<u8>>>,
    /// Format codes of the results: none, one for all, or one each.
    pub result_formats: Vec<i16>,
}

/// The kind of object that Describe or Close refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// A prepared statement.
    Statement,
    /// A portal.
    Portal,
}

/// Takes one startup message off the front of `input`: the message and its length in bytes, or
/// `None` if more bytes are needed.
///
/// # Errors
/// `08P01` for a length or content that no client sends; `0A000` for another major version.
pub fn read_startup(input: &[u8]) -> Result<Option<(Startup, usize)>, Error> {
    let Some(length) = input.first_chunk::<4>() else { return Ok(None) };
    let length = u32::from_be_bytes(*length) as usize;
    if !(8..=STARTUP_BYTES_MAX).contains(&length) {
        return Err(Malformed("invalid length of startup packet".into()).into());
    }
    let Some(message) = input.get(..length) else { return Ok(None) };

    // Reserved version numbers mark SSLRequest, GSSENCRequest and a cancel request.
    let mut reader = Reader::new(message.get(4..).unwrap_or_default());
    let startup = match reader.u32_be().map_err(Malformed::from)? {
        0x04D2_162F | 0x04D2_1630 => Startup::Encrypt,
        0x04D2_162E => {
            let pid = reader.u32_be().map_err(Malformed::from)?;
            Startup::Cancel { pid, secret: reader.u32_be().map_err(Malformed::from)? }
        }
        version if version >> 16 == 3 => {
            let minor = (version & 0xFFFF) as u16;
            Startup::Begin { minor, parameters: read_parameters(&mut reader)? }
        }
        version => {
            let message = format!(
                "unsupported frontend protocol {}.{}: server supports 3.0 to 3.0",
                version >> 16,
                version & 0xFFFF
            );
            let error = Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message);
            return Err(error.with_severity(Severity::Fatal));
        }
    };
    Ok(Some((startup, length)))
}

fn read_parameters(reader: &mut Reader<'_>) -> Result<Vec<(String, String)>, Error> {
    let mut parameters = Vec::new();
    loop {
        let name = read_text(reader, Encoding::Utf8)?;
        if name.is_empty() {
            break;
        }
        parameters.push((name, read_text(reader, Encoding::Utf8)?));
    }
    if reader.is_empty() {
        return Ok(parameters);
    }
    Err(Malformed("invalid startup packet layout: expected terminator as last byte".into()).into())
}

/// Takes a SASL response off the front of `input`, as `read_message` does.
///
/// # Errors
/// `08P01` for anything else.
pub fn read_response(input: &[u8]) -> Result<Option<(Vec<u8>, usize)>, Error> {
    match input.first() {
        None => return Ok(None),
        Some(b'p') => {}
        Some(kind) => {
            let message = format!("expected SASL response, got message type {kind}");
            return Err(Malformed(message).into());
        }
    }
    let Some([_, length @ ..]) = input.first_chunk::<5>() else { return Ok(None) };
    let length = u32::from_be_bytes(*length) as usize;
    if !(4..=RESPONSE_BYTES_MAX).contains(&length) {
        return Err(Malformed("invalid message length".into()).into());
    }
    Ok(input.get(5..=length).map(|body| (body.to_vec(), length + 1)))
}

/// Parses `SASLInitialResponse`: the chosen mechanism, and the client's first message if present.
///
/// # Errors
/// `08P01` for anything else.
pub fn read_first_response(body: &[u8]) -> Result<(String, Option<&[u8]>), Error> {
    let reader = &mut Reader::new(body);
    let mechanism = read_text(reader, Encoding::Utf8)?;
    let length = usize::try_from(reader.i32_be().map_err(Malformed::from)?).ok();
    let message = length.map(|length| reader.take(length).map_err(Malformed::from)).transpose()?;
    if reader.is_empty() {
        return Ok((mechanism, message));
    }
    Err(Malformed("invalid message format".into()).into())
}

/// Takes one message off the front of `input`: the message and its length in bytes, or `None` if
/// more bytes are needed.
///
/// # Errors
/// `08P01` for an invalid type or length; `54000` for one over `MESSAGE_BYTES_MAX`. Both are FATAL.
pub fn read_message(input: &[u8], encoding: Encoding) -> Result<Option<(Frontend, usize)>, Error> {
    let Some([kind, length @ ..]) = input.first_chunk::<5>() else { return Ok(None) };
    let length = u32::from_be_bytes(*length) as usize;
    if !is_known(*kind) {
        return Err(Malformed(format!("invalid frontend message type {kind}")).into());
    }
    if length < 4 {
        return Err(Malformed("invalid message length".into()).into());
    }
    if length > MESSAGE_BYTES_MAX {
        let message = format!("message of {length} bytes is longer than {MESSAGE_BYTES_MAX}");
        let error = Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message);
        return Err(error.with_severity(Severity::Fatal));
    }
    let Some(body) = input.get(5..=length) else { return Ok(None) };
    let message = read_body(*kind, body, encoding).unwrap_or_else(|error| Frontend::Wrong {
        error: error.with_severity(Severity::Error),
        is_extended: matches!(kind, b'P' | b'B' | b'D' | b'E' | b'C' | b'H'),
        is_sync: *kind == b'S',
    });
    Ok(Some((message, length + 1)))
}

fn is_known(kind: u8) -> bool {
    matches!(
        kind,
        b'Q' | b'P' | b'B' | b'D' | b'E' | b'C' | b'H' | b'S' | b'X' | b'd' | b'c' | b'f' | b'F'
    )
}

fn read_body(kind: u8, body: &[u8], encoding: Encoding) -> Result<Frontend, Error> {
    let reader = &mut Reader::new(body);
    let message = match kind {
        b'Q' => Frontend::Query(read_text(reader, encoding)?.into()),
        b'P' => Frontend::Parse {
            name: read_text(reader, encoding)?,
            text: read_text(reader, encoding)?.into(),
            parameter_types: read_counted(reader, |r| Ok(r.u32_be().map_err(Malformed::from)?))?,
        },
        b'B' => Frontend::Bind(Bind {
            portal: read_text(reader, encoding)?,
            statement: read_text(reader, encoding)?,
            formats: read_counted(reader, read_format)?,
            values: read_counted(reader, read_value)?,
            result_formats: read_counted(reader, read_format)?,
        }),
        b'D' => Frontend::Describe(read_target(reader)?, read_text(reader, encoding)?),
        b'C' => Frontend::Close(read_target(reader)?, read_text(reader, encoding)?),
        b'E' => {
            let portal = read_text(reader, encoding)?;
            // A negative limit means all rows, as zero does.
            let rows_max = u32::try_from(reader.i32_be().map_err(Malformed::from)?).unwrap_or(0);
            Frontend::Execute { portal, rows_max }
        }
        b'H' => Frontend::Flush,
        b'S' => Frontend::Sync,
        b'X' => return Ok(Frontend::Terminate),
        b'F' => Frontend::FunctionCall(
            reader.u32_be().map_err(Malformed::from)?,
            Box::new(Bind {
                portal: String::new(),
                statement: String::new(),
                formats: read_counted(reader, read_format)?,
                values: read_counted(reader, read_value)?,
                result_formats: vec![read_format(reader)?],
            }),
        ),
        b'd' => return Ok(Frontend::CopyData(body.to_vec())),
        b'f' => Frontend::CopyFail(read_text(reader, encoding)?),
        _ => return Ok(Frontend::CopyDone),
    };
    if !reader.is_empty() {
        return Err(Malformed("invalid message format".into()).into());
    }
    Ok(message)
}

fn read_text(reader: &mut Reader<'_>, encoding: Encoding) -> Result<String, Error> {
    let rest = reader.rest();
    let end = rest
        .iter()
        .position(|byte| *byte == 0)
        .ok_or_else(|| Malformed("invalid string in message".into()))?;
    let bytes = reader.take(end).map_err(Malformed::from)?;
    reader.take(1).map_err(Malformed::from)?;
    Ok(validate_utf8(&decode(encoding, bytes)?)?.to_owned())
}

fn read_counted<T>(
    reader: &mut Reader<'_>,
    mut read: impl FnMut(&mut Reader<'_>) -> Result<T, Error>,
) -> Result<Vec<T>, Error> {
    let count = reader.u16_be().map_err(Malformed::from)?;
    (0..count).map(|_| read(reader)).collect()
}

fn read_format(reader: &mut Reader<'_>) -> Result<i16, Error> {
    match reader.i16_be().map_err(Malformed::from)? {
        code @ (0 | 1) => Ok(code),
        code => {
            let message = format!("unsupported format code: {code}");
            Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message))
        }
    }
}

fn read_value(reader: &mut Reader<'_>) -> Result<Option<Vec<u8>>, Error> {
    match reader.i32_be().map_err(Malformed::from)? {
        -1 => Ok(None),
        length => {
            let length = usize::try_from(length)
                .map_err(|_| Malformed(format!("invalid length {length} of a value")))?;
            Ok(Some(reader.take(length).map_err(Malformed::from)?.to_vec()))
        }
    }
}

fn read_target(reader: &mut Reader<'_>) -> Result<Target, Error> {
    match reader.u8().map_err(Malformed::from)? {
        b'S' => Ok(Target::Statement),
        b'P' => Ok(Target::Portal),
        other => Err(Malformed(format!("invalid DESCRIBE or CLOSE subtype {other}")).into()),
    }
}

/// Appends a backend message: its type, its length, and the bytes that `body` writes.
pub fn write_message(out: &mut Vec<u8>, kind: u8, body: impl FnOnce(&mut Vec<u8>)) {
    // Most messages fit: an answer's buffer does not grow byte by byte.
    out.reserve(256);
    out.push(kind);
    let length_at = out.len();
    out.extend_from_slice(&[0; 4]);
    body(out);
    let length = u32::try_from(out.len() - length_at).expect("a backend message is under 4 GiB");
    out.get_mut(length_at..length_at + 4)
        .expect("the length was pushed above")
        .copy_from_slice(&length.to_be_bytes());
}

/// Like `write_message`, but appends nothing if `body` fails.
///
/// # Errors
/// Any error from `body`.
pub fn try_write_message(
    out: &mut Vec<u8>,
    kind: u8,
    body: impl FnOnce(&mut Vec<u8>) -> Result<(), Error>,
) -> Result<(), Error> {
    let (start, mut result) = (out.len(), Ok(()));
    write_message(out, kind, |out| result = contain("output of values", || body(out)));
    result.inspect_err(|_| out.truncate(start))
}

/// Appends text and its closing zero byte.
pub fn write_text(out: &mut Vec<u8>, text: &str) {
    write_encoded(out, text, Encoding::Utf8);
}

/// Appends a message or a name in a client's encoding, and its closing zero byte.
pub fn write_encoded(out: &mut Vec<u8>, text: &str, encoding: Encoding) {
    let bytes = encode_lossy(encoding, text);
    // A zero byte would end the field early; no text of ours holds one, for input is refused.
    if bytes.contains(&0) {
        out.extend(bytes.iter().filter(|byte| **byte != 0));
    } else {
        out.extend_from_slice(&bytes);
    }
    out.push(0);
}

/// Appends an ErrorResponse, or a NoticeResponse for a lower severity.
pub fn write_error(out: &mut Vec<u8>, error: &Error, encoding: Encoding) {
    let kind = if error.severity >= Severity::Error { b'E' } else { b'N' };
    write_message(out, kind, |out| {
        let position = if error.position == 0 { String::new() } else { error.position.to_string() };
        let place = &error.place;
        let (line, routine) = if place.file.is_empty() {
            (String::new(), String::new())
        } else {
            (place.line.to_string(), place.shown_routine())
        };

        let fields: [(u8, &str); 16] = [
            (b'S', error.severity.as_str()),
            (b'V', error.severity.as_str()),
            (b'C', error.sqlstate.as_str()),
            (b'M', &error.message),
            (b'D', &error.detail),
            (b'H', &error.hint),
            (b'P', &position),
            (b'W', &error.context),
            (b's', &error.schema),
            (b't', &error.table),
            (b'c', &error.column),
            (b'd', &error.data_type),
            (b'n', &error.constraint),
            (b'F', &place.file),
            (b'L', &line),
            (b'R', &routine),
        ];

        // Empty fields are omitted, except for the message.
        for (field, text) in fields {
            if !text.is_empty() || field == b'M' {
                out.push(field);
                write_encoded(out, text, encoding);
            }
        }
        out.push(0);
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(kind: u8, body: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        write_message(&mut out, kind, |out| out.extend_from_slice(body));
        out
    }

    #[test]
    fn a_message_needs_all_its_bytes() {
        let whole = message(b'Q', b"select 1\0");
        for end in 0..whole.len() {
            assert_eq!(read_message(&whole[..end], Encoding::Utf8), Ok(None), "{end}");
        }
        let read = read_message(&whole, Encoding::Utf8).expect("valid");
        assert_eq!(read, Some((Frontend::Query("select 1".into()), whole.len())));
    }

    #[test]
    fn lengths_are_checked_before_memory_is_taken() {
        let oversized = [b'Q', 0x7F, 0xFF, 0xFF, 0xFF];
        let error = read_message(&oversized, Encoding::Utf8).expect_err("too long");
        assert_eq!(error.sqlstate, sqlstate::PROGRAM_LIMIT_EXCEEDED);
        assert_eq!(error.severity, Severity::Fatal);
        for bad in [[b'Q', 0, 0, 0, 3], [b'?', 0, 0, 0, 4]] {
            let error = read_message(&bad, Encoding::Utf8).expect_err("no message");
            assert_eq!(error.sqlstate, sqlstate::PROTOCOL_VIOLATION);
        }
        assert!(read_startup(&[0, 1, 0, 0]).is_err(), "a first message is short");
        assert!(read_startup(&[0, 0, 0, 7]).is_err());
    }

    #[test]
    fn a_value_longer_than_its_message_is_malformed() {
        // A Bind with one value that claims 100 bytes.
        let body = b"\0\0\0\0\0\x01\0\0\0\x64ab\0\0";
        let (read, _) =
            read_message(&message(b'B', body), Encoding::Utf8).expect("a message").expect("whole");
        let Frontend::Wrong { error, is_extended: true, .. } = read else { panic!("{read:?}") };
        assert_eq!(error.sqlstate, sqlstate::PROTOCOL_VIOLATION);
        assert_eq!(error.severity, Severity::Error, "the next message is where it should be");
    }

    #[test]
    fn any_bytes_are_read_or_refused() {
        use phantom_base::{Random, SeededRandom};
        let mut random = SeededRandom::new(3);
        for _ in 0..20_000 {
            let length = random.below(40) as usize;
            let body: Vec<u8> = (0..length).map(|_| random.below(7) as u8 * 37).collect();
            let kinds = b"QPBDECHSXdcfF";
            let kind = kinds[random.below(kinds.len() as u64) as usize];
            let _ = read_message(&message(kind, &body), Encoding::Utf8);
            let mut startup = ((length + 4) as u32).to_be_bytes().to_vec();
            startup.extend_from_slice(&body);
            let _ = read_startup(&startup);
        }
    }

    #[test]
    fn an_error_writes_only_the_fields_it_has() {
        let mut out = Vec::new();
        let error = Error::new(sqlstate::UNDEFINED_TABLE, "relation \"t\" does not exist");
        let error = error.with_position(15).with_routine("parserOpenTable");
        write_error(&mut out, &error, Encoding::Utf8);
        assert_eq!(out[0], b'E');
        let told = String::from_utf8_lossy(&out[5..]);
        let place = format!("F{}\0L{}\0RparserOpenTable\0\0", error.place.file, error.place.line);
        let what = "SERROR\0VERROR\0C42P01\0Mrelation \"t\" does not exist\0P15\0";
        assert_eq!(told, format!("{what}{place}"));
        assert!(told.contains("protocol/src/pg/codec.rs"), "{told}");
    }

    #[test]
    fn fuzzed_messages_are_read_or_refused() {
        let messages = [
            message(b'P', b"name\0select $1\0\0\x01\0\0\0\x17"),
            message(b'B', b"\0name\0\0\x01\0\x01\0\x02\0\0\0\x01a\xff\xff\xff\xff\0\x01\0\0"),
            message(b'E', b"portal\0\0\0\0\x05"),
            message(b'p', b"SCRAM-SHA-256\0\0\0\0\x03n,,"),
            b"\0\0\0\x10\0\x03\0\0user\0a\0\0".to_vec(),
        ];
        phantom_base::fuzz::run(&messages.each_ref().map(Vec::as_slice), |input| {
            if let Ok(Some((_, length))) = read_message(input, Encoding::Utf8) {
                assert!(length <= input.len());
            }
            if let Ok(Some((body, _))) = read_response(input) {
                let _ = read_first_response(&body);
            }
            let _ = read_startup(input);
        });
    }
}
