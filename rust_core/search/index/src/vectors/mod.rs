//! The segments of an `hnsw` index.
//!
//! A refresh makes *flat* segments, which hold vectors alone and are searched exactly. Once those have enough vectors,
//! a merge makes a graph of them. If merges lag, searches get slower and stay right. NULLs, zero vectors under
//! cosine, and rows that fail a predicate are left out. Under cosine, vectors are stored with length 1.
//!
//! ```text
//! body  m, or 0 if flat | metric | dimensions | vectors | bytes of padding          u32 each, little endian
//!       | padding | f32 .. of each vector | links, as in `graph` | the row of each vector, u32
//! ```
//!
//! The padding puts the first vector at the start of a cache line of the file.

mod build;
mod checks;
mod graph;
mod search;

use phantom_base::sync::{Arc, Mutex};
use phantom_base::{Error, Result, sqlstate};
use phantom_types::codec::row::RowLayout;
use phantom_types::vector::converted;
use phantom_types::vector::distance::{Metric, normalized};
use phantom_types::{Datum, TypeId, vector_elements};

pub use self::build::Build;
use self::checks::GraphChecks;
use self::graph::Shape;
pub use self::search::Query;
use crate::derived::{Bytes, Checksums, Format, LiveSegment, parts_that_fit};

/// Fewer vectors than this are searched exactly.
pub const GRAPH_VECTORS_MIN: usize = 2_048;
const HEADER_BYTES: usize = 20;
const CACHE_LINE_BYTES: usize = 64;

/// The definition of an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// The position of the indexed column, from 0.
    pub column: usize,
    /// The dimensions of that column.
    pub dimensions: usize,
    /// The type to which the column's values are converted first, if any.
    pub conversion: Option<TypeId>,
    /// The distance.
    pub metric: Metric,
    /// `m`
    pub links: usize,
    /// `ef_construction`
    pub build_candidates: usize,
}

/// The predicate of a partial index.
pub trait Predicate: Send + Sync {
    /// Whether a row with these columns belongs in the index.
    fn admits(&self, row: &[Datum]) -> Result<bool>;
}

/// The format of an index.
pub struct Vectors {
    options: Options,
    layout: RowLayout,
    predicate: Option<Box<dyn Predicate>>,
    /// A build that has begun, until `take_build` hands it out.
    begun: Mutex<Option<std::sync::Weak<Build>>>,
}

/// The vectors of a segment.
pub struct VectorBody {
    /// Their number.
    count: usize,
    values: Bytes,
    links: Bytes,
    /// The row of each vector, ascending.
    rows: Bytes,
    /// `None` for a flat segment.
    shape: Option<Shape>,
    /// `None` unless it is a graph in a file.
    graph_checks: Option<GraphChecks>,
    checksums: Arc<Checksums>,
}

impl VectorBody {
    /// Whether it is searched through a graph.
    pub fn is_graph(&self) -> bool {
        self.shape.is_some()
    }
}

/// A body that is being built.
#[derive(Default)]
pub struct Builder {
    row_count: u32,
    /// The rows that have a vector, and their elements.
    rows: Vec<u32>,
    values: Vec<f32>,
    graph: Option<Arc<Build>>,
}

impl Vectors {
    /// The format of an index over rows with this layout.
    pub fn new(options: Options, layout: RowLayout) -> Self {
        Self { options, layout, predicate: None, begun: Mutex::new(None) }
    }

    /// The same for a partial index.
    #[must_use]
    pub fn with_predicate(self, predicate: Box<dyn Predicate>) -> Self {
        Self { predicate: Some(predicate), ..self }
    }

    /// Its definition.
    pub fn options(&self) -> &Options {
        &self.options
    }

    /// Returns a build once, after a merge has begun it, so that other threads can help.
    pub fn take_build(&self) -> Option<Arc<Build>> {
        self.begun.lock().take()?.upgrade()
    }

    /// Adds the vector of the next row, if that has one.
    pub(crate) fn push(&self, builder: &mut Builder, vector: Option<&[f32]>) -> Result<()> {
        let before = builder.values.len();
        if let Some(vector) = vector {
            if vector.len() != self.options.dimensions {
                return Err(Error::internal("a vector does not match its index"));
            }
            match self.options.metric {
                Metric::Cosine => builder.values.extend(normalized(vector).into_iter().flatten()),
                Metric::L2 | Metric::InnerProduct => builder.values.extend_from_slice(vector),
            }
        }
        builder.rows.extend((builder.values.len() > before).then_some(builder.row_count));
        builder.row_count += 1;
        Ok(())
    }
}

/// The parts with flat vectors, if they have enough for a graph.
pub(crate) fn parts_due_for_graph<F: Format>(
    parts: &[LiveSegment<F::Body>],
    vectors_of: impl Fn(&F::Body) -> Option<&VectorBody>,
) -> Option<Vec<LiveSegment<F::Body>>> {
    let flat_count = |part: &LiveSegment<F::Body>| {
        let flat = vectors_of(part.segment.body()).filter(|vectors| !vectors.is_graph());
        flat.map(|vectors| vectors.count.min(part.live_count()))
    };
    let mut flat: Vec<_> = parts.iter().filter(|part| flat_count(part).is_some()).collect();
    flat.sort_by_key(|part| std::cmp::Reverse(flat_count(part)));
    let chosen = parts_that_fit::<F>(flat.into_iter());
    (chosen.iter().filter_map(flat_count).sum::<usize>() >= GRAPH_VECTORS_MIN).then_some(chosen)
}

impl Format for Vectors {
    type Builder = Builder;
    type Body = VectorBody;

    // Each segment costs every query a search, so they are fewer and larger than those of text.
    const FAN_IN: usize = 4;
    const ROW_BYTES_MAX: usize = 256 << 20;

    fn weight(&self, row: &[u8]) -> usize {
        row.len().min(self.options.dimensions * 4)
    }

    fn builder(&self, _: usize) -> Result<Builder> {
        Ok(Builder::default())
    }

    fn add(&self, builder: &mut Builder, row: &[u8]) -> Result<()> {
        let row = self.layout.open(row)?;
        if let Some(predicate) = &self.predicate
            && !predicate.admits(&row.values(self.layout.defaults())?)?
        {
            return self.push(builder, None);
        }

        let column = self.options.column;
        let value = row.column(column)?;
        let mut vector = vector_elements(value.as_ref().unwrap_or(&self.layout.defaults()[column]));
        if let Some(to) = self.options.conversion {
            vector = vector.map(|all| all.iter().map(|element| converted(*element, to)).collect());
        }
        self.push(builder, vector.as_deref())
    }

    fn work(&self, builder: &mut Builder) -> Result<bool> {
        if builder.graph.is_none() && builder.rows.len() >= GRAPH_VECTORS_MIN {
            let build = Arc::new(Build::new(self.options, std::mem::take(&mut builder.values)));
            *self.begun.lock() = Some(Arc::downgrade(builder.graph.insert(build)));
        }
        let Some(build) = &builder.graph else { return Ok(true) };
        Ok(!build.step() && build.is_done()?)
    }

    fn overdue(&self, parts: &[LiveSegment<VectorBody>]) -> Option<Vec<LiveSegment<VectorBody>>> {
        parts_due_for_graph::<Self>(parts, |body| Some(body))
    }

    fn finish(&self, builder: Builder) -> Result<Vec<u8>> {
        self.finish_at(builder, 0)
    }

    fn finish_at(&self, builder: Builder, offset: usize) -> Result<Vec<u8>> {
        let Builder { rows, values, graph, .. } = &builder;
        let values = graph.as_ref().map_or(values, |build| &build.values);
        let padding = (offset + HEADER_BYTES).wrapping_neg() % CACHE_LINE_BYTES;
        let Options { metric, dimensions, links, .. } = self.options;
        let links = if graph.is_some() { links } else { 0 };
        let header = [links, metric as usize, dimensions, rows.len(), padding];
        let mut body = header.map(|number| (number as u32).to_le_bytes()).concat();
        body.resize(HEADER_BYTES + padding, 0);
        let words = graph.as_ref().map(|build| build.words());
        body.reserve_exact(
            (values.len() + words.as_ref().map_or(0, ExactSizeIterator::len) + rows.len()) * 4,
        );
        body.extend(values.iter().flat_map(|value| value.to_le_bytes()));
        body.extend(words.into_iter().flatten().flat_map(u32::to_le_bytes));
        body.extend(rows.iter().flat_map(|row| row.to_le_bytes()));
        Ok(body)
    }

    fn digest(&self, body: &VectorBody, seeds: &[Option<u64>]) -> Result<Vec<u64>> {
        Ok(vec![body.digest(seeds)])
    }

    fn open(&self, bytes: Bytes, checksums: &Arc<Checksums>) -> Result<VectorBody> {
        let unfit =
            || Error::new(sqlstate::INDEX_CORRUPTED, "a segment does not match its vector index");
        let header = bytes.as_chunks().0.first_chunk().ok_or_else(unfit)?;
        let [links, metric, dimensions, count, padding] =
            header.map(|word| u32::from_le_bytes(word) as usize);
        let options = &self.options;
        if (metric, dimensions) != (options.metric as usize, options.dimensions)
            || ![0, options.links].contains(&links)
        {
            return Err(unfit());
        }
        let shape = (links > 0).then(|| Shape::new(count, links));
        let values_at = HEADER_BYTES + padding;
        let links_at = values_at + count * dimensions * 4;
        let rows_at = links_at + shape.as_ref().map_or(0, Shape::word_count) * 4;
        if rows_at + count * 4 != bytes.len() {
            return Err(unfit());
        }
        let [values, links, rows] = [values_at..links_at, links_at..rows_at, rows_at..bytes.len()]
            .map(|range| bytes.slice(range));
        let rows = checksums.detach(rows).ok_or_else(unfit)?;
        let graph_checks = (shape.is_some() && checksums.file().is_some())
            .then(|| GraphChecks::new(values.clone(), dimensions * 4, Arc::clone(checksums)));
        Ok(VectorBody {
            count,
            values,
            links,
            rows,
            shape,
            graph_checks,
            checksums: Arc::clone(checksums),
        })
    }
}
