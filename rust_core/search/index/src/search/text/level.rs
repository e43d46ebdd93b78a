//! The documents of one nesting level in one segment: a tantivy index of one segment. Level 0 has the rows,
//! and each other level has the objects of one `nested` field.
//!
//! It is built in memory without tantivy's `IndexWriter`, which has threads and files of its own.

use std::sync::{Arc, OnceLock};

use phantom_base::{Error, Result};
use serde::{Deserialize, Serialize};
use tantivy::schema::Schema;
use tantivy::store::Compressor;
use tantivy::tokenizer::TokenizerManager;
use tantivy::{
    Index, IndexSettings, ReloadPolicy, Searcher, SegmentReader, SingleSegmentIndexWriter,
    TantivyDocument,
};

use super::directory::InMemory;
use super::{Column, failed, field_name, field_of};
use crate::derived::{Bytes, Checksums, binary_search};

/// The sizes of a level's parts in a body.
#[derive(Serialize, Deserialize)]
pub(super) struct Layout {
    /// The name and length of each file.
    files: Vec<(String, usize)>,
    parents_bytes: usize,
}

/// A level that is being built.
pub(super) struct LevelBuilder {
    writer: SingleSegmentIndexWriter,
    files: InMemory,
    parents: Vec<u8>,
    pub count: u32,
}

impl LevelBuilder {
    pub fn new(
        schema: &Schema,
        tokenizers: &TokenizerManager,
        budget_bytes: usize,
    ) -> Result<Self> {
        let settings = IndexSettings {
            docstore_compression: Compressor::None,
            docstore_compress_dedicated_thread: false,
            ..IndexSettings::default()
        };
        let index = Index::builder().schema(schema.clone()).settings(settings);
        let files = InMemory::default();
        let writer = index
            .tokenizers(tokenizers.clone())
            .single_segment_index_writer(files.clone(), budget_bytes);
        Ok(Self { writer: writer.map_err(failed)?, files, parents: Vec::new(), count: 0 })
    }

    /// Adds a row, or an object of the document `parent` in the level above.
    pub fn add(&mut self, document: TantivyDocument, parent: Option<u32>) -> Result<()> {
        self.count += 1;
        self.parents.extend(parent.into_iter().flat_map(u32::to_le_bytes));
        self.writer.add_document(document).map_err(failed)
    }

    /// Appends the level's bytes to `out`.
    pub fn finish(self, out: &mut Vec<u8>) -> Result<Layout> {
        self.writer.finalize().map_err(failed)?;
        let files = self.files.take();
        for bytes in files.values() {
            out.extend_from_slice(bytes);
        }
        out.extend_from_slice(&self.parents);
        let files = files.into_iter().map(|(name, bytes)| (name, bytes.len())).collect();
        Ok(Layout { files, parents_bytes: self.parents.len() })
    }
}

/// The searchable form of a level.
pub struct Level {
    pub(super) searcher: Searcher,
    /// One for each field that the mapping had when the segment was built.
    columns: Vec<OnceLock<Result<Option<Column>>>>,
    /// The results of `count_with_terms`, for the same fields.
    counts_with_terms: Vec<OnceLock<Result<u64>>>,
    /// For each nested object, its document in the level above: u32, little endian, ascending.
    parents: Bytes,
}

/// Removes the first bytes of a body.
pub(super) fn take(rest: &mut Bytes, length: usize) -> Result<Bytes> {
    if length > rest.len() {
        return Err(failed("it is too short"));
    }
    let taken = rest.slice(0..length);
    *rest = rest.slice(length..rest.len());
    Ok(taken)
}

impl Level {
    /// Opens the level at the start of `rest`, and removes its bytes.
    pub(super) fn open(
        rest: &mut Bytes,
        layout: Layout,
        field_count: usize,
        checksums: &Arc<Checksums>,
    ) -> Result<Self> {
        let bytes = take(rest, layout.files.iter().map(|(_, length)| *length).sum())?;
        let files = InMemory::split(&bytes, layout.files, checksums)
            .expect("the slice has the requested length");
        let reader = Index::open(files)
            .map_err(failed)?
            .reader_builder()
            .reload_policy(ReloadPolicy::Manual)
            .doc_store_cache_num_blocks(0);
        Ok(Self {
            searcher: reader.try_into().map_err(failed)?.searcher(),
            columns: (0..field_count).map(|_| OnceLock::new()).collect(),
            counts_with_terms: (0..field_count).map(|_| OnceLock::new()).collect(),
            parents: checksums
                .detach(take(rest, layout.parents_bytes)?)
                .ok_or_else(|| failed("it is damaged"))?,
        })
    }

    pub(super) fn reader(&self) -> &SegmentReader {
        self.searcher.segment_reader(0)
    }

    pub(super) fn doc_count(&self) -> usize {
        self.reader().max_doc() as usize
    }

    pub(super) fn has_field(&self, at: usize) -> bool {
        at < self.columns.len()
    }

    /// The column of a field; `None` if no document here has a value. The column of a text field holds its
    /// `Event::Length`s.
    pub fn column(&self, at: usize) -> Result<Option<&Column>> {
        let Some(column) = self.columns.get(at) else { return Ok(None) };
        let opened = column.get_or_init(|| Column::open(self.reader(), &field_name(at)));
        opened.as_ref().map(Option::as_ref).map_err(Error::clone)
    }

    /// The number of documents with a term in a text field. A text of stop words has none.
    pub(super) fn count_with_terms(&self, at: usize) -> Result<u64> {
        let count = || {
            let lengths = self.reader().get_fieldnorms_reader(field_of(at)).map_err(failed)?;
            Ok((0..lengths.num_docs()).filter(|doc| lengths.fieldnorm_id(*doc) > 0).count() as u64)
        };
        self.counts_with_terms.get(at).map_or(Ok(0), |cached| cached.get_or_init(count).clone())
    }

    /// The document in the level above that has a nested object.
    pub fn parent(&self, doc: u32) -> u32 {
        u32::from_le_bytes(self.parents.as_chunks().0[doc as usize])
    }

    /// The first object of the document `parent` in the level above. If it has none, the first object of a
    /// later document.
    pub fn first_child(&self, parent: u32) -> u32 {
        let is_before =
            |doc| self.parent(doc as u32).cmp(&parent).then(std::cmp::Ordering::Greater);
        let (Ok(first) | Err(first)) = binary_search(self.doc_count(), is_before);
        first as u32
    }
}
