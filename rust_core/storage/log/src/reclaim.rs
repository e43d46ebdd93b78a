//! Decides which segments can be removed, oldest first.
//!
//! A segment can be removed when it is closed and durable, its batches are below the flushed
//! address, and it holds no live entry and no slot's latest value. If only slots retain it, they
//! are rewritten at the head of the log, and it is removed once the copies are durable. The
//! directory is synced after each removal, because recovery treats a gap between segments as a lost
//! file.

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
pub(crate) enum Oldest {
    /// The segment is unused and has been taken out of the index.
    Free(Lsn, Segment),
    /// Only slots retain it: rewrite those in this address range.
    Slots(Lsn, Lsn),
    /// The segment is still being written or read, or a record that freed it is not durable yet.
    Busy,
    Batches,
    Entries,
}

pub(crate) fn oldest(index: &mut Index, queue: &Queue, batches_below: Lsn) -> Oldest {
    // The newest segment stays, and the one before it until its file is durable: from an empty
    // directory the log would start over, and addresses would be used twice.
    let is_followed = index.segments.values().nth(1).is_some_and(|next| next.pin.is_some());
    let Some(first) = index.segments.first_entry() else { return Oldest::Busy };
    let (base, segment) = (*first.key(), first.get());
    if !is_followed || segment.end > queue.durable {
        return Oldest::Busy;
    }
    if segment.batches_end > batches_below {
        return Oldest::Batches;
    }
    if segment.live_entries > 0 {
        return Oldest::Entries;
    }
    if segment.live_slots > 0 {
        return Oldest::Slots(base, segment.end);
    }
    let is_read = segment.pin.as_ref().is_some_and(|pin| Arc::strong_count(pin) > 1);
    if is_read || segment.freed_at > queue.durable {
        return Oldest::Busy;
    }
    let (base, segment) = first.remove_entry();
    Oldest::Free(base, segment)
}

/// The streams with entries in the oldest segment.
pub(crate) fn holders(index: &Index) -> Vec<Stream> {
    let Some(segment) = index.segments.values().next() else { return Vec::new() };
    let held = |first: Option<&crate::index::EntrySlot>| first.is_some_and(|e| e.lsn < segment.end);
    let streams = index.streams.iter().filter(|(_, state)| held(state.entries.front()));
    streams.map(|(stream, _)| *stream).collect()
}

/// Deletes the file of a segment that was taken out of the index, or renames it for recycling if
/// `keeps` is set.
pub(crate) fn give_back(
    fs: &dyn Vfs,
    dir: &Path,
    number: u64,
    keeps: bool,
) -> std::result::Result<(), Failed> {
    let path = path_of(dir, number);
    let gone =
        if keeps { fs.rename(&path, &temporary_path_of(dir, number)) } else { fs.remove(&path) };
    gone.map_err(|e| Failed::Remove(Error::io(format!("remove {}", path.display()), &e)))?;
    fs.sync_dir(dir).map_err(|e| Failed::Sync(format!("sync {}: {e}", dir.display())))
}

pub(crate) enum Failed {
    /// The file is still there.
    Remove(Error),
    /// The directory sync failed: a crash may restore the file and leave a gap.
    Sync(String),
}
