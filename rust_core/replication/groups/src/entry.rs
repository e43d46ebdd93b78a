//! The format of log entries: the common header, and the body of a batch.
//!
//! ```text
//! entry  kind u8 | flags u8 (1: has references) | 0 u16 | group_epoch u32 | closed_ts u64 | body
//! batch  txn id 16 B | count u32 | count x (table oid u32, descriptor version u32) | packed ops
//! run    txn id 16 B | timestamp u64 | run (`phantom_mvcc::run`)
//! ```
//!
//! `pieces` describes references, and the entries that precede them.
//! Entries that hold a member list have the same header; `phantom_raft` makes them.
//!
//! Little endian; the ops are `phantom_lsm`'s packed batch. Entries hold final bytes, so apply
//! evaluates nothing. Local entries are valid by construction and a peer's are checked before they
//! are logged, so an entry that fails to decode later means corruption.

use std::sync::Arc;

use minicbor::{Decode, Encode};
use phantom_base::bytes::{Reader, Truncated};
use phantom_base::cbor;
use phantom_base::{GroupId, Timestamp};
use phantom_lsm::{Batch, Ops};
use phantom_mvcc::IntentStatus;
use phantom_mvcc::run::{self, Run};
use phantom_raft::{MEMBERS_KIND, MalformedMembers, Members};

use crate::pieces::{Piece, ValueId, referenced};
use crate::shared_buffer::SharedBuffer;

/// Bytes before an entry's body.
pub const HEADER_BYTES: usize = 16;

/// Spare capacity for the operations of a small write, so that its buffer need not grow.
const OPS_CAPACITY: usize = 256;

/// The typical size of a batch, as a multiple of its run's.
const RUN_EXPANSION: usize = 4;

/// The epoch of a group that was never split nor merged.
const FIRST_EPOCH: u32 = 0;

/// The flag of a batch or run that refers to values in pieces.
const HAS_REFERENCES: u8 = 1;

const PIECE_KIND: u8 = 6;
const VALUES_IN_USE_KIND: u8 = 7;

/// The kind of a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// Nothing; a leader begins its term with one.
    Noop,
    /// Writes operations.
    Batch,
    /// A batch that includes intent records.
    Intents,
    /// A batch that includes records of a commit across groups.
    Vote,
    /// Intents in the form of a run.
    Run,
    /// A piece of a large value.
    Piece,
    /// The large values that later entries may still refer to.
    ValuesInUse,
}

/// The id of a transaction; all zero where there is none.
pub type TxnId = [u8; 16];

/// A table that a batch was bound to, and the version of its descriptor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct BoundTable {
    /// The table's oid.
    #[n(0)]
    pub oid: u32,
    /// The version that the writes were made for.
    #[n(1)]
    pub version: u32,
}

cbor::record!(BoundTable, 2);

/// The body of a batch, borrowed from its entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchBody<'a> {
    /// The transaction that wrote it.
    pub txn: TxnId,
    /// The tables that it was bound to.
    pub tables: Vec<BoundTable>,
    /// Packed operations.
    pub ops: &'a [u8],
}

/// The body of a run's entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunBody<'a> {
    /// The transaction that wrote it.
    pub txn: TxnId,
    /// The timestamp of its intents.
    pub at: Timestamp,
    /// The encoded run.
    pub run: &'a [u8],
}

impl RunBody<'_> {
    /// The batch that the entry stands for in a group: the record of the intents, then their puts.
    pub fn expand(&self, group: GroupId) -> Result<Batch, MalformedEntry> {
        let mut ops = Batch::behind(Vec::with_capacity(RUN_EXPANSION * self.run.len()));
        IntentStatus::Pending.write(group, self.at, &mut ops);
        run::expand(self.run, self.at, &mut ops).ok_or(MalformedEntry::Ops)?;
        Ok(ops)
    }
}

/// A decoded entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decoded<'a> {
    /// Nothing to do.
    Noop,
    /// To be applied.
    Batch(BatchBody<'a>),
    /// To be expanded and applied.
    Run(RunBody<'a>),
    /// The group's new member list.
    Members(Members),
    /// To be joined with the other pieces of its value.
    Piece(Piece<'a>),
    /// The pieces of all other values can be dropped.
    ValuesInUse(Vec<ValueId>),
}

/// The reason why an entry does not decode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MalformedEntry {
    /// The bytes end too early.
    #[error(transparent)]
    Truncated(#[from] Truncated),
    /// A kind, flag or epoch of a newer release.
    #[error("unsupported entry: kind {kind}, flags {flags}, epoch {epoch}")]
    Unknown {
        /// Its kind.
        kind: u8,
        /// Its flags.
        flags: u8,
        /// The epoch of the group that it was proposed in.
        epoch: u32,
    },
    /// The operations of a batch do not decode.
    #[error("the operations of a batch are damaged")]
    Ops,
    /// A piece lies outside its value, or a reference names no whole value.
    #[error("the pieces of a large value do not fit together")]
    Pieces,
    /// A member list does not decode.
    #[error(transparent)]
    Members(#[from] MalformedMembers),
}

/// An entry to propose. It is encoded once, and the same bytes are logged, sent and applied. Its
/// operations were packed locally, so they need no check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewEntry {
    /// The encoded entry, header included.
    pub bytes: Arc<[u8]>,
    /// Whether it adds no rows, so that a full disk may accept it into its reserve.
    pub is_removal: bool,
    /// Whether the entry may wait for a later sync and a later frame.
    pub is_lazy: bool,
}

impl NewEntry {
    /// A no-op entry.
    pub fn noop() -> Self {
        Self::with_body(EntryKind::Noop, |_| {})
    }

    /// A piece of a large value.
    pub fn piece(piece: &Piece<'_>) -> Self {
        Self::with_body(EntryKind::Piece, |body| piece.encode(body))
    }

    /// The list of the large values whose pieces are still needed.
    pub fn values_in_use(ids: &[ValueId]) -> Self {
        let ids = ids.iter().flat_map(|id| id.to_le_bytes());
        Self {
            is_removal: true,
            ..Self::with_body(EntryKind::ValuesInUse, |body| body.extend(ids))
        }
    }

    fn with_body(kind: EntryKind, write: impl FnOnce(&mut Vec<u8>)) -> Self {
        let mut bytes = header(kind, 0);
        write(&mut bytes);
        Self { bytes: bytes.into(), is_removal: false, is_lazy: false }
    }

    /// Declares that some of its rows, or its run, are a `pieces::reference`.
    pub fn set_has_references(&mut self) {
        if let [_kind, flags, ..] = Arc::make_mut(&mut self.bytes) {
            *flags = HAS_REFERENCES;
        }
    }

    /// A batch of a transaction's writes, bound to `tables`; `write` packs them directly into the
    /// entry.
    pub fn batch(txn: TxnId, tables: &[BoundTable], write: impl FnOnce(&mut Batch)) -> Self {
        Self::of_kind(EntryKind::Batch, txn, tables, write)
    }

    /// Like `batch`, for writes that include intent records.
    pub fn intents(txn: TxnId, tables: &[BoundTable], write: impl FnOnce(&mut Batch)) -> Self {
        Self::of_kind(EntryKind::Intents, txn, tables, write)
    }

    /// A step of a commit across groups.
    pub fn vote(txn: TxnId, tables: &[BoundTable], write: impl FnOnce(&mut Batch)) -> Self {
        Self::of_kind(EntryKind::Vote, txn, tables, write)
    }

    /// A transaction's run, whose rows become intents at `at`.
    pub fn run(txn: TxnId, at: Timestamp, run: &Run) -> Self {
        let parts = [&header(EntryKind::Run, 0)[..], &txn, &at.0.to_le_bytes(), &run.0];
        Self { bytes: parts.concat().into(), is_removal: false, is_lazy: false }
    }

    fn of_kind(
        kind: EntryKind,
        txn: TxnId,
        tables: &[BoundTable],
        write: impl FnOnce(&mut Batch),
    ) -> Self {
        let mut head = header(kind, 20 + tables.len() * 8);
        head.extend_from_slice(&txn);
        let count = u32::try_from(tables.len()).expect("a transaction binds a few tables");
        head.extend_from_slice(&count.to_le_bytes());
        for table in tables {
            head.extend_from_slice(&table.oid.to_le_bytes());
            head.extend_from_slice(&table.version.to_le_bytes());
        }
        let mut ops = Batch::behind(head);
        write(&mut ops);
        Self { bytes: ops.into_bytes().into(), is_removal: false, is_lazy: false }
    }

    /// Inserts parts at ascending offsets; see `Batch::put_head_at`.
    pub fn insert(&mut self, parts: &[(usize, &[u8])]) {
        if parts.is_empty() {
            return;
        }
        let added: usize = parts.iter().map(|(_, part)| part.len()).sum();
        let mut whole = SharedBuffer::new(self.bytes.len() + added);
        let mut copied = 0;
        for (offset, part) in parts.iter().copied().chain([(self.bytes.len(), &[][..])]) {
            whole.extend(self.bytes.get(copied..offset).expect("the offsets ascend"));
            whole.extend(part);
            copied = offset;
        }
        self.bytes = whole.finish();
    }

    /// The size of the body in bytes.
    #[inline]
    pub fn body_bytes(&self) -> usize {
        self.bytes.len() - HEADER_BYTES
    }
}

/// An entry's header, with capacity for `extra_bytes` more bytes and some operations.
fn header(kind: EntryKind, extra_bytes: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER_BYTES + extra_bytes + OPS_CAPACITY);
    let kind = match kind {
        EntryKind::Noop => 0,
        EntryKind::Batch => 1,
        EntryKind::Intents => 2,
        EntryKind::Vote => 3,
        EntryKind::Run => 5,
        EntryKind::Piece => PIECE_KIND,
        EntryKind::ValuesInUse => VALUES_IN_USE_KIND,
    };
    bytes.extend_from_slice(&[kind, 0, 0, 0]);
    bytes.extend_from_slice(&FIRST_EPOCH.to_le_bytes());
    bytes.extend_from_slice(&0_u64.to_le_bytes());
    bytes
}

/// Decodes an entry without checking each operation; see `check_entry`.
pub fn decode_entry(bytes: &[u8]) -> Result<Decoded<'_>, MalformedEntry> {
    let mut r = Reader::new(bytes);
    let [kind, flags, _, _] = r.array()?;
    let epoch = r.u32()?;
    let _closed_ts = r.u64()?;
    if flags > HAS_REFERENCES || epoch != FIRST_EPOCH {
        return Err(MalformedEntry::Unknown { kind, flags, epoch });
    }
    match kind {
        0 => Ok(Decoded::Noop),
        1..=3 => decode_batch(r.rest()).map(Decoded::Batch),
        MEMBERS_KIND => Ok(Decoded::Members(Members::decode(r.rest())?)),
        5 => Ok(Decoded::Run(RunBody { txn: r.array()?, at: Timestamp(r.u64()?), run: r.rest() })),
        PIECE_KIND => {
            let piece = Piece::decode(r)?;
            piece.is_valid().then_some(Decoded::Piece(piece)).ok_or(MalformedEntry::Pieces)
        }
        VALUES_IN_USE_KIND => {
            let ids = std::iter::from_fn(|| (!r.is_empty()).then(|| r.u64()));
            Ok(Decoded::ValuesInUse(ids.collect::<Result<_, _>>()?))
        }
        _ => Err(MalformedEntry::Unknown { kind, flags, epoch }),
    }
}

/// Whether an entry refers to values in pieces.
pub(crate) fn has_references(bytes: &[u8]) -> bool {
    matches!(bytes, [_, HAS_REFERENCES, ..])
}

/// Whether an entry adds, drops or refers to pieces.
pub(crate) fn involves_pieces(bytes: &[u8]) -> bool {
    has_references(bytes) || matches!(bytes, [PIECE_KIND | VALUES_IN_USE_KIND, ..])
}

/// Checks an entry, including every operation.
pub fn check_entry(bytes: &[u8]) -> Result<(), MalformedEntry> {
    match decode_entry(bytes)? {
        Decoded::Noop | Decoded::Members(_) | Decoded::Piece(_) | Decoded::ValuesInUse(_) => Ok(()),
        Decoded::Run(run) if has_references(bytes) && referenced(run.run).is_some() => Ok(()),
        Decoded::Batch(batch) if Ops::new(batch.ops).all(|op| op.is_ok()) => Ok(()),
        Decoded::Batch(_) => Err(MalformedEntry::Ops),
        Decoded::Run(run) => run::is_valid(run.run).then_some(()).ok_or(MalformedEntry::Ops),
    }
}

/// Decodes a batch's body.
fn decode_batch(body: &[u8]) -> Result<BatchBody<'_>, MalformedEntry> {
    let mut r = Reader::new(body);
    let txn = r.array()?;
    let count = r.u32()?;
    let mut tables = Vec::new();
    for _ in 0..count {
        tables.push(BoundTable { oid: r.u32()?, version: r.u32()? });
    }
    Ok(BatchBody { txn, tables, ops: r.rest() })
}

#[cfg(test)]
mod tests {
    use phantom_lsm::Keyspace;

    use super::*;

    const TABLES: [BoundTable; 2] =
        [BoundTable { oid: 16_384, version: 3 }, BoundTable { oid: 7, version: 1 }];

    fn entry(tables: &[BoundTable]) -> NewEntry {
        NewEntry::batch([9; 16], tables, |ops| {
            ops.put(Keyspace::PREPARED, b"key", b"value");
        })
    }

    #[test]
    fn an_entry_round_trips() {
        let mut ops = Batch::new();
        ops.put(Keyspace::PREPARED, b"key", b"value");
        let batch = BatchBody { txn: [9; 16], tables: TABLES.to_vec(), ops: ops.bytes() };
        let entry = entry(&TABLES);
        assert_eq!(decode_entry(&entry.bytes), Ok(Decoded::Batch(batch)));
        assert_eq!(check_entry(&entry.bytes), Ok(()));
        assert_eq!(entry.body_bytes(), 20 + 16 + ops.bytes().len());
        assert_eq!(decode_entry(&NewEntry::noop().bytes), Ok(Decoded::Noop));
    }

    #[test]
    fn a_run_has_these_bytes_and_stands_for_a_record_and_its_puts() {
        let relation = phantom_mvcc::key::RelationId { set: 1, number: 2 };
        let entry =
            NewEntry::run([9; 16], Timestamp(7), &Run::new(relation, b"\0\x01\x01kv".into()));
        let run = b"\0\0\0\x01\0\0\0\x02\x50\0\x01\x01kv\x05\0\0\0";
        assert_eq!(*entry.bytes, [&[5][..], &[0; 15], &[9; 16], &[7], &[0; 7], run].concat());
        let Ok(Decoded::Run(body)) = decode_entry(&entry.bytes) else { panic!("not a run") };
        let mut expected = Batch::new();
        IntentStatus::Pending.write(GroupId(2), Timestamp(7), &mut expected);
        expected.put_at(Keyspace::DATA, &relation.key(b"k"), 7, b"\0v");
        assert_eq!(body.expand(GroupId(2)).unwrap().bytes(), expected.bytes());
        let is_whole = |cut| check_entry(&entry.bytes[..cut]).is_ok();
        assert!(is_whole(entry.bytes.len()) && !is_whole(entry.bytes.len() - 1));
    }

    #[test]
    fn truncated_entries_and_those_of_a_newer_release_are_refused() {
        let mut bytes = entry(&TABLES[..1]).bytes.to_vec();
        let without_ops = HEADER_BYTES + 20 + 8;
        for cut in 0..bytes.len() {
            assert_eq!(check_entry(&bytes[..cut]).is_ok(), cut == without_ops, "cut at {cut}");
        }
        bytes[0] = 9;
        assert!(matches!(decode_entry(&bytes), Err(MalformedEntry::Unknown { kind: 9, .. })));
        bytes[0] = 1;
        bytes[1] = 2;
        assert!(matches!(decode_entry(&bytes), Err(MalformedEntry::Unknown { flags: 2, .. })));
    }
}
