//! Announcements between nodes, which let any node use a shard without having a replica of it.
//!
//! ```text
//! [0, [[group, term, [voter..]]..]]      all groups that the sender leads
//! [1, timestamp]                         its oldest running read, while that is old
//! [2, [[set, [[relation, bytes]..]]..]]  sizes in the shards that it leads
//! [3, [[group, index, timestamp]..]]     the frontiers of the groups that it leads
//! ```
//!
//! Routes are sent when they change and on every new link. The others are repeated.

use minicbor::Decoder;
use minicbor::decode::Error as DecodeError;
use phantom_base::{GroupId, LogIndex, Map, Nanos, NodeId, Set, Term, Timestamp};
use phantom_groups::Route;
use phantom_groups::frame::Section;
use phantom_leader::catalog::ShardSizes;
use phantom_leader::cbor::{Read, WRITES, expect_fields};
use phantom_leader::wire::envelope::ANNOUNCEMENT;
use phantom_mvcc::key::set_of_group;
use phantom_runtime::{Mailbox, Pool, Runtime};

use crate::core::NodeCore;

/// The time between two looks for something to announce.
const LOOK_EVERY_NS: Nanos = 1_000_000_000;
/// A peer's old read holds garbage collection back for this long after it was last announced.
const READ_HELD_NS: Nanos = 60_000_000_000;
/// A read is announced once it is this old, in milliseconds.
const OLD_READ_MS: u64 = 1_000;

/// The state of a node's announcements.
pub struct Announcements {
    /// The routes that were last announced, and the peers that have them.
    led: Map<GroupId, Route>,
    informed: Set<NodeId>,
    next_look: Nanos,
    next_frontiers: Nanos,
    has_old_read: bool,
    /// The applied index at which the sizes of each led shard were last sent.
    measured: Map<GroupId, LogIndex>,
    sizes: Mailbox<ShardSizes>,
    /// Each peer's oldest read, and when that lapses.
    peer_reads: Map<NodeId, (Timestamp, Nanos)>,
}

impl Announcements {
    pub fn new(runtime: &Runtime) -> Self {
        Self {
            led: Map::new(),
            informed: Set::new(),
            next_look: 0,
            next_frontiers: 0,
            has_old_read: false,
            measured: Map::new(),
            sizes: runtime.mailbox(),
            peer_reads: Map::new(),
        }
    }

    /// Leadership or members of a group have changed.
    pub fn look_now(&mut self) {
        self.next_look = 0;
    }

    /// A peer has a new link, and may have restarted.
    pub fn on_link(&mut self, peer: NodeId) {
        self.informed.remove(&peer);
        self.look_now();
    }

    /// The oldest read of any peer, for which versions must be kept.
    pub fn oldest_peer_read(&self, now: Nanos) -> Timestamp {
        let held = self.peer_reads.values().filter(|(_, until)| now < *until);
        held.map(|(at, _)| *at).min().unwrap_or(Timestamp::MAX)
    }
}

fn encode(kind: u8, body: impl minicbor::Encode<()>) -> Vec<u8> {
    let mut bytes = vec![ANNOUNCEMENT];
    minicbor::encode((kind, body), &mut bytes).expect(WRITES);
    bytes
}

impl NodeCore {
    /// Sends the announcements that are due. It sets no timer: a node with peers polls for their heartbeats.
    pub(in crate::core) fn announce(&mut self, now: Nanos) {
        for sizes in self.announcements.sizes.take() {
            self.broadcast(&encode(2, sizes));
        }
        if now < self.announcements.next_look {
            return;
        }
        self.announcements.next_look = now + LOOK_EVERY_NS;
        self.announce_routes();
        self.announce_old_read();
        self.measure_shards();
        // Without shards, any prefix of the catalog's group is a consistent cut.
        let needs_frontiers = self.replication.has_shards() && self.replication.nodes().count() > 1;
        if needs_frontiers && now >= self.announcements.next_frontiers {
            self.announcements.next_frontiers = now + LOOK_EVERY_NS / 2;
            self.announce_frontiers();
        }
    }

    pub(in crate::core) fn linked_peers(&self) -> Vec<NodeId> {
        let nodes = self.replication.nodes();
        nodes.filter(|node| self.replication.is_connected(*node)).collect()
    }

    fn broadcast(&mut self, message: &[u8]) {
        for peer in self.linked_peers() {
            self.parts.push(peer, Section::Requests, None, message.to_vec());
        }
    }

    fn announce_routes(&mut self) {
        let (replication, leader) = (&self.replication, self.replication.node());
        let led = replication.groups().filter(|group| replication.leader(*group) == leader);
        let route =
            |it| Route { leader, term: replication.term(it), voters: replication.voters(it) };
        let led: Map<GroupId, Route> = led.map(|group| (group, route(group))).collect();
        if led != self.announcements.led {
            self.replication.announce(leader, led.clone());
            self.announcements.informed.clear();
            self.announcements.led = led;
        }
        for peer in self.linked_peers() {
            if self.announcements.informed.insert(peer) {
                let led = self.announcements.led.iter().map(|(group, route)| {
                    (group.0, route.term.0, route.voters.iter().map(|it| it.0).collect::<Vec<_>>())
                });
                self.parts.push(peer, Section::Requests, None, encode(0, led.collect::<Vec<_>>()));
                self.announcements.measured.clear();
            }
        }
    }

    fn announce_frontiers(&mut self) {
        let mut frontiers = Vec::new();
        for group in self.announcements.led.keys().copied() {
            let both = self.leaders.get(group).zip(self.replication.leased_stamp(group));
            if let Some(at) = both.and_then(|((leader, _), stamp)| leader.frontier(stamp)) {
                let index = self.replication.applied_index(group);
                self.replication.note_frontier(group, index, at);
                frontiers.push((group.0, index.0, at.0));
            }
        }
        if !frontiers.is_empty() {
            self.broadcast(&encode(3, frontiers));
        }
        self.replication.log_frontiers();
    }

    fn announce_old_read(&mut self) {
        let now_ms = self.replication.hlc().ms();
        let oldest = self.leaders.horizon().oldest_running();
        let old =
            oldest.filter(|at| self.replication.has_shards() && at.ms() + OLD_READ_MS < now_ms);
        if std::mem::replace(&mut self.announcements.has_old_read, old.is_some()) || old.is_some() {
            self.broadcast(&encode(1, old.unwrap_or(Timestamp::MAX).0));
        }
    }

    /// Has a worker measure the led shards that have changed, and that some node has no vote in.
    fn measure_shards(&mut self) {
        let Announcements { led, measured, sizes, .. } = &mut self.announcements;
        let node_count = self.replication.nodes().count();
        let partial = led
            .iter()
            .filter(|(it, route)| **it > GroupId::ROWS && route.voters.len() < node_count);
        let changed = partial.map(|(group, _)| *group).filter(|group| {
            let applied = self.replication.applied_index(*group);
            measured.insert(*group, applied) != Some(applied)
        });
        let sets: Set<u32> = changed.map(set_of_group).collect();
        if !sets.is_empty() {
            let (catalog, sizes) = (self.catalog.clone(), sizes.clone());
            self.runtime
                .submit(Pool::Background, Box::new(move || sizes.post(catalog.measure(&sets))));
        }
    }

    /// Takes a peer's announcement.
    pub(super) fn on_announcement(&mut self, peer: NodeId, bytes: &[u8]) -> Read<()> {
        let input = &mut Decoder::new(bytes);
        expect_fields(input, 2)?;
        match input.u8()? {
            0 => {
                let led: Vec<(u64, u64, Vec<u32>)> = input.decode()?;
                let led = led.into_iter().map(|(group, term, voters)| {
                    let voters = voters.into_iter().map(NodeId).collect();
                    (GroupId(group), Route { leader: peer, term: Term(term), voters })
                });
                self.replication.announce(peer, led.collect());
                self.threads.outdate_view();
            }
            1 => {
                let until = self.clock.monotonic_ns() + READ_HELD_NS;
                self.announcements.peer_reads.insert(peer, (Timestamp(input.u64()?), until));
            }
            2 => self.catalog.note_remote_sizes(input.decode()?),
            3 => {
                for (group, index, at) in input.decode::<Vec<(u64, u64, u64)>>()? {
                    self.replication.note_frontier(GroupId(group), LogIndex(index), Timestamp(at));
                }
            }
            kind => return Err(DecodeError::message(format!("announcement {kind}"))),
        }
        Ok(())
    }
}
