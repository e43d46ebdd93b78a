//! Pages of changes over a real engine equal a model of the commits, whatever their size.

use std::path::Path;

use phantom_base::{Clock, GroupId, Lsn, Map, Nanos, Random, SeededRandom};
use phantom_lsm::{EngineOptions, Ops};
use phantom_vfs::SimFs;

use super::*;
use crate::{Horizon, IntentStatus, intents};

const GROUP: GroupId = GroupId(2);

struct NoClock;

impl Clock for NoClock {
    fn wall_ns(&self) -> Nanos {
        0
    }
    fn monotonic_ns(&self) -> Nanos {
        0
    }
}

/// The value that each commit left under each key.
type Model = Map<(u8, u64), Option<Vec<u8>>>;

/// Runs small, large, aborted and unfinished transactions, and returns the last timestamp.
fn run_history(engine: &Engine, horizon: &Horizon, model: &mut Model, seed: u64) -> u64 {
    let (mut random, mut now) = (SeededRandom::new(seed), 0);
    for number in 0..40 {
        let (mut written, mut entries) = (Map::new(), Vec::new());
        let is_large = random.below(2) == 0;
        for _ in 0..=random.below(if is_large { 3 } else { 1 }) {
            now += 1;
            let key = random.below(5) as u8;
            let value = (random.below(4) > 0).then(|| now.to_string().into_bytes());
            let mut ops = Batch::new();
            match &value {
                Some(value) => ops.put_at(Keyspace::DATA, &[key], now, value),
                None => ops.delete_at(Keyspace::DATA, &[key], now),
            };
            engine.apply(&[ops.bytes()], &[], Lsn(0)).unwrap();
            written.insert(key, value);
            entries.push(now);
            if random.below(4) == 0 {
                engine.flush().unwrap();
            }
        }
        now += if is_large { 1 + random.below(3) } else { 0 };
        let status = match random.below(4) {
            _ if is_large && number == 39 => IntentStatus::Pending,
            0 if is_large => IntentStatus::Aborted,
            _ => IntentStatus::Committed(Timestamp(now)),
        };
        for at in entries.into_iter().filter(|_| is_large) {
            horizon.set_intent_status(GROUP, Timestamp(at), status);
        }
        if let IntentStatus::Committed(_) = status {
            model.extend(written.into_iter().map(|(key, value)| ((key, now), value)));
        }
    }
    now
}

fn row_at(model: &Model, key: u8, at: u64) -> Option<Vec<u8>> {
    model.range((key, 0)..=(key, at)).next_back().and_then(|(_, value)| value.clone())
}

/// Reads all pages, and checks each change's row before against the model.
fn read_all(
    engine: &Arc<Engine>,
    horizon: &Arc<Horizon>,
    all: &Model,
    mut read: ChangeRead,
) -> Model {
    let mut found = Model::new();
    loop {
        let lower = horizon.read_history(GROUP, read.from.unwrap_or(read.to), read.from.is_some());
        let upper = horizon.read(GROUP, read.to, &Arc::default()).unwrap();
        let page = ChangeScan::new(Arc::clone(engine), read.clone(), lower.unwrap(), upper);
        let (page, mut before) = (page.run().unwrap(), Map::new());
        for op in Ops::new(&page.ops).map(|op| op.unwrap()) {
            let (key, value) = (op.key[0], (op.kind == OpKind::Put).then(|| op.value.to_vec()));
            let previous = before.insert(key, value.clone()).flatten();
            if op.keyspace != BEFORE {
                let wanted = read.from.and_then(|_| row_at(all, key, op.timestamp() - 1));
                assert_eq!(previous, wanted, "{read:?}");
                assert!(found.keys().all(|earlier| *earlier < (key, op.timestamp())), "{read:?}");
                found.insert((key, op.timestamp()), value);
            }
        }
        let Some(next) = page.next else { return found };
        (read.range.0, read.resume) = next;
    }
}

#[test]
fn every_window_has_exactly_the_commits_of_the_model() {
    for seed in 0..20 {
        let options = EngineOptions::new([1; 16], Arc::new(NoClock));
        let options = EngineOptions { disk_reserve: Some(0), ..options };
        let engine =
            Arc::new(Engine::open(Arc::new(SimFs::new(1)), Path::new("d"), options).unwrap());
        let (horizon, mut model) = (Arc::new(Horizon::default()), Model::new());
        let end = run_history(&engine, &horizon, &mut model, seed);
        let mut random = SeededRandom::new(seed);
        for bytes in [1, 8, 1_000].repeat(5) {
            let to = random.below(end + 1);
            let from = random.below(to + 1);
            let (range, resume) = ((vec![0], vec![9]), Timestamp::MIN);
            let state = ChangeRead {
                range,
                from: None,
                to: Timestamp(to),
                resume,
                with_before: true,
                bytes,
            };
            let window = ChangeRead { from: Some(Timestamp(from)), ..state.clone() };
            let mut wanted = model.clone();
            wanted.retain(|(_, at), _| from < *at && *at <= to);
            assert_eq!(read_all(&engine, &horizon, &model, window), wanted, "seed {seed}");
            let rows = read_all(&engine, &horizon, &model, state);
            let rows: Vec<_> = rows.into_iter().map(|((key, _), row)| (key, row)).collect();
            let wanted =
                (0..5).map(|key| (key, row_at(&model, key, to))).filter(|(_, row)| row.is_some());
            assert_eq!(rows, wanted.collect::<Vec<_>>(), "seed {seed}");
        }
    }
}

#[test]
fn history_is_refused_below_whatever_may_have_been_collected() {
    let raises: [fn(&Horizon, Timestamp); 4] = [
        |horizon, at| _ = horizon.advance(at),
        Horizon::set_former,
        |horizon, at| horizon.set_floor(GROUP, at),
        |horizon, at| {
            let mut ops = Batch::new();
            intents::forget_committed(GROUP, &[Timestamp(3)], at, &mut ops);
            let op = Ops::new(ops.bytes()).last().unwrap().unwrap();
            let (group, upto) = intents::read_floor(op.key, op.value).unwrap();
            horizon.note_forgotten(group, upto);
        },
    ];
    for raise in raises {
        let horizon = Arc::new(Horizon::default());
        raise(&horizon, Timestamp(10));
        assert!(horizon.read_history(GROUP, Timestamp(9), true).is_none());
        assert!(horizon.read_history(GROUP, Timestamp(10), true).is_some());
    }
}
