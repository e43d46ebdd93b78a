//! Opens a copy of a stopped node's directory, for recovery from the loss of a quorum.
//!
//! Each replica's whole log is applied, because entries beyond its commit index may have been
//! acknowledged. The copy is therefore no valid replica afterwards, and must be deleted.

use std::path::Path;
use std::sync::Arc;

use phantom_base::{GroupId, LogIndex, Term, Timestamp};
use phantom_log::Stream;
use phantom_lsm::{Engine, EngineOptions};
use phantom_raft::Restored;
use phantom_vfs::Vfs;

use super::ceiling::Ceiling;
use super::error::{Error, Result};
use super::formation::{Formation, NoClock, read_bound, read_formation};
use super::frontiers::Frontiers;
use super::groups::stored::{read_dropped, read_floor, read_mark, read_slots};
use super::workers::apply::apply_whole_log;

/// A replica in a survivor's directory.
#[derive(Clone, Copy, Debug)]
pub struct SurvivingReplica {
    /// Its group.
    pub gid: GroupId,
    /// The term and the index of its last entry.
    pub last: (Term, LogIndex),
    /// It holds every commit up to this timestamp; `MIN` if none is known.
    pub frontier: Timestamp,
    /// Below this timestamp, versions may have been collected.
    pub floor: Timestamp,
    /// Its newest commit; `MIN` if that is unknown.
    pub newest: Timestamp,
}

/// The copy of a directory, with all entries applied.
pub struct Survivor {
    /// Its rows.
    pub engine: Arc<Engine>,
    /// Its cluster and node.
    pub formation: Formation,
    /// The node has issued no timestamp above this one.
    pub bound: Timestamp,
    /// The replicas that have a state. One that was being added, installed or dropped has none.
    pub replicas: Vec<SurvivingReplica>,
}

impl Survivor {
    /// Opens and changes a copy. Its node kept old versions for at least `keep_ms`.
    pub fn open(fs: Arc<dyn Vfs>, dir: &Path, keep_ms: u64) -> Result<Self> {
        // Opening the engine in an empty directory would create a new database.
        let names = fs.list(dir).map_err(|_| Error::NotFormed)?;
        if !names.iter().any(|name| name == "CURRENT") {
            return Err(Error::NotFormed);
        }
        let engine = Engine::open(fs, dir, EngineOptions::new([0; 16], Arc::new(NoClock)))?;

        // Read the node's own records.
        let log = engine.log();
        let formation = read_formation(log)?;
        let bound = read_bound(log)?.map_or(Timestamp::MIN, |stored| stored.at);
        let collected = Ceiling::read(log)?.limit(bound, keep_ms);
        let (frontiers, dropped) = (Frontiers::read(log)?, read_dropped(log)?);

        // Apply the whole log of each replica that is complete and was not dropped.
        let mut replicas = Vec::new();
        for stream in log.streams() {
            let Restored { gid, me, members, is_installing, .. } =
                read_slots(log, stream, formation.node)?;
            let is_dropped = dropped.get(&gid).is_some_and(|last| *last >= me.replica);
            if is_installing || is_dropped || log.bounds(stream).last < members.index.0 {
                continue;
            }
            let mark = apply_whole_log(&engine, gid, read_mark(&engine, gid)?)?;
            let term = log.term_at(Stream(gid.0), mark.index.0).unwrap_or(0);
            replicas.push(SurvivingReplica {
                gid,
                last: (Term(term), mark.index),
                frontier: frontiers.local(gid),
                floor: collected.max(read_floor(&engine, gid)?),
                newest: mark.newest,
            });
        }
        Ok(Self { engine: Arc::new(engine), formation, bound, replicas })
    }
}
