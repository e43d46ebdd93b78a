//! The log's record kinds and the types of its public interface.
//!
//! ```text
//! kind       payload (little endian)
//! batch   1  first_seq u64 | count u32 | ops
//! append  2  stream u64 | first index u64 | [term u64 | len u32 | bytes]
//! moved   3  as append, but cuts nothing; not read by this release (0A000)
//! state   4  stream u64 | slot u16 | bytes
//! node    5  slot u64 | bytes
//! release 6  stream u64 | index u64 | term u64 of that entry
//! drop    7  stream u64
//! idle    8  -
//! trailer 9  -
//! ```
//!
//! The log does not interpret `ops` or an entry's bytes.

use phantom_base::Lsn;
use std::sync::Arc;

/// The id of a stream: a sequence of numbered entries plus slots of state. The caller chooses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Stream(pub u64);

/// An entry to append; its index follows from its position in the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry<'a> {
    /// The term in which it was proposed.
    pub term: u64,
    /// Its content.
    pub bytes: &'a [u8],
    /// The same content in an `Arc`, if the caller has one, so that it can be cached without a
    /// copy.
    shared: Option<&'a Arc<[u8]>>,
}

impl<'a> Entry<'a> {
    /// Creates an entry from borrowed bytes, which the log copies.
    pub fn new(term: u64, bytes: &'a [u8]) -> Self {
        Self { term, bytes, shared: None }
    }

    /// Creates an entry whose bytes the log caches without a copy.
    pub fn shared(term: u64, bytes: &'a Arc<[u8]>) -> Self {
        Self { term, bytes, shared: Some(bytes) }
    }

    /// Returns the content for the entry cache, copying it unless it is shared.
    pub(crate) fn keep(&self) -> Arc<[u8]> {
        self.shared.map_or_else(|| self.bytes.into(), Arc::clone)
    }
}

/// A record to push, or one that was read back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Record<'a> {
    /// A write batch of the storage engine.
    Batch {
        /// The sequence number of the first operation.
        first_seq: u64,
        /// How many operations there are.
        count: u32,
        /// Packed operations.
        ops: &'a [u8],
    },
    /// Appends entries from index `first`, replacing any existing entries from there on. `first` is
    /// at most the last index plus one, and above the last released index.
    Append {
        /// The stream.
        stream: Stream,
        /// The index of the first entry.
        first: u64,
        /// The entries. Without any, the record only truncates, and `first` must be held.
        entries: &'a [Entry<'a>],
    },
    /// The latest value of a stream's slot (term and vote, configuration).
    State {
        /// The stream.
        stream: Stream,
        /// The slot.
        slot: u16,
        /// Its new value.
        bytes: &'a [u8],
    },
    /// The latest value of one of the node's slots.
    Node {
        /// The slot.
        slot: u64,
        /// Its new value.
        bytes: &'a [u8],
    },
    /// Discards entries up to `index`. An index past the last entry discards all of them, and the
    /// stream continues after it (a snapshot was installed).
    Release {
        /// The stream.
        stream: Stream,
        /// The last index to discard.
        index: u64,
        /// The term of the entry at `index`, remembered for `term_at`.
        term: u64,
    },
    /// Deletes a stream with its entries and slots.
    Drop {
        /// The stream.
        stream: Stream,
    },
}

/// The range of entries that a stream holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bounds {
    /// The first index held; `last + 1` when no entry is held.
    pub first: u64,
    /// The last index held; 0 if the stream never had an entry.
    pub last: u64,
    /// The term of the entry at `first - 1`; 0 at the beginning.
    pub term_before: u64,
}

/// Entries read back, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entries {
    /// The index of the first of `list`.
    pub first: u64,
    /// Term and content of each.
    pub list: Vec<(u64, Arc<[u8]>)>,
}

/// The durability level at which a ticket completes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// When the record was handed to the operating system.
    Written,
    /// When the record survives a crash.
    Durable,
}

/// An id that the caller chooses for a `Log::notify` request.
pub type Ticket = u64;

/// The results of `reclaim`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reclaimed {
    /// Bytes of removed segments.
    pub freed_bytes: u64,
    /// The number of slots rewritten at the head because only they retained the oldest segment.
    pub moved: usize,
    /// The streams whose entries retain the oldest segment.
    pub holders: Vec<Stream>,
    /// Whether unflushed batches retain the oldest segment, so that a flush would free it.
    pub held_by_batches: bool,
    /// The oldest address that the log still holds.
    pub oldest: Lsn,
}
