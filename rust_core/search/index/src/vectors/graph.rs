//! The search of an HNSW graph (Malkov and Yashunin, "Efficient and robust approximate nearest neighbor search using
//! Hierarchical Navigable Small World graphs", 2016).
//!
//! A node is the position of a vector in its segment. Its level is a hash of that number, so the place of every list of
//! links, and the entry node, follow from the number of nodes. Files depend on that hash.
//!
//! ```text
//! links  2m words for each node, of layer 0 | m words for each upper layer of each node      `NONE` fills a list up
//! ```

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::{BitXor, Range};

use phantom_base::sync::{AtomicU32, Ordering};
use phantom_types::vector::distance::{Element, Metric, inner_product, l2_squared};
use xxhash_rust::xxh3::xxh3_64;

use super::checks::GraphChecks;
use crate::derived::Checksums;

/// The end of a list of links.
pub(super) const NONE: u32 = u32::MAX;
/// The elements in a cache line, and the most of a vector that are loaded ahead. The processor predicts the rest.
const LINE_ELEMENTS: usize = 16;
const AHEAD_ELEMENTS: usize = 128;

/// A measure that ascends with the distance. Under cosine, both vectors have length 1.
#[inline]
pub(super) fn measure<E: Element>(metric: Metric, a: &[f32], b: &[E]) -> f32 {
    let value = if metric == Metric::L2 { l2_squared(a, b) } else { -inner_product(a, b) };
    // An overflow may give NaN, which SQL sorts last.
    value.min(f32::INFINITY)
}

/// A node with its measure, packed so that integers compare like the measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Near(u64);

impl Near {
    pub fn new(measure: f32, node: u32) -> Self {
        let bits = measure.to_bits();
        let ordered = if measure.is_sign_negative() { !bits } else { bits | 1 << 31 };
        Self(u64::from(ordered) << 32 | u64::from(node))
    }

    pub fn measure(self) -> f32 {
        let ordered = (self.0 >> 32) as u32;
        f32::from_bits(if ordered >> 31 == 0 { !ordered } else { ordered ^ 1 << 31 })
    }

    pub fn node(self) -> u32 {
        self.0 as u32
    }
}

/// The places of a graph's lists of links.
pub(super) struct Shape {
    /// `m`
    links: usize,
    /// For each node and the end, the number of upper lists before it.
    uppers: Vec<u32>,
    /// The first node of the highest level.
    pub entry: u32,
}

impl Shape {
    /// The shape of a graph with at least one node, and `links` of at least 2.
    pub fn new(count: usize, links: usize) -> Self {
        let (mut uppers, mut total, mut top) = (vec![0], 0, (0, Reverse(0)));
        for node in 0..count as u32 {
            // A node reaches each further layer with a chance of 1 in m.
            let hash = xxh3_64(&node.to_le_bytes()).max(1);
            let level = (u64::MAX / hash).ilog(links as u64);
            top = top.max((level, Reverse(node)));
            total += level;
            uppers.push(total);
        }
        Self { links, uppers, entry: top.1.0 }
    }

    pub fn node_count(&self) -> usize {
        self.uppers.len() - 1
    }

    /// The number of words in all lists.
    pub fn word_count(&self) -> usize {
        (2 * self.node_count() + self.uppers[self.node_count()] as usize) * self.links
    }

    /// The highest layer of a node.
    pub fn level(&self, node: u32) -> usize {
        (self.uppers[node as usize + 1] - self.uppers[node as usize]) as usize
    }

    /// The words of a node's list in a layer.
    #[inline]
    pub fn list(&self, node: u32, layer: usize) -> Range<usize> {
        let (first, width) = match layer {
            0 => (2 * node as usize, 2),
            _ => (2 * self.node_count() + self.uppers[node as usize] as usize + layer - 1, 1),
        };
        first * self.links..(first + width) * self.links
    }
}

/// A link, in a graph that is being built or in a file.
pub(super) trait Word: Sized {
    fn get(&self) -> u32;

    /// Verifies a list that lies in a file, and returns whether it is whole.
    fn verify(_list: &[Self], _checksums: &Checksums) -> bool {
        true
    }
}

impl Word for AtomicU32 {
    #[inline]
    fn get(&self) -> u32 {
        self.load(Ordering::Relaxed)
    }
}

impl Word for [u8; 4] {
    #[inline]
    fn get(&self) -> u32 {
        u32::from_le_bytes(*self)
    }

    fn verify(list: &[Self], checksums: &Checksums) -> bool {
        checksums.verify(list.as_flattened())
    }
}

/// A graph, wherever its parts lie.
pub(super) struct Graph<'a, E, W> {
    pub metric: Metric,
    pub dimensions: usize,
    pub shape: &'a Shape,
    pub values: &'a [E],
    pub links: &'a [W],
    /// `None` for a graph in memory.
    pub checks: Option<&'a GraphChecks>,
}

/// Begins to load vectors into the cache. These loads overlap, unlike those of one distance after another.
#[inline]
pub(super) fn load_ahead<'a, E: Element + 'a>(vectors: impl Iterator<Item = &'a [E]>) {
    let mut bits = 0;
    for vector in vectors {
        let first = |line: &[E]| line[0].value().to_bits();
        bits ^= match vector.first_chunk::<AHEAD_ELEMENTS>() {
            // A fixed length lets the compiler unroll this.
            Some(head) => head.chunks(LINE_ELEMENTS).map(first).fold(0, BitXor::bitxor),
            None => vector.chunks(LINE_ELEMENTS).map(first).fold(0, BitXor::bitxor),
        };
    }
    std::hint::black_box(bits);
}

impl<E: Element, W: Word> Graph<'_, E, W> {
    #[inline]
    pub fn vector(&self, node: u32) -> &[E] {
        &self.values[node as usize * self.dimensions..][..self.dimensions]
    }

    #[inline]
    pub fn near(&self, query: &[f32], node: u32) -> Near {
        if let Some(checks) = self.checks {
            checks.verify_vector(node);
        }
        Near::new(measure(self.metric, query, self.vector(node)), node)
    }

    #[inline]
    pub fn neighbours(&self, node: u32, layer: usize) -> impl Iterator<Item = u32> {
        let list = &self.links[self.shape.list(node, layer)];
        let is_whole = self.checks.is_none_or(|checks| W::verify(list, &checks.checksums));
        let list = if is_whole { list } else { &[] };
        list.iter().map(W::get).take_while(|link| *link != NONE)
    }

    /// Walks greedily from the entry down to a layer, and returns the node to begin at there.
    pub fn descend(&self, query: &[f32], to_layer: usize) -> Near {
        let mut best = self.near(query, self.shape.entry);
        for layer in (to_layer + 1..=self.shape.level(self.shape.entry)).rev() {
            let nearest = |from: Near| {
                self.neighbours(from.node(), layer)
                    .map(|neighbour| self.near(query, neighbour))
                    .min()
            };
            while let Some(next) = nearest(best).filter(|next| *next < best) {
                best = next;
            }
        }
        best
    }

    /// Searches a layer from a node for the `count` nearest wanted nodes, in no order. Paths lead through all nodes.
    pub fn search(
        &self,
        query: &[f32],
        (start, layer): (Near, usize),
        count: usize,
        is_wanted: impl Fn(u32) -> bool,
    ) -> Vec<Near> {
        let mut seen = vec![0_u64; self.shape.node_count().div_ceil(64)];
        let mut mark = |node: u32| {
            let (word, bit) = (&mut seen[node as usize / 64], 1 << (node % 64));
            std::mem::replace(word, *word | bit) & bit == 0
        };
        mark(start.node());

        let mut pending = BinaryHeap::with_capacity(4 * count);
        let mut best = BinaryHeap::with_capacity(count);
        pending.push(Reverse(start));
        best.extend(is_wanted(start.node()).then_some(start));
        // Once there are enough results, this is the farthest of them.
        let mut bound = if best.len() < count { Near(u64::MAX) } else { start };
        let mut fresh = vec![0; 2 * self.shape.links];

        // Expand the nearest pending node, until none is nearer than the farthest result.
        while let Some(Reverse(next)) = pending.pop().filter(|next| next.0 <= bound) {
            let mut length = 0;
            for node in self.neighbours(next.node(), layer) {
                // Without a branch, which would often be mispredicted.
                fresh[length] = node;
                length += usize::from(mark(node));
            }
            // The nearest pending node is usually the next, so its list is loaded along with the vectors.
            let following = pending.peek().map_or(next, |Reverse(nearest)| *nearest).node();
            std::hint::black_box(self.links[self.shape.list(following, layer).start].get());
            load_ahead(fresh[..length].iter().map(|node| self.vector(*node)));
            for node in &fresh[..length] {
                let near = self.near(query, *node);
                if near >= bound {
                    continue;
                }
                pending.push(Reverse(near));
                if !is_wanted(*node) {
                    continue;
                }
                if best.len() < count {
                    best.push(near);
                } else if let Some(mut farthest) = best.peek_mut() {
                    *farthest = near;
                }
                bound =
                    best.peek().filter(|_| best.len() == count).map_or(bound, |farthest| *farthest);
            }
        }
        best.into_vec()
    }
}
