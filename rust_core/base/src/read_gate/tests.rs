//! The gate's rules in sequence, and under the model checker.

use super::*;

const KEY: &[u8] = b"a";
const NOW: Timestamp = Timestamp(5);
const UNTIL: Timestamp = Timestamp(9);

fn open_gate(slots: usize) -> (Arc<KeyTable>, Arc<Gate>) {
    let table = KeyTable::new(slots);
    let gate = Gate::new(&table);
    gate.open(UNTIL);
    (table, gate)
}

#[cfg(not(feature = "model"))]
mod sequential {
    use super::*;

    #[test]
    fn a_key_is_current_only_in_snapshots_from_after_its_last_commit() {
        let (table, gate) = open_gate(1_024);
        let before = table.version();
        let commits = [(); 2].map(|()| gate.raise([KEY].into_iter(), false));
        for commit in commits {
            assert!(!table.is_current(KEY, table.version()), "a commit is in flight");
            drop(commit);
        }
        assert!(table.is_current(KEY, table.version()) && !table.is_current(KEY, before));
        assert!(table.is_current(b"another", before) && gate.admits(NOW, before));
    }

    #[test]
    fn a_wide_commit_stands_for_all_keys_of_its_group_and_no_others() {
        let (table, gate) = open_gate(1_024);
        let other = Gate::new(&table);
        other.open(UNTIL);
        let before = table.version();
        let commit = gate.raise([].into_iter(), true);
        gate.close();
        gate.open(UNTIL);
        assert!(!gate.admits(NOW, table.version()) && other.admits(NOW, before));
        drop(commit);
        assert!(gate.admits(NOW, table.version()) && !gate.admits(NOW, before));
    }

    #[test]
    fn a_gate_admits_reads_only_under_its_lease() {
        let (table, gate) = open_gate(1);
        let before = table.version();
        assert!(gate.admits(NOW, before) && !gate.admits(UNTIL, before));
        gate.open(UNTIL.next());
        assert!(gate.admits(UNTIL, before), "a renewal keeps snapshots");
        gate.close();
        assert!(!gate.admits(Timestamp::MIN, before));
        gate.open(UNTIL);
        assert!(gate.admits(NOW, table.version()) && !gate.admits(NOW, before));
    }
}

/// Checks every interleaving of the leaders' thread and a reader that the memory model allows.
#[cfg(feature = "model")]
mod model {
    use super::*;

    /// The engine's row, and the newest value that some client knows to be committed.
    #[derive(Default)]
    struct World {
        stored: AtomicU64,
        acknowledged: AtomicU64,
    }

    /// Runs `lead` against a read, which must be refused or see all that was acknowledged before it.
    /// The read arrives after its snapshot was taken, or before.
    fn check(lead: fn(&Arc<Gate>, &World)) {
        for arrives_first in [true, false] {
            loom::model(move || {
                let ((table, gate), world) = (open_gate(1), Arc::new(World::default()));
                let (of_leader, shared) = (Arc::clone(&gate), Arc::clone(&world));
                let leader = loom::thread::spawn(move || lead(&of_leader, &shared));
                let arrive = || world.acknowledged.load(Ordering::Acquire);
                let early = arrives_first.then(arrive);
                let version = table.version();
                // Relaxed, so that only the protocol orders the engine's writes.
                let snapshot = world.stored.load(Ordering::Relaxed);
                let expected = early.unwrap_or_else(arrive);
                if table.is_current(KEY, version) && gate.admits(NOW, version) {
                    assert!(snapshot >= expected, "read {snapshot} after {expected}");
                }
                leader.join().unwrap();
            });
        }
    }

    /// A commit across groups is acknowledged before it is applied.
    fn commit(gate: &Arc<Gate>, world: &World, value: u64, has_intents: bool) {
        let raised = gate.raise((!has_intents).then_some(KEY).into_iter(), has_intents);
        world.acknowledged.store(value, Ordering::Release);
        world.stored.store(value, Ordering::Relaxed);
        drop(raised);
    }

    #[test]
    fn no_read_misses_an_acknowledged_commit() {
        check(|gate, world| (1..=2).for_each(|value| commit(gate, world, value, false)));
    }

    #[test]
    fn no_read_misses_a_wide_commit() {
        check(|gate, world| (1..=2).for_each(|value| commit(gate, world, value, value == 1)));
    }

    #[test]
    fn no_read_misses_a_prepared_part_that_a_deposed_leader_drops() {
        check(|gate, world| {
            let raised = gate.raise([KEY].into_iter(), false);
            world.acknowledged.store(1, Ordering::Release);
            gate.close();
            drop(raised);
        });
    }

    #[test]
    fn no_read_misses_the_commit_of_a_leader_in_between() {
        check(|gate, world| {
            gate.close();
            world.acknowledged.store(1, Ordering::Release);
            world.stored.store(1, Ordering::Relaxed);
            gate.open(UNTIL);
        });
    }
}
