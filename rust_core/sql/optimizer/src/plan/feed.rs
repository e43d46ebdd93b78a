//! The channel through which a join passes the keys of one side to a scan of the other (`op::index::feed`).
#![expect(clippy::cast_precision_loss, reason = "costs are estimates")]

use phantom_base::Set;
use phantom_base::sync::JobMutex;
use phantom_ir::key_table::hash_rows;
use phantom_types::{Column, codec};

use super::partitions::JoinPruning;
use crate::plan::{KeyPart, Lookup};

/// The most keys that are looked up.
const KEYS_MAX: f64 = 1_000_000.0;

/// The most rows of a built side that get a Bloom filter.
const FILTERED_MAX: usize = 4 << 20;

/// The connection between a join and a scan.
#[derive(Debug)]
pub struct RuntimeFilter {
    /// The positions of the fed keys among those of the join.
    positions: Vec<usize>,
    /// The numbers of the scanned table's columns that equal them.
    pub columns: Vec<u16>,
    /// The cheapest way to look them up.
    pub lookup: Option<Lookup>,
    /// The cost of the scan without look-ups.
    pub scan_cost: f64,
    /// The estimated rows of the built side.
    expected_keys: Option<f64>,
    /// The scanned relation, if it is a partition below a UNION ALL. A join may have many such feeds, so they serve
    /// only look-ups.
    pub partition: Option<u16>,
    /// Set if the keys only rule out partitions. `partition` is then the relation of their union.
    pub pruning: Option<JoinPruning>,
    /// The keys, from the end of the build until the scan starts.
    pub keys: JobMutex<Option<FedKeys>>,
}

/// The most keys that `FedKeys::avoids_scan` adds look-ups for. Far more would not fit an exact read set.
const RECORDED_KEYS_MAX: f64 = 4096.0;

/// The keys of a built side.
#[derive(Debug, Default)]
pub struct FedKeys {
    /// The hash of each key.
    pub hashes: Vec<u64>,
    /// Encoded key prefixes for the look-up, unless they are too many.
    pub prefixes: Option<Vec<Vec<u8>>>,
    /// The total size of `prefixes`.
    pub prefix_bytes: usize,
    /// Whether look-ups are used even if a scan is cheaper, because its other rows would cause serialization failures.
    pub avoids_scan: bool,
    /// The OIDs of the partitions that may have the keys.
    reached: Set<u32>,
}

impl RuntimeFilter {
    /// Creates a feed that has no keys yet.
    pub fn new(
        positions: Vec<usize>,
        columns: Vec<u16>,
        lookup: Option<Lookup>,
        scan_cost: f64,
        expected_keys: Option<f64>,
    ) -> Self {
        Self {
            positions,
            columns,
            lookup,
            scan_cost,
            expected_keys,
            partition: None,
            pruning: None,
            keys: JobMutex::new(None),
        }
    }

    /// The number of keys from which a scan is cheaper than look-ups.
    fn keys_max(&self) -> f64 {
        self.lookup.as_ref().map_or(0.0, |lookup| (self.scan_cost / lookup.key_cost).min(KEYS_MAX))
    }

    /// The most of these keys that are looked up.
    fn lookups_max(&self, keys: &FedKeys) -> f64 {
        if keys.avoids_scan { self.keys_max().max(RECORDED_KEYS_MAX) } else { self.keys_max() }
    }

    /// The estimated cost of look-ups, if they are expected to be cheaper than a scan.
    pub fn expected_cost(&self) -> Option<f64> {
        let keys = self.expected_keys.filter(|keys| *keys <= self.keys_max())?;
        Some(keys * self.lookup.as_ref()?.key_cost)
    }

    /// Whether all keys are known, and a partition has none of them.
    pub fn rules_out(&self, relation: u16) -> bool {
        let keys = self.keys.lock();
        self.pruning
            .as_ref()
            .zip(keys.as_ref())
            .is_some_and(|(pruning, keys)| pruning.rules_out(relation, &keys.reached))
    }

    /// Creates an empty collection of keys for `add` to fill.
    pub fn begin(&self) -> FedKeys {
        FedKeys { prefixes: self.lookup.as_ref().map(|_| Vec::new()), ..FedKeys::default() }
    }

    /// Adds a batch of the join's keys; false once they are too many to be useful.
    pub fn add(&self, to: &mut FedKeys, keys: &[Column], rows: usize) -> bool {
        let fed: Vec<&Column> = self.positions.iter().filter_map(|at| keys.get(*at)).collect();
        if let Some(pruning) = &self.pruning {
            return pruning.add(&mut to.reached, &fed, rows);
        }
        let lookups_max = self.lookups_max(to);
        to.hashes.extend(hash_rows(fed.iter().copied(), rows));
        if let (Some(prefixes), Some(lookup)) = (&mut to.prefixes, &self.lookup) {
            for row in (0..rows).filter(|row| !fed.iter().any(|column| column.is_null(*row))) {
                let prefix = prefix_of(lookup, &fed, row);
                // No stored key is longer.
                if prefix.len() <= codec::key::KEY_BYTES_MAX && prefixes.last() != Some(&prefix) {
                    to.prefix_bytes += prefix.capacity() + size_of::<Vec<u8>>();
                    prefixes.push(prefix);
                }
            }
            if prefixes.len() as f64 > 2.0 * lookups_max {
                prefixes.sort_unstable();
                prefixes.dedup();
                if prefixes.len() as f64 > lookups_max {
                    (to.prefixes, to.prefix_bytes) = (None, 0);
                }
            }
        }
        if self.partition.is_some() {
            return to.prefixes.is_some() && to.hashes.len() as f64 <= self.scan_cost;
        }
        to.hashes.len() <= FILTERED_MAX
    }

    /// Hands all keys to the scan. Returns their number, if they are few enough to be looked up.
    pub fn publish(&self, mut keys: FedKeys) -> Option<usize> {
        if let Some(prefixes) = &mut keys.prefixes {
            prefixes.sort_unstable();
            prefixes.dedup();
        }
        let lookups_max = self.lookups_max(&keys);
        keys.prefixes.take_if(|prefixes| prefixes.len() as f64 > lookups_max);
        let count = keys.prefixes.as_ref().map(Vec::len);
        *self.keys.lock() = Some(keys);
        count
    }
}

fn prefix_of(lookup: &Lookup, fed: &[&Column], row: usize) -> Vec<u8> {
    let mut prefix = Vec::new();
    for part in &lookup.parts {
        match part {
            KeyPart::Constant(key) => prefix.extend_from_slice(key),
            KeyPart::Fed(at, collator) => {
                let column = fed.get(*at).expect("the feed has the lookup's columns");
                phantom_functions::encode_key_column(column.value(row), *collator, &mut prefix);
            }
        }
    }
    prefix
}

impl FedKeys {
    /// Its memory use in bytes.
    pub fn size_bytes(&self) -> usize {
        self.hashes.len() * size_of::<u64>() + self.prefix_bytes
    }
}
