//! Lists the files of a data directory, and verifies one at a time.

use std::sync::{Arc, Weak};

use minicbor::Encode;
use phantom_base::cbor::{Malformed, Read};
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_groups::{groups_in, purged_groups};
use phantom_index::derived::Checksums;
use phantom_leader::answers::encode_ok;
use phantom_lsm::{Engine, StoredTable};

use super::{NodeCore, Steps};

/// The files of search and vector indexes in the last list, by their numbers.
pub type IndexFiles = Map<u64, Weak<Checksums>>;

/// A file. Only a table names groups.
#[derive(Default, Encode)]
pub(super) struct File {
    #[n(0)]
    kind: &'static str,
    #[n(1)]
    number: u64,
    #[n(2)]
    size_bytes: u64,
    #[n(3)]
    first_group: u64,
    #[n(4)]
    last_group: u64,
    #[n(5)]
    is_set_aside: bool,
    /// Ranges of groups, each without its end.
    #[n(6)]
    purged_groups: Vec<[u64; 2]>,
}

impl File {
    fn new(kind: &'static str, number: u64, size_bytes: u64) -> Self {
        Self { kind, number, size_bytes, ..Self::default() }
    }

    pub fn of_table(table: &StoredTable) -> Self {
        let (first, last) = groups_in(table).into_inner();
        let file = Self::new("table", table.file, table.size_bytes);
        Self {
            first_group: first.0,
            last_group: last.0,
            is_set_aside: table.is_set_aside(),
            purged_groups: purged_groups(table).map(|range| [range.start.0, range.end.0]).collect(),
            ..file
        }
    }
}

pub(super) fn list(core: &mut NodeCore) -> Steps {
    let mut files = vec![File::new("manifest", 0, 0)];
    core.index_files.clear();
    for checksums in core.indexes.checksums().chain(core.vectors.checksums()) {
        if let Some((number, size_bytes)) = checksums.file() {
            files.push(File::new("index", number, size_bytes));
            core.index_files.insert(number, Arc::downgrade(checksums));
        }
    }

    let engine = Arc::clone(core.replication.engine());
    Box::new(move || {
        let segments = engine.log().segment_sizes().into_iter();
        files.extend(segments.map(|(number, size_bytes)| File::new("log", number, size_bytes)));
        files.extend(engine.integrity().tables().iter().map(File::of_table));
        Ok(Some(encode_ok(&files)))
    })
}

pub(super) fn verify(core: &NodeCore, kind: &str, number: u64) -> Read<Steps> {
    let check: fn(&Engine, u64) -> phantom_lsm::Result<()> = match kind {
        "table" => |engine, number| engine.integrity().verify_table(number),
        "log" => |engine, number| Ok(engine.log().verify_segment(number)?),
        "manifest" => |engine, _| engine.integrity().verify_manifest()?.map_or(Ok(()), Err),
        "index" => {
            let file = core.index_files.get(&number).and_then(Weak::upgrade);
            return Ok(Box::new(move || {
                let damage = file.as_ref().and_then(|checksums| checksums.verify_all());
                Ok(Some(encode_ok(damage.map(|error| &error.message))))
            }));
        }
        _ => return Err(Malformed::message(format!("unknown kind of file {kind}"))),
    };
    let engine = Arc::clone(core.replication.engine());
    Ok(Box::new(move || Ok(Some(encode_ok(damage_of(check(&engine, number))?)))))
}

/// Flushes the memtables, so that the log can release its older segments.
pub(super) fn flush(engine: Arc<Engine>) -> Steps {
    Box::new(move || {
        engine.flush().map_err(|error| Error::new(error.sqlstate(), error.to_string()))?;
        Ok(Some(encode_ok(true)))
    })
}

/// Separates a check that has found damage from one that could not run.
fn damage_of(result: phantom_lsm::Result<()>) -> Result<Option<String>> {
    match result {
        Ok(()) => Ok(None),
        Err(error) if error.sqlstate() == sqlstate::DATA_CORRUPTED => Ok(Some(error.to_string())),
        Err(error) => Err(Error::new(error.sqlstate(), error.to_string())),
    }
}
