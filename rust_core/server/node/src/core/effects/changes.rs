//! The control plane's commands for backups and change feeds.

use phantom_base::cbor::{Malformed, Read, named};
use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Timestamp, sqlstate};
use phantom_catalog::{CatalogSnapshot, Object, Table};
use phantom_distsql::Request;
use phantom_gateway::Owner;
use phantom_leader::answers::{encode_bytes, encode_failed, encode_ok};
use phantom_leader::catalog::number_key;
use phantom_leader::work::{ReadKind, ShardRead, ShardWork, Work};
use phantom_memory::QueryMemory;
use phantom_mvcc::changes::ChangeRead;
use phantom_mvcc::key::{RelationId, group_of_set, set_of_group};
use phantom_pg_catalog::catalog_view;
use phantom_runtime::Pool;
use phantom_types::CatalogView;
use serde::Deserialize;

use super::{change_text, entry_hashes};
use crate::core::{NodeCore, QUERY_VALUES_BYTES};

/// See the methods of `Changes` in `phantomdb/core/changes`.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Command<'a> {
    /// Gives a timestamp, and the wall clock in microseconds.
    Now,
    /// Gives the next key with its timestamp to resume at, or null, beside the page.
    Read {
        group: u32,
        start: &'a [u8],
        end: &'a [u8],
        after: Option<Timestamp>,
        upto: Timestamp,
        resume: Timestamp,
        size_bytes: u32,
        for_text: bool,
    },
    /// Like `Read`, for the system row whose key is `number`.
    Row { relation: u64, number: u32, at: Timestamp },
    /// Gives an estimate of a group's stored bytes.
    Size { group: u32, at: Timestamp },
    /// Gives keys that split a group evenly.
    Split { group: u32, at: Timestamp, pieces: u32 },
    /// Gives JSON (`change_text.rs`). A feed has no `types`.
    Text {
        database: Option<u32>,
        descriptor: &'a [u8],
        versions: &'a [u8],
        types: Option<Vec<&'a [u8]>>,
    },
    /// Gives the hashes of entries by storage id (`entry_hashes.rs`).
    Entries { database: Option<u32>, descriptor: &'a [u8], indexes: Vec<u32>, versions: &'a [u8] },
}

impl NodeCore {
    /// Runs one of the commands; the result arrives in `Effects::rows` or `Effects::pages`.
    pub fn command_changes(&mut self, token: u64, command: &[u8]) {
        if let Err(error) = self.start_changes(token, command) {
            let error = Error::new(sqlstate::INVALID_PARAMETER_VALUE, error.to_string());
            self.pending.rows.push((token, encode_failed(&error)));
        }
    }

    fn start_changes(&mut self, token: u64, command: &[u8]) -> Read<()> {
        let (group, work) = match named::decode(command)? {
            Command::Now => {
                let request = Request::Snapshot { strict_in: None };
                self.front.spans.submit(Owner::Control(token), request, &self.front.gateway);
                return Ok(());
            }
            Command::Text { database, descriptor, versions, types } => {
                let types = types.map(|types| types.into_iter().map(<[u8]>::to_vec).collect());
                self.start_text(token, database, descriptor.to_vec(), versions.to_vec(), types);
                return Ok(());
            }
            Command::Entries { database, descriptor, indexes, versions } => {
                self.start_entries(
                    token,
                    database,
                    descriptor.to_vec(),
                    versions.to_vec(),
                    indexes,
                );
                return Ok(());
            }
            Command::Read { group, start, end, after, upto, resume, size_bytes, for_text } => {
                let read = ChangeRead {
                    range: (start.to_vec(), end.to_vec()),
                    from: after,
                    to: upto,
                    resume,
                    with_before: for_text,
                    bytes: size_bytes,
                };
                (self.group_numbered(group)?, ShardWork::Changes(Box::new(read), !for_text))
            }
            Command::Row { relation, number, at } => row_at(relation, number, at),
            Command::Size { group, at } => survey(self.group_numbered(group)?, at, ReadKind::Size),
            Command::Split { group, at, pieces } => {
                survey(self.group_numbered(group)?, at, ReadKind::Split(pieces))
            }
        };
        self.submit_work(token, group, Work::Shard(work));
        Ok(())
    }

    /// The group with a number that the control plane has named.
    pub(in crate::core) fn group_numbered(&self, number: u32) -> Read<GroupId> {
        let group = number.checked_sub(1).and_then(|set| self.catalog.group_of(set).ok());
        group.ok_or_else(|| Malformed::message(format!("invalid group number {number}")))
    }

    fn start_text(
        &mut self,
        token: u64,
        database: Option<u32>,
        descriptor: Vec<u8>,
        ops: Vec<u8>,
        types: Option<Vec<Vec<u8>>>,
    ) {
        let catalog = self.catalog.of_database(database);
        let results = self.rendered.clone();
        let render = move || {
            let json = contain("output of values", || {
                let names = match &types {
                    Some(types) => published_names(catalog, types)?,
                    None => catalog_view(catalog),
                };
                change_text::json(&Table::decode(&descriptor)?, names, &ops)
            });
            let outcome = json
                .map_or_else(|error| encode_failed(&error), |text| encode_bytes(text.as_bytes()));
            results.post((token, outcome));
        };
        self.runtime.submit(Pool::Sql, Box::new(render));
    }

    fn start_entries(
        &mut self,
        token: u64,
        database: Option<u32>,
        descriptor: Vec<u8>,
        ops: Vec<u8>,
        indexes: Vec<u32>,
    ) {
        let catalog = self.catalog.of_database(database);
        let memory = QueryMemory::new(QUERY_VALUES_BYTES, Arc::clone(&self.memory));
        let results = self.rendered.clone();
        let hash = move || {
            let outcome = contain("executor", || {
                entry_hashes::of_page(Table::decode(&descriptor)?, indexes, catalog, &memory, &ops)
            });
            results.post((token, outcome.unwrap_or_else(|error| encode_failed(&error))));
        };
        self.runtime.submit(Pool::Sql, Box::new(hash));
    }

    /// The result of `now`.
    pub(super) fn encode_now(&self, at: Timestamp) -> Vec<u8> {
        encode_ok((at.0, self.clock.wall_ns() / 1_000))
    }
}

/// The names in published values: by past descriptors of types, and qualified, since a subscriber has no search path.
fn published_names(
    mut catalog: Arc<CatalogSnapshot>,
    types: &[Vec<u8>],
) -> Result<CatalogView, Error> {
    for encoded in types {
        let object = Object::decode(encoded)?;
        catalog = Arc::new(catalog.with(catalog.version() + 1, vec![(object.oid(), Some(object))]));
    }
    Ok(catalog_view(catalog).with_search_path(Some(Arc::from([]))))
}

fn row_at(relation: u64, number: u32, to: Timestamp) -> (GroupId, ShardWork) {
    let (set, relation) = ((relation >> 32) as u32, (relation & u64::from(u32::MAX)) as u32);
    let key = RelationId { set, number: relation }.key(&number_key(number));
    let range = (key.clone(), [key, vec![0]].concat());
    let read =
        ChangeRead { range, from: None, to, resume: Timestamp::MIN, with_before: false, bytes: 1 };
    (group_of_set(set), ShardWork::Changes(Box::new(read), false))
}

fn survey(group: GroupId, at: Timestamp, kind: ReadKind) -> (GroupId, ShardWork) {
    let first = |set| RelationId { set, number: 0 }.prefix().to_vec();
    let set = set_of_group(group);
    let range = (first(set), first(set + 1));
    let read = ShardRead { at, snapshot: at, intents: Arc::default(), range, kind };
    (group, ShardWork::Read(Box::new(read)))
}
