//! Decides which segments can be removed, oldest first.
//!
//! A segment can be removed when it is closed and durable, the engine has flushed its write batches, and it
//! holds no live Raft entry and no slot's latest value. (A slot is a small state, such as a group's term and
//! vote, of which only the latest record counts.) If only slots retain the segment, they are rewritten at the
//! head of the log, and it is removed once the copies are durable. The directory is synced after each
//! removal, because recovery treats a gap between segments as a lost file.

use std::path::Path;
use std::sync::Arc;

use phantom_base::Lsn;
use phantom_vfs::Vfs;

use crate::Error;
use crate::index::{Index, Segment};
use crate::queue::Queue;
use crate::record::Stream;
use crate::segment::{path_of, temporary_path_of};

/// The reason, if any, why the oldest segment cannot be removed.
pub(crate) enum OldestSegment {
    /// The segment is unused and has been taken out of the index.
    Free(Lsn, Segment),
    /// Only slots retain it: rewrite those in this address range.
    RetainedBySlots(Lsn, Lsn),
    /// The segment is still being written or read, or a record that freed it is not durable yet.
    Busy,
    RetainedByBatches,
    RetainedByEntries,
}

pub(crate) fn oldest(index: &mut Index, queue: &Queue, batches_below: Lsn) -> OldestSegment {
    // The newest segment stays. So does the one before it, until the newest one's file is durable, which is
    // when that segment gets its pin. From an empty directory the log would start over, and addresses would
    // be used twice.
    let is_followed = index.segments.values().nth(1).is_some_and(|next| next.pin.is_some());
    let Some(first) = index.segments.first_entry() else { return OldestSegment::Busy };
    let (base, segment) = (*first.key(), first.get());
    if !is_followed || segment.end > queue.durable {
        return OldestSegment::Busy;
    }
    if segment.batches_end > batches_below {
        return OldestSegment::RetainedByBatches;
    }
    if segment.live_entries > 0 {
        return OldestSegment::RetainedByEntries;
    }
    if segment.live_slots > 0 {
        return OldestSegment::RetainedBySlots(base, segment.end);
    }
    let is_read = segment.pin.as_ref().is_some_and(|pin| Arc::strong_count(pin) > 1);
    if is_read || segment.freed_at > queue.durable {
        return OldestSegment::Busy;
    }
    let (base, segment) = first.remove_entry();
    OldestSegment::Free(base, segment)
}

/// The streams with entries in the oldest segment.
pub(crate) fn holders(index: &Index) -> Vec<Stream> {
    let Some(segment) = index.segments.values().next() else { return Vec::new() };
    let held =
        |first: Option<&crate::index::IndexedEntry>| first.is_some_and(|e| e.lsn < segment.end);
    let streams = index.streams.iter().filter(|(_, state)| held(state.entries.front()));
    streams.map(|(stream, _)| *stream).collect()
}

/// Deletes the file of a segment that was taken out of the index, or renames it for recycling if
/// `is_recycled` is set.
pub(crate) fn remove_segment_file(
    fs: &dyn Vfs,
    dir: &Path,
    number: u64,
    is_recycled: bool,
) -> std::result::Result<(), Failed> {
    let path = path_of(dir, number);
    let gone = if is_recycled {
        fs.rename(&path, &temporary_path_of(dir, number))
    } else {
        fs.remove(&path)
    };
    gone.map_err(|e| Failed::Remove(Error::io(format!("remove {}", path.display()), &e)))?;
    fs.sync_dir(dir).map_err(|e| Failed::Sync(format!("sync {}: {e}", dir.display())))
}

pub(crate) enum Failed {
    /// The file is still there.
    Remove(Error),
    /// The directory sync failed: a crash may restore the file and leave a gap.
    Sync(String),
}
