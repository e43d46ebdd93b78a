//! Refuses a client that gets no session, with an ErrorResponse after its first message.
//!
//! The client speaks first, and some clients read nothing until they have. Requests for encryption
//! are declined, after which the client sends its startup packet.

use phantom_base::Error;
use phantom_settings::Encoding;

use super::codec;

/// How SSLRequest and GSSENCRequest begin: eight bytes long, code 1234.
const ENCRYPT_HEAD: [u8; 6] = [0, 0, 0, 8, 4, 0xd2];

/// The state of refusing one client.
#[derive(Debug)]
pub struct Refusal {
    error: Error,
    /// libpq may ask for GSSAPI encryption first, and then for TLS.
    encryption_requests: u8,
}

impl Refusal {
    /// Refuses with a FATAL error.
    pub fn new(error: Error) -> Self {
        Self { error, encryption_requests: 0 }
    }

    /// Appends the reply to the client's bytes; returns whether that was the final error.
    pub fn feed(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> bool {
        if self.encryption_requests < 2 && bytes.starts_with(&ENCRYPT_HEAD) {
            self.encryption_requests += 1;
            out.push(b'N');
            return false;
        }
        codec::write_error(out, &self.error, Encoding::Utf8);
        true
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::{Severity, sqlstate};

    use super::*;

    #[test]
    fn a_refusal_declines_encryption_and_then_answers_the_startup_message() {
        let error = Error::new(sqlstate::TOO_MANY_CONNECTIONS, "sorry, too many clients already")
            .with_severity(Severity::Fatal);
        let mut out = Vec::new();
        let mut refusal = Refusal::new(error.clone());
        assert!(!refusal.feed(&[0, 0, 0, 8, 4, 0xd2, 0x16, 0x2f], &mut out));
        assert_eq!(out, b"N");
        out.clear();
        assert!(refusal.feed(&[0, 0, 0, 9, 0, 3, 0, 0, 0], &mut out));
        assert_eq!(out[0], b'E');
        let text = String::from_utf8_lossy(&out);
        assert!(text.contains("C53300\0") && text.contains("SFATAL\0"), "{text}");
        let mut plain = Vec::new();
        assert!(Refusal::new(error).feed(b"\0\0\0\x08\0\x03\0\0", &mut plain));
        assert_eq!(plain, out);
    }
}
