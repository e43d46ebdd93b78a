//! Reads a snapshot from the sender's engine, one chunk at a time.

use phantom_base::Timestamp;
use phantom_lsm::{Batch, Engine, Keyspace, OpKind, Snapshot, Writes};

use super::chunk::{Chunk, Header};
use crate::replication::error::Result;
use crate::replication::groups::stored::spans;
use crate::replication::workers::apply::read_mark;

/// A snapshot that is being sent. It holds the tables and memtables from when it was opened, so
/// later writes and collection do not affect it.
pub struct Source {
    name: u64,
    number: u32,
    chunk_bytes: usize,
    /// The scans that have not ended, the next one last.
    scans: Vec<Writes>,
    /// The header at first, then operations that did not fit into the previous chunk.
    unsent: Vec<u8>,
    /// An estimate of the operations' size.
    pub total_bytes: u64,
}

impl Source {
    /// Opens the group's state in `at`. `header` has only the index of its mark, and as its floor the
    /// sender's clock. `history` is the timestamp from which no version has been collected, if that is known.
    pub fn open(
        engine: &Engine,
        at: &Snapshot,
        name: u64,
        (mut header, history): (Header, Option<Timestamp>),
        chunk_bytes: usize,
    ) -> Result<Self> {
        header.mark = read_mark(engine, Some(at), header.gid, header.mark.index)?;
        // Collection never passes the newest applied version. The first release did not record that.
        if header.mark.newest > Timestamp::MIN {
            header.floor = header.mark.newest.min(history.unwrap_or(Timestamp::MAX));
        }
        let mut scans = Vec::new();
        for (keyspace, (start, end)) in spans(header.gid) {
            header.total_bytes += engine.bytes_between(keyspace, &start, &end)?;
            scans.push(engine.writes(at, keyspace, (&start, &end))?);
        }
        let (unsent, total_bytes) = (header.encode(), header.total_bytes);
        Ok(Self { name, number: 0, chunk_bytes, scans, unsent, total_bytes })
    }

    /// The next chunk, and whether it is the last.
    pub fn read(&mut self) -> Result<(Vec<u8>, bool)> {
        let is_header = self.number == 0;
        let mut ops = Batch::behind(std::mem::take(&mut self.unsent));
        while let Some(scan) = self.scans.last_mut().filter(|_| !is_header) {
            if ops.buffer_bytes() >= self.chunk_bytes {
                break;
            }
            match scan.next()? {
                Some(op) if op.kind == OpKind::Put => _ = ops.put(op.keyspace, op.key, op.value),
                // Only versioned tombstones are sent, since only they hide data in the snapshot.
                Some(op) if op.keyspace == Keyspace::DATA => _ = ops.delete(op.keyspace, op.key),
                Some(_) => {}
                None => drop(self.scans.pop()),
            }
        }
        let mut payload = ops.into_bytes();
        if !is_header && payload.len() > self.chunk_bytes {
            self.unsent = payload.split_off(self.chunk_bytes);
        }
        let is_last = self.scans.is_empty() && self.unsent.is_empty();
        let chunk = Chunk { name: self.name, number: self.number, is_last, payload: &payload };
        self.number += 1;
        Ok((chunk.encode(), is_last))
    }
}
