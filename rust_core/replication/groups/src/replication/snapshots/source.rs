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
    /// The bytes at the front of `unsent` that are already in chunks.
    sent_bytes: usize,
    /// An estimate of the operations' size.
    pub total_bytes: u64,
}

impl Source {
    /// Opens the group's state in `at`. In the given `header`, the mark has only its index, and the floor is
    /// the sender's clock. `history` is the timestamp from which no version has been collected, if that is
    /// known.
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
        Ok(Self { name, number: 0, chunk_bytes, scans, unsent, sent_bytes: 0, total_bytes })
    }

    /// Reads operations until they fill a chunk, or end.
    fn refill(&mut self) -> Result<()> {
        self.unsent.drain(..std::mem::take(&mut self.sent_bytes));
        self.unsent.shrink_to(2 * self.chunk_bytes);
        let mut ops = Batch::behind(std::mem::take(&mut self.unsent));
        while let Some(scan) = self.scans.last_mut() {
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
        self.unsent = ops.into_bytes();
        Ok(())
    }

    /// The next chunk, and whether it is the last.
    pub fn read(&mut self) -> Result<(Vec<u8>, bool)> {
        let is_header = self.number == 0;
        if !is_header && self.unsent.len() - self.sent_bytes < self.chunk_bytes {
            self.refill()?;
        }
        let (_, rest) = self.unsent.split_at(self.sent_bytes);
        let payload = rest.get(..self.chunk_bytes).filter(|_| !is_header).unwrap_or(rest);
        self.sent_bytes += payload.len();

        let is_last = self.scans.is_empty() && self.sent_bytes == self.unsent.len();
        let chunk = Chunk { name: self.name, number: self.number, is_last, payload };
        self.number += 1;
        Ok((chunk.encode(), is_last))
    }
}
