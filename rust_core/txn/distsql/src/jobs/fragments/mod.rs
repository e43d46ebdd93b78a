//! Runs the fragments of a distributed plan in parallel, on the nodes that hold their shards.
//!
//! The control plane cuts a query into fragments and a query for the gateway. Each *task* runs one
//! fragment over some shards, or over one key range of a local table, at the statement's timestamp.
//! A peer serves its share as a spanning statement of its own, which spreads it over its workers.
//!
//! ```text
//! plan     the planner's input and output    gather   starts tasks, and repeats lost ones
//! placing  shards to nodes and workers       inbox    rows on their way to the gateway's query
//! storage  a task's view of the rows         report   the plan as EXPLAIN shows it
//! peers    fragments of other gateways       wire     messages between nodes
//! bundles  one message for a peer's fences
//! ```

mod bundles;
mod gather;
#[cfg(test)]
mod golden;
mod inbox;
mod peers;
mod placing;
mod plan;
mod report;
mod storage;
mod wire;

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, LogIndex, Nanos, NodeId, Set, Timestamp};
use phantom_gateway::TaskId;
use phantom_groups::frame::Section;
use phantom_leader::Stepped;
use phantom_leader::read_set::ReadSet;
use phantom_runtime::{Mailbox, Runtime};

pub(super) use self::bundles::Bundles;
pub(super) use self::gather::Gather;
pub use self::plan::{Plan, encode_facts};
pub use self::wire::{is_fragment_message, job_of_message};

/// How often a statement checks that the nodes of its tasks are alive.
const CHECK_EVERY_NS: Nanos = 250_000_000;

/// The distributed plan of a spanning query.
pub struct Pushdown {
    plan: Arc<Plan>,
    /// Set if the query serves a fragment of another gateway.
    served: Option<Served>,
    /// Nodes that have failed a task of this statement, and get no further one.
    lost: Set<NodeId>,
}

/// The parameters that a peer's gateway has set for the tasks on this node.
struct Served {
    read_ts: Timestamp,
    /// The number of the fragment's shards on all nodes.
    shard_count: usize,
    /// The answers to the gateway's fences.
    fenced: Vec<(GroupId, LogIndex)>,
    /// The reads to report to the gateway of a serializable transaction.
    reads: Option<ReadSet>,
}

impl Pushdown {
    /// The plan of a statement of this node.
    pub fn new(plan: Arc<Plan>) -> Self {
        Self { plan, served: None, lost: Set::new() }
    }

    /// The timestamp at which a peer's statement reads.
    pub(super) fn read_ts(&self) -> Option<Timestamp> {
        self.served.as_ref().map(|served| served.read_ts)
    }

    /// The read set of a peer's statement.
    pub(super) fn reads(&self) -> Option<ReadSet> {
        self.served.as_ref()?.reads.clone()
    }

    /// The answers to the fences of a peer's statement.
    pub(super) fn fenced(&self) -> Option<&[(GroupId, LogIndex)]> {
        self.served.as_ref().map(|served| served.fenced.as_slice())
    }
}

/// An event for the tasks of a statement.
pub(super) enum TaskEvent {
    /// A local task is back from its worker.
    Stepped(u64, Stepped),
    /// A peer has sent something for a task.
    Replied(u64, wire::Reply),
    /// The link to a peer has closed.
    PeerGone(NodeId),
    /// It is time to look for silent peers.
    Check,
    /// The statement has entered the queue of heavy statements on this node, or was admitted.
    Admission,
}

/// A message for a peer.
pub type Outgoing = (NodeId, Section, Vec<u8>);

/// The state shared by the fragments of all statements on a node.
pub(super) struct Fragments {
    stepped: Mailbox<(TaskId, Stepped)>,
    outbox: Mailbox<Outgoing>,
    next_task: u64,
    /// The jobs that have tasks on peers, and when they are next checked.
    watched: Set<u64>,
    check_at: Nanos,
    /// How many tasks were lost or refused.
    retries: u64,
}

impl Fragments {
    pub(super) fn new(runtime: &Runtime) -> Self {
        let (stepped, outbox) = (runtime.mailbox(), runtime.mailbox());
        Self { stepped, outbox, next_task: 0, watched: Set::new(), check_at: 0, retries: 0 }
    }

    /// Takes the workers' results and the due liveness checks, each with its job.
    pub(super) fn poll(&mut self, now: Nanos) -> Vec<(u64, TaskEvent)> {
        let event =
            |(id, stepped): (TaskId, Stepped)| (id.job, TaskEvent::Stepped(id.number, stepped));
        let mut events: Vec<_> = self.stepped.take().into_iter().map(event).collect();
        if self.next_deadline().is_some_and(|at| at <= now) {
            events.extend(self.watched.iter().map(|job| (*job, TaskEvent::Check)));
            self.check_at = now + CHECK_EVERY_NS;
        }
        events
    }

    pub(super) fn next_deadline(&self) -> Option<Nanos> {
        (!self.watched.is_empty()).then_some(self.check_at)
    }

    /// Drops the state of a job that has ended.
    pub(super) fn forget(&mut self, job: u64) {
        self.watched.remove(&job);
    }
}

/// Whether an error is about the node that ran a task, so that another replica may do better.
fn is_about_node(error: &Error) -> bool {
    ["40001", "57P01", "57P03"].contains(&error.sqlstate.as_str())
}
