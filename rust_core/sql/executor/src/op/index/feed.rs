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
use phantom_base::sync::Arc;
use phantom_ir::key_table::hash_rows;
use phantom_optimizer::path::{Direction, GET, Path, Place, Ranges, Span};
use phantom_optimizer::plan::{FedKeys, Lookup, RuntimeFilter};
use phantom_types::Column;

use super::PathScan;
use crate::memory::Reservation;
use crate::op::ScanParts;
use crate::operator::{KeyUse, Operator, Progress, StepContext};

/// A key costs the filter 16 to 32 bits, for about 0.5 % false positives.
const KEYS_PER_WORD: usize = 4;

/// The path that reads the rows of these keys.
fn path_of(feed: &RuntimeFilter, lookup: &Lookup, keys: Vec<Vec<u8>>) -> Path {
    let place =
        |key| if lookup.is_unique { Place::Key(key) } else { Place::Span(Span::under(&key)) };
    let path = Path::of(Ranges {
        relation: Arc::clone(&lookup.relation),
        is_index: lookup.is_index,
        places: keys.into_iter().map(place).collect(),
        direction: if lookup.needs_one_row { Direction::AnyOne } else { Direction::Any },
        search: None,
    });
    // The entries have been paid for by then, so the limit is generous.
    let rows_max = (2.0 * feed.scan_cost / GET) as usize;
    if lookup.is_index { Path { rows_max, ..path } } else { path }
}

/// A Bloom filter over the hashes of keys. A key's three bits lie in one word.
pub(crate) struct KeyFilter {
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
            *filter.words.get_mut(word).expect("the masked index is in range") |= bits;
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

/// A scan that chooses its access path when it starts, from the keys that it has been fed. After its
/// end it may be stepped again, and then starts anew with the next keys.
pub(crate) struct FedScan {
    scan: PathScan,
    is_open: bool,
    /// The paths of the scan's conditions.
    own_paths: Vec<Path>,
    feeds: Vec<Arc<RuntimeFilter>>,
    /// The position of the feed whose keys are looked up, and their number.
    looked_up: Option<(usize, u64)>,
    reservation: Reservation,
}

impl FedScan {
    /// Creates the operator.
    pub fn new(parts: ScanParts, own_paths: Vec<Path>, feeds: Vec<Arc<RuntimeFilter>>) -> Self {
        let (scan, reservation) = (PathScan::new(parts), Reservation::new("Join keys"));
        Self { scan, is_open: false, own_paths, feeds, looked_up: None, reservation }
    }

    fn open(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        let take = |(at, feed): (usize, &Arc<RuntimeFilter>)| Some((at, feed.keys.lock().take()?));
        let mut received: Vec<(usize, FedKeys)> =
            self.feeds.iter().enumerate().filter_map(take).collect();
        let feed = |at: usize| self.feeds.get(at).expect("the feed exists");
        // The filter of the fewest keys probably drops the most rows.
        received.sort_by_key(|(_, keys)| keys.hashes.len());
        let filter =
            |(at, keys): &(usize, FedKeys)| KeyFilter::new(&feed(*at).columns, &keys.hashes);
        let filters: Vec<KeyFilter> = received.iter().map(filter).collect();
        let mut bytes =
            filters.iter().map(|key_filter| key_filter.words.len() * size_of::<u64>()).sum();
        let lookups = received.into_iter().filter_map(|(at, keys)| {
            let (lookup, prefixes) = (feed(at).lookup.as_ref()?, keys.prefixes?);
            Some((prefixes.len() as f64 * lookup.key_cost, at, lookup, prefixes, keys.prefix_bytes))
        });
        let mut paths = self.own_paths.clone();
        if let Some((_, at, lookup, keys, size)) = lookups.min_by(|a, b| a.0.total_cmp(&b.0)) {
            bytes += size;
            let before = self.looked_up.map_or(0, |(_, keys)| keys);
            self.looked_up = Some((at, before + keys.len() as u64));
            paths.insert(0, path_of(feed(at), lookup, keys));
        }
        self.scan.start(paths, filters);
        cx.memory.resize(&mut self.reservation, bytes)
    }
}

impl Operator for FedScan {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if !self.is_open {
            self.open(cx)?;
        }
        let progress = self.scan.step(cx)?;
        self.is_open = !matches!(progress, Progress::Done);
        Ok(progress)
    }

    fn removed(&self) -> u64 {
        self.scan.removed()
    }

    fn key_use(&self) -> KeyUse {
        let scan_use = self.scan.key_use();
        let (feed, keys) = self.looked_up.filter(|_| scan_use.switched_to.is_none()).unzip();
        KeyUse { feed, keys: keys.unwrap_or(0), ..scan_use }
    }
}
