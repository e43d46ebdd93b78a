//! Verifies each vector and each list of links that the search of a mapped graph reads.
//!
//! A search compares hundreds of scattered vectors. Hashing the blocks around each would cost more
//! than its distance, so each vector has a Fletcher checksum of its own, in memory. A check reads
//! only the bytes that the distance reads next.

use phantom_base::sync::Arc;

use crate::derived::{Bytes, Checksums};

/// The sums run side by side over this many words, so that the compiler vectorizes them.
const LANES: usize = 4;
/// An odd number whose multiples spread a change over the higher bits.
const SPREAD: u64 = 0x9E37_79B9_7F4A_7C15;

#[inline]
fn checksum(vector: &[u8]) -> u32 {
    let (stripes, rest) = vector.as_chunks::<{ 8 * LANES }>();
    let mut sums = [0_u64; LANES];
    let mut weighted = [0_u64; LANES];
    for stripe in stripes {
        for (lane, word) in stripe.as_chunks().0.iter().enumerate() {
            sums[lane] = sums[lane].wrapping_add(u64::from_le_bytes(*word));
            weighted[lane] = weighted[lane].wrapping_add(sums[lane]);
        }
    }

    let lanes = sums.into_iter().zip(weighted).map(|(a, b)| a.wrapping_add(b.rotate_left(29)));
    let rest = rest.as_chunks().0.iter().map(|bytes| u64::from(u32::from_le_bytes(*bytes)));
    let mix = |hash: u64, word: u64| (hash ^ word).wrapping_mul(SPREAD).rotate_left(32);
    lanes.chain(rest).fold(0, mix) as u32
}

/// The checks of a graph in a file.
pub(super) struct GraphChecks {
    pub checksums: Arc<Checksums>,
    values: Bytes,
    vector_bytes: usize,
    /// The checksum of each node's vector.
    sums: Vec<u32>,
}

impl GraphChecks {
    /// Records the checksums of the vectors. Damage that precedes this marks the segment.
    pub fn new(values: Bytes, vector_bytes: usize, checksums: Arc<Checksums>) -> Self {
        let sums = values.chunks(vector_bytes).map(checksum).collect();
        checksums.verify(&values);
        Self { checksums, values, vector_bytes, sums }
    }

    /// Marks the segment if a node's vector is damaged. The search's result is then discarded.
    #[inline]
    pub fn verify_vector(&self, node: u32) {
        let vector = &self.values[node as usize * self.vector_bytes..][..self.vector_bytes];
        if checksum(vector) != self.sums[node as usize] {
            self.checksums.mark_part(vector);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use phantom_base::{Random, SeededRandom};
    use phantom_types::vector::distance::Metric;

    use super::super::graph::{Graph, Shape};
    use super::super::{Build, Options};
    use super::*;

    #[test]
    fn every_flipped_bit_changes_the_checksum() {
        let mut random = SeededRandom::new(1);
        for dimensions in [1, 7, 8, 9, 100] {
            let whole: Vec<_> = (0..4 * dimensions).map(|_| random.next_u64() as u8).collect();
            for bit in 0..8 * whole.len() {
                let mut damaged = whole.clone();
                damaged[bit / 8] ^= 1 << (bit % 8);
                assert_ne!(checksum(&damaged), checksum(&whole), "bit {bit}");
            }
        }
    }

    #[test]
    fn a_search_verifies_the_vectors_that_can_change_its_result_and_no_others() {
        const NODES: usize = 500;
        const QUERY: f32 = 123.25;
        let metric = Metric::L2;
        let options = Options {
            column: 0,
            dimensions: 1,
            conversion: None,
            metric,
            links: 4,
            build_candidates: 16,
        };
        let build = Build::new(options, (0..NODES as u16).map(f32::from).collect());
        while build.step() {}
        let shape = &Shape::new(NODES, options.links);
        let values = build.values.iter().map(|value| value.to_le_bytes());
        let whole: Vec<_> = values.chain(build.words().map(u32::to_le_bytes)).collect();

        // Returns the result, and whether the search has found damage.
        let search = |words: &[[u8; 4]]| {
            let file = Bytes::new(words.concat());
            let checksums = Checksums::of_file(PathBuf::new(), file.clone(), Arc::default());
            let mut checks = GraphChecks::new(file.slice(0..4 * NODES), 4, Arc::new(checksums));
            checks.sums = whole[..NODES].iter().map(|vector| checksum(vector)).collect();
            let (values, links) = file.as_chunks::<4>().0.split_at(NODES);
            let graph =
                Graph { metric, dimensions: 1, shape, values, links, checks: Some(&checks) };
            Checksums::take_hashed();
            let found = graph.search(&[QUERY], (graph.descend(&[QUERY], 0), 0), 3, |_| true);
            (found, checks.checksums.damage().is_some())
        };

        // A vector that equals the query is in the result if the search compares it at all.
        let (right, _) = search(&whole);
        let link_blocks = Checksums::take_hashed();
        assert!((1..NODES / 20).contains(&link_blocks), "{link_blocks}");
        let mut verified = 0;
        for node in 0..NODES {
            let mut damaged = whole.clone();
            damaged[node] = QUERY.to_le_bytes();
            let (found, is_marked) = search(&damaged);
            assert_eq!(is_marked, found != right, "node {node}");
            verified += usize::from(is_marked);
        }
        assert!((right.len() + 1..NODES / 10).contains(&verified), "{verified}");
    }
}
