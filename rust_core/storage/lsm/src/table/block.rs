//! Blocks of sorted entries: prefix compression with restart points, and the on-disk format.
//!
//! ```text
//! entry    varint shared | varint unshared | varint value_len | varint tag | key[shared..] | value
//! block    entries | restart offset u32 * n | n u32
//! on disk  block, as the codec says | codec u8 (0 raw, 1 lz4) | raw_len u32 | crc32c u32
//! ```
//!
//! Little endian. Every eighth entry is a restart and shares nothing. The crc is seeded with the
//! file's number and the block's offset: a stale or misdirected block fails.

use std::cmp::Ordering;
use std::ops::Range;

use phantom_base::bytes::put_varint;

use crate::key;

/// The restart interval. A backward step rescans from the previous restart: with eight, a backward
/// scan is as fast as a forward one; with sixteen it takes twice as long.
const RESTART_EVERY: u32 = 8;
const RAW: u8 = 0;
const LZ4: u8 = 1;
/// The limit on an uncompressed block: the largest value with its key, plus a margin.
const RAW_BYTES_MAX: usize = crate::BATCH_BYTES_MAX;

/// After this many consecutive blocks that did not compress, compression is tried on only one block in this
/// many.
const TRIED_EVERY: usize = 8;

/// Collects entries into a block.
#[derive(Default)]
pub(crate) struct BlockBuilder {
    bytes: Vec<u8>,
    restarts: Vec<u32>,
    since_restart: u32,
    last_key: Vec<u8>,
    /// How many of the latest blocks in a row were stored raw.
    raw_blocks: usize,
}

impl BlockBuilder {
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Bytes so far, without the restarts.
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    pub fn add(&mut self, key: &[u8], tag: u64, value: &[u8]) {
        let mut shared = 0;
        if self.restarts.is_empty() || self.since_restart == RESTART_EVERY {
            self.restarts.push(self.bytes.len() as u32);
            self.since_restart = 0;
        } else {
            shared = common_prefix(&self.last_key, key);
        }
        let unshared = &key[shared..];
        for number in [shared as u64, unshared.len() as u64, value.len() as u64, tag] {
            put_varint(&mut self.bytes, number);
        }
        self.bytes.extend_from_slice(unshared);
        self.bytes.extend_from_slice(value);
        self.last_key.truncate(shared);
        self.last_key.extend_from_slice(unshared);
        self.since_restart += 1;
    }

    /// Appends the block to `out` in its on-disk format and starts the next one.
    pub fn finish(&mut self, out: &mut Vec<u8>, file: u64, offset: u64) {
        for restart in &self.restarts {
            self.bytes.extend_from_slice(&restart.to_le_bytes());
        }
        self.bytes.extend_from_slice(&(self.restarts.len() as u32).to_le_bytes());

        // A large value is unlike the blocks before it.
        let tries = self.raw_blocks < TRIED_EVERY
            || self.raw_blocks.is_multiple_of(TRIED_EVERY)
            || self.restarts.len() == 1;
        let packed = tries.then(|| compress(&self.bytes)).flatten();
        self.raw_blocks = if packed.is_some() { 0 } else { self.raw_blocks + 1 };
        store(&self.bytes, packed.as_deref(), out, file, offset);

        self.bytes.clear();
        self.restarts.clear();
        self.since_restart = 0;
        self.last_key.clear();
    }
}

/// Appends `raw` to `out`, compressed if that saves an eighth, with its trailer.
pub(crate) fn encode(raw: &[u8], out: &mut Vec<u8>, file: u64, offset: u64) {
    store(raw, compress(raw).as_deref(), out, file, offset);
}

fn compress(raw: &[u8]) -> Option<Vec<u8>> {
    Some(lz4_flex::block::compress(raw)).filter(|packed| packed.len() < raw.len() - raw.len() / 8)
}

fn store(raw: &[u8], packed: Option<&[u8]>, out: &mut Vec<u8>, file: u64, offset: u64) {
    let start = out.len();
    out.extend_from_slice(packed.unwrap_or(raw));
    out.push(if packed.is_some() { LZ4 } else { RAW });
    out.extend_from_slice(&(raw.len() as u32).to_le_bytes());
    let crc = checksum(&out[start..], file, offset);
    out.extend_from_slice(&crc.to_le_bytes());
}

/// Verifies and decompresses the output of `encode`; the error names the check that failed.
pub(crate) fn decode(mut stored: Vec<u8>, file: u64, offset: u64) -> Result<Vec<u8>, &'static str> {
    let Some((covered, crc)) = stored.split_last_chunk::<4>() else {
        return Err("block trailer is missing");
    };
    if checksum(covered, file, offset).to_le_bytes() != *crc {
        return Err("block checksum mismatch");
    }
    let Some((packed, [codec, raw_len @ ..])) = covered.split_last_chunk::<5>() else {
        return Err("block trailer is missing");
    };
    let raw_len = u32::from_le_bytes(*raw_len) as usize;
    match *codec {
        RAW if packed.len() == raw_len => {
            stored.truncate(raw_len);
            Ok(stored)
        }
        LZ4 if raw_len <= RAW_BYTES_MAX => {
            let raw = lz4_flex::block::decompress(packed, raw_len);
            raw.ok().filter(|raw| raw.len() == raw_len).ok_or("block does not decompress")
        }
        _ => Err("invalid block codec or length"),
    }
}

fn checksum(covered: &[u8], file: u64, offset: u64) -> u32 {
    let seed = crc32c::crc32c_append(crc32c::crc32c(&file.to_le_bytes()), &offset.to_le_bytes());
    crc32c::crc32c_append(seed, covered)
}

fn common_prefix(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

#[inline]
fn varint(bytes: &[u8], at: &mut usize) -> Option<u64> {
    let first = *bytes.get(*at)?;
    *at += 1;
    if first < 0x80 {
        return Some(u64::from(first));
    }
    let mut number = u64::from(first & 0x7F);
    for shift in (7..64).step_by(7) {
        let byte = *bytes.get(*at)?;
        *at += 1;
        number |= u64::from(byte & 0x7F) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

/// A block in memory, verified.
pub(crate) struct Block {
    bytes: Vec<u8>,
    restarts_at: usize,
    restarts: usize,
}

/// The location of an entry's parts within a block.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub shared: usize,
    pub suffix: Range<usize>,
    pub tag: u64,
    pub value: Range<usize>,
}

/// The entry that a search found. Its key is `target[..entry.shared] | suffix`.
#[derive(Debug)]
pub(crate) struct Hit {
    pub entry: Entry,
}

impl Block {
    /// Touches each cache line, for a scan. These loads overlap, unlike those of parsing, where each
    /// entry's position depends on the one before.
    pub fn preload(&self) {
        std::hint::black_box(
            self.bytes.iter().step_by(64).take(128).fold(0, |all, byte| all ^ byte),
        );
    }

    /// Wraps a decompressed block; `None` if its restart count is invalid.
    pub fn new(bytes: Vec<u8>) -> Option<Self> {
        let (_, count) = bytes.split_last_chunk::<4>()?;
        let restarts = u32::from_le_bytes(*count) as usize;
        let restarts_at = bytes.len().checked_sub(4 + restarts.checked_mul(4)?)?;
        (restarts > 0).then_some(Self { bytes, restarts_at, restarts })
    }

    /// Memory in bytes.
    pub fn weight(&self) -> u64 {
        self.bytes.len() as u64 + 64
    }

    pub fn bytes(&self, range: Range<usize>) -> &[u8] {
        self.bytes.get(range).unwrap_or_default()
    }

    /// The end offset of the last entry.
    pub fn end(&self) -> usize {
        self.restarts_at
    }

    /// The entry at an offset; `None` if the bytes are malformed.
    #[inline]
    pub fn entry(&self, mut at: usize) -> Option<Entry> {
        let bytes = self.bytes.get(..self.restarts_at)?;
        let shared = varint(bytes, &mut at)? as usize;
        let unshared = varint(bytes, &mut at)? as usize;
        let value_len = varint(bytes, &mut at)? as usize;
        let tag = varint(bytes, &mut at)?;
        let suffix = at..at.checked_add(unshared)?;
        let value = suffix.end..suffix.end.checked_add(value_len)?;
        (value.end <= bytes.len()).then_some(Entry { shared, suffix, tag, value })
    }

    fn restart(&self, i: usize) -> Option<usize> {
        let at = self.restarts_at + i * 4;
        let bytes = self.bytes.get(at..at + 4)?;
        Some(u32::from_le_bytes(bytes.try_into().ok()?) as usize)
    }

    /// The last restart whose entry is before an internal key, else the first.
    pub fn restart_before(&self, key: &[u8], tag: u64) -> Option<usize> {
        let (mut low, mut high) = (0, self.restarts);
        while high - low > 1 {
            let middle = usize::midpoint(low, high);
            let entry = self.entry(self.restart(middle)?)?;
            let found = (self.bytes.get(entry.suffix)?, entry.tag);
            if key::compare(found, (key, tag)) == Ordering::Less {
                low = middle;
            } else {
                high = middle;
            }
        }
        self.restart(low)
    }

    /// The last restart before an offset; `None` for the first entry.
    pub fn restart_before_offset(&self, at: usize) -> Option<usize> {
        let (mut low, mut high) = (0, self.restarts);
        while low < high {
            let middle = usize::midpoint(low, high);
            if self.restart(middle)? < at {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        self.restart(low.checked_sub(1)?)
    }

    /// Finds the first entry at or after an internal key, without rebuilding keys. Returns
    /// `Ok(None)` if all entries are before it, and `Err` if the block is malformed.
    ///
    /// The search tracks only how long a prefix the previous entry has in common with the target.
    /// An entry that shares more than that with its predecessor is also before the target.
    pub fn search(&self, key: &[u8], tag: u64) -> Result<Option<Hit>, &'static str> {
        const WRONG: &str = "invalid block entry";
        let mut at = self.restart_before(key, tag).ok_or(WRONG)?;
        let mut matched = 0;
        while at < self.restarts_at {
            let entry = self.entry(at).ok_or(WRONG)?;
            at = entry.value.end;
            if entry.shared > matched {
                continue;
            }
            let suffix = self.bytes.get(entry.suffix.clone()).ok_or(WRONG)?;
            let rest = key.get(entry.shared..).ok_or(WRONG)?;
            let common = common_prefix(suffix, rest);
            matched = entry.shared + common;
            let order = match (suffix.get(common), rest.get(common)) {
                (None, None) => tag.cmp(&entry.tag),
                (a, b) => a.cmp(&b),
            };
            if order != Ordering::Less {
                return Ok(Some(Hit { entry }));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::{Random, SeededRandom, Set};

    use super::*;

    fn block_of(keys: &[(Vec<u8>, u64)]) -> Block {
        let (mut builder, mut out) = (BlockBuilder::default(), Vec::new());
        for (key, tag) in keys {
            builder.add(key, *tag, &tag.to_le_bytes());
        }
        builder.finish(&mut out, 7, 100);
        Block::new(decode(out, 7, 100).unwrap()).unwrap()
    }

    #[test]
    fn a_search_finds_the_first_entry_at_or_after_any_key() {
        let mut random = SeededRandom::new(3);
        let key = |random: &mut SeededRandom| -> Vec<u8> {
            (0..random.below(6)).map(|_| b'a' + random.below(3) as u8).collect()
        };
        for _ in 0..50 {
            let mut keys = Set::new();
            for _ in 0..=random.below(120) {
                keys.insert((key(&mut random), std::cmp::Reverse(random.below(4) << 8 | 1)));
            }
            let keys: Vec<_> = keys.into_iter().map(|(k, t)| (k, t.0)).collect();
            let block = block_of(&keys);
            for _ in 0..100 {
                let (wanted, tag) = (key(&mut random), random.below(5) << 8 | 0xFF);
                let at = keys.partition_point(|(k, t)| {
                    key::compare((k, *t), (&wanted, tag)) == Ordering::Less
                });
                let found = block.search(&wanted, tag).unwrap().map(|hit| {
                    let e = hit.entry;
                    ([&wanted[..e.shared], block.bytes(e.suffix)].concat(), e.tag)
                });
                assert_eq!(found, keys.get(at).cloned(), "{wanted:?} {tag}");
            }
        }
    }

    #[test]
    fn compression_pauses_on_noise_and_soon_resumes() {
        let mut random = SeededRandom::new(1);
        let mut builder = BlockBuilder::default();
        let mut is_compressed = |mask: u64| {
            for key in 0..32 {
                builder.add(
                    &[key],
                    1,
                    [(); 16].map(|()| (random.next_u64() & mask).to_le_bytes()).as_flattened(),
                );
            }
            let mut out = Vec::new();
            builder.finish(&mut out, 7, 100);
            out.len() < 4_096
        };
        assert!((0..=TRIED_EVERY).all(|_| !is_compressed(u64::MAX)));
        assert_eq!((0..100).filter(|_| !is_compressed(0)).count(), TRIED_EVERY - 1);
    }

    #[test]
    fn a_misplaced_or_damaged_block_fails_its_checksum() {
        for raw in [vec![5; 300], (0..=255).collect::<Vec<u8>>()] {
            let mut out = Vec::new();
            encode(&raw, &mut out, 7, 100);
            assert_eq!(decode(out.clone(), 7, 100).unwrap(), raw);
            assert!(decode(out.clone(), 8, 100).is_err() && decode(out.clone(), 7, 101).is_err());
            for i in 0..out.len() {
                let mut damaged = out.clone();
                damaged[i] ^= 1;
                assert!(decode(damaged, 7, 100).is_err(), "byte {i}");
            }
        }
    }
}
