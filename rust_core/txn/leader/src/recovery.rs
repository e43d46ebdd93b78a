//! Reads the rows of a survivor's copy at a timestamp, and resolves its prepared parts.
//!
//! `phantomdb/tools/recovery` chooses the replicas, the cut and the outcomes, and passes the pages to the
//! writer that restores backups.

use std::path::Path;

use minicbor::bytes::ByteArray;
use phantom_base::cbor;
use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Lsn, Map, Result, SqlState, Timestamp, sqlstate};
use phantom_groups::entry::TxnId;
use phantom_groups::{SurvivingReplica, Survivor};
use phantom_lsm::{Batch, KeySpan, Ops, compress_ops};
use phantom_mvcc::changes::{ChangePage, ChangeRead, ChangeScan};
use phantom_mvcc::key::{RelationId, set_of_group};
use phantom_mvcc::{Horizon, Reader};
use phantom_vfs::Vfs;

use crate::catalog::key_number;
use crate::commit_records::{Records, write_resolution};
use crate::intent_records;

const PAGE_BYTES: u32 = 4 << 20;

/// A row of a system relation: its key if that is a number, its value and its version.
pub type SystemRow = (Option<u32>, Vec<u8>, u64);

/// A survivor's copy, as a source of rows.
pub struct Source {
    survivor: Survivor,
    records: Records,
}

fn failed(code: SqlState, error: &impl ToString) -> Error {
    Error::new(code, error.to_string())
}

fn span_of(group: GroupId) -> KeySpan {
    let set = set_of_group(group);
    (set.to_be_bytes().to_vec(), (set + 1).to_be_bytes().to_vec())
}

fn collected(group: GroupId) -> Error {
    let message = format!("group {} no longer has the row versions of that time", group.0);
    Error::new(sqlstate::SNAPSHOT_TOO_OLD, message)
}

impl Source {
    /// See `Survivor::open`.
    ///
    /// # Errors
    /// `55000` for a directory that was never formed, `XX001` for a damaged one.
    pub fn open(fs: Arc<dyn Vfs>, dir: &Path, keep_ms: u64) -> Result<Self> {
        let survivor =
            Survivor::open(fs, dir, keep_ms).map_err(|error| failed(error.sqlstate(), &error))?;
        let records = Records::new(Arc::default());
        for replica in &survivor.replicas {
            records.load(&survivor.engine, replica.gid)?;
        }
        Ok(Self { survivor, records })
    }

    /// Writes [cluster, node, clock's bound, [replica..]] as CBOR. A replica is [group, last term, last index,
    /// frontier, floor, newest commit, [[transaction, vote or commit, [participant..], is prepared, is held]..]].
    ///
    /// # Errors
    /// `XX001` for records that do not decode.
    pub fn describe(&self) -> Result<Vec<u8>> {
        let mut replicas = Vec::new();
        for SurvivingReplica { gid, last, frontier, floor, newest } in &self.survivor.replicas {
            let floor = self.horizon(*gid)?.forgotten_upto(*gid).max(*floor);
            let records = self.records.select(|group, _| group == *gid).into_iter();
            let records = records.map(|(txn, record)| {
                let participants: Vec<u64> =
                    record.participants.iter().map(|group| group.0).collect();
                (
                    ByteArray::from(txn),
                    record.timestamp.0,
                    participants,
                    record.part.is_some(),
                    record.is_held(),
                )
            });
            let records: Vec<_> = records.collect();
            replicas.push((gid.0, last.0.0, last.1.0, frontier.0, floor.0, newest.0, records));
        }
        let Survivor { formation, bound, .. } = &self.survivor;
        Ok(cbor::encode((formation.cluster, formation.node.0, bound.0, replicas)))
    }

    /// Commits a prepared part at a timestamp. Parts that are never committed stay invisible.
    ///
    /// # Errors
    /// Any storage error.
    pub fn commit(&self, group: GroupId, txn: TxnId, at: Timestamp) -> Result<()> {
        let mut ops = Batch::new();
        write_resolution((group, txn), self.records.get(group, txn).as_deref(), Some(at), &mut ops);
        let engine = &self.survivor.engine;
        let applied = engine.apply(&[ops.bytes()], &[], Lsn(0)).and_then(|_| engine.run_jobs());
        applied.map_err(|error| failed(error.sqlstate(), &error))
    }

    /// The rows of a system relation at a timestamp.
    ///
    /// # Errors
    /// Any storage error.
    pub fn rows(&self, relation: u64, at: Timestamp) -> Result<Vec<SystemRow>> {
        let (set, number) = ((relation >> 32) as u32, (relation & u64::from(u32::MAX)) as u32);
        let (relation, group) = (RelationId { set, number }, phantom_mvcc::key::group_of_set(set));
        let reading = self.horizon(group)?.read(group, at, &Arc::default());
        let reading = reading.ok_or_else(|| collected(group))?;
        let reader = Reader::new(Arc::clone(&self.survivor.engine), reading);
        let (mut scan, mut rows) = (reader.scan(&relation.prefix(), &relation.end())?, Vec::new());
        while let Some(entry) = scan.next()? {
            let number = RelationId::parse(entry.key).and_then(|(_, columns)| key_number(columns));
            rows.push((number, entry.row.to_vec(), entry.version.0));
        }
        Ok(rows)
    }

    /// A compressed page of a group's rows at a timestamp, and the key at which the next one starts.
    ///
    /// # Errors
    /// Any storage error.
    pub fn page(
        &self,
        group: GroupId,
        at: Timestamp,
        start: Option<Vec<u8>>,
    ) -> Result<(Vec<u8>, Option<Vec<u8>>)> {
        let start = start.map(|key| (key, Timestamp::MIN));
        let ChangePage { ops, next } = self.read(group, (None, at), start)?;
        Ok((compress_ops(ops), next.map(|(key, _)| key)))
    }

    /// How many rows of each relation of a group were written after a timestamp.
    ///
    /// # Errors
    /// Any storage error.
    pub fn count_after(&self, group: GroupId, after: Timestamp) -> Result<Map<u32, u64>> {
        let (mut counts, mut start, mut last) = (Map::new(), None, Vec::new());
        loop {
            let ChangePage { ops, next } =
                self.read(group, (Some(after), Timestamp::MAX), start)?;
            for op in Ops::new(&ops) {
                let op = op.map_err(|error| failed(error.sqlstate(), &error))?;
                let key = op.key.split_last_chunk::<8>().map_or(op.key, |(key, _)| key);
                if let Some((relation, _)) = RelationId::parse(key).filter(|_| key != last) {
                    *counts.entry(relation.number).or_default() += 1;
                    last = key.to_vec();
                }
            }
            if next.is_none() {
                return Ok(counts);
            }
            start = next;
        }
    }

    fn read(
        &self,
        group: GroupId,
        (from, to): (Option<Timestamp>, Timestamp),
        start: Option<(Vec<u8>, Timestamp)>,
    ) -> Result<ChangePage> {
        let (first, end) = span_of(group);
        let (first, resume) = start.unwrap_or((first, Timestamp::MIN));
        let horizon = self.horizon(group)?;
        let lower = horizon.read_history(group, from.unwrap_or(to), from.is_some());
        let both = lower.zip(horizon.read(group, to, &Arc::default()));
        let (lower, upper) = both.ok_or_else(|| collected(group))?;
        let range = (first, end);
        let read = ChangeRead { range, from, to, resume, with_before: false, bytes: PAGE_BYTES };
        let scan = ChangeScan::new(Arc::clone(&self.survivor.engine), read, lower, upper);
        scan.run().map_err(|error| failed(error.sqlstate(), &error))
    }

    /// The status of a group's intents, as stored now.
    fn horizon(&self, group: GroupId) -> Result<Arc<Horizon>> {
        let horizon = Arc::default();
        intent_records::load(&self.survivor.engine, &horizon, group)?;
        Ok(horizon)
    }
}
