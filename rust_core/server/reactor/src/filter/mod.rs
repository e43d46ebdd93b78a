//! The layer between wire bytes and the plaintext of a session or link: nothing, or TLS.
//!
//! A filter is a sans-IO state machine. It turns wire bytes into plaintext and replies of its own,
//! and plaintext into wire bytes. Tests can therefore split its input anywhere, and the socket's
//! owner need not know which filter is in use.
//!
//! - Plaintext written during the handshake is buffered, and sent afterwards.
//! - EOF without TLS `close_notify` is an error: anyone on the path can close a connection.
//! - Plaintext that follows an SSLRequest closes the connection. It must not be mistaken for
//!   encrypted input (CVE-2021-23214).
//!
//! ```text
//! detector      protocol detection from a client's first bytes
//! tls           one encrypted connection
//! certificates  TLS configurations from a node's files
//! identity      the identity in a certificate
//! ```

mod certificates;
mod detector;
mod identity;
mod tls;

use std::io;
use std::sync::Arc;

pub use certificates::{Certificates, Pem};
use detector::{Detected, ProtocolDetector};
pub use identity::Identity;
use rustls::AlertDescription;
pub use tls::Tls;

/// The transformation between a connection's wire bytes and its plaintext.
#[derive(Debug, Default)]
pub enum Filter {
    /// No encryption.
    #[default]
    Plain,
    /// Protocol detection: the client has not yet shown whether it uses TLS.
    ProtocolDetector(ProtocolDetector),
    /// TLS, possibly still in its handshake.
    Tls(Box<Tls>),
}

impl Filter {
    /// A filter for a PostgreSQL client, which may or may not choose TLS.
    pub fn detector(certificates: &Arc<Certificates>) -> Self {
        Self::ProtocolDetector(ProtocolDetector::new(certificates))
    }

    /// A filter for an HTTP or Redis client, which uses TLS from its first byte or not at all.
    pub fn http(certificates: &Arc<Certificates>) -> Self {
        Self::ProtocolDetector(ProtocolDetector::http(certificates))
    }

    /// A connection that is encrypted from its first byte.
    pub fn tls(tls: Tls) -> Self {
        Self::Tls(Box::new(tls))
    }

    /// Appends the bytes to send before any input: the dialling side's TLS hello.
    pub fn begin(&mut self, wire_out: &mut Vec<u8>) {
        if let Self::Tls(tls) = self {
            tls.begin(wire_out);
        }
    }

    /// Whether output is encrypted.
    pub fn is_encrypted(&self) -> bool {
        matches!(self, Self::Tls(_))
    }

    /// Whether the next input may need expensive handshake work.
    pub fn is_shaking_hands(&self) -> bool {
        match self {
            Self::Plain => false,
            Self::ProtocolDetector(_) => true,
            Self::Tls(tls) => tls.is_shaking_hands(),
        }
    }

    /// Whether a handshake that this node started is in progress.
    pub fn is_dialling(&self) -> bool {
        matches!(self, Self::Tls(tls) if tls.is_dialling())
    }

    /// Whether the connection is known to be unencrypted.
    pub fn is_plain(&self) -> bool {
        matches!(self, Self::Plain)
    }

    /// Whether the other side has sent TLS `close_notify`.
    pub fn has_ended(&self) -> bool {
        matches!(self, Self::Tls(tls) if tls.has_ended())
    }

    /// Whether plaintext is buffered until the handshake completes.
    pub fn holds(&self) -> bool {
        matches!(self, Self::Tls(tls) if tls.holds())
    }

    /// The encryption, if there is any.
    pub fn encryption(&self) -> Option<&Tls> {
        match self {
            Self::Tls(tls) => Some(tls),
            Self::Plain | Self::ProtocolDetector(_) => None,
        }
    }

    /// Processes wire bytes, appending plaintext to `plain` and replies to `wire_out`. Send the
    /// replies even after an error: they carry the TLS alert.
    ///
    /// # Errors
    /// `InvalidData` for a protocol violation or a rejected certificate.
    pub fn receive(
        &mut self,
        wire: &[u8],
        plain: &mut Vec<u8>,
        wire_out: &mut Vec<u8>,
    ) -> io::Result<()> {
        match self {
            Self::Plain => plain.extend_from_slice(wire),
            Self::Tls(tls) => tls.receive(wire, plain, wire_out)?,
            Self::ProtocolDetector(detector) => match detector.detect(wire) {
                Detected::Nothing => {}
                Detected::UnsupportedRequest(question) => plain.extend_from_slice(&question),
                Detected::Plain(bytes) => {
                    *self = Self::Plain;
                    plain.extend_from_slice(&bytes);
                }
                Detected::Encrypt(tls) => {
                    wire_out.push(b'S');
                    *self = Self::Tls(tls);
                }
                Detected::Tls(mut tls, bytes) => {
                    let result = tls.receive(&bytes, plain, wire_out);
                    *self = Self::Tls(tls);
                    result?;
                }
            },
        }
        Ok(())
    }

    /// Handles EOF on the socket.
    ///
    /// # Errors
    /// `UnexpectedEof` if a TLS connection ends without `close_notify`.
    pub fn end(&self) -> io::Result<()> {
        match self {
            Self::Tls(tls) if !tls.has_ended() => {
                let why = "the encrypted connection was cut short";
                Err(io::Error::new(io::ErrorKind::UnexpectedEof, why))
            }
            _ => Ok(()),
        }
    }

    /// Converts outgoing plaintext to wire bytes.
    pub fn write_plaintext(&mut self, plain: &[u8], wire_out: &mut Vec<u8>) {
        match self {
            Self::Plain | Self::ProtocolDetector(_) => wire_out.extend_from_slice(plain),
            Self::Tls(tls) => tls.write_plaintext(plain, wire_out),
        }
    }

    /// Appends TLS `close_notify`, if the connection is encrypted.
    pub fn finish(&mut self, wire_out: &mut Vec<u8>) {
        if let Self::Tls(tls) = self {
            tls.finish(wire_out);
        }
    }
}

fn bad(why: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

/// A readable description of a TLS error.
fn why(error: &rustls::Error) -> String {
    use rustls::{CertificateError, Error};
    let certificate = match error {
        Error::InvalidCertificate(error) => error,
        Error::NoCertificatesPresented => return "no certificate was presented".to_owned(),
        Error::AlertReceived(alert) => return refusal(*alert),
        Error::InvalidMessage(_) | Error::InappropriateMessage { .. } => {
            return format!("the other side does not speak valid TLS: {error}");
        }
        error => return error.to_string(),
    };
    match certificate {
        // The signature check fails if two authorities have the same name.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "the certificate is signed by another authority".to_owned()
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "the certificate has expired".to_owned()
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "the certificate is not valid yet".to_owned()
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "the certificate is not a node certificate".to_owned()
        }
        CertificateError::Other(other) => other.0.to_string(),
        other => other.to_string(),
    }
}

/// A readable description of the other side's TLS alert.
fn refusal(alert: AlertDescription) -> String {
    let why = match alert {
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "this certificate is signed by another authority"
        }
        AlertDescription::CertificateExpired => "this certificate is not valid now",
        AlertDescription::UnsupportedCertificate => "this certificate is not a node certificate",
        AlertDescription::CertificateUnknown => "this certificate belongs to another cluster",
        AlertDescription::CertificateRequired => "a certificate is required",
        _ => return format!("the other side refuses: {alert:?}"),
    };
    format!("the other side refuses: {why}")
}

#[cfg(test)]
mod tests;
