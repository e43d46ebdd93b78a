//! Segments of documents. Only this module and its children name tantivy.
//!
//! Each segment is a tantivy index of one segment, built in memory without tantivy's `IndexWriter`, which has threads
//! and files of its own. Its documents are in key order, so a document's number is its row in the segment.
//!
//! Text has postings with positions, keywords have postings and a column, and all other types only a column. Field 0
//! lists the text and keyword fields that a document has, for `exists` and for BM25's count of documents.
//!
//! ```text
//! body  head length u32, little endian | head, JSON: fields, their hash, bad documents, files | tantivy's files
//! ```

mod analyzers;
mod columns;
mod directory;
mod query;
mod sets;

use std::sync::OnceLock;

use phantom_base::{Error, Result, sqlstate};
use phantom_types::codec::row::RowLayout;
use phantom_types::{Datum, TypeId};
use serde::{Deserialize, Serialize};
use tantivy::schema::{
    FAST, Field, IndexRecordOption, STRING, Schema, TextFieldIndexing, TextOptions,
};
use tantivy::store::Compressor;
use tantivy::{
    Index, IndexSettings, ReloadPolicy, Searcher, SegmentReader, SingleSegmentIndexWriter,
    TantivyDocument,
};

pub use self::columns::{Column, Kind, Values, float_of};
use self::directory::InMemory;
pub use self::query::{Plan, key_of};
pub use self::sets::RowSet;
use super::bad_request;
use super::mapping::{FieldType, Mapping, Scalar};
use crate::derived::{Bytes, Format};

/// The field that lists the other fields of a document.
const PRESENT: Field = Field::from_field_id(0);
/// Bounds on the memory budget from which tantivy sizes its first table of terms.
const BUDGET_BYTES_MIN: usize = 64 << 10;
const BUDGET_BYTES_MAX: usize = 16 << 20;

fn field_of(at: usize) -> Field {
    Field::from_field_id(at as u32 + 1)
}

fn field_name(at: usize) -> String {
    format!("f{at}")
}

fn failed(error: impl std::fmt::Display) -> Error {
    Error::new(sqlstate::INDEX_CORRUPTED, format!("cannot use a search segment: {error}"))
}

/// The format of a search index: a mapping over the rows `(_id, _source, _version, _seq_no, ..)`.
pub struct Documents {
    pub(super) mapping: Mapping,
    layout: RowLayout,
    schema: Schema,
    /// For each count of fields, a hash of their definitions.
    hashes: Vec<u64>,
}

/// The columns of a document's row.
pub struct Stored {
    pub id: Datum,
    pub source: Datum,
    pub version: Option<i64>,
    pub seq_no: Option<i64>,
}

/// The text of an `_id` or a `_source`.
pub fn text_of(value: &Datum) -> Option<&str> {
    match value {
        Datum::Json(text) => Some(text),
        value => value.as_str(),
    }
}

impl Documents {
    /// The format of a table with this mapping and this layout of rows.
    ///
    /// # Errors
    /// `22023` for a bad mapping, or other columns than those of documents.
    pub fn new(mapping: &str, layout: RowLayout) -> Result<Self> {
        if !layout.types().starts_with(&[TypeId::TEXT, TypeId::JSON, TypeId::INT8, TypeId::INT8]) {
            return Err(bad_request(
                "a search index begins with the columns (text, json, bigint, bigint)",
            ));
        }
        let mapping = Mapping::parse(mapping)?;
        let terms = TextFieldIndexing::default().set_tokenizer("raw").set_fieldnorms(false);
        let (mut schema, mut hashes) = (Schema::builder(), vec![0]);
        schema.add_text_field("present", STRING.set_indexing_options(terms.clone()));
        for (at, field) in mapping.fields.iter().enumerate() {
            let name = &field_name(at);
            match field.ty {
                FieldType::Text => {
                    let words =
                        TextFieldIndexing::default().set_tokenizer(analyzers::name(field.analyzer));
                    let words = words.set_index_option(IndexRecordOption::WithFreqsAndPositions);
                    schema.add_text_field(name, TextOptions::default().set_indexing_options(words))
                }
                FieldType::Keyword => {
                    schema.add_text_field(name, (STRING | FAST).set_indexing_options(terms.clone()))
                }
                FieldType::Double | FieldType::Float => schema.add_f64_field(name, FAST),
                FieldType::Long | FieldType::Boolean | FieldType::Date => {
                    schema.add_i64_field(name, FAST)
                }
            };
            let definition = format!("{field:?}");
            hashes.push(xxhash_rust::xxh3::xxh3_64_with_seed(definition.as_bytes(), hashes[at]));
        }
        Ok(Self { mapping, layout, schema: schema.build(), hashes })
    }

    /// Whether the segments of an earlier format stay valid: fields have only been appended.
    pub fn extends(&self, earlier: &Self) -> bool {
        self.hashes.starts_with(&earlier.hashes)
    }

    pub(super) fn decode(&self, row: &[u8]) -> Result<Stored> {
        let row = self.layout.open(row)?;
        let column = |at| row.column(at).map(|value| value.unwrap_or(Datum::Null));
        let (version, seq_no) = (column(2)?.as_i64(), column(3)?.as_i64());
        Ok(Stored { id: column(0)?, source: column(1)?, version, seq_no })
    }
}

#[derive(Serialize, Deserialize)]
struct Head {
    field_count: usize,
    hash: u64,
    bad_documents: u64,
    /// The name and length of each file.
    files: Vec<(String, usize)>,
}

/// A segment of documents that is being built.
pub struct Builder {
    writer: SingleSegmentIndexWriter,
    files: InMemory,
    bad_documents: u64,
}

/// The searchable form of a segment's documents.
pub struct TextBody {
    searcher: Searcher,
    bad_documents: u64,
    /// One for each field that the mapping had when the segment was built.
    columns: Vec<OnceLock<Result<Option<Column>>>>,
}

impl TextBody {
    /// How many of its documents broke the mapping, and were indexed without the bad values.
    pub fn bad_documents(&self) -> u64 {
        self.bad_documents
    }

    fn reader(&self) -> &SegmentReader {
        self.searcher.segment_reader(0)
    }

    fn has_field(&self, at: usize) -> bool {
        at < self.columns.len()
    }

    /// The column of a field; `None` if no document here has a value.
    pub(super) fn column(&self, at: usize) -> Result<Option<&Column>> {
        let Some(column) = self.columns.get(at) else { return Ok(None) };
        let opened = column.get_or_init(|| Column::open(self.reader(), &field_name(at)));
        opened.as_ref().map(Option::as_ref).map_err(Error::clone)
    }
}

impl Format for Documents {
    type Builder = Builder;
    type Body = TextBody;

    fn builder(&self, expected_bytes: usize) -> Result<Builder> {
        let settings = IndexSettings {
            docstore_compression: Compressor::None,
            docstore_compress_dedicated_thread: false,
            ..IndexSettings::default()
        };
        let index = Index::builder().schema(self.schema.clone()).settings(settings);
        let (files, budget) =
            (InMemory::default(), expected_bytes.clamp(BUDGET_BYTES_MIN, BUDGET_BYTES_MAX));
        let writer =
            index.tokenizers(analyzers::all()).single_segment_index_writer(files.clone(), budget);
        Ok(Builder { writer: writer.map_err(failed)?, files, bad_documents: 0 })
    }

    fn add(&self, builder: &mut Builder, row: &[u8]) -> Result<()> {
        let (stored, mut document) = (self.decode(row)?, TantivyDocument::new());
        let mut last = usize::MAX;
        let mut emit = |at, value: Scalar<'_>| match value {
            Scalar::Int(value) => document.add_i64(field_of(at), value),
            Scalar::Float(value) => document.add_f64(field_of(at), value),
            Scalar::Text(text) => {
                document.add_text(field_of(at), text);
                if std::mem::replace(&mut last, at) != at {
                    document.add_text(PRESENT, at.to_string());
                }
            }
        };
        let finding =
            self.mapping.read(text_of(&stored.source).unwrap_or_default().as_bytes(), &mut emit);
        builder.bad_documents += u64::from(finding.error.is_some());
        builder.writer.add_document(document).map_err(failed)
    }

    fn finish(&self, builder: Builder) -> Result<Vec<u8>> {
        builder.writer.finalize().map_err(failed)?;
        let files = builder.files.take();
        let head = Head {
            field_count: self.mapping.fields.len(),
            hash: self.hashes[self.mapping.fields.len()],
            bad_documents: builder.bad_documents,
            files: files.iter().map(|(name, bytes)| (name.clone(), bytes.len())).collect(),
        };
        let head = serde_json::to_vec(&head).map_err(failed)?;
        let mut body = [&(head.len() as u32).to_le_bytes()[..], &head].concat();
        for bytes in files.values() {
            body.extend_from_slice(bytes);
        }
        Ok(body)
    }

    fn open(&self, bytes: Bytes) -> Result<TextBody> {
        let cut = || failed("it is too short");
        let (length, rest) = bytes.split_first_chunk::<4>().ok_or_else(cut)?;
        let length = u32::from_le_bytes(*length) as usize;
        let head: Head =
            serde_json::from_slice(rest.get(..length).ok_or_else(cut)?).map_err(failed)?;
        if self.hashes.get(head.field_count) != Some(&head.hash) {
            return Err(failed("it was built for another mapping"));
        }
        let files =
            InMemory::split(&bytes.slice(4 + length..bytes.len()), head.files).ok_or_else(cut)?;
        let index = Index::open(files).map_err(failed)?;
        let reader = index
            .reader_builder()
            .reload_policy(ReloadPolicy::Manual)
            .doc_store_cache_num_blocks(0);
        let searcher = reader.try_into().map_err(failed)?.searcher();
        let columns = (0..head.field_count).map(|_| OnceLock::new()).collect();
        Ok(TextBody { searcher, bad_documents: head.bad_documents, columns })
    }
}
