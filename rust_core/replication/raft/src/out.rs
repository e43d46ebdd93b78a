//! The groups' output that the caller has not yet taken, and the actions that wait for a log
//! sync.

use phantom_base::{GroupId, Map, NodeId, Set, Term, Timestamp};

use crate::{BarrierAnswer, Done, Elections, Event, LogRecord, Parcel, Position};

/// The records of one `Ready`, by number. Batch 0 stands for the log's contents at startup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Batch(pub u64);

impl Batch {
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// An action that runs once a batch is durable.
#[derive(Debug)]
pub enum DurableAction {
    /// Sends an answer.
    Send { to: NodeId, parcel: Parcel },
    /// Counts the candidate's own vote.
    OwnVote { gid: GroupId, term: Term },
    /// Allows promises up to this bound.
    Promises { bound: Timestamp },
    /// Counts the replica's own entries as durable.
    Durable { gid: GroupId, upto: Position },
}

/// The outbox of all groups.
#[derive(Debug)]
pub struct Out {
    /// The batch that the next record will belong to.
    pub batch: Batch,
    /// The batch that the caller has taken but not yet reported with `pushed`.
    pub unpushed: Option<Batch>,
    /// Everything up to this batch is durable.
    pub durable: Batch,
    pub records: Vec<LogRecord>,
    pub messages: Vec<(NodeId, Parcel)>,
    pub done: Vec<Done>,
    pub barriers: Vec<BarrierAnswer>,
    pub events: Vec<Event>,
    /// Proposed and not committed bytes of all groups that this node leads.
    pub uncommitted: usize,
    /// Campaigns that were begun.
    pub elections: Elections,
    /// The nodes of new member lists, whose support is to be requested.
    pub new_peers: Set<NodeId>,
    held: Map<Batch, Vec<DurableAction>>,
}

impl Default for Out {
    fn default() -> Self {
        Self {
            batch: Batch(1),
            unpushed: None,
            durable: Batch(0),
            records: Vec::new(),
            messages: Vec::new(),
            done: Vec::new(),
            barriers: Vec::new(),
            events: Vec::new(),
            uncommitted: 0,
            elections: Elections::default(),
            new_peers: Set::new(),
            held: Map::new(),
        }
    }
}

impl Out {
    /// Whether something waits to be taken by the caller.
    pub fn has_any(&self) -> bool {
        !(self.records.is_empty()
            && self.messages.is_empty()
            && self.done.is_empty()
            && self.barriers.is_empty()
            && self.events.is_empty())
    }

    /// Adds a record, merging it into the previous one if that has the same group and kind and
    /// can absorb it.
    pub fn record(&mut self, record: LogRecord) {
        match (self.records.last_mut(), record) {
            (
                Some(LogRecord::State { gid, state }),
                LogRecord::State { gid: same, state: newer },
            ) if *gid == same => *state = newer,
            (
                Some(LogRecord::Append { gid, entries }),
                LogRecord::Append { gid: same, entries: more },
            ) if *gid == same
                && entries.last().map(|e| e.index.next()) == more.first().map(|e| e.index) =>
            {
                entries.extend(more);
            }
            (_, record) => self.records.push(record),
        }
    }

    /// Keeps `act` until `batch` is durable.
    pub fn hold(&mut self, batch: Batch, act: DurableAction) {
        assert!(
            batch > self.durable && batch <= self.batch,
            "{batch:?} is already durable, or has not begun"
        );
        let acts = self.held.entry(batch).or_default();
        match (acts.last_mut(), act) {
            (
                Some(DurableAction::Durable { gid, upto }),
                DurableAction::Durable { gid: same, upto: further },
            ) if *gid == same => {
                *upto = further;
            }
            (_, act) => acts.push(act),
        }
    }

    /// Takes the actions held for `batch`, in order.
    pub fn release(&mut self, batch: Batch) -> Vec<DurableAction> {
        self.held.remove(&batch).unwrap_or_default()
    }
}
