//! Row lookups, the encoding of result rows for gateways, and reads and writes of system rows.

use std::borrow::Cow;

use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_base::{Error, Result, Term, Timestamp};
use phantom_catalog::{Object, Table};
use phantom_executor::{StoredRow, concurrent_update};
use phantom_lsm::Cached;
use phantom_memory::Share;
use phantom_mvcc::key::{FIRST_SET, RelationId};
use phantom_mvcc::{BufferedRow, Overlay, Reader, Reads, RequestId, View, ViewRow};
use phantom_types::{Batch, ValueRef};

use super::active::{Answer, Job, Stage, TaskOutput};
use super::commit::{Put, await_guard, guard_of_statement};
use super::shared::stale_schema;
use super::transactions::listings::ListingCheck;
use super::transactions::outcomes;
use super::transactions::snapshots::StorageCheck;
use super::transactions::stored_writes::StoredWritesCheck;
use super::work::{Expected, Reply, RowPut, RowSpan, Rows, SystemRows};
use super::{Context, GroupLeader, Shared};
use crate::catalog::{number_key, schema_row};
use crate::columns;

/// The minimum size of every part of a result but the last, in bytes. A part exceeds it by less than a row.
const PART_BYTES: usize = 256 << 10;

/// The most bytes that the node's thread copies itself. A worker copies more: 16 MiB of rows take some
/// milliseconds.
pub(super) const INLINE_BYTES_MAX: usize = 1 << 20;

/// The data that a lookup returns for each row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LookupData {
    /// The row's bytes. The lookup stops if all rows together exceed `restart_bytes`, and fails beyond `bytes_max`.
    Rows { restart_bytes: usize, bytes_max: usize },
    /// Only the version, to validate an earlier read.
    Versions,
}

impl LookupData {
    /// Copies the requested data of a row.
    fn of(self, row: &ViewRow<'_>) -> StoredRow {
        let bytes = match self {
            Self::Rows { .. } => row.bytes().to_vec(),
            Self::Versions => Vec::new(),
        };
        StoredRow { bytes, version: row.version() }
    }
}

/// The checks before a lookup. They may read the disk, so a worker runs them.
#[derive(Default)]
pub(super) struct Checks {
    /// Sorted timestamps of other transactions' intents, which must not cover the keys.
    pub open_intents: Vec<Timestamp>,
    pub storage: StorageCheck,
    /// The newest rows, if the lookup reads a snapshot whose rows must not have changed since.
    pub newest: Option<Box<View>>,
    pub reuse: Option<Box<ReuseCheck>>,
    pub reads: Option<Box<StoredWritesCheck>>,
    pub listing: Option<Box<ListingCheck>>,
    /// Plain reads, with a view of their marks.
    pub unlocked_reads: Option<Box<(Arc<super::UnlockedReads>, View)>>,
}

/// Looks for a key that another transaction has freed since the snapshot. Such a key must not get an intent, because
/// reads notice a `reused_key` only among buffered rows.
pub(super) struct ReuseCheck {
    pub snapshot: View,
    /// The keys that the request may insert.
    pub keys: Vec<Vec<u8>>,
    pub has_found: Arc<AtomicBool>,
}

impl ReuseCheck {
    /// Whether the cached rows alone show that no key was freed.
    pub fn passes_cached(&self, newest: &View) -> bool {
        self.keys.iter().all(|key| {
            matches!(self.snapshot.get_cached(key), Ok(Cached::Hit(None)))
                || matches!(newest.get_cached(key), Ok(Cached::Hit(Some(_))))
        })
    }

    fn run(&self, newest: &View) -> Result<()> {
        for key in &self.keys {
            if self.snapshot.get(key)?.is_some() && newest.get(key)?.is_none() {
                self.has_found.store(true, Ordering::Relaxed);
            }
        }
        Ok(())
    }
}

impl Checks {
    pub fn is_empty(&self) -> bool {
        self.open_intents.is_empty()
            && self.storage.is_empty()
            && self.newest.is_none()
            && self.reuse.is_none()
            && self.reads.is_none()
            && self.listing.is_none()
            && self.unlocked_reads.is_none()
    }

    /// Returns the timestamp of intents that cover one of the keys, if any do.
    ///
    /// # Errors
    /// `40001` if a row or its table's storage has changed since the snapshot of `view`.
    pub fn run(&self, view: &View, keys: &[Vec<u8>]) -> Result<Option<Timestamp>> {
        self.storage.run(view.stored())?;
        if let Some(reads) = &self.reads {
            reads.run()?;
        }
        if let Some((reads, marks)) = self.unlocked_reads.as_deref() {
            reads.check(marks)?;
        }
        if let Some(listing) = &self.listing {
            listing.run()?;
        }
        if let Some(reuse) = &self.reuse {
            reuse.run(view)?;
        }
        if let Some(newest) = &self.newest {
            for key in keys {
                if is_changed(newest.get(key)?.as_ref(), view.get(key)?.as_ref()) {
                    return Err(concurrent_update());
                }
            }
        }
        view.intents_over(keys, &self.open_intents)
    }
}

/// Whether a row that a snapshot sees was updated or deleted since.
fn is_changed(now: Option<&ViewRow<'_>>, then: Option<&ViewRow<'_>>) -> bool {
    then.is_some_and(|then| now.is_none_or(|now| now.version() != then.version()))
}

/// Whether any of the rows has changed since the snapshot, if that is known without I/O.
pub(super) fn is_changed_cached(newest: &View, snapshot: &View, keys: &[Vec<u8>]) -> Cached<bool> {
    for key in keys {
        let (Ok(Cached::Hit(now)), Ok(Cached::Hit(then))) =
            (newest.get_cached(key), snapshot.get_cached(key))
        else {
            return Cached::Miss;
        };
        if is_changed(now.as_ref(), then.as_ref()) {
            return Cached::Hit(true);
        }
    }
    Cached::Hit(false)
}

/// Looks up keys without I/O. Returns `None` on a cache miss, or if the rows are too large to copy on the
/// node's thread.
pub(super) fn fetch_cached(
    view: &View,
    keys: &[Vec<u8>],
    wanted: LookupData,
) -> Result<Option<Vec<Option<StoredRow>>>> {
    let mut found = Vec::with_capacity(keys.len());
    let mut bytes = 0;
    for key in keys {
        let Cached::Hit(row) = view.get_cached(key)? else { return Ok(None) };
        if wanted != LookupData::Versions {
            bytes += row.as_ref().map_or(0, |row| row.bytes().len());
        }
        if bytes > INLINE_BYTES_MAX {
            return Ok(None);
        }
        found.push(row.as_ref().map(|row| wanted.of(row)));
    }
    Ok(Some(found))
}

/// Looks up keys, reading from disk if necessary. The copied rows are charged to `memory`.
///
/// # Errors
/// `53200` if the rows exceed the limit in `wanted` or the node's memory budget.
pub(super) fn fetch(
    view: &View,
    keys: &[Vec<u8>],
    wanted: LookupData,
    mut memory: Share,
) -> Result<TaskOutput> {
    let mut found = Vec::with_capacity(keys.len());
    let mut bytes = 0;
    for key in keys {
        let row = view.get(key)?;
        if let LookupData::Rows { restart_bytes, bytes_max } = wanted {
            bytes += row.as_ref().map_or(0, |row| row.bytes().len());
            if bytes > restart_bytes {
                return Ok(TaskOutput::LargeRows(bytes));
            }
            memory.resize(bytes)?;
            if bytes > bytes_max {
                return Err(Error::new(phantom_base::sqlstate::OUT_OF_MEMORY, "out of memory")
                    .with_detail(format!("The rows that it reads take over {bytes_max} bytes."))
                    .with_hint("Read fewer rows at once."));
            }
        }
        found.push(row.as_ref().map(|row| wanted.of(row)));
    }
    Ok(TaskOutput::Fetched(Ok((found, memory))))
}

/// Packages result rows: unchanged for a local gateway, encoded for a remote one.
pub(super) fn rows_for(is_local: bool, batch: Batch) -> Vec<Rows> {
    if batch.is_empty() {
        return Vec::new();
    }
    if is_local { vec![Rows::Local(batch)] } else { encode_rows(&batch) }
}

/// Encodes a batch in parts of about `PART_BYTES`.
fn encode_rows(batch: &Batch) -> Vec<Rows> {
    let rows: Vec<usize> = batch.selection().iter().collect();
    let encoded = |rows: &[usize]| {
        let mut bytes = Vec::with_capacity(batch.size_bytes().min(2 * PART_BYTES));
        columns::encode(batch, rows, &mut bytes);
        Rows::Remote { count: rows.len() as u64, bytes }
    };
    if batch.size_bytes() <= PART_BYTES {
        return vec![encoded(&rows)];
    }
    let mut parts = Vec::new();
    let (mut start, mut bytes) = (0, 0);
    for (position, row) in rows.iter().enumerate() {
        bytes +=
            batch.columns().iter().map(|column| value_bytes(column.value(*row))).sum::<usize>();
        if bytes >= PART_BYTES || position + 1 == rows.len() {
            parts.extend(rows.get(start..=position).map(encoded));
            (start, bytes) = (position + 1, 0);
        }
    }
    parts
}

fn value_bytes(value: ValueRef<'_>) -> usize {
    match value {
        ValueRef::Text(text) => text.len(),
        ValueRef::Numeric(number) => number.size_bytes(),
        _ => size_of::<u64>(),
    }
}

fn relation(id: u64) -> RelationId {
    RelationId { set: (id >> 32) as u32, number: (id & 0xFFFF_FFFF) as u32 }
}

fn bounds(span: &RowSpan) -> (Vec<u8>, Vec<u8>) {
    let relation = relation(span.relation);
    match &span.key {
        Some(key) => {
            let start = relation.key(key);
            // Keys are prefix-free, so nothing stands between a key and its successor.
            let mut end = start.clone();
            end.push(0);
            (start, end)
        }
        None => (relation.prefix().to_vec(), relation.end().to_vec()),
    }
}

/// One span that covers all of `spans`.
pub(super) fn reads(spans: &[RowSpan]) -> Reads {
    let bounds: Vec<(Vec<u8>, Vec<u8>)> = spans.iter().map(bounds).collect();
    let start = bounds.iter().map(|(start, _)| start.clone()).min().unwrap_or_default();
    let end = bounds.into_iter().map(|(_, end)| end).max().unwrap_or_default();
    Reads::Span(start, end)
}

/// The keys of the puts that write to the relation `target`.
pub(super) fn keys_of(puts: &[RowPut], target: RelationId) -> impl Iterator<Item = &[u8]> {
    puts.iter().filter(move |put| relation(put.relation) == target).map(|put| &*put.key)
}

/// Whether puts replace descriptors and only hold their schema keys, as VALIDATE CONSTRAINT does.
pub(super) fn keep_versions(puts: &[RowPut]) -> bool {
    let mut written = puts.iter().filter(|put| !matches!(put.expected, Expected::Held(_)));
    written.all(|put| relation(put.relation) == RelationId::TABLES)
        && keys_of(puts, RelationId::TABLES).next().is_some()
}

/// Rejects malformed catalog rows before they are proposed, because no replica could apply them.
///
/// # Errors
/// `22023` for a descriptor or schema key that does not decode, or whose key is another object's.
pub(super) fn check(puts: &[RowPut]) -> Result<()> {
    for put in puts {
        let (relation, Some(value)) = (relation(put.relation), &put.value) else { continue };
        let oid = if relation == RelationId::TABLES {
            Object::decode(value).ok().map(|object| object.oid())
        } else if relation == RelationId::schema(relation.set) {
            schema_row(value).map(|(_, oid)| oid)
        } else {
            continue;
        };
        if oid.is_none_or(|oid| number_key(oid) != put.key) {
            let message = format!("relation {relation:?} is not part of the catalog");
            return Err(Error::new(phantom_base::sqlstate::INVALID_PARAMETER_VALUE, message));
        }
    }
    Ok(())
}

/// The storage keys of the rows to write.
pub(super) fn keys(puts: &[RowPut]) -> Vec<Vec<u8>> {
    puts.iter().map(|put| relation(put.relation).key(&put.key)).collect()
}

impl GroupLeader {
    /// A reader of a table at a barrier that has just opened. Returns `None` if the read would have to wait
    /// for this leader to become ready, or be bound again. The caller must also check each key with
    /// `is_committing`.
    pub fn reader_at_once(
        &self,
        shared: &Shared,
        table: &Table,
        (timestamp, term): (Timestamp, Term),
    ) -> Option<Reader> {
        let version = shared.catalog.schema_version(self.set(), table.oid, &Overlay::default());
        if self.term != Some(term) || !self.is_ready || version != Some(table.version) {
            return None;
        }
        let reading = shared.horizon.read(self.group, timestamp, &Arc::default())?;
        Some(Reader::new(Arc::clone(&shared.engine), reading))
    }

    /// Whether a read of a key at `timestamp` would wait for a commit in flight or a prepared part.
    pub fn is_committing(&self, key: &[u8], timestamp: Timestamp) -> bool {
        self.lock_table.is_committing(key, timestamp) || self.shards.prepared.has_decided(key)
    }

    pub(super) fn system_rows(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        rows: Result<SystemRows>,
    ) {
        match rows {
            Ok(rows) => {
                let active = self.end(request);
                context.reply(active.origin, Reply::SystemRows(rows));
            }
            Err(error) => self.fail(context, request, error),
        }
    }

    /// Checks the precondition of each system row, then writes the rows.
    pub(super) fn rows_checked(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        found: &[Option<StoredRow>],
    ) {
        let active = &self.active[request];
        let stays_open = active.scope.stays_open();
        let Job::WriteRows(puts) = &active.job else { unreachable!("the caller matched the job") };
        let is_held = |put: &RowPut| matches!(put.expected, Expected::Held(_));
        // Rows that are copied or validated under a schema key are complete only if that lock lasts until the
        // commit. The grant makes the commit fail if a new leader has let writers in.
        let changes_schema = |(put, found): (&RowPut, &Option<StoredRow>)| {
            let relation = relation(put.relation);
            // Deleting a shard's schema key also counts: its lock protects the rows while they are
            // copied elsewhere.
            let is_guard = put.value.is_some() || relation.set > FIRST_SET;
            relation == RelationId::schema(relation.set) && found.is_some() && is_guard
        };
        let locks_rows = puts.iter().any(is_held) || puts.iter().zip(found).any(changes_schema);

        // Only the precondition `Unused` needs the current time.
        let now = if puts.iter().any(|put| put.expected == Expected::Unused) {
            match context.replica.next_timestamp() {
                Some(now) => now,
                None => return self.await_timestamp(context, request, None),
            }
        } else {
            Timestamp::MIN
        };

        // Check the preconditions. Then return the writes to the transaction, or propose them.
        let mut answer = Answer { count: puts.len() as u64, locks_rows, ..Answer::default() };
        let written = puts.iter().zip(found).filter(|(put, _)| !is_held(put));
        let unmet = puts
            .iter()
            .zip(found)
            .find_map(|(put, found)| unmet_precondition(put, found.as_ref(), now));
        if let Some(error) = unmet {
            self.confirm_and_reply(context, request, true, Err(error));
        } else if let Some(guard) = guard_of_statement(
            self,
            request,
            written.clone().map(|(put, _)| relation(put.relation).key(&put.key)),
        ) {
            await_guard(self, context, request, guard, None);
        } else if stays_open {
            let to_buffered_write = |(put, found): (&RowPut, &Option<StoredRow>)| {
                let row = put.value.as_deref().map(Arc::from);
                (
                    relation(put.relation).key(&put.key),
                    BufferedRow { row, seen: version(found.as_ref()) },
                )
            };
            answer.writes_to_buffer = written.map(to_buffered_write).collect();
            // Confirm leadership: a deposed leader may have read stale rows.
            self.ask_barrier(context, request, Stage::Confirm(Ok(answer)));
        } else {
            let put = |(put, _): (&RowPut, _)| {
                let row = put.value.clone().map(Cow::Owned);
                Put { key: relation(put.relation).key(&put.key), row }
            };
            let writes: Vec<Put<'_>> = written.map(put).collect();
            self.propose(context, request, &[], &writes, answer);
        }
    }
}

fn version(found: Option<&StoredRow>) -> Timestamp {
    found.map_or(Timestamp::MIN, |row| row.version)
}

/// The error for a put whose precondition does not hold, if any.
fn unmet_precondition(put: &RowPut, found: Option<&StoredRow>, now: Timestamp) -> Option<Error> {
    match &put.expected {
        Expected::Anything => None,
        Expected::Version(seen) => (*seen != version(found).0).then(|| {
            let message = "a system row was changed concurrently";
            Error::new(phantom_base::sqlstate::SERIALIZATION_FAILURE, message)
        }),
        // The stored descriptor, or the one from a gateway of 0.3.0, may be in an earlier format.
        Expected::Row(Some(row)) if relation(put.relation) == RelationId::TABLES => {
            let in_current_format = |bytes: &[u8]| Some(Object::decode(bytes).ok()?.encode());
            let stored = found.and_then(|found| in_current_format(&found.bytes));
            (stored.is_none() || stored != in_current_format(row)).then(stale_schema)
        }
        Expected::Row(row) => (row.as_deref() != found.map(|row| &*row.bytes)).then(stale_schema),
        Expected::Held(row) => {
            found.map_or(!row.is_empty(), |found| found.bytes != *row).then(stale_schema)
        }
        Expected::Unused => outcomes::already_committed(version(found), now),
    }
}

/// Reads system rows, waiting for the disk.
///
/// # Errors
/// Any storage error.
pub(super) fn scan(reader: &Reader, spans: &[RowSpan]) -> Result<SystemRows> {
    let mut all = Vec::with_capacity(spans.len());
    for span in spans {
        let (start, end) = bounds(span);
        let mut rows = Vec::new();
        let mut iter = reader.scan(&start, &end)?;
        while let Some(entry) = iter.next()? {
            rows.push((entry.row.to_vec(), entry.version.0));
        }
        all.push(rows);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use phantom_types::{Column, Datum, TypeId};

    use super::*;

    fn put(relation: RelationId, key: u32, value: &[u8]) -> RowPut {
        let relation = u64::from(relation.set) << 32 | u64::from(relation.number);
        let expected = Expected::Anything;
        RowPut { relation, key: number_key(key), value: Some(value.to_vec()), expected }
    }

    #[test]
    fn rows_that_no_replica_could_apply_are_refused_before_they_are_written() {
        let schema = RelationId::schema(phantom_mvcc::key::FIRST_SET);
        let version_1_of_7 = [0, 0, 0, 1, 0, 0, 0, 7];
        assert_eq!(check(&[put(schema, 7, &version_1_of_7)]), Ok(()));
        assert_eq!(check(&[put(RelationId::NODES, 7, b"anything")]), Ok(()));
        for bad in [
            put(RelationId::TABLES, 7, b"no descriptor"),
            put(schema, 8, &version_1_of_7),
            put(schema, 7, &[0, 0, 0, 1]),
        ] {
            assert!(check(&[bad]).is_err());
        }
    }

    #[test]
    fn an_expected_descriptor_is_compared_in_any_format() {
        // The table `s.t` without columns, in format 1.
        let in_format_1 =
            |version| vec![0x8B, 1, 7, version, 8, 1, 0, 0x61, b's', 0x61, b't', 0x80, 0x80, 0x60];
        let in_current_format = |version| Object::decode(&in_format_1(version)).unwrap().encode();
        let is_met = |expected, bytes| {
            let expected = Expected::Row(Some(expected));
            let write = RowPut { expected, ..put(RelationId::TABLES, 7, b"") };
            let found = StoredRow { bytes, version: Timestamp::MIN };
            unmet_precondition(&write, Some(&found), Timestamp::MIN).is_none()
        };
        assert!(is_met(in_format_1(1), in_current_format(1)));
        assert!(is_met(in_current_format(1), in_format_1(1)));
        assert!(!is_met(in_format_1(1), in_current_format(2)));
    }

    #[test]
    fn rows_travel_in_parts_whatever_their_sizes() {
        let texts = [1, PART_BYTES / 2, PART_BYTES, 5, 3 * PART_BYTES, 7].map(|n| "x".repeat(n));
        let mut column = Column::with_capacity(TypeId::TEXT, texts.len());
        for text in &texts {
            column.push(&Datum::text(text));
        }
        let parts = encode_rows(&Batch::new(vec![column], texts.len()));
        let counted = |rows: &Rows| match rows {
            Rows::Remote { count, .. } => *count,
            Rows::Local(_) => panic!("it travels"),
        };
        let counts: Vec<u64> = parts.iter().map(counted).collect();
        assert_eq!(counts, [3, 2, 1]);
        let largest = texts.iter().map(String::len).max().unwrap();
        assert!(parts.iter().all(|rows| rows.size_bytes() < PART_BYTES + largest + 64));
        assert!(rows_for(false, Batch::new(vec![], 0)).is_empty());
    }
}
