//! The durable records of commits across groups, and each replica's table of them.
//!
//! A participant logs a *prepared* record when it votes. Resolving a commit replaces that record by
//! an *outcome*, which stays until no other participant can ask for it. An abort deletes the record.
//! The part of a client's PREPARE TRANSACTION is *held*: it is logged without a vote, and again with one.
//! A record's key is its group as a big-endian u64, then the transaction's id.

use std::borrow::Cow;

use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, Read, field};
use phantom_base::sync::{Arc, AtomicUsize, Mutex, Ordering};
use phantom_base::{Error, GroupId, Map, Timestamp, sqlstate};
use phantom_groups::entry::TxnId;
use phantom_groups::{Applied, Observer, Replaced, records_span};
use phantom_lsm::{Batch, Direction, Engine, KeySpan, Keyspace, OpKind, Ops, Span};
use phantom_mvcc::key::{DATA, value_of};
use phantom_mvcc::{Horizon, IntentStatus, Mode};

const KEYSPACE: Keyspace = Keyspace::PREPARED;

/// The approximate memory of a key in a held part, with its entry in the lock table.
const HELD_KEY_BYTES: usize = 256;

type NewRow = Option<Arc<[u8]>>;
type Table = Map<(GroupId, TxnId), Arc<Record>>;

/// One group's record of a transaction that commits across groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The vote while the part is prepared, and the commit timestamp afterwards. A held part does not use it.
    pub timestamp: Timestamp,
    /// All groups that the transaction prepares in, this one included.
    pub participants: Vec<GroupId>,
    /// The prepared part; `None` once it is committed.
    pub part: Option<PreparedPart>,
}

/// Everything that a leader needs to commit a part, or to protect it until then.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PreparedPart {
    /// Whether the transaction's reads must stay valid until it is resolved.
    pub is_serializable: bool,
    /// The rows to write, by storage key, in key order. `None` deletes.
    pub rows: Vec<(Vec<u8>, NewRow)>,
    /// The locks that the part holds. If they are too many, only its table locks, followed by
    /// `UNLISTED_LOCKS`.
    pub locks: Vec<(Vec<u8>, Mode)>,
    /// The timestamps of its intents.
    pub intents: Vec<Timestamp>,
    /// Set if a client has prepared the transaction.
    pub hold: Option<Hold>,
}

/// The state that lets any leader protect a part for long, without delaying unrelated transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hold {
    /// Whether the client's commit has reached the part.
    pub has_voted: bool,
    /// The read set of a serializable transaction.
    pub reads: Vec<KeySpan>,
    /// The keys that the part's intents may have.
    pub intent_keys: Vec<KeySpan>,
    /// The part's entries in `LockTable::removals`.
    pub removals: Vec<Vec<u8>>,
}

/// The fields of a `Record`, then those of its `PreparedPart` and of its `Hold`, each in the order of their struct.
#[derive(Encode, Decode)]
#[cbor(flat)]
enum StoredRecord<'a> {
    #[n(0)]
    Prepared(
        #[n(0)] Timestamp,
        #[cbor(n(1), with = "field")] Cow<'a, [GroupId]>,
        #[n(2)] bool,
        #[cbor(n(3), with = "field")] Cow<'a, [(Vec<u8>, NewRow)]>,
        #[cbor(n(4), with = "field")] Cow<'a, [(Vec<u8>, Mode)]>,
        #[cbor(n(5), with = "field")] Cow<'a, [Timestamp]>,
    ),
    #[n(1)]
    Outcome(#[n(0)] Timestamp, #[cbor(n(1), with = "field")] Cow<'a, [GroupId]>),
    #[n(2)]
    Held(
        #[n(0)] Timestamp,
        #[cbor(n(1), with = "field")] Cow<'a, [GroupId]>,
        #[n(2)] bool,
        #[cbor(n(3), with = "field")] Cow<'a, [(Vec<u8>, NewRow)]>,
        #[cbor(n(4), with = "field")] Cow<'a, [(Vec<u8>, Mode)]>,
        #[cbor(n(5), with = "field")] Cow<'a, [Timestamp]>,
        #[n(6)] bool,
        #[cbor(n(7), with = "field")] Cow<'a, [KeySpan]>,
        #[cbor(n(8), with = "field")] Cow<'a, [KeySpan]>,
        #[cbor(n(9), with = "field")] Cow<'a, [Vec<u8>]>,
    ),
}

cbor::variants!(StoredRecord<'_>, (0, 7) | (1, 3) | (2, 11));

impl Record {
    /// Whether it is a part that waits for its client, and has no vote.
    pub fn is_held(&self) -> bool {
        self.part.as_ref().and_then(|part| part.hold.as_ref()).is_some_and(|hold| !hold.has_voted)
    }

    /// The approximate memory of a part that a client has prepared; 0 for any other record.
    pub fn held_bytes(&self) -> usize {
        let Some(PreparedPart { rows, locks, hold: Some(hold), .. }) = &self.part else { return 0 };
        let rows =
            rows.iter().map(|(key, row)| key.len() + row.as_ref().map_or(0, |bytes| bytes.len()));
        let locks = locks.iter().map(|(key, _)| key.len());
        let reads = hold.reads.iter().map(|(start, end)| start.len() + end.len());
        rows.chain(locks).chain(reads).map(|bytes| bytes + HELD_KEY_BYTES).sum()
    }

    /// The vote of a part that has voted and is not resolved.
    fn vote(&self) -> Option<Timestamp> {
        (self.part.is_some() && !self.is_held()).then_some(self.timestamp)
    }

    /// Adds the record to an entry.
    pub fn put(&self, group: GroupId, txn: TxnId, ops: &mut Batch) {
        ops.put(KEYSPACE, &key_of(group, txn), &self.encode());
    }

    /// Adds the deletion of a record to an entry.
    pub(crate) fn delete(group: GroupId, txn: TxnId, ops: &mut Batch) {
        ops.delete(KEYSPACE, &key_of(group, txn));
    }

    fn encode(&self) -> Vec<u8> {
        let timestamp = self.timestamp;
        let participants = Cow::from(&self.participants);
        let Some(PreparedPart { is_serializable, rows, locks, intents, hold }) = &self.part else {
            return cbor::encode(StoredRecord::Outcome(timestamp, participants));
        };
        let (rows, locks, intents) = (rows.into(), locks.into(), intents.into());
        cbor::encode(match hold {
            None => StoredRecord::Prepared(
                timestamp,
                participants,
                *is_serializable,
                rows,
                locks,
                intents,
            ),
            Some(hold) => StoredRecord::Held(
                timestamp,
                participants,
                *is_serializable,
                rows,
                locks,
                intents,
                hold.has_voted,
                Cow::from(&hold.reads),
                Cow::from(&hold.intent_keys),
                Cow::from(&hold.removals),
            ),
        })
    }

    fn read(value: &[u8]) -> Read<Self> {
        let part = |is_serializable,
                    rows: Cow<'_, [_]>,
                    locks: Cow<'_, [_]>,
                    intents: Cow<'_, [_]>,
                    hold| {
            PreparedPart {
                is_serializable,
                rows: Vec::from(rows),
                locks: Vec::from(locks),
                intents: Vec::from(intents),
                hold,
            }
        };
        let (timestamp, participants, part) = match cbor::decode(value)? {
            StoredRecord::Outcome(timestamp, groups) => (timestamp, groups, None),
            StoredRecord::Prepared(timestamp, groups, is_serializable, rows, locks, intents) => {
                (timestamp, groups, Some(part(is_serializable, rows, locks, intents, None)))
            }
            StoredRecord::Held(
                timestamp,
                groups,
                is_serializable,
                rows,
                locks,
                intents,
                has_voted,
                reads,
                keys,
                removals,
            ) => {
                let hold = Hold {
                    has_voted,
                    reads: reads.into(),
                    intent_keys: keys.into(),
                    removals: removals.into(),
                };
                (timestamp, groups, Some(part(is_serializable, rows, locks, intents, Some(hold))))
            }
        };
        Ok(Self { timestamp, participants: participants.into(), part })
    }
}

impl PreparedPart {
    /// The lock that stands for any number of others. No row has the empty key.
    pub const UNLISTED_LOCKS: (Vec<u8>, Mode) = (Vec::new(), Mode::KeyShare);

    /// The part's write of a key, if it has one.
    pub fn write_of(&self, key: &[u8]) -> Option<&(Vec<u8>, NewRow)> {
        self.rows.get(self.rows.binary_search_by(|(row_key, _)| row_key.as_slice().cmp(key)).ok()?)
    }

    /// Whether it holds locks that it does not list.
    pub fn has_unlisted_locks(&self) -> bool {
        self.locks.last().is_some_and(|(key, _)| key.is_empty())
    }
}

/// Writes the end of a part: its rows and its outcome if it commits, else the end of its record.
pub(crate) fn write_resolution(
    (group, txn): (GroupId, TxnId),
    record: Option<&Record>,
    commit: Option<Timestamp>,
    ops: &mut Batch,
) {
    let part = record.and_then(|record| record.part.as_ref());
    for at in part.iter().flat_map(|part| &part.intents) {
        commit.map_or(IntentStatus::Aborted, IntentStatus::Committed).write(group, *at, ops);
    }
    let (Some(record), Some(part), Some(commit)) = (record, part, commit) else {
        return Record::delete(group, txn, ops);
    };
    for (key, row) in &part.rows {
        match row {
            Some(row) => ops.put_at(Keyspace(DATA), key, commit.0, &value_of(row)),
            None => ops.delete_at(Keyspace(DATA), key, commit.0),
        };
    }
    let participants = record.participants.clone();
    Record { timestamp: commit, participants, part: None }.put(group, txn, ops);
}

fn key_of(group: GroupId, txn: TxnId) -> Vec<u8> {
    [&group.0.to_be_bytes()[..], &txn].concat()
}

fn parse_key(key: &[u8]) -> Option<(GroupId, TxnId)> {
    let (group, txn) = key.split_first_chunk::<8>()?;
    Some((GroupId(u64::from_be_bytes(*group)), txn.try_into().ok()?))
}

/// The records that this node has applied, of all groups. Clones share one table.
#[derive(Clone)]
pub struct Records {
    table: Arc<Mutex<Table>>,
    /// Keeps garbage collection and reads of replicas below the votes of prepared parts.
    horizon: Arc<Horizon>,
    held_bytes: Arc<AtomicUsize>,
}

impl Records {
    /// An empty table.
    pub fn new(horizon: Arc<Horizon>) -> Self {
        Self { table: Arc::default(), horizon, held_bytes: Arc::default() }
    }

    /// Reads a group's records from the engine, while none of its entries are applied.
    ///
    /// # Errors
    /// `XX001` for a record that does not decode.
    pub fn load(&self, engine: &Engine, group: GroupId) -> Result<(), Error> {
        let failed = |error: phantom_lsm::Error| Error::new(error.sqlstate(), error.to_string());
        let at = engine.complete_snapshot();
        let (start, end) = records_span(group);
        let span = Span { start: Some(&start), end: Some(&end) };
        let rows = engine.scan(&at, KEYSPACE, span, Direction::Forward);
        let mut rows = rows.map_err(failed)?;
        while let Some((key, value)) = rows.next().map_err(failed)? {
            let (Some(name), Ok(record)) = (parse_key(key), Record::read(value)) else {
                let message = "the record of a prepared transaction is damaged";
                return Err(Error::new(sqlstate::DATA_CORRUPTED, message));
            };
            self.set(name, Some(record));
        }
        Ok(())
    }

    /// The record of a transaction in a group.
    pub fn get(&self, group: GroupId, txn: TxnId) -> Option<Arc<Record>> {
        self.table.lock().get(&(group, txn)).cloned()
    }

    /// The prepared parts of a group.
    pub fn prepared(&self, group: GroupId) -> Vec<(TxnId, Arc<Record>)> {
        let table = self.table.lock();
        let of_group = table.range((group, [0; 16])..=(group, [0xFF; 16]));
        let prepared = of_group.filter(|(_, record)| record.part.is_some());
        prepared.map(|((_, txn), record)| (*txn, Arc::clone(record))).collect()
    }

    /// The records that `is_wanted` selects.
    pub fn select(
        &self,
        is_wanted: impl Fn(GroupId, &Record) -> bool,
    ) -> Vec<(TxnId, Arc<Record>)> {
        let table = self.table.lock();
        let wanted = table.iter().filter(|((group, _), record)| is_wanted(*group, record));
        wanted.map(|((_, txn), record)| (*txn, Arc::clone(record))).collect()
    }

    /// The number of parts that have voted, and the number of outcomes.
    pub fn counts(&self) -> (usize, usize) {
        let table = self.table.lock();
        let prepared = table.values().filter(|record| record.vote().is_some()).count();
        (prepared, table.values().filter(|record| record.part.is_none()).count())
    }

    /// The sum of `Record::held_bytes`.
    pub fn held_bytes(&self) -> usize {
        self.held_bytes.load(Ordering::Relaxed)
    }

    /// How many intents belong to held parts.
    pub fn held_intents(&self) -> usize {
        let table = self.table.lock();
        let held = table.values().filter(|record| record.is_held());
        held.flat_map(|record| &record.part).map(|part| part.intents.len()).sum()
    }

    /// Whether there is no record.
    pub fn is_empty(&self) -> bool {
        self.table.lock().is_empty()
    }

    fn set(&self, name: (GroupId, TxnId), record: Option<Record>) {
        if let Some(vote) = record.as_ref().and_then(Record::vote) {
            self.horizon.set_prepared(name.0, vote, true);
        }
        self.held_bytes.fetch_add(record.as_ref().map_or(0, Record::held_bytes), Ordering::Relaxed);
        let before = match record {
            Some(record) => self.table.lock().insert(name, Arc::new(record)),
            None => self.table.lock().remove(&name),
        };
        self.held_bytes
            .fetch_sub(before.as_deref().map_or(0, Record::held_bytes), Ordering::Relaxed);
        if let Some(vote) = before.as_deref().and_then(Record::vote) {
            self.horizon.set_prepared(name.0, vote, false);
        }
    }
}

impl Observer for Records {
    fn applied(&mut self, applied: &Applied<'_>) {
        let ops = Ops::new(applied.batch.ops).map(|op| op.expect("a batch was checked before"));
        for op in ops.filter(|op| op.keyspace == KEYSPACE) {
            let name = parse_key(op.key).expect("leaders write valid keys");
            let record = (op.kind == OpKind::Put).then(|| Record::read(op.value));
            self.set(name, record.transpose().expect("leaders write valid records"));
        }
    }

    fn forget(&mut self, gid: GroupId) {
        for (txn, _) in self.select(|group, _| group == gid) {
            self.set((gid, txn), None);
        }
    }

    fn reload(&mut self, replaced: &Replaced<'_>) -> Result<(), Error> {
        self.load(replaced.engine, replaced.gid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_keep_their_bytes() {
        let part = PreparedPart {
            is_serializable: true,
            rows: vec![(vec![1], Some([2].into())), (vec![3], None)],
            locks: vec![(vec![1], Mode::Update)],
            intents: vec![Timestamp(6)],
            hold: None,
        };
        let participants = vec![GroupId(3), GroupId(4)];
        let prepared = Record { timestamp: Timestamp(7), participants, part: Some(part) };
        let outcome = Record { timestamp: Timestamp(9), part: None, ..prepared.clone() };
        let hold = Hold {
            has_voted: false,
            reads: vec![(vec![1], vec![2])],
            intent_keys: vec![(vec![3], vec![4])],
            removals: vec![vec![5]],
        };
        let waiting = Record {
            part: Some(PreparedPart { hold: Some(hold), ..PreparedPart::default() }),
            ..prepared.clone()
        };
        let kept: [&[u8]; 3] = [
            b"\x87\x00\x07\x82\x03\x04\xf5\x82\x82\x41\x01\x41\x02\x82\x41\x03\xf6\x81\x82\x41\x01\x03\x81\x06",
            b"\x83\x01\x09\x82\x03\x04",
            b"\x8b\x02\x07\x82\x03\x04\xf4\x80\x80\x80\xf4\x81\x82\x41\x01\x41\x02\x81\x82\x41\x03\x41\x04\x81\x41\x05",
        ];
        for (record, kept) in [prepared, outcome, waiting].into_iter().zip(kept) {
            assert_eq!(record.encode(), kept);
            assert_eq!(Record::read(kept).ok(), Some(record));
        }
    }
}
