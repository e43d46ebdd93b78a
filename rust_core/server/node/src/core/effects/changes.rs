//! The control plane's commands for backups and change feeds.
//!
//! ```text
//! command                                                result
//!   now                                                  [timestamp, wall clock in microseconds]
//!   read, group, read (see `gateway/wire/shards.rs`)     [next key, resume] | null, beside the page
//!   row, relation, number, timestamp                     the same, for the system row with that key
//!   size, group, timestamp                               an estimate of its stored bytes
//!   split, group, timestamp, pieces                      keys that split it evenly
//!   text, database | null, descriptor, versions, types   JSON (see `change_text.rs`); `types` is null for a feed
//!   entries, database, descriptor, [index..], versions   {storage id: hashes} (see `entry_hashes.rs`)
//! ```

use minicbor::Decoder;
use minicbor::bytes::ByteVec;
use minicbor::decode::Error as DecodeError;
use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Timestamp, sqlstate};
use phantom_catalog::{CatalogSnapshot, Object, Table};
use phantom_distsql::Request;
use phantom_gateway::Owner;
use phantom_leader::answers::{encode_bytes, encode_failed, encode_ok};
use phantom_leader::catalog::number_key;
use phantom_leader::cbor::Read;
use phantom_leader::wire;
use phantom_leader::work::{ReadKind, ShardRead, ShardWork, Work};
use phantom_memory::QueryMemory;
use phantom_mvcc::changes::ChangeRead;
use phantom_mvcc::key::{RelationId, group_of_set, set_of_group};
use phantom_pg_catalog::catalog_view;
use phantom_runtime::Pool;
use phantom_types::CatalogView;

use super::{change_text, entry_hashes};
use crate::core::{NodeCore, QUERY_VALUES_BYTES};

impl NodeCore {
    /// Runs one of the commands; the result arrives in `Effects::rows` or `Effects::pages`.
    pub fn command_changes(&mut self, token: u64, command: &[u8]) {
        if let Err(error) = self.start_changes(token, &mut Decoder::new(command)) {
            let error = Error::new(sqlstate::INVALID_PARAMETER_VALUE, error.to_string());
            self.pending.rows.push((token, encode_failed(&error)));
        }
    }

    fn start_changes(&mut self, token: u64, input: &mut Decoder<'_>) -> Read<()> {
        input.array()?;
        let (group, work) = match input.str()? {
            "now" => {
                self.front.spans.submit(
                    Owner::Control(token),
                    Request::Snapshot { strict_in: None },
                    &self.front.gateway,
                );
                return Ok(());
            }
            "text" => return self.start_text(token, input),
            "entries" => return self.start_entries(token, input),
            "read" => (self.read_group(input)?, wire::read_changes(input)?),
            "row" => row_at(input.u64()?, input.u32()?, Timestamp(input.u64()?)),
            "size" => survey(self.read_group(input)?, input.u64()?, ReadKind::Size),
            "split" => survey(self.read_group(input)?, input.u64()?, ReadKind::Split(input.u32()?)),
            name => return Err(DecodeError::message(format!("unknown command {name}"))),
        };
        self.submit_work(token, group, Work::Shard(work));
        Ok(())
    }

    fn read_group(&self, input: &mut Decoder<'_>) -> Read<GroupId> {
        let number = input.u32()?;
        let group = number.checked_sub(1).and_then(|set| self.catalog.group_of(set).ok());
        group.ok_or_else(|| DecodeError::message(format!("invalid group number {number}")))
    }

    fn start_text(&mut self, token: u64, input: &mut Decoder<'_>) -> Read<()> {
        let catalog = self.catalog.of_database(input.decode()?);
        let (descriptor, ops) = (input.bytes()?.to_vec(), input.bytes()?.to_vec());
        let types: Option<Vec<ByteVec>> = input.decode()?;
        let results = self.rendered.clone();
        let render = move || {
            let json = contain("output of values", || {
                let names = match &types {
                    Some(types) => published_names(catalog, types)?,
                    None => catalog_view(catalog),
                };
                change_text::json(&Table::decode(&descriptor)?, names, &ops)
            });
            let outcome =
                json.map_or_else(|it| encode_failed(&it), |it| encode_bytes(it.as_bytes()));
            results.post((token, outcome));
        };
        self.runtime.submit(Pool::Sql, Box::new(render));
        Ok(())
    }

    fn start_entries(&mut self, token: u64, input: &mut Decoder<'_>) -> Read<()> {
        let catalog = self.catalog.of_database(input.decode()?);
        let descriptor = input.bytes()?.to_vec();
        let indexes: Vec<u32> = input.decode()?;
        let ops = input.bytes()?.to_vec();
        let memory = QueryMemory::new(QUERY_VALUES_BYTES, Arc::clone(&self.memory));
        let results = self.rendered.clone();
        let hash = move || {
            let outcome = contain("executor", || {
                entry_hashes::of_page(Table::decode(&descriptor)?, indexes, catalog, &memory, &ops)
            });
            results.post((token, outcome.unwrap_or_else(|it| encode_failed(&it))));
        };
        self.runtime.submit(Pool::Sql, Box::new(hash));
        Ok(())
    }

    /// The result of `now`.
    pub(super) fn encode_now(&self, at: Timestamp) -> Vec<u8> {
        encode_ok(|out| out.encode((at.0, self.clock.wall_ns() / 1_000)).map(drop))
    }
}

/// The names in published values: by past descriptors of types, and qualified, since a subscriber has no search path.
fn published_names(
    mut catalog: Arc<CatalogSnapshot>,
    types: &[ByteVec],
) -> Result<CatalogView, Error> {
    for encoded in types {
        let object = Object::decode(encoded)?;
        catalog = Arc::new(catalog.with(catalog.version() + 1, vec![(object.oid(), Some(object))]));
    }
    Ok(catalog_view(catalog).along(Some(Arc::from([]))))
}

fn row_at(relation: u64, number: u32, to: Timestamp) -> (GroupId, ShardWork) {
    let (set, relation) = ((relation >> 32) as u32, (relation & u64::from(u32::MAX)) as u32);
    let key = RelationId { set, number: relation }.key(&number_key(number));
    let range = (key.clone(), [key, vec![0]].concat());
    let read =
        ChangeRead { range, from: None, to, resume: Timestamp::MIN, with_before: false, bytes: 1 };
    (group_of_set(set), ShardWork::Changes(Box::new(read), false))
}

fn survey(group: GroupId, at: u64, kind: ReadKind) -> (GroupId, ShardWork) {
    let first = |set| RelationId { set, number: 0 }.prefix().to_vec();
    let (set, at) = (set_of_group(group), Timestamp(at));
    let range = (first(set), first(set + 1));
    let read = ShardRead { at, snapshot: at, intents: Arc::default(), range, kind };
    (group, ShardWork::Read(Box::new(read)))
}
