//! The encryption and authentication policy for incoming and outgoing connections.
//!
//! - A client certificate names the client's role. Without one, the role's password is required.
//! - Clients of the Unix socket are trusted, and those on `localhost` if the node has no certificates.
//!   An insecure node trusts all clients.
//! - The node's own child processes are always trusted.
//! - A remote connection must be encrypted before authentication starts.
//! - If this node has a certificate, peer connections use mutual TLS.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use phantom_base::{Error, Severity, sqlstate};
use phantom_session::pg::Admission;

use super::entrance::ListenerKind;
use super::socket::Socket;
use crate::filter::{Certificates, Filter};
use crate::net::children::CHILD;

/// The encryption and authentication policy for connections.
#[derive(Clone, Debug, Default)]
pub struct Security {
    /// The TLS certificates; without them, no connection is encrypted.
    pub certificates: Option<Arc<Certificates>>,
    /// Trusts every client without authentication.
    pub is_insecure: bool,
    /// Requires authentication from all local clients, even those of the Unix socket.
    pub distrusts_loopback: bool,
}

impl Security {
    /// The filter for an incoming connection.
    pub(super) fn filter(&self, kind: ListenerKind) -> Filter {
        match (&self.certificates, kind) {
            (None, _) => Filter::Plain,
            (Some(certificates), ListenerKind::Clients | ListenerKind::Readers) => {
                Filter::detector(certificates)
            }
            (
                Some(certificates),
                ListenerKind::Operators | ListenerKind::Resp | ListenerKind::Search,
            ) => Filter::http(certificates),
            (Some(certificates), ListenerKind::Peers) => Filter::tls(certificates.peer_side()),
        }
    }

    /// The filter for an outgoing connection to a peer.
    pub(super) fn dial_filter(&self) -> Filter {
        let certificates = self.certificates.as_ref();
        certificates.map_or(Filter::Plain, |certificates| Filter::tls(certificates.dial_side()))
    }

    /// Whether the clients at an address need no login.
    ///
    /// Only the node's user can open its Unix socket. A proxy or a sidecar makes remote clients seem
    /// local, so no network address is trusted with certificates. Without them, only `localhost` is.
    fn trusts(&self, address: &str) -> bool {
        !self.distrusts_loopback
            && (is_path(address) || self.certificates.is_none() && is_localhost(address))
    }

    /// Decides how a client must authenticate, from its address and TLS state.
    pub(super) fn admission(&self, socket: &Socket) -> Admission {
        let encryption = socket.filter().encryption();
        let client_identity = encryption.and_then(|tls| tls.peer_identity());
        let node_identity = self.certificates.as_ref().map(|certificates| certificates.own());
        match client_identity {
            _ if socket.address == CHILD => Admission::Anyone,
            Some(identity) if identity.is_node => refused(
                format!(
                    "the certificate of node \"{}\" is not a client certificate",
                    identity.name
                ),
                CLIENT_CERTIFICATE_HINT,
            ),
            Some(identity)
                if node_identity
                    .is_some_and(|node_identity| node_identity.cluster != identity.cluster) =>
            {
                let (name, cluster) = (&identity.name, &identity.cluster);
                refused(
                    format!("the certificate of \"{name}\" is for \"{cluster}\""),
                    CLIENT_CERTIFICATE_HINT,
                )
            }
            Some(identity) => Admission::Role(identity.name.clone()),
            None if self.is_insecure => Admission::Anyone,
            None if self.trusts(&socket.address) => Admission::Anyone,
            None => match encryption {
                Some(tls) => Admission::Password(tls.end_point().map(<[u8]>::to_vec)),
                // A Unix socket cannot be eavesdropped on.
                None if is_path(&socket.address) => Admission::Password(None),
                None if node_identity.is_none() && is_loopback(&socket.address) => {
                    Admission::Password(None)
                }
                None => refused(
                    "connections must be encrypted".to_owned(),
                    "Connect with sslmode=verify-full, and a password or a client certificate.",
                ),
            },
        }
    }
}

const CLIENT_CERTIFICATE_HINT: &str = "`phantomdb cert client` makes one for a role.";

fn refused(why: String, hint: &str) -> Admission {
    let code = sqlstate::INVALID_AUTHORIZATION_SPECIFICATION;
    Admission::Nobody(Error::new(code, why).with_severity(Severity::Fatal).with_hint(hint))
}

/// Whether a connection comes from this machine.
fn is_loopback(address: &str) -> bool {
    address.parse().map_or(true, |parsed: SocketAddr| parsed.ip().to_canonical().is_loopback())
}

/// Whether a connection comes from 127.0.0.1 or `::1`. Service meshes dial from other loopback addresses.
fn is_localhost(address: &str) -> bool {
    let ip = address.parse().map(|parsed: SocketAddr| parsed.ip().to_canonical());
    matches!(ip, Ok(IpAddr::V4(Ipv4Addr::LOCALHOST) | IpAddr::V6(Ipv6Addr::LOCALHOST)))
}

/// Whether a client came through a Unix socket, which has no numeric address.
fn is_path(address: &str) -> bool {
    address.parse::<SocketAddr>().is_err()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_local_addresses_are_loopback() {
        for near in ["127.0.0.1:1", "127.9.0.1:80", "[::1]:5", "[::ffff:127.0.0.1]:7", "local"] {
            assert!(is_loopback(near), "{near}");
        }
        for far in ["10.0.0.1:1", "0.0.0.0:1", "[::]:5", "[::ffff:10.0.0.1]:7", "[fe80::1]:7"] {
            assert!(!is_loopback(far), "{far}");
        }
    }
}
