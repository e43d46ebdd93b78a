//! The messages from a leader to a gateway.

use std::borrow::Cow;

use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, Malformed, Read, ensure, field};
use phantom_base::{Error, LogIndex, NodeId, Timestamp};
use phantom_mvcc::Mode;
use phantom_mvcc::changes::ChangePage;
use phantom_types::{Notification, RowEvent, SequenceValues, SideEffects};

use super::writes::Writes;
use crate::leader::work::{
    FlowId, Grant, LockWait, PageRow, PartState, Reply, RowCounts, RowPage, Rows, ShardReply,
    UncommittedResult,
};

/// The rows of one span of a system relation, with their versions.
type SpanRows = Vec<(Vec<u8>, u64)>;

/// See `Reply`. Each variant begins with its flow.
#[derive(Encode, Decode)]
#[cbor(flat)]
enum SentReply<'a> {
    #[n(1)]
    Rows(#[n(0)] FlowId, #[n(1)] u64, #[cbor(n(2), with = "field")] Cow<'a, [u8]>),
    #[n(2)]
    Finished(#[n(0)] FlowId, #[n(1)] u64, #[n(2)] Timestamp),
    #[n(3)]
    Failed(#[n(0)] FlowId, #[n(1)] Cow<'a, Error>),
    #[n(4)]
    NotLeader(#[n(0)] FlowId, #[n(1)] NodeId),
    #[n(5)]
    NeedPlan(#[n(0)] FlowId),
    #[n(6)]
    SystemRows(#[n(0)] FlowId, #[cbor(n(1), with = "field")] Cow<'a, [SpanRows]>),
    #[n(7)]
    Uncommitted {
        #[n(0)]
        flow: FlowId,
        #[n(1)]
        count: u64,
        #[n(2)]
        read_ts: Timestamp,
        #[cbor(n(3), with = "field")]
        writes: Writes<'a>,
        #[cbor(n(4), with = "field")]
        grant: Option<Grant>,
        #[cbor(n(5), with = "field", skip_if = "<[_]>::is_empty")]
        intents: Cow<'a, [Timestamp]>,
    },
    #[n(8)]
    Sequences {
        #[n(0)]
        flow: FlowId,
        #[cbor(n(1), with = "field")]
        drawn: Cow<'a, [(u32, i64)]>,
        #[cbor(n(2), with = "field")]
        set: Cow<'a, [(u32, i64, bool)]>,
        #[cbor(n(3), with = "field", skip_if = "<[_]>::is_empty")]
        notifications: Cow<'a, [Notification]>,
        #[cbor(n(4), with = "field", skip_if = "<[_]>::is_empty")]
        events: Cow<'a, [RowEvent]>,
    },
    #[n(9)]
    Registered(#[n(0)] FlowId, #[cbor(n(1), with = "field")] Grant),
    #[n(10)]
    Shard(#[n(0)] FlowId, #[cbor(n(1), with = "field")] SentShardReply<'a>),
    #[n(12)]
    RowsRead(#[n(0)] FlowId, #[n(1)] u64),
    #[n(13)]
    Queued(#[n(0)] FlowId, #[n(1)] bool),
    #[n(41)]
    Progress(#[n(0)] FlowId, #[n(1)] RowCounts),
}

cbor::variants!(
    SentReply<'_>,
    (5, 2) | (3 | 4 | 6 | 9 | 10 | 12 | 13 | 41, 3) | (1 | 2, 4) | (7, 5..=7) | (8, 4..=6)
);

/// Encodes a leader's reply.
pub fn encode_reply(flow: FlowId, reply: &Reply) -> Vec<u8> {
    let mut bytes = Vec::new();
    append_reply(flow, reply, &mut bytes);
    bytes
}

/// Appends the bytes of a leader's reply.
pub fn append_reply(flow: FlowId, reply: &Reply, bytes: &mut Vec<u8>) {
    let sent = match reply {
        Reply::Rows(Rows::Local(_)) => unreachable!("rows for a peer are encoded by the leader"),
        Reply::Rows(Rows::Remote { count, bytes }) => SentReply::Rows(flow, *count, bytes.into()),
        Reply::Finished { count, commit } => SentReply::Finished(flow, *count, *commit),
        Reply::Failed(error) => SentReply::Failed(flow, Cow::Borrowed(error)),
        Reply::NotLeader(leader) => SentReply::NotLeader(flow, *leader),
        Reply::NeedPlan => SentReply::NeedPlan(flow),
        Reply::SystemRows(spans) => SentReply::SystemRows(flow, spans.into()),
        Reply::Uncommitted(result) => SentReply::Uncommitted {
            flow,
            count: result.count,
            read_ts: result.read_ts,
            writes: Writes(Cow::Borrowed(&result.writes)),
            grant: result.grant,
            intents: Cow::Borrowed(&result.intents),
        },
        Reply::Sequences(effects) => SentReply::Sequences {
            flow,
            drawn: Cow::Borrowed(&effects.allocated),
            set: Cow::Borrowed(&effects.set),
            notifications: Cow::Borrowed(&effects.notifications),
            events: Cow::Borrowed(&effects.events),
        },
        Reply::Registered(receipt) => SentReply::Registered(flow, *receipt),
        Reply::Shard(reply) => SentReply::Shard(flow, SentShardReply::of(reply)),
        Reply::RowsRead(count) => SentReply::RowsRead(flow, *count),
        Reply::Queued(is_queued) => SentReply::Queued(flow, *is_queued),
        Reply::Progress(counts) => SentReply::Progress(flow, *counts),
    };
    cbor::append(sent, bytes);
}

/// Reads a leader's reply.
///
/// # Errors
/// Fails on bytes that no peer of this version sends.
pub fn decode_reply(bytes: &[u8]) -> Read<(FlowId, Reply)> {
    Ok(match cbor::decode(bytes)? {
        SentReply::Rows(flow, count, bytes) => {
            (flow, Reply::Rows(Rows::Remote { count, bytes: bytes.into() }))
        }
        SentReply::Finished(flow, count, commit) => (flow, Reply::Finished { count, commit }),
        SentReply::Failed(flow, error) => (flow, Reply::Failed(error.into_owned())),
        SentReply::NotLeader(flow, leader) => (flow, Reply::NotLeader(leader)),
        SentReply::NeedPlan(flow) => (flow, Reply::NeedPlan),
        SentReply::SystemRows(flow, spans) => (flow, Reply::SystemRows(spans.into())),
        SentReply::Uncommitted { flow, count, read_ts, writes, grant, intents } => {
            ensure(intents.is_sorted(), "timestamps out of order")?;
            ensure(grant.is_some() || intents.is_empty(), "intents without a grant")?;
            let (writes, intents) = (writes.0.into(), intents.into());
            let result = UncommittedResult { count, read_ts, writes, grant, intents };
            (flow, Reply::Uncommitted(Box::new(result)))
        }
        SentReply::Sequences { flow, drawn, set, notifications, events } => {
            let effects = SideEffects {
                allocated: drawn.into(),
                set: set.into(),
                signals: Vec::new(),
                notifications: notifications.into(),
                events: events.into(),
            };
            (flow, Reply::Sequences(effects))
        }
        SentReply::Registered(flow, receipt) => (flow, Reply::Registered(receipt)),
        SentReply::Shard(flow, reply) => (flow, Reply::Shard(reply.into_reply()?)),
        SentReply::RowsRead(flow, count) => (flow, Reply::RowsRead(count)),
        SentReply::Queued(flow, is_queued) => (flow, Reply::Queued(is_queued)),
        SentReply::Progress(flow, counts) => (flow, Reply::Progress(counts)),
    })
}

/// See `ShardReply`.
#[derive(Encode, Decode)]
#[cbor(flat)]
enum SentShardReply<'a> {
    #[n(0)]
    Fenced(#[n(0)] LogIndex, #[cbor(n(1), with = "field")] Cow<'a, [(Vec<u8>, Mode)]>),
    #[n(1)]
    Values(#[cbor(n(0), with = "field")] Cow<'a, [SequenceValues]>),
    /// 0 if it is prepared, 1 if committed, 2 if it never will be, or 3 if it is held.
    #[n(2)]
    Part(#[n(0)] u8, #[n(1)] Timestamp),
    #[n(3)]
    Waits(#[cbor(n(0), with = "field")] Cow<'a, [LockWait]>),
    /// The fields of a `RowPage`.
    #[n(4)]
    Page(
        #[cbor(n(0), with = "field")] Cow<'a, [PageRow]>,
        #[n(1)] bool,
        #[cbor(n(2), with = "field")] Cow<'a, [u64]>,
    ),
    #[n(5)]
    Size(#[n(0)] u64),
    #[n(6)]
    Split(#[cbor(n(0), with = "field")] Cow<'a, [Vec<u8>]>),
    #[n(7)]
    Changes(#[cbor(n(0), with = "field")] Cow<'a, ChangePage>),
    #[n(20)]
    Newest(#[n(0)] LogIndex, #[n(1)] Timestamp),
}

cbor::variants!(SentShardReply<'_>, (1 | 3 | 5..=7, 2) | (0 | 2 | 20, 3) | (4, 4));

impl<'a> SentShardReply<'a> {
    fn of(reply: &'a ShardReply) -> Self {
        match reply {
            ShardReply::Fenced(index, locked) => Self::Fenced(*index, locked.into()),
            ShardReply::Values(values) => Self::Values(values.into()),
            ShardReply::Part(PartState::Prepared(at)) => Self::Part(0, *at),
            ShardReply::Part(PartState::Committed(at)) => Self::Part(1, *at),
            ShardReply::Part(PartState::Never(at)) => Self::Part(2, *at),
            ShardReply::Part(PartState::Held) => Self::Part(3, Timestamp::MIN),
            ShardReply::Waits(waits) => Self::Waits(waits.into()),
            ShardReply::Page(page) => {
                Self::Page(Cow::Borrowed(&page.rows), page.has_more, Cow::Borrowed(&page.hidden))
            }
            ShardReply::Size(bytes) => Self::Size(*bytes),
            ShardReply::Split(keys) => Self::Split(keys.into()),
            ShardReply::Changes(page) => Self::Changes(Cow::Borrowed(page)),
            ShardReply::Newest(index, at) => Self::Newest(*index, *at),
        }
    }

    fn into_reply(self) -> Read<ShardReply> {
        Ok(match self {
            Self::Fenced(index, locked) => ShardReply::Fenced(index, locked.into()),
            Self::Values(values) => ShardReply::Values(values.into()),
            Self::Part(0, at) => ShardReply::Part(PartState::Prepared(at)),
            Self::Part(1, at) => ShardReply::Part(PartState::Committed(at)),
            Self::Part(2, at) => ShardReply::Part(PartState::Never(at)),
            Self::Part(3, _) => ShardReply::Part(PartState::Held),
            Self::Part(kind, _) => {
                return Err(Malformed::message(format!("unknown part state {kind}")));
            }
            Self::Waits(waits) => ShardReply::Waits(waits.into()),
            Self::Page(rows, has_more, hidden) => {
                let page = RowPage { rows: rows.into(), has_more, hidden: hidden.into() };
                ShardReply::Page(Box::new(page))
            }
            Self::Size(bytes) => ShardReply::Size(bytes),
            Self::Split(keys) => ShardReply::Split(keys.into()),
            Self::Changes(page) => ShardReply::Changes(Box::new(page.into_owned())),
            Self::Newest(index, at) => ShardReply::Newest(index, at),
        })
    }
}
