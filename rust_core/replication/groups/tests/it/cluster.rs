//! Simulates a cluster of nodes that run replication alone.
//!
//! This adapter does the work that Python and the reactor do in production: dialling, campaigning and
//! moving bytes. It knows nothing of the workload.
//!
//! - The Raft invariants are checked after each `poll`.
//! - A node that asks to sleep must be idle: an immediate second `poll` finds no work.

use std::ops::{Deref, DerefMut};
use std::path::Path;

use phantom_base::{Clock, Error, Nanos, NodeId, Random};
use phantom_groups::features::FEATURES;
use phantom_groups::frame::BadFrame;
use phantom_groups::link::STREAMS;
use phantom_groups::{Formation, FormedMember, Peer, Peers, form_with_peers};
use phantom_sim::streams::Links;
use phantom_sim::{Boot, DIR, MS, Machines, Simulation, cluster_id, fresh_disks};

use crate::world::{Replica, SharedState};

/// The longest delay between an election becoming due and the campaign.
const BACK_OFF_MAX: Nanos = 300 * MS;
/// The extra election delay of a node without free space, so that others win first.
const PATIENCE_WHEN_FULL: Nanos = 3_000 * MS;

/// Nodes with replication alone.
pub struct World {
    machines: Machines<Replica>,
    pub links: Links<STREAMS>,
    pub common: SharedState,
    /// A node whose directory is damaged, and must never open again.
    pub retired: Option<usize>,
}

impl Deref for World {
    type Target = Machines<Replica>;

    fn deref(&self) -> &Self::Target {
        &self.machines
    }
}

impl DerefMut for World {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.machines
    }
}

impl World {
    /// Formed nodes with fresh disks; none runs.
    pub fn new(seed: u64, nodes: u32) -> Self {
        Self::with_joiners(seed, nodes, nodes)
    }

    /// Like `new`, but only the first `founders` have replicas.
    pub fn with_joiners(seed: u64, founders: u32, nodes: u32) -> Self {
        let peer = |n| Peer { node: NodeId(n), name: format!("n{n}"), features: FEATURES };
        let peers = Peers { nodes: (1..=nodes).map(peer).collect(), ..Peers::default() };
        let peers = (founders < nodes).then_some(&peers);
        let member = |n| FormedMember {
            node: NodeId(n),
            name: format!("n{n}"),
            address: format!("127.0.0.1:{}", 7_000 + n),
        };
        let members: Vec<_> = (1..=founders).map(member).collect();
        let disks = fresh_disks(seed, nodes, |node, fs| {
            let formation = Formation { cluster: cluster_id(seed), node, members: members.clone() };
            form_with_peers(fs, Path::new(DIR), &formation, b"", peers).expect("a fresh disk");
        });
        let mut machines = Machines::new(seed, disks);
        let links = Links::new(machines.nodes.len(), &mut machines.random);
        Self { machines, links, common: SharedState::default(), retired: None }
    }

    /// Feeds bytes in pieces; whether all were taken.
    fn feed(&mut self, way: (usize, usize, usize), bytes: &[u8]) -> bool {
        self.note(bytes);
        let (from, to, stream) = way;
        let peer = self.nodes[from].id;
        let mut rest = bytes;
        while !rest.is_empty() {
            let piece = 1 + self.random.below(2 * bytes.len() as u64) as usize;
            let (head, _) = rest.split_at(piece.min(rest.len()));
            match self.up(to).feed(peer, stream as u8, head) {
                Ok(0) => {
                    let (rest, now) = (rest.to_vec(), self.now());
                    self.links.put_back(way, rest, now);
                    return false;
                }
                Ok(taken) => rest = &rest[taken..],
                // The network cannot cause these: a replica has broken the protocol.
                Err(lie @ (BadFrame::Contradiction(_) | BadFrame::Entry(_))) => {
                    panic!("{peer} to node {to}: {lie}")
                }
                Err(_) => {
                    self.reset(from, to);
                    return false;
                }
            }
        }
        true
    }
}

impl Simulation for World {
    type Process = Replica;

    fn boot(&mut self, _: usize, boot: Boot) -> Result<Replica, Error> {
        Replica::open(boot, cluster_id(self.seed()), &self.common)
    }

    fn start(&mut self, n: usize) {
        let opened = self.open(n);
        if self.retired == Some(n) {
            assert!(opened.is_err(), "a node that may have lost votes has started");
        } else if let Err(error) = opened {
            self.fail(n, &error);
        }
    }

    fn try_run(&mut self, n: usize, items: u64) -> Result<(), Error> {
        let now = self.now();
        if self.is_paused(n) {
            return Ok(());
        }
        let (Machines { nodes, random, .. }, common) = (&mut self.machines, &mut self.common);
        let node = &mut nodes[n];
        let Some(up) = &node.up else { return Ok(()) };
        let pending = up.replication.engine().log().pace(node.clock.monotonic_ns()).pending;
        up.runtime.let_log_wait(node.is_sync_delayed(now, pending));
        let up = node.up.as_mut().expect("checked above");
        for _ in 0..items {
            if !up.runtime.step() {
                break;
            }
        }
        let due: Vec<_> =
            up.campaigns.iter().filter(|(_, at)| **at <= now).map(|(gid, _)| *gid).collect();
        for gid in due {
            up.campaigns.remove(&gid);
            let _ = up.replication.campaign(&[gid], true);
        }
        let polled = up.poll(node.id, common)?;
        if polled.sleep_ns > 0 {
            let again = up.poll(node.id, common)?;
            assert!(!again.moved, "{} sleeps for {} ns over work", node.id, polled.sleep_ns);
            assert!(again.elections.is_empty() && again.events.is_empty() && again.sleep_ns > 0);
        }
        let broken = up.replication.check();
        assert!(broken.is_empty(), "{broken:#?}");
        let patience = if up.replication.disk().is_short() { PATIENCE_WHEN_FULL } else { 0 };
        for gid in polled.elections {
            let wait = patience + random.below(BACK_OFF_MAX);
            up.campaigns.entry(gid).or_insert(now + wait);
        }
        self.note(&polled.events);
        for (peer, stream) in polled.out {
            let limit = 1 + self.random.below(64 << 10) as usize;
            let to = self.nodes.iter().position(|node| node.id == peer).expect("a member");
            let replication = &mut self.up(n).replication;
            let Some(bytes) = replication.take_out(peer, stream, limit) else { continue };
            self.links.send((n, to, usize::from(stream)), bytes, now, &mut self.machines.random);
        }
        Ok(())
    }

    fn on_exit(&mut self, process: Replica) {
        process.forget_tokens(&self.common);
    }

    fn disconnect(&mut self, n: usize, _: bool) {
        for other in (0..self.nodes.len()).filter(|other| *other != n) {
            self.reset(n, other);
        }
    }

    fn deliver(&mut self) {
        let now = self.now();
        for (from, to) in self.links.all() {
            for stream in 0..STREAMS {
                while self.nodes[to].up.is_some() && !self.is_paused(to) {
                    let Some(bytes) = self.links.arrived((from, to, stream), now) else { break };
                    if !self.feed((from, to, stream), &bytes) {
                        break;
                    }
                }
            }
        }
    }

    fn dial(&mut self) {
        for (a, b) in self.links.to_dial() {
            let mut incarnation =
                |n: usize| Some(self.nodes[n].up.as_mut()?.replication.incarnation());
            let (Some(of_a), Some(of_b)) = (incarnation(a), incarnation(b)) else { continue };
            self.reset(a, b);
            self.links.mend(a, b);
            for (from, to, of_peer) in [(a, b, of_b), (b, a, of_a)] {
                let peer = self.nodes[to].id;
                self.up(from).replication.connected(peer, of_peer, FEATURES).expect("a member");
            }
        }
    }

    fn set_packets(&mut self, slow: u64, flip: u64) {
        (self.links.slow, self.links.flip) = (slow, flip);
    }

    fn cut(&mut self, a: usize, b: usize) {
        self.links.cut(a, b);
    }

    fn lose(&mut self, from: usize, to: usize) {
        self.links.lose(from, to);
    }

    fn reset(&mut self, a: usize, b: usize) {
        for (from, to) in [(a, b), (b, a)] {
            self.links.lose(from, to);
            let peer = self.nodes[to].id;
            if let Some(up) = &mut self.nodes[from].up {
                up.replication.disconnected(peer);
            }
        }
    }

    fn mend_links(&mut self) {
        self.links.join_all();
    }

    fn calm_links(&mut self) {
        self.links.calm();
    }
}
