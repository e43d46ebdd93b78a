//! A sans-IO HTTP/1.1 server (RFC 9112): bytes in, complete requests out, one at a time.
//!
//! - A body needs a `Content-Length`. Only a session for large bodies also takes chunks, and never
//!   both in one request, so that a proxy cannot disagree about where a request ends.
//! - Nothing is read after a malformed request.
//! - Routing is the caller's job.

use std::fmt::{self, Write};

/// A request line with its headers, in bytes.
const HEAD_BYTES_MAX: usize = 16 << 10;
/// Headers of a request: a browser behind two proxies has thirty.
const HEADERS_MAX: usize = 100;
/// The largest body, in bytes. A body is buffered before the client has logged in, and the largest
/// one holds a cluster's settings.
const BODY_BYTES_MAX: usize = 64 << 10;
/// A body of a session for large bodies, in bytes: Elasticsearch's limit.
const LARGE_BODY_BYTES_MAX: usize = 100 << 20;
/// The line before a chunk, in bytes.
const CHUNK_LINE_BYTES_MAX: usize = 1 << 10;
const TOO_LARGE: &str = "the body exceeds 100 MiB";
/// The interim response for a client that sent `Expect: 100-continue`.
pub const CONTINUE: &[u8] = b"HTTP/1.1 100 Continue\r\n\r\n";
/// The media type of most answers.
pub const JSON: &str = "application/json";

/// An HTTP request.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Request {
    /// The method, as sent.
    pub method: String,
    /// The path, without the query string.
    pub path: String,
    /// The query string, after `?`.
    pub query: String,
    /// The headers, with lower-case names.
    pub headers: Vec<(String, String)>,
    /// The complete body.
    pub body: Vec<u8>,
}

impl fmt::Debug for Request {
    /// Omits the headers, which contain secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, self.path)
    }
}

impl Request {
    /// The names and values of its query.
    pub fn parameters(&self) -> impl Iterator<Item = (&str, &str)> {
        self.query.split('&').filter_map(|pair| pair.split_once('='))
    }

    fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.headers
            .iter()
            .filter(move |(header, _)| header == name)
            .map(|(_, value)| value.as_str())
    }

    fn has_token(&self, name: &str, word: &str) -> bool {
        self.values(name)
            .flat_map(|list| list.split(','))
            .any(|item| item.trim().eq_ignore_ascii_case(word))
    }

    /// The length of the body; `None` if it comes in chunks.
    fn body_bytes(&self, is_large: bool) -> Result<Option<usize>, Response> {
        let (mut codings, mut lengths) =
            (self.values("transfer-encoding"), self.values("content-length"));
        if let Some(coding) = codings.next() {
            let is_chunked = coding.eq_ignore_ascii_case("chunked") && codings.next().is_none();
            return match (is_large, is_chunked && lengths.next().is_none()) {
                (true, true) => Ok(None),
                (true, false) => Err(Response::refusal(400, "send chunks or a Content-Length")),
                (false, _) => Err(Response::refusal(411, "a body needs a Content-Length")),
            };
        }
        let Some(length) = lengths.next() else { return Ok(Some(0)) };
        if lengths.next().is_some()
            || length.is_empty()
            || !length.bytes().all(|byte| byte.is_ascii_digit())
        {
            return Err(Response::refusal(400, "Content-Length is not one number"));
        }
        let (most, why) = if is_large {
            (LARGE_BODY_BYTES_MAX, TOO_LARGE)
        } else {
            (BODY_BYTES_MAX, "the body exceeds 64 KiB")
        };
        let length = length.parse().ok().filter(|length| *length <= most);
        length.map(Some).ok_or_else(|| Response::refusal(413, why))
    }
}

/// An HTTP response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The headers, apart from `Content-Length` and `Connection`.
    pub headers: Vec<(String, String)>,
    /// The body, which is omitted for HEAD and OPTIONS.
    pub body: Vec<u8>,
}

impl Response {
    /// A response with a JSON body.
    pub fn json(status: u16, text: String) -> Self {
        let headers = vec![("content-type".to_owned(), JSON.to_owned())];
        Self { status, headers, body: (text + "\n").into_bytes() }
    }

    /// An error response. `why` must not need JSON escaping.
    pub fn refusal(status: u16, why: &'static str) -> Self {
        Self::json(status, format!(r#"{{"error": "{why}"}}"#))
    }
}

/// The result of parsing the buffered input.
#[derive(Debug, PartialEq, Eq)]
pub enum Parsed {
    /// More bytes are needed.
    Nothing,
    /// The client waits for `CONTINUE` before sending the body.
    Expectation,
    /// A complete request, which must be answered before the next is parsed.
    Request(Request),
    /// Invalid input. Send this response and close.
    Wrong(Response),
}

/// One client's connection.
#[derive(Debug, Default)]
pub struct HttpSession {
    input: Vec<u8>,
    /// A request whose body has not come, and its length unless it comes in chunks.
    begun: Option<(Request, Option<usize>)>,
    /// Whether bodies may be large or chunked.
    is_large: bool,
    /// The method of the request to be answered next.
    method: String,
    is_last: bool,
}

impl HttpSession {
    /// A session that takes bodies of up to 100 MiB, also in chunks.
    pub fn for_large_bodies() -> Self {
        Self { is_large: true, ..Self::default() }
    }

    /// The bytes buffered for requests that are not complete.
    pub fn buffered_bytes(&self) -> usize {
        self.input.len() + self.begun.as_ref().map_or(0, |(request, _)| request.body.len())
    }

    /// Whether no part of a request has arrived.
    pub fn is_idle(&self) -> bool {
        self.input.is_empty() && self.begun.is_none()
    }

    /// Drops all input, and makes the next response the last.
    pub fn abandon(&mut self) {
        *self = Self { is_last: true, ..Self::default() };
    }

    /// Buffers input. The buffer stays bounded if the caller feeds only after `Parsed::Nothing`.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.input.extend_from_slice(bytes);
    }

    /// Parses the next request. `has_ended` means that the input has reached EOF.
    pub fn parse(&mut self, has_ended: bool) -> Parsed {
        let parsed = match self.read() {
            Ok(Parsed::Nothing) if has_ended && !self.is_idle() => {
                Err(Response::refusal(400, "the request is incomplete"))
            }
            parsed => parsed,
        };
        parsed.unwrap_or_else(|refusal| {
            self.abandon();
            Parsed::Wrong(refusal)
        })
    }

    fn read(&mut self) -> Result<Parsed, Response> {
        if self.begun.is_none() {
            let Some(request) = self.read_head()? else { return Ok(Parsed::Nothing) };
            let length = request.body_bytes(self.is_large)?;
            let waits = self.input.len() < length.unwrap_or(1)
                && request.has_token("expect", "100-continue");
            self.begun = Some((request, length));
            if waits {
                return Ok(Parsed::Expectation);
            }
        }
        let is_whole = match &mut self.begun {
            Some((request, Some(length))) if *length <= self.input.len() => {
                let rest = self.input.split_off(*length);
                request.body = std::mem::replace(&mut self.input, rest);
                true
            }
            Some((request, None)) => {
                let (used, is_whole) = read_chunks(&self.input, &mut request.body)?;
                self.input.drain(..used);
                is_whole
            }
            _ => false,
        };
        Ok(self
            .begun
            .take_if(|_| is_whole)
            .map_or(Parsed::Nothing, |begun| Parsed::Request(begun.0)))
    }

    fn read_head(&mut self) -> Result<Option<Request>, Response> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut head = httparse::Request::new(&mut headers);
        let length = match head.parse(self.input.get(..HEAD_BYTES_MAX).unwrap_or(&self.input)) {
            Ok(httparse::Status::Complete(length)) => length,
            Ok(httparse::Status::Partial) if self.input.len() < HEAD_BYTES_MAX => return Ok(None),
            Ok(httparse::Status::Partial) | Err(httparse::Error::TooManyHeaders) => {
                return Err(Response::refusal(431, "the headers exceed 16 KiB or 100 lines"));
            }
            Err(_) => return Err(Response::refusal(400, "the request is not valid HTTP/1")),
        };

        let target = head.path.unwrap_or_default();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let header = |header: &httparse::Header<'_>| {
            (header.name.to_ascii_lowercase(), String::from_utf8_lossy(header.value).into_owned())
        };
        let request = Request {
            method: head.method.unwrap_or_default().to_owned(),
            path: path.to_owned(),
            query: query.to_owned(),
            headers: head.headers.iter().map(header).collect(),
            body: Vec::new(),
        };

        // HTTP/1.0 needs no Host header, and its connection is not kept alive.
        let is_old = head.version == Some(0);
        if !is_old && request.values("host").count() != 1 {
            return Err(Response::refusal(400, "a request needs exactly one Host header"));
        }
        self.is_last = is_old || request.has_token("connection", "close");
        self.method.clone_from(&request.method);
        self.input.drain(..length);
        Ok(Some(request))
    }

    /// Encodes the response to the last request; also returns whether to close the connection after
    /// it.
    pub fn respond(&self, response: &Response) -> (Vec<u8>, bool) {
        let Response { status, headers, body } = response;
        let body = if self.method == "OPTIONS" { &[] } else { body.as_slice() };
        let mut head =
            format!("HTTP/1.1 {status} {}\r\ncontent-length: {}\r\n", reason(*status), body.len());
        for (name, value) in headers {
            write!(head, "{name}: {value}\r\n").expect("writing to a String cannot fail");
        }
        head.push_str(if self.is_last { "connection: close\r\n\r\n" } else { "\r\n" });
        let body = if self.method == "HEAD" { &[] } else { body };
        ([head.as_bytes(), body].concat(), self.is_last)
    }
}

/// Appends the complete chunks of `input` to `body`. Returns the bytes used, and whether the last
/// chunk was among them. Trailers are refused.
fn read_chunks(input: &[u8], body: &mut Vec<u8>) -> Result<(usize, bool), Response> {
    let malformed = || Response::refusal(400, "a chunk is malformed");
    let mut rest = input;
    loop {
        let line = rest.get(..CHUNK_LINE_BYTES_MAX).unwrap_or(rest);
        if line.first().is_some_and(|first| !first.is_ascii_hexdigit()) {
            return Err(malformed());
        }
        let (start, size) = match httparse::parse_chunk_size(line) {
            Ok(httparse::Status::Complete(found)) => found,
            Ok(httparse::Status::Partial) if line.len() < CHUNK_LINE_BYTES_MAX => break,
            _ => return Err(malformed()),
        };
        let size =
            usize::try_from(size).ok().filter(|size| *size <= LARGE_BODY_BYTES_MAX - body.len());
        let size = size.ok_or_else(|| Response::refusal(413, TOO_LARGE))?;
        let Some((chunk, after)) = rest.split_at_checked(start + size + 2) else { break };
        let data = chunk.strip_suffix(b"\r\n").and_then(|data| data.get(start..));
        body.extend_from_slice(data.ok_or_else(malformed)?);
        rest = after;
        if size == 0 {
            return Ok((input.len() - rest.len(), true));
        }
    }
    Ok((input.len() - rest.len(), false))
}

/// The reason phrase. It is optional, but scripts read it for these two codes.
fn reason(status: u16) -> &'static str {
    match status {
        200 => "OK",
        503 => "Service Unavailable",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_the_same_however_their_bytes_are_split() {
        let bytes =
            b"PUT /a?b=c HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\n{}HEAD / HTTP/1.0\r\n\r\n";
        for piece in 1..=bytes.len() {
            let (mut session, mut parsed) = (HttpSession::default(), Vec::new());
            for part in bytes.chunks(piece) {
                session.feed(part);
                while let Parsed::Request(request) = session.parse(false) {
                    let (said, is_last) = session.respond(&Response::json(200, "1".into()));
                    parsed.push((request.query, request.body, said.ends_with(b"1\n"), is_last));
                }
            }
            let first = ("b=c".to_owned(), b"{}".to_vec(), true, false);
            assert_eq!(parsed, [first, (String::new(), Vec::new(), false, true)], "{piece}");
        }
    }

    #[test]
    fn continue_is_sent_once() {
        let mut session = HttpSession::default();
        session.feed(
            b"PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n",
        );
        assert_eq!(
            [session.parse(false), session.parse(false)],
            [Parsed::Expectation, Parsed::Nothing]
        );
        assert!(matches!(session.parse(true), Parsed::Wrong(Response { status: 400, .. })));
    }

    #[test]
    fn fuzzed_requests_are_parsed_alike_however_they_are_split() {
        let samples: &[&[u8]] = &[
            b"PUT /a%20b?c=d&e HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\n{}HEAD / HTTP/1.0\r\n\r\n",
            b"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n",
            b"PUT / HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nConnection: close\r\nContent-Length: 1\r\n\r\n1",
        ];
        let requests = |input: &[u8], piece: usize| {
            let (mut session, mut all) = (HttpSession::for_large_bodies(), Vec::new());
            for part in input.chunks(piece) {
                session.feed(part);
                loop {
                    match session.parse(false) {
                        Parsed::Nothing => break,
                        Parsed::Expectation => {}
                        Parsed::Wrong(_) => return all,
                        Parsed::Request(request) => {
                            request.parameters().for_each(drop);
                            all.push(request);
                            if session.respond(&Response::json(200, "1".into())).1 {
                                return all;
                            }
                        }
                    }
                }
            }
            all
        };
        phantom_base::fuzz::run(samples, |input| {
            assert_eq!(requests(input, 3), requests(input, usize::MAX));
        });
    }
}
