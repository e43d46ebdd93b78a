//! The properties of a client's connection, and `pg_stat_ssl`.

use std::net::SocketAddr;

use minicbor::{Decode, Encode};
use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::system::relation;
use phantom_catalog::system::rows::{Cell, Rows};
use phantom_types::{EncodedRows, Numeric};

/// The OID of `pg_stat_ssl`.
pub const SSL: u32 = 12_249;

/// The connection under a session.
#[derive(Debug, Default)]
pub struct Transport {
    /// The node's end, unless that is a Unix socket.
    pub local_address: Option<SocketAddr>,
    /// Set if it uses TLS.
    pub encryption: Option<Arc<Encryption>>,
}

/// The result of a TLS handshake.
#[derive(Clone, Debug, Decode, Encode)]
pub struct Encryption {
    /// The protocol, such as `TLSv1.3`.
    #[n(0)]
    pub version: String,
    /// OpenSSL's name of the cipher suite.
    #[n(1)]
    pub cipher: String,
    /// The size of the cipher's key.
    #[n(2)]
    pub bits: i32,
    /// The certificate that the client has shown.
    #[n(3)]
    pub client: Option<ClientCertificate>,
}

/// The fields that identify a certificate.
#[derive(Clone, Debug, Decode, Encode)]
pub struct ClientCertificate {
    /// Its subject, such as `/O=cluster/CN=ada`.
    #[n(0)]
    pub subject: String,
    /// Its issuer, in the same form.
    #[n(1)]
    pub issuer: String,
    /// Its serial number, big endian.
    #[n(2)]
    pub serial: Vec<u8>,
}

/// The rows of `pg_stat_ssl` for sessions, given with their pids.
pub fn ssl<'a>(
    sessions: impl Iterator<Item = (u32, Option<&'a Encryption>)>,
) -> Result<EncodedRows> {
    let mut rows = Rows::of(relation(SSL).expect("the relation is listed"));
    for (pid, tls) in sessions {
        let client = tls.and_then(|tls| tls.client.as_ref());
        rows.add(&[
            ("pid", pid.cast_signed().into()),
            ("ssl", tls.is_some().into()),
            ("version", tls.map(|tls| &tls.version).into()),
            ("cipher", tls.map(|tls| &tls.cipher).into()),
            ("bits", tls.map(|tls| tls.bits).into()),
            ("client_dn", client.map(|client| &client.subject).into()),
            (
                "client_serial",
                client
                    .map(|client| decimal(&client.serial))
                    .transpose()?
                    .map_or(Cell::Null, Cell::Decimal),
            ),
            ("issuer_dn", client.map(|client| &client.issuer).into()),
        ])?;
    }
    Ok(rows.finish())
}

fn decimal(bytes: &[u8]) -> Result<Numeric> {
    let whole = |value| Numeric::from_i128(value, 0);
    bytes
        .iter()
        .try_fold(whole(0), |sum, byte| sum.multiply(&whole(256))?.add(&whole((*byte).into())))
}
