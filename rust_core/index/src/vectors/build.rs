//! Builds an HNSW graph, on one thread or several.
//!
//! All lists are allocated at the start. Searches read links without locks: a list that is being rewritten still names
//! only nodes of its layer. A node is linked to only after its own lists are complete. On one thread a build is
//! deterministic.

use phantom_base::sync::{AtomicBool, AtomicU32, AtomicUsize, JobMutex, Ordering};
use phantom_base::{Error, Result};

use super::Options;
use super::graph::{Graph, NONE, Near, Shape, Word};

/// One step inserts vectors with about this many elements, which takes a millisecond or two.
const STEP_ELEMENTS: usize = 2_048;
const STEP_VECTORS_MAX: usize = 16;
const LOCKS: usize = 4_096;

/// A graph that is being built.
pub struct Build {
    options: Options,
    shape: Shape,
    pub(super) values: Vec<f32>,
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
        Self {
            links: (0..shape.word_count()).map(|_| AtomicU32::new(NONE)).collect(),
            locks: (0..LOCKS).map(|_| JobMutex::new(())).collect(),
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
        for node in nodes.clone().map(|it| it as u32).filter(|it| *it != self.shape.entry) {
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
        Graph { metric, dimensions, shape: &self.shape, values: &self.values, links: &self.links }
    }

    fn insert(&self, node: u32) {
        let (graph, level) = (self.graph(), self.shape.level(node));
        let vector = graph.vector(node);
        let mut start = graph.descend(vector, level);
        let mut chosen = Vec::new();
        for layer in (0..=level).rev() {
            let found =
                graph.search(vector, (start, layer), self.options.build_candidates, |_| true);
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

    /// Writes a node's list. A candidate is left out if it is nearer to a chosen one than to the node, so the links
    /// lead in different directions. Returns the chosen, the nearest first.
    fn choose(&self, node: u32, layer: usize, mut candidates: Vec<Near>) -> Vec<Near> {
        let (graph, list) = (self.graph(), &self.links[self.shape.list(node, layer)]);
        candidates.sort_unstable();
        let mut kept: Vec<Near> = Vec::with_capacity(list.len());
        let mut twins = 0;
        for candidate in candidates {
            let vector = graph.vector(candidate.node());
            // Copies of one vector must not fill each other's lists, or no link would lead away from them.
            let is_twin = vector == graph.vector(node);
            twins += usize::from(is_twin);
            let covers =
                |other: &Near| graph.near(vector, other.node()).measure() < candidate.measure();
            if !(is_twin && twins > list.len() / 4 && !kept.is_empty() || kept.iter().any(covers)) {
                kept.push(candidate);
            }
            if kept.len() == list.len() {
                break;
            }
        }
        for (at, word) in list.iter().enumerate() {
            word.store(kept.get(at).map_or(NONE, |it| it.node()), Ordering::Relaxed);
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
        let old = graph.neighbours(from, layer).map(|it| graph.near(graph.vector(from), it));
        self.choose(from, layer, old.chain([to]).collect());
    }
}
