//! The control plane's commands that find and repair damage.

mod digest;
mod files;
mod indexes;

use std::sync::Arc;

use phantom_base::cbor::{Malformed, Read};
use phantom_base::{Error, GroupId, Result, Timestamp, sqlstate};
use phantom_groups::claim::{RECORD, replace_file};
use phantom_groups::{Repair, is_replaceable};
use phantom_leader::answers::{encode_failed, encode_ok};
use phantom_leader::catalog::damage::tables_by_database;
use phantom_lsm::Engine;
use phantom_mvcc::damage::relations_in;
use phantom_mvcc::key::RelationId;
use phantom_runtime::Pool;
use serde::Deserialize;

pub use self::files::IndexFiles;
use super::groups::refusal;
use super::{NodeCore, to_client_error};

/// See the methods of `Integrity` in `phantomdb/core/integrity.py`. A relation is `set << 32 | number`.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Command<'a> {
    Incidents,
    Damaged,
    Files,
    Verify { kind: &'a str, number: u64 },
    Tables { first: u64, last: u64 },
    Digest { group: GroupId, at: Timestamp, start: &'a [u8], end: &'a [u8], bytes_max: u64 },
    Indexes,
    Audit { relation: u64, storage_id: u32, is_new: bool },
    Flush,
    Quarantine { groups: Vec<GroupId>, last_copies: Option<phantom_base::Set<u64>> },
    Empty { group: GroupId },
    Discard { table: u64 },
    SetAside { table: u64 },
    Save { record: &'a [u8] },
}

/// One step of a worker; `None` asks for another.
type Steps = Box<dyn FnMut() -> Result<Option<Vec<u8>>> + Send>;

enum Outcome {
    Done(Vec<u8>),
    Work(Steps),
}

/// Runs a command; the result arrives in `Effects::rows`.
pub(super) fn run(core: &mut NodeCore, token: u64, command: Command<'_>) {
    let invalid =
        |error: Malformed| Error::new(sqlstate::INVALID_PARAMETER_VALUE, error.to_string());
    match start(core, command).map_err(invalid).flatten() {
        Ok(Outcome::Done(result)) => core.pending.rows.push((token, result)),
        Err(error) => core.pending.rows.push((token, encode_failed(&error))),
        Ok(Outcome::Work(mut step)) => {
            let results = core.rendered.clone();
            let turn = move || {
                let Some(result) = step().transpose() else { return true };
                results.post((token, result.unwrap_or_else(|error| encode_failed(&error))));
                false
            };
            core.runtime.submit_turns_to(Pool::Index, Box::new(turn));
        }
    }
    core.follow_replicas();
}

fn start(core: &mut NodeCore, command: Command<'_>) -> Read<Result<Outcome>> {
    let engine = core.replication.engine();
    let done = |()| Outcome::Done(encode_ok(true));
    Ok(match command {
        Command::Incidents => {
            let incidents = engine
                .incidents()
                .take()
                .into_iter()
                .map(|incident| (incident.job, incident.message));
            Ok(Outcome::Done(encode_ok(incidents.collect::<Vec<_>>())))
        }
        Command::Damaged => Ok(Outcome::Done(damaged(engine))),
        Command::Files => Ok(Outcome::Work(files::list(core))),
        Command::Verify { kind, number } => Ok(Outcome::Work(files::verify(core, kind, number)?)),
        Command::Tables { first, last } => {
            let [first, last] = [first, last].map(|end| RelationId::of_prefix(&end.to_be_bytes()));
            let catalog = core.catalog.clone();
            let work = move || Ok(Some(encode_ok(tables_by_database(&catalog, &(first..=last)))));
            Ok(Outcome::Work(Box::new(work)))
        }
        Command::Digest { group, at, start, end, bytes_max } => {
            digest::start(core, group, at, (start.to_vec(), end.to_vec()), bytes_max)
                .map(Outcome::Work)
        }
        Command::Indexes => Ok(Outcome::Done(indexes::list(core))),
        Command::Audit { relation, storage_id, is_new } => {
            indexes::audit(core, relation, storage_id, is_new).map(Outcome::Done)
        }
        Command::Flush => Ok(Outcome::Work(files::flush(Arc::clone(engine)))),
        Command::Quarantine { groups, last_copies } => {
            engine.integrity().set_last_copies(last_copies);
            Repair(&mut core.replication).quarantine(groups.into_iter().collect());
            Ok(done(()))
        }
        Command::Empty { group } => {
            // Without its catalog, the node steps down in all groups.
            core.leaders.close_read_gates();
            core.threads.outdate_view();
            match Repair(&mut core.replication).empty(group) {
                Ok(emptied) => emptied.map(done).map_err(|refused| refusal(&refused)),
                Err(error) => Err(to_client_error(&error)),
            }
        }
        Command::Save { record } => {
            let record = record.to_vec();
            let fs = Arc::clone(&core.disk.unwatched);
            let dir = core.disk.dir.clone();
            let failed =
                |error| Error::new(sqlstate::IO_ERROR, format!("cannot write {RECORD}: {error}"));
            Ok(Outcome::Work(Box::new(move || {
                replace_file(&*fs, &dir, RECORD, &record).map_err(failed)?;
                Ok(Some(encode_ok(true)))
            })))
        }
        Command::SetAside { table } => {
            Repair(&mut core.replication).set_aside(table);
            Ok(done(()))
        }
        Command::Discard { table } => Repair(&mut core.replication)
            .discard(table)
            .map(done)
            .map_err(|refused| refusal(&refused)),
    })
}

fn damaged(engine: &Engine) -> Vec<u8> {
    let number = |relation: &RelationId| u64::from_be_bytes(relation.prefix());
    let tables = engine.integrity().damaged().into_iter().map(|(table, error)| {
        let relations = relations_in(&table).map(|range| [range.start(), range.end()].map(number));
        (files::File::of_table(&table), error.to_string(), is_replaceable(&table), relations)
    });
    encode_ok(tables.collect::<Vec<_>>())
}
