//! Flips every byte of every file of a small database: damage is reported, never returned.

use std::path::{Path, PathBuf};

use phantom_log::Stream;
use phantom_lsm::{EngineOptions, Error, Keyspace};
use phantom_vfs::{Crash, SimFs, Vfs};

use crate::oracle::{DIR, GROUP, Run, observe, open, reapply, tiny};
use crate::rows::{DATA, everything, ingest, key, puts};

fn files(fs: &SimFs) -> Vec<PathBuf> {
    let dir = Path::new(DIR);
    let mut all = Vec::new();
    for dir in [dir.to_owned(), dir.join("log"), dir.join("tables")] {
        let names = fs.list(&dir).unwrap();
        all.extend(names.iter().map(|name| dir.join(name)).filter(|p| fs.content(p).is_ok()));
    }
    all.sort();
    all
}

fn named(error: &Error) -> Option<&Path> {
    match error {
        Error::Corruption { file, .. }
        | Error::Log(phantom_log::Error::Corruption { file, .. }) => Some(file),
        _ => None,
    }
}

#[test]
#[ignore = "slow"]
fn a_flipped_bit_is_reported_or_harmless_but_never_returned() {
    let fs = SimFs::new(5);
    let engine = open(&fs, tiny()).unwrap();
    Run::new().script(&engine, 5, 50).unwrap();
    engine.sync().unwrap();
    let truth = observe(&engine).unwrap();
    let vote = engine.log().state(Stream(GROUP), 0);
    drop(engine);
    let (mut refused, mut harmless) = (0, 0);
    for file in files(&fs) {
        let content = fs.content(&file).unwrap();
        // Skip the space that the log has reserved but not written.
        let used = content.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1);
        for offset in 0..used {
            let damaged = fs.crash(0, Crash::KeepAll);
            damaged.flip(&file, offset, 1 << (offset % 8)).unwrap();
            let answer = open(&damaged, tiny()).and_then(|engine| {
                reapply(&engine)?;
                let seen = observe(&engine)?;
                if let Some((_, error)) = engine.integrity().damaged().pop() {
                    return Err(error);
                }
                Ok((seen, engine.log().state(Stream(GROUP), 0)))
            });
            match answer {
                Err(error) => {
                    let name = named(&error).unwrap_or_else(|| panic!("{file:?}: {error}"));
                    assert!(name == file || file.ends_with("CURRENT"), "{name:?} for {file:?}");
                    refused += 1;
                }
                Ok((seen, found)) => {
                    harmless += 1;
                    let same = (&seen.plain, &seen.versions, seen.applied)
                        == (&truth.plain, &truth.versions, truth.applied);
                    assert!(same && found == vote, "{file:?} byte {offset}: another answer");
                }
            }
        }
    }
    // The marks behind the last edit and the last group protect the bytes before them, not
    // themselves.
    assert!(refused > 1_000 && harmless < 150, "{refused} refused, {harmless} harmless");
}

#[test]
fn a_missing_or_swapped_file_is_reported() {
    let fs = SimFs::new(5);
    let engine = open(&fs, tiny()).unwrap();
    Run::new().script(&engine, 5, 150).unwrap();
    engine.flush().unwrap();
    engine.sync().unwrap();
    drop(engine);
    let tables: Vec<_> =
        files(&fs).into_iter().filter(|f| f.extension().is_some_and(|e| e == "tbl")).collect();
    assert!(tables.len() > 1, "{tables:?}");
    let image = fs.crash(0, Crash::KeepAll);
    image.remove(&tables[0]).unwrap();
    let error = open(&image, tiny()).err().unwrap();
    assert_eq!(named(&error), Some(tables[0].as_path()));
    let image = fs.crash(0, Crash::KeepAll);
    image.rename(&tables[0], &tables[1]).unwrap();
    assert!(named(&open(&image, tiny()).err().unwrap()).is_some());
    let image = fs.crash(0, Crash::KeepAll);
    image.remove(&Path::new(DIR).join("CURRENT")).unwrap();
    assert!(named(&open(&image, tiny()).err().unwrap()).is_some());
}

#[test]
fn a_damaged_block_fails_only_its_own_reads_and_is_never_compacted_away() {
    let fs = SimFs::new(5);
    let mut options = tiny();
    options.cache_bytes = Some(0);
    let engine = open(&fs, options).unwrap();
    let mut batch = phantom_lsm::Batch::new();
    for i in 0..200u32 {
        batch.put(Keyspace(10), format!("key{i:05}").as_bytes(), &i.to_le_bytes());
    }
    engine.write(batch.bytes(), phantom_lsm::Durability::Disk).unwrap();
    engine.flush().unwrap();
    let table = files(&fs).into_iter().find(|f| f.extension().is_some_and(|e| e == "tbl")).unwrap();
    fs.flip(&table, 20, 1).unwrap();
    let error = engine.get(None, Keyspace(10), b"key00000").unwrap_err();
    assert_eq!(named(&error), Some(table.as_path()));
    assert!(engine.get(None, Keyspace(10), b"key00199").unwrap().is_some());
    batch.clear();
    batch.put(Keyspace(10), b"key00100", b"new");
    engine.write(batch.bytes(), phantom_lsm::Durability::Disk).unwrap();
    engine.flush().unwrap();
    assert!(engine.run_jobs().is_err());
    assert!(engine.next_job().is_none(), "a damaged table is no input");
    assert!(fs.content(&table).is_ok());
}

#[test]
fn every_byte_of_a_partitioned_table_is_verified_at_its_first_use() {
    let options = EngineOptions { block_bytes: 1, ingest_bytes: 1, cache_bytes: Some(0), ..tiny() };
    let fs = SimFs::new(5);
    ingest(&open(&fs, options.clone()).unwrap(), &puts((0..3).map(|row| (1, row)), 1));
    let table = Path::new(DIR).join("tables/0000000001.tbl");
    for offset in 0..fs.content(&table).unwrap().len() as u64 {
        let damaged = fs.crash(0, Crash::KeepAll);
        damaged.flip(&table, offset, 1).unwrap();
        let engine = open(&damaged, options.clone()).unwrap();
        let read = |row| engine.get_at(&engine.snapshot(), DATA, &key(1, row), &everything());
        let error = (0..3).find_map(|row| read(row).err());
        assert_eq!(error.as_ref().and_then(named), Some(table.as_path()), "byte {offset}");
    }
}

/// Verifies all files of an open engine, and returns the first damage.
fn verify_all(engine: &phantom_lsm::Engine) -> Result<(), Error> {
    for table in engine.integrity().tables() {
        engine.integrity().verify_table(table.file)?;
    }
    for (number, _) in engine.log().segment_sizes() {
        engine.log().verify_segment(number)?;
    }
    engine.integrity().verify_manifest()?.map_or(Ok(()), Err)
}

#[test]
fn an_open_engine_finds_flipped_bits_in_its_tables_and_its_log_despite_its_caches() {
    let fs = SimFs::new(5);
    let engine = open(&fs, tiny()).unwrap();
    Run::new().script(&engine, 5, 50).unwrap();
    engine.flush().unwrap();
    engine.sync().unwrap();
    observe(&engine).unwrap();
    let tables = engine
        .integrity()
        .tables()
        .into_iter()
        .map(|table| (format!("tables/{:010}.tbl", table.file), table.size_bytes));
    let segments = engine
        .log()
        .segment_sizes()
        .into_iter()
        .map(|(number, size)| (format!("log/{number:010}.log"), size));
    for (name, size_bytes) in tables.chain(segments) {
        let file = Path::new(DIR).join(name);
        for offset in (0..size_bytes).rev().step_by(7) {
            fs.flip(&file, offset, 1).unwrap();
            assert_eq!(named(&verify_all(&engine).unwrap_err()), Some(&*file), "byte {offset}");
            fs.flip(&file, offset, 1).unwrap();
        }
    }
    assert_eq!(verify_all(&engine), Ok(()));
    assert!(engine.integrity().damaged().is_empty(), "a table that passes loses its mark");
    assert!(engine.incidents().counts().damaged_files > 0);
}

#[test]
fn an_open_engine_writes_a_damaged_manifest_again() {
    for name in ["CURRENT", "manifest-0000000001"] {
        let fs = SimFs::new(5);
        let engine = open(&fs, tiny()).unwrap();
        Run::new().script(&engine, 5, 50).unwrap();
        engine.sync().unwrap();
        fs.flip(&Path::new(DIR).join(name), 40, 1).unwrap();
        assert!(verify_all(&engine).is_err());
        assert_eq!(engine.incidents().take().len(), 1);
        let reopened = open(&fs.crash(0, Crash::LoseAll), tiny()).unwrap();
        reapply(&reopened).unwrap();
        assert_eq!(observe(&reopened).unwrap().plain, observe(&engine).unwrap().plain);
    }
}
