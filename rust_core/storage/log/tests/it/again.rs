//! Recycling of segment files: their old contents are never read, and no crash during recycling
//! loses data.

use std::ops::Range;
use std::path::{Path, PathBuf};

use phantom_base::{Lsn, Random, SeededRandom, marks};
use phantom_log::{Error, Level, Log, Record};
use phantom_vfs::{Crash, OpenMode, SimFs, Vfs};

use crate::model::{DIR, disk, open};

const POLICIES: [Crash; 4] =
    [Crash::LoseAll, Crash::KeepAll, Crash::PrefixOfOps, Crash::AnySubset(50)];

fn path(number: u64) -> PathBuf {
    PathBuf::from(DIR).join(format!("{number:010}.log"))
}

/// Sets the slot to `value`, in a record whose size depends on the value.
fn write(log: &Log, value: u64) -> Result<(), Error> {
    let mut bytes = value.to_le_bytes().to_vec();
    bytes.resize(8 + value as usize * 911 % 7_000, value as u8);
    let end = log.push(&[Record::Node { slot: 1, bytes: &bytes }])?;
    log.commit(end, Level::Durable)
}

fn value(log: &Log) -> u64 {
    log.node_state(1).map_or(0, |bytes| u64::from_le_bytes(bytes[..8].try_into().unwrap()))
}

/// Writes values, reclaims old segments and preallocates new ones; updates `acknowledged`.
fn script(log: &Log, values: Range<u64>, acknowledged: &mut u64) -> Result<(), Error> {
    for n in values {
        write(log, n)?;
        *acknowledged = n;
        if n % 5 == 0 {
            log.reclaim(Lsn(u64::MAX))?;
        }
        // Some rotations find a segment ready, and some do not.
        if n % 40 < 25 {
            log.prepare_segment();
        }
    }
    Ok(())
}

/// A log that has recycled files, and whose preallocated segment contains old records.
fn used(fs: &SimFs) -> Log {
    let (log, _) = open(fs).unwrap();
    script(&log, 1..60, &mut 0).unwrap();
    log.reclaim(Lsn(u64::MAX)).unwrap();
    log.prepare_segment();
    log
}

#[test]
fn a_crash_at_any_change_and_at_any_of_its_recovery_loses_nothing_acknowledged() {
    marks::reset();
    let changes = {
        let fs = disk(1);
        let (log, _) = open(&fs).unwrap();
        script(&log, 1..60, &mut 0).unwrap();
        fs.changes()
    };
    assert!(marks::count("freed_segment_used_again") > 2);
    for at in 3..=changes {
        let fs = disk(1);
        fs.crash_at_change(at);
        let mut acknowledged = 0;
        let (log, _) = open(&fs).unwrap();
        script(&log, 1..60, &mut acknowledged).unwrap_err();
        for policy in POLICIES {
            let image = fs.crash(at, policy);
            let copy = image.kill(at);
            let (log, _) = open(&image).unwrap_or_else(|e| panic!("{at} {policy:?}: {e}"));
            let found = value(&log);
            let allowed = acknowledged..=acknowledged + 1;
            assert!(allowed.contains(&found), "{at} {policy:?}: {found} of {allowed:?}");
            for again in 1..=image.changes() {
                let copy = copy.kill(again);
                copy.crash_at_change(again);
                assert!(open(&copy).is_err());
                let (log, _) = open(&copy.crash(again, policy)).unwrap();
                assert_eq!(value(&log), found, "{at} {policy:?}, then at {again}");
            }
            // The log accepts new records, overwriting the old data past its end.
            script(&log, found + 1..found + 12, &mut 0).unwrap();
            drop(log);
            let (log, _) = open(&image.crash(at, Crash::LoseAll)).unwrap();
            assert_eq!(value(&log), found + 11, "{at} {policy:?}");
        }
    }
}

/// Writes over the end of a file, from an offset on.
fn overwrite(fs: &SimFs, path: &Path, at: u64, bytes: &[u8]) {
    let file = fs.open(path, OpenMode::Write, phantom_vfs::FileClass::Log).unwrap();
    phantom_vfs::write_all_at(&*file, bytes, at).unwrap();
    file.sync_data().unwrap();
}

#[test]
fn bytes_after_the_end_of_the_log_are_never_replayed() {
    let fs = disk(2);
    let (log, _) = open(&fs).unwrap();
    // A whole segment with its trailer, from which old content is taken.
    script(&log, 1..20, &mut 0).unwrap();
    let old = fs.content(&path(1)).unwrap_or_else(|_| fs.content(&path(2)).unwrap());
    let old_end = old.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    let mut random = SeededRandom::new(2);
    for case in 0..400 {
        let fs = disk(case);
        let (log, _) = open(&fs).unwrap();
        let last = 1 + random.below(6);
        script(&log, 1..last + 1, &mut 0).unwrap();
        let content = fs.content(&path(1)).unwrap();
        let end = content.iter().rposition(|byte| *byte != 0).unwrap() + 1;
        // A frame may end in zero bytes, so round up to get past it.
        let end = end.next_multiple_of(8);
        let mut behind = match case % 4 {
            0 => old[end..].to_vec(),
            // Old records directly after the end, with their trailer among them or first.
            1 => old[64..].to_vec(),
            2 => old[old_end - 24..].to_vec(),
            _ => (end..content.len()).map(|_| random.next_u64() as u8).collect(),
        };
        behind.truncate(content.len() - end);
        overwrite(&fs, &path(1), end as u64, &behind);
        let (log, _) = open(&fs.crash(case, Crash::KeepAll)).unwrap();
        assert_eq!(value(&log), last, "case {case}");
        assert_eq!(log.recovered().cut_bytes, 0, "case {case}: nothing was torn");
    }
}

#[test]
fn a_recycled_file_without_current_records_needs_no_header() {
    let fs = disk(3);
    let log = used(&fs);
    let mut files = fs.list(Path::new(DIR)).unwrap();
    files.sort();
    let files: Vec<_> =
        files.iter().filter_map(|name| name.to_str()?.strip_suffix(".log")).collect();
    let ready: u64 = files.last().unwrap().parse().unwrap();
    let content = fs.content(&path(ready)).unwrap();
    assert!(content[64..].iter().any(|byte| *byte != 0), "it was used before");
    let image = fs.crash(1, Crash::LoseAll);
    overwrite(&image, &path(ready), 0, &[0; 64]);
    let (after, _) = open(&image).unwrap();
    assert_eq!(value(&after), value(&log));

    // Once the file has current records, a bad header is corruption.
    for n in 60..70 {
        write(&log, n).unwrap();
    }
    let image = fs.crash(1, Crash::LoseAll);
    overwrite(&image, &path(ready), 0, &[0; 64]);
    assert!(matches!(open(&image), Err(Error::Corruption { file, .. }) if file == path(ready)));
}

#[test]
fn two_freed_files_are_kept_and_not_counted_in_the_logs_size() {
    let fs = disk(4);
    let (log, _) = open(&fs).unwrap();
    (1..60).for_each(|n| write(&log, n).unwrap());
    let before = log.bytes();
    let freed = log.reclaim(Lsn(u64::MAX)).unwrap().freed_bytes;
    assert_eq!(log.bytes(), before - freed);
    let names = fs.list(Path::new(DIR)).unwrap();
    let kept = names.iter().filter(|name| name.to_string_lossy().ends_with(".tmp")).count();
    assert_eq!((kept, names.len()), (2, 3));
    drop(log);
    open(&fs).unwrap();
    assert_eq!(fs.list(Path::new(DIR)).unwrap().len(), 1, "a start removes them");
}
