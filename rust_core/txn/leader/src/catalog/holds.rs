//! Retention holds, as this node has applied them: each keeps the versions from a timestamp on.
//!
//! The control plane writes them as rows of the catalog's group, which every node has.
//!
//! ```text
//! row   timestamp u64 | expiry u64 | text for the control plane       big endian, both of the hybrid clock
//! ```

use phantom_base::sync::{Arc, Mutex};
use phantom_base::{Map, Result, Timestamp};
use phantom_mvcc::Reader;
use phantom_mvcc::key::RelationId;
use phantom_types::{Datum, codec};

/// A hold's timestamp and its expiry.
type Hold = (Timestamp, Timestamp);

/// The holds, by key. Clones share them.
#[derive(Clone, Default)]
pub struct Holds(Arc<Mutex<Map<Vec<u8>, Hold>>>);

fn decode(row: &[u8]) -> Option<Hold> {
    let (at, rest) = row.split_first_chunk()?;
    let timestamp = |bytes: &[u8; 8]| Timestamp(u64::from_be_bytes(*bytes));
    Some((timestamp(at), timestamp(rest.first_chunk()?)))
}

impl Holds {
    /// The timestamp of the oldest hold that has not expired; `MAX` without one.
    pub fn oldest(&self, now: Timestamp) -> Timestamp {
        let holds = self.0.lock();
        let live = holds.values().filter(|(_, expiry)| now < *expiry);
        live.map(|(at, _)| *at).min().unwrap_or(Timestamp::MAX)
    }

    /// The age of that hold in milliseconds; 0 without one.
    pub fn age_ms(&self, now: Timestamp) -> u64 {
        now.ms().saturating_sub(self.oldest(now).ms())
    }

    /// The timestamp of the hold with this name.
    pub fn named(&self, name: &str) -> Option<Timestamp> {
        let mut columns = Vec::new();
        codec::key::encode_column(&Datum::text(name), &mut columns);
        self.0.lock().get(&RelationId::HOLDS.key(&columns)).map(|(at, _)| *at)
    }

    /// Records a written or deleted row.
    pub(super) fn set(&self, key: &[u8], row: Option<&[u8]>) {
        let mut holds = self.0.lock();
        match row.and_then(decode) {
            Some(hold) => holds.insert(key.to_vec(), hold),
            None => holds.remove(key),
        };
    }

    /// Replaces the holds by the stored ones.
    pub(super) fn load(&self, reader: &Reader) -> Result<()> {
        let mut rows = reader.scan(&RelationId::HOLDS.prefix(), &RelationId::HOLDS.end())?;
        let mut stored = Map::new();
        while let Some(entry) = rows.next()? {
            stored.extend(decode(entry.row).map(|hold| (entry.key.to_vec(), hold)));
        }
        *self.0.lock() = stored;
        Ok(())
    }
}
