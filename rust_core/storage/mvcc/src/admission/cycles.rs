//! Finds the cycles that a new wait closes, and breaks them.
//!
//! A request that conflicts with no holder waits only for its turn. If it is in a cycle, it overtakes the waiters
//! before it, as in PostgreSQL. It then waits for nobody, so no new cycle can arise.
//!
//! It also overtakes a schema change that has locked one of its tables and still waits for another, since
//! that change has done nothing yet. Any other cycle is a deadlock.

use phantom_base::Map;

use super::{LockOutcome, LockTable, Mode, RequestId};

/// Breaks all cycles through a request that has just been queued, and returns its outcome.
pub(super) fn resolve(locks: &mut LockTable, request: RequestId) -> LockOutcome {
    while let Some(cycle) = find_cycle(locks, request) {
        let Some(waiter) = cycle.into_iter().find(|member| waits_only_for_its_turn(locks, *member))
        else {
            let freed = locks.leave_queues(request);
            locks.overtaking.extend(freed);
            return LockOutcome::Deadlock;
        };

        let freed = overtake(locks, waiter);
        locks.overtaking.extend(freed.into_iter().filter(|waiter| *waiter != request));
        if !locks.is_waiting(request) {
            return LockOutcome::Held;
        }
    }
    LockOutcome::Waits
}

/// The requests of a cycle of the wait-for graph, with `start` last.
fn find_cycle(locks: &LockTable, start: RequestId) -> Option<Vec<RequestId>> {
    let (mut reached_from, mut next) = (Map::new(), vec![start]);
    while let Some(request) = next.pop() {
        for blocker in locks.blockers_of(request) {
            let session = locks.companions(blocker).iter().chain([&blocker]);
            for waiter in session.filter_map(|owner| locks.owners.get(owner)?.waiting) {
                if waiter == start {
                    let path = std::iter::successors(Some(request), |step| {
                        reached_from.get(step).copied()
                    });
                    return Some(path.collect());
                }
                reached_from.entry(waiter).or_insert_with(|| {
                    next.push(waiter);
                    request
                });
            }
        }
    }
    None
}

fn waits_only_for_its_turn(locks: &LockTable, request: RequestId) -> bool {
    let wait = &locks.waits[&request];
    let companions = locks.companions(wait.owner);
    wait.missing.iter().all(|key| {
        let queue = &locks.queues[key];
        let mut own_entries = queue.waiters.iter().filter(|(waiter, _)| *waiter == request);
        own_entries.all(|(_, mode)| !queue.has_conflicting_holder(wait.owner, companions, *mode))
            || unused_lock(locks, key).is_some()
    })
}

/// If the only holder of a key is waiting and may give the key back: the holder's request, and the lock's
/// position among its owner's acquisitions.
fn unused_lock(locks: &LockTable, key: &[u8]) -> Option<(RequestId, usize)> {
    let queue = &locks.queues[key];
    let ((holder, Mode::Update), []) = (queue.holder, queue.other_holders.as_slice()) else {
        return None;
    };
    let state = &locks.owners[&holder];
    let request = state.waiting?;
    let mark = locks.waits[&request].gives_way_since?;
    let at = state
        .acquisitions
        .iter()
        .skip(mark)
        .position(|(locked, before)| locked == key && before.is_none())?;
    Some((request, mark + at))
}

/// Moves a request to the front of its queues. Returns the requests that are now unblocked.
fn overtake(locks: &mut LockTable, request: RequestId) -> Vec<RequestId> {
    let mut freed = Vec::new();
    for key in locks.waits[&request].missing.clone() {
        let unused = unused_lock(locks, &key);
        let queue = locks.queues.get_mut(&key).expect("a waiter is in its queues");
        if let Some((holder, _)) = unused {
            queue.waiters.push_front((holder, Mode::Update));
        }
        queue.waiters.make_contiguous().sort_by_key(|(waiter, _)| *waiter != request);

        let Some((holder, at)) = unused else {
            locks.promote(&key, &mut freed);
            continue;
        };
        let wait = locks.waits.get_mut(&holder).expect("the holder is waiting");
        wait.missing.push(key.clone());
        let owner = wait.owner;
        locks.owners.get_mut(&owner).expect("a waiter is a known owner").acquisitions.remove(at);
        locks.leave(&key, owner, &mut freed);
    }
    freed
}
