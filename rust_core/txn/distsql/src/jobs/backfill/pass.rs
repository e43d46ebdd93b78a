//! One read of a table by a backfill: its rows at a snapshot, or its changes between two.
//!
//! The pass alternates between the node's thread, which fetches pages from the leaders of the table's
//! groups, and a worker, which turns them into requests to the leaders of the new storage.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Map, Result, Timestamp};
use phantom_catalog::Table;
use phantom_executor::{CatchUp, CopyStep, RowCopy};
use phantom_leader::encode_run;
use phantom_leader::work::{ApplyAction, ShardWork, Work};
use phantom_lsm::{Op, OpKind, Ops};
use phantom_mvcc::changes::{BEFORE, ChangePage, ChangeRead};
use phantom_mvcc::key::{RelationId, group_of_set, row_of};

use crate::jobs::writes::split;

/// The pages of all sources together have this many times the size of a part.
const PAGES: usize = 4;
/// A worker hands over at most this many runs at a time.
const RUNS_MAX: usize = 8;

/// The rows of one key in the older and in the newer snapshot.
struct Change {
    key: Vec<u8>,
    before: Option<Vec<u8>>,
    after: Option<Vec<u8>>,
}

/// The table's rows in one group.
struct Source {
    /// The read of the next page; `None` after the last.
    next: Option<ChangeRead>,
    /// Versions that have arrived and are not consumed yet.
    ops: Vec<u8>,
    /// The last change of the previous page, which the next may continue.
    open: Option<Change>,
}

enum PassStage {
    Copy(Box<RowCopy>),
    /// The copy has found a duplicate, whose row is being read for the error.
    Duplicate(Box<RowCopy>),
    CatchUp(Box<CatchUp>),
    /// All changes are read, and their writes are being sent.
    CaughtUp(Box<CatchUp>),
    Done,
}

/// The state of a pass.
pub struct Pass {
    kind: PassStage,
    table: Arc<Table>,
    sources: Map<GroupId, Source>,
    /// The snapshot, or the newer of the two.
    to: Timestamp,
    /// The size of the writes of one request.
    part_bytes: usize,
    rows: u64,
}

impl Pass {
    /// A pass over the rows at a snapshot.
    pub(super) fn copying(
        copy: RowCopy,
        table: &Arc<Table>,
        at: Timestamp,
        part_bytes: usize,
    ) -> Self {
        Self::new(PassStage::Copy(Box::new(copy)), table, (None, at), part_bytes)
    }

    /// A pass over the changes after one snapshot, up to another.
    pub(super) fn catching_up(
        catch_up: CatchUp,
        table: &Arc<Table>,
        (from, to): (Timestamp, Timestamp),
        part_bytes: usize,
    ) -> Self {
        Self::new(PassStage::CatchUp(Box::new(catch_up)), table, (Some(from), to), part_bytes)
    }

    fn new(
        kind: PassStage,
        table: &Arc<Table>,
        (from, to): (Option<Timestamp>, Timestamp),
        part_bytes: usize,
    ) -> Self {
        let bytes = (PAGES * part_bytes / table.read_sets().count()).clamp(1, part_bytes) as u32;
        let source = |set| {
            let relation = RelationId { set, number: table.storage_id };
            let range = (relation.prefix().to_vec(), relation.end().to_vec());
            let read =
                ChangeRead { range, from, to, resume: Timestamp::MIN, with_before: true, bytes };
            (group_of_set(set), Source { next: Some(read), ops: Vec::new(), open: None })
        };
        let (sources, table) = (table.read_sets().map(source).collect(), Arc::clone(table));
        Self { kind, table, sources, to, part_bytes, rows: 0 }
    }

    pub(super) fn is_done(&self) -> bool {
        matches!(self.kind, PassStage::Done)
    }

    /// The rows or changes that it has read.
    pub(super) fn rows(&self) -> u64 {
        self.rows
    }

    /// The reads of the sources that have under half a page left.
    pub(super) fn reads(&self) -> Vec<(GroupId, ChangeRead)> {
        let due = self.sources.iter().filter_map(|(group, source)| {
            let read =
                source.next.as_ref().filter(|read| 2 * source.ops.len() < read.bytes as usize)?;
            Some((*group, read.clone()))
        });
        due.collect()
    }

    pub(super) fn add_page(&mut self, group: GroupId, mut page: ChangePage) {
        let source = self.sources.get_mut(&group).expect("the page was requested");
        if source.ops.is_empty() {
            source.ops = page.ops;
        } else {
            source.ops.append(&mut page.ops);
        }
        source.next = source.next.take().zip(page.next).map(|(read, (start, resume))| ChangeRead {
            range: (start, read.range.1),
            resume,
            ..read
        });
    }

    /// Consumes the pages, and returns the requests to send before the next call. May block on the disk.
    pub(super) fn run(&mut self) -> Result<Vec<(GroupId, Work)>> {
        let has_read_all = self.sources.values().all(|source| source.next.is_none());
        let (kind, requests) = match std::mem::replace(&mut self.kind, PassStage::Done) {
            PassStage::Copy(mut copy) => {
                self.copy_rows(&mut copy)?;
                if has_read_all {
                    copy.finish()?;
                }
                self.take_runs(copy, has_read_all)?
            }
            PassStage::Duplicate(copy) => {
                let first_op =
                    self.sources.values().find_map(|source| Ops::new(&source.ops).next());
                let (_, row) = version(first_op.ok_or_else(malformed)?)?;
                return Err(copy.duplicate(row.ok_or_else(malformed)?));
            }
            PassStage::CatchUp(mut catch_up) => {
                for source in self.sources.values_mut() {
                    self.rows += source.pass_changes(&mut catch_up)?;
                }
                if has_read_all {
                    catch_up.finish()?;
                    self.take_writes(catch_up)?
                } else {
                    (PassStage::CatchUp(catch_up), Vec::new())
                }
            }
            PassStage::CaughtUp(catch_up) => self.take_writes(catch_up)?,
            PassStage::Done => unreachable!("the pass has already ended"),
        };
        self.kind = kind;
        Ok(requests)
    }

    /// Merges the sources by key, until one needs its next page.
    fn copy_rows(&mut self, copy: &mut RowCopy) -> Result<()> {
        let mut cursors: Vec<_> =
            self.sources.values().map(|source| (Ops::new(&source.ops), source)).collect();
        let mut consumed = vec![0; cursors.len()];
        let (mut heads, mut due) = (BinaryHeap::new(), (0..cursors.len()).collect::<Vec<_>>());
        'merge: loop {
            for at in due.drain(..) {
                let (ops, source) = &mut cursors[at];
                consumed[at] = Ops::position(ops);
                match ops.next() {
                    Some(op) => heads.push(Reverse((version(op)?, at))),
                    None if source.next.is_some() => break 'merge,
                    None => {}
                }
            }
            let Some(Reverse(((key, row), at))) = heads.pop() else { break };
            copy.add(key, row.ok_or_else(malformed)?)?;
            self.rows += 1;
            due.push(at);
        }
        for (source, bytes) in self.sources.values_mut().zip(consumed) {
            source.ops.drain(..bytes);
        }
        Ok(())
    }

    fn take_runs(
        &mut self,
        mut copy: Box<RowCopy>,
        is_read: bool,
    ) -> Result<(PassStage, Vec<(GroupId, Work)>)> {
        let mut requests = Vec::new();
        while !is_read || requests.len() < RUNS_MAX {
            match copy.next_run()? {
                CopyStep::Run(run) => {
                    let group = group_of_set(run.set);
                    requests.push((group, Work::Shard(ShardWork::Run(encode_run(run)))));
                }
                CopyStep::Duplicate(key) => {
                    self.read_only(&key);
                    return Ok((PassStage::Duplicate(copy), Vec::new()));
                }
                CopyStep::Nothing if is_read => return Ok((PassStage::Done, requests)),
                CopyStep::Nothing => break,
            }
        }
        Ok((PassStage::Copy(copy), requests))
    }

    /// Replaces the sources by a read of one row.
    fn read_only(&mut self, key: &[u8]) {
        let relation = RelationId { set: self.table.set_of(key), number: self.table.storage_id };
        let read = ChangeRead {
            range: (relation.key(key), relation.end().to_vec()),
            from: None,
            to: self.to,
            resume: Timestamp::MIN,
            with_before: false,
            bytes: 1,
        };
        let source = Source { next: Some(read), ops: Vec::new(), open: None };
        self.sources = [(group_of_set(relation.set), source)].into();
    }

    fn take_writes(&self, mut catch_up: Box<CatchUp>) -> Result<(PassStage, Vec<(GroupId, Work)>)> {
        let writes = catch_up.next_writes(self.part_bytes / PAGES)?;
        let applies = split(&[], (&writes, &[]), ApplyAction::WriteIntents, true).into_iter();
        let request =
            |(group, apply)| (group, Work::Shard(ShardWork::Apply(Arc::new(apply), true)));
        let kind = if writes.is_empty() { PassStage::Done } else { PassStage::CaughtUp(catch_up) };
        Ok((kind, applies.map(request).collect()))
    }
}

impl Source {
    /// Passes on the net change of each key whose versions have all arrived, and returns their number.
    fn pass_changes(&mut self, catch_up: &mut CatchUp) -> Result<u64> {
        let mut count = 0;
        let mut pass_on = |change: Option<Change>| {
            let Some(Change { key, before, after }) = change else { return Ok(()) };
            count += 1;
            catch_up.add(&key, before.as_deref(), after.as_deref())
        };
        for op in Ops::new(&std::mem::take(&mut self.ops)) {
            let is_before = op.as_ref().is_ok_and(|op| op.keyspace == BEFORE);
            let (key, row) = version(op)?;
            let row = row.map(<[u8]>::to_vec);
            if let Some(open) = self.open.as_mut().filter(|open| open.key == key) {
                // The row before a continued key is the last one that is known already.
                open.after = row;
            } else {
                let (before, after) = if is_before { (row, None) } else { (None, row) };
                pass_on(self.open.replace(Change { key: key.to_vec(), before, after }))?;
            }
        }
        if self.next.is_none() {
            pass_on(self.open.take())?;
        }
        Ok(count)
    }
}

/// The key columns and the row of a version in a page.
fn version(op: phantom_lsm::Result<Op<'_>>) -> Result<(&[u8], Option<&[u8]>)> {
    let op = op.map_err(|_| malformed())?;
    // The last eight bytes of a versioned key are its timestamp.
    let key = op.key.split_last_chunk::<8>().and_then(|(key, _)| RelationId::parse(key));
    let row = (op.kind == OpKind::Put).then(|| row_of(op.value).ok_or_else(malformed));
    Ok((key.ok_or_else(malformed)?.1, row.transpose()?))
}

fn malformed() -> Error {
    Error::internal("a page of a table's rows does not decode")
}
