//! The options of an index `USING hnsw`.
//!
//! Such an index has no entries. Each replica derives it from its rows (`docs/internals/vectors.md`).

use minicbor::decode::Error as DecodeError;
use minicbor::encode::{Error as EncodeError, Write};
use minicbor::{Decoder, Encoder};
use phantom_base::{Error, Result, sqlstate};
use phantom_types::TypeId;
use phantom_types::vector::distance::Metric;

use super::{Column, Table};

/// The most dimensions of an indexed column. pgvector stops at 2,000, to fit its pages.
const DIMENSIONS_MAX: i32 = 4_096;

/// The options of an `hnsw` index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hnsw {
    /// The distance of its operator class.
    pub metric: Metric,
    /// `m`, if it was given.
    pub m: Option<u16>,
    /// `ef_construction`, if it was given.
    pub ef_construction: Option<u16>,
}

impl Hnsw {
    /// The number of links of a node in each upper layer.
    pub fn links(self) -> u16 {
        self.m.unwrap_or(16)
    }

    /// The number of candidates from which a node's links are chosen.
    pub fn build_candidates(self) -> u16 {
        self.ef_construction.unwrap_or(64)
    }

    /// The options that were given: name and value.
    pub fn options(self) -> impl Iterator<Item = (&'static str, u16)> {
        let all = [("m", self.m), ("ef_construction", self.ef_construction)];
        all.into_iter().filter_map(|(name, value)| Some((name, value?)))
    }

    /// Checks that a column can have such an index.
    ///
    /// # Errors
    /// `42804`, `22023` or `54000`, in pgvector's words.
    pub fn check_column(self, column: &Column) -> Result<()> {
        if column.ty != TypeId::VECTOR {
            let (class, ty) = (self.metric.operator_class(), column.ty.sql_name());
            let message = format!("operator class \"{class}\" does not accept data type {ty}");
            return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
        }
        if column.typmod < 0 {
            return Err(Error::new(
                sqlstate::INVALID_PARAMETER_VALUE,
                "column does not have dimensions",
            )
            .with_hint("Declare them, as in vector(3)."));
        }
        if column.typmod > DIMENSIONS_MAX {
            let message =
                format!("column cannot have more than {DIMENSIONS_MAX} dimensions for hnsw index");
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
        }
        Ok(())
    }

    /// Writes [metric, `m` or null, `ef_construction` or null].
    pub fn write<W: Write>(
        self,
        out: &mut Encoder<W>,
    ) -> std::result::Result<(), EncodeError<W::Error>> {
        out.encode((self.metric as u8, self.m, self.ef_construction)).map(drop)
    }

    /// Reads the options, or a null in their place.
    pub(crate) fn read(input: &mut Decoder<'_>) -> std::result::Result<Option<Self>, DecodeError> {
        let fields: Option<(usize, _, _)> = input.decode()?;
        let Some((metric, m, ef_construction)) = fields else { return Ok(None) };
        let metric =
            Metric::ALL.get(metric).ok_or_else(|| DecodeError::message("unknown metric"))?;
        Ok(Some(Self { metric: *metric, m, ef_construction }))
    }
}

impl Table {
    /// Whether it has an `hnsw` index.
    pub fn has_hnsw(&self) -> bool {
        self.indexes.iter().any(|index| index.hnsw.is_some())
    }

    /// Checks that the columns of its `hnsw` indexes fit them, as they may not after ALTER COLUMN.
    ///
    /// # Errors
    /// Errors from `Hnsw::check_column`.
    pub fn check_hnsw(&self) -> Result<()> {
        let indexed = self
            .indexes
            .iter()
            .filter_map(|index| Some((index.hnsw?, self.column(index.columns().next()?)?)));
        indexed.into_iter().try_for_each(|(hnsw, column)| hnsw.check_column(column))
    }
}
