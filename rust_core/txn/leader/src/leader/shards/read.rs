//! Serves the reads of nodes that have no replica of this shard.
//!
//! A read is admitted like a fence at its timestamp, so any leader gives the same rows.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_lsm::Direction;
use phantom_mvcc::{Reader, RequestId};

use crate::leader::active::Task;
use crate::leader::work::{KeyRange, PageRow, ReadKind, RowPage, ShardRead, ShardReply};
use crate::leader::{Context, GroupLeader};

/// Limits on the size of one read request.
const PAGE_BYTES_MAX: u32 = 1 << 20;
const PIECES_MAX: u32 = 4_096;

/// An admitted read, for a worker.
pub struct OpenRead {
    reader: Reader,
    read: ShardRead,
    /// The timestamps of the intents that the statement's snapshot must not see.
    hidden: Vec<u64>,
}

impl GroupLeader {
    /// Gives an admitted read to a worker.
    pub(super) fn serve_read(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        read: ShardRead,
    ) {
        if !is_in_set(self.set(), &read.range) {
            return self.fail(
                context,
                request,
                Error::internal("a read has reached the wrong shard"),
            );
        }
        let open = |at| context.shared.horizon.read(self.group, at, &read.intents);
        let (Some(reading), Some(snapshot)) = (open(read.at), open(read.snapshot)) else {
            let message =
                "could not serialize access: the snapshot is older than a shard's replica";
            let error = Error::new(sqlstate::SERIALIZATION_FAILURE, message)
                .with_hint("Nothing was done; the transaction might succeed if retried.");
            return self.fail(context, request, error);
        };
        let hidden = snapshot.visibility().hidden.to_vec();
        let reader = Reader::new(Arc::clone(&context.shared.engine), reading);
        self.give_to_worker(
            context,
            request,
            Task::Read(Box::new(OpenRead { reader, read, hidden })),
        );
    }
}

fn end_of_set(set: u32) -> Vec<u8> {
    [(set + 1).to_be_bytes(), [0; 4]].concat()
}

impl OpenRead {
    /// Reads, blocking on the disk if necessary.
    pub fn run(self) -> Result<ShardReply> {
        let (start, end) = &self.read.range;
        let whole = std::slice::from_ref(&self.read.range);
        let (ranges, is_backward, bytes_max) = match &self.read.kind {
            ReadKind::Rows { is_backward, bytes } => (whole, *is_backward, *bytes),
            ReadKind::Spans { ranges, bytes } => (&**ranges, false, *bytes),
            ReadKind::Size => return self.reader.bytes_between(start, end).map(ShardReply::Size),
            ReadKind::Split(pieces) => {
                let pieces = PIECES_MAX.min(*pieces) as usize;
                return self.reader.keys_between((start, end), pieces).map(ShardReply::Split);
            }
        };
        let direction = if is_backward { Direction::Backward } else { Direction::Forward };
        let (mut rows, mut bytes, bytes_max) = (Vec::new(), 0, bytes_max.clamp(1, PAGE_BYTES_MAX));
        for (from, to) in ranges {
            if bytes >= bytes_max as usize {
                break;
            }
            // Only the whole range was admitted.
            let mut scan = self.reader.scan_towards(direction, from.max(start), to.min(end))?;
            while bytes < bytes_max as usize
                && let Some(entry) = scan.next()?
            {
                let row = PageRow {
                    key: entry.key.to_vec(),
                    bytes: entry.row.to_vec(),
                    version: entry.version,
                };
                bytes += row.size_bytes();
                rows.push(row);
            }
        }
        let has_more = bytes >= bytes_max as usize;
        Ok(ShardReply::Page(Box::new(RowPage { rows, has_more, hidden: self.hidden })))
    }
}

/// Whether a range lies in a set. A relation's end may be the first key of the next set.
pub(super) fn is_in_set(set: u32, (start, end): &KeyRange) -> bool {
    start.starts_with(&set.to_be_bytes()) && *end <= end_of_set(set)
}
