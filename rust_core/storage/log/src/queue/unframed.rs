//! Large appends are framed by the thread that writes them, so that `push` neither copies them nor
//! computes their checksums.

use std::sync::Arc;

use phantom_base::Lsn;

use crate::codec;
use crate::frame::{self, Framing};
use crate::record::{Entry, Record, Stream};

/// The size from which an append is large, in bytes.
const LARGE_BYTES: usize = 1 << 20;

/// An append that shares the bytes of its entries.
#[derive(Debug)]
pub(crate) struct LargeAppend {
    stream: Stream,
    first: u64,
    entries: Vec<(u64, Arc<[u8]>)>,
    pub payload_bytes: usize,
}

impl LargeAppend {
    /// `None` for any other record.
    pub fn of(record: &Record<'_>) -> Option<Self> {
        let Record::Append { stream, first, entries } = *record else { return None };
        let payload_bytes = codec::encoded_len(record);
        let entries = entries.iter().map(|entry| (entry.term, entry.keep()));
        (payload_bytes >= LARGE_BYTES).then(|| Self {
            stream,
            first,
            entries: entries.collect(),
            payload_bytes,
        })
    }
}

/// A large append that has been assigned its address in a segment, but is not framed yet.
#[derive(Debug)]
pub(crate) struct Unframed {
    pub append: LargeAppend,
    pub framing: Framing,
    /// The durable address at the time of its push.
    pub durable: Lsn,
}

impl Unframed {
    /// The frames to write at this offset.
    pub fn frames(&self, offset: u64) -> Vec<u8> {
        let LargeAppend { stream, first, ref entries, payload_bytes } = self.append;
        let entries: Vec<_> =
            entries.iter().map(|(term, bytes)| Entry::new(*term, bytes)).collect();
        let mut payload = Vec::with_capacity(payload_bytes);
        let kind =
            codec::encode(&Record::Append { stream, first, entries: &entries }, &mut payload);

        let mut frames =
            Vec::with_capacity((frame::end_of(offset, payload_bytes) - offset) as usize);
        self.framing.encode(&mut frames, offset, self.durable, kind, &payload);
        frames
    }
}
