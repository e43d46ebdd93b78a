//! The read phase of a turn: each readable socket once, links first, then a batch of clients.
//!
//! A TLS handshake is the most expensive work that an unauthenticated client can cause: a quarter
//! of a millisecond with the keys we generate, several milliseconds with large RSA keys. A turn
//! therefore limits handshakes by count and by time. The rest wait for the next turn, so statements
//! and heartbeats run in between (docs/internals/reactor.md).

use std::collections::VecDeque;

use phantom_base::{Clock, Nanos};

use super::{Conn, ConnRole, Connections, client};
use crate::net::{ConnId, Net};

/// The most clients that are read in a turn, so that links and the core are not delayed.
const CLIENTS_A_TURN: usize = 256;
/// The most TLS handshake steps in a turn.
const HANDSHAKES_A_TURN: usize = 16;
/// The time budget for handshakes in one turn, if turns are timed.
const HANDSHAKES_NS: Nanos = 4_000_000;

/// The handshake steps done in this turn, and their total time.
#[derive(Default)]
struct Handshakes {
    count: usize,
    took_ns: Nanos,
}

impl Handshakes {
    fn have_space(&self) -> bool {
        self.count < HANDSHAKES_A_TURN && self.took_ns < HANDSHAKES_NS
    }
}

impl Connections {
    /// Reads the queued connections; returns whether any was read.
    pub(super) fn read(&mut self, net: &mut dyn Net, now: Nanos) -> bool {
        let mut handshakes = Handshakes::default();
        let peers = self.peers_to_read.len();
        let clients = self.clients_to_read.len().min(CLIENTS_A_TURN);
        let mut moved = false;
        for (of_peers, count) in [(true, peers), (false, clients)] {
            for _ in 0..count {
                let Some(id) = self.waiting(of_peers).pop_front() else { break };
                let conn = self.conns.get(id);
                let is_new = conn.is_some_and(|conn| conn.socket.filter().is_shaking_hands());
                if !is_new {
                    self.read_one(net, id, now);
                } else if handshakes.have_space() {
                    self.shake_hands(net, id, now, &mut handshakes);
                } else {
                    self.waiting(of_peers).push_back(id);
                    continue;
                }
                moved = true;
            }
        }
        moved
    }

    fn waiting(&mut self, of_peers: bool) -> &mut VecDeque<ConnId> {
        if of_peers { &mut self.peers_to_read } else { &mut self.clients_to_read }
    }

    fn shake_hands(&mut self, net: &mut dyn Net, id: ConnId, now: Nanos, all: &mut Handshakes) {
        let time = |connections: &Self| connections.clock.as_deref().map_or(0, Clock::monotonic_ns);
        let before = time(self);
        self.read_one(net, id, now);
        all.count += 1;
        all.took_ns += time(self).saturating_sub(before);
    }

    fn read_one(&mut self, net: &mut dyn Net, id: ConnId, now: Nanos) {
        self.step(net, now, id, |Conn { socket, part, is_queued }, context| {
            *is_queued = false;
            match part {
                ConnRole::Operator(operator) => operator.read(socket, context),
                ConnRole::Arrived(listener) => client::greet(*listener, part, socket, context),
                ConnRole::Client(client) => client.read(socket, context),
                ConnRole::Resp(client) => client.read(socket, context),
                ConnRole::Refused(refused) => refused.read(socket, context),
                ConnRole::Greeting(greeting) => greeting.read(socket, context),
                ConnRole::Stream(stream) => stream.read(socket, context),
                ConnRole::Splice(splice) => splice.read(socket, context),
            }
        });
    }
}
