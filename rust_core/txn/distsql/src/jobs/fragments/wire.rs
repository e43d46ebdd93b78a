//! The messages between a gateway and a node that runs one of its fragments.
//!
//! A message is the byte `FRAGMENT`, then a CBOR array of a tag, the job, the task's number and the fields.

use std::borrow::Cow;

use minicbor::{Decode, Decoder, Encode};
use phantom_base::cbor::{self, Read, ensure, field, is_default};
use phantom_base::{Error, GroupId, LogIndex, Timestamp};
use phantom_gateway::TaskId;
use phantom_leader::wire::{PeerContext, SentShardWork};
use phantom_leader::work::{KeyRange, ShardWork};
use phantom_types::EvalContext;

/// The first byte of these messages. No CBOR array and no envelope begins with it.
const FRAGMENT: u8 = 0xFC;

/// Whether a message between nodes is about a fragment.
pub fn is_fragment_message(content: &[u8]) -> bool {
    content.first() == Some(&FRAGMENT)
}

/// A message from a gateway.
#[derive(Debug)]
pub enum Request {
    Run(Box<Order>),
    /// The gateway has consumed rows worth this much credit.
    Credit(usize),
    Cancel,
    /// Fences of groups that the receiver leads.
    Fence(Vec<(GroupId, ShardWork)>),
}

/// One node's share of a fragment.
#[derive(Debug)]
pub struct Order {
    /// The catalog that the node must have applied.
    pub catalog_version: u64,
    pub read_ts: Timestamp,
    pub query: Vec<u8>,
    pub parameters: Vec<Option<Vec<u8>>>,
    pub eval: EvalContext,
    /// The sets to read of each relation.
    pub sets: Vec<Vec<u32>>,
    pub split: Vec<u16>,
    pub driver: u16,
    /// The number of the fragment's shards on all nodes.
    pub shard_count: usize,
    pub workers_max: usize,
    /// The answers to the gateway's fences, which the node need not repeat.
    pub fenced: Vec<(GroupId, LogIndex)>,
    /// Whether the node must send `Reply::Reads`.
    pub records_reads: bool,
}

/// A message for a gateway.
#[derive(Debug)]
pub enum Reply {
    /// Rows as encoded by `columns`.
    Rows {
        count: u64,
        credit: usize,
        bytes: Vec<u8>,
    },
    /// Under EXPLAIN ANALYZE: the workers that were used, and the plan of one task.
    Summary {
        workers: usize,
        task_plan: Vec<String>,
    },
    /// The number of rows that one of its tasks has scanned.
    RowsRead(u64),
    /// Whether the statement now waits for admission.
    Queued(bool),
    /// The index at which each group was fenced.
    Fenced(Vec<(GroupId, LogIndex)>),
    /// Keys that were read. They precede the rows or the end that depend on them.
    Reads(Vec<KeyRange>),
    Done,
    Failed(Error),
}

/// The tags of an order, and of one that records reads.
const ORDER: u8 = 0;
const RECORDING_ORDER: u8 = 4;

/// See `Order`. It has two tags, so it is no variant of `SentRequest`.
#[derive(Encode, Decode)]
struct SentOrder<'a> {
    #[n(0)]
    tag: u8,
    #[n(1)]
    job: u64,
    #[n(2)]
    number: u64,
    #[n(3)]
    catalog_version: u64,
    #[n(4)]
    read_ts: Timestamp,
    #[cbor(n(5), with = "field")]
    query: Cow<'a, [u8]>,
    #[cbor(n(6), with = "field")]
    parameters: Cow<'a, [Option<Vec<u8>>]>,
    #[cbor(n(7), with = "field")]
    context: PeerContext<'a>,
    #[n(8)]
    sets: Cow<'a, [Vec<u32>]>,
    #[n(9)]
    split: Cow<'a, [u16]>,
    #[n(10)]
    driver: u16,
    #[n(11)]
    shard_count: usize,
    #[n(12)]
    workers_max: usize,
    #[cbor(n(13), with = "field", skip_if = "is_default")]
    fenced: Cow<'a, [(GroupId, LogIndex)]>,
}

cbor::record!(SentOrder<'_>, 13 | 14);

/// See `Request`. Each variant begins with its job and its task's number.
#[derive(Encode, Decode)]
#[cbor(flat)]
enum SentRequest<'a> {
    #[n(1)]
    Credit(#[n(0)] u64, #[n(1)] u64, #[n(2)] usize),
    #[n(2)]
    Cancel(#[n(0)] u64, #[n(1)] u64),
    #[n(3)]
    Fence(
        #[n(0)] u64,
        #[n(1)] u64,
        #[cbor(n(2), with = "field")] Vec<(GroupId, SentShardWork<'a>)>,
    ),
}

cbor::variants!(SentRequest<'_>, (2, 3) | (1 | 3, 4));

/// See `Reply`. Each variant begins with its job and its task's number.
#[derive(Encode, Decode)]
#[cbor(flat)]
enum SentReply<'a> {
    #[n(0)]
    Rows(
        #[n(0)] u64,
        #[n(1)] u64,
        #[n(2)] u64,
        #[n(3)] usize,
        #[cbor(n(4), with = "field")] Cow<'a, [u8]>,
    ),
    #[n(1)]
    Summary(#[n(0)] u64, #[n(1)] u64, #[n(2)] usize, #[n(3)] Cow<'a, [String]>),
    #[n(2)]
    Done(#[n(0)] u64, #[n(1)] u64),
    #[n(3)]
    Failed(#[n(0)] u64, #[n(1)] u64, #[n(2)] Cow<'a, Error>),
    #[n(4)]
    RowsRead(#[n(0)] u64, #[n(1)] u64, #[n(2)] u64),
    #[n(5)]
    Fenced(#[n(0)] u64, #[n(1)] u64, #[cbor(n(2), with = "field")] Cow<'a, [(GroupId, LogIndex)]>),
    #[n(6)]
    Queued(#[n(0)] u64, #[n(1)] u64, #[n(2)] bool),
    #[n(7)]
    Reads(#[n(0)] u64, #[n(1)] u64, #[cbor(n(2), with = "field")] Cow<'a, [KeyRange]>),
}

cbor::variants!(SentReply<'_>, (0, 6) | (1, 5) | (2, 3) | (3..=7, 4));

fn encode(message: impl Encode<()>) -> Vec<u8> {
    let mut bytes = vec![FRAGMENT];
    cbor::append(message, &mut bytes);
    bytes
}

/// The gateway's job that a message about a fragment belongs to; `None` if it does not decode.
pub fn job_of_message(content: &[u8]) -> Option<u64> {
    open(content).ok().map(|(task, ..)| task.job)
}

/// Reads a message's task and tag, and returns them with its CBOR.
fn open(content: &[u8]) -> Read<(TaskId, u8, &[u8])> {
    let message = content.get(1..).unwrap_or_default();
    let mut head = Decoder::new(message);
    cbor::array_length(&mut head)?;
    let tag = head.u8()?;
    Ok((TaskId { job: head.u64()?, number: head.u64()? }, tag, message))
}

impl Request {
    pub fn encode(&self, task: TaskId) -> Vec<u8> {
        let TaskId { job, number } = task;
        encode(match self {
            Self::Run(order) => return encode(SentOrder::of(task, order)),
            Self::Credit(bytes) => SentRequest::Credit(job, number, *bytes),
            Self::Cancel => SentRequest::Cancel(job, number),
            Self::Fence(fences) => {
                let fences = fences.iter().map(|(group, fence)| (*group, SentShardWork::of(fence)));
                SentRequest::Fence(job, number, fences.collect())
            }
        })
    }

    pub fn decode(content: &[u8]) -> Read<(TaskId, Self)> {
        let (task, tag, message) = open(content)?;
        if matches!(tag, ORDER | RECORDING_ORDER) {
            let order = cbor::decode::<SentOrder<'_>>(message)?.into_order();
            return Ok((task, Self::Run(Box::new(order))));
        }
        let fence = |(group, sent): (GroupId, SentShardWork<'_>)| {
            let work = sent.into_work()?;
            ensure(matches!(work, ShardWork::Fence(_)), "a bundle may contain only fences")?;
            Ok((group, work))
        };
        let request = match cbor::decode(message)? {
            SentRequest::Credit(_, _, bytes) => Self::Credit(bytes),
            SentRequest::Cancel(..) => Self::Cancel,
            SentRequest::Fence(_, _, fences) => {
                Self::Fence(fences.into_iter().map(fence).collect::<Read<_>>()?)
            }
        };
        Ok((task, request))
    }
}

impl<'a> SentOrder<'a> {
    fn of(task: TaskId, order: &'a Order) -> Self {
        Self {
            tag: if order.records_reads { RECORDING_ORDER } else { ORDER },
            job: task.job,
            number: task.number,
            catalog_version: order.catalog_version,
            read_ts: order.read_ts,
            query: Cow::Borrowed(&order.query),
            parameters: Cow::Borrowed(&order.parameters),
            context: PeerContext { eval: Cow::Borrowed(&order.eval), has_hnsw: true },
            sets: Cow::Borrowed(&order.sets),
            split: Cow::Borrowed(&order.split),
            driver: order.driver,
            shard_count: order.shard_count,
            workers_max: order.workers_max,
            fenced: Cow::Borrowed(&order.fenced),
        }
    }

    fn into_order(self) -> Order {
        Order {
            catalog_version: self.catalog_version,
            read_ts: self.read_ts,
            query: self.query.into(),
            parameters: self.parameters.into(),
            eval: self.context.eval.into_owned(),
            sets: self.sets.into(),
            split: self.split.into(),
            driver: self.driver,
            shard_count: self.shard_count,
            workers_max: self.workers_max,
            fenced: self.fenced.into(),
            records_reads: self.tag == RECORDING_ORDER,
        }
    }
}

impl Reply {
    pub fn encode(&self, TaskId { job, number }: TaskId) -> Vec<u8> {
        encode(match self {
            Self::Rows { count, credit, bytes } => {
                SentReply::Rows(job, number, *count, *credit, bytes.into())
            }
            Self::Summary { workers, task_plan } => {
                SentReply::Summary(job, number, *workers, task_plan.into())
            }
            Self::Done => SentReply::Done(job, number),
            Self::Failed(error) => SentReply::Failed(job, number, Cow::Borrowed(error)),
            Self::RowsRead(count) => SentReply::RowsRead(job, number, *count),
            Self::Fenced(answers) => SentReply::Fenced(job, number, answers.into()),
            Self::Queued(is_queued) => SentReply::Queued(job, number, *is_queued),
            Self::Reads(spans) => SentReply::Reads(job, number, spans.into()),
        })
    }

    pub fn decode(content: &[u8]) -> Read<(TaskId, Self)> {
        let (task, _, message) = open(content)?;
        let reply = match cbor::decode(message)? {
            SentReply::Rows(_, _, count, credit, bytes) => {
                Self::Rows { count, credit, bytes: bytes.into() }
            }
            SentReply::Summary(_, _, workers, lines) => {
                Self::Summary { workers, task_plan: lines.into() }
            }
            SentReply::Done(..) => Self::Done,
            SentReply::Failed(_, _, error) => Self::Failed(error.into_owned()),
            SentReply::RowsRead(_, _, count) => Self::RowsRead(count),
            SentReply::Fenced(_, _, answers) => Self::Fenced(answers.into()),
            SentReply::Queued(_, _, is_queued) => Self::Queued(is_queued),
            SentReply::Reads(_, _, spans) => Self::Reads(spans.into()),
        };
        Ok((task, reply))
    }
}
