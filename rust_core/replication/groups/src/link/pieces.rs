//! Cuts large parcels into pieces as the bulk stream drains.
//!
//! Cutting lazily means that no turn copies a whole entry, and that other messages of the stream can pass
//! between the pieces.

use std::collections::VecDeque;
use std::sync::Arc;

use phantom_raft::{Parcel, encode_parcel_parts};

/// The payload size of one piece.
const PIECE_BYTES: usize = 256 << 10;

/// The large parcels for one peer, in order.
#[derive(Debug, Default)]
pub(super) struct Pieces {
    /// The two parts of each parcel's encoding.
    parcels: VecDeque<(Vec<u8>, Arc<[u8]>)>,
    /// The number of parcels that were cut completely, and the bytes cut from the next.
    finished: u64,
    offset: usize,
    /// The size of `parcels`.
    pub bytes: usize,
}

impl Pieces {
    pub fn push(&mut self, parcel: &Parcel) {
        let (head, tail) = encode_parcel_parts(parcel);
        self.bytes += head.len() + tail.len();
        self.parcels.push_back((head, tail));
    }

    /// Cuts the next piece.
    pub fn pop(&mut self) -> Option<Vec<u8>> {
        let (head, tail) = self.parcels.front()?;
        let total = head.len() + tail.len();
        let (start, end) = (self.offset, total.min(self.offset + PIECE_BYTES));
        let sizes = [start, total]
            .map(|size| u32::try_from(size).expect("an entry is far below 4 GiB").to_le_bytes());
        let head_bytes = head.get(start.min(head.len())..end.min(head.len()))?;
        let tail_bytes =
            tail.get(start.saturating_sub(head.len())..end.saturating_sub(head.len()))?;
        let piece =
            [&(self.finished + 1).to_le_bytes(), sizes.as_flattened(), head_bytes, tail_bytes]
                .concat();

        self.offset = end;
        if end == total {
            self.parcels.pop_front();
            self.finished += 1;
            self.offset = 0;
            self.bytes -= total;
        }
        Some(piece)
    }
}
