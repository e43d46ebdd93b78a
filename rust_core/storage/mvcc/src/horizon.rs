//! The garbage collection horizon: tracks running reads to decide which old versions can be
//! removed.
//!
//! A node reads only at timestamps of its own clock, which never goes back. So no future read is
//! below the current time, and only running reads need old versions. At or below the *horizon*,
//! only the newest version of each row is kept. The horizon only advances, and never passes a
//! running read. A read whose timestamp is already below it is refused and must take a new one.
//!
//! Each replica collects independently, because none of its reads can observe the difference.
//!
//! A follower reads at the newest version that it has applied for the group. Entries arrive in
//! timestamp order, so nothing at or below that version is still to come. In an idle group that
//! version may be far below the horizon, so such reads hold back their group's collection
//! separately.
//!
//! A part that is prepared for a cross-group commit breaks that order: it commits later, at a
//! timestamp at or above its vote. Collection stays below the votes, and such a replica is not read
//! without its leader.
//!
//! A replica that was installed from a snapshot lacks the versions that its sender had collected,
//! so it is not read below its *floor*.
//!
//! No read goes below a timestamp that may have been collected before the last restart. Backups and
//! change feeds read *history*, which also needs the commit timestamps of intents.
//!
//! The status of large transactions' writes (`intents`) is tracked here too. A read starts with the
//! list of intents that it must skip, and collection keeps the versions beneath those.

use std::collections::VecDeque;

use phantom_base::sync::{Arc, Mutex};
use phantom_base::{GroupId, Map, Set, Timestamp, mutant};
use phantom_lsm::Visibility;

use crate::intents::{IntentStatus, Records};

/// The commit timestamps of intents, by the intents' own timestamps.
pub type IntentCommits = Map<u64, u64>;

#[derive(Debug, Default)]
struct State {
    /// The timestamps of running reads, sorted, with their counts. Most are added and removed at
    /// the end, so a point read allocates nothing.
    running: VecDeque<(Timestamp, usize)>,
    /// The timestamps and counts of reads at a follower's applied version, by group.
    follower_reads: Map<GroupId, Map<Timestamp, usize>>,
    horizon: Timestamp,
    /// The intent records of groups in which a transaction was too large for one entry.
    records: Map<GroupId, Records>,
    /// The newest version of each group in local storage.
    applied: Map<GroupId, Timestamp>,
    /// The vote timestamps of the prepared parts in local storage.
    prepared: Set<(GroupId, Timestamp)>,
    /// The floors above the minimum; the maximum for a replica that is being purged or installed.
    floors: Map<GroupId, Timestamp>,
    /// An upper bound of the horizon before the last restart.
    horizon_before_restart: Timestamp,
}

impl State {
    /// The position of a timestamp in `running`, or where it would be inserted.
    fn position(&self, at: Timestamp) -> Result<usize, usize> {
        match self.running.back() {
            Some((last, _)) if *last >= at => self.running.binary_search_by_key(&at, |(at, _)| *at),
            _ => Err(self.running.len()),
        }
    }

    fn floor(&self, group: GroupId) -> Timestamp {
        self.floors.get(&group).copied().unwrap_or_default()
    }

    fn history_floor(&self, group: GroupId) -> Timestamp {
        let forgotten = self.records.get(&group).map(|records| records.forgotten_upto);
        self.horizon
            .max(self.horizon_before_restart)
            .max(self.floor(group))
            .max(forgotten.unwrap_or_default())
    }

    /// The oldest timestamp that a running or future read of a group can use.
    fn oldest(&self, group: GroupId) -> Timestamp {
        let behind = self.follower_reads.get(&group).and_then(|reads| reads.keys().next());
        behind.map_or(self.horizon, |at| self.horizon.min(*at))
    }

    /// The oldest vote of a group's prepared parts.
    fn oldest_vote(&self, group: GroupId) -> Option<Timestamp> {
        let mut votes = self.prepared.range((group, Timestamp::MIN)..=(group, Timestamp::MAX));
        votes.next().map(|(_, vote)| *vote)
    }

    /// The visibility of a read at `at` by a transaction with the sorted intents `own_intents`.
    fn visibility(&self, group: GroupId, at: Timestamp, own_intents: &Arc<[u64]>) -> Visibility {
        let hidden = self.records.get(&group).map(|records| records.hidden(at));
        Visibility { at: at.0, hidden: hidden.unwrap_or_default(), own: Arc::clone(own_intents) }
    }
}

/// A node's garbage collection horizon and its running reads.
#[derive(Debug, Default)]
pub struct Horizon(Mutex<State>);

impl Horizon {
    /// Registers a read at `at` by a transaction with the sorted intents `own_intents`. Returns `None` if
    /// `at` is below a horizon or the group's floor, where versions may have been collected.
    pub fn read(
        self: &Arc<Self>,
        group: GroupId,
        at: Timestamp,
        own_intents: &Arc<[u64]>,
    ) -> Option<ReadGuard> {
        self.register(&mut self.0.lock(), group, at, own_intents)
    }

    /// Registers a read of other nodes' replicas. No local floor applies to it.
    pub fn read_elsewhere(self: &Arc<Self>, at: Timestamp) -> Option<ReadGuard> {
        self.read(GroupId(0), at, &Arc::default())
    }

    fn register(
        self: &Arc<Self>,
        state: &mut State,
        group: GroupId,
        at: Timestamp,
        own_intents: &Arc<[u64]>,
    ) -> Option<ReadGuard> {
        if at < state.horizon.max(state.horizon_before_restart).max(state.floor(group)) {
            return None;
        }
        match state.position(at) {
            Ok(place) => state.running[place].1 += 1,
            Err(place) => state.running.insert(place, (at, 1)),
        }
        let visibility = state.visibility(group, at, own_intents);
        Some(ReadGuard { horizon: Arc::clone(self), at, follower_group: None, visibility })
    }

    /// Like `read`, on a replica that has applied all entries that a fence at `at` waited for.
    ///
    /// Intents below `at` may reach the engine before their record is known here, so the read sees
    /// nothing above the newest applied version. All versions up to the floor came with a snapshot.
    pub fn read_replica(
        self: &Arc<Self>,
        group: GroupId,
        at: Timestamp,
        own_intents: &Arc<[u64]>,
    ) -> Option<ReadGuard> {
        let mut state = self.0.lock();
        let applied = state.applied.get(&group).copied().unwrap_or_default();
        let mut reading = self.register(&mut state, group, at, own_intents)?;
        reading.visibility.at = at.min(applied.max(state.floor(group))).0;
        Some(reading)
    }

    /// Registers a read of a group's history from `at` on; `None` if versions may be missing. Also
    /// returns the known commits of intents: all, or with `only_later` those after `at`.
    pub fn read_history(
        self: &Arc<Self>,
        group: GroupId,
        at: Timestamp,
        only_later: bool,
    ) -> Option<(ReadGuard, IntentCommits)> {
        let reading = self.read(group, at, &Arc::default())?;
        let state = self.0.lock();
        let after = if only_later { at } else { Timestamp::MIN };
        let commits = state.records.get(&group).map(|records| records.committed_after(after));
        let is_complete = at >= state.history_floor(group);
        drop(state);
        is_complete.then(|| (reading, commits.unwrap_or_default()))
    }

    /// The oldest timestamp from which a group's history is complete.
    pub fn history_floor(&self, group: GroupId) -> Timestamp {
        self.0.lock().history_floor(group)
    }

    /// Notes that versions up to `horizon_before_restart` may have been collected before this start.
    pub fn set_former(&self, former: Timestamp) {
        self.0.lock().horizon_before_restart = former;
    }

    /// An upper bound of the horizon, before or since the last restart.
    pub fn highest(&self) -> Timestamp {
        let state = self.0.lock();
        state.horizon.max(state.horizon_before_restart)
    }

    /// The newest commit timestamp in a group whose intent record may have been deleted.
    pub fn forgotten_upto(&self, group: GroupId) -> Timestamp {
        self.0.lock().records.get(&group).map_or(Timestamp::MIN, |records| records.forgotten_upto)
    }

    /// Records the timestamp in a group's floor record.
    pub fn note_forgotten(&self, group: GroupId, upto: Timestamp) {
        let mut state = self.0.lock();
        let records = state.records.entry(group).or_default();
        records.forgotten_upto = records.forgotten_upto.max(upto);
    }

    /// Adds or removes a prepared part with this vote timestamp.
    pub fn set_prepared(&self, group: GroupId, vote: Timestamp, is_prepared: bool) {
        let prepared = &mut self.0.lock().prepared;
        if is_prepared {
            prepared.insert((group, vote));
        } else {
            prepared.remove(&(group, vote));
        }
    }

    /// Whether a group has prepared parts, whose commits may already be acknowledged.
    pub fn has_prepared(&self, group: GroupId) -> bool {
        self.0.lock().oldest_vote(group).is_some()
    }

    /// Registers a read at the group's newest applied version, even if that is below the horizon.
    ///
    /// `at` must come from `newest_applied`, and the horizon must not move between the two calls.
    pub fn read_applied(self: &Arc<Self>, group: GroupId, at: Timestamp) -> ReadGuard {
        let mut state = self.0.lock();
        *state.follower_reads.entry(group).or_default().entry(at).or_default() += 1;
        let visibility = state.visibility(group, at, &Arc::default());
        ReadGuard { horizon: Arc::clone(self), at, follower_group: Some(group), visibility }
    }

    /// Registers a read at the newest timestamp at or below which nothing more can commit in a replica: its
    /// applied version, or less while parts are prepared.
    pub fn read_settled(self: &Arc<Self>, group: GroupId) -> ReadGuard {
        let mut state = self.0.lock();
        let applied = state.applied.get(&group).copied().unwrap_or_default();
        let at = state.oldest_vote(group).map_or(applied, |vote| applied.min(vote.previous()));
        *state.follower_reads.entry(group).or_default().entry(at).or_default() += 1;
        let visibility = state.visibility(group, at, &Arc::default());
        ReadGuard { horizon: Arc::clone(self), at, follower_group: Some(group), visibility }
    }

    /// The votes of a group's prepared parts, oldest first.
    pub fn votes(&self, group: GroupId) -> Vec<Timestamp> {
        let state = self.0.lock();
        let votes = state.prepared.range((group, Timestamp::MIN)..=(group, Timestamp::MAX));
        votes.map(|(_, vote)| *vote).collect()
    }

    /// The newest applied version of a group; `None` if unknown, or if the group cannot be read there.
    pub fn newest_applied(&self, group: GroupId) -> Option<Timestamp> {
        let state = self.0.lock();
        state.applied.get(&group).copied().filter(|newest| *newest >= state.floor(group))
    }

    /// The oldest timestamp at which a group may be read, whatever the horizon.
    pub fn floor(&self, group: GroupId) -> Timestamp {
        self.0.lock().floor(group)
    }

    /// Refuses reads of a group below `floor` from now on.
    pub fn set_floor(&self, group: GroupId, floor: Timestamp) {
        let floors = &mut self.0.lock().floors;
        if floor > Timestamp::MIN {
            floors.insert(group, floor);
        } else {
            floors.remove(&group);
        }
    }

    /// Forgets the newest version and the intents of a replica that is being purged.
    pub fn forget(&self, group: GroupId) {
        let mut state = self.0.lock();
        state.applied.remove(&group);
        state.records.remove(&group);
    }

    /// The visibility for reading a group's newest versions as a transaction with the intents `own_intents`,
    /// and the sorted list of all intents that are pending at that moment.
    pub fn newest(&self, group: GroupId, own_intents: &Arc<[u64]>) -> (Visibility, Vec<Timestamp>) {
        let state = self.0.lock();
        let open = state.records.get(&group).map_or_else(Vec::new, Records::pending);
        (state.visibility(group, Timestamp::MAX, own_intents), open)
    }

    /// Records the status of the intents written at `at`.
    pub fn set_intent_status(&self, group: GroupId, at: Timestamp, status: IntentStatus) {
        self.0.lock().records.entry(group).or_default().set(at, status);
    }

    /// The oldest intent of a group that was committed since the last call.
    pub fn take_newly_committed(&self, group: GroupId) -> Option<Timestamp> {
        self.0.lock().records.get_mut(&group)?.newly_committed.take()
    }

    /// The pending intents of a group.
    pub fn pending(&self, group: GroupId) -> Vec<Timestamp> {
        self.0.lock().records.get(&group).map_or_else(Vec::new, Records::pending)
    }

    /// The number of pending intents in all groups.
    pub fn pending_count(&self) -> usize {
        self.0.lock().records.values().map(|records| records.pending().len()).sum()
    }

    /// The aborted intents of a group, sorted.
    pub fn aborted(&self, group: GroupId) -> Arc<[u64]> {
        self.0.lock().records.get(&group).map_or_else(Arc::default, Records::aborted)
    }

    /// Forgets aborted intents whose versions are all gone from this node.
    pub fn forget_aborted(&self, group: GroupId, at: Timestamp) {
        if let Some(records) = self.0.lock().records.get_mut(&group) {
            records.forget_aborted(at);
        }
    }

    /// Takes the committed intents of a group whose records can be deleted; each is returned once.
    pub fn take_settled(&self, group: GroupId) -> Vec<Timestamp> {
        self.0.lock().records.get_mut(&group).map_or_else(Vec::new, Records::take_settled)
    }

    /// Records the newest version of a group in storage. The status of all intents up to it must
    /// have been recorded.
    pub fn record_applied(&self, group: GroupId, newest: Timestamp) {
        self.0
            .lock()
            .applied
            .entry(group)
            .and_modify(|known| *known = newest.max(*known))
            .or_insert(newest);
    }

    /// The timestamp up to which a group's versions can be collected.
    ///
    /// The result never exceeds the applied version: later entries may be intents that get aborted,
    /// and a lagging replica then needs the versions beneath them.
    pub fn collectable(&self, group: GroupId) -> Timestamp {
        let state = self.0.lock();
        let below = state.applied.get(&group).copied().unwrap_or_default().min(state.oldest(group));
        let below = state.oldest_vote(group).map_or(below, |vote| below.min(vote.previous()));
        state.records.get(&group).map_or(below, |records| records.collectable(below))
    }

    /// The visibility of the oldest possible read of a group. No read is registered, so the caller
    /// must keep collection from advancing while it uses the result.
    pub fn oldest(&self, group: GroupId) -> Visibility {
        let state = self.0.lock();
        state.visibility(group, state.oldest(group), &Arc::default())
    }

    /// The timestamp of the oldest running read.
    pub fn oldest_running(&self) -> Option<Timestamp> {
        self.0.lock().running.front().map(|(at, _)| *at)
    }

    /// Advances the horizon to `wanted`, or as far as running reads allow; returns the new horizon.
    pub fn advance(&self, wanted: Timestamp) -> Timestamp {
        let mut state = self.0.lock();
        let oldest = state.running.front().map_or(Timestamp::MAX, |(at, _)| *at);
        assert!(state.horizon <= oldest, "a read below the horizon");
        let is_held = !mutant!("collected_below_a_running_read");
        let horizon = state.horizon.max(if is_held { wanted.min(oldest) } else { wanted });
        state.horizon = horizon;
        let groups: Vec<GroupId> = state.records.keys().copied().collect();
        for group in groups {
            let oldest = state.oldest(group);
            state.records.get_mut(&group).expect("the group has records").settle(oldest);
        }
        horizon
    }
}

/// A guard for a running read. The versions that it sees are kept until it is dropped.
#[derive(Debug)]
pub struct ReadGuard {
    horizon: Arc<Horizon>,
    at: Timestamp,
    /// The group, if this is a read at a follower's applied version.
    follower_group: Option<GroupId>,
    visibility: Visibility,
}

impl ReadGuard {
    /// The read timestamp.
    pub fn at(&self) -> Timestamp {
        self.at
    }

    /// Another guard for the same read.
    #[must_use]
    pub fn clone_guard(&self) -> Self {
        const COUNTED: &str = "the read is registered";
        let mut state = self.horizon.0.lock();
        if let Some(group) = self.follower_group {
            *state
                .follower_reads
                .get_mut(&group)
                .and_then(|reads| reads.get_mut(&self.at))
                .expect(COUNTED) += 1;
        } else {
            let place = state.position(self.at).expect(COUNTED);
            state.running[place].1 += 1;
        }
        Self {
            horizon: Arc::clone(&self.horizon),
            at: self.at,
            follower_group: self.follower_group,
            visibility: self.visibility.clone(),
        }
    }

    /// The versions that are visible to the read.
    pub fn visibility(&self) -> &Visibility {
        &self.visibility
    }
}

impl Drop for ReadGuard {
    fn drop(&mut self) {
        let mut state = self.horizon.0.lock();
        if let Some(group) = self.follower_group {
            let reads = state.follower_reads.get_mut(&group).expect("the read is registered");
            let count = reads.get_mut(&self.at).expect("the read is registered");
            *count -= 1;
            if *count == 0 {
                reads.remove(&self.at);
            }
            return;
        }
        let place = state.position(self.at).expect("the read is registered");
        state.running[place].1 -= 1;
        if state.running[place].1 == 0 {
            state.running.remove(place);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_whose_floor_is_above_its_newest_version_shows_its_rows() {
        let horizon = Arc::new(Horizon::default());
        horizon.record_applied(GroupId(3), Timestamp(5));
        horizon.set_floor(GroupId(3), Timestamp(8));
        let read = |at| horizon.read_replica(GroupId(3), Timestamp(at), &Arc::default());
        assert!(read(7).is_none());
        assert!(
            read(10).is_some_and(
                |reading| reading.visibility().sees(5) && !reading.visibility().sees(9)
            )
        );
    }

    #[test]
    fn the_horizon_passes_no_running_read_and_no_read_begins_below_it() {
        let horizon = Arc::new(Horizon::default());
        let read = |at| horizon.read(GroupId(2), Timestamp(at), &Arc::default());
        let (five, again, nine) = (read(5).unwrap(), read(5).unwrap(), read(9).unwrap());
        assert_eq!(horizon.advance(Timestamp(3)), Timestamp(3));
        assert!(read(2).is_none());
        assert_eq!(horizon.advance(Timestamp(20)), five.at());
        drop(five);
        assert_eq!(horizon.advance(Timestamp(20)), Timestamp(5), "another reads there");
        drop(again);
        assert_eq!(horizon.advance(Timestamp(20)), nine.at());
        assert!(read(8).is_none() && read(9).is_some());
        drop(nine);
        assert_eq!(horizon.advance(Timestamp(20)), Timestamp(20));
        assert_eq!(horizon.advance(Timestamp(7)), Timestamp(20), "it does not go back");
    }

    #[test]
    fn a_lagging_replica_keeps_the_versions_beneath_intents() {
        let (horizon, group) = (Arc::new(Horizon::default()), GroupId(2));
        horizon.record_applied(group, Timestamp(40));
        assert_eq!(horizon.advance(Timestamp(100)), Timestamp(100));
        assert_eq!(horizon.collectable(group), Timestamp(40));
        horizon.set_intent_status(group, Timestamp(50), IntentStatus::Pending);
        horizon.record_applied(group, Timestamp(60));
        assert_eq!(horizon.collectable(group), Timestamp(49));
        horizon.set_intent_status(group, Timestamp(50), IntentStatus::Aborted);
        assert_eq!(horizon.collectable(group), Timestamp(60));
    }

    #[test]
    fn a_follower_read_far_below_the_horizon_keeps_its_versions() {
        let (horizon, group) = (Arc::new(Horizon::default()), GroupId(2));
        horizon.record_applied(group, Timestamp(5));
        horizon.advance(Timestamp(100));
        assert!(horizon.read(group, Timestamp(5), &Arc::default()).is_none());
        assert_eq!(horizon.newest_applied(group), Some(Timestamp(5)));
        let (one, other) = (horizon.read_applied(group, Timestamp(5)), GroupId(3));
        horizon.record_applied(group, Timestamp(40));
        horizon.record_applied(other, Timestamp(40));
        assert_eq!((horizon.collectable(group), horizon.collectable(other)).0, Timestamp(5));
        assert_eq!(horizon.collectable(other), Timestamp(40));
        assert!(!horizon.oldest(group).sees(6), "what was dropped since is there for it");
        drop(one);
        assert_eq!(horizon.collectable(group), Timestamp(40));
    }

    #[test]
    fn a_follower_read_keeps_the_versions_beneath_intents_that_commit_meanwhile() {
        let (horizon, group) = (Arc::new(Horizon::default()), GroupId(2));
        horizon.set_intent_status(group, Timestamp(4), IntentStatus::Pending);
        horizon.record_applied(group, Timestamp(5));
        let one = horizon.read_applied(group, Timestamp(5));
        horizon.set_intent_status(group, Timestamp(4), IntentStatus::Committed(Timestamp(9)));
        horizon.record_applied(group, Timestamp(9));
        horizon.advance(Timestamp(100));
        assert_eq!(horizon.collectable(group), Timestamp(3), "it reads what lies below them");
        drop(one);
        horizon.advance(Timestamp(100));
        assert_eq!(horizon.collectable(group), Timestamp(9));
    }

    #[test]
    fn the_oldest_read_sees_a_commit_whole_though_open_intents_hold_collection_back() {
        let (horizon, group) = (Horizon::default(), GroupId(2));
        horizon.set_intent_status(group, Timestamp(5), IntentStatus::Committed(Timestamp(20)));
        horizon.set_intent_status(group, Timestamp(12), IntentStatus::Pending);
        horizon.record_applied(group, Timestamp(30));
        horizon.advance(Timestamp(25));
        assert_eq!(horizon.collectable(group), Timestamp(11));
        let oldest = horizon.oldest(group);
        let seen = [5, 12, 20].map(|at| oldest.sees(at));
        assert_eq!(seen, [true, false, true], "what was written at 5 and at 20 is one commit");
    }
}
