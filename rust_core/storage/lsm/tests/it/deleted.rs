//! Scans seek past runs of deleted keys, and still return what scans without that would.

use std::sync::Arc;

use phantom_base::{Lsn, Map, Random, SeededRandom};
use phantom_lsm::{Batch, Direction, Engine, Keyspace, Snapshot, Span, Visibility};
use phantom_vfs::SimFs;

use crate::oracle::{self, tiny};

const DATA: Keyspace = Keyspace::DATA;
const BOTH: [Direction; 2] = [Direction::Forward, Direction::Backward];

fn write(engine: &Engine, keys: impl Iterator<Item = u16>, at: u64, is_put: bool) {
    let mut ops = Batch::new();
    for key in keys.map(u16::to_be_bytes) {
        _ = if is_put { ops.put_at(DATA, &key, at, b"row") } else { ops.delete_at(DATA, &key, at) };
    }
    engine.apply(&[ops.bytes()], &[], Lsn(0)).unwrap();
}

/// Keys 0 to 999, written at timestamp 1.
fn filled(fs: &SimFs) -> Engine {
    let engine = oracle::open(fs, tiny()).unwrap();
    write(&engine, 0..1_000, 1, true);
    engine
}

/// The keys of a recording scan in ascending order, and the entries that it has skipped.
fn scan(
    engine: &Engine,
    at: &Snapshot,
    sight: &Visibility,
    direction: Direction,
) -> (Vec<u16>, u64) {
    let mut iter =
        engine.scan_at(at, DATA, Span::default(), sight.clone(), None, direction).unwrap();
    iter.record_deleted_runs();
    let mut keys = Vec::new();
    while let Some(version) = iter.next().unwrap() {
        keys.push(u16::from_be_bytes(version.key.try_into().unwrap()));
    }
    keys.sort_unstable();
    (keys, iter.skipped())
}

fn count(engine: &Engine, sight: &Visibility) -> usize {
    let counts = BOTH.map(|direction| scan(engine, &engine.snapshot(), sight, direction).0.len());
    assert_eq!(counts[0], counts[1]);
    counts[0]
}

#[test]
fn the_second_scan_of_a_deleted_run_seeks_past_it() {
    for (first, second) in BOTH.into_iter().flat_map(|first| BOTH.map(|second| (first, second))) {
        let engine = filled(&SimFs::new(1));
        write(&engine, 1..999, 2, false);
        let scan = |direction| scan(&engine, &engine.snapshot(), &Visibility::up_to(2), direction);
        let ((keys, walked), (again, skipped)) = (scan(first), scan(second));
        assert!(keys == [0, 999] && again == keys);
        assert!(walked > 1_000 && skipped < 20, "{walked}, then {skipped}");
    }
}

#[test]
fn reading_the_head_of_a_queue_visits_a_bounded_number_of_keys() {
    let engine = filled(&SimFs::new(1));
    for done in 0..999 {
        let at = u64::from(done) + 2;
        write(&engine, done..=done, at, false);
        let (keys, skipped) =
            scan(&engine, &engine.snapshot(), &Visibility::up_to(at), Direction::Forward);
        assert!(keys[0] == done + 1 && skipped < 300, "{skipped} entries after {done} jobs");
    }
}

#[test]
fn a_key_that_is_written_again_is_found() {
    let engine = filled(&SimFs::new(1));
    write(&engine, 0..1_000, 2, false);
    assert_eq!(count(&engine, &Visibility::up_to(2)), 0);
    write(&engine, 500..501, 3, true);
    assert_eq!(count(&engine, &Visibility::up_to(3)), 1);
}

#[test]
fn readers_that_do_not_see_the_deletes_find_the_rows() {
    let engine = filled(&SimFs::new(1));
    write(&engine, 0..100, 2, false);
    let before = engine.snapshot();
    write(&engine, 100..1_000, 4, false);
    assert_eq!(count(&engine, &Visibility::up_to(5)), 0);
    assert_eq!(scan(&engine, &before, &Visibility::up_to(5), Direction::Forward).0.len(), 900);
    assert_eq!(count(&engine, &Visibility::up_to(3)), 900);
    assert_eq!(
        count(&engine, &Visibility { at: 5, hidden: [4].into(), ..Visibility::default() }),
        900
    );
}

#[test]
fn deletes_that_are_rolled_back_leave_no_empty_span() {
    let hiding = Visibility { at: 4, hidden: [3].into(), ..Visibility::default() };
    for sight in [Visibility { own: [3].into(), ..hiding.clone() }, hiding.clone()] {
        let engine = filled(&SimFs::new(1));
        write(&engine, 0..100, 2, false);
        write(&engine, 100..1_000, 3, false);
        assert_eq!(count(&engine, &sight), if sight.own.is_empty() { 900 } else { 0 });
        assert_eq!(count(&engine, &hiding), 900);
    }
}

/// The timestamps of each key's versions, each with whether it is a put.
type History = Map<u16, Vec<(u64, bool)>>;

#[test]
fn drawn_writes_and_readers_agree_with_a_model() {
    for seed in 0..4 {
        let (engine, mut random) =
            (oracle::open(&SimFs::new(seed), tiny()).unwrap(), SeededRandom::new(seed));
        let (mut history, mut hidden, mut snapshots) = (History::new(), Vec::new(), Vec::new());
        for at in 1..60 {
            let (first, is_put) = (random.below(600) as u16, random.below(5) < 2);
            let most = if is_put && random.below(2) == 0 { 2 } else { 400 };
            let keys = first..=first + random.below(most) as u16;
            write(&engine, keys.clone(), at, is_put);
            keys.for_each(|key| history.entry(key).or_default().push((at, is_put)));
            // Some writes are undecided for a while, and some for ever.
            hidden.extend((random.below(6) == 0).then_some(at));
            hidden.retain(|_| random.below(8) > 0);
            snapshots.push((engine.snapshot(), at, Arc::<[u64]>::from(hidden.as_slice())));
            for _ in 0..3 {
                let back = random.below(snapshots.len().min(6) as u64) as usize;
                let (snapshot, written, hidden) = &snapshots[snapshots.len() - 1 - back];
                let sight = Visibility {
                    at: at - random.below(at.min(3)),
                    hidden: hidden.clone(),
                    own: [].into(),
                };
                let is_visible_to_all_snapshots =
                    |(at, _): &&(u64, bool)| at <= written && sight.sees(*at);
                let is_live = |versions: &[(u64, bool)]| {
                    versions
                        .iter()
                        .rfind(is_visible_to_all_snapshots)
                        .is_some_and(|version| version.1)
                };
                let live: Vec<u16> =
                    history.iter().filter(|entry| is_live(entry.1)).map(|entry| *entry.0).collect();
                let direction = BOTH[random.below(2) as usize];
                assert_eq!(
                    scan(&engine, snapshot, &sight, direction).0,
                    live,
                    "seed {seed}, write {at}"
                );
            }
        }
    }
}
