//! Finds the nearest rows of a generation.

use phantom_types::vector::distance::{Metric, normalized};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::graph::{Graph, Near, Word, load_ahead, measure};
use super::{Options, VectorBody};
use crate::derived::{Generation, LiveSegment};

/// Scattered vectors are loaded this many at a time.
const AHEAD_VECTORS: usize = 8;
/// A search of a graph compares about this many vectors for each that it returns.
const COMPARED_PER_RESULT: usize = 10;

/// A vector whose neighbours are requested.
pub struct Query {
    metric: Metric,
    vector: Vec<f32>,
}

impl VectorBody {
    fn row(&self, node: u32) -> usize {
        self.rows.as_chunks::<4>().0[node as usize].get() as usize
    }

    /// Verifies the vectors whose measures a search returns.
    fn verified(&self, found: Vec<Near>) -> Vec<Near> {
        if found.len() * 2 > self.count {
            self.checksums.verify(&self.values);
        } else {
            let size = self.values.len() / self.count.max(1);
            for near in &found {
                self.checksums.verify(&self.values[near.node() as usize * size..][..size]);
            }
        }
        found
    }

    /// See `Format::digest`.
    pub(crate) fn digest(&self, seeds: &[Option<u64>]) -> u64 {
        let size = self.values.len() / self.count.max(1);
        let hashes = (0..self.count).filter_map(|node| {
            let seed = seeds[self.row(node as u32)]?;
            Some(xxh3_64_with_seed(&self.values[node * size..][..size], seed))
        });
        hashes.fold(0, u64::wrapping_add)
    }

    /// The node of a row, if it has a vector.
    fn node(&self, row: usize, row_count: usize) -> Option<u32> {
        if self.count == row_count {
            return Some(row as u32);
        }
        let found = self.rows.as_chunks::<4>().0.binary_search_by_key(&(row as u32), Word::get);
        found.ok().map(|node| node as u32)
    }
}

impl Query {
    /// `None` if the index cannot order by this vector: it has other dimensions, or is zero under cosine.
    pub fn new(options: &Options, vector: &[f32]) -> Option<Self> {
        let metric = options.metric;
        let vector: Vec<f32> =
            if metric == Metric::Cosine { normalized(vector)?.collect() } else { vector.to_vec() };
        (vector.len() == options.dimensions).then_some(Self { metric, vector })
    }

    /// The keys of the `count` nearest rows, by an ascending measure of their distance. Graphs may miss some. With
    /// `among`, which is sorted, just the rows with those keys are ranked, exactly.
    pub fn nearest(
        &self,
        generation: &Generation<VectorBody>,
        count: usize,
        among: Option<&[Vec<u8>]>,
    ) -> Vec<(f32, Vec<u8>)> {
        let mut hits: Vec<(Near, usize)> = Vec::new();
        for (at, part) in generation.parts.iter().enumerate() {
            let found =
                among.map_or_else(|| self.search(part, count), |keys| self.rank(part, keys));
            hits.extend(found.into_iter().map(|near| (near, at)));
            if hits.len() > count {
                hits.select_nth_unstable(count);
                hits.truncate(count);
            }
        }
        hits.sort_unstable();
        let keyed = |(near, at): (Near, usize)| {
            let segment = &generation.parts[at].segment;
            (near.measure(), segment.key(segment.body().row(near.node())).to_vec())
        };
        hits.into_iter().map(keyed).collect()
    }

    /// At least the `count` nearest of the wanted rows of a body, with their measures and in no order.
    /// `wanted` is the number of those rows, and `all` the number of all rows.
    pub(crate) fn nearest_wanted(
        &self,
        body: &VectorBody,
        count: usize,
        (wanted, all): (usize, usize),
        is_wanted: impl Fn(usize) -> bool,
    ) -> impl Iterator<Item = (f32, usize)> {
        // The fewer rows are wanted, the more of the others a graph search compares.
        let uses_graph = count * COMPARED_PER_RESULT * all < wanted * wanted;
        let found = self.search_body(body, count, uses_graph, |node| is_wanted(body.row(node)));
        found.into_iter().map(|near| (near.measure(), body.row(near.node())))
    }

    fn search(&self, part: &LiveSegment<VectorBody>, count: usize) -> Vec<Near> {
        let body = part.segment.body();
        let is_whole = part.live_count() == part.segment.row_count();
        let is_live = |node: u32| is_whole || part.is_live(body.row(node));
        self.search_body(body, count, count < part.live_count() / COMPARED_PER_RESULT, is_live)
    }

    fn search_body(
        &self,
        body: &VectorBody,
        count: usize,
        uses_graph: bool,
        is_wanted: impl Fn(u32) -> bool,
    ) -> Vec<Near> {
        let (values, dimensions) = (body.values.as_chunks::<4>().0, self.vector.len());
        if let Some(shape) = body.shape.as_ref().filter(|_| uses_graph) {
            let links = body.links.as_chunks::<4>().0;
            let checks = body.graph_checks.as_ref();
            let graph = Graph { metric: self.metric, dimensions, shape, values, links, checks };
            let start = (graph.descend(&self.vector, 0), 0);
            // The results also pass the stronger checksums of their blocks.
            return body.verified(graph.search(&self.vector, start, count, is_wanted));
        }
        let wanted = values.chunks_exact(dimensions).zip(0..).filter(|(_, node)| is_wanted(*node));
        let near = |(vector, node)| Near::new(measure(self.metric, &self.vector, vector), node);
        body.verified(wanted.map(near).collect())
    }

    fn rank(&self, part: &LiveSegment<VectorBody>, keys: &[Vec<u8>]) -> Vec<Near> {
        let (segment, body, dimensions) = (&part.segment, part.segment.body(), self.vector.len());
        let (mut from, mut nodes) = (0, Vec::new());
        for key in keys {
            let found = segment.find_from(from, key);
            from = found.unwrap_or_else(|next| next);
            let row = found.ok().filter(|row| part.is_live(*row));
            nodes.extend(row.and_then(|row| body.node(row, segment.row_count())));
        }
        let values = body.values.as_chunks::<4>().0;
        let vector = |node: &u32| &values[*node as usize * dimensions..][..dimensions];
        let mut ranked = Vec::with_capacity(nodes.len());
        for nodes in nodes.chunks(AHEAD_VECTORS) {
            load_ahead(nodes.iter().map(vector));
            ranked.extend(
                nodes
                    .iter()
                    .map(|node| Near::new(measure(self.metric, &self.vector, vector(node)), *node)),
            );
        }
        body.verified(ranked)
    }
}
