//! One TLS connection: `rustls`, with its buffers drained after every step.
//!
//! An idle connection holds only its keys and one small buffer. Handshake cryptography runs on the
//! reactor thread; docs/internals/reactor.md gives the cost.

use std::io;

use phantom_pg_catalog::Encryption;
use rustls::{Connection, ConnectionCommon, SideData};

use super::{Identity, bad, why};

/// The ALPN name of PostgreSQL's protocol, which direct TLS clients must offer.
pub const POSTGRESQL: &[u8] = b"postgresql";

/// An encrypted connection, from its first byte on.
#[derive(Debug)]
pub struct Tls {
    connection: Connection,
    /// Plaintext written before the handshake completed.
    pending_plaintext: Vec<u8>,
    /// The other side's identity, once the handshake is done and if it has a certificate.
    peer_identity: Option<Identity>,
    /// The hash of this side's certificate, if it supports channel binding.
    end_point: Option<Vec<u8>>,
    phase: Phase,
    must_name_protocol: bool,
    has_ended: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Handshaking,
    Open,
    /// Nothing more is sent.
    Finished,
}

impl Tls {
    /// Wraps a new client or server connection.
    pub fn new(connection: impl Into<Connection>) -> Self {
        let mut connection = connection.into();
        // Output is drained at once, and the caller has already bounded it.
        connection.set_buffer_limit(None);
        Self {
            connection,
            pending_plaintext: Vec::new(),
            peer_identity: None,
            end_point: None,
            phase: Phase::Handshaking,
            must_name_protocol: false,
            has_ended: false,
        }
    }

    /// Wraps a new server connection, with its certificate's hash for channel binding.
    pub(super) fn with_channel_binding(
        connection: impl Into<Connection>,
        end_point: Option<Vec<u8>>,
    ) -> Self {
        Self { end_point, ..Self::new(connection) }
    }

    /// The certificate hash for SCRAM channel binding.
    pub fn end_point(&self) -> Option<&[u8]> {
        self.end_point.as_deref()
    }

    /// Requires PostgreSQL's ALPN name, so that a redirected browser is not mistaken for a client.
    pub(super) fn must_name_protocol(&mut self) {
        self.must_name_protocol = true;
    }

    /// Whether the handshake is complete and the write side is still open.
    pub fn is_open(&self) -> bool {
        self.phase == Phase::Open
    }

    /// Whether the handshake is not done.
    pub fn is_shaking_hands(&self) -> bool {
        self.phase == Phase::Handshaking
    }

    /// Whether a handshake that this side started is in progress.
    pub fn is_dialling(&self) -> bool {
        self.is_shaking_hands() && matches!(self.connection, Connection::Client(_))
    }

    /// The other side's identity; `None` during the handshake or without a certificate.
    pub fn peer_identity(&self) -> Option<&Identity> {
        self.peer_identity.as_ref()
    }

    /// The result of the handshake, in OpenSSL's terms.
    pub fn negotiated(&self) -> Option<Encryption> {
        let suite = self.connection.negotiated_cipher_suite()?.suite().as_str()?;
        let (version, cipher) = if let Some(rest) = suite.strip_prefix("TLS13_") {
            ("TLSv1.3", format!("TLS_{rest}"))
        } else {
            let changes =
                [("TLS_", ""), ("WITH_", ""), ("AES_", "AES"), ("1305_SHA256", "1305"), ("_", "-")];
            (
                "TLSv1.2",
                changes.iter().fold(suite.to_owned(), |name, (old, new)| name.replace(old, new)),
            )
        };
        let client = self
            .connection
            .peer_certificates()
            .and_then(|chain| super::identity::described(chain.first()?));
        Some(Encryption {
            version: version.to_owned(),
            cipher,
            bits: if suite.contains("AES_128") { 128 } else { 256 },
            client,
        })
    }

    /// Whether the other side has sent `close_notify`.
    pub fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Whether plaintext is buffered until the handshake completes.
    pub fn holds(&self) -> bool {
        !self.pending_plaintext.is_empty()
    }

    /// Appends the dialling side's TLS hello.
    pub fn begin(&mut self, wire_out: &mut Vec<u8>) {
        drain(&mut self.connection, wire_out);
    }

    /// Takes bytes of the wire, as `Filter::receive` does.
    ///
    /// # Errors
    /// `InvalidData` with the reason.
    pub fn receive(
        &mut self,
        wire: &[u8],
        plain: &mut Vec<u8>,
        wire_out: &mut Vec<u8>,
    ) -> io::Result<()> {
        let before = plain.len();
        let result = match &mut self.connection {
            Connection::Client(connection) => process_wire_bytes(connection, wire, plain),
            Connection::Server(connection) => process_wire_bytes(connection, wire, plain),
        };
        let opened = match result {
            Ok(ended) => {
                self.has_ended |= ended;
                self.open()
            }
            Err(error) => Err(error),
        };
        drain(&mut self.connection, wire_out);
        if opened.is_err() {
            // Discard plaintext from a peer that failed validation.
            plain.truncate(before);
        }
        opened?;
        if self.is_open() && !self.pending_plaintext.is_empty() {
            let held = std::mem::take(&mut self.pending_plaintext);
            self.write_plaintext(&held, wire_out);
        }
        Ok(())
    }

    /// Validates the other side once the handshake is complete.
    fn open(&mut self) -> io::Result<()> {
        if self.phase != Phase::Handshaking || self.connection.is_handshaking() {
            return Ok(());
        }
        if self.must_name_protocol && self.connection.alpn_protocol() != Some(POSTGRESQL) {
            return Err(bad("the client began direct TLS without naming the protocol (ALPN)"));
        }
        let certificate = self.connection.peer_certificates().and_then(<[_]>::first);
        self.peer_identity = certificate.map(Identity::of).transpose()?;
        self.phase = Phase::Open;
        Ok(())
    }

    /// Encrypts outgoing plaintext, or buffers it during the handshake.
    pub fn write_plaintext(&mut self, plain: &[u8], wire_out: &mut Vec<u8>) {
        use std::io::Write;
        match self.phase {
            Phase::Handshaking => self.pending_plaintext.extend_from_slice(plain),
            Phase::Finished => {}
            Phase::Open => {
                self.connection.writer().write_all(plain).expect("the TLS buffer is unbounded");
                drain(&mut self.connection, wire_out);
            }
        }
    }

    /// Appends `close_notify`.
    pub fn finish(&mut self, wire_out: &mut Vec<u8>) {
        if self.phase != Phase::Finished {
            self.phase = Phase::Finished;
            self.pending_plaintext = Vec::new();
            self.connection.send_close_notify();
            drain(&mut self.connection, wire_out);
        }
    }
}

/// Processes all of `wire`; returns whether the other side has sent `close_notify`.
fn process_wire_bytes<S: SideData>(
    connection: &mut ConnectionCommon<S>,
    mut wire: &[u8],
    plain: &mut Vec<u8>,
) -> io::Result<bool> {
    use std::io::Read;
    while !wire.is_empty() {
        let before = wire.len();
        connection.read_tls(&mut wire)?;
        let state = connection.process_new_packets().map_err(|error| bad(why(&error)))?;
        let (start, count) = (plain.len(), state.plaintext_bytes_to_read());
        if count > 0 {
            plain.resize(start + count, 0);
            connection.reader().read_exact(plain.get_mut(start..).unwrap_or_default())?;
        }
        if state.peer_has_closed() {
            return Ok(true); // Whatever follows was said by somebody else.
        }
        assert!(wire.len() < before, "the drained TLS buffer accepted no bytes");
    }
    Ok(false)
}

fn drain(connection: &mut Connection, wire_out: &mut Vec<u8>) {
    while connection.wants_write() {
        connection.write_tls(wire_out).expect("writing to a Vec cannot fail");
    }
}
