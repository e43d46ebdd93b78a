//! Key feeds: a hash join hands the keys of its built side to a scan below its probing side.
//!
//! The join builds before it probes, so the scan knows the real number of keys when it starts. If
//! they are few and an index has their columns, it looks them up instead of reading the table.
//! It also drops rows by a Bloom filter of the keys, before it decodes their other columns.
//!
//! A feed only saves work: the join still compares every row that reaches it.
#![expect(
    clippy::cast_precision_loss,
    clippy::cast_sign_loss,
    reason = "costs are positive estimates"
)]

use phantom_base::Result;
use phantom_base::sync::{Arc, JobMutex};
use phantom_types::{Column, codec};

use super::access::{Entries, Place};
use super::span::Span;
use super::{Access, scan_rows};
use crate::execute::key_table::hash_rows;
use crate::execute::memory::Reservation;
use crate::execute::op::{KeyUse, Operator, Progress, ScanParts, StepContext};
use crate::execute::plan::{GET, KeyPart, Lookup};

/// The most keys that are looked up.
const KEYS_MAX: f64 = 1_000_000.0;
/// The most rows of a built side that get a Bloom filter.
const FILTERED_MAX: usize = 4 << 20;
/// A key costs the filter 16 to 32 bits, for about 0.5 % false positives.
const KEYS_PER_WORD: usize = 4;

/// The connection between a join and a scan.
#[derive(Debug)]
pub(in crate::execute) struct KeyFeed {
    /// The positions of the fed keys among those of the join.
    positions: Vec<usize>,
    /// The numbers of the scanned table's columns that equal them.
    pub columns: Vec<u16>,
    /// The cheapest way to look them up.
    pub lookup: Option<Lookup>,
    /// The cost of the scan without look-ups.
    scan_cost: f64,
    /// The estimated rows of the built side.
    expected_keys: Option<f64>,
    /// The keys, from the end of the build until the scan starts.
    keys: JobMutex<Option<FedKeys>>,
}

/// The keys of a built side.
#[derive(Debug, Default)]
pub(in crate::execute) struct FedKeys {
    hashes: Vec<u64>,
    /// Encoded key prefixes for the look-up, unless they are too many.
    prefixes: Option<Vec<Vec<u8>>>,
    prefix_bytes: usize,
}

impl KeyFeed {
    /// See the fields.
    pub fn new(
        positions: Vec<usize>,
        columns: Vec<u16>,
        lookup: Option<Lookup>,
        scan_cost: f64,
        expected_keys: Option<f64>,
    ) -> Self {
        Self { positions, columns, lookup, scan_cost, expected_keys, keys: JobMutex::new(None) }
    }

    /// The number of keys from which a scan is cheaper than look-ups.
    fn keys_max(&self) -> f64 {
        self.lookup.as_ref().map_or(0.0, |it| (self.scan_cost / it.key_cost).min(KEYS_MAX))
    }

    /// The estimated cost of look-ups, if they are expected to be cheaper than a scan.
    pub fn expected_cost(&self) -> Option<f64> {
        let keys = self.expected_keys.filter(|keys| *keys <= self.keys_max())?;
        Some(keys * self.lookup.as_ref()?.key_cost)
    }

    /// No keys yet.
    pub fn begin(&self) -> FedKeys {
        FedKeys { prefixes: self.lookup.as_ref().map(|_| Vec::new()), ..FedKeys::default() }
    }

    /// Adds a batch of the join's keys; false once they are too many to be useful.
    pub fn add(&self, to: &mut FedKeys, keys: &[Column], rows: usize) -> bool {
        let fed: Vec<&Column> = self.positions.iter().filter_map(|at| keys.get(*at)).collect();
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
            if prefixes.len() as f64 > 2.0 * self.keys_max() {
                prefixes.sort_unstable();
                prefixes.dedup();
                if prefixes.len() as f64 > self.keys_max() {
                    (to.prefixes, to.prefix_bytes) = (None, 0);
                }
            }
        }
        to.hashes.len() <= FILTERED_MAX
    }

    /// Hands all keys to the scan.
    pub fn publish(&self, mut keys: FedKeys) {
        if let Some(prefixes) = &mut keys.prefixes {
            prefixes.sort_unstable();
            prefixes.dedup();
        }
        keys.prefixes.take_if(|prefixes| prefixes.len() as f64 > self.keys_max());
        *self.keys.lock() = Some(keys);
    }

    /// The access path that reads the rows of these keys; `own` is the path of the scan's conditions.
    fn access(&self, lookup: &Lookup, keys: Vec<Vec<u8>>, own: Access) -> Access {
        let Some(index) = &lookup.index else {
            return if lookup.is_unique { Access::Keys(keys) } else { Access::Prefixes(keys) };
        };
        let place =
            |key| if lookup.is_unique { Place::Key(key) } else { Place::Span(Span::under(&key)) };
        Access::Index(Entries {
            relation: Arc::clone(index),
            places: keys.into_iter().map(place).collect(),
            sorted: None,
            // The entries have been paid for by then, so the limit is generous.
            rows_max: (2.0 * self.scan_cost / GET) as usize,
            instead: Box::new(own),
        })
    }
}

fn prefix_of(lookup: &Lookup, fed: &[&Column], row: usize) -> Vec<u8> {
    let mut prefix = Vec::new();
    for part in &lookup.parts {
        match part {
            KeyPart::Constant(key) => prefix.extend_from_slice(key),
            KeyPart::Fed(at) => {
                let column = fed.get(*at).expect("a look-up names the columns of its feed");
                codec::key::encode_column(column.value(row), &mut prefix);
            }
        }
    }
    prefix
}

impl FedKeys {
    /// Bytes of memory, for accounts.
    pub fn size_bytes(&self) -> usize {
        self.hashes.len() * size_of::<u64>() + self.prefix_bytes
    }
}

/// A Bloom filter over the hashes of keys. A key's three bits lie in one word.
pub(in crate::execute) struct KeyFilter {
    /// The positions of the key columns in the table, from 0.
    pub columns: Vec<usize>,
    words: Vec<u64>,
    /// The rows that it has seen and passed.
    seen: usize,
    passed: usize,
}

impl KeyFilter {
    fn new(columns: &[u16], hashes: &[u64]) -> Self {
        let columns = columns.iter().map(|attnum| usize::from(*attnum) - 1).collect();
        let words = vec![0; (hashes.len() / KEYS_PER_WORD + 1).next_power_of_two()];
        let mut filter = Self { columns, words, seen: 0, passed: 0 };
        for hash in hashes {
            let (word, bits) = filter.bits(*hash);
            *filter.words.get_mut(word).expect("masked") |= bits;
        }
        filter
    }

    fn bits(&self, hash: u64) -> (usize, u64) {
        let bits = 1 << (hash >> 58) | 1 << (hash >> 52 & 63) | 1 << (hash >> 46 & 63);
        (hash as usize & (self.words.len() - 1), bits)
    }

    /// The rows whose key may be among those of the join.
    pub fn passing(&mut self, keys: &[Column], rows: usize) -> Vec<u32> {
        let passes = |(_, hash): &(u32, u64)| {
            let (word, bits) = self.bits(*hash);
            self.words.get(word).is_some_and(|word| word & bits == bits)
        };
        let hashes = (0..).zip(hash_rows(keys, rows));
        let passing: Vec<u32> = hashes.filter(passes).map(|(row, _)| row).collect();
        self.seen += rows;
        self.passed += passing.len();
        passing
    }

    /// Whether it has dropped too few rows to pay for itself.
    pub fn is_useless(&self) -> bool {
        self.seen >= 16_384 && self.passed > self.seen / 4 * 3
    }
}

/// A scan that chooses its access path when it starts, from the keys that it has been fed.
pub(in crate::execute) struct FedScan {
    parts: Option<ScanParts>,
    feeds: Vec<Arc<KeyFeed>>,
    scan: Option<Box<dyn Operator>>,
    /// The position of the feed whose keys are looked up, and their number.
    looked_up: Option<(usize, u64)>,
    held: Reservation,
}

impl FedScan {
    /// See `ScanParts`.
    pub fn new(parts: ScanParts, feeds: Vec<Arc<KeyFeed>>) -> Self {
        let held = Reservation::new("Join keys");
        Self { parts: Some(parts), feeds, scan: None, looked_up: None, held }
    }

    fn open(&mut self, mut parts: ScanParts, cx: &mut StepContext<'_>) -> Result<()> {
        let take = |(at, feed): (usize, &Arc<KeyFeed>)| Some((at, feed.keys.lock().take()?));
        let mut received: Vec<(usize, FedKeys)> =
            self.feeds.iter().enumerate().filter_map(take).collect();
        let feed = |at: usize| self.feeds.get(at).expect("it was enumerated");
        let mut bytes = 0;
        // The filter of the fewest keys probably drops the most rows.
        received.sort_by_key(|(_, keys)| keys.hashes.len());
        for (at, keys) in &received {
            let filter = KeyFilter::new(&feed(*at).columns, &keys.hashes);
            bytes += filter.words.len() * size_of::<u64>();
            parts.key_filters.push(filter);
        }
        let lookups = received.into_iter().filter_map(|(at, keys)| {
            let (lookup, prefixes) = (feed(at).lookup.as_ref()?, keys.prefixes?);
            Some((prefixes.len() as f64 * lookup.key_cost, at, lookup, prefixes, keys.prefix_bytes))
        });
        if !matches!(parts.access, Access::Keys(_))
            && let Some((_, at, lookup, keys, size)) = lookups.min_by(|a, b| a.0.total_cmp(&b.0))
        {
            bytes += size;
            self.looked_up = Some((at, keys.len() as u64));
            parts.access = feed(at).access(lookup, keys, parts.access);
        }
        self.scan = Some(scan_rows(parts, None));
        cx.memory.resize(&mut self.held, bytes)
    }
}

impl Operator for FedScan {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if let Some(parts) = self.parts.take() {
            self.open(parts, cx)?;
        }
        self.scan.as_mut().expect("it was opened").step(cx)
    }

    fn removed(&self) -> u64 {
        self.scan.as_ref().map_or(0, |scan| scan.removed())
    }

    fn key_use(&self) -> KeyUse {
        let of_scan = self.scan.as_ref().map(|scan| scan.key_use()).unwrap_or_default();
        let (feed, keys) = self.looked_up.filter(|_| !of_scan.has_left_index).unzip();
        KeyUse { feed, keys: keys.unwrap_or(0), ..of_scan }
    }
}
