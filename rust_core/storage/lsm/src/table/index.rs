//! The index of a partition: each data block's last internal key, offset and length.
//!
//! On disk it is `[key_len u32 | key | tag u64 | offset u64 | len u32] *`, stored like a block. In
//! memory the keys are concatenated. For each key, the eight bytes after the prefix common to all
//! keys are also kept as an integer, so that a search compares integers and touches only a key or
//! two.

use phantom_base::bytes::{Reader, Truncated};
use std::cmp::Ordering;

use crate::key;

/// The offset and length of a data block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BlockAt {
    pub offset: u64,
    pub len: u32,
}

impl BlockAt {
    /// The extent of several blocks. It serves only estimates, so its length may saturate.
    pub fn between(offset: u64, end: u64) -> Self {
        Self { offset, len: u32::try_from(end - offset).unwrap_or(u32::MAX) }
    }

    pub fn end(self) -> u64 {
        self.offset + u64::from(self.len)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Index {
    keys: Vec<u8>,
    /// Where each key ends in `keys`.
    ends: Vec<u32>,
    tags: Vec<u64>,
    blocks: Vec<BlockAt>,
    /// The length of the prefix that all keys share.
    shared_bytes: usize,
    /// Each key's first eight bytes after the shared prefix, which a search compares first.
    prefixes: Vec<u64>,
}

/// Appends an entry in its form on disk.
pub(crate) fn encode_entry(out: &mut Vec<u8>, key: &[u8], tag: u64, block: BlockAt) {
    out.extend_from_slice(&(key.len() as u32).to_le_bytes());
    out.extend_from_slice(key);
    out.extend_from_slice(&tag.to_le_bytes());
    out.extend_from_slice(&block.offset.to_le_bytes());
    out.extend_from_slice(&block.len.to_le_bytes());
}

impl Index {
    pub fn decode(bytes: &[u8]) -> Result<Self, Truncated> {
        let mut index = Self::default();
        let mut reader = Reader::new(bytes);
        while !reader.is_empty() {
            let len = reader.u32()?;
            index.keys.extend_from_slice(reader.take(len as usize)?);
            index.ends.push(index.keys.len() as u32);
            index.tags.push(reader.u64()?);
            index.blocks.push(BlockAt { offset: reader.u64()?, len: reader.u32()? });
        }
        // The cache is charged for the lengths of these vectors, so they must have no spare capacity.
        index.keys.shrink_to_fit();
        index.ends.shrink_to_fit();
        index.tags.shrink_to_fit();
        index.blocks.shrink_to_fit();
        index.find_prefixes();
        Ok(index)
    }

    fn find_prefixes(&mut self) {
        let Some(last) = self.blocks.len().checked_sub(1) else { return };
        let common = self.key(0).iter().zip(self.key(last)).take_while(|(a, b)| a == b).count();
        self.shared_bytes = common;
        self.prefixes = (0..self.blocks.len()).map(|i| prefix(self.key(i), common)).collect();
    }

    /// Memory in bytes.
    pub fn weight(&self) -> u64 {
        // An entry has the end of its key, a block's place, a tag and a prefix.
        let entry_bytes = size_of::<u32>() + size_of::<BlockAt>() + 2 * size_of::<u64>();
        (self.keys.len() + self.blocks.len() * entry_bytes) as u64
    }

    pub fn len(&self) -> usize {
        self.blocks.len()
    }

    pub fn block(&self, i: usize) -> Option<BlockAt> {
        self.blocks.get(i).copied()
    }

    /// The last internal key of a block.
    pub fn key(&self, i: usize) -> &[u8] {
        let end = self.ends.get(i).map_or(0, |end| *end as usize);
        let start = i.checked_sub(1).and_then(|i| self.ends.get(i)).map_or(0, |end| *end as usize);
        self.keys.get(start..end).unwrap_or_default()
    }

    /// The only block that can contain an internal key: the first whose last entry is at or after
    /// it. Returns the number of blocks if there is none.
    pub fn seek(&self, key: &[u8], tag: u64) -> usize {
        let (mut low, mut high) = (0, self.blocks.len());
        if let (Some(shared), Some(mine)) =
            (self.keys.get(..self.shared_bytes), key.get(..self.shared_bytes))
            && key::order(shared, mine).is_eq()
        {
            let wanted = prefix(key, self.shared_bytes);
            low = self.prefixes.partition_point(|p| *p < wanted);
            if self.prefixes.get(low) != Some(&wanted) {
                return low;
            }
            high = low + self.prefixes[low..].partition_point(|p| *p == wanted);
        }
        while low < high {
            let middle = usize::midpoint(low, high);
            let found = (self.key(middle), self.tags.get(middle).copied().unwrap_or(0));
            if key::compare(found, (key, tag)) == Ordering::Less {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }
}

/// The eight bytes after the common prefix, zero-padded. They sort like the keys, but may tie.
pub(super) fn prefix(key: &[u8], common: usize) -> u64 {
    let rest = key.get(common..).unwrap_or_default();
    if let Some(bytes) = rest.first_chunk() {
        return u64::from_be_bytes(*bytes);
    }
    let mut bytes = [0; 8];
    for (to, from) in bytes.iter_mut().zip(rest) {
        *to = *from;
    }
    u64::from_be_bytes(bytes)
}

#[cfg(test)]
mod tests {
    use phantom_base::{Random, SeededRandom, Set};

    use super::*;

    #[test]
    fn a_seek_finds_the_block_that_a_linear_search_finds() {
        let mut random = SeededRandom::new(4);
        for round in 0..60 {
            let head = vec![b'x'; round % 5];
            let key = |random: &mut SeededRandom| -> Vec<u8> {
                let tail = (0..random.below(12)).map(|_| random.below(2) as u8 * 200);
                head.iter().copied().chain(tail).collect()
            };
            let mut keys = Set::new();
            for _ in 0..=random.below(40) {
                keys.insert((key(&mut random), std::cmp::Reverse(random.below(3))));
            }
            let mut bytes = Vec::new();
            for (i, (k, t)) in keys.iter().enumerate() {
                encode_entry(&mut bytes, k, t.0, BlockAt { offset: i as u64, len: 1 });
            }
            let index = Index::decode(&bytes).unwrap();
            for _ in 0..200 {
                let (mut wanted, tag) = (key(&mut random), random.below(4));
                if random.one_in(10) {
                    wanted = vec![b'w' + random.below(3) as u8];
                }
                let linear = keys
                    .iter()
                    .position(|(k, t)| key::compare((k, t.0), (&wanted, tag)) != Ordering::Less);
                assert_eq!(index.seek(&wanted, tag), linear.unwrap_or(keys.len()), "{wanted:?}");
            }
        }
    }
}
