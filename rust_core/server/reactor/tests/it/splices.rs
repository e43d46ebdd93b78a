//! The guarantees of a node that relays a stream.

use phantom_reactor::net::sim::{SimSockets, SimTrouble};
use phantom_reactor::net::{ConnId, Net};
use phantom_sim::Simulation;

use crate::client::Client;
use crate::cluster::{Cluster, PEER, Plan};
use crate::control::{SPLICED, splice_request};
use crate::links::framed;

/// A client whose connection a node has spliced back to the clients' host.
struct Relayed {
    cluster: Cluster,
    sender: Client,
    sockets: SimSockets,
    target: ConnId,
}

impl Relayed {
    fn new() -> Self {
        let mut cluster = Cluster::serving(Plan::of(1));
        let mut sockets = cluster.clients();
        let listener = sockets.listen(PEER);
        let mut sender = Client::dial(&cluster, 0, PEER);
        sender.say(&framed(&splice_request(1)));
        cluster.until("the relay answers", |_| {
            sender.pump();
            sender.heard == framed(SPLICED)
        });
        sender.heard.clear();
        let (target, _) = cluster.calm_until("the relay dials", |_| sockets.accept(listener).ok());
        Self { cluster, sender, sockets, target }
    }

    fn until_released(&mut self) {
        self.cluster
            .until("nothing is held", |cluster| cluster.up(0).connections.counts() == (0, 0, 0));
    }
}

#[test]
fn a_relay_buffers_little_and_forwards_all_bytes_and_their_end() {
    let mut relayed = Relayed::new();
    let Relayed { cluster, sender, sockets, target } = &mut relayed;
    sockets.send(*target, b"first").unwrap();
    cluster.net.set_trouble(SimTrouble { short: 3, again: 5, ..SimTrouble::default() });
    let sent: Vec<u8> = (0..1_u32 << 20).flat_map(u32::to_le_bytes).collect();
    sender.say(&sent);
    for _ in 0..1_000 {
        cluster.steps(10);
        sender.pump();
    }
    // Each of the two connections holds 256 KiB.
    assert!(sent.len() - sender.unsaid() <= (512 + 128) << 10);
    let (mut received, mut buffer, mut has_finished) = (Vec::new(), vec![0; 1 << 16], false);
    cluster.until("the target reads the end", |_| {
        sender.pump();
        if sender.unsaid() == 0 && !std::mem::replace(&mut has_finished, true) {
            sender.finish();
        }
        let count = sockets.recv(*target, &mut buffer).ok();
        received.extend_from_slice(&buffer[..count.unwrap_or(0)]);
        count == Some(0)
    });
    assert!(received == sent);
    cluster.net.set_trouble(SimTrouble::default());
    sockets.send(*target, b", last").unwrap();
    sockets.close(*target);
    cluster.until_ended(sender);
    assert_eq!(sender.heard, b"first, last");
    relayed.until_released();
}

#[test]
fn a_splice_ends_with_its_target_or_if_that_never_answers() {
    for is_reset in [true, false] {
        let mut relayed = Relayed::new();
        relayed.sender.say(b"hello");
        if is_reset {
            relayed.sockets.abort(relayed.target);
        }
        relayed.cluster.until_ended(&mut relayed.sender);
        relayed.until_released();
    }
}
