//! Connects the Raft machine's support promises and leases to this node's clock, log and disk.
//!
//! ```text
//! promises   bound u64 | count u32 of (peer u32 | withdrawn epoch u64)      a slot of the node
//! ```

use phantom_base::bytes::{Reader, Truncated};
use phantom_base::{GroupId, Nanos, NodeId, Timestamp};
use phantom_log::{Log, Record};
use phantom_raft::{BarrierOutcome, SupportState, Token};

use super::super::Replication;
use super::super::error::{Error, Refused, Result};
use super::super::formation::{encode_bound, node_slot};

/// A node whose sync has been pending for this long stops requesting support.
const SILENT_FROM_NS: Nanos = 1_000_000_000;

pub fn encode_support(state: &SupportState) -> Vec<u8> {
    let mut bytes = state.bound.0.to_le_bytes().to_vec();
    bytes.extend_from_slice(&(state.withdrawn.len() as u32).to_le_bytes());
    for (peer, epoch) in &state.withdrawn {
        bytes.extend_from_slice(&peer.0.to_le_bytes());
        bytes.extend_from_slice(&epoch.to_le_bytes());
    }
    bytes
}

fn decode_support(bytes: &[u8]) -> std::result::Result<SupportState, Truncated> {
    let mut r = Reader::new(bytes);
    let bound = Timestamp(r.u64()?);
    let count = r.u32()?;
    let one = |r: &mut Reader<'_>| Ok((NodeId(r.u32()?), r.u64()?));
    let withdrawn = (0..count).map(|_| one(&mut r)).collect::<std::result::Result<_, _>>()?;
    Ok(SupportState { bound, withdrawn })
}

/// Reads the stored support state; the default for a log of a release without promises.
pub fn read_support(log: &Log) -> Result<SupportState> {
    let Some(bytes) = log.node_state(node_slot::SUPPORT) else {
        return Ok(SupportState::default());
    };
    decode_support(&bytes).map_err(|_| Error::Damaged("invalid lease promises".into()))
}

impl Replication {
    /// Passes the time to the Raft machine, once the clock is settled.
    pub(in crate::replication) fn update_raft_time(&mut self) {
        if self.node_clock.is_settled() {
            let uncertainty_ms = self.node_clock.uncertainty_ms(self.clock.monotonic_ns());
            self.machine.set_time(self.node_clock.now(&*self.clock), uncertainty_ms);
        }
    }

    /// Stops or resumes support requests, given the age of the log's oldest `pending` sync.
    pub(in crate::replication) fn update_silence(&mut self, pending: Nanos) {
        self.machine.set_silent(pending >= SILENT_FROM_NS);
    }

    /// Requests a read barrier in a group, on its leader or a follower. A leader with a lease
    /// answers at once; otherwise the answer arrives with `token` in `Effects::barriers`.
    ///
    /// # Errors
    /// The node is starting, no leader is known, or too many barriers are pending.
    pub fn barrier(
        &mut self,
        gid: GroupId,
        token: Token,
    ) -> std::result::Result<Option<BarrierOutcome>, Refused> {
        self.refuse_while_starting()?;
        if let Some(open) = self.barrier_by_lease(gid) {
            return Ok(Some(open));
        }
        self.machine.barrier(self.clock.monotonic_ns(), gid, token)?;
        self.barriers.by_round += 1;
        // The followers may have committed lazy entries that this node has yet to sync and apply.
        self.hurry(gid);
        Ok(None)
    }

    /// Opens a read barrier at once if this node leads the group with a lease. Starts no round.
    pub fn barrier_by_lease(&mut self, gid: GroupId) -> Option<BarrierOutcome> {
        self.refuse_while_starting().ok()?;
        let now = self.clock.monotonic_ns();
        let timestamp = self.node_clock.tick(&*self.clock)?;
        // The clock was read just now.
        self.machine.set_time(timestamp, self.node_clock.uncertainty_ms(now));
        let open = self.machine.lease(now, gid, timestamp)?;
        self.barriers.by_lease += 1;
        Some(open)
    }

    /// Logs exact clock and support bounds at shutdown, so that the next start need not wait out
    /// their unused lead. No timestamp or promise may be issued afterwards.
    pub(in crate::replication) fn log_final_bounds(&mut self) -> Result<()> {
        let promises = encode_support(&self.machine.last_support());
        let support = Record::Node { slot: node_slot::SUPPORT, bytes: &promises };
        let bound = self.node_clock.last_bound().map(encode_bound);
        match &bound {
            Some(bytes) => {
                self.log.push(&[support, Record::Node { slot: node_slot::HLC_BOUND, bytes }])?
            }
            None => self.log.push(&[support])?,
        };
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn promises_round_trip_and_truncated_bytes_are_refused() {
        let withdrawn = vec![(NodeId(2), 1 << 32), (NodeId(3), 7)];
        let state = SupportState { bound: Timestamp::from_ms(9), withdrawn };
        let bytes = encode_support(&state);
        assert_eq!(decode_support(&bytes), Ok(state));
        for cut in 0..bytes.len() {
            assert!(decode_support(&bytes[..cut]).is_err(), "cut at {cut}");
        }
    }
}
