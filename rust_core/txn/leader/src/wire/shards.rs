//! Requests and replies of statements that span groups, as CBOR.
//!
//! ```text
//! request  [0, at, [range..], [range..]]                                            fence
//!          [1, waits, [table..], [write..], [lock..], NOWAIT table, then, needs locks]  apply
//!          [2, [[sequence, count]..], [values..], [descriptor..]?]                  draw
//!          [3, [table..], [participant..], receipt, is held?]                       prepare
//!          [4, txn, 0 status | 1 commit | 2 abort | 3 decided | 4 discard held, timestamp]  resolve
//!          [5]                                                                      waits
//!          [6, txn, request]                                                        break a deadlock
//!          [7, at, [range..], [range..], [table..]]                                 fence that checks tables
//!          [8, at, snapshot, [intent..], range, 0 rows | 1 back | 2 size | 3 split, amount]  read
//!          [9, [range, from | null, to, resume, with before, bytes, is compressed]]  changes
//!          [11, at, snapshot, [intent..], range, [range..], bytes]                   read of many spans
//!          [12, the fields of an apply, [bytes, [[start, key length, row length, is unique]..]]]  with sorted rows
//!          [20, after, range]                                                       newest
//!          [30, run]                                                                run
//! reply    [0, index, [[key, mode]..]]                                              fenced
//!          [1, [values..]]                                                          values
//!          [2, 0 prepared | 1 committed | 2 never | 3 held, timestamp]              part
//!          [3, [[group, request, txn, pid, wants a table, [pid..]]..]]              waits
//!          [4, [[key, row, version]..], has more, [hidden..]]                       page
//!          [5, bytes]                                                               size
//!          [6, [key..]]                                                             split
//!          [7, [versions, [next key, resume] | null]]                               changes
//!          [20, index, timestamp]                                                   newest
//! range    [start, end]                          write   [key, row | null, version seen, mode]
//! table    [oid, version]                        lock    [key, version | null, mode, when taken]
//! values   [sequence, next, increment, left, is called, error | null]
//! ```

use crate::cbor::{
    Out, Read, Written, counted, expect_fields, list, maybe, read_mode, read_txn, write_list,
    write_maybe,
};
use crate::leader::work::{
    Apply, ApplyAction, Draw, Fence, KeyRange, LockWait, PageRow, PartState, Prepare, ReadKind,
    Resolution, RowLock, RowPage, ShardRead, ShardReply, ShardWork, SortedRows, TableLocks,
    TableStep,
};
use minicbor::Decoder;
use minicbor::decode::Error as Wrong;
use phantom_base::sync::Arc;
use phantom_base::{GroupId, LogIndex, Timestamp};
use phantom_catalog::Table;
use phantom_ir::bound::WaitPolicy;
use phantom_mvcc::Own;
use phantom_mvcc::changes::{ChangePage, ChangeRead};
use phantom_mvcc::run::Run;
use phantom_types::SequenceValues;

use super::part::{read_grant, write_grant};
use super::values::{read_error, write_error};
use super::work::{read_tables, write_tables};

const WHEN_TAKEN: [WaitPolicy; 4] =
    [WaitPolicy::Wait, WaitPolicy::Skip, WaitPolicy::Fail, WaitPolicy::Pass];

/// Encodes a request to a shard's leader.
pub fn write_request(work: &ShardWork, out: &mut Out<'_>) -> Written {
    match work {
        ShardWork::Fence(fence) => {
            let (fields, tag) = match (fence.tables.is_empty(), fence.conflicts.is_empty()) {
                _ if !fence.repeated_reads.is_empty() => (8, 7),
                _ if fence.records_reads => (7, 7),
                (true, true) => (4, 0),
                (false, true) => (5, 7),
                (_, false) => (6, 7),
            };
            write_list(&fence.reads, out.array(fields)?.u8(tag)?.u64(fence.at.0)?, write_range)?;
            write_list(&fence.skips, out, write_range)?;
            if fields > 4 {
                write_tables(&fence.tables, out)?;
            }
            if fields > 5 {
                out.encode(&fence.conflicts)?;
            }
            if fields > 6 {
                out.bool(fence.records_reads)?;
            }
            if fields > 7 {
                out.encode(&fence.repeated_reads)?;
            }
            Ok(())
        }
        ShardWork::Newest(after, range) => write_range(range, out.array(3)?.u8(20)?.u64(after.0)?),
        ShardWork::Run(run) => out.array(2)?.u8(30)?.bytes(&run.0).map(drop),
        ShardWork::Read(read) => write_read(read, out),
        ShardWork::Changes(read, is_compressed) => {
            write_range(&read.range, out.array(2)?.u8(9)?.array(7)?)?;
            out.encode(read.from.map(|from| from.0))?.u64(read.to.0)?.u64(read.resume.0)?;
            out.bool(read.with_before)?.u32(read.bytes)?.bool(*is_compressed).map(drop)
        }
        ShardWork::Apply(apply, waits) => {
            let (fields, tag) = if apply.inserts.is_some() { (9, 12) } else { (8, 1) };
            write_apply(apply, out.array(fields)?.u8(tag)?.bool(*waits)?)?;
            apply.inserts.as_deref().map_or(Ok(()), |rows| out.encode(rows).map(drop))
        }
        ShardWork::Draw(draw) => write_draw(draw, out),
        ShardWork::Prepare(prepare) => {
            write_tables(&prepare.tables, out.array(4 + u64::from(prepare.is_held))?.u8(3)?)?;
            write_list(&prepare.participants, out, |group, out| out.u64(group.0).map(drop))?;
            write_grant(prepare.receipt, out)?;
            if prepare.is_held { out.bool(true).map(drop) } else { Ok(()) }
        }
        ShardWork::Resolve(txn, resolution) => {
            let (kind, at) = match resolution {
                Resolution::Status => (0, 0),
                Resolution::Commit(at) => (1, at.0),
                Resolution::Abort => (2, 0),
                Resolution::Decided(at) => (3, at.0),
                Resolution::DiscardHeld => (4, 0),
            };
            out.array(4)?.u8(4)?.bytes(txn)?.u8(kind)?.u64(at).map(drop)
        }
        ShardWork::Waits => out.array(1)?.u8(5).map(drop),
        ShardWork::BreakDeadlock(txn, request) => {
            out.array(3)?.u8(6)?.bytes(txn)?.u64(*request).map(drop)
        }
    }
}

/// Decodes a request to a shard's leader.
pub fn read_request(input: &mut Decoder<'_>) -> Read<ShardWork> {
    let fields = counted(input)?;
    Ok(match (input.u8()?, fields) {
        (0, 4) | (7, 5..=8) => ShardWork::Fence(Box::new(Fence {
            at: Timestamp(input.u64()?),
            reads: list(input, read_range)?,
            skips: list(input, read_range)?,
            tables: if fields > 4 { read_tables(input)? } else { Vec::new() },
            conflicts: if fields > 5 { input.decode()? } else { Vec::new() },
            records_reads: fields > 6 && input.bool()?,
            repeated_reads: if fields > 7 {
                input.decode()?
            } else {
                crate::leader::RepeatedReads::default()
            },
        })),
        (20, 3) => ShardWork::Newest(Timestamp(input.u64()?), read_range(input)?),
        (30, 2) => ShardWork::Run(Run(input.bytes()?.into())),
        (8, 7) => read_read(input, false)?,
        (11, 7) => read_read(input, true)?,
        (9, 2) => read_changes(input)?,
        (1, 8) | (12, 9) => {
            let waits = input.bool()?;
            ShardWork::Apply(Arc::new(read_apply(input, fields == 9)?), waits)
        }
        (2, 3 | 4) => ShardWork::Draw(Box::new(read_draw(input, fields == 4)?)),
        (3, 4 | 5) => ShardWork::Prepare(Box::new(Prepare {
            tables: read_tables(input)?,
            participants: list(input, |input| input.u64().map(GroupId))?,
            receipt: read_grant(input)?,
            is_held: fields == 5 && input.bool()?,
        })),
        (4, 4) => {
            let txn = read_txn(input)?;
            let resolution = match (input.u8()?, Timestamp(input.u64()?)) {
                (0, _) => Resolution::Status,
                (1, at) => Resolution::Commit(at),
                (2, _) => Resolution::Abort,
                (3, at) => Resolution::Decided(at),
                (4, _) => Resolution::DiscardHeld,
                (kind, _) => return Err(Wrong::message(format!("resolution {kind}"))),
            };
            ShardWork::Resolve(txn, resolution)
        }
        (5, 1) => ShardWork::Waits,
        (6, 3) => ShardWork::BreakDeadlock(read_txn(input)?, input.u64()?),
        (tag, _) => {
            return Err(Wrong::message(format!(
                "unknown shard request {tag} with {fields} fields"
            )));
        }
    })
}

/// Reads a request for changes; the control plane writes the same form.
pub fn read_changes(input: &mut Decoder<'_>) -> Read<ShardWork> {
    expect_fields(input, 7)?;
    let read = ChangeRead {
        range: read_range(input)?,
        from: maybe(input, |input| input.u64().map(Timestamp))?,
        to: Timestamp(input.u64()?),
        resume: Timestamp(input.u64()?),
        with_before: input.bool()?,
        bytes: input.u32()?,
    };
    Ok(ShardWork::Changes(Box::new(read), input.bool()?))
}

fn write_read(read: &ShardRead, out: &mut Out<'_>) -> Written {
    let tag = if matches!(read.kind, ReadKind::Spans { .. }) { 11 } else { 8 };
    out.array(7)?.u8(tag)?.u64(read.at.0)?.u64(read.snapshot.0)?.encode(&*read.intents)?;
    write_range(&read.range, out)?;
    let (kind, amount) = match &read.kind {
        ReadKind::Rows { is_backward, bytes } => (u8::from(*is_backward), *bytes),
        ReadKind::Size => (2, 0),
        ReadKind::Split(pieces) => (3, *pieces),
        ReadKind::Spans { ranges, bytes } => {
            write_list(ranges, out, write_range)?;
            return out.u32(*bytes).map(drop);
        }
    };
    out.u8(kind)?.u32(amount).map(drop)
}

fn read_read(input: &mut Decoder<'_>, has_spans: bool) -> Read<ShardWork> {
    let (at, snapshot) = (Timestamp(input.u64()?), Timestamp(input.u64()?));
    let (intents, range) = (input.decode::<Vec<u64>>()?.into(), read_range(input)?);
    let kind = if has_spans {
        ReadKind::Spans { ranges: list(input, read_range)?.into(), bytes: input.u32()? }
    } else {
        match (input.u8()?, input.u32()?) {
            (kind @ (0 | 1), bytes) => ReadKind::Rows { is_backward: kind == 1, bytes },
            (2, _) => ReadKind::Size,
            (3, pieces) => ReadKind::Split(pieces),
            (kind, _) => return Err(Wrong::message(format!("unknown read kind {kind}"))),
        }
    };
    Ok(ShardWork::Read(Box::new(ShardRead { at, snapshot, intents, range, kind })))
}

/// Writes where the page after this one begins; the control plane reads the same form.
pub fn write_rest(page: &ChangePage, out: &mut Out<'_>) -> Written {
    match &page.next {
        Some((key, resume)) => out.array(2)?.bytes(key)?.u64(resume.0).map(drop),
        None => out.null().map(drop),
    }
}

fn read_change_page(input: &mut Decoder<'_>) -> Read<ChangePage> {
    expect_fields(input, 2)?;
    let ops = input.bytes()?.to_vec();
    let next = maybe(input, |input| {
        expect_fields(input, 2)?;
        Ok((input.bytes()?.to_vec(), Timestamp(input.u64()?)))
    })?;
    Ok(ChangePage { ops, next })
}

pub fn write_reply(reply: &ShardReply, out: &mut Out<'_>) -> Written {
    match reply {
        ShardReply::Fenced(index, taken) => {
            write_list(taken, out.array(3)?.u8(0)?.u64(index.0)?, |(key, mode), out| {
                out.array(2)?.bytes(key)?.u8(*mode as u8).map(drop)
            })
        }
        ShardReply::Newest(index, at) => out.array(3)?.u8(20)?.u64(index.0)?.u64(at.0).map(drop),
        ShardReply::Values(values) => write_list(values, out.array(2)?.u8(1)?, write_values),
        ShardReply::Part(state) => {
            let (kind, at) = match state {
                PartState::Prepared(at) => (0, at),
                PartState::Committed(at) => (1, at),
                PartState::Never(at) => (2, at),
                PartState::Held => (3, &Timestamp::MIN),
            };
            out.array(3)?.u8(2)?.u8(kind)?.u64(at.0).map(drop)
        }
        ShardReply::Waits(waits) => write_waits(waits, out.array(2)?.u8(3)?),
        ShardReply::Page(page) => {
            write_list(&page.rows, out.array(4)?.u8(4)?, |row, out| {
                out.array(3)?.bytes(&row.key)?.bytes(&row.bytes)?.u64(row.version.0).map(drop)
            })?;
            out.bool(page.has_more)?.encode(&page.hidden).map(drop)
        }
        ShardReply::Changes(page) => {
            write_rest(page, out.array(2)?.u8(7)?.array(2)?.bytes(&page.ops)?)
        }
        ShardReply::Size(bytes) => out.array(2)?.u8(5)?.u64(*bytes).map(drop),
        ShardReply::Split(keys) => {
            write_list(keys, out.array(2)?.u8(6)?, |key, out| out.bytes(key).map(drop))
        }
    }
}

/// Writes lock waits; the control plane reads the same form.
pub fn write_waits(waits: &[LockWait], out: &mut Out<'_>) -> Written {
    write_list(waits, out, |wait, out| {
        out.array(6)?.u64(wait.group.0)?.u64(wait.request)?.bytes(&wait.txn)?.u32(wait.pid)?;
        out.bool(wait.wants_table)?.encode(&wait.blockers).map(drop)
    })
}

pub fn read_reply(input: &mut Decoder<'_>) -> Read<ShardReply> {
    let fields = counted(input)?;
    Ok(match (input.u8()?, fields) {
        (0, 3) => ShardReply::Fenced(
            LogIndex(input.u64()?),
            list(input, |input| {
                expect_fields(input, 2)?;
                Ok((input.bytes()?.to_vec(), read_mode(input)?))
            })?,
        ),
        (20, 3) => ShardReply::Newest(LogIndex(input.u64()?), Timestamp(input.u64()?)),
        (1, 2) => ShardReply::Values(list(input, read_values)?),
        (2, 3) => ShardReply::Part(match (input.u8()?, Timestamp(input.u64()?)) {
            (0, at) => PartState::Prepared(at),
            (1, at) => PartState::Committed(at),
            (2, at) => PartState::Never(at),
            (3, _) => PartState::Held,
            (kind, _) => return Err(Wrong::message(format!("unknown part state {kind}"))),
        }),
        (3, 2) => ShardReply::Waits(list(input, |input| {
            expect_fields(input, 6)?;
            Ok(LockWait {
                group: GroupId(input.u64()?),
                request: input.u64()?,
                txn: read_txn(input)?,
                pid: input.u32()?,
                wants_table: input.bool()?,
                blockers: input.decode()?,
            })
        })?),
        (4, 4) => ShardReply::Page(Box::new(RowPage {
            rows: list(input, |input| {
                expect_fields(input, 3)?;
                let (key, bytes) = (input.bytes()?.to_vec(), input.bytes()?.to_vec());
                Ok(PageRow { key, bytes, version: Timestamp(input.u64()?) })
            })?,
            has_more: input.bool()?,
            hidden: input.decode()?,
        })),
        (7, 2) => ShardReply::Changes(Box::new(read_change_page(input)?)),
        (5, 2) => ShardReply::Size(input.u64()?),
        (6, 2) => ShardReply::Split(list(input, |input| input.bytes().map(<[u8]>::to_vec))?),
        (tag, _) => {
            return Err(Wrong::message(format!("unknown shard reply {tag} with {fields} fields")));
        }
    })
}

pub fn write_table_locks(locks: &TableLocks, out: &mut Out<'_>) -> Written {
    let (step, at) = match locks.step {
        TableStep::Try => (0, 0),
        TableStep::Close => (1, 0),
        TableStep::Drain(at) => (2, at.0),
    };
    write_list(&locks.keys, out.array(4)?, |key, out| out.bytes(key).map(drop))?;
    out.u8(locks.mode as u8)?.u8(step)?.u64(at).map(drop)
}

pub fn read_table_locks(input: &mut Decoder<'_>) -> Read<TableLocks> {
    let keys = list(input, |input| input.bytes().map(<[u8]>::to_vec))?;
    let mode = read_mode(input)?;
    let step = match (input.u8()?, Timestamp(input.u64()?)) {
        (0, _) => TableStep::Try,
        (1, _) => TableStep::Close,
        (2, at) => TableStep::Drain(at),
        (step, _) => return Err(Wrong::message(format!("unknown table lock step {step}"))),
    };
    Ok(TableLocks { keys, mode, step })
}

/// Encodes a span of keys.
pub fn write_range((start, end): &KeyRange, out: &mut Out<'_>) -> Written {
    out.array(2)?.bytes(start)?.bytes(end).map(drop)
}

/// Decodes a span of keys.
///
/// # Errors
/// Fails on bytes that no peer sends.
pub fn read_range(input: &mut Decoder<'_>) -> Read<KeyRange> {
    expect_fields(input, 2)?;
    Ok((input.bytes()?.to_vec(), input.bytes()?.to_vec()))
}

fn write_apply(apply: &Apply, out: &mut Out<'_>) -> Written {
    write_tables(&apply.tables, out)?;
    write_list(&apply.writes, out, |(key, own, mode), out| {
        write_maybe(own.row.as_deref(), out.array(4)?.bytes(key)?)?;
        out.u64(own.seen.0)?.u8(*mode as u8).map(drop)
    })?;
    write_list(&apply.locks, out, |lock, out| {
        out.array(4)?.bytes(&lock.key)?.encode(lock.version.map(|version| version.0))?;
        let taken = WHEN_TAKEN.iter().position(|taken| *taken == lock.taken);
        out.u8(lock.mode as u8)?.u64(taken.expect("the variant is listed") as u64).map(drop)
    })?;
    out.str(&apply.nowait_table)?.u8(apply.then as u8)?.bool(apply.needs_locks).map(drop)
}

fn read_apply(input: &mut Decoder<'_>, has_inserts: bool) -> Read<Apply> {
    let tables = read_tables(input)?;
    let writes = list(input, |input| {
        expect_fields(input, 4)?;
        let key = input.bytes()?.to_vec();
        let row = maybe(input, |input| input.bytes().map(Arc::from))?;
        Ok((key, Own { row, seen: Timestamp(input.u64()?) }, read_mode(input)?))
    })?;
    let locks = list(input, |input| {
        expect_fields(input, 4)?;
        Ok(RowLock {
            key: input.bytes()?.to_vec(),
            version: maybe(input, |input| input.u64().map(Timestamp))?,
            mode: read_mode(input)?,
            taken: one_of(&WHEN_TAKEN, input)?,
        })
    })?;
    let nowait_table = input.str()?.to_owned();
    let then = one_of(&ApplyAction::ALL, input)?;
    let needs_locks = input.bool()?;
    let inserts = has_inserts.then(|| input.decode::<SortedRows>().map(Arc::new)).transpose()?;
    let is_load = writes.is_empty() && then == ApplyAction::WriteIntents;
    if inserts.as_ref().is_some_and(|rows| !is_load || !rows.is_valid()) {
        return Err(Wrong::message("invalid rows in a load"));
    }
    Ok(Apply { tables, writes, locks, nowait_table, then, needs_locks, inserts })
}

fn one_of<T: Copy>(all: &[T], input: &mut Decoder<'_>) -> Read<T> {
    let number = input.u8()?;
    let found = all.get(usize::from(number)).copied();
    found.ok_or_else(|| Wrong::message(format!("invalid choice {number} of {}", all.len())))
}

fn write_draw(draw: &Draw, out: &mut Out<'_>) -> Written {
    let has_descriptors = !draw.sequences.is_empty();
    out.array(3 + u64::from(has_descriptors))?.u8(2)?.encode(&draw.calls)?;
    write_list(&draw.unused, out, write_values)?;
    if has_descriptors {
        write_list(&draw.sequences, out, |it, out| out.bytes(&it.encode()).map(drop))?;
    }
    Ok(())
}

fn read_draw(input: &mut Decoder<'_>, has_descriptors: bool) -> Read<Draw> {
    let descriptor = |input: &mut Decoder<'_>| {
        Table::decode(input.bytes()?)
            .map(Arc::new)
            .map_err(|_| minicbor::decode::Error::message("invalid sequence"))
    };
    Ok(Draw {
        calls: input.decode()?,
        unused: list(input, read_values)?,
        sequences: if has_descriptors { list(input, descriptor)? } else { Vec::new() },
    })
}

pub fn write_values(values: &SequenceValues, out: &mut Out<'_>) -> Written {
    out.array(6)?.u32(values.sequence)?.i64(values.next)?.i64(values.increment)?;
    out.u64(values.left)?.bool(values.is_called)?;
    match &values.end {
        Some(error) => write_error(error, out),
        None => out.null().map(drop),
    }
}

pub fn read_values(input: &mut Decoder<'_>) -> Read<SequenceValues> {
    expect_fields(input, 6)?;
    Ok(SequenceValues {
        sequence: input.u32()?,
        next: input.i64()?,
        increment: input.i64()?,
        left: input.u64()?,
        is_called: input.bool()?,
        end: maybe(input, read_error)?,
    })
}
