//! A manifest of format 1, which has no key bounds and fills its levels from the top.

use std::path::Path;

use phantom_base::Lsn;
use phantom_log::frame::Framing;
use phantom_log::header::{FILE_HEADER, FileHeader};
use phantom_lsm::{Batch, Durability, EngineOptions, Keyspace};
use phantom_vfs::{Crash, FileClass, SimFs, Vfs, write_all_at};

use crate::oracle::{open, tiny};

const PLAIN: Keyspace = Keyspace(10);
/// The level of each table, oldest first. Table `n` gives the keys from `n` on the value `n`.
const LEVELS: [u8; 5] = [6, 2, 1, 0, 0];

fn old_directory() -> SimFs {
    let fs = SimFs::new(1);
    let engine = open(&fs, EngineOptions { table_bytes: 1 << 20, ..tiny() }).unwrap();
    let mut edit = Vec::new();
    for (n, level) in (0..5_u8).zip(LEVELS) {
        let mut batch = Batch::new();
        (n..5).for_each(|key| _ = batch.put(PLAIN, &[key], &[n]));
        let (seq, lsn) = engine.write(batch.bytes(), Durability::Disk).unwrap();
        let before = engine.stats().table_bytes;
        engine.flush().unwrap();
        let file = u64::from(n) + 1;
        for (tag, number) in [(1, file + 1), (2, seq.0), (3, lsn.0)] {
            edit.push(tag);
            edit.extend(number.to_le_bytes());
        }
        edit.extend([5, 10, 0, level]);
        edit.extend([file, engine.stats().table_bytes - before].map(u64::to_le_bytes).concat());
    }

    let (database, base) = (engine.database(), Lsn(1 << 40));
    let header = FileHeader { magic: *b"PHANTMAN", format: 1, database, file: 1, base };
    let mut frames = Vec::new();
    Framing::new(&database, base).encode(&mut frames, FILE_HEADER, base, 1, &edit);
    let path = Path::new("/db/manifest-0000000001");
    fs.remove(path).unwrap();
    let file = fs.create(path, FileClass::Manifest).unwrap();
    write_all_at(&*file, &[&header.encode()[..], &frames].concat(), 0).unwrap();
    fs.crash(0, Crash::KeepAll)
}

#[test]
fn it_is_converted_without_rewriting_a_table_whatever_crash_interrupts_that() {
    let old = old_directory();
    for at in 1.. {
        let fs = old.kill(at);
        fs.crash_at_change(at);
        let is_converted = open(&fs, tiny()).is_ok();
        let engine = open(&fs.crash(at, Crash::AnySubset(50)), tiny()).unwrap();
        let tables: Vec<_> = engine.stats().levels.iter().map(|(tables, _)| *tables).collect();
        assert_eq!(tables, [2, 0, 0, 0, 1, 1, 1]);
        for _ in 0..2 {
            for key in 0..5 {
                assert_eq!(engine.get(None, PLAIN, &[key]).unwrap().as_deref(), Some(&[key][..]));
            }
            engine.run_jobs().unwrap();
        }
        if is_converted {
            break;
        }
    }
}
