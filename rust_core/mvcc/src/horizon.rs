//! Which versions reads see, and which they may still want: what is older may be collected.
//!
//! A node reads at stamps of its own clock alone, and that never goes back. So no later read is below a
//! stamp of now, and what must stay is what running reads look at. The *horizon* is the timestamp up to
//! which of each row only the newest version is kept. It rises, and passes no running read; one that
//! comes too late for its stamp is refused, and has to take a new one.
//!
//! Each replica decides for itself: what it collects no read of it can tell.
//!
//! A replica whose leader is another node reads at the newest version that it has applied of the group: entries
//! come in the order of their timestamps, so that nothing at or below it is still to come. That may be far below
//! the horizon, where nothing was written for long; such reads hold back the collection of their group by
//! themselves.
//!
//! A part that is prepared for a commit across groups breaks that order: it commits later, at a timestamp at or
//! above its vote. Collection stays below the votes, and such a replica is not read without its leader.
//!
//! What large transactions have written is known here too (`intents`): a read begins with the versions
//! that it does not see, and the horizon leaves what lies below those.

use std::collections::VecDeque;

use phantom_base::sync::{Arc, Mutex};
use phantom_base::{GroupId, Map, Set, Timestamp, mutant};
use phantom_lsm::Sight;

use crate::intents::{Fate, Records};

#[derive(Debug, Default)]
struct State {
    /// At which timestamps is read, and by how many; in order. New ones come at the end as a rule, and
    /// most go from there, so that a read by key takes no memory of its own.
    running: VecDeque<(Timestamp, usize)>,
    /// At which timestamps is read what a replica has applied, by group, and by how many.
    behind: Map<GroupId, Map<Timestamp, usize>>,
    horizon: Timestamp,
    /// Of groups in which a transaction was too large for one entry.
    records: Map<GroupId, Records>,
    /// The newest versions of groups that are in storage here.
    applied: Map<GroupId, Timestamp>,
    /// The votes of the prepared parts that are in storage here.
    prepared: Set<(GroupId, Timestamp)>,
}

impl State {
    /// Where a timestamp stands, or would stand.
    fn place(&self, at: Timestamp) -> Result<usize, usize> {
        match self.running.back() {
            Some((last, _)) if *last >= at => self.running.binary_search_by_key(&at, |(at, _)| *at),
            _ => Err(self.running.len()),
        }
    }

    /// The oldest timestamp that a read of a group looks at, or may.
    fn oldest(&self, group: GroupId) -> Timestamp {
        let behind = self.behind.get(&group).and_then(|reads| reads.keys().next());
        behind.map_or(self.horizon, |at| self.horizon.min(*at))
    }

    /// The oldest vote of a group's prepared parts.
    fn oldest_vote(&self, group: GroupId) -> Option<Timestamp> {
        let mut votes = self.prepared.range((group, Timestamp::MIN)..=(group, Timestamp::MAX));
        votes.next().map(|(_, vote)| *vote)
    }

    /// What a read of a group sees whose transaction has written `own`, sorted.
    fn sight(&self, group: GroupId, at: Timestamp, own: &Arc<[u64]>) -> Sight {
        let hidden = self.records.get(&group).map(|records| records.hidden(at));
        Sight { at: at.0, hidden: hidden.unwrap_or_default(), own: Arc::clone(own) }
    }
}

/// The horizon of a node's versions, and the reads above it.
#[derive(Debug, Default)]
pub struct Horizon(Mutex<State>);

impl Horizon {
    /// Begins a read in a group, for a transaction with these intents, sorted; `None` if versions that it
    /// could want may be gone.
    pub fn read(
        self: &Arc<Self>,
        group: GroupId,
        at: Timestamp,
        own: &Arc<[u64]>,
    ) -> Option<Reading> {
        let mut state = self.0.lock();
        if at < state.horizon {
            return None;
        }
        match state.place(at) {
            Ok(place) => state.running[place].1 += 1,
            Err(place) => state.running.insert(place, (at, 1)),
        }
        let sight = state.sight(group, at, own);
        Some(Reading { horizon: Arc::clone(self), at, behind: None, sight })
    }

    /// The same on a replica that has applied everything that a fence at `at` has waited for. Intents below `at`
    /// may be in the engine before their record is known here, so it sees nothing above the newest applied version.
    pub fn read_replica(
        self: &Arc<Self>,
        group: GroupId,
        at: Timestamp,
        own: &Arc<[u64]>,
    ) -> Option<Reading> {
        let applied = self.newest_applied(group).unwrap_or_default();
        let mut reading = self.read(group, at, own)?;
        reading.sight.at = at.min(applied).0;
        Some(reading)
    }

    /// Notes that a part with this vote is prepared, or is no longer.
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

    /// Begins a read of a group at the newest version that was applied of it a moment ago (`newest_applied`):
    /// `at`, wherever the horizon is. Between the two the horizon does not move.
    pub fn read_applied(self: &Arc<Self>, group: GroupId, at: Timestamp) -> Reading {
        let mut state = self.0.lock();
        *state.behind.entry(group).or_default().entry(at).or_default() += 1;
        let sight = state.sight(group, at, &Arc::default());
        Reading { horizon: Arc::clone(self), at, behind: Some(group), sight }
    }

    /// The newest version that was applied of a group; `None` if that is not known.
    pub fn newest_applied(&self, group: GroupId) -> Option<Timestamp> {
        self.0.lock().applied.get(&group).copied()
    }

    /// What is to be seen of the newest versions of a group, for a transaction with these intents; and
    /// all intents whose fate is open at that moment, sorted.
    pub fn newest(&self, group: GroupId, own: &Arc<[u64]>) -> (Sight, Vec<Timestamp>) {
        let state = self.0.lock();
        let open = state.records.get(&group).map_or_else(Vec::new, Records::pending);
        (state.sight(group, Timestamp::MAX, own), open)
    }

    /// Notes what has become of intents.
    pub fn set_fate(&self, group: GroupId, at: Timestamp, fate: Fate) {
        self.0.lock().records.entry(group).or_default().set(at, fate);
    }

    /// The intents of a group whose fate is open.
    pub fn pending(&self, group: GroupId) -> Vec<Timestamp> {
        self.0.lock().records.get(&group).map_or_else(Vec::new, Records::pending)
    }

    /// The intents of a group that nobody will ever see, sorted.
    pub fn aborted(&self, group: GroupId) -> Arc<[u64]> {
        self.0.lock().records.get(&group).map_or_else(Arc::default, Records::aborted)
    }

    /// Forgets aborted intents whose versions are all gone from this node.
    pub fn forget_aborted(&self, group: GroupId, at: Timestamp) {
        if let Some(records) = self.0.lock().records.get_mut(&group) {
            records.forget_aborted(at);
        }
    }

    /// Committed intents of a group whose records may go, each told once.
    pub fn take_settled(&self, group: GroupId) -> Vec<Timestamp> {
        self.0.lock().records.get_mut(&group).map_or_else(Vec::new, Records::take_settled)
    }

    /// Notes the newest version of a group that is in storage; what has become of intents up to there is known.
    pub fn applied(&self, group: GroupId, newest: Timestamp) {
        self.0.lock().applied.entry(group).and_modify(|it| *it = newest.max(*it)).or_insert(newest);
    }

    /// How far up the versions of a group may be collected. What is yet to be applied has later timestamps,
    /// and may be intents that are aborted: a replica that is behind its clock needs what they lie over.
    pub fn collectable(&self, group: GroupId) -> Timestamp {
        let state = self.0.lock();
        let below = state.applied.get(&group).copied().unwrap_or_default().min(state.oldest(group));
        let below = state.oldest_vote(group).map_or(below, |vote| below.min(vote.previous()));
        state.records.get(&group).map_or(below, |records| records.collectable(below))
    }

    /// What the oldest read that may begin sees of a group. Whoever looks by it is no running read: versions
    /// must not be collected further up meanwhile.
    pub fn oldest(&self, group: GroupId) -> Sight {
        let state = self.0.lock();
        state.sight(group, state.oldest(group), &Arc::default())
    }

    /// Moves the horizon to `wanted`, or as far as running reads let it; returns where it is.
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
            state.records.get_mut(&group).expect("just seen").settle(oldest);
        }
        horizon
    }
}

/// A read that runs; its versions stay until it is dropped.
#[derive(Debug)]
pub struct Reading {
    horizon: Arc<Horizon>,
    at: Timestamp,
    /// The group of which it reads what is applied.
    behind: Option<GroupId>,
    sight: Sight,
}

impl Reading {
    /// What it reads at.
    pub fn at(&self) -> Timestamp {
        self.at
    }

    /// Which versions it sees.
    pub fn sight(&self) -> &Sight {
        &self.sight
    }
}

impl Drop for Reading {
    fn drop(&mut self) {
        let mut state = self.horizon.0.lock();
        if let Some(group) = self.behind {
            let reads = state.behind.get_mut(&group).expect("it was counted when it began");
            let count = reads.get_mut(&self.at).expect("it was counted when it began");
            *count -= 1;
            if *count == 0 {
                reads.remove(&self.at);
            }
            return;
        }
        let place = state.place(self.at).expect("it was counted when it began");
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
    fn what_intents_lie_over_stays_on_a_replica_that_is_behind() {
        let (horizon, group) = (Arc::new(Horizon::default()), GroupId(2));
        horizon.applied(group, Timestamp(40));
        assert_eq!(horizon.advance(Timestamp(100)), Timestamp(100));
        assert_eq!(horizon.collectable(group), Timestamp(40));
        horizon.set_fate(group, Timestamp(50), Fate::Pending);
        horizon.applied(group, Timestamp(60));
        assert_eq!(horizon.collectable(group), Timestamp(49));
        horizon.set_fate(group, Timestamp(50), Fate::Aborted);
        assert_eq!(horizon.collectable(group), Timestamp(60));
    }

    #[test]
    fn what_a_replica_reads_far_below_the_horizon_stays() {
        let (horizon, group) = (Arc::new(Horizon::default()), GroupId(2));
        horizon.applied(group, Timestamp(5));
        horizon.advance(Timestamp(100));
        assert!(horizon.read(group, Timestamp(5), &Arc::default()).is_none());
        assert_eq!(horizon.newest_applied(group), Some(Timestamp(5)));
        let (one, other) = (horizon.read_applied(group, Timestamp(5)), GroupId(3));
        horizon.applied(group, Timestamp(40));
        horizon.applied(other, Timestamp(40));
        assert_eq!((horizon.collectable(group), horizon.collectable(other)).0, Timestamp(5));
        assert_eq!(horizon.collectable(other), Timestamp(40));
        assert!(!horizon.oldest(group).sees(6), "what was dropped since is there for it");
        drop(one);
        assert_eq!(horizon.collectable(group), Timestamp(40));
    }

    #[test]
    fn what_a_replica_reads_stays_below_intents_that_are_committed_meanwhile() {
        let (horizon, group) = (Arc::new(Horizon::default()), GroupId(2));
        horizon.set_fate(group, Timestamp(4), Fate::Pending);
        horizon.applied(group, Timestamp(5));
        let one = horizon.read_applied(group, Timestamp(5));
        horizon.set_fate(group, Timestamp(4), Fate::Committed(Timestamp(9)));
        horizon.applied(group, Timestamp(9));
        horizon.advance(Timestamp(100));
        assert_eq!(horizon.collectable(group), Timestamp(3), "it reads what lies below them");
        drop(one);
        horizon.advance(Timestamp(100));
        assert_eq!(horizon.collectable(group), Timestamp(9));
    }

    #[test]
    fn the_oldest_read_sees_a_commit_whole_though_open_intents_hold_collection_back() {
        let (horizon, group) = (Horizon::default(), GroupId(2));
        horizon.set_fate(group, Timestamp(5), Fate::Committed(Timestamp(20)));
        horizon.set_fate(group, Timestamp(12), Fate::Pending);
        horizon.applied(group, Timestamp(30));
        horizon.advance(Timestamp(25));
        assert_eq!(horizon.collectable(group), Timestamp(11));
        let oldest = horizon.oldest(group);
        let seen = [5, 12, 20].map(|at| oldest.sees(at));
        assert_eq!(seen, [true, false, true], "what was written at 5 and at 20 is one commit");
    }
}
