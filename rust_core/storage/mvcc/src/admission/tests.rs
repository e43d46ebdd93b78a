//! Row locks and latches: specific cases, and random transactions that must always make progress.

use phantom_base::{Random, SeededRandom, Set};

use super::*;

impl LockTable {
    /// Asks for locks of one mode.
    fn lock_all(
        &mut self,
        request: RequestId,
        owner: Owner,
        keys: Vec<Vec<u8>>,
        mode: Mode,
    ) -> LockOutcome {
        self.lock(request, owner, keys.into_iter().map(|key| (key, mode)).collect())
    }

    /// Requests the latches of a write that is a transaction by itself; true if all were granted.
    pub fn write(&mut self, request: RequestId, keys: Vec<Vec<u8>>) -> bool {
        assert!(!self.owners.contains_key(&request), "request {request} is in use");
        match self.lock_all(request, request, keys, Mode::Update) {
            LockOutcome::Held => true,
            LockOutcome::Waits => false,
            LockOutcome::Deadlock => unreachable!("nobody waits for who has just come"),
        }
    }
}

#[test]
fn a_hundred_thousand_writes_release_their_waiters_in_order() {
    const MANY: u64 = 100_000;
    let mut latches = LockTable::default();
    let key = |request: u64| vec![request.to_be_bytes().to_vec()];
    for request in 1..=MANY {
        assert!(latches.write(request, key(request)));
        latches.mark_proposed(request, Timestamp(request), false);
        assert_eq!(latches.write(MANY + request, keys(&["hot"])), request == 1);
    }
    let all = Reads::Span(0_u64.to_be_bytes().to_vec(), u64::MAX.to_be_bytes().to_vec());
    assert!(!latches.read(0, &all, Timestamp(MANY)));
    for request in 1..=MANY {
        let (last, next) = (request == MANY, MANY + request + 1);
        assert_eq!(latches.finish(request), if last { vec![0] } else { vec![] });
        assert_eq!(latches.finish(MANY + request), if last { vec![] } else { vec![next] });
    }
    assert!(latches.is_empty());
}

fn keys(names: &[&str]) -> Vec<Vec<u8>> {
    names.iter().map(|name| name.as_bytes().to_vec()).collect()
}

#[test]
fn writes_of_a_key_go_one_after_the_other_in_order() {
    let mut latches = LockTable::default();
    assert!(latches.write(1, keys(&["a", "b"])));
    assert!(!latches.write(2, keys(&["b", "c"])));
    assert!(!latches.write(3, keys(&["c"])), "c is wanted by 2, which came first");
    assert!(latches.write(4, keys(&["d"])));
    assert_eq!(latches.finish(1), [2]);
    assert_eq!(latches.finish(2), [3]);
    assert_eq!(latches.finish(3), Vec::<RequestId>::new());
    latches.finish(4);
    assert!(latches.is_empty());
}

#[test]
fn a_write_that_gives_up_while_it_waits_lets_the_next_pass() {
    let mut latches = LockTable::default();
    latches.write(1, keys(&["a"]));
    latches.write(2, keys(&["a"]));
    latches.write(3, keys(&["a"]));
    assert_eq!(latches.finish(2).len(), 0);
    assert_eq!(latches.finish(1), [3]);
}

#[test]
fn a_read_waits_for_what_is_in_flight_below_it_and_nothing_else() {
    let mut latches = LockTable::default();
    let r = Timestamp(100);
    latches.write(1, keys(&["b"]));
    let span = Reads::Span(b"a".to_vec(), b"z".to_vec());
    assert!(latches.read(10, &span, r), "an admitted write will commit above r");
    latches.mark_proposed(1, Timestamp(100), false);
    assert!(!latches.read(11, &span, r));
    assert!(!latches.read(12, &Reads::Keys(keys(&["b"])), r));
    assert!(latches.read(13, &Reads::Keys(keys(&["c"])), r));
    assert!(latches.read(14, &span, Timestamp(99)), "it commits above that read");
    assert!(latches.read(15, &Reads::Span(b"c".to_vec(), b"z".to_vec()), r));
    assert_eq!(latches.finish(1), [11, 12]);
}

/// Random requests against a model that knows only the rules: no two holders share a key, all
/// requests end, a read goes on only when nothing in flight below it overlaps.
#[test]
fn random_requests_keep_the_rules() {
    for seed in 0..200 {
        let mut random = SeededRandom::new(seed);
        let mut latches = LockTable::default();
        let mut holding: Map<RequestId, (Set<Vec<u8>>, Option<Timestamp>)> = Map::new();
        let mut waiting: Map<RequestId, Set<Vec<u8>>> = Map::new();
        let mut clock = 1;
        for request in 0..300 {
            clock += 1;
            let (end, propose) = (random.one_in(3), random.one_in(2));
            if end && !holding.is_empty() {
                let at = random.below(holding.len() as u64) as usize;
                let ended = *holding.keys().nth(at).expect("below the length");
                holding.remove(&ended);
                for ready in latches.finish(ended) {
                    if let Some(keys) = waiting.remove(&ready) {
                        holding.insert(ready, (keys, None));
                    }
                }
            } else if propose && !holding.is_empty() {
                let at = random.below(holding.len() as u64) as usize;
                let (proposed, (_, commit)) = holding.iter_mut().nth(at).expect("below the length");
                if commit.is_none() {
                    *commit = Some(Timestamp(clock));
                    latches.mark_proposed(*proposed, Timestamp(clock), false);
                }
            } else {
                let keys: Set<Vec<u8>> =
                    (0..=random.below(3)).map(|_| vec![random.below(6) as u8]).collect();
                if latches.write(request, keys.iter().cloned().collect()) {
                    holding.insert(request, (keys, None));
                } else {
                    waiting.insert(request, keys);
                }
            }
            assert_eq!(latches.check(), Vec::<String>::new(), "seed {seed}");
            let all: Vec<&Vec<u8>> = holding.values().flat_map(|(keys, _)| keys).collect();
            let distinct: Set<&&Vec<u8>> = all.iter().collect();
            assert_eq!(all.len(), distinct.len(), "two writes hold one latch, seed {seed}");
            let r = Timestamp(random.below(clock + 1));
            let key = vec![random.below(6) as u8];
            let blocked = holding.values().any(|(keys, commit)| {
                keys.contains(&key) && commit.is_some_and(|commit| commit <= r)
            });
            let free = latches.read(1_000_000 + request, &Reads::Keys(vec![key]), r);
            assert_eq!(free, !blocked, "seed {seed}");
            latches.forget_read(1_000_000 + request);
        }
        while let Some(ended) = holding.keys().next().copied() {
            holding.remove(&ended);
            for ready in latches.finish(ended) {
                if let Some(keys) = waiting.remove(&ready) {
                    holding.insert(ready, (keys, None));
                }
            }
        }
        assert!(waiting.is_empty() && latches.is_empty(), "seed {seed} left requests behind");
    }
}

#[test]
fn lock_modes_conflict_as_in_postgresql() {
    let open = [(0, 0), (0, 1), (0, 2), (1, 1)];
    for (a, held) in Mode::ALL.into_iter().enumerate() {
        for (b, wanted) in Mode::ALL.into_iter().enumerate() {
            let is_open = open.contains(&(a.min(b), a.max(b)));
            assert_eq!(held.conflicts(wanted), !is_open, "{held:?} beside {wanted:?}");
        }
    }
}

#[test]
fn a_transaction_keeps_its_locks_over_its_requests() {
    let (mut locks, transaction) = (LockTable::default(), 100);
    assert_eq!(locks.lock_all(1, transaction, keys(&["a"]), Mode::NoKeyUpdate), LockOutcome::Held);
    assert_eq!(locks.lock_all(2, transaction, keys(&["a", "b"]), Mode::Update), LockOutcome::Held);
    assert!(!locks.write(3, keys(&["b"])));
    let mark = locks.mark(transaction);
    assert_eq!(locks.lock_all(5, transaction, keys(&["c"]), Mode::Update), LockOutcome::Held);
    assert!(!locks.write(6, keys(&["c"])));
    assert_eq!(locks.finish_since(transaction, mark), [6]);
    assert_eq!(locks.finish(transaction), [3]);
    assert!([3, 6].into_iter().all(|request| locks.finish(request).is_empty()) && locks.is_empty());
}

#[test]
fn shared_locks_coexist_but_queue_behind_a_conflicting_waiter() {
    let mut locks = LockTable::default();
    assert_eq!(locks.lock_all(1, 101, keys(&["a"]), Mode::Share), LockOutcome::Held);
    assert_eq!(locks.lock_all(2, 102, keys(&["a"]), Mode::KeyShare), LockOutcome::Held);
    assert_eq!(locks.lock_all(3, 103, keys(&["a"]), Mode::NoKeyUpdate), LockOutcome::Waits);
    assert_eq!(locks.lock_all(4, 104, keys(&["a"]), Mode::Share), LockOutcome::Waits, "behind 3");
    assert_eq!(locks.finish(101), [3]);
    assert_eq!(locks.finish(103), [4]);
    assert_eq!(locks.check(), Vec::<String>::new());
}

#[test]
fn a_request_that_would_deadlock_is_refused_without_waiting() {
    let mut locks = LockTable::default();
    for (owner, key) in [(101, "a"), (102, "b"), (103, "c")] {
        assert_eq!(
            locks.lock_all(owner - 100, owner, keys(&[key]), Mode::Update),
            LockOutcome::Held
        );
    }
    assert_eq!(locks.lock_all(11, 101, keys(&["b"]), Mode::Update), LockOutcome::Waits);
    assert_eq!(locks.lock_all(12, 102, keys(&["c"]), Mode::Update), LockOutcome::Waits);
    assert_eq!(locks.lock_all(13, 103, keys(&["a"]), Mode::Update), LockOutcome::Deadlock);
    assert_eq!(locks.finish(103), [12]);
    assert_eq!(locks.finish(102), [11]);
    // Two owners share a row, and both try to upgrade.
    let mut locks = LockTable::default();
    for owner in [101, 102] {
        assert_eq!(
            locks.lock_all(owner - 100, owner, keys(&["a"]), Mode::Share),
            LockOutcome::Held
        );
    }
    assert_eq!(locks.lock_all(11, 101, keys(&["a"]), Mode::Update), LockOutcome::Waits);
    assert_eq!(locks.lock_all(12, 102, keys(&["a"]), Mode::Update), LockOutcome::Deadlock);
    assert_eq!(locks.finish(102), [11]);
}

/// A write of several keys is a transaction by itself that holds some while it waits for others.
#[test]
fn a_write_of_two_keys_can_be_part_of_a_deadlock() {
    let mut locks = LockTable::default();
    assert_eq!(locks.lock_all(1, 101, keys(&["a"]), Mode::Update), LockOutcome::Held);
    assert!(!locks.write(2, keys(&["a", "b"])));
    assert_eq!(locks.lock_all(3, 101, keys(&["b"]), Mode::Update), LockOutcome::Deadlock);
    assert_eq!(locks.finish(101), [2]);
}

#[test]
fn a_waiter_overtakes_its_queue_if_that_avoids_a_deadlock() {
    for is_last in [false, true] {
        let mut locks = LockTable::default();
        assert_eq!(locks.lock_all(1, 101, keys(&["table"]), Mode::Share), LockOutcome::Held);
        assert_eq!(locks.lock_all(2, 102, keys(&["row"]), Mode::Update), LockOutcome::Held);
        assert!(!locks.write(3, keys(&["table"])));
        let ask_for_row =
            |locks: &mut LockTable| locks.lock_all(4, 101, keys(&["row"]), Mode::Update);
        let ask_for_table =
            |locks: &mut LockTable| locks.lock_all(5, 102, keys(&["table"]), Mode::Share);

        if is_last {
            assert_eq!(ask_for_row(&mut locks), LockOutcome::Waits);
            assert_eq!(ask_for_table(&mut locks), LockOutcome::Held);
            assert_eq!(locks.overtaking.len(), 0);
        } else {
            assert_eq!(ask_for_table(&mut locks), LockOutcome::Waits);
            assert_eq!(ask_for_row(&mut locks), LockOutcome::Waits);
            assert_eq!(locks.overtaking, [5]);
        }
        assert_eq!(locks.finish(102), [4]);
        assert_eq!(locks.finish(101), [3]);
    }
}

/// Whether the wait-for graph has a cycle, by an independent search.
fn has_cycle(locks: &LockTable) -> bool {
    let waits: Map<Owner, Set<Owner>> =
        locks.waits.iter().map(|(id, wait)| (wait.owner, locks.blockers_of(*id))).collect();
    waits.keys().any(|start| {
        let (mut seen, mut next) = (Set::new(), vec![*start]);
        while let Some(owner) = next.pop() {
            let others = waits.get(&owner).into_iter().flatten();
            next.extend(others.filter(|other| seen.insert(**other)));
        }
        seen.contains(start)
    })
}

#[test]
fn random_transactions_always_make_progress() {
    const OWNERS: u64 = 6;
    let (mut waits, mut deadlocks, mut overtakers) = (0, 0, 0);
    for seed in 0..400 {
        let mut random = SeededRandom::new(seed);
        let mut locks = LockTable::default();
        let mut waiting: Map<RequestId, Owner> = Map::new();
        let mut marks: Map<Owner, usize> = Map::new();
        for request in 1_000..1_400 {
            let owner = 1 + random.below(OWNERS);
            let is_waiting = waiting.values().any(|other| *other == owner);
            let mut ready = Vec::new();
            if random.one_in(6) && locks.is_writing(owner) {
                waiting.retain(|_, other| *other != owner);
                marks.remove(&owner);
                ready = locks.finish(owner);
            } else if is_waiting {
                if random.one_in(8) {
                    waiting.retain(|_, other| *other != owner);
                    ready = locks.cancel_wait(owner);
                }
            } else if random.one_in(8) {
                marks.insert(owner, locks.mark(owner));
            } else if let Some(mark) = marks.get(&owner).filter(|_| random.one_in(8)) {
                ready = locks.finish_since(owner, *mark);
                assert!(locks.mark(owner) <= *mark);
            } else {
                let wanted: Vec<Vec<u8>> =
                    (0..=random.below(2)).map(|_| vec![random.below(5) as u8]).collect();
                let mode = Mode::ALL[random.below(4) as usize];
                let taken = locks.contended_keys(owner, &[0], &[9]);
                let is_taken = |key: &Vec<u8>| taken.get(key).is_some_and(|of| *of <= mode);
                let must_wait = wanted.iter().any(is_taken);
                assert_eq!(must_wait, wanted.iter().any(|key| locks.is_taken(owner, key, mode)));
                let mark = locks.mark(owner);
                match locks.lock_all(request, owner, wanted, mode) {
                    LockOutcome::Held if must_wait => overtakers += 1,
                    LockOutcome::Held => {}
                    LockOutcome::Waits => {
                        assert!(must_wait, "seed {seed}: nobody had it");
                        if owner.is_multiple_of(OWNERS) {
                            locks.let_give_way(request, mark);
                        }
                        waits += 1;
                        waiting.insert(request, owner);
                    }
                    LockOutcome::Deadlock => deadlocks += 1,
                }
                ready = std::mem::take(&mut locks.overtaking);
            }
            for request in ready {
                assert!(waiting.remove(&request).is_some(), "seed {seed}: {request} did not wait");
            }
            assert_eq!(locks.check(), Vec::<String>::new(), "seed {seed}");
            assert!(!has_cycle(&locks), "seed {seed}: they wait for each other");
        }
        for owner in 1..=OWNERS {
            if locks.is_writing(owner) {
                waiting.retain(|_, other| *other != owner);
                for request in locks.finish(owner) {
                    waiting.remove(&request);
                }
            }
        }
        assert!(waiting.is_empty() && locks.is_empty(), "seed {seed} left requests behind");
    }
    assert!((10..waits / 20).contains(&overtakers), "{overtakers} have overtaken others");
    assert!(waits > 10_000 && deadlocks > 1_000, "{waits} waited, {deadlocks} would have for ever");
}

#[test]
fn companions_never_block_each_other_and_others_wait_for_both() {
    let mut locks = LockTable::default();
    let key = |name: &str| vec![(name.as_bytes().to_vec(), Mode::Update)];
    // A session's locks (1), and its transaction (2); another transaction (3).
    assert_eq!(locks.lock(10, 1, key("a")), LockOutcome::Held);
    locks.attach(2, 1);
    assert_eq!(locks.lock(11, 2, key("b")), LockOutcome::Held);
    assert_eq!(locks.lock(12, 3, key("c")), LockOutcome::Held);
    assert_eq!(locks.lock(13, 3, key("a")), LockOutcome::Waits);
    assert_eq!(
        locks.lock(14, 2, key("a")),
        LockOutcome::Held,
        "it comes before who waits for its session"
    );
    assert!(locks.check().is_empty(), "{:?}", locks.check());
    assert_eq!(
        locks.lock(15, 2, key("c")),
        LockOutcome::Deadlock,
        "3 waits for 1, which is the same session"
    );
    assert_eq!(locks.lock(15, 1, key("c")), LockOutcome::Deadlock);
    // Both companions must release their locks.
    assert_eq!(locks.finish(1), []);
    assert_eq!(locks.finish(2), [13]);
    assert_eq!(locks.finish(3), []);
    assert!(locks.is_empty());
}

#[test]
fn a_downgrade_unblocks_compatible_waiters() {
    let mut locks = LockTable::default();
    let a = b"a".as_slice();
    assert_eq!(locks.lock_all(1, 1, keys(&["a", "b"]), Mode::Update), LockOutcome::Held);
    assert_eq!(locks.lock_all(2, 2, keys(&["a"]), Mode::Share), LockOutcome::Waits);
    assert_eq!(locks.lock_all(3, 3, keys(&["a"]), Mode::Update), LockOutcome::Waits);
    assert_eq!(locks.downgrade(1, a, Some(Mode::Share)), [2]);
    assert!(locks.check().is_empty(), "{:?}", locks.check());
    assert_eq!(locks.downgrade(1, a, None), []);
    assert_eq!(locks.downgrade(1, a, None), [], "it has it no more");
    assert_eq!(locks.downgrade(2, a, None), [3]);
    assert_eq!(locks.mark(1), 1);
    for owner in 1..=3 {
        assert_eq!(locks.finish(owner), []);
    }
    assert!(locks.is_empty());
}

#[test]
fn a_rollback_to_a_mark_restores_the_earlier_lock_modes() {
    let mut locks = LockTable::default();
    assert_eq!(locks.lock_all(1, 1, keys(&["a"]), Mode::Share), LockOutcome::Held);
    let mark = locks.mark(1);
    assert_eq!(locks.lock_all(1, 1, keys(&["a", "b"]), Mode::Update), LockOutcome::Held);
    assert_eq!(locks.lock_all(2, 2, keys(&["a", "b"]), Mode::KeyShare), LockOutcome::Waits);
    assert_eq!(locks.lock_all(3, 3, keys(&["a", "b"]), Mode::Share), LockOutcome::Waits);
    assert_eq!(locks.narrow(1, mark, |_| Some(Mode::NoKeyUpdate)), [2]);
    assert_eq!(locks.finish_since(1, mark), [3]);
    assert!(locks.holds(1, b"a", Mode::Share) && !locks.holds(1, b"b", Mode::KeyShare));
    assert_eq!((locks.mark(1), locks.check()), (mark, Vec::new()));
}

#[test]
fn a_request_that_conflicts_with_no_waiter_skips_the_queue() {
    let mut locks = LockTable::default();
    assert_eq!(locks.lock_all(1, 1, keys(&["a"]), Mode::NoKeyUpdate), LockOutcome::Held);
    assert_eq!(locks.lock_all(2, 2, keys(&["a"]), Mode::NoKeyUpdate), LockOutcome::Waits);
    assert_eq!(locks.lock_all(3, 3, keys(&["a"]), Mode::KeyShare), LockOutcome::Held);
    assert_eq!(locks.lock_all(4, 4, keys(&["a"]), Mode::Update), LockOutcome::Waits);
    assert_eq!(locks.lock_all(5, 5, keys(&["a"]), Mode::KeyShare), LockOutcome::Waits);
}
