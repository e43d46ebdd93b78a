//! Builds the TLS configurations from a node's certificate files.
//!
//! A node has a certificate, its key, and the certificate of the authority (CA) that signs all
//! nodes and clients of the cluster. It presents its certificate on its listeners and when it
//! dials.
//!
//! - A client certificate is optional, but must be signed by the CA. TLS 1.2 and 1.3.
//! - Peers use mutual TLS 1.3, with node certificates of this CA and this cluster.
//! - The control plane checks that a peer's name matches its certificate. Addresses are not
//!   checked: nodes may restart elsewhere, and only nodes hold node certificates.
//! - Session resumption is off: every connection presents its certificate, and no state outlives
//!   it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use phantom_base::{Clock, Error, Nanos, Result, sqlstate};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::time_provider::TimeProvider;
use rustls::{
    CertificateError, ClientConfig, ClientConnection, DigitallySignedStruct, DistinguishedName,
    OtherError, RootCertStore, ServerConfig, ServerConnection, SignatureScheme,
    SupportedProtocolVersion, version,
};

use super::identity::end_point;
use super::tls::POSTGRESQL;
use super::{Identity, Tls, why};

/// Contents of a node's files.
#[derive(Clone, PartialEq, Eq)]
pub struct Pem {
    /// The node's certificate, followed by any intermediate certificates.
    pub certificate: Vec<u8>,
    /// The key of its certificate.
    pub key: Vec<u8>,
    /// The authority's certificate.
    pub authority: Vec<u8>,
}

/// The TLS configurations for a node's connections.
#[derive(Debug)]
pub struct Certificates {
    own: Identity,
    /// The hash of the node's certificate, for SCRAM channel binding.
    end_point: Option<Vec<u8>>,
    time: Arc<Time>,
    clients: Arc<ServerConfig>,
    operators: Arc<ServerConfig>,
    peers: Arc<ServerConfig>,
    dials: Arc<ClientConfig>,
}

impl Certificates {
    /// Parses and validates a node's certificate files. Expiry is checked against `clock`.
    ///
    /// # Errors
    /// `F0000` if they are damaged, do not belong together, or would be refused by other nodes.
    pub fn read(pem: &Pem, clock: Arc<dyn Clock>) -> Result<Self> {
        let time = Arc::new(Time(clock));
        let provider = Arc::new(aws_lc_rs::default_provider());
        let roots = Arc::new(roots(&pem.authority)?);
        let chain = chain(&pem.certificate)?;
        let key = PrivateKeyDer::from_pem_slice(&pem.key)
            .map_err(|error| config_error(&format!("node.key holds no key: {error}")))?;
        let first = chain.first().expect("`chain` is never empty");
        let own =
            Identity::of(first).map_err(|error| config_error(&format!("node.crt: {error}")))?;
        let end_point =
            end_point(first).map_err(|error| config_error(&format!("node.crt: {error}")))?;
        let nodes = NodeVerifier::new(&provider, roots, own.clone())?;
        nodes.check(first, chain.get(1..).unwrap_or_default(), time.now()).map_err(|error| {
            config_error(&format!("node.crt would be refused: {}", why(&error)))
        })?;
        CertifiedKey::from_der(chain.clone(), key.clone_key(), &provider).map_err(|error| {
            let is_mismatch = matches!(error, rustls::Error::InconsistentKeys(_));
            let why =
                if is_mismatch { "it does not match node.crt".to_owned() } else { why(&error) };
            config_error(&format!("node.key: {why}"))
        })?;

        let both: &[&SupportedProtocolVersion] = &[&version::TLS13, &version::TLS12];
        let server = |versions: &[&'static SupportedProtocolVersion], verifier| {
            let time: Arc<dyn TimeProvider> = Arc::<Time>::clone(&time);
            let mut config = ServerConfig::builder_with_details(Arc::clone(&provider), time)
                .with_protocol_versions(versions)
                .and_then(|builder| {
                    builder
                        .with_client_cert_verifier(verifier)
                        .with_single_cert(chain.clone(), key.clone_key())
                })
                .map_err(|error| config_error(&error.to_string()))?;
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
            Ok::<_, Error>(config)
        };
        let mut clients = server(both, nodes.client_verifier()?)?;
        let operators = Arc::new(clients.clone());
        clients.alpn_protocols = vec![POSTGRESQL.to_vec()];
        let peers = server(&[&version::TLS13], Arc::new(nodes.clone()))?;
        let mut dials =
            ClientConfig::builder_with_details(Arc::clone(&provider), Arc::<Time>::clone(&time))
                .with_protocol_versions(&[&version::TLS13])
                .and_then(|builder| {
                    builder
                        .dangerous()
                        .with_custom_certificate_verifier(Arc::new(nodes))
                        .with_client_auth_cert(chain.clone(), key.clone_key())
                })
                .map_err(|error| config_error(&error.to_string()))?;
        dials.resumption = Resumption::disabled();
        dials.enable_sni = false;
        let (clients, peers, dials) = (Arc::new(clients), Arc::new(peers), Arc::new(dials));
        Ok(Self { own, end_point, time, clients, operators, peers, dials })
    }

    /// The identity in the node's own certificate.
    pub fn own(&self) -> &Identity {
        &self.own
    }

    /// The time until the node's own certificate expires.
    pub fn time_to_expiry(&self) -> Duration {
        self.own.expires_at.saturating_sub(Duration::from_secs(self.time.now().as_secs()))
    }

    /// The node's side of a client's connection.
    pub fn client_side(&self) -> Tls {
        let connection = ServerConnection::new(Arc::clone(&self.clients)).expect(CONFIGURED);
        Tls::with_channel_binding(connection, self.end_point.clone())
    }

    /// Creates the server side of TLS for an admin connection.
    pub fn operator_side(&self) -> Tls {
        Tls::new(ServerConnection::new(Arc::clone(&self.operators)).expect(CONFIGURED))
    }

    /// The node's side of a connection that a peer has dialled.
    pub fn peer_side(&self) -> Tls {
        Tls::new(ServerConnection::new(Arc::clone(&self.peers)).expect(CONFIGURED))
    }

    /// The node's side of a connection that it has dialled.
    pub fn dial_side(&self) -> Tls {
        // The name is neither sent (SNI is off) nor verified.
        let name = ServerName::try_from("node").expect("the server name is valid");
        Tls::new(ClientConnection::new(Arc::clone(&self.dials), name).expect(CONFIGURED))
    }
}

const CONFIGURED: &str = "the configuration was checked when it was made";

fn config_error(why: &str) -> Error {
    Error::new(sqlstate::CONFIG_FILE_ERROR, why)
}

fn chain(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>> {
    let chain: std::result::Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    let chain = chain.map_err(|error| config_error(&format!("node.crt is damaged: {error}")))?;
    if chain.is_empty() {
        return Err(config_error("node.crt holds no certificate"));
    }
    Ok(chain)
}

fn roots(pem: &[u8]) -> Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(pem) {
        let certificate =
            certificate.map_err(|error| config_error(&format!("ca.crt is damaged: {error}")))?;
        roots.add(certificate).map_err(|error| config_error(&format!("ca.crt: {error}")))?;
    }
    if roots.is_empty() {
        return Err(config_error("ca.crt holds no certificate"));
    }
    Ok(roots)
}

/// The node's clock, as certificates need it.
struct Time(Arc<dyn Clock>);

impl Time {
    fn now(&self) -> UnixTime {
        const S: Nanos = 1_000_000_000;
        UnixTime::since_unix_epoch(Duration::from_secs(self.0.wall_ns() / S))
    }
}

impl std::fmt::Debug for Time {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Time")
    }
}

impl TimeProvider for Time {
    fn current_time(&self) -> Option<UnixTime> {
        Some(self.now())
    }
}

/// Verifies that the other side is a node of this cluster, in either direction.
#[derive(Clone, Debug)]
struct NodeVerifier {
    provider: Arc<CryptoProvider>,
    roots: Arc<RootCertStore>,
    /// Verifies that the CA signed a certificate for client authentication.
    dialler: Arc<dyn ClientCertVerifier>,
    own: Identity,
}

impl NodeVerifier {
    fn new(
        provider: &Arc<CryptoProvider>,
        roots: Arc<RootCertStore>,
        own: Identity,
    ) -> Result<Self> {
        let provider = Arc::clone(provider);
        let dialler =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider))
                .build()
                .map_err(|error| config_error(&format!("ca.crt: {error}")))?;
        Ok(Self { provider, roots, dialler, own })
    }

    /// How a client's certificate is checked, if it shows one.
    fn client_verifier(&self) -> Result<Arc<dyn ClientCertVerifier>> {
        let (roots, provider) = (Arc::clone(&self.roots), Arc::clone(&self.provider));
        WebPkiClientVerifier::builder_with_provider(roots, provider)
            .allow_unauthenticated()
            .build()
            .map_err(|error| config_error(&format!("ca.crt: {error}")))
    }

    /// Checks that a certificate is a node's of this cluster, for both sides of a connection.
    fn check(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> std::result::Result<(), rustls::Error> {
        self.dialler.verify_client_cert(certificate, intermediates, now)?;
        let parsed = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.provider.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(
            &parsed,
            &self.roots,
            intermediates,
            now,
            algorithms,
        )?;
        let identity = Identity::of(certificate).map_err(certificate_error)?;
        if !identity.is_node {
            return Err(CertificateError::InvalidPurpose.into());
        }
        if identity.cluster != self.own.cluster {
            let why = format!("{} belongs to cluster {:?}", identity.name, identity.cluster);
            return Err(certificate_error(io::Error::other(why)));
        }
        Ok(())
    }
}

fn certificate_error(error: io::Error) -> rustls::Error {
    CertificateError::Other(OtherError(Arc::new(error))).into()
}

impl ClientCertVerifier for NodeVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.dialler.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> std::result::Result<ClientCertVerified, rustls::Error> {
        self.check(end_entity, intermediates, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> std::result::Result<HandshakeSignatureValid, rustls::Error> {
        self.dialler.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> std::result::Result<HandshakeSignatureValid, rustls::Error> {
        self.dialler.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.dialler.supported_verify_schemes()
    }
}

impl ServerCertVerifier for NodeVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> std::result::Result<ServerCertVerified, rustls::Error> {
        self.check(end_entity, intermediates, now)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> std::result::Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, cert, dss, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> std::result::Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, cert, dss, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
