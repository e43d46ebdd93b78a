//! Segments of documents. Only this module and its children name tantivy.
//!
//! A segment's documents are in key order, so a document's number in level 0 is its row in the segment.
//!
//! Text has postings with positions, keywords have postings and a column, vectors a body of `crate::vectors`, and all
//! other types only a column. Field 0 lists the fields without a column that a document has, and its keyword fields,
//! for `exists` and for BM25's count of documents.
//!
//! ```text
//! body  head length u32, little endian | head, JSON | each level's files and parents | each field's vectors
//!
//! analysis  text to terms             query   compiles requests       plan       binds them to segments
//! level     one tantivy index         words   the same for text       phrases    scores terms and phrases
//! columns   values by document        terms   patterns, fuzzy terms   functions  `function_score`
//! nearest   vectors                   marks   highlighting            sets       sets and lists of documents
//! ```

mod analysis;
mod columns;
mod digest;
mod directory;
mod functions;
mod level;
mod marks;
mod nearest;
mod phrases;
mod plan;
mod query;
mod sets;
mod terms;
mod words;

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_types::codec::row::RowLayout;
use phantom_types::{Datum, TypeId};
use serde::{Deserialize, Serialize};
use tantivy::TantivyDocument;
use tantivy::schema::{
    FAST, Field, IndexRecordOption, STRING, Schema, TextFieldIndexing, TextOptions,
};
use tantivy::tokenizer::{RawTokenizer, TokenizerManager};

pub use self::analysis::{Analyzer, Token};
pub use self::columns::{Column, ColumnKind, Values, float_of};
pub use self::functions::Functions;
pub use self::level::Level;
use self::level::{Layout, LevelBuilder, take};
pub use self::marks::Highlighter;
pub use self::nearest::VectorField;
pub use self::plan::Plan;
pub use self::query::{Compiler, key_of};
pub use self::sets::RowSet;
use super::bad_request;
use super::mapping::{Event, FieldType, Mapping, Scalar};
use crate::derived::{Bytes, Checksums, Format, LiveSegment};
use crate::vectors::{self, VectorBody, Vectors};

/// Counts the changes to what a segment holds for a document. Segments of another version are built again from
/// their rows.
const VERSION: u64 = 2;
/// The field that lists the other fields of a document.
const PRESENT: Field = Field::from_field_id(0);
/// Bounds on the memory budget from which tantivy sizes its first table of terms.
const BUDGET_BYTES_MIN: usize = 64 << 10;
const BUDGET_BYTES_MAX: usize = 16 << 20;
/// The default `position_increment_gap`.
const POSITION_GAP: u16 = 100;

fn field_of(at: usize) -> Field {
    Field::from_field_id(at as u32 + 1)
}

/// The name of a field's column.
fn field_name(at: usize) -> String {
    format!("f{at}")
}

/// The term in `PRESENT` of a document with a malformed value of a field.
fn malformed_term(at: usize) -> String {
    format!("!{at}")
}

fn failed(error: impl std::fmt::Display) -> Error {
    Error::new(sqlstate::INDEX_CORRUPTED, format!("cannot use a search segment: {error}"))
}

/// The format of a search index: a mapping over the rows `(_id, _source, _version, _seq_no, ..)`.
pub struct Documents {
    pub(super) mapping: Mapping,
    layout: RowLayout,
    schema: Schema,
    tokenizers: TokenizerManager,
    /// For each text field with an expanding analyzer, the column of its lengths.
    lengths: Map<usize, Field>,
    vectors: Map<usize, Vectors>,
    /// For each count of fields, a hash of their definitions.
    hashes: Vec<u64>,
}

/// The columns of a document's row.
pub struct StoredDocument {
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
        let (mapping, tokenizers) = (Mapping::parse(mapping)?, TokenizerManager::new());
        // Tantivy looks "default" up for fields that have no text.
        for name in ["raw", "default"] {
            tokenizers.register(name, RawTokenizer::default());
        }

        // Declare each field, and hash the mapping up to it.
        let terms = TextFieldIndexing::default().set_tokenizer("raw").set_fieldnorms(false);
        let (mut schema, mut hashes, mut vectors) = (Schema::builder(), vec![VERSION], Map::new());
        schema.add_text_field("present", STRING.set_indexing_options(terms.clone()));
        for (at, field) in mapping.fields.iter().enumerate() {
            let name = &field_name(at);
            match (field.ty, field.analyzer.clone()) {
                (FieldType::Text, Some(analyzer)) => {
                    let name = &format!("text{at}");
                    let gap = field.position_increment_gap.unwrap_or(POSITION_GAP).into();
                    tokenizers.register(name, analysis::Indexing { analyzer, gap });
                    let words = TextFieldIndexing::default().set_tokenizer(name);
                    let words = words.set_index_option(IndexRecordOption::WithFreqsAndPositions);
                    schema.add_text_field(name, TextOptions::default().set_indexing_options(words))
                }
                (FieldType::Keyword, _) => {
                    schema.add_text_field(name, (STRING | FAST).set_indexing_options(terms.clone()))
                }
                (FieldType::Double | FieldType::Float, _) => schema.add_f64_field(name, FAST),
                _ => schema.add_i64_field(name, FAST),
            };
            if let Some(vector) = field.vector {
                vectors.insert(at, Vectors::new(vector.options()?, layout.clone()));
            }
            let definition = field.definition.as_bytes();
            hashes.push(xxhash_rust::xxh3::xxh3_64_with_seed(definition, hashes[at]));
        }

        // Analyzers that add terms at one position need a column for the true length.
        let lengths = (0..mapping.fields.len())
            .filter(|at| mapping.fields[*at].expanding_analyzer().is_some())
            .map(|at| (at, schema.add_u64_field(&field_name(at), FAST)))
            .collect();
        Ok(Self { mapping, layout, schema: schema.build(), tokenizers, lengths, vectors, hashes })
    }

    /// Whether the segments of an earlier format stay valid: fields have only been appended.
    pub fn extends(&self, earlier: &Self) -> bool {
        self.hashes.starts_with(&earlier.hashes)
    }

    pub(super) fn decode(&self, row: &[u8]) -> Result<StoredDocument> {
        let row = self.layout.open(row)?;
        let column = |at| row.column(at).map(|value| value.unwrap_or(Datum::Null));
        let (version, seq_no) = (column(2)?.as_i64(), column(3)?.as_i64());
        Ok(StoredDocument { id: column(0)?, source: column(1)?, version, seq_no })
    }

    /// Adds the open document of a level.
    fn close(&self, builder: &mut Builder, level: usize, document: TantivyDocument) -> Result<()> {
        let parent = builder.levels[self.mapping.parents[level]]
            .as_ref()
            .map_or(0, |parent_level| parent_level.count);
        let budget_bytes = if level == 0 { builder.budget_bytes } else { BUDGET_BYTES_MIN };
        let level_builder = match &mut builder.levels[level] {
            Some(level_builder) => level_builder,
            none => none.insert(LevelBuilder::new(&self.schema, &self.tokenizers, budget_bytes)?),
        };
        level_builder.add(document, (level > 0).then_some(parent))
    }
}

#[derive(Serialize, Deserialize)]
struct Head {
    field_count: usize,
    hash: u64,
    bad_documents: u64,
    /// `None` for a level without documents.
    levels: Vec<Option<Layout>>,
    /// Each vector field, and the length of its body.
    vectors: Vec<(usize, usize)>,
}

/// A segment of documents that is being built.
pub struct Builder {
    budget_bytes: usize,
    levels: Vec<Option<LevelBuilder>>,
    /// In the order of `Documents::vectors`.
    vectors: Vec<vectors::Builder>,
    bad_documents: u64,
}

/// The searchable form of a segment's documents.
pub struct TextBody {
    levels: Vec<Option<Level>>,
    vectors: Map<usize, VectorBody>,
    bad_documents: u64,
}

impl TextBody {
    /// How many of its documents broke the mapping, and were indexed without the bad values.
    pub fn bad_documents(&self) -> u64 {
        self.bad_documents
    }

    /// A level; `None` if it has no document here.
    pub(super) fn level(&self, level: usize) -> Option<&Level> {
        self.levels.get(level)?.as_ref()
    }

    /// The column of a field in a level; `None` if no document there has a value.
    pub(super) fn column(&self, level: usize, at: usize) -> Result<Option<&Column>> {
        self.level(level).map_or(Ok(None), |level| level.column(at))
    }

    /// The document that contains a nested object, over some `Mapping::levels_between`.
    pub(super) fn ancestor(&self, levels: &[usize], doc: u32) -> u32 {
        levels
            .iter()
            .filter_map(|number| self.level(*number))
            .fold(doc, |doc, level| level.parent(doc))
    }

    /// The objects that a document contains, over some `Mapping::levels_between`.
    pub(super) fn descendants(&self, levels: &[usize], doc: u32) -> std::ops::Range<u32> {
        levels.iter().rev().fold(doc..doc + 1, |docs, level| {
            self.level(*level).map_or(0..0, |objects| {
                objects.first_child(docs.start)..objects.first_child(docs.end)
            })
        })
    }
}

impl Format for Documents {
    type Builder = Builder;
    type Body = TextBody;

    fn builder(&self, expected_bytes: usize) -> Result<Builder> {
        Ok(Builder {
            budget_bytes: expected_bytes.clamp(BUDGET_BYTES_MIN, BUDGET_BYTES_MAX),
            levels: self.mapping.parents.iter().map(|_| None).collect(),
            vectors: self.vectors.keys().map(|_| vectors::Builder::default()).collect(),
            bad_documents: 0,
        })
    }

    fn add(&self, builder: &mut Builder, row: &[u8]) -> Result<()> {
        let (stored, fields) = (self.decode(row)?, &self.mapping.fields);
        // The open document of each level, and the last field that it lists as present.
        let mut open: Vec<Option<(TantivyDocument, usize)>> = vec![None; builder.levels.len()];
        let new = || (TantivyDocument::new(), usize::MAX);
        let (mut vectors, mut closed) = (Map::new(), Ok(()));
        let mut emit = |event: Event<'_>| match event {
            Event::Close(level) => {
                let (document, _) = open[level].take().unwrap_or_else(new);
                closed = closed.clone().and_then(|()| self.close(builder, level, document));
            }
            Event::Malformed(at) => {
                let (document, _) = open[0].get_or_insert_with(new);
                document.add_text(PRESENT, malformed_term(at));
            }
            Event::Length(at, length) => {
                let (document, _) = open[fields[at].level].get_or_insert_with(new);
                document.add_u64(self.lengths[&at], length as u64);
            }
            Event::Value(at, value) => {
                let (document, last) = open[fields[at].level].get_or_insert_with(new);
                match value {
                    Scalar::Int(value) => return document.add_i64(field_of(at), value),
                    Scalar::Float(value) => return document.add_f64(field_of(at), value),
                    Scalar::Text(text) => document.add_text(field_of(at), text),
                    Scalar::Vector(vector) => drop(vectors.insert(at, vector)),
                }
                if std::mem::replace(last, at) != at {
                    document.add_text(PRESENT, at.to_string());
                }
            }
        };

        // Walk the source, and close the root document last.
        let finding =
            self.mapping.read(text_of(&stored.source).unwrap_or_default().as_bytes(), &mut emit);
        emit(Event::Close(0));
        builder.bad_documents += u64::from(finding.error.is_some());

        // Each vector field gets a slot for the document, even without a value.
        for ((at, format), vector_builder) in self.vectors.iter().zip(&mut builder.vectors) {
            format.push(vector_builder, vectors.get(at).map(Vec::as_slice))?;
        }
        closed
    }

    fn work(&self, builder: &mut Builder) -> Result<bool> {
        for (format, vector_builder) in self.vectors.values().zip(&mut builder.vectors) {
            if !format.work(vector_builder)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn overdue(&self, parts: &[LiveSegment<TextBody>]) -> Option<Vec<LiveSegment<TextBody>>> {
        self.vectors
            .keys()
            .find_map(|at| vectors::parts_due_for_graph::<Self>(parts, |body| body.vectors.get(at)))
    }

    fn finish(&self, builder: Builder) -> Result<Vec<u8>> {
        let mut rest = Vec::new();
        let levels = builder
            .levels
            .into_iter()
            .map(|level| level.map(|level_builder| level_builder.finish(&mut rest)));
        let mut head = Head {
            field_count: self.mapping.fields.len(),
            hash: self.hashes[self.mapping.fields.len()],
            bad_documents: builder.bad_documents,
            levels: levels.map(Option::transpose).collect::<Result<_>>()?,
            vectors: Vec::new(),
        };
        for ((at, format), vector_builder) in self.vectors.iter().zip(builder.vectors) {
            let bytes = format.finish(vector_builder)?;
            head.vectors.push((*at, bytes.len()));
            rest.extend(bytes);
        }
        let head = serde_json::to_vec(&head).map_err(failed)?;
        Ok([&(head.len() as u32).to_le_bytes()[..], &head, &rest].concat())
    }

    fn digest(&self, body: &TextBody, seeds: &[Option<u64>]) -> Result<Vec<u64>> {
        digest::of_fields(&self.mapping, body, seeds)
    }

    fn open(&self, mut rest: Bytes, checksums: &Arc<Checksums>) -> Result<TextBody> {
        let length = u32::from_le_bytes(take(&mut rest, 4)?.as_chunks().0[0]) as usize;
        let Head { field_count, hash, bad_documents, levels, vectors } =
            serde_json::from_slice(&take(&mut rest, length)?).map_err(failed)?;
        if self.hashes.get(field_count) != Some(&hash) {
            return Err(failed("it was built for another mapping"));
        }
        let levels = levels.into_iter().map(|level| {
            level.map(|layout| Level::open(&mut rest, layout, field_count, checksums))
        });
        let levels = levels.map(Option::transpose).collect::<Result<_>>()?;
        let vectors = vectors.into_iter().map(|(at, length)| {
            let format = self.vectors.get(&at).ok_or_else(|| failed("it has unknown vectors"))?;
            Ok((at, format.open(take(&mut rest, length)?, checksums)?))
        });
        Ok(TextBody { levels, vectors: vectors.collect::<Result<_>>()?, bad_documents })
    }
}
