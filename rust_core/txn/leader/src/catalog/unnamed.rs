//! Finds the key spans that no descriptor refers to, for garbage collection.
//!
//! These spans hold rows of dropped tables and indexes, or of tables and indexes whose creation
//! failed. Relation numbers are never reused.

use phantom_base::{Map, Result, Set};
use phantom_catalog::Object;
use phantom_lsm::KeySpan;
use phantom_mvcc::Reader;
use phantom_mvcc::key::RelationId;
use phantom_types::FIRST_USER_OID;

use super::{Catalog, number_key, schema_row};

impl Catalog {
    /// The spans of a colocation set that no descriptor refers to.
    ///
    /// `oldest` reads the catalog's group at some past timestamp. `newest` reads the current system
    /// group, where release 0.1 stored descriptors that have not been written since. That group may
    /// still be replaying its log, so a schema key without any descriptor keeps its table's rows.
    ///
    /// # Errors
    /// `XX001` for rows that do not decode.
    pub fn unreferenced_spans(set: u32, oldest: &Reader, newest: &Reader) -> Result<Vec<KeySpan>> {
        let versions = schema_versions(set, oldest)?;
        let mut named = Vec::new();
        let mut undescribed: Set<u32> = versions.keys().copied().collect();
        for (relation, reader) in
            [(RelationId::FORMER_TABLES, newest), (RelationId::TABLES, oldest)]
        {
            let mut rows = reader.scan(&relation.prefix(), &relation.end())?;
            while let Some(entry) = rows.next()? {
                let object = Object::decode(entry.row)?;
                undescribed.remove(&object.oid());
                let is_former = relation == RelationId::FORMER_TABLES;
                if is_former && versions.get(&object.oid()) != Some(&object.version()) {
                    continue;
                }
                let Some(table) = object.table().filter(|table| table.colocation == set) else {
                    continue;
                };
                named.push(table.storage_id);
                named.extend(table.indexes.iter().map(|index| index.storage_id));
            }
        }
        // Release 0.1 stored a table's rows under the number after its OID.
        named.extend(undescribed.into_iter().map(|oid| oid.saturating_add(1)));
        Ok(spans_outside(set, named))
    }

    /// The same for a shard, whose own schema keys say which tables it holds. `catalog` only supplies their
    /// descriptors; `None` if it has other versions of them, because one of the two replicas lags.
    ///
    /// # Errors
    /// As `unreferenced_spans`.
    pub fn unreferenced_spans_in_shard(
        set: u32,
        shard: &Reader,
        catalog: &Reader,
    ) -> Result<Option<Vec<KeySpan>>> {
        let mut named = Vec::new();
        for (oid, version) in schema_versions(set, shard)? {
            let row = catalog.get(&RelationId::TABLES.key(&number_key(oid)))?;
            let object = row.map(|row| Object::decode(row.bytes())).transpose()?;
            let table = object.as_ref().and_then(Object::table);
            let Some(table) = table.filter(|table| table.version == version) else {
                return Ok(None);
            };
            named.push(table.storage_id);
            named.extend(table.indexes.iter().map(|index| index.storage_id));
        }
        Ok(Some(spans_outside(set, named)))
    }
}

/// The versions in a set's schema keys, by OID.
pub(super) fn schema_versions(set: u32, reader: &Reader) -> Result<Map<u32, u32>> {
    let mut versions = Map::new();
    let relation = RelationId::schema(set);
    let mut rows = reader.scan(&relation.prefix(), &relation.end())?;
    while let Some(entry) = rows.next()? {
        versions.extend(schema_row(entry.row).map(|(version, oid)| (oid, version)));
    }
    Ok(versions)
}

/// The spans of a colocation set's rows that lie outside the given relations.
fn spans_outside(set: u32, mut named: Vec<u32>) -> Vec<KeySpan> {
    named.sort_unstable();
    let mut from = RelationId { set, number: FIRST_USER_OID }.prefix();
    let mut spans = Vec::new();
    for number in named {
        let relation = RelationId { set, number };
        if from < relation.prefix() {
            spans.push((from.to_vec(), relation.prefix().to_vec()));
        }
        from = from.max(relation.end());
    }
    let end = RelationId { set, number: u32::MAX }.end();
    if from < end {
        spans.push((from.to_vec(), end.to_vec()));
    }
    spans
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use phantom_base::sync::Arc;
    use phantom_catalog::Table;
    use phantom_lsm::{Batch, Engine, EngineOptions, Keyspace, Visibility};
    use phantom_mvcc::key::{DATA, value_of};
    use phantom_runtime::real::RealClock;
    use phantom_vfs::SimFs;

    use super::super::{number_key, schema_value};
    use super::*;

    #[test]
    fn rows_of_the_first_release_stay_while_their_descriptor_is_not_replayed() {
        let options = EngineOptions::new([0; 16], Arc::new(RealClock::new()));
        let engine = Engine::open(Arc::new(SimFs::new(1)), Path::new("/db"), options);
        let engine = Arc::new(engine.unwrap());
        let table = crate::scripts::harness::table();
        let table = Table { storage_id: table.oid + 1, ..table };
        let write = |at: u64, relation: RelationId, row: &[u8]| {
            let mut batch = Batch::new();
            batch.put_at(Keyspace(DATA), &relation.key(&number_key(table.oid)), at, &value_of(row));
            engine.apply(&[batch.bytes()], &[(1, at)], engine.log().durable()).unwrap();
        };
        let is_collected = || {
            let reader = Reader::newest(engine.clone(), Visibility::up_to(u64::MAX));
            let key = RelationId { set: 1, number: table.storage_id }.key(&[7]);
            let spans = Catalog::unreferenced_spans(1, &reader, &reader).unwrap();
            spans.iter().any(|(start, end)| *start <= key && key < *end)
        };
        assert!(is_collected());
        write(1, RelationId::schema(1), &schema_value(table.oid, 1));
        assert!(!is_collected(), "the system group is behind");
        write(2, RelationId::FORMER_TABLES, &table.encode());
        assert!(!is_collected());
        write(3, RelationId::FORMER_TABLES, &Table { version: 2, ..table.clone() }.encode());
        assert!(is_collected(), "it is being dropped");
    }

    #[test]
    fn the_spans_cover_exactly_the_user_relations_without_a_descriptor() {
        let named = vec![20_003, 16_384, 20_000, 20_001, 20_001];
        let spans = spans_outside(1, named.clone());
        assert!(spans.windows(2).all(|pair| pair[0].1 < pair[1].0), "{spans:?}");
        let has = |set, number| {
            let key = RelationId { set, number }.key(&[7]);
            spans.iter().any(|(start, end)| *start <= key && key < *end)
        };
        for number in [16_384, 16_385, 19_999, 20_000, 20_001, 20_002, 20_003, 20_004, u32::MAX] {
            assert_eq!(has(1, number), !named.contains(&number), "{number}");
        }
        assert!(!has(1, RelationId::TABLES.number) && !has(1, FIRST_USER_OID - 1));
        assert!(!has(0, 20_002) && !has(2, 20_002));
    }
}
