//! The control plane's commands that find and repair damage.
//!
//! ```text
//! command   ["integrity", name, ..]                 result
//!   incidents                                       [[job | null, message]..] since the last call
//!   damaged                                         [[file, error, is replaceable, relations | null]..]
//!   files                                           [file..]
//!   verify, kind, number                            the damage as text, or null
//!   tables, relations                               [[relation's number, database, table]..]
//!   digest, group, timestamp, start, end, bytes     see `digest.rs`
//!   indexes                                         see `indexes.rs`
//!   audit, index.., is new                          see `indexes.rs`
//!   flush                                           true, once the memtables are in tables
//!   quarantine, [group..], last copies | null       true
//!   empty, group                                    true
//!   discard, number                                 true
//!   set aside, number                               true
//!   save, record                                    true, once it is durable
//! file        [kind, number, bytes, first group, last group, is set aside, [purged groups..]]
//! relations   [first, last], each set << 32 | number
//! ```

mod digest;
mod files;
mod indexes;

use std::sync::Arc;

use minicbor::decode::Error as DecodeError;
use minicbor::{Decoder, Encode};
use phantom_base::{Error, GroupId, Result, Timestamp, sqlstate};
use phantom_groups::claim::{RECORD, replace_file};
use phantom_groups::{Repair, is_replaceable};
use phantom_leader::answers::{encode_failed, encode_ok};
use phantom_leader::catalog::damage::tables_by_database;
use phantom_leader::cbor::Read;
use phantom_lsm::Engine;
use phantom_mvcc::damage::relations_in;
use phantom_mvcc::key::RelationId;
use phantom_runtime::Pool;

pub use self::files::IndexFiles;
use super::groups::refusal;
use super::{NodeCore, answer};

/// One step of a worker; `None` asks for another.
type Steps = Box<dyn FnMut() -> Result<Option<Vec<u8>>> + Send>;

enum Outcome {
    Done(Vec<u8>),
    Work(Steps),
}

fn encoded(value: impl Encode<()>) -> Vec<u8> {
    encode_ok(|out| out.encode(value).map(drop))
}

/// Runs the command whose name is next in `input`; the result arrives in `Effects::rows`.
pub(super) fn command(core: &mut NodeCore, token: u64, input: &mut Decoder<'_>) {
    let invalid = |it: DecodeError| Error::new(sqlstate::INVALID_PARAMETER_VALUE, it.to_string());
    match start(core, input).map_err(invalid).flatten() {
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

fn start(core: &mut NodeCore, input: &mut Decoder<'_>) -> Read<Result<Outcome>> {
    let engine = core.replication.engine();
    let done = |()| Outcome::Done(encoded(true));
    Ok(match input.str()? {
        "incidents" => {
            let incidents = engine.incidents().take().into_iter().map(|it| (it.job, it.message));
            Ok(Outcome::Done(encoded(incidents.collect::<Vec<_>>())))
        }
        "damaged" => Ok(Outcome::Done(damaged(engine))),
        "files" => Ok(Outcome::Work(files::list(core))),
        "verify" => Ok(Outcome::Work(files::verify(core, input.str()?, input.u64()?)?)),
        "tables" => {
            let ends = input.decode::<[u64; 2]>()?;
            let [first, last] = ends.map(|it| RelationId::of_prefix(&it.to_be_bytes()));
            let catalog = core.catalog.clone();
            let work = move || Ok(Some(encoded(tables_by_database(&catalog, &(first..=last)))));
            Ok(Outcome::Work(Box::new(work)))
        }
        "digest" => {
            let group = GroupId(input.u64()?);
            let at = Timestamp(input.u64()?);
            let span = (input.bytes()?.to_vec(), input.bytes()?.to_vec());
            digest::start(core, group, at, span, input.u64()?).map(Outcome::Work)
        }
        "indexes" => Ok(Outcome::Done(indexes::list(core))),
        "audit" => indexes::audit(core, input)?.map(Outcome::Done),
        "flush" => Ok(Outcome::Work(files::flush(Arc::clone(engine)))),
        "quarantine" => {
            let groups: Vec<u64> = input.decode()?;
            engine.integrity().set_last_copies(input.decode()?);
            Repair(&mut core.replication).quarantine(groups.into_iter().map(GroupId).collect());
            Ok(done(()))
        }
        "empty" => {
            // Without its catalog, the node steps down in all groups.
            core.leaders.close_read_gates();
            core.threads.outdate_view();
            match Repair(&mut core.replication).empty(GroupId(input.u64()?)) {
                Ok(emptied) => emptied.map(done).map_err(|it| refusal(&it)),
                Err(error) => Err(answer(&error)),
            }
        }
        "save" => {
            let record = input.bytes()?.to_vec();
            let fs = Arc::clone(&core.disk.unwatched);
            let dir = core.disk.dir.clone();
            let failed =
                |it| Error::new(sqlstate::IO_ERROR, format!("cannot write {RECORD}: {it}"));
            Ok(Outcome::Work(Box::new(move || {
                replace_file(&*fs, &dir, RECORD, &record).map_err(failed)?;
                Ok(Some(encoded(true)))
            })))
        }
        "set aside" => {
            Repair(&mut core.replication).set_aside(input.u64()?);
            Ok(done(()))
        }
        "discard" => {
            Repair(&mut core.replication).discard(input.u64()?).map(done).map_err(|it| refusal(&it))
        }
        name => return Err(DecodeError::message(format!("unknown command {name}"))),
    })
}

fn damaged(engine: &Engine) -> Vec<u8> {
    let number = |relation: &RelationId| u64::from_be_bytes(relation.prefix());
    let tables = engine.integrity().damaged().into_iter().map(|(table, error)| {
        let relations = relations_in(&table).map(|it| [it.start(), it.end()].map(number));
        (files::File::of_table(&table), error.to_string(), is_replaceable(&table), relations)
    });
    encoded(tables.collect::<Vec<_>>())
}
