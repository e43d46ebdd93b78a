//! An external sort of byte keys with their values.
//!
//! Pairs are sorted in chunks that fit the processor's cache. Each sorted chunk becomes a *pile* of
//! compact blocks, in memory while there is room and otherwise in a temporary file. The piles are
//! merged at the end.

use std::cmp::Ordering;
use std::collections::binary_heap::PeekMut;
use std::collections::{BinaryHeap, VecDeque};

use phantom_base::sorted::{SortedReader, SortedWriter};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_memory::SpillFile;

use crate::memory::{Memory, Reservation};
use crate::spill::Block;

/// The size limit of a chunk in bytes. A worker sorts that much in about 30 ms.
const CHUNK_BYTES: usize = 24 << 20;
/// The most bytes of piles that stay in memory.
const KEPT_BYTES: usize = 96 << 20;
/// The size of a block in bytes. The merge holds one of each pile.
const BLOCK_BYTES: usize = 32 << 10;
/// The number of sorted pairs that are brought into the cache together.
const LOADED_AHEAD: usize = 64;

/// The location of a pair in a chunk.
struct PairLocation {
    /// The part and the first bytes of the key, which decide most comparisons.
    order: (u64, u64, u32),
    offset: u32,
    key_len: u32,
    value_len: u32,
}

impl PairLocation {
    /// The key, led by its part, and the value.
    #[inline]
    fn pair<'b>(&self, bytes: &'b [u8]) -> (&'b [u8], &'b [u8]) {
        let (at, key_len) = (self.offset as usize, self.key_len as usize);
        let pair = bytes.get(at..at + key_len + self.value_len as usize);
        pair.expect("the pair was buffered").split_at(key_len)
    }
}

enum StoredBlock {
    Kept(Vec<u8>),
    Spilled(Arc<dyn SpillFile>, Block),
}

/// A sorted chunk, with a cursor.
struct SortedChunk {
    reader: SortedReader,
    blocks: VecDeque<StoredBlock>,
}

impl SortedChunk {
    /// Moves to the next pair, and returns whether there is one.
    #[inline]
    fn advance(&mut self) -> Result<bool> {
        while !self.reader.advance().map_err(|_| Error::internal("a sorted block is damaged"))? {
            self.reader = SortedReader::new(match self.blocks.pop_front() {
                None => return Ok(false),
                Some(StoredBlock::Kept(bytes)) => bytes,
                Some(StoredBlock::Spilled(file, block)) => block.read(&*file)?,
            });
        }
        Ok(true)
    }
}

/// The pile with the smallest key is the greatest, so that it tops the heap.
impl Ord for SortedChunk {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        other.reader.key().cmp(self.reader.key())
    }
}

impl PartialOrd for SortedChunk {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for SortedChunk {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for SortedChunk {}

/// Sorts pairs by a numbered part, and then by key.
pub(super) struct Sorter {
    bytes: Vec<u8>,
    places: Vec<PairLocation>,
    piles: BinaryHeap<SortedChunk>,
    /// The size of the piles in memory.
    kept_bytes: usize,
    file: Option<Arc<dyn SpillFile>>,
    reservation: Reservation,
}

impl Sorter {
    pub fn new() -> Self {
        let (bytes, places, piles) = Default::default();
        let reservation = Reservation::new("Index maintenance");
        Self { bytes, places, piles, kept_bytes: 0, file: None, reservation }
    }

    /// Adds a pair. The caller must `settle` before it has added a few MiB.
    #[inline]
    pub fn push(&mut self, part: u32, key: &[u8], value: &[u8]) {
        let mut prefix = [0; 16];
        let prefix_len = key.len().min(prefix.len());
        prefix[..prefix_len].copy_from_slice(&key[..prefix_len]);
        let prefix = u128::from_be_bytes(prefix);
        let order =
            (u64::from(part) << 32 | (prefix >> 96) as u64, (prefix >> 32) as u64, prefix as u32);
        let (at, key_len) = (self.bytes.len() as u32, (size_of_val(&part) + key.len()) as u32);
        self.places.push(PairLocation {
            order,
            offset: at,
            key_len,
            value_len: value.len() as u32,
        });
        for bytes in [&part.to_be_bytes(), key, value] {
            self.bytes.extend_from_slice(bytes);
        }
    }

    fn chunk_bytes(&self) -> usize {
        self.bytes.len() + size_of_val(self.places.as_slice())
    }

    /// Sorts the chunk if it is full, and reserves the memory in use.
    pub fn settle(&mut self, memory: &mut Memory) -> Result<()> {
        let half = memory.bytes_before_spilling(&self.reservation) / 2;
        if self.chunk_bytes() > half.min(CHUNK_BYTES) {
            self.seal(memory)?;
        }
        let bytes = self.chunk_bytes() + self.kept_bytes;
        memory.resize(&mut self.reservation, bytes)
    }

    /// Ends the input. From then on the cursor is on the first pair.
    pub fn finish(&mut self, memory: &mut Memory) -> Result<()> {
        self.seal(memory)?;
        (self.bytes, self.places) = Default::default();
        memory.resize(&mut self.reservation, self.kept_bytes)
    }

    /// The part, key and value at the cursor.
    #[inline]
    pub fn current(&self) -> Option<(u32, &[u8], &[u8])> {
        let reader = &self.piles.peek()?.reader;
        let (part, key) = reader.key().split_first_chunk()?;
        Some((u32::from_be_bytes(*part), key, reader.value()))
    }

    /// Moves the cursor on.
    #[inline]
    pub fn advance(&mut self) -> Result<()> {
        if let Some(mut pile) = self.piles.peek_mut()
            && !pile.advance()?
        {
            PeekMut::pop(pile);
        }
        Ok(())
    }

    /// Turns the chunk into a pile.
    fn seal(&mut self, memory: &mut Memory) -> Result<()> {
        let Self { bytes, places, .. } = self;
        let key = |place: &PairLocation| place.pair(bytes).0;
        places.sort_unstable_by(|a, b| a.order.cmp(&b.order).then_with(|| key(a).cmp(key(b))));
        let room = (memory.bytes_before_spilling(&self.reservation) / 2).min(KEPT_BYTES);
        let (mut writer, mut blocks) = (SortedWriter::default(), VecDeque::new());
        for at in 0..self.places.len() {
            if at % LOADED_AHEAD == 0 {
                self.load_ahead(at);
            }
            let (key, value) = self.places[at].pair(&self.bytes);
            writer.push(key, value);
            if writer.size_bytes() >= BLOCK_BYTES || at + 1 == self.places.len() {
                let is_kept = blocks.is_empty() || self.kept_bytes < room;
                blocks.push_back(self.store(writer.take(), is_kept, memory)?);
            }
        }
        self.bytes.clear();
        self.places.clear();
        let mut pile = SortedChunk { reader: SortedReader::default(), blocks };
        if pile.advance()? {
            self.piles.push(pile);
        }
        Ok(())
    }

    /// Reads the ends of the next pairs, so that their cache misses overlap.
    fn load_ahead(&self, first: usize) {
        let ends = self.places[first..].iter().take(LOADED_AHEAD).map(|place| {
            let (key, value) = place.pair(&self.bytes);
            key.first().unwrap_or(&0) ^ value.last().unwrap_or(&0)
        });
        std::hint::black_box(ends.fold(0, |all, end| all ^ end));
    }

    fn store(
        &mut self,
        mut block: Vec<u8>,
        is_kept: bool,
        memory: &mut Memory,
    ) -> Result<StoredBlock> {
        if is_kept || !memory.can_spill() {
            block.shrink_to_fit();
            self.kept_bytes += block.len();
            return Ok(StoredBlock::Kept(block));
        }
        let file = match &self.file {
            Some(file) => file,
            None => self.file.insert(memory.spill_file()?),
        };
        Ok(StoredBlock::Spilled(Arc::clone(file), Block::write(&**file, &block, memory)?))
    }
}
