//! The model test: whatever happens to the rows and the disk, each generation equals a scan.

use std::path::Path;

use phantom_base::{Clock, GroupId, Lsn, Random, SeededRandom};
use phantom_lsm::{Batch, Engine, EngineOptions, Keyspace, Span};
use phantom_mvcc::key::{DATA, RelationId, value_of};
use phantom_mvcc::{Horizon, IntentStatus};
use phantom_vfs::{Crash, FaultScript, SimFs, Vfs};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::*;

const GROUP: GroupId = GroupId(3);
const RELATION: RelationId = RelationId { set: 2, number: 100 };
const DIR: &str = "indexes";
const SECOND: Nanos = 1_000_000_000;

struct NoClock;

impl Clock for NoClock {
    fn wall_ns(&self) -> Nanos {
        0
    }
    fn monotonic_ns(&self) -> Nanos {
        0
    }
}

/// Bodies that repeat their rows of eight bytes, and a count of the rows that were indexed.
#[derive(Default)]
struct Copies(phantom_base::sync::Mutex<usize>);

impl Format for Copies {
    type Builder = Vec<u8>;
    type Body = Bytes;

    fn builder(&self, _: usize) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }
    fn add(&self, builder: &mut Vec<u8>, row: &[u8]) -> Result<()> {
        *self.0.lock() += 1;
        builder.extend(row);
        Ok(())
    }
    fn finish(&self, builder: Vec<u8>) -> Result<Vec<u8>> {
        Ok(builder)
    }
    fn open(&self, bytes: Bytes, _: &Arc<Checksums>) -> Result<Bytes> {
        Ok(bytes)
    }
    fn digest(&self, body: &Bytes, seeds: &[Option<u64>]) -> Result<Vec<u64>> {
        let hash = |(row, seed): (_, &Option<u64>)| Some(xxh3_64_with_seed(row, (*seed)?));
        Ok(vec![body.chunks(8).zip(seeds).filter_map(hash).fold(0, u64::wrapping_add)])
    }
}

/// A replica whose rows are safe, and whose index has a disk that may crash.
struct Replica {
    random: SeededRandom,
    engine: Arc<Engine>,
    horizon: Arc<Horizon>,
    fs: SimFs,
    format: Arc<Copies>,
    index: Index<Bytes>,
    maintenance: Option<Maintenance<Copies>>,
    /// The last timestamp, and the time.
    clock: u64,
    /// Open intents and prepared parts, by timestamp, with their keys.
    intents: Vec<(u64, Vec<u8>)>,
    prepared: Vec<(u64, Vec<u8>)>,
}

fn new_index(fs: &SimFs, missed: Timestamp) -> Index<Bytes> {
    let files = Files::new(Arc::new(fs.clone()), Path::new(DIR), RELATION, Arc::default());
    Index::new(files, Arc::new(Notes::after(missed)))
}

impl Replica {
    fn new(seed: u64) -> Self {
        let options = EngineOptions::new([1; 16], Arc::new(NoClock));
        let options = EngineOptions { disk_reserve: Some(0), ..options };
        let engine = Engine::open(Arc::new(SimFs::new(1)), Path::new("data"), options).unwrap();
        let fs = SimFs::new(seed);
        Self {
            random: SeededRandom::new(seed),
            engine: Arc::new(engine),
            horizon: Arc::default(),
            index: new_index(&fs, Timestamp::MIN),
            fs,
            format: Arc::default(),
            maintenance: None,
            clock: 0,
            intents: Vec::new(),
            prepared: Vec::new(),
        }
    }

    /// Some keys that no open transaction has written.
    fn free_keys(&mut self) -> Vec<u8> {
        let first = self.random.below(60) as u8;
        let held = || self.intents.iter().chain(&self.prepared).flat_map(|(_, keys)| keys);
        let keys = first..=first + self.random.below(4) as u8;
        keys.filter(|key| !held().any(|held_key| held_key == key)).collect()
    }

    fn write(&mut self, at: u64, keys: &[u8]) {
        let mut ops = Batch::new();
        for key in keys {
            let storage_key = RELATION.key(&[*key]);
            if self.random.one_in(5) {
                ops.delete_at(Keyspace(DATA), &storage_key, at);
            } else {
                ops.put_at(
                    Keyspace(DATA),
                    &storage_key,
                    at,
                    &value_of(&self.random.next_u64().to_le_bytes()),
                );
            }
            self.index.notes().add(Timestamp(at), &[*key]);
        }
        self.engine.apply(&[ops.bytes()], &[], Lsn(0)).unwrap();
        self.horizon.record_applied(GROUP, Timestamp(at));
    }

    fn reader(&self) -> Reader {
        Reader::new(Arc::clone(&self.engine), self.horizon.read_settled(GROUP))
    }

    fn step(&mut self) {
        self.clock += 1;
        let (at, keys) = (self.clock, self.free_keys());
        match self.random.below(20) {
            0 => {
                self.horizon.set_intent_status(GROUP, Timestamp(at), IntentStatus::Pending);
                self.write(at, &keys);
                self.intents.push((at, keys));
            }
            1 | 2 if let Some((written, _)) = self.intents.pop() => {
                let commits = self.random.one_in(2);
                let status = if commits {
                    IntentStatus::Committed(Timestamp(at))
                } else {
                    IntentStatus::Aborted
                };
                self.horizon.set_intent_status(GROUP, Timestamp(written), status);
                self.horizon.record_applied(GROUP, Timestamp(at));
            }
            3 => {
                self.horizon.set_prepared(GROUP, Timestamp(at), true);
                self.prepared.push((at, keys));
            }
            4..=6 if let Some((vote, keys)) = self.prepared.pop() => {
                self.write(vote, &keys);
                self.horizon.set_prepared(GROUP, Timestamp(vote), false);
            }
            7 => self.collect(),
            8 if self.random.one_in(8) => {
                self.index.notes().mark_unknown_until(Timestamp(at - 1).min(self.applied()));
            }
            9 | 10 => self.finish_maintenance(),
            11..=14 => self.check(),
            _ => self.write(at, &keys),
        }
    }

    fn applied(&self) -> Timestamp {
        self.horizon.newest_applied(GROUP).unwrap_or_default()
    }

    fn collect(&self) {
        self.horizon.advance(Timestamp(self.clock));
        let (below, aborted) = (self.horizon.collectable(GROUP), self.horizon.aborted(GROUP));
        let (start, end) = (RELATION.prefix(), RELATION.end());
        let span = Span { start: Some(&start), end: Some(&end) };
        self.engine.set_gc(Keyspace(DATA), span, below.0, aborted).unwrap();
        self.engine.flush().unwrap();
        self.engine.run_jobs().unwrap();
    }

    fn finish_maintenance(&mut self) {
        let Some(mut job) = self.maintenance.take() else { return };
        let result = std::iter::repeat_with(|| job.step()).find_map(Result::transpose).unwrap();
        assert!(result.is_ok() || self.fs.is_crashed());
        self.index.finish_maintenance(result.ok());
    }

    /// Refreshes the index if it asks for that, and compares it with the rows.
    fn check(&mut self) {
        let (reader, now) = (self.reader(), self.clock * SECOND);
        if self.index.wants_refresh(reader.visibility()) {
            let aborted = self.horizon.aborted(GROUP);
            let mut job = self.index.refresh(Arc::clone(&self.format), reader.clone(), &aborted);
            let generation = std::iter::repeat_with(|| job.step().unwrap()).flatten().next();
            self.index.finish_refresh(generation, now);
        }
        let (mut indexed, mut stored) = (Vec::new(), Vec::new());
        for part in &self.index.generation().unwrap().parts {
            let segment = &part.segment;
            for row in (0..segment.row_count()).filter(|row| part.is_live(*row)) {
                let bytes = segment.body()[row * 8..][..8].to_vec();
                indexed.push((RELATION.key(segment.key(row)), segment.version(row), bytes));
            }
        }
        indexed.sort();
        let mut rows = reader.scan(&RELATION.prefix(), &RELATION.end()).unwrap();
        while let Some(row) = rows.next().unwrap() {
            stored.push((row.key.to_vec(), row.version, row.row.to_vec()));
        }
        assert_eq!(indexed, stored, "at {}", self.clock);
        if let Some(job) = self.index.maintain(&self.format, &reader, now) {
            self.maintenance = Some(job);
        }
    }

    fn audit(&mut self) -> Findings {
        assert_eq!(self.index.poll_audit(true), None);
        let reader = self.reader();
        let mut audit = self.index.begin_audit(&self.format, &reader).unwrap();
        while audit.step() {}
        self.index.poll_audit(false).unwrap().unwrap()
    }

    /// Flips a bit of any file.
    fn damage(&mut self) {
        let names = self.fs.list(Path::new(DIR)).unwrap_or_default();
        let Some(name) = names.get(self.random.below(3) as usize) else { return };
        let path = Path::new(DIR).join(name);
        if let size @ 1.. = self.fs.content(&path).unwrap().len() as u64 {
            self.fs.flip(&path, self.random.below(size), 1).unwrap();
        }
    }

    fn restart(&mut self, policy: Crash) {
        self.fs = self.fs.crash(self.random.next_u64(), policy);
        (self.index, self.maintenance) = (new_index(&self.fs, self.applied()), None);
    }

    /// Lets the index save all that it has, and returns its files.
    fn settle(&mut self) -> Vec<std::path::PathBuf> {
        for _ in 0..10 {
            self.clock += 60;
            self.finish_maintenance();
            self.check();
        }
        let found = self.audit();
        assert_eq!((found.unmatched_rows, found.wrong_segments), (0, 0));
        let names = self.fs.list(Path::new(DIR)).unwrap().into_iter();
        names.map(|name| Path::new(DIR).join(name)).collect()
    }
}

#[test]
fn each_generation_equals_a_scan_with_a_crash_at_every_change_of_the_disk() {
    let mut crashes = 0;
    for seed in 0..4 {
        for change in 1.. {
            let mut replica = Replica::new(seed);
            replica.fs.crash_at_change(change);
            let before = crashes;
            for _ in 0..250 {
                replica.step();
                if replica.fs.is_crashed() {
                    crashes += 1;
                    replica.restart(Crash::AnySubset(70));
                }
            }
            let files = replica.settle_after_restart();
            assert_eq!(
                files,
                replica.index.generation().unwrap().parts.len(),
                "no file is left over"
            );
            if crashes == before {
                break;
            }
        }
    }
    assert!(crashes > 50, "{crashes} crashes");
}

impl Replica {
    fn settle_after_restart(&mut self) -> usize {
        self.restart(Crash::KeepAll);
        self.settle().len()
    }
}

#[test]
fn a_restart_indexes_only_the_rows_of_damaged_files() {
    let mut replica = Replica::new(7);
    (0..300).for_each(|_| replica.step());
    let files = replica.settle();
    let indexed_after_restart = |replica: &mut Replica| {
        replica.restart(Crash::KeepAll);
        *replica.format.0.lock() = 0;
        replica.check();
        *replica.format.0.lock()
    };
    assert_eq!(indexed_after_restart(&mut replica), 0);
    replica.fs.flip(&files[0], 40, 1).unwrap();
    assert!(indexed_after_restart(&mut replica) > 0);
    assert!(replica.fs.content(&files[0]).is_err(), "the damaged file is removed");
}

#[test]
#[ignore = "slow"] // Builds an index three times for each seed.
fn damaged_and_unreadable_files_are_rebuilt_with_crashes_in_between() {
    let mut crashes = 0;
    let mut damaged_files = 0;
    for seed in 0..40 {
        let mut replica = Replica::new(seed);
        (0..100).for_each(|_| replica.step());
        replica.settle();
        replica.restart(Crash::KeepAll);
        replica.damage();
        if seed % 4 == 0 {
            replica.fs.set_faults(FaultScript::parse("op=read nth=1 -> error(EIO)").unwrap());
        }
        replica.fs.crash_at_change(1 + replica.random.below(4));
        (0..100).for_each(|_| replica.step());
        crashes += u64::from(replica.fs.is_crashed());
        damaged_files += replica.index.files.incidents.counts().damaged_files;
        replica.restart(Crash::AnySubset(50));
        replica.settle();
    }
    assert!(crashes >= 10 && damaged_files >= 5, "{crashes} crashes, {damaged_files} files");
}

#[test]
fn an_audit_finds_writes_that_the_index_has_missed_and_the_next_refresh_adds_them() {
    let mut replica = Replica::new(7);
    replica.write(1, &[1, 2, 3, 4]);
    replica.check();
    for (at, keys) in [(2, [5, 6, 7, 8]), (3, [1, 2, 3, 4])] {
        replica.write(at, &keys);
        replica.index.notes.take(replica.reader().visibility(), &[]);
        let found = replica.audit();
        assert!(if at == 2 { found.unmatched_rows } else { found.wrong_segments } > 0, "{found:?}");
        replica.check();
    }
}

#[test]
fn a_failed_listing_is_reported_unless_the_directory_is_absent() {
    let fs = SimFs::new(1);
    let failures = || {
        let incidents = phantom_lsm::Incidents::default();
        remove_files_except(&fs, Path::new(DIR), &phantom_base::Set::new(), &incidents);
        incidents.counts().failed_jobs
    };
    assert_eq!(failures(), 0);
    fs.stop();
    assert_eq!(failures(), 1);
}
