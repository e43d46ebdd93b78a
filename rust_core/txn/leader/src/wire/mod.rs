//! The CBOR encoding of messages between a gateway and a leader on another node.
//!
//! ```text
//! to a leader   [1, flow, group, txn, catalog version, work]   run
//!               [2, flow, bytes]                               credit
//!               [3, flow]                                      cancel
//!               [4, flow, group, txn, catalog version, work, level, snapshot | null, keeps, revision, rows | null]
//!                                                              run as a part of a transaction
//!                  Either run may end with [lock timeout, grant | null, ..], omitted if all is unset. That
//!                  array continues, up to its last set field, with the [timestamp..] of intents, the
//!                  [txn, grant] | null of the session's advisory locks, the session's pid, the only term in
//!                  which the request may run, and whether this is the transaction's first visit.
//!               [5, group, txn]                                end without a commit
//!               [6, group, txn, left]                          release advisory locks
//!               [7, group, txn, flow]                          undo that flow and all later ones
//!               [8, group, txn]                                the outcome may be deleted
//!               [9, group]                                     a reader waits for the prepared parts
//!               [10, flow]                                     confirm the earlier messages, as finished
//! work          [0, is point, hash, tree | null, [value | null..], eval]   a query, then its [values..] of sequences
//!               [1, [[relation, key | null]..]]                            read system rows
//!               [2, [[relation, key, value | null, seen | null]..]]        write system rows
//!               [3, [[table, version]..]]                                  commit the rows
//!               [4, the session's other txn | null, [key, mode, waits]]    take an advisory lock
//!               [4, the session's other txn | null, [left]]                release advisory locks
//!               [4, null, [[key..], mode, 0 try | 1 close | 2 drain, timestamp]]   lock tables
//!               [5]                                                        list locks
//!               [6, term]                                                  query the outcome
//!               [7, request]                                               see `shards`
//! left          [[key, mode in which it is kept | null]..]
//! rows          [[key, row | null, version seen]..]            the transaction's writes; null if the
//!                                                              leader has a copy at that revision
//! grant         [term, owner]                                  identifies locks on rows not written
//! eval          [transaction time, statement time, date output, date order, time zone, digits,
//!                output of bytes, output of intervals]   the last two are left out if both are the default
//! to a gateway  [1, flow, count, bytes]                    rows, as encoded by `columns`
//!               [2, flow, count, commit timestamp]         finished
//!               [3, flow, error]                           failed
//!               [4, flow, leader]                          not the leader
//!               [5, flow]                                  the omitted plan or rows are needed
//!               [6, flow, [[[value, version]..]..]]        system rows
//!               [7, flow, count, read at, rows]            finished, and the transaction stays open;
//!                                                          followed by the grant and the [timestamp..]
//!                                                          of its intents, if there are any
//!               [8, flow, [[sequence, value]..], [[sequence, value, is called]..]]   values drawn and set;
//!                                                          then notifications and `events`, if any
//!               [9, flow, grant]                           the transaction is registered
//!               [10, flow, reply]                          see `shards`
//!               [12, flow, count]                          rows that were scanned
//!               [13, flow, is queued]                      the statement waits for admission
//!               [41, flow, [group, scanned, written]]      the progress of a bulk statement
//! error         [severity, sqlstate, message, detail, hint, position, schema, table, column, type, constraint,
//!                file, line, routine]          the last three are optional
//! ```
//!
//! Values travel in PostgreSQL's binary format. Tags are never reused.

pub mod envelope;
mod events;
mod part;
mod shards;
pub mod subject;
#[cfg(test)]
mod tests;
mod values;
mod work;

use crate::cbor::{
    Out, Read, WRITES, Written, counted, expect_fields, list, read_notifications, read_txn,
    write_notifications,
};
use crate::leader::work::{
    ANY_TERM, FlowId, Fragment, Reply, Rows, ShardWork, ToLeader, UncommittedResult, Visit, Work,
};
use minicbor::decode::Error as Wrong;
use minicbor::{Decoder, Encoder};
use part::{
    read_grant, read_locks, read_part, read_rows, read_stamps, write_grant, write_locks,
    write_part, write_rows, write_stamps,
};
use phantom_base::{GroupId, NodeId, Timestamp};
use phantom_types::SideEffects;
pub use shards::{
    read_changes, read_range, read_request, write_range, write_request, write_rest, write_waits,
};
pub use values::{for_peer, read_error, read_eval, write_error, write_eval};
pub use work::encode_values;
use work::{read_left, read_work, write_left, write_work};

/// Room for the usual fields of a request, apart from its values.
const REQUEST_HEAD_BYTES: usize = 256;

/// Encodes a message for a leader. A bound query's plan is included if `has_tree`.
pub fn encode_to_leader(message: &ToLeader, has_tree: bool) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(REQUEST_HEAD_BYTES);
    let mut out = Encoder::new(&mut bytes);
    match message {
        ToLeader::Run(fragment) => encode_run(
            fragment,
            fragment.flow,
            RequestParts { tree: has_tree, rows: true },
            &mut out,
        ),
        ToLeader::Credit(flow, credit) => {
            out.array(3).and_then(|out| out.u8(2)?.u64(*flow)?.u64(*credit)).map(|_| ())
        }
        ToLeader::Cancel(flow) => out.array(2).and_then(|out| out.u8(3)?.u64(*flow)).map(|_| ()),
        ToLeader::End(group, txn) => {
            out.array(3).and_then(|out| out.u8(5)?.u64(group.0)?.bytes(txn)).map(|_| ())
        }
        ToLeader::Forget(group, txn) => {
            out.array(3).and_then(|out| out.u8(8)?.u64(group.0)?.bytes(txn)).map(|_| ())
        }
        ToLeader::Hurry(group) => out.array(2).and_then(|out| out.u8(9)?.u64(group.0)).map(drop),
        ToLeader::Confirm(flow) => out.array(2).and_then(|out| out.u8(10)?.u64(*flow)).map(drop),
        ToLeader::Undo(group, txn, from) => {
            out.array(4).and_then(|out| out.u8(7)?.u64(group.0)?.bytes(txn)?.u64(*from)).map(|_| ())
        }
        ToLeader::Leave(group, txn, locks) => {
            let head = out.array(4).and_then(|out| out.u8(6)?.u64(group.0)?.bytes(txn));
            head.and_then(|out| write_left(locks, out))
        }
    }
    .expect(WRITES);
    bytes
}

/// Selects the parts of a request to send. A part that the leader has cached can be omitted.
#[derive(Clone, Copy, Debug)]
pub struct RequestParts {
    /// Whether to include the plan of a bound query.
    pub tree: bool,
    /// Whether to include the transaction's buffered writes.
    pub rows: bool,
}

/// Encodes a request under the given flow id.
pub fn encode_work(fragment: &Fragment, flow: FlowId, along: RequestParts) -> Vec<u8> {
    // Growth would copy large parameters again.
    let size = match &fragment.work {
        Work::Shard(ShardWork::Apply(apply, _)) => apply.size_bytes(),
        work => work.size_bytes(),
    };
    let mut bytes = Vec::with_capacity(REQUEST_HEAD_BYTES + size + size / 8);
    encode_run(fragment, flow, along, &mut Encoder::new(&mut bytes)).expect(WRITES);
    bytes
}

fn encode_run(
    fragment: &Fragment,
    flow: FlowId,
    along: RequestParts,
    out: &mut Out<'_>,
) -> Written {
    let is_part = !fragment.is_autocommit();
    let (fields, tag) = if is_part { (11, 4) } else { (6, 1) };
    let has_locks = fragment.lock_timeout_ms > 0
        || fragment.grant.is_some()
        || fragment.held.is_some()
        || fragment.pid > 0
        || fragment.visit != Visit::Untracked
        || fragment.in_term > ANY_TERM
        || !fragment.intents.is_empty();
    out.array(fields + u64::from(has_locks))?
        .u8(tag)?
        .u64(flow)?
        .u64(fragment.group.0)?
        .bytes(&fragment.txn)?;
    out.u64(fragment.catalog_version)?;
    write_work(&fragment.work, along.tree, out)?;
    if is_part {
        write_part(fragment, along.rows, out)?;
    }
    if has_locks {
        write_locks(fragment, out)?;
    }
    Ok(())
}

/// Reads a message for a leader.
///
/// # Errors
/// Fails on bytes that no peer of this version sends.
pub fn decode_to_leader(bytes: &[u8]) -> Read<ToLeader> {
    let mut input = Decoder::new(bytes);
    let fields = counted(&mut input)?;
    Ok(match (input.u8()?, fields) {
        (tag @ 1, 6 | 7) | (tag @ 4, 11 | 12) => {
            let (flow, group) = (input.u64()?, GroupId(input.u64()?));
            let txn =
                input.bytes()?.try_into().map_err(|_| Wrong::message("invalid transaction ID"))?;
            let catalog_version = input.u64()?;
            let work = read_work(&mut input)?;
            let fragment = Fragment::autocommit(group, txn, catalog_version, work);
            let mut fragment = Fragment { flow, ..fragment };
            if tag == 4 {
                fragment = read_part(fragment, &mut input)?;
            }
            if matches!(fields, 7 | 12) {
                read_locks(&mut fragment, &mut input)?;
            }
            ToLeader::Run(fragment)
        }
        (5, 3) => {
            let group = GroupId(input.u64()?);
            let txn = input.bytes()?.try_into();
            ToLeader::End(group, txn.map_err(|_| Wrong::message("invalid transaction ID"))?)
        }
        (tag @ (6 | 7), 4) => {
            let group = GroupId(input.u64()?);
            let txn =
                input.bytes()?.try_into().map_err(|_| Wrong::message("invalid transaction ID"))?;
            match tag {
                6 => ToLeader::Leave(group, txn, read_left(&mut input)?),
                _ => ToLeader::Undo(group, txn, input.u64()?),
            }
        }
        (8, 3) => ToLeader::Forget(GroupId(input.u64()?), read_txn(&mut input)?),
        (9, 2) => ToLeader::Hurry(GroupId(input.u64()?)),
        (10, 2) => ToLeader::Confirm(input.u64()?),
        (2, 3) => ToLeader::Credit(input.u64()?, input.u64()?),
        (3, 2) => ToLeader::Cancel(input.u64()?),
        (tag, _) => {
            return Err(Wrong::message(format!("unknown request {tag} with {fields} fields")));
        }
    })
}

/// Encodes a leader's reply.
pub fn encode_reply(flow: FlowId, reply: &Reply) -> Vec<u8> {
    let mut bytes = Vec::new();
    append_reply(flow, reply, &mut bytes);
    bytes
}

/// Appends the bytes of a leader's reply.
pub fn append_reply(flow: FlowId, reply: &Reply, bytes: &mut Vec<u8>) {
    write_reply(flow, reply, &mut Encoder::new(bytes)).expect(WRITES);
}

fn write_reply(flow: FlowId, reply: &Reply, out: &mut Out<'_>) -> Written {
    match reply {
        Reply::Rows(Rows::Local(_)) => unreachable!("rows for a peer are encoded by the leader"),
        Reply::Rows(Rows::Remote { count, bytes }) => {
            out.array(4)?.u8(1)?.u64(flow)?.u64(*count)?.bytes(bytes)?;
        }
        Reply::Finished { count, commit } => {
            out.array(4)?.u8(2)?.u64(flow)?.u64(*count)?.u64(commit.0)?;
        }
        Reply::Uncommitted(kept) => {
            let UncommittedResult { count, read_ts, writes, grant, intents } = &**kept;
            // A reply with intents always has a grant.
            let fields = 5 + u64::from(grant.is_some()) + u64::from(!intents.is_empty());
            out.array(fields)?.u8(7)?.u64(flow)?.u64(*count)?.u64(read_ts.0)?;
            write_rows(writes.len(), writes.iter().map(|(key, own)| (key, own)), out)?;
            if let Some(grant) = grant {
                write_grant(*grant, out)?;
            }
            if !intents.is_empty() {
                write_stamps(intents.iter().map(|at| at.0), out)?;
            }
        }
        Reply::Sequences(SideEffects { drawn, set, signals: _, notifications, events }) => {
            let fields =
                if events.is_empty() { 4 + u64::from(!notifications.is_empty()) } else { 6 };
            out.array(fields)?.u8(8)?.u64(flow)?.array(drawn.len() as u64)?;
            for (sequence, value) in drawn {
                out.array(2)?.u32(*sequence)?.i64(*value)?;
            }
            out.array(set.len() as u64)?;
            for (sequence, value, is_called) in set {
                out.array(3)?.u32(*sequence)?.i64(*value)?.bool(*is_called)?;
            }
            if fields > 4 {
                write_notifications(notifications, out)?;
            }
            if fields > 5 {
                events::write(events, out)?;
            }
        }
        Reply::Failed(error) => {
            out.array(3)?.u8(3)?.u64(flow)?;
            write_error(error, out)?;
        }
        Reply::NotLeader(leader) => {
            out.array(3)?.u8(4)?.u64(flow)?.u32(leader.0)?;
        }
        Reply::Registered(receipt) => write_grant(*receipt, out.array(3)?.u8(9)?.u64(flow)?)?,
        Reply::Shard(reply) => shards::write_reply(reply, out.array(3)?.u8(10)?.u64(flow)?)?,
        Reply::Queued(it) => _ = out.array(3)?.u8(13)?.u64(flow)?.bool(*it)?,
        Reply::RowsRead(count) => _ = out.array(3)?.u8(12)?.u64(flow)?.u64(*count)?,
        Reply::Progress(counts) => _ = out.encode((41, flow, counts))?,
        Reply::NeedPlan => {
            out.array(2)?.u8(5)?.u64(flow)?;
        }
        Reply::SystemRows(rows) => {
            out.array(3)?.u8(6)?.u64(flow)?.array(rows.len() as u64)?;
            for span in rows {
                out.array(span.len() as u64)?;
                for (value, version) in span {
                    out.array(2)?.bytes(value)?.u64(*version)?;
                }
            }
        }
    }
    Ok(())
}

/// Reads a leader's reply.
///
/// # Errors
/// Fails on bytes that no peer of this version sends.
pub fn decode_reply(bytes: &[u8]) -> Read<(FlowId, Reply)> {
    let mut input = Decoder::new(bytes);
    let fields = counted(&mut input)?;
    let (tag, flow) = (input.u8()?, input.u64()?);
    let reply = match (tag, fields) {
        (1, 4) => {
            let count = input.u64()?;
            Reply::Rows(Rows::Remote { count, bytes: input.bytes()?.to_vec() })
        }
        (2, 4) => {
            let count = input.u64()?;
            Reply::Finished { count, commit: Timestamp(input.u64()?) }
        }
        (3, 3) => Reply::Failed(read_error(&mut input)?),
        (4, 3) => Reply::NotLeader(NodeId(input.u32()?)),
        (5, 2) => Reply::NeedPlan,
        (12, 3) => Reply::RowsRead(input.u64()?),
        (13, 3) => Reply::Queued(input.bool()?),
        (41, 3) => Reply::Progress(input.decode()?),
        (9, 3) => Reply::Registered(read_grant(&mut input)?),
        (10, 3) => Reply::Shard(shards::read_reply(&mut input)?),
        (6, 3) => Reply::SystemRows(list(&mut input, |input| {
            list(input, |input| {
                expect_fields(input, 2)?;
                Ok((input.bytes()?.to_vec(), input.u64()?))
            })
        })?),
        (7, 5..=7) => {
            let (count, read_ts) = (input.u64()?, Timestamp(input.u64()?));
            let writes = read_rows(&mut input)?;
            let grant = if fields > 5 { Some(read_grant(&mut input)?) } else { None };
            let intents = if fields > 6 { read_stamps(&mut input)? } else { Vec::new() };
            let intents = intents.into_iter().map(Timestamp).collect();
            Reply::Uncommitted(Box::new(UncommittedResult {
                count,
                read_ts,
                writes,
                grant,
                intents,
            }))
        }
        (8, 4..=6) => {
            let drawn = list(&mut input, |input| {
                expect_fields(input, 2)?;
                Ok((input.u32()?, input.i64()?))
            })?;
            let set = list(&mut input, |input| {
                expect_fields(input, 3)?;
                Ok((input.u32()?, input.i64()?, input.bool()?))
            })?;
            let notifications =
                if fields > 4 { read_notifications(&mut input)? } else { Vec::new() };
            let events = if fields > 5 { events::read(&mut input)? } else { Vec::new() };
            Reply::Sequences(SideEffects { drawn, set, signals: Vec::new(), notifications, events })
        }
        (tag, _) => {
            return Err(Wrong::message(format!("unknown reply {tag} with {fields} fields")));
        }
    };
    Ok((flow, reply))
}
