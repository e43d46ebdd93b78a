//! How an owner gives some of its locks back before its end: those of a statement that has failed or has not
//! needed them, and those since a savepoint. All return the requests that may go on now.

use super::{Admissions, Mode, Owner, RequestId};

impl Admissions {
    /// How much an owner has taken so far: what `finish_since` goes back to.
    pub fn mark(&self, owner: Owner) -> usize {
        self.owners.get(&owner).map_or(0, |holding| holding.taken.len())
    }

    /// Leaves an owner the locks that it had at a mark, in the modes of then.
    pub fn finish_since(&mut self, owner: Owner, mark: usize) -> Vec<RequestId> {
        let mut ready = self.give_up(owner);
        ready.extend(self.narrow(owner, mark, |_| None));
        ready
    }

    /// The same for some keys alone, which are sorted.
    pub fn release(&mut self, owner: Owner, mark: usize, keys: &[Vec<u8>]) -> Vec<RequestId> {
        let stays = |key: &[u8]| keys.binary_search_by_key(&key, Vec::as_slice).is_err();
        self.narrow(owner, mark, |key| stays(key).then_some(Mode::Update))
    }

    /// Leaves an owner a key that it holds in a lower mode, or not at all.
    pub fn lower(&mut self, owner: Owner, key: &[u8], left: Option<Mode>) -> Vec<RequestId> {
        self.narrow(owner, 0, |held| if held == key { left } else { Some(Mode::Update) })
    }

    /// Leaves an owner of what it has taken since a mark no more than is `needed` of each key.
    pub fn narrow(
        &mut self,
        owner: Owner,
        mark: usize,
        needed: impl Fn(&[u8]) -> Option<Mode>,
    ) -> Vec<RequestId> {
        let (mut ready, mut stays) = (Vec::new(), Vec::new());
        let Some(holding) = self.owners.get_mut(&owner) else { return ready };
        let since = holding.taken.split_off(mark.min(holding.taken.len()));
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
        let taken = &mut self.owners.get_mut(&owner).expect("it has not ended").taken;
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
        let queue = self.queues.get_mut(key).expect("a holder stands in its queues");
        let all = [&mut queue.holder].into_iter().chain(&mut queue.beside);
        for (_, held) in all.filter(|(holder, _)| *holder == owner) {
            *held = mode.min(*held);
        }
        self.promote(key, ready);
    }
}
