//! The lock table of one group: latches of single requests and row locks of transactions.
//!
//! The table exists only in the leader's memory. Each key has a wait queue. A request joins all its
//! queues at once, so two single requests cannot deadlock. Locks belong to an *owner*: either a
//! request that is a transaction by itself, or a transaction, which sends one request at a time and
//! keeps its locks until it ends. Transactions can deadlock; the request that would close the cycle
//! is refused instead of queued. A session may have two owners, one for its transaction and one for
//! locks that outlast it. Such *companions* never block each other, and deadlock detection treats
//! them as one.
//!
//! A request skips the queue if its mode conflicts with neither the holders nor the waiters, or if
//! that avoids a deadlock (`cycles`).
//!
//! An owner whose entry has been proposed has a commit timestamp. Reads at or above it wait until
//! the entry is applied or rejected. Reads take no locks.
//!
//! The four lock modes and their conflicts are PostgreSQL's:
//!
//! ```text
//! held by another     KEY SHARE  SHARE  NO KEY UPDATE  UPDATE
//! KEY SHARE                                              x
//! SHARE                                     x            x
//! NO KEY UPDATE                    x        x            x
//! UPDATE                  x        x        x            x
//! ```

mod bulk;
mod cycles;
mod removals;
mod undo;

use std::collections::VecDeque;
use std::collections::btree_map::Entry;
use std::ops::Bound;

use minicbor::{Decode, Encode};
use phantom_base::cbor;
use phantom_base::sync::Arc;
use phantom_base::{Map, Set, Timestamp, mutant};

use self::bulk::BulkLatches;
pub use self::bulk::SortedKeys;

/// The id of a request, chosen by the caller.
pub type RequestId = u64;

/// The id of a lock owner: the id of a request that is a transaction by itself, or a transaction's
/// id, which must differ from all request ids.
pub type Owner = u64;

/// A row lock mode. Each mode is stronger than those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Mode {
    /// Prevents deletion of the row and changes to its key.
    #[n(0)]
    KeyShare,
    /// Prevents all changes to the row.
    #[n(1)]
    Share,
    /// Allows the holder to update the row, except for its key.
    #[n(2)]
    NoKeyUpdate,
    /// Allows the holder to insert, delete or update the row in any way.
    #[n(3)]
    Update,
}

cbor::scalars!(Mode);

impl Mode {
    /// All modes, from weakest to strongest.
    pub const ALL: [Self; 4] = [Self::KeyShare, Self::Share, Self::NoKeyUpdate, Self::Update];

    /// Whether two different owners cannot hold these modes on one key at the same time.
    pub fn conflicts(self, other: Self) -> bool {
        match self {
            Self::KeyShare => other == Self::Update,
            Self::Share => other >= Self::NoKeyUpdate,
            Self::NoKeyUpdate => other >= Self::Share,
            Self::Update => true,
        }
    }
}

/// The keys that a read covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reads {
    /// Single keys.
    Keys(Vec<Vec<u8>>),
    /// A key range: start inclusive, end exclusive.
    Span(Vec<u8>, Vec<u8>),
}

/// The outcome of a lock request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockOutcome {
    /// All locks were granted.
    Held,
    /// The request is queued. The call that later unblocks it returns its id.
    Waits,
    /// Waiting would deadlock, so the request is not queued. The owner keeps its earlier locks and
    /// those that were granted at once.
    Deadlock,
}

/// The lock table of one group, with its waiting requests and proposed commits.
#[derive(Debug, Default)]
pub struct LockTable {
    /// The holders and waiters of each key.
    queues: Map<Vec<u8>, Queue>,
    owners: Map<Owner, OwnerState>,
    /// Requests that wait for locks.
    waits: Map<RequestId, Wait>,
    /// The waiting reads, each with the number of owners that it waits for.
    reads: Map<RequestId, usize>,
    /// The commit timestamps of owners whose entries have been proposed.
    proposed: Map<Owner, Timestamp>,
    /// Proposed owners that also commit intents, whose keys they have not locked. All reads at or above their
    /// timestamps wait.
    with_intents: Set<Owner>,
    bulk: BulkLatches,
    /// The waiters that `lock` has granted their keys out of turn. The caller resumes them.
    pub overtaking: Vec<RequestId>,
    /// The keys that their holders have deleted.
    pub removals: removals::Removals,
}

/// The holders and waiters of a key. Most keys have one holder, which is stored inline.
#[derive(Debug)]
struct Queue {
    holder: (Owner, Mode),
    /// Further holders.
    other_holders: Vec<(Owner, Mode)>,
    /// The waiters in order. Lock upgrades go ahead of new requests.
    waiters: VecDeque<(RequestId, Mode)>,
    /// The waiter that others may pass.
    yielding: Option<RequestId>,
}

/// The state of one owner.
#[derive(Debug, Default)]
struct OwnerState {
    /// The owner's acquisitions and upgrades in order, each with the mode that it held before.
    acquisitions: Vec<(Vec<u8>, Option<Mode>)>,
    /// The commit timestamp, once the owner's entry is proposed.
    commit: Option<Timestamp>,
    /// Reads that wait for this owner to finish.
    readers: Vec<RequestId>,
    /// The owner's request that is waiting for locks.
    waiting: Option<RequestId>,
    /// Other owners of the same session.
    companions: Vec<Owner>,
}

/// A request that waits for locks.
#[derive(Debug)]
struct Wait {
    owner: Owner,
    /// The keys that have not been granted yet.
    missing: Vec<Vec<u8>>,
    /// If the request gives its locks back in a deadlock (`cycles`): the owner's `mark` before the request.
    gives_way_since: Option<usize>,
}

impl Queue {
    fn holders(&self) -> impl Iterator<Item = (Owner, Mode)> {
        [self.holder].into_iter().chain(self.other_holders.iter().copied())
    }

    fn mode_of(&self, owner: Owner) -> Option<Mode> {
        self.holders().find(|(holder, _)| *holder == owner).map(|(_, mode)| mode)
    }

    /// Whether another owner, companions aside, holds the key in a conflicting mode.
    fn has_conflicting_holder(&self, owner: Owner, companions: &[Owner], mode: Mode) -> bool {
        let mut others = self.holders().filter(|(holder, _)| *holder != owner);
        others.any(|(holder, held)| held.conflicts(mode) && !companions.contains(&holder))
    }

    /// Whether a request for this mode would have to wait.
    fn would_block(&self, owner: Owner, companions: &[Owner], mode: Mode) -> bool {
        match self.mode_of(owner) {
            Some(held) if held >= mode => false,
            held => {
                // Holders and their companions skip the queue: its waiters may be waiting for them.
                let is_holder = held.is_some()
                    || companions.iter().any(|companion| self.mode_of(*companion).is_some());
                let mut ahead =
                    self.waiters.iter().filter(|(waiter, _)| Some(*waiter) != self.yielding);
                let has_conflicting_waiter = ahead.any(|(_, wanted)| wanted.conflicts(mode));
                !is_holder && has_conflicting_waiter
                    || self.has_conflicting_holder(owner, companions, mode)
            }
        }
    }

    /// Adds a holder or upgrades its mode; returns the mode that it held before.
    fn admit(&mut self, owner: Owner, mode: Mode) -> Option<Mode> {
        let all = [&mut self.holder].into_iter().chain(&mut self.other_holders);
        for (holder, held) in all {
            if *holder == owner {
                return Some(std::mem::replace(held, mode.max(*held)));
            }
        }
        self.other_holders.push((owner, mode));
        None
    }

    /// Removes a holder; returns whether any holder remains.
    fn leave(&mut self, owner: Owner) -> bool {
        if self.holder.0 != owner {
            self.other_holders.retain(|(holder, _)| *holder != owner);
            return true;
        }
        self.other_holders.pop().is_some_and(|other| {
            self.holder = other;
            true
        })
    }
}

impl LockTable {
    /// Requests locks for an owner, which may have only one request at a time. A key that is listed
    /// twice is locked in the stronger mode.
    pub fn lock(
        &mut self,
        request: RequestId,
        owner: Owner,
        mut wanted: Vec<(Vec<u8>, Mode)>,
    ) -> LockOutcome {
        assert!(!self.reads.contains_key(&request), "request {request} is already a read");
        assert!(!self.waits.contains_key(&request), "request {request} is already waiting");

        // Keep only the strongest mode for each key.
        wanted.sort_unstable_by(|(a, mode_a), (b, mode_b)| a.cmp(b).then(mode_b.cmp(mode_a)));
        wanted.dedup_by(|(next, _), (key, _)| next == key);
        self.convert_latched(owner, &wanted);

        // Take the available keys and queue for the others. An upgrade goes to the queue's front.
        let holding = self.owners.entry(owner).or_default();
        assert!(holding.waiting.is_none(), "{owner} already has a waiting request");
        let companions = holding.companions.clone();
        let had_any = !holding.acquisitions.is_empty();
        let mut missing = Vec::new();
        for (key, mode) in wanted {
            match self.queues.entry(key) {
                Entry::Vacant(free) => {
                    holding.acquisitions.push((free.key().clone(), None));
                    let (beside, behind) = (Vec::new(), VecDeque::new());
                    free.insert(Queue {
                        holder: (owner, mode),
                        other_holders: beside,
                        waiters: behind,
                        yielding: None,
                    });
                }
                Entry::Occupied(mut taken) => {
                    if !taken.get().would_block(owner, &companions, mode) {
                        let before = taken.get_mut().admit(owner, mode);
                        if before < Some(mode) {
                            holding.acquisitions.push((taken.key().clone(), before));
                        }
                        continue;
                    }
                    missing.push(taken.key().clone());
                    let all = companions.iter().chain([&owner]);
                    let is_holder =
                        all.into_iter().any(|member| taken.get().mode_of(*member).is_some());
                    let behind = &mut taken.get_mut().waiters;
                    if is_holder {
                        behind.push_front((request, mode));
                    } else {
                        behind.push_back((request, mode));
                    }
                }
            }
        }
        if missing.is_empty() {
            return LockOutcome::Held;
        }

        // Record the wait, unless it would deadlock.
        let holds_any = !holding.acquisitions.is_empty();
        holding.waiting = Some(request);
        self.waits.insert(request, Wait { owner, missing, gives_way_since: None });
        // A new owner without locks blocks no one, so it cannot close a cycle.
        let may_be_awaited = had_any || holds_any || !companions.is_empty();
        if may_be_awaited { cycles::resolve(self, request) } else { LockOutcome::Waits }
    }

    /// Takes a bulk latch (`bulk`) for a registered owner, in place of any earlier one. Returns false, and
    /// does not wait, if one of the keys is latched or locked, unless by the owner's own UPDATE lock.
    pub fn latch_bulk(
        &mut self,
        request: RequestId,
        owner: Owner,
        keys: Arc<dyn SortedKeys>,
    ) -> bool {
        assert!(self.owners.contains_key(&owner), "{owner} must lock its tables first");
        let is_locked = keys.bounds().is_some_and(|(first, last)| {
            let mut locked =
                self.queues.range::<[u8], _>((Bound::Included(first), Bound::Included(last)));
            locked.any(|(key, queue)| {
                queue.mode_of(owner) != Some(Mode::Update) && keys.contains(key)
            })
        });
        let is_free = (!is_locked || mutant!("bulk_latch_over_a_lock"))
            && (!self.bulk.has_any(owner, &*keys) || mutant!("bulk_latch_over_another"));
        if is_free {
            self.bulk.insert(request, owner, keys);
        }
        is_free
    }

    /// Releases an owner's bulk latch if this request has taken it. Converted locks stay.
    pub fn unlatch_bulk(&mut self, request: RequestId, owner: Owner) {
        if self.bulk.request_of(owner) == Some(request) {
            self.bulk.remove(owner);
        }
    }

    /// Gives the holders of bulk latches ordinary locks on those of their keys that `asker` wants.
    fn convert_latched(&mut self, asker: Owner, wanted: &[(Vec<u8>, Mode)]) {
        if self.bulk.is_empty() || mutant!("bulk_latch_ignored") {
            return;
        }
        for (key, _) in wanted {
            if let Some(owner) = self.bulk.holder(asker, key)
                && let Entry::Vacant(free) = self.queues.entry(key.clone())
            {
                let holding = self.owners.get_mut(&owner).expect("a latch ends with its owner");
                holding.acquisitions.push((key.clone(), None));
                let (holder, beside, behind) = ((owner, Mode::Update), Vec::new(), VecDeque::new());
                free.insert(Queue {
                    holder,
                    other_holders: beside,
                    waiters: behind,
                    yielding: None,
                });
            }
        }
    }

    /// Lets later requests pass one that waits for `key`, if they conflict with no holder.
    pub fn let_pass(&mut self, request: RequestId, key: &[u8]) {
        self.queues.get_mut(key).expect("the key has a queue").yielding = Some(request);
    }

    /// Lets a waiting request give back the keys that it has acquired since `mark`, if that avoids a
    /// deadlock.
    pub fn let_give_way(&mut self, request: RequestId, mark: usize) {
        self.waits.get_mut(&request).expect("the request is waiting").gives_way_since = Some(mark);
    }

    /// Whether an owner would wait for a lock.
    pub fn is_taken(&self, owner: Owner, key: &[u8], mode: Mode) -> bool {
        let companions = self.companions(owner);
        self.queues.get(key).is_some_and(|queue| queue.would_block(owner, companions, mode))
            || self.bulk.holder(owner, key).is_some()
    }

    /// Whether an owner holds a lock in this mode or a stronger one.
    pub fn holds(&self, owner: Owner, key: &[u8], mode: Mode) -> bool {
        self.queues.get(key).and_then(|queue| queue.mode_of(owner)).is_some_and(|held| held >= mode)
    }

    /// The keys in `start..end` that others hold or wait for, each with the weakest mode in which
    /// `owner` would have to wait.
    pub fn contended_keys(&self, owner: Owner, start: &[u8], end: &[u8]) -> Map<Vec<u8>, Mode> {
        if start >= end {
            return Map::new();
        }
        let span = (Bound::Included(start.to_vec()), Bound::Excluded(end.to_vec()));
        let companions = self.companions(owner);
        let lowest = |(key, queue): (&Vec<u8>, &Queue)| {
            let mut all = Mode::ALL.into_iter();
            let mode = all.find(|mode| queue.would_block(owner, companions, *mode))?;
            Some((key.clone(), mode))
        };
        self.queues.range(span).filter_map(lowest).collect()
    }

    /// Makes two owners companions (owners of one session) until one of them finishes.
    pub fn attach(&mut self, owner: Owner, other: Owner) {
        assert!(owner != other, "{owner} cannot be its own companion");
        for (one, other) in [(owner, other), (other, owner)] {
            let companions = &mut self.owners.entry(one).or_default().companions;
            if !companions.contains(&other) {
                companions.push(other);
            }
        }
    }

    fn companions(&self, owner: Owner) -> &[Owner] {
        self.owners.get(&owner).map_or(&[], |holding| &holding.companions)
    }

    /// Lists the holders and then the waiters of each key that has waiters or matches `is_wanted`.
    /// The flag is true for a holder.
    pub fn list_locks(&self, is_wanted: impl Fn(&[u8]) -> bool) -> Vec<(&[u8], Owner, Mode, bool)> {
        let mut locks = Vec::new();
        for (key, queue) in &self.queues {
            let key = key.as_slice();
            if queue.waiters.is_empty() && !is_wanted(key) {
                continue;
            }
            locks.extend(queue.holders().map(|(owner, mode)| (key, owner, mode, true)));
            locks.extend(queue.waiters.iter().filter_map(|(request, mode)| {
                Some((key, self.waits.get(request)?.owner, *mode, false))
            }));
        }
        locks
    }

    /// The keys that an owner holds, with their modes.
    pub fn held_by(&self, owner: Owner) -> Vec<(Vec<u8>, Mode)> {
        let taken = self.owners.get(&owner).into_iter().flat_map(|holding| &holding.acquisitions);
        let first = taken.filter(|(_, before)| before.is_none());
        first
            .filter_map(|(key, _)| Some((key.clone(), self.queues.get(key)?.mode_of(owner)?)))
            .collect()
    }

    /// Whether a request waits for locks.
    pub fn is_waiting(&self, request: RequestId) -> bool {
        self.waits.contains_key(&request)
    }

    /// The requests that wait for locks, each with the owners that it waits for.
    pub fn waits(&self) -> Vec<(RequestId, Set<Owner>)> {
        self.waits.keys().map(|request| (*request, self.blockers_of(*request))).collect()
    }

    /// The owners that block a request: conflicting holders of its keys, and earlier waiters.
    fn blockers_of(&self, request: RequestId) -> Set<Owner> {
        let wait = self.waits.get(&request).expect("the request is waiting");
        let mut blockers = Set::new();
        for key in &wait.missing {
            let queue = self.queues.get(key).expect("a waiter is in its queues");
            let before = queue.waiters.iter().take_while(|(other, _)| *other != request);
            let before = before.filter_map(|(other, _)| self.waits.get(other));
            blockers.extend(before.map(|other| other.owner));
            let wanted = queue.waiters.iter().find(|(other, _)| *other == request);
            let (_, mode) = wanted.expect("a waiter is in its queues");
            let holders = queue.holders().filter(|(_, held)| held.conflicts(*mode));
            blockers.extend(holders.map(|(holder, _)| holder));
        }
        blockers.remove(&wait.owner);
        for companion in self.companions(wait.owner) {
            blockers.remove(companion);
        }
        blockers
    }

    /// Records that an owner's entry was proposed with a commit timestamp. The owner must not be waiting.
    /// `has_intents` means that it also commits rows that it has not locked.
    pub fn mark_proposed(&mut self, owner: Owner, commit: Timestamp, has_intents: bool) {
        let holding = self.owners.get_mut(&owner).expect("the proposer was admitted");
        assert!(holding.waiting.is_none(), "{owner} was proposed before it held its locks");
        assert!(holding.commit.is_none(), "{owner} was proposed twice");
        holding.commit = Some(commit);
        self.proposed.insert(owner, commit);
        if has_intents {
            self.with_intents.insert(owner);
        }
    }

    /// The least timestamp of the proposals in flight and the prepared parts.
    pub fn oldest_proposed(&self) -> Option<Timestamp> {
        self.proposed.values().min().copied()
    }

    /// Whether `read` would queue a read of this key at `read_ts`.
    pub fn is_committing(&self, key: &[u8], read_ts: Timestamp) -> bool {
        let is_below =
            |owner: Owner| self.proposed.get(&owner).is_some_and(|commit| *commit <= read_ts);
        let is_held = |queue: &Queue| queue.holders().any(|(holder, _)| is_below(holder));
        !self.proposed.is_empty()
            && (self.with_intents.iter().copied().any(is_below)
                || self.queues.get(key).is_some_and(is_held))
    }

    /// Admits a read at `read_ts`. Returns false, and queues the read, if a proposed commit at or below
    /// `read_ts` touches its keys.
    pub fn read(&mut self, request: RequestId, reads: &Reads, read_ts: Timestamp) -> bool {
        assert!(!self.owners.contains_key(&request), "request {request} is already a write");
        assert!(!self.reads.contains_key(&request), "request {request} is in use");
        let is_below = |commit: &Timestamp| *commit <= read_ts;
        if !self.proposed.values().any(is_below) {
            return true;
        }

        // Find the proposals at or below the read's timestamp that may write its keys.
        let intent_owners =
            self.with_intents.iter().filter(|owner| self.proposed.get(owner).is_some_and(is_below));
        let mut blockers: Set<Owner> = intent_owners.copied().collect();
        let mut add_blockers = |queue: &Queue| {
            for (holder, _) in queue.holders() {
                let holding = self.owners.get(&holder).expect("a holder is a known owner");
                if holding.commit.is_some_and(|commit| commit <= read_ts) {
                    blockers.insert(holder);
                }
            }
        };
        match reads {
            Reads::Keys(keys) => {
                keys.iter().filter_map(|key| self.queues.get(key)).for_each(&mut add_blockers);
            }
            Reads::Span(start, end) if start < end => {
                let span = (Bound::Included(start.clone()), Bound::Excluded(end.clone()));
                self.queues.range(span).map(|(_, queue)| queue).for_each(&mut add_blockers);
            }
            Reads::Span(..) => {}
        }
        if blockers.is_empty() {
            return true;
        }

        // Wait until each of them has ended.
        self.reads.insert(request, blockers.len());
        for holder in blockers {
            let holding = self.owners.get_mut(&holder).expect("the holder exists");
            holding.readers.push(request);
        }
        false
    }

    /// Releases all locks of an owner that was applied, rejected or abandoned. Returns the lock
    /// requests and reads that are now unblocked.
    pub fn finish(&mut self, owner: Owner) -> Vec<RequestId> {
        self.removals.finish(owner);
        let mut ready = self.cancel_wait(owner);
        let readers = self.withdraw(owner);
        self.detach(owner);
        let holding = self.owners.remove(&owner).expect("the owner was admitted");
        self.bulk.remove(owner);
        for (key, _) in holding.acquisitions.iter().filter(|(_, before)| before.is_none()) {
            self.leave(key, owner, &mut ready);
        }
        ready.extend(readers);
        ready
    }

    /// Undoes `attach` for all companions of an owner.
    pub fn detach(&mut self, owner: Owner) {
        let holding = self.owners.get_mut(&owner).expect("the owner was admitted");
        for companion in std::mem::take(&mut holding.companions) {
            let other = self.owners.get_mut(&companion).expect("a companion is a known owner");
            other.companions.retain(|companion| *companion != owner);
        }
    }

    /// Undoes `mark_proposed`, and keeps the owner's locks. Returns the reads that are now unblocked.
    pub fn withdraw(&mut self, owner: Owner) -> Vec<RequestId> {
        let holding = self.owners.get_mut(&owner).expect("the owner was admitted");
        holding.commit = None;
        self.proposed.remove(&owner);
        self.with_intents.remove(&owner);
        let mut ready = Vec::new();
        for reader in std::mem::take(&mut holding.readers) {
            let Some(waits_for) = self.reads.get_mut(&reader) else { continue };
            *waits_for -= 1;
            if *waits_for == 0 {
                self.reads.remove(&reader);
                ready.push(reader);
            }
        }
        ready
    }

    /// Cancels an owner's wait but keeps its locks. Returns the requests that are now unblocked.
    pub fn cancel_wait(&mut self, owner: Owner) -> Vec<RequestId> {
        let waiting = self.owners.get(&owner).and_then(|holding| holding.waiting);
        waiting.map_or_else(Vec::new, |request| self.leave_queues(request))
    }

    /// Takes a request out of all queues in which it waits.
    fn leave_queues(&mut self, request: RequestId) -> Vec<RequestId> {
        let wait = self.waits.remove(&request).expect("the request is waiting");
        let owner = self.owners.get_mut(&wait.owner).expect("a waiter is a known owner");
        owner.waiting = None;
        let mut ready = Vec::new();
        for key in &wait.missing {
            let queue = self.queues.get_mut(key).expect("a waiter is in its queues");
            queue.waiters.retain(|(waiting, _)| *waiting != request);
            self.promote(key, &mut ready);
        }
        ready
    }

    fn leave(&mut self, key: &[u8], owner: Owner, ready: &mut Vec<RequestId>) {
        self.removals.release(owner, key);
        let queue = self.queues.get_mut(key).expect("a holder is in its queues");
        if queue.leave(owner) {
            self.promote(key, ready);
            return;
        }
        // The first waiter, if any, becomes the holder.
        let Some((next, mode)) = queue.waiters.pop_front() else {
            self.queues.remove(key);
            return;
        };
        let wait = self.waits.get(&next).expect("a queued request is waiting");
        queue.holder = (wait.owner, mode);
        self.record_grant(next, key, None, ready);
        self.promote(key, ready);
    }

    /// Grants a key to its waiters in order, until one conflicts with the holders.
    fn promote(&mut self, key: &[u8], ready: &mut Vec<RequestId>) {
        loop {
            let queue = self.queues.get_mut(key).expect("a held key has a queue");
            let Some((next, mode)) = queue.waiters.front().copied() else { return };
            let owner = self.waits.get(&next).expect("a queued request is waiting").owner;
            let companions =
                &self.owners.get(&owner).expect("a waiter is a known owner").companions;
            if queue.has_conflicting_holder(owner, companions, mode) {
                return;
            }
            queue.waiters.pop_front();
            let before = queue.admit(owner, mode);
            self.record_grant(next, key, before, ready);
        }
    }

    /// Records that a request was granted one of its keys.
    fn record_grant(
        &mut self,
        request: RequestId,
        key: &[u8],
        before: Option<Mode>,
        ready: &mut Vec<RequestId>,
    ) {
        let wait = self.waits.get_mut(&request).expect("the granted request is waiting");
        wait.missing.retain(|missing| missing != key);
        let holding = self.owners.get_mut(&wait.owner).expect("a waiter is a known owner");
        holding.acquisitions.push((key.to_vec(), before));
        if wait.missing.is_empty() {
            holding.waiting = None;
            self.waits.remove(&request);
            ready.push(request);
        }
    }

    /// Cancels a waiting read. An admitted read needs no clean-up.
    pub fn forget_read(&mut self, request: RequestId) {
        self.reads.remove(&request);
    }

    /// Whether no key in `start..end` is locked.
    pub fn is_free(&self, start: &[u8], end: &[u8]) -> bool {
        let span = (Bound::Included(start), Bound::Excluded(end));
        start >= end || self.queues.range::<[u8], _>(span).next().is_none()
    }

    /// Whether an owner is registered and has not finished.
    pub fn is_writing(&self, owner: Owner) -> bool {
        self.owners.contains_key(&owner)
    }

    /// The number of unfinished owners and the number of waiting reads.
    pub fn len(&self) -> (usize, usize) {
        (self.owners.len(), self.reads.len())
    }

    /// Whether there are no owners and no waiting reads.
    pub fn is_empty(&self) -> bool {
        self.len() == (0, 0)
    }

    /// Describes each broken invariant; empty if all hold.
    pub fn check(&self) -> Vec<String> {
        let mut broken = Vec::new();

        // A key's holders are compatible and record the key, and its first waiter is blocked.
        for (key, queue) in &self.queues {
            let holders: Vec<_> = queue.holders().collect();
            for (at, (owner, mode)) in holders.iter().enumerate() {
                let companions = self.companions(*owner);
                let mut others = holders.iter().skip(at + 1);
                let excludes = |(other, held): &(Owner, Mode)| {
                    other == owner || held.conflicts(*mode) && !companions.contains(other)
                };
                if others.any(excludes) {
                    broken.push(format!("{key:?} has conflicting holders"));
                }
                if !self
                    .owners
                    .get(owner)
                    .is_some_and(|holding| holding.acquisitions.contains(&(key.clone(), None)))
                {
                    broken.push(format!("{key:?} is missing from the locks of its holder {owner}"));
                }
            }
            if let Some((first, mode)) = queue.waiters.front()
                && let Some(wait) = self.waits.get(first)
                && !queue.has_conflicting_holder(wait.owner, self.companions(wait.owner), *mode)
            {
                broken.push(format!("request {first} waits for an available key"));
            }
        }

        // A waiting request is queued at each missing key, and recorded by its owner.
        for (request, wait) in &self.waits {
            let is_queued = |key: &Vec<u8>| {
                let queue = self.queues.get(key);
                queue.is_some_and(|queue| queue.waiters.iter().any(|(waiter, _)| waiter == request))
            };
            if wait.missing.is_empty() || !wait.missing.iter().all(is_queued) {
                broken.push(format!("request {request} waits but is not queued"));
            }
            let is_known =
                self.owners.get(&wait.owner).is_some_and(|state| state.waiting == Some(*request));
            if !is_known {
                broken
                    .push(format!("request {request} is not recorded by its owner {}", wait.owner));
            }
        }
        broken
    }
}

#[cfg(test)]
mod tests;
