//! The identity in a certificate whose signature has been verified.
//!
//! Nodes and clients have certificates of one authority. A node's certificate permits use as a
//! server (extended key usage) and a client's does not, so a client cannot pose as a node. The
//! subject's common name is the node's name or the client's role, its organization the cluster.

use std::io;
use std::time::Duration;

use phantom_pg_catalog::ClientCertificate;
use phantom_protocol::scram::EndPointHash;
use rustls::pki_types::CertificateDer;
use x509_cert::certificate::CertificateInner;
use x509_cert::der::Decode;
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::oid::db::rfc4519::{COMMON_NAME, ORGANIZATION_NAME};
use x509_cert::der::oid::db::rfc5280::ID_KP_SERVER_AUTH;
use x509_cert::der::oid::db::rfc5912::{
    ECDSA_WITH_SHA_256, ECDSA_WITH_SHA_384, ECDSA_WITH_SHA_512,
    MD_5_WITH_RSA_ENCRYPTION as MD5_WITH_RSA, SHA_1_WITH_RSA_ENCRYPTION,
    SHA_256_WITH_RSA_ENCRYPTION, SHA_384_WITH_RSA_ENCRYPTION, SHA_512_WITH_RSA_ENCRYPTION,
};
use x509_cert::ext::pkix::ExtendedKeyUsage;
use x509_cert::ext::pkix::name::DirectoryString;
use x509_cert::name::Name;

use super::bad;

/// The subject of a verified certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The node's name or the client's role.
    pub name: String,
    /// The cluster.
    pub cluster: String,
    /// The identity is a node's, so it may act as a server.
    pub is_node: bool,
    /// The certificate's expiry time, since the Unix epoch.
    pub expires_at: Duration,
}

/// The certificate's hash for SCRAM channel binding. `None` if its signature algorithm has no hash
/// that both ends would agree on.
///
/// # Errors
/// `InvalidData` if the certificate is malformed.
pub(super) fn end_point(certificate: &CertificateDer<'_>) -> io::Result<Option<Vec<u8>>> {
    let parsed: CertificateInner = CertificateInner::from_der(certificate)
        .map_err(|error| bad(format!("invalid certificate: {error}")))?;
    let hash = match parsed.signature_algorithm().oid {
        MD5_WITH_RSA
        | SHA_1_WITH_RSA_ENCRYPTION
        | SHA_256_WITH_RSA_ENCRYPTION
        | ECDSA_WITH_SHA_256 => EndPointHash::Sha256,
        SHA_384_WITH_RSA_ENCRYPTION | ECDSA_WITH_SHA_384 => EndPointHash::Sha384,
        SHA_512_WITH_RSA_ENCRYPTION | ECDSA_WITH_SHA_512 => EndPointHash::Sha512,
        _ => return Ok(None),
    };
    Ok(Some(hash.of(certificate)))
}

/// The fields of a certificate that `pg_stat_ssl` shows.
pub(super) fn described(certificate: &CertificateDer<'_>) -> Option<ClientCertificate> {
    let parsed: CertificateInner = CertificateInner::from_der(certificate).ok()?;
    let parsed = parsed.tbs_certificate();
    let path = |name: &Name| {
        name.iter().flat_map(|attribute| ["/".to_owned(), attribute.to_string()]).collect()
    };
    Some(ClientCertificate {
        subject: path(parsed.subject()),
        issuer: path(parsed.issuer()),
        serial: parsed.serial_number().as_bytes().to_vec(),
    })
}

impl Identity {
    /// Extracts the identity from a certificate.
    ///
    /// # Errors
    /// `InvalidData` if the certificate is malformed or has no valid name.
    pub fn of(certificate: &CertificateDer<'_>) -> io::Result<Self> {
        let parsed: CertificateInner = CertificateInner::from_der(certificate)
            .map_err(|error| bad(format!("invalid certificate: {error}")))?;
        let parsed = parsed.tbs_certificate();
        let usage = parsed
            .get_extension::<ExtendedKeyUsage>()
            .map_err(|error| bad(format!("a certificate with an invalid key usage: {error}")))?;
        Ok(Self {
            name: text(parsed.subject(), COMMON_NAME)?
                .ok_or_else(|| bad("a certificate without a common name"))?,
            cluster: text(parsed.subject(), ORGANIZATION_NAME)?.unwrap_or_default(),
            expires_at: parsed.validity().not_after.to_unix_duration(),
            is_node: usage.is_some_and(|(_, usage)| usage.0.contains(&ID_KP_SERVER_AUTH)),
        })
    }
}

/// The single value of a name's attribute. Duplicates are refused, since parsers could pick
/// different ones.
fn text(name: &Name, attribute: ObjectIdentifier) -> io::Result<Option<String>> {
    let mut values = name.iter().filter(|entry| entry.oid == attribute);
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(bad("a certificate with two names"));
    }
    let text = DirectoryString::try_from(&value.value)
        .map_err(|error| bad(format!("a certificate with an invalid name: {error}")))?;
    let text = text.value().into_owned();
    // C code would stop at the first NUL, and read a different name.
    if text.is_empty() || text.contains('\0') {
        return Err(bad("a certificate with an invalid name"));
    }
    Ok(Some(text))
}
