//! Early release of some of an owner's locks: those of a statement that failed or did not need them, and
//! those taken since a savepoint. Each release returns the requests that are now unblocked.

use super::{LockTable, Mode, Owner, RequestId};

impl LockTable {
    /// The current position in an owner's list of acquisitions, for a later `finish_since`.
    pub fn mark(&self, owner: Owner) -> usize {
        self.owners.get(&owner).map_or(0, |holding| holding.acquisitions.len())
    }

    /// Cancels an owner's wait and rolls its locks and their modes back to `mark`. Drops its bulk latch.
    pub fn finish_since(&mut self, owner: Owner, mark: usize) -> Vec<RequestId> {
        self.bulk.remove(owner);
        let mut ready = self.cancel_wait(owner);
        ready.extend(self.narrow(owner, mark, |_| None));
        ready
    }

    /// Rolls back to `mark` only the locks on `keys`, which must be sorted.
    pub fn release(&mut self, owner: Owner, mark: usize, keys: &[Vec<u8>]) -> Vec<RequestId> {
        let stays = |key: &[u8]| keys.binary_search_by_key(&key, Vec::as_slice).is_err();
        self.narrow(owner, mark, |key| stays(key).then_some(Mode::Update))
    }

    /// Downgrades an owner's lock on `key` to `left`, or releases it if `left` is `None`.
    pub fn downgrade(&mut self, owner: Owner, key: &[u8], left: Option<Mode>) -> Vec<RequestId> {
        self.narrow(owner, 0, |held| if held == key { left } else { Some(Mode::Update) })
    }

    /// Reduces each lock taken since `mark` to the mode that `needed` returns for its key, but not
    /// below the mode held at the mark.
    pub fn narrow(
        &mut self,
        owner: Owner,
        mark: usize,
        needed: impl Fn(&[u8]) -> Option<Mode>,
    ) -> Vec<RequestId> {
        let (mut ready, mut stays) = (Vec::new(), Vec::new());
        let Some(holding) = self.owners.get_mut(&owner) else { return ready };
        let since = holding.acquisitions.split_off(mark.min(holding.acquisitions.len()));
        for (key, before) in since.into_iter().rev() {
            let left = needed(&key).max(before);
            match left {
                None => self.leave(&key, owner, &mut ready),
                Some(Mode::Update) => {}
                Some(mode) => self.hold_at_most(&key, (owner, mode), &mut ready),
            }
            if left > before {
                stays.push((key, before));
            }
        }
        let taken = &mut self.owners.get_mut(&owner).expect("the owner is live").acquisitions;
        let at = mark.min(taken.len());
        taken.splice(at..at, stays.into_iter().rev());
        ready
    }

    fn hold_at_most(
        &mut self,
        key: &[u8],
        (owner, mode): (Owner, Mode),
        ready: &mut Vec<RequestId>,
    ) {
        let queue = self.queues.get_mut(key).expect("a holder is in its queues");
        let all = [&mut queue.holder].into_iter().chain(&mut queue.other_holders);
        for (_, held) in all.filter(|(holder, _)| *holder == owner) {
            *held = mode.min(*held);
        }
        self.promote(key, ready);
    }
}
