//! Serves the read of changes, for backups and change feeds.
//!
//! The read is admitted like a fence at its upper timestamp, so any leader gives the same page, and
//! no commit at or below that timestamp can follow. If versions may be missing, the read fails.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_lsm::compress_ops;
use phantom_mvcc::RequestId;
use phantom_mvcc::changes::{ChangePage, ChangeRead, ChangeScan};

use super::read::is_in_set;
use crate::leader::active::Task;
use crate::leader::work::ShardReply;
use crate::leader::{Context, GroupLeader};

/// The limit on the page size that a request may ask for.
const PAGE_BYTES_MAX: u32 = 8 << 20;

/// An admitted read of changes, for a worker.
pub struct OpenChanges {
    scan: ChangeScan,
    is_compressed: bool,
}

impl GroupLeader {
    /// Gives an admitted read of changes to a worker, unless the group has no commit in its window.
    pub(super) fn serve_changes(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        mut read: ChangeRead,
        is_compressed: bool,
    ) {
        let from = read.from.unwrap_or(read.to);
        if !is_in_set(self.set(), &read.range) || from > read.to {
            let message = "a read of changes has keys of another group, or ends before it begins";
            return self.fail(
                context,
                request,
                Error::new(sqlstate::INVALID_PARAMETER_VALUE, message),
            );
        }
        let (horizon, group) = (&context.shared.horizon, self.group);
        let lower = horizon.read_history(group, from, read.from.is_some());
        let (Some(lower), Some(upper)) = (lower, horizon.read(group, read.to, &Arc::default()))
        else {
            let message = format!(
                "the changes since {} are gone: group {} has versions only from {} on",
                from.0,
                group.0,
                horizon.history_floor(group).0
            );
            return self.fail(context, request, Error::new(sqlstate::SNAPSHOT_TOO_OLD, message));
        };
        let newest = horizon.newest_applied(group);
        if read.from.is_some() && newest.is_some_and(|newest| newest <= from) {
            return self.end_with(context, request, ShardReply::Changes(Box::default()));
        }
        read.bytes = read.bytes.clamp(1, PAGE_BYTES_MAX);
        let scan = ChangeScan::new(Arc::clone(&context.shared.engine), read, lower, upper);
        self.give_to_worker(
            context,
            request,
            Task::Changes(Box::new(OpenChanges { scan, is_compressed })),
        );
    }
}

impl OpenChanges {
    /// Reads the page, blocking on the disk if necessary. An empty page is never compressed.
    pub fn run(self) -> Result<ShardReply> {
        let page = self.scan.run();
        let ChangePage { ops, next } = page.map_err(|error| self.scan.client_error(&error))?;
        let ops = if self.is_compressed && !ops.is_empty() { compress_ops(ops) } else { ops };
        Ok(ShardReply::Changes(Box::new(ChangePage { ops, next })))
    }
}
