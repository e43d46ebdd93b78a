//! Sending flows to leaders, and handling their replies.

use phantom_base::panics::contain;
use phantom_base::{Error, GroupId, Map, Nanos, NodeId, Result, Set, Term, Timestamp, sqlstate};
use phantom_groups::entry::TxnId;
use phantom_groups::frame::Section;
use phantom_leader::work::{
    ANY_TERM, Call, Finish, FlowId, Fragment, Reply, Rows, ShardWork, ToLeader, Work,
};
use phantom_leader::{PLAN_BYTES_MAX, cancelled, columns, wire};
use phantom_memory::Share;
use phantom_mvcc::damage::is_damaged_copy;
use phantom_types::{Batch, TypeId};

use super::leaving::check_losses;
use super::parts::{LARGE_BYTES, MESSAGE_BYTES_MAX};
use super::{
    Context, DAMAGED_AGAIN_NS, Effect, FlowEvent, Gateway, Holder, LEADER_WAIT_NS, LOOK_AGAIN_NS,
    Owner, no_leader,
};

/// The limit on redirects to another leader for one statement.
const NOT_LEADER_MAX: u32 = 8;
/// The limit on plans remembered as sent, for each peer.
const SENT_PLANS_MAX: usize = 4_096;

/// Result rows, buffered until the client consumes them.
#[derive(Debug)]
pub struct Delivery {
    /// The rows.
    pub batch: Batch,
    /// The flow control credit to return once the rows are consumed, in bytes.
    pub credit: usize,
    /// The memory reserved for the rows.
    pub memory: Share,
    /// Rows for a peer, or large ones for a session, which has them decoded on a worker. `batch` is then empty.
    pub encoded: Option<Box<EncodedBatch>>,
}

/// Rows as they travel between nodes.
#[derive(Debug)]
pub struct EncodedBatch {
    /// Empty if the rows are for a peer.
    pub types: Vec<TypeId>,
    /// The number of rows.
    pub count: u64,
    /// The encoded rows.
    pub bytes: Vec<u8>,
}

impl EncodedBatch {
    /// Decodes the rows.
    ///
    /// # Errors
    /// `XX000` if the bytes are not such rows.
    pub fn decode(&self) -> Result<Batch> {
        contain("input of values", || columns::decode(&self.types, self.count, &self.bytes))
    }
}

/// A request in progress, with its retry state.
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Flow {
    pub owner: Owner,
    /// The request. Its flow id is filled in each time it is sent.
    pub fragment: Fragment,
    /// Whether the request commits writes if it succeeds.
    pub is_write: bool,
    /// `None` while it waits for a leader.
    pub sent: Option<Sent>,
    /// The term of a lost leader that may have committed the request. The next leader is asked before
    /// any retry.
    pub in_doubt_term: Option<Term>,
    /// Whether its owner has asked to cancel it. It is then not run again.
    pub is_cancelled: bool,
    /// The column types of the result, looked up when the first rows arrive from a peer.
    types: Option<Vec<TypeId>>,
    /// Whether a node has answered that it does not lead.
    is_refused: bool,
    /// How many such answers have named another leader.
    redirects: u32,
    /// How often its leader was lost.
    pub losses: u32,
    /// How many of those losses were broken links.
    pub breaks: u32,
    /// The deadline for finding a leader.
    pub gives_up_at: Nanos,
    pub has_rows: bool,
    /// Memory for the plan and parameters.
    _memory: Share,
}

/// The destination of a flow that was sent.
#[derive(Clone, Copy, Debug)]
pub struct Sent {
    pub to: NodeId,
    /// The deadline for a reply, set while the group has no known leader.
    pub gives_up_at: Option<Nanos>,
    /// The only term in which the leader may run the flow. Set for writes.
    pub term: Option<Term>,
}

impl Flow {
    pub fn new(owner: Owner, fragment: Fragment, give_up: Nanos, memory: Share) -> Self {
        let writes = match &fragment.work {
            Work::Query(query) => match &query.call {
                Call::Local { planned, .. } => planned.query.is_write(),
                Call::Remote { .. } => unreachable!("a gateway's calls are always local"),
            },
            Work::WriteRows(_) | Work::Commit(_) | Work::Shard(ShardWork::Prepare(_)) => true,
            Work::ReadRows(_) | Work::Advisory(_) | Work::Locks | Work::Ask(_) | Work::Shard(_) => {
                false
            }
        };
        let is_write = writes && fragment.finish == Finish::Commit;
        Self {
            owner,
            fragment,
            is_write,
            sent: None,
            in_doubt_term: None,
            is_cancelled: false,
            types: None,
            is_refused: false,
            redirects: 0,
            losses: 0,
            breaks: 0,
            gives_up_at: give_up,
            has_rows: false,
            _memory: memory,
        }
    }

    /// Whether the flow was sent to `node`.
    pub fn is_at(&self, node: NodeId) -> bool {
        self.sent.is_some_and(|sent| sent.to == node)
    }

    /// The pid of the flow's session, if it has one and the request may take locks.
    pub fn locking_pid(&self) -> Option<u32> {
        Some(self.fragment.pid).filter(|pid| *pid > 0 && self.fragment.work.may_lock())
    }

    /// Whether the next leader can determine if the flow has committed.
    pub fn can_query_outcome(&self) -> bool {
        let is_bound =
            self.sent.is_some_and(|sent| sent.term.is_some()) || self.in_doubt_term.is_some();
        self.is_write && is_bound && !self.has_rows
    }

    /// Whether a failure of the flow has left nothing behind, here or at its leader.
    fn can_start_again(&self) -> bool {
        let is_own_transaction = self.fragment.is_autocommit()
            && (!self.is_write
                || matches!(self.fragment.work, Work::Query(_) | Work::WriteRows(_)));
        is_own_transaction && !self.has_rows
    }

    /// Marks the flow's outcome as unknown until the next leader reports it. Losing that leader too
    /// does not extend the wait.
    pub fn mark_in_doubt(&mut self, now: Nanos) {
        if self.in_doubt_term.is_none() {
            self.in_doubt_term = self.sent.and_then(|sent| sent.term);
            self.losses += 1;
            self.gives_up_at = now + LEADER_WAIT_NS;
        }
    }

    /// Decodes a leader's rows and reserves memory for them until the client consumes them.
    ///
    /// # Errors
    /// `XX000` for malformed rows; `53200` if the memory budget is exhausted. The rows of a write are
    /// never refused: the write has happened, and its leader had budgeted for them.
    fn deliver(&mut self, rows: Rows, mut memory: Share) -> Result<Delivery> {
        self.has_rows = true;
        let credit = rows.size_bytes();
        let mut encoded = None;
        let batch = match rows {
            Rows::Local(batch) => batch,
            Rows::Remote { count, bytes } => {
                let work = &self.fragment.work;
                let types = self.types.get_or_insert_with(|| types_of(work));
                if credit >= LARGE_BYTES && matches!(self.owner, Owner::Session(..)) {
                    encoded = Some(Box::new(EncodedBatch { types: types.clone(), count, bytes }));
                    Batch::default()
                } else {
                    contain("input of values", || columns::decode(types, count, &bytes))?
                }
            }
        };
        let bytes = if encoded.is_some() { credit } else { batch.size_bytes() };
        if self.is_write {
            memory.count(bytes);
        } else {
            memory.resize(bytes)?;
        }
        Ok(Delivery { batch, credit, memory, encoded })
    }
}

/// Records that a leader may hold the locks of a flow's transaction, and takes the revision of its writes that the
/// leader has cached.
#[inline]
fn cached_revision(
    holders: &mut Map<(TxnId, GroupId), Holder>,
    flow: &Flow,
    leader: NodeId,
) -> Option<u64> {
    if flow.fragment.is_autocommit() {
        return None;
    }
    let holder = holders.entry((flow.fragment.txn, flow.fragment.group));
    let holder = holder.or_insert(Holder {
        leader,
        overlay_revision: None,
        receipt: None,
        locking_pid: None,
    });
    holder.locking_pid = holder.locking_pid.or_else(|| flow.locking_pid());
    if std::mem::replace(&mut holder.leader, leader) != leader {
        holder.overlay_revision = None;
    }
    // A fence has no rows, and leaves the leader's copy as it is.
    if matches!(flow.fragment.work, Work::Shard(ShardWork::Fence(_))) {
        return None;
    }
    holder.overlay_revision.take()
}

impl Gateway {
    /// Handles the reply to a query for the outcome of a write that was sent to a former leader.
    fn on_outcome(&mut self, context: Context<'_>, id: FlowId, reply: Reply) {
        let flow = self.live.get_mut(&id).expect("the flow is live");
        match (reply, &flow.fragment.work) {
            (Reply::Finished { commit: Timestamp::MIN, .. }, _) => {
                phantom_base::mark!("a_write_was_not_committed_by_the_leader_that_was_lost");
                flow.in_doubt_term = None;
                match check_losses(context, flow, "the statement has not committed") {
                    Ok(()) => self.send(context, id),
                    Err(error) => self.finish(id, FlowEvent::Failed(error)),
                }
            }
            (Reply::Finished { .. }, Work::Query(_)) => {
                self.finish(id, FlowEvent::Failed(unseen_result()));
            }
            (Reply::Finished { commit, .. }, _) => {
                phantom_base::mark!("a_write_was_committed_by_the_leader_that_was_lost");
                self.finish(id, FlowEvent::Finished(0, commit));
            }
            (Reply::Failed(error), _) => self.finish(id, FlowEvent::Failed(error)),
            // The node has not applied its predecessors' entries yet, or no longer leads.
            _ => self.wait(id, context.now + LOOK_AGAIN_NS / 2),
        }
    }

    /// Sends a flow to its leader, or lets it wait for one.
    pub(super) fn send(&mut self, context: Context<'_>, id: FlowId) {
        let flow = self.live.get(&id).expect("only live flows are sent");
        if flow.is_cancelled && flow.in_doubt_term.is_none() {
            return self.finish(id, FlowEvent::Failed(cancelled()));
        }

        // Find the destination, and wait if it is unknown or unreachable.
        let leader = context.leaders.leader(flow.fragment.group);
        let is_follower_read = flow.fragment.staleness.is_some();
        let leader = if is_follower_read { self.node } else { leader };
        let is_local = leader == self.node;
        if !is_local && (leader == NodeId::NONE || !context.leaders.is_connected(leader)) {
            self.wait(id, context.now + LOOK_AGAIN_NS);
            return;
        }

        // Record this attempt.
        let id = self.renumber(id);
        self.waiting.remove(&id);
        let flow = self.live.get_mut(&id).expect("the flow is live");
        // A Prepare whose leader is lost is never sent again: the coordinator asks for its status.
        let is_prepare = matches!(flow.fragment.work, Work::Shard(_));
        let is_bound_to_term = flow.is_write && !is_prepare;
        let term = is_bound_to_term.then(|| context.leaders.term(flow.fragment.group));
        flow.sent = Some(Sent { to: leader, gives_up_at: None, term });
        flow.fragment.in_term = term.unwrap_or(ANY_TERM);

        // An earlier attempt may have committed, so request its outcome instead of running again.
        if let Some(lost_term) = flow.in_doubt_term {
            let Fragment { group, txn, catalog_version, .. } = flow.fragment;
            let ask = Fragment::autocommit(group, txn, catalog_version, Work::Ask(lost_term));
            let ask = ToLeader::Run(Fragment { flow: id, ..ask });
            self.effects.push_back(if is_local {
                Effect::SendLocally(group, ask)
            } else {
                Effect::Send(leader, Section::Requests, wire::encode_to_leader(&ask, false))
            });
            return;
        }

        let leader_revision = cached_revision(&mut self.transactions, flow, leader);

        // A local leader takes the request by value.
        if is_local {
            let fragment = Fragment { flow: id, ..flow.fragment.clone() };
            self.effects.push_back(Effect::SendLocally(fragment.group, ToLeader::Run(fragment)));
            return;
        }

        // Encode the request, without the plan and rows that the peer already has.
        let has_tree = match &flow.fragment.work {
            Work::Query(query) => match &query.call {
                Call::Local { planned, .. } => {
                    let sent = self.sent_plans.entry(leader).or_default();
                    must_send_plan(sent, planned.hash, &planned.encoded)
                }
                Call::Remote { .. } => true,
            },
            _ => false,
        };
        let included_parts = wire::RequestParts {
            tree: has_tree,
            rows: leader_revision != Some(flow.fragment.overlay.revision()),
        };
        let message = wire::encode_work(&flow.fragment, id, included_parts);
        if message.len() + wire::envelope::HEAD_BYTES > MESSAGE_BYTES_MAX {
            let error = too_large("statement", message.len());
            self.finish(id, FlowEvent::Failed(error));
            return;
        }
        self.effects.push_back(Effect::Send(leader, Section::Requests, message));
    }

    /// Makes a flow wait until `look_again` at the latest. Replies to its earlier attempt are ignored.
    pub(super) fn wait(&mut self, id: FlowId, look_again: Nanos) {
        let id = self.renumber(id);
        self.waiting.insert(id);
        self.look_again = self.look_again.min(look_again);
    }

    /// Gives a flow that was already sent a new id, so that late replies to the old id are dropped.
    fn renumber(&mut self, id: FlowId) -> FlowId {
        let flow = self.live.get_mut(&id).expect("only live flows have names");
        if flow.sent.take().is_none() {
            return id;
        }
        let next = self.front.take(&mut self.next_flow);
        self.by_owner.insert(flow.owner, next);
        let flow = self.live.remove(&id).expect("the flow is live");
        self.live.insert(next, flow);
        next
    }

    /// Sends a message to the leader that has a flow, if any.
    pub(super) fn send_to_leader(&mut self, id: FlowId, message: ToLeader) {
        let Some(flow) = self.live.get(&id) else { return };
        let Some(Sent { to, .. }) = flow.sent else { return };
        self.effects.push_back(if to == self.node {
            Effect::SendLocally(flow.fragment.group, message)
        } else {
            Effect::Send(to, Section::Requests, wire::encode_to_leader(&message, false))
        });
    }

    /// Ends a flow that has failed, unless the next leader can decide or run it.
    fn on_failure(&mut self, context: Context<'_>, id: FlowId, error: Error) {
        let flow = self.live.get_mut(&id).expect("the flow is live");
        if error.sqlstate == sqlstate::STATEMENT_COMPLETION_UNKNOWN && flow.can_query_outcome() {
            flow.mark_in_doubt(context.now);
            self.wait(id, context.now);
        } else if is_damaged_copy(&error)
            && flow.can_start_again()
            && context.now < flow.gives_up_at
        {
            flow.fragment.staleness = None;
            self.wait(id, context.now + DAMAGED_AGAIN_NS);
        } else {
            self.finish(id, FlowEvent::Failed(error));
        }
    }

    /// Handles a leader's reply.
    pub(super) fn reply(&mut self, context: Context<'_>, from: NodeId, id: FlowId, reply: Reply) {
        // Any other id is a confirmation's, or that of a flow that was cancelled or retried.
        let Some(flow) = self.live.get_mut(&id) else {
            return self.effects.extend(self.releases.confirm(from, id));
        };
        if !flow.is_at(from) {
            return;
        }
        if flow.in_doubt_term.is_some() {
            return self.on_outcome(context, id, reply);
        }

        // Pass the reply on to the flow's owner, or retry the flow.
        let owner = flow.owner;
        let mut notify = |event| self.effects.push_back(Effect::Notify(owner, event));
        match reply {
            Reply::Rows(rows) => match flow.deliver(rows, self.memory.share()) {
                Ok(rows) => {
                    self.effects.push_back(Effect::Notify(flow.owner, FlowEvent::Rows(rows)));
                }
                Err(error) => {
                    // Cancel the flow, or its leader would wait for credit forever.
                    self.send_to_leader(id, ToLeader::Cancel(id));
                    self.finish(id, FlowEvent::Failed(error));
                }
            },
            Reply::Sequences(sequences) => {
                // A second run would report the same rows again, and fire their triggers twice.
                flow.has_rows |= !sequences.events.is_empty();
                self.effects.push_back(Effect::Notify(flow.owner, FlowEvent::Sequences(sequences)));
            }
            Reply::Queued(is_queued) => notify(FlowEvent::Queued(is_queued)),
            Reply::Progress(counts) => notify(FlowEvent::Progress(counts)),
            Reply::RowsRead(count) => notify(FlowEvent::RowsRead(count)),
            Reply::Finished { count, commit } => {
                self.finish(id, FlowEvent::Finished(count, commit));
            }
            Reply::Uncommitted(result) => self.finish(id, FlowEvent::Uncommitted(result)),
            Reply::SystemRows(rows) => self.finish(id, FlowEvent::SystemRows(rows)),
            Reply::Shard(reply) => self.finish(id, FlowEvent::Shard(reply)),
            Reply::Registered(receipt) => {
                if let Some(holder) =
                    self.transactions.get_mut(&(flow.fragment.txn, flow.fragment.group))
                {
                    holder.receipt = Some(receipt);
                }
            }
            Reply::Failed(error) => self.on_failure(context, id, error),
            Reply::NeedPlan => {
                self.sent_plans.entry(from).or_default().clear();
                self.send(context, id);
            }
            Reply::NotLeader(leader) => {
                if flow.fragment.staleness.take().is_some() {
                    // The local replica is too stale and cannot catch up: send the read to the leader.
                    phantom_base::mark!("a_replica_is_too_old_for_a_read");
                    self.send(context, id);
                    return;
                }
                flow.redirects += u32::from(leader != NodeId::NONE);
                if !std::mem::replace(&mut flow.is_refused, true) {
                    flow.gives_up_at = context.now + LEADER_WAIT_NS;
                }
                if flow.redirects > NOT_LEADER_MAX {
                    let error = no_leader(flow.fragment.group, flow.is_write, context.leaders);
                    self.finish(id, FlowEvent::Failed(error));
                } else {
                    // The local replica will soon learn the leader, and the hint may be out of date.
                    self.wait(id, context.now + LOOK_AGAIN_NS / 2);
                }
            }
        }
    }
}

/// The error for a statement that committed, but whose result was lost with its leader.
fn unseen_result() -> Error {
    let message = "the statement has committed, but its leader was lost before it sent the result";
    Error::new(sqlstate::STATEMENT_COMPLETION_UNKNOWN, message).with_hint("Do not send it again.")
}

/// The column types of a request's result.
fn types_of(work: &Work) -> Vec<TypeId> {
    match work {
        Work::Query(query) => match &query.call {
            Call::Local { planned, .. } => planned.query.returned_types(),
            Call::Remote { .. } => Vec::new(),
        },
        _ => Vec::new(),
    }
}

/// Whether a plan must be sent to a peer, and records it as sent. Peers do not cache large plans.
fn must_send_plan(sent: &mut Set<u128>, hash: u128, tree: &[u8]) -> bool {
    if tree.len() > PLAN_BYTES_MAX {
        return true;
    }
    if sent.len() >= SENT_PLANS_MAX {
        sent.clear();
    }
    sent.insert(hash)
}

/// The error for a message that exceeds the size limit between nodes.
pub fn too_large(what: &str, bytes: usize) -> Error {
    let message =
        format!("the {what} takes {bytes} bytes between nodes; the limit is {MESSAGE_BYTES_MAX}");
    Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message)
        .with_hint("Split it into several statements.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_is_sent_once_unless_it_is_too_large_to_be_kept() {
        let mut sent = Set::new();
        let (small, large) = (vec![0; PLAN_BYTES_MAX], vec![0; PLAN_BYTES_MAX + 1]);
        assert!(must_send_plan(&mut sent, 1, &small));
        assert!(!must_send_plan(&mut sent, 1, &small));
        assert!(must_send_plan(&mut sent, 2, &large));
        assert!(must_send_plan(&mut sent, 2, &large));
        for hash in 0..10_000 {
            must_send_plan(&mut sent, hash, &small);
            assert!(sent.len() <= SENT_PLANS_MAX);
        }
    }
}
