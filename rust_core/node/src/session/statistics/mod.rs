//! This node's share of `pg_stat_statements`: counters by role, database and normalized text.
//!
//! A statement is counted at its gateway when its response is complete. A repeated text costs one hash and two
//! look-ups; only a new one is normalized. When the table is full, the tenth with the least recent time is
//! evicted. The control plane adds up the tables of all nodes (`phantomdb/control/cluster/activity`).

mod normalize;

use minicbor::Encoder;
use phantom_base::sync::Arc;
use phantom_base::{Nanos, NumberIndex};
use phantom_query::catalog::CatalogSnapshot;
use phantom_txn::cbor::{WRITES, Written};
use phantom_wire::pg::PgSession;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use self::normalize::{BYTES_MAX, normalize};
use super::roles::rights::role_of;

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

#[derive(Default)]
struct Entry {
    role: u32,
    database: u32,
    query_id: u64,
    text: String,
    calls: u64,
    errors: u64,
    rows: u64,
    rows_read: u64,
    total_ns: Nanos,
    min_ns: Nanos,
    max_ns: Nanos,
    /// The sum of the squared times, in square nanoseconds.
    squares: f64,
    /// Its time, which decays at each eviction.
    weight: u64,
}

/// The counters of a node's statements.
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

    /// Counts an execution, which has returned or changed `rows`, or has failed.
    #[expect(clippy::cast_precision_loss, reason = "the squares only give a standard deviation")]
    pub fn count(
        &mut self,
        (pg, catalog): (&PgSession, &phantom_txn::catalog::Catalog),
        execution: &Execution,
        (took_ns, rows): (Nanos, Option<u64>),
    ) {
        if self.catalog_version != catalog.version() {
            self.catalog_version = catalog.version();
            self.aliases.clear();
        }
        let names = xxh3_64(pg.settings().role().as_bytes());
        let names = xxh3_64_with_seed(pg.database().as_bytes(), names);
        let text = execution.text.as_bytes();
        let alias = (text.len() <= BYTES_MAX).then(|| xxh3_64_with_seed(text, names));
        let known = alias.and_then(|alias| self.aliases.get(&alias).copied());
        let key = known.unwrap_or_else(|| self.admit(pg, &catalog.snapshot(), execution, alias));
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
        let database = catalog.database_named(pg.database()).map_or(0, |it| it.oid);
        let query_id = xxh3_64(text.as_bytes());
        let owner = u64::from(role) << 32 | u64::from(database);
        let key = xxh3_64_with_seed(&owner.to_le_bytes(), query_id);
        if !self.entries.contains_key(&key) {
            if self.entries.len() >= self.entries_max {
                self.evict();
            }
            self.entries.insert(key, Entry { role, database, query_id, text, ..Entry::default() });
        }
        if self.aliases.len() >= self.entries_max.saturating_mul(ALIASES_PER_ENTRY) {
            self.aliases.clear();
        }
        self.aliases.extend(alias.map(|alias| (alias, key)));
        key
    }

    fn evict(&mut self) {
        let mut weights: Vec<_> = self.entries.iter().map(|(key, it)| (it.weight, *key)).collect();
        weights.sort_unstable();
        for (_, key) in weights.iter().take(self.entries_max.div_ceil(10)) {
            self.entries.remove(key);
            self.evicted += 1;
        }
        self.entries.values_mut().for_each(|it| it.weight -= it.weight / 64);
        self.aliases.clear();
    }

    /// Writes [evicted, [[role, database, query id, text, calls, errors, rows, rows read, total ns, least ns,
    /// greatest ns, sum of squares]..]] as CBOR, in no order.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut out = Encoder::new(&mut bytes);
        let mut write = || -> Written {
            out.array(2)?.u64(self.evicted)?.array(self.entries.len() as u64)?;
            for it in self.entries.values() {
                out.array(12)?.u32(it.role)?.u32(it.database)?.i64(it.query_id.cast_signed())?;
                out.str(&it.text)?
                    .u64(it.calls)?
                    .u64(it.errors)?
                    .u64(it.rows)?
                    .u64(it.rows_read)?;
                out.u64(it.total_ns)?.u64(it.min_ns)?.u64(it.max_ns)?.f64(it.squares)?;
            }
            Ok(())
        };
        write().expect(WRITES);
        bytes
    }
}
