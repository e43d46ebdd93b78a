//! All groups of a node behind one set of commands.
//!
//! The caller's loop feeds in messages (`step`), requests (`propose`, `barrier`, `campaign`), time
//! (`tick`), durability (`durable`) and apply progress (`applied`). It then takes a `Ready`, pushes
//! its records into the log, calls `pushed` with their end address, and carries out the rest. The
//! records of one `Ready` are a *batch*: actions that rely on a batch are held until its end
//! address is durable.

mod beats;
mod membership;
mod support;

use std::collections::VecDeque;
use std::sync::Arc;

use phantom_base::{GroupId, LogIndex, Lsn, Map, Nanos, NodeId, Random, Set, Term, Timestamp};

use beats::PeerHeartbeats;

use crate::group::{Context, Group, GroupStatus};
use crate::out::{Batch, DurableAction, Out};
use crate::support::Support;
use crate::types::Noop;
use crate::{
    Committed, Contradiction, ElectionCause, Elections, Entries, Event, FreeSpace, GroupMap,
    Identity, Limits, Message, Parcel, Ready, Refused, Restored, StepDownCause, SupportState,
    Token,
};

/// The low bits of a context, which hold a counter. The others hold the node's incarnation.
const CONTEXT_BITS: u32 = 40;

/// The replicas of one node.
pub struct Machine {
    identity: Identity,
    limits: Limits,
    noop: Noop,
    random: Box<dyn Random>,
    contexts: u64,
    groups: GroupMap<Group>,
    /// Groups that the next `Ready` must check: a node has thousands, and most are idle.
    touched: Set<GroupId>,
    /// Groups in which a read-index round waits for a timestamp.
    awaiting_timestamp: Set<GroupId>,
    /// Groups whose followers have not been sent the latest commit index, and when the first is
    /// due.
    notices: Set<GroupId>,
    next_notice: Nanos,
    out: Out,
    /// Batches that were pushed and are not yet durable, with their ends.
    pushed: VecDeque<(Batch, Lsn)>,
    next_tick: Nanos,
    next_heartbeat: Nanos,
    free_space: FreeSpace,
    support: Support,
    /// The state sent to each peer in heartbeats.
    pairs: Map<NodeId, PeerHeartbeats>,
    /// The groups whose status may have changed since `take_changed`, other than by time alone.
    changed: Set<GroupId>,
    withdrawals: u64,
    uncertainty_ms: u64,
    /// No replica may campaign.
    is_sidelined: bool,
    /// The time of the latest call.
    now: Nanos,
    stopped: bool,
}

impl Machine {
    /// Creates a machine without groups.
    ///
    /// `support` holds the node's promises from before the restart. `noop` is the payload of a new
    /// leader's first entry; `random` spreads election timeouts.
    pub fn new(
        identity: Identity,
        limits: Limits,
        support: &SupportState,
        noop: impl Into<Arc<[u8]>>,
        random: Box<dyn Random>,
    ) -> Self {
        assert!(identity.node != NodeId::NONE, "node ID must not be zero");
        assert!(
            identity.incarnation < 1 << (64 - CONTEXT_BITS),
            "incarnation overflow: {identity:?}"
        );
        Self {
            identity,
            limits,
            noop: noop.into(),
            random,
            contexts: u64::from(identity.incarnation) << CONTEXT_BITS,
            groups: GroupMap::default(),
            touched: Set::new(),
            awaiting_timestamp: Set::new(),
            notices: Set::new(),
            next_notice: Nanos::MAX,
            out: Out::default(),
            pushed: VecDeque::new(),
            next_tick: 0,
            next_heartbeat: 0,
            free_space: FreeSpace::Enough,
            support: Support::restore(identity.incarnation, limits.support_ns, support),
            pairs: Map::new(),
            changed: Set::new(),
            withdrawals: 0,
            uncertainty_ms: 0,
            is_sidelined: false,
            now: 0,
            stopped: false,
        }
    }

    /// Adds a replica with the state that the log holds for it.
    pub fn add_group(&mut self, now: Nanos, restored: Restored, entries: &dyn Entries) {
        let gid = restored.gid;
        assert!(!self.groups.contains_key(&gid), "{gid} already exists");
        let (mut cx, _) = self.split(now);
        let group = Group::restore(restored, entries, &mut cx);
        let peers = group.members().nodes().filter(|peer| *peer != self.identity.node);
        peers.for_each(|peer| self.support.add_peer(peer));
        if let Some((peer, epoch)) = group.promised() {
            self.support.remember(peer, epoch);
        }
        self.groups.insert(gid, group);
        self.touched.insert(gid);
        self.next_tick = now;
    }

    /// Removes a replica, ending its pending requests; later messages for it are dropped. The
    /// caller may drop its entries from the log only after pushing the records of the next `Ready`.
    pub fn remove_group(&mut self, now: Nanos, gid: GroupId) -> Result<(), Refused> {
        self.with_group(now, gid, |group, cx| {
            group.stop(cx);
            Ok(())
        })?;
        self.groups.remove(&gid);
        self.changed.insert(gid);
        self.touched.remove(&gid);
        self.awaiting_timestamp.remove(&gid);
        self.notices.remove(&gid);
        Ok(())
    }

    fn split(&mut self, now: Nanos) -> (Context<'_>, &mut GroupMap<Group>) {
        self.now = now;
        let cx = Context {
            now,
            is_sidelined: self.is_sidelined,
            identity: self.identity,
            limits: &self.limits,
            random: &mut *self.random,
            noop: &self.noop,
            contexts: &mut self.contexts,
            free_space: self.free_space,
            support: &self.support,
            uncertainty_ms: self.uncertainty_ms,
            out: &mut self.out,
        };
        (cx, &mut self.groups)
    }

    fn with_group<T>(
        &mut self,
        now: Nanos,
        gid: GroupId,
        act: impl FnOnce(&mut Group, &mut Context<'_>) -> Result<T, Refused>,
    ) -> Result<T, Refused> {
        if self.stopped {
            return Err(Refused::Stopped);
        }
        let (mut cx, groups) = self.split(now);
        let group = groups.get_mut(&gid).ok_or(Refused::NoGroup)?;
        let answer = act(group, &mut cx);
        if answer.is_ok() {
            self.touched.insert(gid);
        }
        answer
    }

    /// Handles a parcel from a peer; parcels for unknown groups are dropped. After an error the
    /// caller must close the peer's link.
    pub fn step(&mut self, now: Nanos, from: NodeId, parcel: Parcel) -> Result<(), Contradiction> {
        assert!(from != self.identity.node, "a node cannot message itself");
        if self.stopped {
            return Ok(());
        }
        match parcel {
            Parcel::Group(message) => self.step_group(now, from, message),
            Parcel::Heartbeat(beat) => self.on_heartbeat(now, from, &beat),
            Parcel::HeartbeatAnswer(answer) => {
                self.on_heartbeat_answer(now, from, &answer);
                Ok(())
            }
            Parcel::SupportAsked(request) => {
                let answer = self.support.on_asked(from, request).map(Parcel::SupportGiven);
                self.out.messages.extend(answer.map(|answer| (from, answer)));
                Ok(())
            }
            Parcel::SupportGiven(promise) => {
                self.support.on_given(from, promise);
                Ok(())
            }
        }
    }

    fn step_group(
        &mut self,
        now: Nanos,
        from: NodeId,
        message: Message,
    ) -> Result<(), Contradiction> {
        let gid = message.gid;
        let (mut cx, groups) = self.split(now);
        let Some(group) = groups.get_mut(&gid) else {
            phantom_base::mark!("message_of_unknown_group_dropped");
            return Ok(());
        };
        group.step(from, message, &mut cx)?;
        let next = group.next_tick(&cx);
        self.next_tick = self.next_tick.min(next);
        self.touched.insert(gid);
        Ok(())
    }

    /// Proposes an entry in a group that this node leads; `token` comes back in `Ready::done`.
    pub fn propose(
        &mut self,
        now: Nanos,
        gid: GroupId,
        data: impl Into<Arc<[u8]>>,
        token: Token,
    ) -> Result<LogIndex, Refused> {
        self.with_group(now, gid, |group, cx| group.propose(data.into(), false, token, cx))
    }

    /// Like `propose`, for an entry that frees space. It is also accepted at `FreeSpace::Short`.
    pub fn propose_removal(
        &mut self,
        now: Nanos,
        gid: GroupId,
        data: impl Into<Arc<[u8]>>,
        token: Token,
    ) -> Result<LogIndex, Refused> {
        self.with_group(now, gid, |group, cx| group.propose(data.into(), true, token, cx))
    }

    /// Asks for a read barrier; `token` comes back in `Ready::barriers`.
    pub fn barrier(&mut self, now: Nanos, gid: GroupId, token: Token) -> Result<(), Refused> {
        self.with_group(now, gid, |group, cx| group.barrier(token, cx))
    }

    /// Begins an election; legal at any time.
    pub fn campaign(&mut self, now: Nanos, gid: GroupId, prevote: bool) -> Result<(), Refused> {
        self.with_group(now, gid, |group, cx| group.campaign(prevote, None, cx))
    }

    /// Like `campaign`, for when the control plane, which normally starts elections, is
    /// unresponsive.
    pub fn campaign_alone(&mut self, now: Nanos, gid: GroupId) -> Result<(), Refused> {
        let cause = Some(ElectionCause::Alone);
        self.with_group(now, gid, |group, cx| group.campaign(true, cause, cx))
    }

    /// How many campaigns were begun here, and why.
    pub fn elections(&self) -> Elections {
        self.out.elections
    }

    /// Gives leadership up; the followers may elect at once.
    pub fn step_down(&mut self, now: Nanos, gid: GroupId) -> Result<(), Refused> {
        self.with_group(now, gid, |group, cx| group.step_down(StepDownCause::Asked, cx))
    }

    /// Transfers leadership as soon as a member has caught up, refusing proposals meanwhile. If
    /// none catches up within an election timeout, this node keeps leading.
    pub fn leave(&mut self, now: Nanos, gid: GroupId) -> Result<(), Refused> {
        self.leave_to(now, gid, NodeId::NONE)
    }

    /// Like `leave`, with a given transfer target; `NONE` means any.
    pub fn leave_to(
        &mut self,
        now: Nanos,
        gid: GroupId,
        transfer_target: NodeId,
    ) -> Result<(), Refused> {
        self.with_group(now, gid, |group, cx| group.leave(transfer_target, cx))
    }

    /// Whether this node has begun to transfer a group's leadership, and still leads it.
    pub fn is_transferring(&self, gid: GroupId) -> bool {
        self.groups.get(&gid).is_some_and(Group::is_leaving)
    }

    /// Sets this node's free space level. Leaders learn it from the next heartbeat answer.
    pub fn set_space(&mut self, free_space: FreeSpace) {
        self.free_space = free_space;
    }

    /// Sets the expected log sync latency, which elections allow for.
    pub fn set_sync(&mut self, sync_ns: Nanos) {
        self.limits.sync_ns = sync_ns;
        self.support.set_sync(sync_ns);
    }

    /// Whether a transfer target exists: a responsive, replicating member with enough free space.
    pub fn has_transfer_target(&mut self, now: Nanos, gid: GroupId) -> bool {
        let (cx, groups) = self.split(now);
        groups.get(&gid).is_some_and(|group| group.has_transfer_target(&cx))
    }

    /// Whether this node leads the group and still awaits a member's report of its free space.
    pub fn awaits_space(&mut self, now: Nanos, gid: GroupId) -> bool {
        let (cx, groups) = self.split(now);
        groups.get(&gid).is_some_and(|group| group.awaits_space(&cx))
    }

    /// Whether a responsive member with enough free space could be elected, even if it lags.
    /// Waiting does not help if this node cannot send it the missing entries.
    pub fn has_successor(&mut self, now: Nanos, gid: GroupId) -> bool {
        let (cx, groups) = self.split(now);
        groups.get(&gid).is_some_and(|group| group.has_successor(&cx))
    }

    /// Whether such a member has caught up and nothing is in flight, so that stepping down leaves
    /// no proposal unanswered.
    pub fn may_hand_over(&mut self, now: Nanos, gid: GroupId) -> bool {
        let (cx, groups) = self.split(now);
        groups.get(&gid).is_some_and(|group| group.may_hand_over(&cx))
    }

    /// Reports that the link to `peer` was opened or closed, so messages in flight may be lost.
    pub fn connected(&mut self, peer: NodeId) {
        self.groups.all_mut().values_mut().for_each(|group| group.on_connected(peer));
        self.touched.extend(self.groups.all().keys());
    }

    /// Runs timers and sends heartbeats. Cheap when nothing is due.
    pub fn tick(&mut self, now: Nanos) {
        self.tick_support(now);
        if now >= self.next_notice {
            self.touched.extend(&self.notices);
            self.next_notice = Nanos::MAX;
        }
        if self.stopped || now < self.next_tick.min(self.next_heartbeat) {
            return;
        }
        let heartbeat = now >= self.next_heartbeat;
        if heartbeat {
            self.ask_support();
        }

        // Tick each group, and report the elections that are due.
        let (mut cx, groups) = self.split(now);
        let mut due = Vec::new();
        let mut next_tick = Nanos::MAX;
        for (gid, group) in groups.all_mut() {
            if group.tick(&mut cx) {
                if group.is_alone() {
                    // A sole voter has no rivals. This is refused if it has just campaigned.
                    let _ = group.campaign(false, None, &mut cx);
                } else {
                    due.push(*gid);
                }
            }
            next_tick = next_tick.min(group.next_tick(&cx));
        }
        if !due.is_empty() {
            self.out.events.push(Event::ElectionDue(due));
        }
        self.next_tick = next_tick.min(self.next_lapse(now));

        if heartbeat {
            self.send_heartbeats(now);
            self.next_heartbeat = now + self.limits.heartbeat_ns;
        }
    }

    /// When `tick` should be called again at the latest.
    pub fn next_tick(&self) -> Nanos {
        self.next_tick.min(self.next_heartbeat).min(self.next_notice)
    }

    /// Whether `ready` may return work without further ticks or syncs.
    pub fn has_ready(&self) -> bool {
        !self.touched.is_empty() || self.out.has_any()
    }

    /// Takes all pending work.
    ///
    /// `timestamp` is a fresh timestamp of the node's clock for the read-index rounds that start here;
    /// without one they wait. The frames of this `Ready` must carry it or a later one.
    pub fn ready(
        &mut self,
        now: Nanos,
        timestamp: impl Into<Option<Timestamp>>,
        entries: &dyn Entries,
    ) -> Ready {
        // Visit only the groups that have had input, or that were waiting for a timestamp.
        let timestamp = timestamp.into();
        let mut touched = std::mem::take(&mut self.touched);
        if timestamp.is_some() {
            touched.append(&mut self.awaiting_timestamp);
        }
        self.changed.extend(&touched);

        // Let each group start its read round, send its appends and report its commits.
        let (mut cx, groups) = self.split(now);
        let (mut committed, mut awaiting_timestamp, mut notices) =
            (Vec::new(), Set::new(), Vec::new());
        for gid in touched {
            let Some(group) = groups.get_mut(&gid) else { continue };
            group.transfer_if_ready(&mut cx);
            match timestamp {
                Some(timestamp) => group.begin_round(timestamp, &mut cx),
                None if group.wants_round() => drop(awaiting_timestamp.insert(gid)),
                None => {}
            }
            group.send_appends(entries, &mut cx);
            notices.push((gid, group.notice_at()));
            if let Some((first, last)) = group.take_committed() {
                committed.push(Committed { gid, first, last });
            }
        }
        self.awaiting_timestamp.extend(awaiting_timestamp);
        for (gid, at) in notices {
            self.schedule_notice(gid, at);
        }

        // Hand the accumulated output to the caller.
        let out = &mut self.out;
        for peer in std::mem::take(&mut out.new_peers) {
            self.support.add_peer(peer);
        }
        let ready = Ready {
            records: std::mem::take(&mut out.records),
            messages: std::mem::take(&mut out.messages),
            committed,
            done: std::mem::take(&mut out.done),
            barriers: std::mem::take(&mut out.barriers),
            events: std::mem::take(&mut out.events),
        };
        if !ready.records.is_empty() {
            // The batch's end is not known before `pushed`.
            assert!(out.unpushed.is_none(), "the previous Ready's records were not pushed");
            out.unpushed = Some(out.batch);
            out.batch = out.batch.next();
        }
        ready
    }

    /// Sends a group's commit index with the next `Ready`, if some follower lacks it.
    pub fn send_commit_now(&mut self, now: Nanos, gid: GroupId) {
        if let Some(group) = self.groups.get_mut(&gid).filter(|group| group.notice_at().is_some()) {
            group.send_commit_now(now);
            self.touched.insert(gid);
        }
    }

    /// Schedules the sending of a group's commit index to its followers.
    fn schedule_notice(&mut self, gid: GroupId, at: Option<Nanos>) {
        match at {
            Some(at) => {
                self.notices.insert(gid);
                self.next_notice = self.next_notice.min(at);
            }
            None => drop(self.notices.remove(&gid)),
        }
    }

    /// The records of the last `Ready` are queued in the log and end at `end`.
    pub fn pushed(&mut self, end: Lsn) {
        let batch = self.out.unpushed.take().expect("a Ready with records came before");
        let last = self.pushed.back().map_or(Lsn(0), |(_, lsn)| *lsn);
        assert!(end > last, "{end} after {last}: records are pushed in order");
        self.pushed.push_back((batch, end));
    }

    /// Reports that the log is durable up to `lsn`, and runs the actions held for it.
    pub fn durable(&mut self, now: Nanos, lsn: Lsn) {
        while let Some((batch, _)) = self.pushed.front().copied().filter(|(_, end)| *end <= lsn) {
            self.pushed.pop_front();
            self.out.durable = batch;
            for act in self.out.release(batch) {
                self.act(now, act);
            }
        }
    }

    fn act(&mut self, now: Nanos, act: DurableAction) {
        match act {
            DurableAction::Send { to, parcel } => self.out.messages.push((to, parcel)),
            DurableAction::Promises { bound } => self.support.durable(bound),
            DurableAction::OwnVote { gid, term } => {
                self.touched.insert(gid);
                let (mut cx, groups) = self.split(now);
                let Some(group) = groups.get_mut(&gid) else { return };
                group.own_vote_synced(term, &mut cx);
                let next = group.next_tick(&cx);
                self.next_tick = self.next_tick.min(next);
            }
            DurableAction::Durable { gid, upto } => {
                self.touched.insert(gid);
                let (mut cx, groups) = self.split(now);
                if let Some(group) = groups.get_mut(&gid) {
                    group.synced(upto, &mut cx);
                }
            }
        }
    }

    /// The caller has applied up to `index`.
    pub fn applied(&mut self, now: Nanos, gid: GroupId, index: LogIndex) {
        let (mut cx, groups) = self.split(now);
        groups.get_mut(&gid).expect("the applied group is local").applied(index, &mut cx);
        self.touched.insert(gid);
    }

    /// The caller has released entries up to `upto` in the log.
    pub fn released(&mut self, gid: GroupId, upto: LogIndex) {
        self.groups.get_mut(&gid).expect("the released group is local").released(upto);
    }

    /// Up to where all members of the group hold its entries durably, as far as is known here.
    pub fn all_have(&self, gid: GroupId) -> Option<LogIndex> {
        self.groups.get(&gid).map(Group::all_have)
    }

    /// Ends all pending requests and refuses new ones. The caller must take one last `Ready`.
    pub fn stop(&mut self, now: Nanos) {
        let (mut cx, groups) = self.split(now);
        for group in groups.all_mut().values_mut() {
            group.stop(&mut cx);
        }
        self.stopped = true;
    }

    /// Takes the groups that have handled an input since the last call, or were removed.
    pub fn take_changed(&mut self) -> Set<GroupId> {
        std::mem::take(&mut self.changed)
    }

    /// A replica's state; `None` if this node has none.
    pub fn status(&self, gid: GroupId) -> Option<GroupStatus> {
        self.groups.get(&gid).map(|group| group.status(self.now, &self.limits))
    }

    /// The group's leader as known here, possibly this node; `NONE` if unknown.
    pub fn leader(&self, gid: GroupId) -> NodeId {
        self.groups.get(&gid).map_or(NodeId::NONE, Group::leader_node)
    }

    /// The term of a group; 0 if this node has no replica of it.
    pub fn term(&self, gid: GroupId) -> Term {
        self.groups.get(&gid).map_or(Term(0), Group::term)
    }

    /// The groups of this node.
    pub fn groups(&self) -> impl Iterator<Item = GroupId> + use<'_> {
        self.groups.all().keys().copied()
    }

    /// How often the state of a group has been looked up or iterated over.
    pub fn group_visits(&self) -> u64 {
        self.groups.visits()
    }

    /// Describes each broken invariant; empty if all hold.
    pub fn check(&self) -> Vec<String> {
        let mut broken: Vec<String> =
            self.groups.uncounted().values().flat_map(Group::check).collect();
        broken.extend(self.support.check());
        let uncommitted: usize =
            self.groups.uncounted().values().map(Group::uncommitted_bytes).sum();
        if uncommitted != self.out.uncommitted {
            broken.push(format!("uncommitted: {uncommitted} is not {}", self.out.uncommitted));
        }
        broken
    }
}
