//! Builds an HNSW graph, on one thread or several.
//!
//! All lists are allocated at the start. Searches read links without locks: a list that is being rewritten still names
//! only nodes of its layer. A node is linked to only after its own lists are complete. On one thread a build is
//! deterministic.
//!
//! Copies and near-copies of one vector, its *twins*, would link only to each other, and trap every search that
//! reaches them. So each keeps half of its list for other nodes, and finds those through the twins before it. Nodes
//! are inserted in a scattered order, so that others exist by then.

use phantom_base::sync::{AtomicBool, AtomicU32, AtomicUsize, JobMutex, Ordering};
use phantom_base::{Error, Result};
use phantom_types::vector::distance::{Metric, l2_squared};
use xxhash_rust::xxh3::xxh3_64;

use super::Options;
use super::graph::{Graph, NONE, Near, Shape, Word};

/// One step inserts vectors with about this many elements, which takes a millisecond or two.
const STEP_ELEMENTS: usize = 2_048;
const STEP_VECTORS_MAX: usize = 16;
const LOCKS: usize = 4_096;
/// A prime above any number of nodes, so its multiples visit each node once.
const STRIDE: u64 = 2_654_435_761;
/// Twins are at most a tenth as far apart as nodes usually are. This is the square of that.
const TWIN_SHARE: f32 = 0.01;
/// The pairs of nodes from which the usual distance is estimated.
const SAMPLES: u16 = 256;

/// The node that is inserted in a turn.
fn scattered(turn: usize, count: usize) -> usize {
    (turn as u64 * STRIDE % count as u64) as usize
}

/// The square of the distance that nine in ten pairs of vectors stay within.
fn typical_squared_distance(values: &[f32], dimensions: usize) -> f32 {
    let count = values.len() / dimensions;
    let vector = |sample: u16| {
        let node = xxh3_64(&sample.to_le_bytes()) as usize % count;
        &values[node * dimensions..][..dimensions]
    };
    let mut all: Vec<_> =
        (0..SAMPLES).map(|pair| l2_squared(vector(pair), vector(pair + SAMPLES))).collect();
    all.sort_unstable_by(f32::total_cmp);
    all[all.len() * 9 / 10]
}

/// A graph that is being built.
pub struct Build {
    options: Options,
    shape: Shape,
    pub(super) values: Vec<f32>,
    /// The square of the greatest distance between twins.
    twin_squared_max: f32,
    links: Vec<AtomicU32>,
    /// A writer of a node's lists holds the lock with the node's number modulo `LOCKS`.
    locks: Vec<JobMutex<()>>,
    /// The numbers of nodes that steps have taken, and have inserted.
    taken: AtomicUsize,
    inserted: AtomicUsize,
    has_failed: AtomicBool,
}

impl Build {
    pub(super) fn new(options: Options, values: Vec<f32>) -> Self {
        let shape = Shape::new(values.len() / options.dimensions, options.links);
        // The measure of two equal vectors of length 1 is not exactly -1.
        let rounding = if options.metric == Metric::Cosine { 1e-5 } else { 0.0 };
        Self {
            links: (0..shape.word_count()).map(|_| AtomicU32::new(NONE)).collect(),
            locks: (0..LOCKS).map(|_| JobMutex::new(())).collect(),
            twin_squared_max: (TWIN_SHARE * typical_squared_distance(&values, options.dimensions))
                .max(rounding),
            options,
            shape,
            values,
            taken: AtomicUsize::new(0),
            inserted: AtomicUsize::new(0),
            has_failed: AtomicBool::new(false),
        }
    }

    /// The number of its vectors.
    pub fn vector_count(&self) -> usize {
        self.shape.node_count()
    }

    /// Inserts some vectors. Returns false if none was left.
    pub fn step(&self) -> bool {
        let count = STEP_ELEMENTS.div_ceil(self.options.dimensions).min(STEP_VECTORS_MAX);
        let first = self.taken.fetch_add(count, Ordering::Relaxed);
        let nodes = first..self.vector_count().min(first + count);
        let batch = nodes.clone().map(|turn| scattered(turn, self.vector_count()) as u32);
        for node in batch.filter(|node| *node != self.shape.entry) {
            self.insert(node);
        }
        self.inserted.fetch_add(nodes.len(), Ordering::Release);
        !nodes.is_empty()
    }

    /// Records that a step has panicked, so that the graph will never be complete.
    pub fn fail(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
    }

    /// Whether all steps have ended.
    ///
    /// # Errors
    /// `XX000` after `fail`.
    pub(super) fn is_done(&self) -> Result<bool> {
        if self.has_failed.load(Ordering::Relaxed) {
            return Err(Error::internal("a worker has failed to build a vector index"));
        }
        Ok(self.inserted.load(Ordering::Acquire) == self.vector_count())
    }

    /// The words of the finished graph's lists.
    pub(super) fn words(&self) -> impl ExactSizeIterator<Item = u32> {
        self.links.iter().map(Word::get)
    }

    fn graph(&self) -> Graph<'_, f32, AtomicU32> {
        let Options { metric, dimensions, .. } = self.options;
        Graph {
            metric,
            dimensions,
            shape: &self.shape,
            values: &self.values,
            links: &self.links,
            checks: None,
        }
    }

    fn insert(&self, node: u32) {
        let (graph, level) = (self.graph(), self.shape.level(node));
        let vector = graph.vector(node);
        let mut start = graph.descend(vector, level);
        let mut chosen = Vec::new();
        for layer in (0..=level).rev() {
            let mut found =
                graph.search(vector, (start, layer), self.options.build_candidates, |_| true);
            self.add_exits(node, layer, &mut found);
            let kept = self.choose(node, layer, found);
            start = kept[0];
            chosen.push((layer, kept));
        }
        for (layer, kept) in chosen.into_iter().rev() {
            for near in kept {
                self.link(near.node(), layer, Near::new(near.measure(), node));
            }
        }
    }

    /// Whether a candidate is a copy or a near-copy of a node.
    fn is_twin(&self, node: u32, candidate: Near) -> bool {
        let graph = self.graph();
        let squared = match self.options.metric {
            Metric::L2 => candidate.measure(),
            Metric::Cosine => 2.0 + 2.0 * candidate.measure(),
            Metric::InnerProduct => l2_squared(graph.vector(node), graph.vector(candidate.node())),
        };
        squared <= self.twin_squared_max
    }

    /// If most candidates are twins of a node, adds the links by which they lead away.
    fn add_exits(&self, node: u32, layer: usize, candidates: &mut Vec<Near>) {
        let graph = self.graph();
        let twins: Vec<_> =
            candidates.iter().filter(|candidate| self.is_twin(node, **candidate)).collect();
        if 2 * twins.len() <= candidates.len() {
            return;
        }
        let mut reached: Vec<_> =
            twins.into_iter().flat_map(|twin| graph.neighbours(twin.node(), layer)).collect();
        reached.sort_unstable();
        reached.dedup();
        let reached = reached.into_iter().filter(|neighbour| *neighbour != node);
        let reached = reached.map(|neighbour| graph.near(graph.vector(node), neighbour));
        candidates.extend(reached.filter(|candidate| !self.is_twin(node, *candidate)));
    }

    /// Writes a node's list. A candidate is left out if it is nearer to a chosen one than to the node, so the links
    /// lead in different directions. Returns the chosen, the nearest first.
    fn choose(&self, node: u32, layer: usize, mut candidates: Vec<Near>) -> Vec<Near> {
        let (graph, list) = (self.graph(), &self.links[self.shape.list(node, layer)]);
        candidates.sort_unstable();
        candidates.dedup();
        // Twins and the others. Twins take at most half of the list, and displace only each other.
        let mut kinds: [Vec<Near>; 2] = Default::default();
        for candidate in candidates {
            let (vector, is_twin) = (graph.vector(candidate.node()), self.is_twin(node, candidate));
            let alike = &mut kinds[usize::from(!is_twin)];
            let covers =
                |other: &Near| graph.near(vector, other.node()).measure() < candidate.measure();
            if !(is_twin && alike.len() == list.len() / 2 || alike.iter().any(covers)) {
                alike.push(candidate);
            }
            if kinds[0].len() + kinds[1].len() == list.len() {
                break;
            }
        }
        let mut kept = kinds.concat();
        kept.sort_unstable();
        for (at, word) in list.iter().enumerate() {
            word.store(kept.get(at).map_or(NONE, |near| near.node()), Ordering::Relaxed);
        }
        kept
    }

    /// Adds a link to a node's list, and chooses again if that is full.
    fn link(&self, from: u32, layer: usize, to: Near) {
        let _guard = self.locks[from as usize % LOCKS].lock();
        let list = &self.links[self.shape.list(from, layer)];
        if let Some(free) = list.iter().find(|word| word.get() == NONE) {
            return free.store(to.node(), Ordering::Relaxed);
        }
        let graph = self.graph();
        let old = graph
            .neighbours(from, layer)
            .map(|neighbour| graph.near(graph.vector(from), neighbour));
        self.choose(from, layer, old.chain([to]).collect());
    }
}
