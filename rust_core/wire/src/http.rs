//! A sans-IO HTTP/1.1 server (RFC 9112): bytes in, complete requests out, one at a time.
//!
//! - A body needs a `Content-Length`. Chunked bodies are refused (411), so that a proxy cannot
//!   disagree about where a request ends.
//! - Nothing is read after a malformed request.
//! - Routing is the caller's job.

use std::fmt::{self, Write};

/// A request line with its headers, in bytes.
const HEAD_BYTES_MAX: usize = 16 << 10;
/// Headers of a request: a browser behind two proxies has thirty.
const HEADERS_MAX: usize = 100;
/// A body, in bytes: it is held before anybody has logged in, and the largest is a cluster's settings.
const BODY_BYTES_MAX: usize = 64 << 10;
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
        self.headers.iter().filter(move |(it, _)| it == name).map(|(_, value)| value.as_str())
    }

    fn says(&self, name: &str, word: &str) -> bool {
        self.values(name)
            .flat_map(|list| list.split(','))
            .any(|it| it.trim().eq_ignore_ascii_case(word))
    }

    fn body_bytes(&self) -> Result<usize, Response> {
        if self.values("transfer-encoding").next().is_some() {
            return Err(Response::refusal(411, "a body needs a Content-Length"));
        }
        let mut lengths = self.values("content-length");
        let Some(length) = lengths.next() else { return Ok(0) };
        if lengths.next().is_some()
            || length.is_empty()
            || !length.bytes().all(|it| it.is_ascii_digit())
        {
            return Err(Response::refusal(400, "Content-Length is not one number"));
        }
        let length = length.parse().ok().filter(|length| *length <= BODY_BYTES_MAX);
        length.ok_or_else(|| Response::refusal(413, "a body has at most 64 KiB"))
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
pub enum Heard {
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
    /// A request whose body has not come, and its length.
    begun: Option<(Request, usize)>,
    /// The method of the request to be answered next.
    method: String,
    is_last: bool,
}

impl HttpSession {
    /// Buffers input. The buffer stays bounded if the caller feeds only after `Heard::Nothing`.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.input.extend_from_slice(bytes);
    }

    /// Parses the next request. `has_ended` means that the input has reached EOF.
    pub fn hear(&mut self, has_ended: bool) -> Heard {
        let heard = match self.read() {
            Ok(Heard::Nothing) if has_ended && (self.begun.is_some() || !self.input.is_empty()) => {
                Err(Response::refusal(400, "the request is not whole"))
            }
            heard => heard,
        };
        heard.unwrap_or_else(|refusal| {
            *self = Self { is_last: true, ..Self::default() };
            Heard::Wrong(refusal)
        })
    }

    fn read(&mut self) -> Result<Heard, Response> {
        if self.begun.is_none() {
            let Some(request) = self.read_head()? else { return Ok(Heard::Nothing) };
            let length = request.body_bytes()?;
            let waits = self.input.len() < length && request.says("expect", "100-continue");
            self.begun = Some((request, length));
            if waits {
                return Ok(Heard::Expectation);
            }
        }
        let whole = self.begun.take_if(|(_, length)| *length <= self.input.len());
        Ok(whole.map_or(Heard::Nothing, |(request, length)| {
            Heard::Request(Request { body: self.input.drain(..length).collect(), ..request })
        }))
    }

    fn read_head(&mut self) -> Result<Option<Request>, Response> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut head = httparse::Request::new(&mut headers);
        let length = match head.parse(self.input.get(..HEAD_BYTES_MAX).unwrap_or(&self.input)) {
            Ok(httparse::Status::Complete(length)) => length,
            Ok(httparse::Status::Partial) if self.input.len() < HEAD_BYTES_MAX => return Ok(None),
            Ok(httparse::Status::Partial) | Err(httparse::Error::TooManyHeaders) => {
                return Err(Response::refusal(431, "a head has at most 16 KiB and 100 lines"));
            }
            Err(_) => return Err(Response::refusal(400, "these bytes are no request of HTTP 1")),
        };
        let target = head.path.unwrap_or_default();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let header = |it: &httparse::Header<'_>| {
            (it.name.to_ascii_lowercase(), String::from_utf8_lossy(it.value).into_owned())
        };
        let request = Request {
            method: head.method.unwrap_or_default().to_owned(),
            path: path.to_owned(),
            query: query.to_owned(),
            headers: head.headers.iter().map(header).collect(),
            body: Vec::new(),
        };
        let is_old = head.version == Some(0);
        if !is_old && request.values("host").count() != 1 {
            return Err(Response::refusal(400, "a request names one Host"));
        }
        self.is_last = is_old || request.says("connection", "close");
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
            write!(head, "{name}: {value}\r\n").expect("a String takes every write");
        }
        head.push_str(if self.is_last { "connection: close\r\n\r\n" } else { "\r\n" });
        let body = if self.method == "HEAD" { &[] } else { body };
        ([head.as_bytes(), body].concat(), self.is_last)
    }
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
    fn requests_are_the_same_wherever_their_bytes_are_cut() {
        let bytes =
            b"PUT /a?b=c HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\n{}HEAD / HTTP/1.0\r\n\r\n";
        for piece in 1..=bytes.len() {
            let (mut session, mut heard) = (HttpSession::default(), Vec::new());
            for part in bytes.chunks(piece) {
                session.feed(part);
                while let Heard::Request(request) = session.hear(false) {
                    let (said, is_last) = session.respond(&Response::json(200, "1".into()));
                    heard.push((request.query, request.body, said.ends_with(b"1\n"), is_last));
                }
            }
            let first = ("b=c".to_owned(), b"{}".to_vec(), true, false);
            assert_eq!(heard, [first, (String::new(), Vec::new(), false, true)], "{piece}");
        }
    }

    #[test]
    fn leave_to_send_is_given_once() {
        let mut session = HttpSession::default();
        session.feed(
            b"PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n",
        );
        assert_eq!(
            [session.hear(false), session.hear(false)],
            [Heard::Expectation, Heard::Nothing]
        );
        assert!(matches!(session.hear(true), Heard::Wrong(Response { status: 400, .. })));
    }
}
