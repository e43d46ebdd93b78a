//! This node's share of `pg_stat_statements`: counters by role, database and normalized text.
//!
//! A statement is counted at its gateway when its response is complete. A repeated text costs one hash and two
//! look-ups; only a new one is normalized. When the table is full, the tenth with the least recent time is
//! evicted. The control plane adds up the tables of all nodes (`phantomdb/control/cluster/activity`).

pub(super) mod normalize;

use minicbor::Encode;
use phantom_base::cbor;
use phantom_base::sync::Arc;
use phantom_base::{Nanos, NumberIndex};
use phantom_catalog::CatalogSnapshot;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use self::normalize::{BYTES_MAX, normalize};
use super::roles::rights::role_of;
use crate::pg::PgSession;

/// The number of texts, for each entry of the table, whose normalized form is remembered.
const ALIASES_PER_ENTRY: usize = 4;

/// One execution of a statement.
#[derive(Debug)]
pub struct Execution {
    pub text: Arc<str>,
    pub parameter_count: usize,
    /// Whether it reads the rows that it returns or changes by key, which leaders do not report.
    pub reads_by_key: bool,
    /// The rows that scans have reported.
    pub rows_read: u64,
}

#[derive(Clone, Default, Encode)]
struct Entry {
    #[n(0)]
    role: u32,
    #[n(1)]
    database: u32,
    #[n(2)]
    query_id: i64,
    #[n(3)]
    text: String,
    #[n(4)]
    calls: u64,
    #[n(5)]
    errors: u64,
    #[n(6)]
    rows: u64,
    #[n(7)]
    rows_read: u64,
    #[n(8)]
    total_ns: Nanos,
    #[n(9)]
    min_ns: Nanos,
    #[n(10)]
    max_ns: Nanos,
    /// The sum of the squared times, in square nanoseconds.
    #[n(11)]
    squares: f64,
    /// Its time, which decays at each eviction.
    #[cbor(skip)]
    weight: u64,
}

impl Entry {
    fn add(&mut self, other: &Self) {
        self.calls += other.calls;
        self.errors += other.errors;
        self.rows = self.rows.saturating_add(other.rows);
        self.rows_read = self.rows_read.saturating_add(other.rows_read);
        self.total_ns = self.total_ns.saturating_add(other.total_ns);
        (self.min_ns, self.max_ns) = (self.min_ns.min(other.min_ns), self.max_ns.max(other.max_ns));
        self.squares += other.squares;
    }
}

/// The counters of a front's statements.
#[derive(Default)]
pub struct Statistics {
    entries_max: usize,
    entries: NumberIndex<Entry>,
    /// The keys of entries, by the hash of a role's name, a database's name and a text as it was sent.
    aliases: NumberIndex<u64>,
    /// The version of the catalog in which those names were resolved.
    catalog_version: u64,
    evicted: u64,
}

impl Statistics {
    /// A table of at most `entries_max` statements; 0 counts nothing.
    pub fn new(entries_max: usize) -> Self {
        Self { entries_max, ..Self::default() }
    }

    pub fn is_on(&self) -> bool {
        self.entries_max > 0
    }

    pub fn reset(&mut self) {
        *self = Self::new(self.entries_max);
    }

    /// Adds the counters of another front, for `encode`.
    pub fn merge(&mut self, other: &Self) {
        self.evicted += other.evicted;
        for (key, entry) in &other.entries {
            self.entries
                .entry(*key)
                .and_modify(|total| total.add(entry))
                .or_insert_with(|| entry.clone());
        }
    }

    /// Counts an execution, which has returned or changed `rows`, or has failed.
    #[expect(clippy::cast_precision_loss, reason = "the squares only give a standard deviation")]
    pub fn count(
        &mut self,
        (pg, catalog): (&PgSession, &phantom_leader::catalog::Catalog),
        execution: &Execution,
        (took_ns, rows): (Nanos, Option<u64>),
    ) {
        // After a schema change, the same text may mean another statement.
        if self.catalog_version != catalog.version() {
            self.catalog_version = catalog.version();
            self.aliases.clear();
        }

        // A hash of role, database and text finds the entry of a repeated statement.
        let names = xxh3_64(pg.settings().role().as_bytes());
        let names = xxh3_64_with_seed(pg.database().as_bytes(), names);
        let text = execution.text.as_bytes();
        let alias = (text.len() <= BYTES_MAX).then(|| xxh3_64_with_seed(text, names));
        let aliased_key = alias.and_then(|alias| self.aliases.get(&alias).copied());
        let key =
            aliased_key.unwrap_or_else(|| self.admit(pg, &catalog.snapshot(), execution, alias));
        let entry = self.entries.get_mut(&key).expect("an eviction clears the aliases");

        entry.min_ns = if entry.calls == 0 { took_ns } else { entry.min_ns.min(took_ns) };
        entry.max_ns = entry.max_ns.max(took_ns);
        entry.calls += 1;
        entry.errors += u64::from(rows.is_none());
        let rows = rows.unwrap_or(0);
        let is_by_key = execution.reads_by_key && execution.rows_read == 0;
        let rows_read = if is_by_key { rows } else { execution.rows_read };
        entry.rows = entry.rows.saturating_add(rows);
        entry.rows_read = entry.rows_read.saturating_add(rows_read);
        entry.total_ns = entry.total_ns.saturating_add(took_ns);
        entry.weight = entry.weight.saturating_add(took_ns);
        entry.squares += took_ns as f64 * took_ns as f64;
    }

    /// Returns the key of a text's entry, which is added if it is missing.
    fn admit(
        &mut self,
        pg: &PgSession,
        catalog: &CatalogSnapshot,
        execution: &Execution,
        alias: Option<u64>,
    ) -> u64 {
        let text = normalize(&execution.text, execution.parameter_count);
        let role = role_of(catalog, pg.settings().role());
        let database = catalog.database_named(pg.database()).map_or(0, |database| database.oid);
        let query_id = xxh3_64(text.as_bytes());
        let owner = u64::from(role) << 32 | u64::from(database);
        let key = xxh3_64_with_seed(&owner.to_le_bytes(), query_id);
        if !self.entries.contains_key(&key) {
            if self.entries.len() >= self.entries_max {
                self.evict();
            }
            let query_id = query_id.cast_signed();
            self.entries.insert(key, Entry { role, database, query_id, text, ..Entry::default() });
        }
        if self.aliases.len() >= self.entries_max.saturating_mul(ALIASES_PER_ENTRY) {
            self.aliases.clear();
        }
        self.aliases.extend(alias.map(|alias| (alias, key)));
        key
    }

    fn evict(&mut self) {
        let mut weights: Vec<_> =
            self.entries.iter().map(|(key, entry)| (entry.weight, *key)).collect();
        weights.sort_unstable();
        for (_, key) in weights.iter().take(self.entries_max.div_ceil(10)) {
            self.entries.remove(key);
            self.evicted += 1;
        }
        self.entries.values_mut().for_each(|entry| entry.weight -= entry.weight / 64);
        self.aliases.clear();
    }

    /// Writes [evicted, [[role, database, query id, text, calls, errors, rows, rows read, total ns, least ns,
    /// greatest ns, sum of squares]..]] as CBOR, in no order.
    pub fn encode(&self) -> Vec<u8> {
        let entries: Vec<&Entry> = self.entries.values().collect();
        cbor::encode((self.evicted, entries))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_keeps_its_bytes() {
        let entry = Entry {
            role: 1,
            database: 2,
            query_id: -1,
            text: "x".into(),
            calls: 3,
            errors: 4,
            rows: 5,
            rows_read: 6,
            total_ns: 9,
            min_ns: 7,
            max_ns: 8,
            squares: 2.0,
            weight: 10,
        };
        let mut statistics = Statistics::new(1);
        statistics.entries.insert(1, entry);
        assert_eq!(
            statistics.encode(),
            b"\x82\x00\x81\x8c\x01\x02\x20\x61x\x03\x04\x05\x06\x09\x07\x08\xfb\x40\0\0\0\0\0\0\0"
        );
    }
}
