//! The durable limit of garbage collection, from which a restart learns which versions may have
//! been collected.
//!
//! The horizon is only in memory. It never passes the clock's durable bound minus the time for which versions
//! are kept, and never the *ceiling*, a slot of the log that follows the oldest retention hold or frontier.
//! So the lower of the two is a floor for reads of history after a restart. A node that has never had a hold
//! or a frontier has no ceiling, and writes nothing.

use phantom_base::bytes::Reader;
use phantom_base::{Lsn, Timestamp};
use phantom_log::{Log, Record};

use super::Replication;
use super::error::{Error, Result};
use super::formation::node_slot;

/// The ceiling in the log, and a new one that is not known to be durable yet.
pub(super) struct Ceiling {
    durable: Timestamp,
    pending: Option<(Lsn, Timestamp)>,
}

impl Ceiling {
    pub fn read(log: &Log) -> Result<Self> {
        let stored = log.node_state(node_slot::CEILING).map(|bytes| Reader::new(&bytes).u64());
        let stored =
            stored.transpose().map_err(|_| Error::Damaged("invalid clock ceiling".into()))?;
        Ok(Self { durable: stored.map_or(Timestamp::MAX, Timestamp), pending: None })
    }

    /// The limit of collection for a clock with this durable bound.
    pub fn limit(&self, bound: Timestamp, keep_ms: u64) -> Timestamp {
        let by_clock = Timestamp::from_ms(bound.ms().saturating_sub(keep_ms));
        self.pending.map_or(self.durable, |(_, new)| new.min(self.durable)).min(by_clock)
    }
}

impl Replication {
    /// The timestamp that the horizon must not pass, if versions are kept for `keep_ms`. Right after
    /// a start, no earlier horizon has passed it either.
    pub fn collection_limit(&self, keep_ms: u64) -> Timestamp {
        self.ceiling.limit(self.node_clock.bound(), keep_ms)
    }

    /// Moves the ceiling towards `wanted`, which must not be below the horizon. A higher ceiling takes
    /// effect with a later call, once it is durable.
    pub fn move_ceiling(&mut self, wanted: Timestamp) {
        let Ceiling { durable, pending } = &mut self.ceiling;
        if let Some((_, new)) = pending.take_if(|(end, _)| *end <= self.log.durable()) {
            *durable = new;
        }
        if pending.is_none() && wanted != *durable {
            let record = Record::Node { slot: node_slot::CEILING, bytes: &wanted.0.to_le_bytes() };
            // A log that rejects the record ends the node at the next poll.
            *pending = self.log.push(&[record]).ok().map(|end| (end, wanted));
        }
    }
}
