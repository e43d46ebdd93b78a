//! The limits on connections, and their timeouts.

use phantom_base::Nanos;

/// Connection limits and timeouts.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The most client connections; further ones wait in the backlog.
    pub clients_max: usize,
    /// The most incoming peer connections.
    pub peers_max: usize,
    /// The most connections to the admin listener.
    pub operators_max: usize,
    /// How long a client may take to begin its session.
    pub startup_ns: Nanos,
    /// The timeout for a peer connection to join a link, and for an admin connection's first
    /// request.
    pub handshake_ns: Nanos,
    /// How long input is drained after a final response, so that the client can read it.
    pub linger_ns: Nanos,
    /// The limit on draining the input of a SQL client that keeps sending, such as the rest of a message that
    /// is too large.
    pub linger_max_ns: Nanos,
    /// How long a link's second stream may stay open after EOF on the first.
    pub other_stream_ns: Nanos,
}

impl Default for Limits {
    fn default() -> Self {
        const S: Nanos = 1_000_000_000;
        Self {
            clients_max: 20_000,
            peers_max: 1_024,
            operators_max: 1_024,
            startup_ns: 60 * S,
            handshake_ns: 5 * S,
            linger_ns: 2 * S,
            linger_max_ns: 30 * S,
            other_stream_ns: S,
        }
    }
}
