//! Segment preallocation: its failures, and the files that it leaves after a crash.

use std::path::{Path, PathBuf};

use phantom_base::Lsn;
use phantom_log::{Error, Level, Log, Record};
use phantom_vfs::{Crash, FaultScript, SimFs, Vfs};

use crate::model::{DIR, disk, observe, open};

fn push(log: &Log, bytes: usize) -> Lsn {
    log.push(&[Record::Node { slot: 1, bytes: &vec![7; bytes] }]).unwrap()
}

fn commit(log: &Log, bytes: usize) -> Result<(), Error> {
    log.commit(push(log, bytes), Level::Durable)
}

fn names(fs: &SimFs) -> Vec<String> {
    let names = fs.list(Path::new(DIR)).unwrap();
    let mut names: Vec<_> = names.into_iter().map(|name| name.into_string().unwrap()).collect();
    names.sort();
    names
}

/// A log with one partly filled segment.
fn begun(seed: u64) -> (SimFs, Log) {
    let fs = disk(seed);
    let (log, _) = open(&fs).unwrap();
    commit(&log, 1_000).unwrap();
    (fs, log)
}

#[test]
fn a_nearly_full_disk_skips_preallocation_and_accepts_records_that_fit() {
    let (fs, log) = begun(1);
    let space = fs.space().unwrap();
    fs.set_budget(space.total - space.free + 20_000);
    log.prepare_segment();
    assert_eq!(names(&fs), ["0000000001.log"], "what was made of it is gone");
    assert!(!log.asks_for_segment(), "it is not tried again and again");
    for _ in 0..4 {
        commit(&log, 10_000).unwrap();
    }
    assert_eq!(names(&fs), ["0000000001.log", "0000000002.log"]);
    let full = commit(&log, 10_000).unwrap_err();
    assert!(matches!(full, Error::UnknownOutcome { .. }), "{full}");
    let (after, _) = open(&fs.crash(1, Crash::LoseAll)).unwrap();
    assert_eq!(after.node_state(1).map(|bytes| bytes.len()), Some(10_000));
}

#[test]
fn preallocation_poisons_the_log_only_if_a_sync_fails() {
    for (op, ends) in [
        ("create", false),
        ("allocate", false),
        ("write", false),
        ("sync", true),
        ("rename", false),
        ("sync_dir", true),
    ] {
        let (fs, log) = begun(2);
        fs.set_faults(FaultScript::parse(&format!("op={op} nth=1 -> error(EIO)")).unwrap());
        assert!(log.prepare_segment().is_some(), "{op} is not reported");
        assert_eq!(fs.faults_fired(), [1], "{op}");
        assert_eq!(log.poisoned().is_some(), ends, "{op}");
        if ends {
            continue;
        }
        for _ in 0..10 {
            commit(&log, 10_000).unwrap();
            log.prepare_segment();
        }
        let (after, _) = open(&fs.crash(1, Crash::LoseAll)).unwrap();
        assert_eq!(observe(&after, 0).unwrap(), observe(&log, 0).unwrap(), "{op}");
    }
}

#[test]
fn an_open_removes_unused_segments_and_never_reuses_their_addresses() {
    let (fs, log) = begun(3);
    log.prepare_segment();
    assert_eq!(names(&fs), ["0000000001.log", "0000000002.log"]);
    let image = fs.crash(1, Crash::LoseAll);
    let prepared = PathBuf::from(DIR).join("0000000002.log");
    let before = image.content(&prepared).unwrap();
    // A temporary file that was not renamed yet is removed too.
    image.create(&PathBuf::from(DIR).join("0000000003.tmp"), phantom_vfs::FileClass::Log).unwrap();
    let (after, _) = open(&image).unwrap();
    assert_eq!(names(&image), ["0000000001.log"]);
    assert_eq!(after.recovered().cut_bytes, 0, "reserved bytes are none that were lost");
    after.prepare_segment();
    assert_ne!(image.content(&prepared).unwrap()[..64], before[..64], "another base");
}

#[test]
fn a_damaged_header_is_corruption_only_in_a_segment_with_records() {
    let (fs, log) = begun(4);
    log.prepare_segment();
    let [first, second] = [1, 2].map(|n| PathBuf::from(DIR).join(format!("{n:010}.log")));
    let image = fs.crash(1, Crash::LoseAll);
    image.flip(&second, 20, 1).unwrap();
    open(&image).unwrap();
    let image = fs.crash(1, Crash::LoseAll);
    image.flip(&first, 20, 1).unwrap();
    assert!(matches!(open(&image), Err(Error::Corruption { file, .. }) if file == first));

    for _ in 0..5 {
        commit(&log, 10_000).unwrap();
    }
    let image = fs.crash(1, Crash::LoseAll);
    image.flip(&second, 20, 1).unwrap();
    assert!(matches!(open(&image), Err(Error::Corruption { file, .. }) if file == second));
}

#[test]
fn a_torn_tail_before_a_preallocated_segment_is_not_corruption() {
    let (fs, log) = begun(5);
    log.prepare_segment();
    let end = push(&log, 5_000);
    log.commit(end, Level::Written).unwrap();
    let mut torn = 0;
    for seed in 0..50 {
        let (after, _) = open(&fs.crash(seed, Crash::AnySubset(50))).unwrap();
        let held = after.node_state(1).unwrap().len();
        assert!(held == 1_000 || held == 5_000, "{held}");
        torn += u64::from(after.recovered().cut_bytes > 0);
        assert!(after.recovered().cut_bytes <= 5_032);
    }
    assert!(torn > 0);
}
