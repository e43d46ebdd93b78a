//! The durable records of commits across groups, and each replica's table of them.
//!
//! A participant logs a *prepared* record when it votes. Resolving a commit replaces that record by
//! an *outcome*, which stays until no other participant can ask for it. An abort deletes the record.
//! The part of a client's PREPARE TRANSACTION is *held*: it is logged without a vote, and again with one.
//!
//! ```text
//! key       group u64, big endian | transaction id, 16 bytes
//! prepared  [0, vote, [participant..], is serializable, [[key, row | null]..], [[key, mode]..], [intents..]]
//! outcome   [1, commit timestamp, [participant..]]
//! held      [2, timestamp, the other fields of a prepared record, has voted, [read..], [span of intents..], [deleted key..]]
//! ```

use minicbor::decode::Error as DecodeError;
use minicbor::{Decoder, Encoder};
use phantom_base::sync::{Arc, AtomicUsize, Mutex, Ordering};
use phantom_base::{Error, GroupId, Map, Timestamp, sqlstate};
use phantom_groups::entry::TxnId;
use phantom_groups::{Applied, Observer, Replaced, records_span};
use phantom_lsm::{Batch, Direction, Engine, KeySpan, Keyspace, OpKind, Ops, Span};
use phantom_mvcc::key::{DATA, value_of};
use phantom_mvcc::{Fate, Horizon, Mode};

use crate::cbor::{
    Out, Read, WRITES, Written, counted, expect_fields, list, maybe, read_mode, write_list,
    write_maybe,
};

const KEYSPACE: Keyspace = Keyspace::PREPARED;

/// The approximate memory of a key in a held part, with its entry in the lock table.
const HELD_KEY_BYTES: usize = 256;

type NewRow = Option<Arc<[u8]>>;
type Table = Map<(GroupId, TxnId), Arc<Record>>;

/// One group's record of a transaction that commits across groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The vote while the part is prepared, and the commit timestamp afterwards. A held part does not use it.
    pub stamp: Timestamp,
    /// All groups that the transaction prepares in, this one included.
    pub participants: Vec<GroupId>,
    /// The prepared part; `None` once it is committed.
    pub part: Option<Part>,
}

/// Everything that a leader needs to commit a part, or to protect it until then.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Part {
    /// Whether the transaction's reads must stay valid until it is resolved.
    pub is_serializable: bool,
    /// The rows to write, by whole key, in key order. `None` deletes.
    pub rows: Vec<(Vec<u8>, NewRow)>,
    /// The locks that it holds. If they are too many, only those of tables, and `UNLISTED_LOCKS`.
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
    /// The keys that its intents may have.
    pub intent_keys: Vec<KeySpan>,
    /// Its entries in `Admissions::removals`.
    pub removals: Vec<Vec<u8>>,
}

impl Hold {
    fn write(&self, out: &mut Out<'_>) -> Written {
        out.bool(self.has_voted)?;
        for spans in [&self.reads, &self.intent_keys] {
            write_list(spans, out, |(start, end), out| {
                out.array(2)?.bytes(start)?.bytes(end).map(drop)
            })?;
        }
        write_list(&self.removals, out, |key, out| out.bytes(key).map(drop))
    }

    fn read(input: &mut Decoder<'_>) -> Read<Self> {
        let span = |input: &mut Decoder<'_>| {
            expect_fields(input, 2)?;
            Ok((input.bytes()?.to_vec(), input.bytes()?.to_vec()))
        };
        Ok(Self {
            has_voted: input.bool()?,
            reads: list(input, span)?,
            intent_keys: list(input, span)?,
            removals: list(input, |input| input.bytes().map(<[u8]>::to_vec))?,
        })
    }
}

impl Record {
    /// Whether it is a part that waits for its client, and has no vote.
    pub fn is_held(&self) -> bool {
        self.part.as_ref().and_then(|part| part.hold.as_ref()).is_some_and(|hold| !hold.has_voted)
    }

    /// The approximate memory of a part that a client has prepared; 0 for any other record.
    pub fn held_bytes(&self) -> usize {
        let Some(Part { rows, locks, hold: Some(hold), .. }) = &self.part else { return 0 };
        let rows = rows.iter().map(|(key, row)| key.len() + row.as_ref().map_or(0, |it| it.len()));
        let locks = locks.iter().map(|(key, _)| key.len());
        let reads = hold.reads.iter().map(|(start, end)| start.len() + end.len());
        rows.chain(locks).chain(reads).map(|bytes| bytes + HELD_KEY_BYTES).sum()
    }

    /// The vote of a part that has voted and is not resolved.
    fn vote(&self) -> Option<Timestamp> {
        (self.part.is_some() && !self.is_held()).then_some(self.stamp)
    }

    /// Adds the record to an entry.
    pub fn put(&self, group: GroupId, txn: TxnId, ops: &mut Batch) {
        let mut value = Vec::new();
        self.write(&mut Encoder::new(&mut value)).expect(WRITES);
        ops.put(KEYSPACE, &key_of(group, txn), &value);
    }

    /// Adds the deletion of a record to an entry.
    pub(crate) fn delete(group: GroupId, txn: TxnId, ops: &mut Batch) {
        ops.delete(KEYSPACE, &key_of(group, txn));
    }

    fn write(&self, out: &mut Out<'_>) -> Written {
        let (fields, tag) = match &self.part {
            Some(Part { hold: None, .. }) => (7, 0),
            None => (3, 1),
            Some(_) => (11, 2),
        };
        out.array(fields)?.u8(tag)?.u64(self.stamp.0)?.array(self.participants.len() as u64)?;
        for group in &self.participants {
            out.u64(group.0)?;
        }
        let Some(part) = &self.part else { return Ok(()) };
        out.bool(part.is_serializable)?.array(part.rows.len() as u64)?;
        for (key, row) in &part.rows {
            write_maybe(row.as_deref(), out.array(2)?.bytes(key)?)?;
        }
        out.array(part.locks.len() as u64)?;
        for (key, mode) in &part.locks {
            out.array(2)?.bytes(key)?.u8(*mode as u8)?;
        }
        out.array(part.intents.len() as u64)?;
        part.intents.iter().try_for_each(|at| out.u64(at.0).map(drop))?;
        part.hold.as_ref().map_or(Ok(()), |hold| hold.write(out))
    }

    fn read(value: &[u8]) -> Read<Self> {
        let input = &mut Decoder::new(value);
        let (is_prepared, has_hold) = match (counted(input)?, input.u8()?) {
            (7, 0) => (true, false),
            (3, 1) => (false, false),
            (11, 2) => (true, true),
            (fields, tag) => {
                return Err(DecodeError::message(format!(
                    "unknown record {tag} with {fields} fields"
                )));
            }
        };
        let stamp = Timestamp(input.u64()?);
        let participants = list(input, |input| input.u64().map(GroupId))?;
        let part = is_prepared.then(|| Part::read(input, has_hold)).transpose()?;
        Ok(Self { stamp, participants, part })
    }
}

impl Part {
    /// The lock that stands for any number of others. No row has the empty key.
    pub const UNLISTED_LOCKS: (Vec<u8>, Mode) = (Vec::new(), Mode::KeyShare);

    /// Its write of a key, if it has one.
    pub fn write_of(&self, key: &[u8]) -> Option<&(Vec<u8>, NewRow)> {
        self.rows.get(self.rows.binary_search_by(|(of, _)| of.as_slice().cmp(key)).ok()?)
    }

    /// Whether it holds locks that it does not list.
    pub fn has_unlisted_locks(&self) -> bool {
        self.locks.last().is_some_and(|(key, _)| key.is_empty())
    }

    fn read(input: &mut Decoder<'_>, has_hold: bool) -> Read<Self> {
        let is_serializable = input.bool()?;
        let rows = list(input, |input| {
            expect_fields(input, 2)?;
            Ok((input.bytes()?.to_vec(), maybe(input, |input| input.bytes().map(Arc::from))?))
        })?;
        let locks = list(input, |input| {
            expect_fields(input, 2)?;
            Ok((input.bytes()?.to_vec(), read_mode(input)?))
        })?;
        let intents = list(input, |input| input.u64().map(Timestamp))?;
        let hold = has_hold.then(|| Hold::read(input)).transpose()?;
        Ok(Self { is_serializable, rows, locks, intents, hold })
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
        commit.map_or(Fate::Aborted, Fate::Committed).write(group, *at, ops);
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
    Record { stamp: commit, participants, part: None }.put(group, txn, ops);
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
    /// Holds collection and replica reads back below prepared parts.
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

    /// How many parts with a vote and how many outcomes there are.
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
        let part = Part {
            is_serializable: true,
            rows: vec![(vec![1], Some([2].into())), (vec![3], None)],
            locks: vec![(vec![1], Mode::Update)],
            intents: vec![Timestamp(6)],
            hold: None,
        };
        let participants = vec![GroupId(3), GroupId(4)];
        let prepared = Record { stamp: Timestamp(7), participants, part: Some(part) };
        let outcome = Record { stamp: Timestamp(9), part: None, ..prepared.clone() };
        let hold = Hold {
            has_voted: false,
            reads: vec![(vec![1], vec![2])],
            intent_keys: vec![(vec![3], vec![4])],
            removals: vec![vec![5]],
        };
        let waiting =
            Record { part: Some(Part { hold: Some(hold), ..Part::default() }), ..prepared.clone() };
        let kept: [&[u8]; 3] = [
            b"\x87\x00\x07\x82\x03\x04\xf5\x82\x82\x41\x01\x41\x02\x82\x41\x03\xf6\x81\x82\x41\x01\x03\x81\x06",
            b"\x83\x01\x09\x82\x03\x04",
            b"\x8b\x02\x07\x82\x03\x04\xf4\x80\x80\x80\xf4\x81\x82\x41\x01\x41\x02\x81\x82\x41\x03\x41\x04\x81\x41\x05",
        ];
        for (record, kept) in [prepared, outcome, waiting].into_iter().zip(kept) {
            let mut bytes = Vec::new();
            record.write(&mut Encoder::new(&mut bytes)).expect(WRITES);
            assert_eq!(bytes, kept);
            assert_eq!(Record::read(kept).ok(), Some(record));
        }
    }
}
