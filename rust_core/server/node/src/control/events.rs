//! The core's events for the control plane.

use phantom_base::cbor::named;
use phantom_base::{GroupId, LogIndex, NodeId, Term};
use phantom_groups::{ClockEvent, DiskReport};
use phantom_raft::{Event, FreeSpace};
use serde::Serialize;

use super::MemberList;

/// Each variant has the name and the fields of a class in `phantomdb/core/events.py`.
#[derive(Serialize)]
#[serde(tag = "kind")]
pub enum CoreEvent<'a> {
    BecameLeader { group: GroupId, term: Term },
    LostLeadership { group: GroupId, term: Term, why: String },
    MembersChanged { group: GroupId, members: MemberList },
    MemberTooFarBehind { group: GroupId, node: NodeId, first: LogIndex },
    SupportWithdrawn { peer: NodeId },
    LeaderLost { groups: &'a [GroupId] },
    NetworkChanged { network: &'a str },
    DiskChanged { room: &'a str, free: u64, total: u64, reserve: u64 },
    ClockChanged { what: &'a str, ms: u64 },
    ShardsAllocated,
    TablesLeft,
    LongLockWait,
}

impl<'a> CoreEvent<'a> {
    pub fn encode(&self) -> Vec<u8> {
        named::encode(self)
    }

    /// Due elections are reported separately.
    pub fn of_raft(event: &'a Event) -> Self {
        match *event {
            Event::ElectionDue(ref groups) => unreachable!("unexpected group event {groups:?}"),
            Event::BecameLeader { gid, term } => Self::BecameLeader { group: gid, term },
            Event::LostLeadership { gid, term, ref why } => {
                Self::LostLeadership { group: gid, term, why: format!("{why:?}") }
            }
            Event::MembersChanged { gid, ref members } => {
                Self::MembersChanged { group: gid, members: MemberList::of(members) }
            }
            Event::MemberTooFarBehind { gid, node, first } => {
                Self::MemberTooFarBehind { group: gid, node, first }
            }
            Event::SupportWithdrawn(peer) => Self::SupportWithdrawn { peer },
            Event::LeaderLost(ref groups) => Self::LeaderLost { groups },
            Event::NetworkChanged(network) => Self::NetworkChanged { network: network.name() },
        }
    }

    pub fn of_disk(disk: &DiskReport) -> Self {
        let room = match disk.free_space {
            FreeSpace::Enough => "enough",
            FreeSpace::Short => "short",
            FreeSpace::Scarce => "scarce",
            FreeSpace::None => "none",
        };
        Self::DiskChanged { room, free: disk.free, total: disk.total, reserve: disk.reserve }
    }

    pub fn of_clock(event: ClockEvent) -> Self {
        let (what, ns) = match event {
            ClockEvent::Waits { wait_ns } => ("waits", wait_ns),
            ClockEvent::Starts { wait_ns } => ("starts", wait_ns),
            ClockEvent::Asks => ("asks", 0),
            ClockEvent::Settled => ("settled", 0),
            ClockEvent::Forward { by_ns } => ("forward", by_ns),
        };
        Self::ClockChanged { what, ms: ns / 1_000_000 }
    }
}
