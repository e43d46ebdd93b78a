//! Shares the write pressure of each node's engine, so that a leader admits writes at the rate that
//! a majority sustains.
//!
//! The pressure travels as one more byte of the clock report, and each change sends a report at once.
//! A report without that byte means no pressure.

use phantom_base::{GroupId, Map, Nanos, NodeId};
use phantom_lsm::WritePressure;

use super::Replication;

/// The interval between checks while writes must wait. Compactions do not signal their progress.
const CHECK_EVERY_NS: Nanos = 2_000_000;
/// A voter that has been silent for this long does not count towards a majority.
const SILENCE_NS: Nanos = 2_000_000_000;
/// The offset of the pressure in a clock report.
const PRESSURE_AT: usize = 25;

/// The last reported pressures.
#[derive(Default)]
pub(super) struct Pressures {
    own: WritePressure,
    checked_at: Nanos,
    /// Only the peers that are under pressure.
    peers: Map<NodeId, WritePressure>,
}

impl Pressures {
    /// When this node's pressure must be checked, even without other work.
    pub fn next_check(&self) -> Nanos {
        if self.own > WritePressure::Paced { self.checked_at + CHECK_EVERY_NS } else { Nanos::MAX }
    }

    /// Adds this node's pressure to a clock report.
    pub fn append_to(&self, report: &mut Vec<u8>) {
        assert_eq!(report.len(), PRESSURE_AT, "the size of a clock report has changed");
        if self.own != WritePressure::Free {
            report.push(self.own as u8);
        }
    }

    /// The pressure in a clock report.
    pub fn decode(report: &[u8]) -> WritePressure {
        match report.get(PRESSURE_AT) {
            None | Some(0) => WritePressure::Free,
            Some(1) => WritePressure::Paced,
            Some(2) => WritePressure::LargeWait,
            Some(_) => WritePressure::AllWait,
        }
    }

    pub fn set(&mut self, peer: NodeId, pressure: WritePressure) {
        match pressure {
            WritePressure::Free => self.peers.remove(&peer),
            _ => self.peers.insert(peer, pressure),
        };
    }
}

impl Replication {
    /// The lowest pressure of any responsive majority of a group that includes this node.
    pub fn write_pressure(&self, gid: GroupId) -> WritePressure {
        let own = self.own_pressure();
        if self.pressures.peers.is_empty() {
            return own;
        }
        let voters = self.voters(gid);
        let others =
            voters.iter().filter(|voter| **voter != self.node() && self.hears(**voter, SILENCE_NS));
        let mut others: Vec<_> = others
            .map(|voter| self.pressures.peers.get(voter).copied().unwrap_or_default())
            .collect();
        others.sort_unstable();
        others.into_iter().take(voters.len() / 2).fold(own, Ord::max)
    }

    /// A full disk reports no pressure, because its writes must be refused instead of delayed.
    fn own_pressure(&self) -> WritePressure {
        if self.disk().is_short() { WritePressure::Free } else { self.engine.write_pressure() }
    }

    /// Reports this node's pressure to its peers, if it has changed.
    pub(super) fn watch_pressure(&mut self, now: Nanos) {
        let own = if self.links.is_empty() { WritePressure::Free } else { self.own_pressure() };
        self.pressures.checked_at = now;
        if std::mem::replace(&mut self.pressures.own, own) != own {
            self.reports_due.values_mut().for_each(|at| *at = 0);
        }
    }
}
