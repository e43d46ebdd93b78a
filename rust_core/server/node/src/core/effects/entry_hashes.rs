//! Hashes index entries for `phantomdb verify`: stored ones, and those that rows should have.
//!
//! A hash covers the entry's shard, index, key and value. It is never stored.

use minicbor::bytes::ByteVec;
use phantom_base::sync::Arc;
use phantom_base::{Map, Result};
use phantom_binder::bind::index_formulas;
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_executor::{ExpectedEntries, Fill};
use phantom_indexer::formula_context;
use phantom_leader::answers::encode_ok;
use phantom_lsm::Ops;
use phantom_memory::{Meter, QueryMemory};
use phantom_mvcc::key::{RelationId, row_of};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::change_text::damaged;

/// Hashes of eight bytes each, in this machine's byte order, by the storage id of their index.
type Hashes = Map<u32, Vec<u8>>;

/// Hashes an uncompressed page, and returns the command's result. A row of `table` stands for its
/// entries in `indexes`, which are OIDs. Any other key is a stored entry.
///
/// # Errors
/// `XX001` for a row that does not decode; those of the indexes' expressions.
pub fn of_page(
    table: Table,
    indexes: Vec<u32>,
    catalog: Arc<CatalogSnapshot>,
    memory: &QueryMemory,
    ops: &[u8],
) -> Result<Vec<u8>> {
    let has_formulas =
        table.indexes.iter().any(|index| indexes.contains(&index.oid) && !index.is_plain());
    let formulas = if has_formulas { index_formulas(&catalog, &table)? } else { Vec::new() };
    let rows_storage_id = table.storage_id;
    let target = Arc::new(table);
    let fill = Fill { source: Arc::clone(&target), target, indexes, formulas };
    let mut expected = ExpectedEntries::new(
        fill,
        formula_context(catalog, Meter::of_query(memory, Arc::default())),
    );

    let mut hashes = Hashes::new();
    for op in Ops::new(ops) {
        let op = op.map_err(|_| damaged())?;
        let (key, _) = op.key.split_last_chunk::<8>().ok_or_else(damaged)?;
        let (relation, key) = RelationId::parse(key).ok_or_else(damaged)?;
        let value = row_of(op.value).ok_or_else(damaged)?;
        if relation.number == rows_storage_id {
            expected.visit(key, value, |index, entry| {
                let relation = RelationId { set: index.set_of(entry), number: index.storage_id };
                add(&mut hashes, relation, entry, key);
            })?;
        } else {
            add(&mut hashes, relation, key, value);
        }
    }

    let packed = hashes.into_iter().map(|(storage_id, packed)| (storage_id, ByteVec::from(packed)));
    Ok(encode_ok(packed.collect::<Map<_, _>>()))
}

fn add(hashes: &mut Hashes, index: RelationId, key: &[u8], row_key: &[u8]) {
    let hash = xxh3_64_with_seed(&index.key(key), xxh3_64(row_key));
    hashes.entry(index.number).or_default().extend_from_slice(&hash.to_ne_bytes());
}
