//! The columns of a segment. Every value is a `u64` in the order of the values that it stands for: a number's bits,
//! or a keyword's ordinal in its segment.

use std::sync::OnceLock;

use phantom_base::Result;
use phantom_base::sync::Mutex;
use serde_json::Value;
use tantivy::columnar::{Cardinality, StrColumn};
use tantivy::{SegmentReader, f64_to_u64, i64_to_u64, u64_to_f64, u64_to_i64};

use super::{RowSet, failed};
use crate::search::bad_request;
use crate::search::mapping::{Field, FieldType, NS_PER_MS, Scalar};

/// A column keeps the sets of this many ranges, at one bit for each document.
const RANGES_KEPT: usize = 4;

/// The type that a column's values encode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnKind {
    Int,
    Float,
    Keyword,
}

impl ColumnKind {
    /// The kind of a field's column.
    ///
    /// # Errors
    /// `22023` for text, which has none.
    pub fn of(field: &Field) -> Result<Self> {
        match field.ty {
            FieldType::Keyword => Ok(Self::Keyword),
            FieldType::Double | FieldType::Float => Ok(Self::Float),
            FieldType::Long | FieldType::Boolean | FieldType::Date => Ok(Self::Int),
            FieldType::GeoPoint | FieldType::Vector => Err(bad_request(format!(
                "the field [{}] cannot be aggregated or sorted",
                field.path
            ))),
            FieldType::Text => Err(bad_request(format!(
                "the text field [{}] cannot be aggregated or sorted; use a keyword field instead",
                field.path
            ))),
        }
    }

    /// The integer that a value of an `Int` column stands for.
    pub fn int(value: u64) -> i64 {
        u64_to_i64(value)
    }

    /// Converts a value of a column of nanoseconds to one of milliseconds.
    pub fn in_ms(value: u64) -> u64 {
        i64_to_u64(Self::int(value).div_euclid(NS_PER_MS))
    }

    /// The number that a value stands for, as JSON.
    pub fn json(self, value: u64) -> Value {
        if self == Self::Int { Self::int(value).into() } else { u64_to_f64(value).into() }
    }
}

/// The number that a value of a numeric column stands for.
#[inline]
#[expect(
    clippy::cast_precision_loss,
    reason = "aggregations compute with doubles, as in OpenSearch"
)]
pub fn float_of(kind: ColumnKind, value: u64) -> f64 {
    if kind == ColumnKind::Int { u64_to_i64(value) as f64 } else { u64_to_f64(value) }
}

impl Scalar<'_> {
    /// The value that stands for a number in a column; `None` for text.
    pub fn bits(&self) -> Option<u64> {
        match self {
            Self::Int(value) => Some(i64_to_u64(*value)),
            Self::Float(value) => Some(f64_to_u64(*value)),
            Self::Text(_) | Self::Vector(_) => None,
        }
    }
}

/// The values of some documents, each with its document's position among them.
#[derive(Default)]
pub struct Values {
    pub positions: Vec<u32>,
    pub values: Vec<u64>,
}

impl Values {
    pub fn clear(&mut self) {
        self.positions.clear();
        self.values.clear();
    }

    pub fn push(&mut self, position: u32, value: u64) {
        self.positions.push(position);
        self.values.push(value);
    }

    /// Reads the values of documents. Documents without a value get `missing`.
    pub fn read(&mut self, column: Option<&Column>, docs: &[u32], missing: Option<u64>) {
        self.clear();
        if let Some(full) =
            column.filter(|column| column.values.get_cardinality() == Cardinality::Full)
        {
            self.positions.extend(0..docs.len() as u32);
            self.values.resize(docs.len(), 0);
            return full.values.values.get_vals(docs, &mut self.values);
        }
        for (position, doc) in docs.iter().enumerate() {
            self.values.extend(column.iter().flat_map(|column| column.doc_values(*doc)));
            if self.values.len() == self.positions.len() {
                self.values.extend(missing);
            }
            self.positions.resize(self.values.len(), position as u32);
        }
    }
}

/// The keywords of a column, one after the other in order.
#[derive(Default)]
struct Keywords {
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

/// One field's values in one segment.
pub struct Column {
    values: tantivy::columnar::Column<u64>,
    dictionary: Option<StrColumn>,
    /// The dictionary, unpacked when an aggregation first needs it.
    keywords: OnceLock<Keywords>,
    /// The latest ranges, the newest first. Dashboards and facets repeat one filter in many searches.
    ranges: Mutex<Vec<(std::ops::RangeInclusive<u64>, RowSet)>>,
}

impl Column {
    pub(super) fn open(reader: &SegmentReader, name: &str) -> Result<Option<Self>> {
        let Some((values, _)) = reader.fast_fields().u64_lenient(name).map_err(failed)? else {
            return Ok(None);
        };
        let dictionary = reader.fast_fields().str(name).map_err(failed)?;
        Ok(Some(Self {
            values,
            dictionary,
            keywords: OnceLock::new(),
            ranges: Mutex::new(Vec::new()),
        }))
    }

    /// Whether no document has several values.
    pub fn is_single_valued(&self) -> bool {
        self.values.get_cardinality() != Cardinality::Multivalued
    }

    /// The values of a document.
    #[inline]
    pub fn doc_values(&self, doc: u32) -> impl Iterator<Item = u64> {
        self.values.values_for_doc(doc)
    }

    /// Whether a range lies wholly below the least value, or above the greatest.
    pub(super) fn misses(&self, range: &std::ops::RangeInclusive<u64>) -> bool {
        *range.start() > self.values.max_value() || *range.end() < self.values.min_value()
    }

    /// The documents with a value in a range, ascending, perhaps repeated.
    pub(super) fn docs_in(&self, range: std::ops::RangeInclusive<u64>) -> Vec<u32> {
        let mut docs = Vec::new();
        if self.values.values.num_vals() > 0 {
            let range = *range.start().max(&self.values.min_value())
                ..=*range.end().min(&self.values.max_value());
            if !range.is_empty() {
                self.values.get_docids_for_value_range(range, 0..self.values.num_docs(), &mut docs);
            }
        }
        docs
    }

    /// Like `docs_in`, as a set. The latest results are cached.
    pub(super) fn set_in(&self, range: std::ops::RangeInclusive<u64>, row_count: usize) -> RowSet {
        let kept = self
            .ranges
            .lock()
            .iter()
            .find(|(cached, _)| *cached == range)
            .map(|(_, set)| set.clone());
        kept.unwrap_or_else(|| {
            let set = self.scan(range.clone(), row_count);
            let mut ranges = self.ranges.lock();
            ranges.truncate(RANGES_KEPT - 1);
            ranges.insert(0, (range, set.clone()));
            set
        })
    }

    /// Comparing without branches is several times faster where about half of the values match.
    fn scan(&self, range: std::ops::RangeInclusive<u64>, row_count: usize) -> RowSet {
        let width = range.end().checked_sub(*range.start());
        let is_full = self.values.get_cardinality() == Cardinality::Full;

        let Some(width) = width.filter(|_| is_full && !self.misses(&range)) else {
            let mut set = RowSet::new(row_count);
            set.insert_all(self.docs_in(range));
            return set;
        };
        let (low, mut buffer) = (*range.start(), [0; 1_024]);
        let mut words = Vec::with_capacity(row_count.div_ceil(64));
        for first in (0..row_count).step_by(buffer.len()) {
            let values = &mut buffer[..(row_count - first).min(1_024)];
            self.values.values.get_range(first as u64, values);
            let add =
                |word: u64, value: &u64| word << 1 | u64::from(value.wrapping_sub(low) <= width);
            words.extend(values.chunks(64).map(|values| values.iter().rev().fold(0, add)));
        }
        RowSet::of_words(words)
    }

    fn keywords(&self) -> &Keywords {
        self.keywords.get_or_init(|| {
            let mut keywords = Keywords::default();
            let stream = self.dictionary.as_ref().map(|column| column.dictionary().stream());
            let mut stream =
                stream.map(|opened| opened.expect("a dictionary in memory can be read"));
            while let Some((keyword, ())) = stream.as_mut().and_then(|stream| stream.next()) {
                keywords.bytes.extend_from_slice(keyword);
                keywords.ends.push(keywords.bytes.len());
            }
            keywords
        })
    }

    /// The number of distinct keywords.
    pub fn keyword_count(&self) -> usize {
        self.dictionary.as_ref().map_or(0, |column| column.num_terms())
    }

    /// The keyword of an ordinal.
    pub fn keyword(&self, ordinal: u64) -> &[u8] {
        let (Keywords { bytes, ends }, at) = (self.keywords(), ordinal as usize);
        &bytes[at.checked_sub(1).map_or(0, |before| ends[before])..ends[at]]
    }

    /// The ordinal of a keyword, or else the number of smaller keywords.
    pub fn find(&self, keyword: &[u8]) -> std::result::Result<usize, usize> {
        crate::derived::binary_search(self.keyword_count(), |at| {
            self.keyword(at as u64).cmp(keyword)
        })
    }
}
