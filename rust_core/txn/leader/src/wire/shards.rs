//! The operations of statements that span groups.

use std::borrow::Cow;

use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, Malformed, Read, ensure, field};
use phantom_base::sync::Arc;
use phantom_base::{GroupId, Timestamp};
use phantom_groups::entry::{BoundTable, TxnId};
use phantom_mvcc::changes::ChangeRead;
use phantom_mvcc::run::Run;
use phantom_types::SequenceValues;

use super::work::decode_table;
use super::writes::LockedWrites;
use crate::leader::RepeatedReads;
use crate::leader::work::{
    Apply, ApplyAction, Draw, Fence, Grant, KeyRange, Prepare, ReadKind, Resolution, RowLock,
    ShardRead, ShardWork, SortedRows,
};

/// See `ShardWork`, and the structs in its variants.
#[derive(Encode, Decode)]
#[cbor(flat)]
#[expect(missing_docs, reason = "the variants and their fields are those of `ShardWork`")]
pub enum SentShardWork<'a> {
    /// A `CheckedFence` with only its first fields.
    #[n(0)]
    Fence(
        #[n(0)] Timestamp,
        #[cbor(n(1), with = "field")] Cow<'a, [KeyRange]>,
        #[cbor(n(2), with = "field")] Cow<'a, [KeyRange]>,
    ),
    #[n(7)]
    CheckedFence {
        #[n(0)]
        at: Timestamp,
        #[cbor(n(1), with = "field")]
        reads: Cow<'a, [KeyRange]>,
        #[cbor(n(2), with = "field")]
        skips: Cow<'a, [KeyRange]>,
        #[cbor(n(3), with = "field")]
        tables: Cow<'a, [BoundTable]>,
        #[cbor(n(4), with = "field", skip_if = "<[_]>::is_empty")]
        conflicts: Cow<'a, [u32]>,
        #[cbor(n(5), skip_if = "is_false")]
        records_reads: bool,
        #[cbor(n(6), skip_if = "RepeatedReads::is_empty")]
        repeated_reads: Cow<'a, RepeatedReads>,
    },
    /// Whether it waits, `tables`, `writes`, `locks`, `nowait_table`, `then`, `needs_locks`, and no `inserts`.
    #[n(1)]
    Apply(
        #[n(0)] bool,
        #[cbor(n(1), with = "field")] Cow<'a, [BoundTable]>,
        #[cbor(n(2), with = "field")] LockedWrites<'a>,
        #[cbor(n(3), with = "field")] Cow<'a, [RowLock]>,
        #[n(4)] Cow<'a, str>,
        #[n(5)] ApplyAction,
        #[n(6)] bool,
        #[cbor(n(7), with = "field")] Option<Arc<SortedRows>>,
    ),
    /// An `Apply` with `inserts`.
    #[n(12)]
    Load(
        #[n(0)] bool,
        #[cbor(n(1), with = "field")] Cow<'a, [BoundTable]>,
        #[cbor(n(2), with = "field")] LockedWrites<'a>,
        #[cbor(n(3), with = "field")] Cow<'a, [RowLock]>,
        #[n(4)] Cow<'a, str>,
        #[n(5)] ApplyAction,
        #[n(6)] bool,
        #[cbor(n(7), with = "field")] Option<Arc<SortedRows>>,
    ),
    #[n(2)]
    Draw {
        #[cbor(n(0), with = "field")]
        calls: Cow<'a, [(u32, u64)]>,
        #[cbor(n(1), with = "field")]
        unused: Cow<'a, [SequenceValues]>,
        #[cbor(n(2), with = "field", skip_if = "Vec::is_empty")]
        descriptors: Vec<Vec<u8>>,
    },
    #[n(3)]
    Prepare {
        #[cbor(n(0), with = "field")]
        tables: Cow<'a, [BoundTable]>,
        #[cbor(n(1), with = "field")]
        participants: Cow<'a, [GroupId]>,
        #[cbor(n(2), with = "field")]
        receipt: Grant,
        #[cbor(n(3), skip_if = "is_false")]
        is_held: bool,
    },
    /// The transaction, and `resolution_numbers`.
    #[n(4)]
    Resolve(#[cbor(n(0), with = "field")] TxnId, #[n(1)] u8, #[n(2)] Timestamp),
    #[n(5)]
    Waits,
    #[n(6)]
    BreakDeadlock(#[cbor(n(0), with = "field")] TxnId, #[n(1)] u64),
    /// `at`, `snapshot`, `intents` and `range`. Then 0 for rows, 1 for the last rows, 2 for the size or 3 for a split,
    /// with the bytes or pieces.
    #[n(8)]
    Read(
        #[n(0)] Timestamp,
        #[n(1)] Timestamp,
        #[cbor(n(2), with = "field")] Arc<[u64]>,
        #[cbor(n(3), with = "field")] Cow<'a, KeyRange>,
        #[n(4)] u8,
        #[n(5)] u32,
    ),
    /// A `Read` with the fields of `ReadKind::Spans`.
    #[n(11)]
    ReadSpans(
        #[n(0)] Timestamp,
        #[n(1)] Timestamp,
        #[cbor(n(2), with = "field")] Arc<[u64]>,
        #[cbor(n(3), with = "field")] Cow<'a, KeyRange>,
        #[cbor(n(4), with = "field")] Arc<[KeyRange]>,
        #[n(5)] u32,
    ),
    #[n(9)]
    Changes(#[cbor(n(0), with = "field")] SentChangeRead<'a>),
    #[n(20)]
    Newest(#[n(0)] Timestamp, #[cbor(n(1), with = "field")] Cow<'a, KeyRange>),
    #[n(30)]
    Run(#[cbor(n(0), with = "field")] Arc<[u8]>),
}

cbor::variants!(
    SentShardWork<'_>,
    (0 | 4, 4)
        | (7, 5..=8)
        | (1, 8)
        | (12, 9)
        | (2, 3 | 4)
        | (3, 4 | 5)
        | (5, 1)
        | (6 | 20, 3)
        | (8 | 11, 7)
        | (9 | 30, 2)
);

/// See `ChangeRead`.
#[derive(Encode, Decode)]
pub struct SentChangeRead<'a> {
    #[cbor(n(0), with = "field")]
    range: Cow<'a, KeyRange>,
    #[n(1)]
    from: Option<Timestamp>,
    #[n(2)]
    to: Timestamp,
    #[n(3)]
    resume: Timestamp,
    #[n(4)]
    with_before: bool,
    #[n(5)]
    bytes: u32,
    #[n(6)]
    is_compressed: bool,
}

cbor::record!(SentChangeRead<'_>, 7);

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the derived encoder passes a reference")]
fn is_false(flag: &bool) -> bool {
    !flag
}

fn resolution_numbers(resolution: Resolution) -> (u8, Timestamp) {
    match resolution {
        Resolution::Status => (0, Timestamp::MIN),
        Resolution::Commit(at) => (1, at),
        Resolution::Abort => (2, Timestamp::MIN),
        Resolution::Decided(at) => (3, at),
        Resolution::DiscardHeld => (4, Timestamp::MIN),
    }
}

fn resolution_of(kind: u8, at: Timestamp) -> Read<Resolution> {
    Ok(match kind {
        0 => Resolution::Status,
        1 => Resolution::Commit(at),
        2 => Resolution::Abort,
        3 => Resolution::Decided(at),
        4 => Resolution::DiscardHeld,
        _ => return Err(Malformed::message(format!("unknown resolution {kind}"))),
    })
}

fn read_kind_of(kind: u8, amount: u32) -> Read<ReadKind> {
    Ok(match kind {
        0 | 1 => ReadKind::Rows { is_backward: kind == 1, bytes: amount },
        2 => ReadKind::Size,
        3 => ReadKind::Split(amount),
        _ => return Err(Malformed::message(format!("unknown read kind {kind}"))),
    })
}

impl<'a> SentShardWork<'a> {
    /// Borrows from the operation.
    pub fn of(work: &'a ShardWork) -> Self {
        match work {
            ShardWork::Fence(fence) => Self::of_fence(fence),
            ShardWork::Apply(apply, waits) => {
                let Apply { tables, writes, locks, nowait_table, then, needs_locks, inserts } =
                    &**apply;
                let variant = if inserts.is_some() { Self::Load } else { Self::Apply };
                let writes = LockedWrites(writes.into());
                variant(
                    *waits,
                    tables.into(),
                    writes,
                    locks.into(),
                    nowait_table.into(),
                    *then,
                    *needs_locks,
                    inserts.clone(),
                )
            }
            ShardWork::Draw(draw) => Self::Draw {
                calls: Cow::Borrowed(&draw.calls),
                unused: Cow::Borrowed(&draw.unused),
                descriptors: draw.sequences.iter().map(|sequence| sequence.encode()).collect(),
            },
            ShardWork::Prepare(prepare) => Self::Prepare {
                tables: Cow::Borrowed(&prepare.tables),
                participants: Cow::Borrowed(&prepare.participants),
                receipt: prepare.receipt,
                is_held: prepare.is_held,
            },
            ShardWork::Resolve(txn, resolution) => {
                let (kind, at) = resolution_numbers(*resolution);
                Self::Resolve(*txn, kind, at)
            }
            ShardWork::Waits => Self::Waits,
            ShardWork::BreakDeadlock(txn, request) => Self::BreakDeadlock(*txn, *request),
            ShardWork::Read(read) => Self::of_read(read),
            &ShardWork::Changes(ref read, is_compressed) => {
                let ChangeRead { ref range, from, to, resume, with_before, bytes } = **read;
                let range = Cow::Borrowed(range);
                Self::Changes(SentChangeRead {
                    range,
                    from,
                    to,
                    resume,
                    with_before,
                    bytes,
                    is_compressed,
                })
            }
            ShardWork::Newest(after, range) => Self::Newest(*after, Cow::Borrowed(range)),
            ShardWork::Run(run) => Self::Run(Arc::clone(&run.0)),
        }
    }

    fn of_fence(fence: &'a Fence) -> Self {
        let Fence { at, reads, skips, conflicts, tables, records_reads, repeated_reads } = fence;
        if tables.is_empty() && conflicts.is_empty() && !records_reads && repeated_reads.is_empty()
        {
            return Self::Fence(*at, reads.into(), skips.into());
        }
        Self::CheckedFence {
            at: *at,
            reads: reads.into(),
            skips: skips.into(),
            tables: tables.into(),
            conflicts: conflicts.into(),
            records_reads: *records_reads,
            repeated_reads: Cow::Borrowed(repeated_reads),
        }
    }

    fn of_read(read: &'a ShardRead) -> Self {
        let ShardRead { at, snapshot, .. } = *read;
        let intents = Arc::clone(&read.intents);
        let range = Cow::Borrowed(&read.range);
        let (kind, amount) = match read.kind {
            ReadKind::Rows { is_backward, bytes } => (u8::from(is_backward), bytes),
            ReadKind::Size => (2, 0),
            ReadKind::Split(pieces) => (3, pieces),
            ReadKind::Spans { ref ranges, bytes } => {
                return Self::ReadSpans(at, snapshot, intents, range, Arc::clone(ranges), bytes);
            }
        };
        Self::Read(at, snapshot, intents, range, kind, amount)
    }

    /// Checks a decoded operation.
    pub fn into_work(self) -> Read<ShardWork> {
        let read = |at, snapshot, intents, range: Cow<'_, KeyRange>, kind| {
            let range = range.into_owned();
            ShardWork::Read(Box::new(ShardRead { at, snapshot, intents, range, kind }))
        };
        Ok(match self {
            Self::Fence(at, reads, skips) => {
                ShardWork::Fence(Box::new(plain_fence(at, reads, skips)))
            }
            Self::CheckedFence {
                at,
                reads,
                skips,
                tables,
                conflicts,
                records_reads,
                repeated_reads,
            } => ShardWork::Fence(Box::new(Fence {
                tables: tables.into(),
                conflicts: conflicts.into(),
                records_reads,
                repeated_reads: repeated_reads.into_owned(),
                ..plain_fence(at, reads, skips)
            })),
            Self::Apply(waits, tables, writes, locks, nowait_table, then, needs_locks, inserts)
            | Self::Load(waits, tables, writes, locks, nowait_table, then, needs_locks, inserts) => {
                let is_load = writes.0.is_empty() && then == ApplyAction::WriteIntents;
                ensure(inserts.is_none() || is_load, "invalid rows in a load")?;
                let apply = Apply {
                    tables: tables.into(),
                    writes: writes.0.into(),
                    locks: locks.into(),
                    nowait_table: nowait_table.into(),
                    then,
                    needs_locks,
                    inserts,
                };
                ShardWork::Apply(Arc::new(apply), waits)
            }
            Self::Draw { calls, unused, descriptors } => {
                let sequences =
                    descriptors.iter().map(|bytes| decode_table(bytes)).collect::<Read<_>>()?;
                ShardWork::Draw(Box::new(Draw {
                    calls: calls.into(),
                    unused: unused.into(),
                    sequences,
                }))
            }
            Self::Prepare { tables, participants, receipt, is_held } => {
                let (tables, participants) = (tables.into(), participants.into());
                ShardWork::Prepare(Box::new(Prepare { tables, participants, receipt, is_held }))
            }
            Self::Resolve(txn, kind, at) => ShardWork::Resolve(txn, resolution_of(kind, at)?),
            Self::Waits => ShardWork::Waits,
            Self::BreakDeadlock(txn, request) => ShardWork::BreakDeadlock(txn, request),
            Self::Read(at, snapshot, intents, range, kind, amount) => {
                read(at, snapshot, intents, range, read_kind_of(kind, amount)?)
            }
            Self::ReadSpans(at, snapshot, intents, range, ranges, bytes) => {
                read(at, snapshot, intents, range, ReadKind::Spans { ranges, bytes })
            }
            Self::Changes(sent) => {
                let SentChangeRead { range, from, to, resume, with_before, bytes, is_compressed } =
                    sent;
                let read =
                    ChangeRead { range: range.into_owned(), from, to, resume, with_before, bytes };
                ShardWork::Changes(Box::new(read), is_compressed)
            }
            Self::Newest(after, range) => ShardWork::Newest(after, range.into_owned()),
            Self::Run(run) => ShardWork::Run(Run(run)),
        })
    }
}

fn plain_fence(at: Timestamp, reads: Cow<'_, [KeyRange]>, skips: Cow<'_, [KeyRange]>) -> Fence {
    Fence {
        at,
        reads: reads.into(),
        skips: skips.into(),
        conflicts: Vec::new(),
        tables: Vec::new(),
        records_reads: false,
        repeated_reads: RepeatedReads::default(),
    }
}
