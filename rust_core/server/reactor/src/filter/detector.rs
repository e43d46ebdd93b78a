//! Protocol detection: a client's first bytes show whether it uses TLS.
//!
//! A client either sends an SSLRequest, or starts TLS directly (first byte 0x16), as PostgreSQL 17
//! clients can. Anything else reaches the session unchanged: a startup packet, a cancel request, or
//! a GSSENCRequest, which the session declines and an SSLRequest may follow. HTTP clients do not
//! negotiate.

use std::sync::Arc;

use super::{Certificates, Tls};

/// SSLRequest and GSSENCRequest: length and code.
pub(super) const SSL: [u8; 8] = [0, 0, 0, 8, 4, 0xd2, 0x16, 0x2f];
pub(super) const GSS: [u8; 8] = [0, 0, 0, 8, 4, 0xd2, 0x16, 0x30];
/// The first byte of a TLS handshake record. As a length prefix it would mean 369 MiB.
const TLS: u8 = 0x16;

/// The result of protocol detection.
#[derive(Debug)]
pub enum Detected {
    /// More bytes are needed.
    Nothing,
    /// A request for an unsupported encryption; another request may follow.
    UnsupportedRequest([u8; 8]),
    /// The client uses plaintext; holds the bytes received so far.
    Plain(Vec<u8>),
    /// The client sent an SSLRequest.
    Encrypt(Box<Tls>),
    /// The client started TLS directly; holds the bytes received so far.
    Tls(Box<Tls>, Vec<u8>),
}

/// Protocol detection for a client that has not yet shown whether it uses TLS.
#[derive(Debug)]
pub struct ProtocolDetector {
    received: Vec<u8>,
    is_http: bool,
    certificates: Arc<Certificates>,
}

impl ProtocolDetector {
    pub fn new(certificates: &Arc<Certificates>) -> Self {
        Self { received: Vec::new(), is_http: false, certificates: Arc::clone(certificates) }
    }

    pub fn http(certificates: &Arc<Certificates>) -> Self {
        Self { is_http: true, ..Self::new(certificates) }
    }

    /// Examines the client's next bytes.
    pub fn detect(&mut self, bytes: &[u8]) -> Detected {
        if self.is_http {
            return match bytes.first() {
                None => Detected::Nothing,
                Some(&TLS) => {
                    Detected::Tls(Box::new(self.certificates.operator_side()), bytes.to_vec())
                }
                Some(_) => Detected::Plain(bytes.to_vec()),
            };
        }
        self.received.extend_from_slice(bytes);
        if self.received.first() == Some(&TLS) {
            let mut tls = self.tls();
            tls.must_name_protocol();
            return Detected::Tls(tls, std::mem::take(&mut self.received));
        }
        // If bytes follow the request, the client did not wait for the reply. They pass through
        // together, and the session refuses them.
        if self.received == SSL {
            return Detected::Encrypt(self.tls());
        }
        if self.received == GSS {
            self.received.clear();
            return Detected::UnsupportedRequest(GSS);
        }
        if self.received.len() < SSL.len()
            && [SSL, GSS].iter().any(|request| request.starts_with(&self.received))
        {
            return Detected::Nothing;
        }
        Detected::Plain(std::mem::take(&mut self.received))
    }

    fn tls(&self) -> Box<Tls> {
        Box::new(self.certificates.client_side())
    }
}
