//! What goes into a gateway and what comes out: inputs, effects, news for owners.

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Map, Nanos, NodeId, Term, Timestamp};
use phantom_mvcc::{Mode, Overlay, Reading};
use phantom_types::SequenceNews;

use super::Delivery;
use crate::frame::Section;
use crate::leader::work::{
    Finish, FlowId, Grant, Held, Kept, Level, Reply, ShardReply, Staleness, SystemRows, ToLeader,
    Work,
};
use crate::replication::entry::TxnId;
use crate::span::Spanned;

/// Who gave work out. It has one flow at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    /// A session of this node, and which of its statements.
    Session(u64, u64),
    /// The control plane, by its token.
    Control(u64),
    /// A job that spans groups, and one of them.
    Span(u64, GroupId),
    /// A commit across groups, and one of its participants.
    Commit(u64, GroupId),
}

/// Work to give out.
pub struct Start {
    /// Who wants it.
    pub owner: Owner,
    /// Whose leader does it.
    pub group: GroupId,
    /// The applied catalog that it was bound to.
    pub catalog_version: u64,
    /// What to do.
    pub work: Work,
    /// The transaction that it is a part of; `None` if it is one by itself.
    pub part: Option<Part>,
    /// The pid of its session; 0 is nobody's.
    pub pid: u32,
    /// The advisory locks of its session, if that has some.
    pub held: Option<Held>,
    /// How long it waits for locks of others, in milliseconds; 0 is for ever.
    pub lock_timeout_ms: u32,
    /// How old what it reads may be, if it need not be the newest.
    pub staleness: Option<Staleness>,
}

impl Start {
    /// Work that belongs to no session and no transaction.
    pub fn new(owner: Owner, group: GroupId, work: Work) -> Self {
        Self {
            owner,
            group,
            catalog_version: 0,
            work,
            part: None,
            pid: 0,
            held: None,
            lock_timeout_ms: 0,
            staleness: None,
        }
    }
}

/// A transaction of this node, as far as leaders must know it. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// Its id.
    pub txn: TxnId,
    /// What it may see of others.
    pub level: Level,
    /// Its snapshot, if it has one.
    pub read_ts: Option<Timestamp>,
    /// The groups in which it has written or locked.
    pub groups: Map<GroupId, Written>,
}

/// What a transaction has written and locked in one group.
#[derive(Clone, Debug, Default)]
pub struct Written {
    /// Its rows.
    pub overlay: Arc<Overlay>,
    /// The timestamps of the rows that were too many for this node, sorted.
    pub intents: Arc<[u64]>,
    /// Where it has locks that its commit cannot do without.
    pub grant: Option<Grant>,
}

impl Written {
    /// Whether there is anything to write.
    pub fn has_rows(&self) -> bool {
        !self.overlay.is_empty() || !self.intents.is_empty()
    }
}

impl Transaction {
    /// What the leader of a group must know for a statement after which the transaction goes on.
    pub fn part(&self, group: GroupId) -> Part {
        let Self { txn, level, read_ts, .. } = *self;
        let Written { overlay, intents, grant } =
            self.groups.get(&group).cloned().unwrap_or_default();
        Part { txn, level, read_ts, intents, finish: Finish::Keep, overlay, grant }
    }

    /// The bytes of its rows on this node.
    pub fn size_bytes(&self) -> usize {
        self.groups.values().map(|written| written.overlay.size_bytes()).sum()
    }
}

/// A part of a transaction of several statements.
pub struct Part {
    /// The transaction.
    pub txn: TxnId,
    /// What it may see of others.
    pub level: Level,
    /// Its snapshot, if it has one.
    pub read_ts: Option<Timestamp>,
    /// The timestamps of what it has written that is too much for this node, sorted.
    pub intents: Arc<[u64]>,
    /// What becomes of it.
    pub finish: Finish,
    /// What it has written in this group.
    pub overlay: Arc<Overlay>,
    /// Where it has locked rows that it has not written.
    pub grant: Option<Grant>,
}

/// What happens to a gateway.
pub enum Input {
    /// Work to give out.
    Start(Start),
    /// A leader says something of a flow.
    Reply(NodeId, FlowId, Reply),
    /// The owner has taken rows of so many bytes: their sender may send more.
    Taken(Owner, usize),
    /// The owner wants no more; it hears nothing of the flow afterwards.
    Cancel(Owner),
    /// The owner of a write asks for its end. Its leader still tells how it ended: it may be too late.
    AskToCancel(Owner),
    /// A transaction has ended without a commit, in all groups.
    End(TxnId),
    /// One has ended in all groups but those that commit it.
    EndExcept(TxnId, Vec<GroupId>),
    /// The outcome of a commit across groups may be deleted in this one.
    Forget(GroupId, TxnId),
    /// One that goes on gives advisory locks back, or keeps them in a lower mode.
    Leave(GroupId, TxnId, Vec<(Vec<u8>, Option<Mode>)>),
    /// One that goes on takes back what its flows have done, from this one on.
    Undo(TxnId, FlowId),
    /// The link to a peer is gone.
    PeerGone(NodeId),
    /// Time has passed.
    Time,
}

/// What a gateway wants done; effects are carried out in their order.
#[derive(Debug)]
pub enum Effect {
    /// Something for the leader of a group, which is on this node.
    Here(GroupId, ToLeader),
    /// A message for a peer.
    Send(NodeId, Section, Vec<u8>),
    /// Something for an owner.
    Tell(Owner, News),
}

/// What a flow has for its owner.
#[derive(Debug)]
pub enum News {
    /// Rows.
    Rows(Delivery),
    /// What it did to sequences.
    Sequences(SequenceNews),
    /// Rows of system relations; the end.
    SystemRows(SystemRows),
    /// The end: how many rows, and when it committed.
    Finished(u64, Timestamp),
    /// The end, and its transaction goes on.
    Kept(Box<Kept>),
    /// The end of a `ShardWork`.
    Shard(ShardReply),
    /// The end of a job that spans groups, whose transaction goes on.
    Spanned(Box<Spanned>),
    /// A snapshot of all groups.
    Snapshot(Reading),
    /// The end: why.
    Failed(Error),
}

/// What this node knows of others.
pub trait Leaders {
    /// Who leads a group; none if nobody is known to.
    fn leader(&self, group: GroupId) -> NodeId;
    /// The term in which that one leads.
    fn term(&self, group: GroupId) -> Term;
    /// Whether there is a link to a peer.
    fn is_connected(&self, peer: NodeId) -> bool;
    /// Whether a peer has said anything within `patience`.
    fn hears(&self, peer: NodeId, patience: Nanos) -> bool;
    /// The newest stamp that this node has issued or seen.
    fn hlc(&self) -> Timestamp;
    /// What the releases of all members can read (`FEATURES`).
    fn named_by_all(&self) -> u64;
    /// Bytes of all entries that are applied here, and the newest commit among them.
    fn position(&self) -> (u64, Timestamp);
    /// Whether the cluster has shards.
    fn has_shards(&self) -> bool {
        false
    }
    /// The group of the catalog, and the shards whose leaders can be reached.
    fn led_groups(&self) -> Vec<GroupId> {
        vec![GroupId::ROWS]
    }
}

/// What a step works with beside its input.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// What this node knows of others.
    pub leaders: &'a dyn Leaders,
    /// Monotonic time.
    pub now: Nanos,
}
