//! Finds the cycles that a new wait closes, and breaks them.
//!
//! A request that conflicts with no holder waits only for its turn. If it is in a cycle, it overtakes the waiters
//! before it, as in PostgreSQL. It then waits for nobody, so no new cycle can arise. Any other cycle is a deadlock.

use phantom_base::Map;

use super::{Admissions, LockOutcome, RequestId};

/// Breaks all cycles through a request that has just been queued, and returns its outcome.
pub(super) fn resolve(locks: &mut Admissions, request: RequestId) -> LockOutcome {
    while let Some(cycle) = find_cycle(locks, request) {
        let Some(waiter) = cycle.into_iter().find(|it| waits_only_for_its_turn(locks, *it)) else {
            let freed = locks.leave_queues(request);
            locks.overtaking.extend(freed);
            return LockOutcome::Deadlock;
        };

        let freed = overtake(locks, waiter);
        locks.overtaking.extend(freed.into_iter().filter(|it| *it != request));
        if !locks.is_waiting(request) {
            return LockOutcome::Held;
        }
    }
    LockOutcome::Waits
}

/// The requests of a cycle of the wait-for graph, with `start` last.
fn find_cycle(locks: &Admissions, start: RequestId) -> Option<Vec<RequestId>> {
    let (mut reached_from, mut next) = (Map::new(), vec![start]);
    while let Some(request) = next.pop() {
        for blocker in locks.in_the_way_of(request) {
            let session = locks.companions(blocker).iter().chain([&blocker]);
            for waiter in session.filter_map(|it| locks.owners.get(it)?.waiting) {
                if waiter == start {
                    let path =
                        std::iter::successors(Some(request), |it| reached_from.get(it).copied());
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

fn waits_only_for_its_turn(locks: &Admissions, request: RequestId) -> bool {
    let wait = &locks.waits[&request];
    let companions = locks.companions(wait.owner);
    wait.missing.iter().all(|key| {
        let queue = &locks.queues[key];
        let mut own = queue.behind.iter().filter(|(it, _)| *it == request);
        own.all(|(_, mode)| !queue.is_closed_to(wait.owner, companions, *mode))
    })
}

/// Moves a request to the front of its queues. Returns the requests that are now unblocked.
fn overtake(locks: &mut Admissions, request: RequestId) -> Vec<RequestId> {
    let mut freed = Vec::new();
    for key in locks.waits[&request].missing.clone() {
        let queue = locks.queues.get_mut(&key).expect("a waiter is in its queues");
        queue.behind.make_contiguous().sort_by_key(|(it, _)| *it != request);
        locks.promote(&key, &mut freed);
    }
    freed
}
