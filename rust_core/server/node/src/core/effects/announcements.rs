//! Announcements between nodes, which let any node use a shard without having a replica of it.
//!
//! Routes are sent when they change and on every new link. The others are repeated.

use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, Read};
use phantom_base::{GroupId, LogIndex, Map, Nanos, NodeId, Set, Term, Timestamp};
use phantom_groups::Route;
use phantom_groups::frame::Section;
use phantom_leader::catalog::ShardSizes;
use phantom_leader::wire::envelope::ANNOUNCEMENT;
use phantom_mvcc::key::set_of_group;
use phantom_runtime::{Mailbox, Pool, Runtime};

use crate::core::NodeCore;

/// The time between two checks for something to announce.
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

#[derive(Debug, Encode, Decode)]
#[cbor(flat)]
enum Announcement {
    /// All groups that the sender leads, with their terms and voters.
    #[n(0)]
    Routes(#[n(0)] Vec<(GroupId, Term, Vec<NodeId>)>),
    /// Its oldest running read, while that is old.
    #[n(1)]
    OldRead(#[n(0)] Timestamp),
    /// The sizes in the shards that it leads.
    #[n(2)]
    Sizes(#[n(0)] ShardSizes),
    /// The frontiers of the groups that it leads.
    #[n(3)]
    Frontiers(#[n(0)] Vec<(GroupId, LogIndex, Timestamp)>),
}

cbor::variants!(Announcement, (0..=3, 2));

impl Announcement {
    fn encode(self) -> Vec<u8> {
        let mut bytes = vec![ANNOUNCEMENT];
        cbor::append(self, &mut bytes);
        bytes
    }
}

impl NodeCore {
    /// Sends the announcements that are due. It sets no timer: a node with peers polls for their heartbeats.
    pub(in crate::core) fn announce(&mut self, now: Nanos) {
        for sizes in self.announcements.sizes.take() {
            self.broadcast(&Announcement::Sizes(sizes).encode());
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
        let route = |led_group| Route {
            leader,
            term: replication.term(led_group),
            voters: replication.voters(led_group),
        };
        let led: Map<GroupId, Route> = led.map(|group| (group, route(group))).collect();
        if led != self.announcements.led {
            self.replication.announce(leader, led.clone());
            self.announcements.informed.clear();
            self.announcements.led = led;
        }
        for peer in self.linked_peers() {
            if self.announcements.informed.insert(peer) {
                let led = self.announcements.led.iter();
                let routes = led.map(|(group, route)| (*group, route.term, route.voters.clone()));
                let message = Announcement::Routes(routes.collect()).encode();
                self.parts.push(peer, Section::Requests, None, message);
                self.announcements.measured.clear();
            }
        }
    }

    fn announce_frontiers(&mut self) {
        let mut frontiers = Vec::new();
        for group in self.announcements.led.keys().copied() {
            let both = self.leaders.get(group).zip(self.replication.leased_timestamp(group));
            if let Some(at) = both.and_then(|((leader, _), timestamp)| leader.frontier(timestamp)) {
                let index = self.replication.applied_index(group);
                self.replication.note_frontier(group, index, at);
                frontiers.push((group, index, at));
            }
        }
        if !frontiers.is_empty() {
            self.broadcast(&Announcement::Frontiers(frontiers).encode());
        }
        self.replication.log_frontiers();
    }

    fn announce_old_read(&mut self) {
        let now_ms = self.replication.hlc().ms();
        let oldest = self.leaders.horizon().oldest_running();
        let old =
            oldest.filter(|at| self.replication.has_shards() && at.ms() + OLD_READ_MS < now_ms);
        if std::mem::replace(&mut self.announcements.has_old_read, old.is_some()) || old.is_some() {
            self.broadcast(&Announcement::OldRead(old.unwrap_or(Timestamp::MAX)).encode());
        }
    }

    /// Has a worker measure the led shards that have changed, and that some node has no vote in.
    fn measure_shards(&mut self) {
        let Announcements { led, measured, sizes, .. } = &mut self.announcements;
        let node_count = self.replication.nodes().count();
        let partial = led
            .iter()
            .filter(|(group, route)| **group > GroupId::ROWS && route.voters.len() < node_count);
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
        match cbor::decode(bytes)? {
            Announcement::Routes(led) => {
                let route = |(group, term, voters)| (group, Route { leader: peer, term, voters });
                self.replication.announce(peer, led.into_iter().map(route).collect());
                self.threads.outdate_view();
            }
            Announcement::OldRead(at) => {
                let until = self.clock.monotonic_ns() + READ_HELD_NS;
                self.announcements.peer_reads.insert(peer, (at, until));
            }
            Announcement::Sizes(sizes) => self.catalog.note_remote_sizes(sizes),
            Announcement::Frontiers(frontiers) => {
                for (group, index, at) in frontiers {
                    self.replication.note_frontier(group, index, at);
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn announcements_keep_their_bytes() {
        let routes = Announcement::Routes(vec![(GroupId(3), Term(4), vec![NodeId(5)])]);
        let frontiers = Announcement::Frontiers(vec![(GroupId(3), LogIndex(4), Timestamp(5))]);
        assert_eq!(routes.encode(), b"\xfd\x82\x00\x81\x83\x03\x04\x81\x05");
        assert_eq!(Announcement::OldRead(Timestamp(3)).encode(), b"\xfd\x82\x01\x03");
        assert_eq!(frontiers.encode(), b"\xfd\x82\x03\x81\x83\x03\x04\x05");
    }
}
