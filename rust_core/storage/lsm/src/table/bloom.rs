//! A blocked Bloom filter (Putze, Sanders, Singler, "Cache-, Hash- and Space-Efficient Bloom
//! Filters", 2007). All bits of a key are in one 64-byte cache line, so a look-up costs one miss.
//!
//! Ten bits and six probes per key give about 1 % false positives. On disk the lines are stored
//! consecutively. The high half of the hash chooses the line, the low half the bits.

const LINE: usize = 64;
pub(super) const BITS_PER_KEY: usize = 10;
const PROBES: u32 = 6;

/// Builds a filter over the hashes of keys.
pub(crate) fn build(hashes: &[u64]) -> Vec<u8> {
    let lines = (hashes.len() * BITS_PER_KEY).div_ceil(LINE * 8).max(1);
    let mut filter = vec![0; lines * LINE];
    for hash in hashes {
        let line = line_of(*hash, lines);
        for bit in bits_of(*hash) {
            filter[line * LINE + bit / 8] |= 1 << (bit % 8);
        }
    }
    filter
}

/// Whether a key may be in the table; false is certain.
pub(crate) fn may_contain(filter: &[u8], hash: u64) -> bool {
    let lines = filter.len() / LINE;
    if lines == 0 {
        return true;
    }
    let start = line_of(hash, lines) * LINE;
    let Some(line) = filter.get(start..start + LINE) else { return true };
    bits_of(hash).all(|bit| line.get(bit / 8).is_some_and(|byte| byte & (1 << (bit % 8)) != 0))
}

fn line_of(hash: u64, lines: usize) -> usize {
    (((hash >> 32) * lines as u64) >> 32) as usize
}

fn bits_of(hash: u64) -> impl Iterator<Item = usize> {
    let (mut bits, step) = (hash as u32, (hash as u32).rotate_left(15) | 1);
    (0..PROBES).map(move |_| {
        bits = bits.wrapping_add(step);
        (bits >> 23) as usize
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::filter_hash;

    #[test]
    fn there_are_no_false_negatives_and_few_false_positives() {
        let hash = |i: u32| filter_hash(&i.to_le_bytes());
        for count in [0, 1, 7, 1_000, 20_000] {
            let hashes: Vec<u64> = (0..count).map(hash).collect();
            let filter = build(&hashes);
            assert!(hashes.iter().all(|h| may_contain(&filter, *h)));
            let passed = (count..count + 10_000).filter(|i| may_contain(&filter, hash(*i))).count();
            assert!(passed < 300, "{passed} of 10000 false at {count} keys");
        }
    }
}
