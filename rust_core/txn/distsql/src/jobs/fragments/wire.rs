//! The messages between a gateway and a node that runs one of its fragments.
//!
//! ```text
//! message  FC | [tag, job, task, ..]
//! request  [0, .., order] | [1, .., bytes] credit | [2, ..] cancel | [3, .., [[group, fence]..]]
//! order    [catalog version, read at, query, [value | null..], eval, [[set..]..], [split relation..],
//!           driving relation, shard count, workers]       one list of sets for each relation;
//!          then the [[group, index]..] that the gateway has fenced, if there are any
//! reply    [0, .., count, credit, rows] | [1, .., workers, [line..]] summary | [2, ..] done | [3, .., error]
//!          | [4, .., count] rows read | [5, .., [[group, index]..]] fenced
//! ```

use minicbor::decode::Error as DecodeError;
use minicbor::{Decoder, Encoder};
use phantom_base::{Error, GroupId, LogIndex, Timestamp};
use phantom_gateway::TaskId;
use phantom_leader::cbor::{
    Out, Read, WRITES, Written, counted, expect_fields, list, maybe, write_list, write_maybe,
};
use phantom_leader::wire::{
    read_error, read_eval, read_range, read_request, write_error, write_eval, write_range,
    write_request,
};
use phantom_leader::work::{KeyRange, ShardWork};
use phantom_types::EvalContext;

/// The first byte of these messages. No CBOR array and no envelope begins with it.
const FRAGMENT: u8 = 0xFC;

/// Whether a message between nodes is about a fragment.
pub fn is_fragment_message(content: &[u8]) -> bool {
    content.first() == Some(&FRAGMENT)
}

/// A message from a gateway.
pub enum Request {
    Run(Box<Order>),
    /// The gateway has consumed rows worth this much credit.
    Credit(usize),
    Cancel,
    /// Fences of groups that the receiver leads.
    Fence(Vec<(GroupId, ShardWork)>),
}

/// One node's share of a fragment.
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

fn encode(
    id: TaskId,
    (tag, fields): (u8, u64),
    write: impl FnOnce(&mut Out<'_>) -> Written,
) -> Vec<u8> {
    let mut bytes = vec![FRAGMENT];
    let mut out = Encoder::new(&mut bytes);
    let head = out.array(3 + fields).and_then(|out| out.u8(tag)?.u64(id.job)?.u64(id.number));
    head.and_then(write).expect(WRITES);
    bytes
}

/// The gateway's job that a message about a fragment belongs to; `None` if it does not decode.
pub fn job_of_message(content: &[u8]) -> Option<u64> {
    open(content).ok().map(|(id, ..)| id.job)
}

/// Reads a message's head: the task, the tag, and the number of further fields.
fn open(content: &[u8]) -> Read<(TaskId, (u8, u64), Decoder<'_>)> {
    let mut input = Decoder::new(content.get(1..).unwrap_or_default());
    let (fields, tag) = (counted(&mut input)?, input.u8()?);
    let id = TaskId { job: input.u64()?, number: input.u64()? };
    Ok((id, (tag, fields.wrapping_sub(3)), input))
}

impl Request {
    pub fn encode(&self, id: TaskId) -> Vec<u8> {
        match self {
            Self::Run(order) => {
                let tag = if order.records_reads { 4 } else { 0 };
                encode(id, (tag, 10 + u64::from(!order.fenced.is_empty())), |out| order.write(out))
            }
            Self::Fence(fences) => encode(id, (3, 1), |out| {
                write_list(fences, out, |(group, it), out| {
                    write_request(it, out.array(2)?.u64(group.0)?)
                })
            }),
            Self::Credit(bytes) => encode(id, (1, 1), |out| out.encode(bytes).map(drop)),
            Self::Cancel => encode(id, (2, 0), |_| Ok(())),
        }
    }

    pub fn decode(content: &[u8]) -> Read<(TaskId, Self)> {
        let (id, kind, mut input) = open(content)?;
        let request = match kind {
            (tag @ (0 | 4), 10 | 11) => Self::Run(Box::new(Order {
                records_reads: tag == 4,
                ..Order::read(&mut input, kind.1 == 11)?
            })),
            (3, 1) => Self::Fence(list(&mut input, read_fence)?),
            (1, 1) => Self::Credit(input.decode()?),
            (2, 0) => Self::Cancel,
            other => {
                return Err(DecodeError::message(format!("unknown fragment request {other:?}")));
            }
        };
        Ok((id, request))
    }
}

impl Order {
    fn write(&self, out: &mut Out<'_>) -> Written {
        out.u64(self.catalog_version)?.u64(self.read_ts.0)?.bytes(&self.query)?;
        write_list(&self.parameters, out, |value, out| write_maybe(value.as_deref(), out))?;
        write_eval(&self.eval, true, out)?;
        out.encode(&self.sets)?.encode(&self.split)?.u16(self.driver)?;
        out.encode(self.shard_count)?.encode(self.workers_max)?;
        if self.fenced.is_empty() { Ok(()) } else { write_fenced(&self.fenced, out) }
    }

    fn read(input: &mut Decoder<'_>, is_fenced: bool) -> Read<Self> {
        Ok(Self {
            catalog_version: input.u64()?,
            read_ts: Timestamp(input.u64()?),
            query: input.bytes()?.to_vec(),
            parameters: list(input, |input| maybe(input, |input| Ok(input.bytes()?.to_vec())))?,
            eval: read_eval(input)?,
            sets: input.decode()?,
            split: input.decode()?,
            driver: input.u16()?,
            shard_count: input.decode()?,
            workers_max: input.decode()?,
            records_reads: false,
            fenced: if is_fenced { read_fenced(input)? } else { Vec::new() },
        })
    }
}

impl Reply {
    pub fn encode(&self, id: TaskId) -> Vec<u8> {
        match self {
            Self::Rows { count, credit, bytes } => {
                encode(id, (0, 3), |out| out.u64(*count)?.encode(credit)?.bytes(bytes).map(drop))
            }
            Self::Summary { workers, task_plan } => {
                encode(id, (1, 2), |out| out.encode(workers)?.encode(task_plan).map(drop))
            }
            Self::Queued(it) => encode(id, (6, 1), |out| out.bool(*it).map(drop)),
            Self::RowsRead(count) => encode(id, (4, 1), |out| out.u64(*count).map(drop)),
            Self::Fenced(answers) => encode(id, (5, 1), |out| write_fenced(answers, out)),
            Self::Reads(spans) => encode(id, (7, 1), |out| write_list(spans, out, write_range)),
            Self::Done => encode(id, (2, 0), |_| Ok(())),
            Self::Failed(error) => encode(id, (3, 1), |out| write_error(error, out)),
        }
    }

    pub fn decode(content: &[u8]) -> Read<(TaskId, Self)> {
        let (id, kind, mut input) = open(content)?;
        let reply = match kind {
            (0, 3) => {
                let (count, credit) = (input.u64()?, input.decode()?);
                Self::Rows { count, credit, bytes: input.bytes()?.to_vec() }
            }
            (1, 2) => {
                let workers = input.decode()?;
                Self::Summary { workers, task_plan: list(&mut input, |it| Ok(it.str()?.into()))? }
            }
            (5, 1) => Self::Fenced(read_fenced(&mut input)?),
            (7, 1) => Self::Reads(list(&mut input, read_range)?),
            (2, 0) => Self::Done,
            (4, 1) => Self::RowsRead(input.u64()?),
            (6, 1) => Self::Queued(input.bool()?),
            (3, 1) => Self::Failed(read_error(&mut input)?),
            other => return Err(DecodeError::message(format!("unknown fragment reply {other:?}"))),
        };
        Ok((id, reply))
    }
}

fn read_fence(input: &mut Decoder<'_>) -> Read<(GroupId, ShardWork)> {
    expect_fields(input, 2)?;
    match (GroupId(input.u64()?), read_request(input)?) {
        fence @ (_, ShardWork::Fence(_)) => Ok(fence),
        _ => Err(DecodeError::message("a bundle may contain only fences")),
    }
}

fn write_fenced(answers: &[(GroupId, LogIndex)], out: &mut Out<'_>) -> Written {
    write_list(answers, out, |(group, index), out| out.encode((group.0, index.0)).map(drop))
}

fn read_fenced(input: &mut Decoder<'_>) -> Read<Vec<(GroupId, LogIndex)>> {
    list(input, |input| input.decode().map(|(group, index)| (GroupId(group), LogIndex(index))))
}
