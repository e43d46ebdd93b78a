//! The options of an index `USING hnsw`, or `USING ivfflat`, which builds the same with the default options.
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

/// Flags beside the number of the metric, in a descriptor.
const IS_HALF: u8 = 16;
const IS_IVFFLAT: u8 = 32;

/// The options of an `hnsw` index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hnsw {
    /// The distance of its operator class.
    pub metric: Metric,
    /// Whether that class is for `halfvec`.
    pub is_half: bool,
    /// Whether it was created `USING ivfflat`.
    pub is_ivfflat: bool,
    /// `m`, or the `lists` of `ivfflat`, if it was given.
    pub m: Option<u16>,
    /// `ef_construction`, if it was given.
    pub ef_construction: Option<u16>,
}

impl Hnsw {
    /// The name of its access method.
    pub fn method(self) -> &'static str {
        if self.is_ivfflat { "ivfflat" } else { "hnsw" }
    }

    /// The type of its column.
    pub fn column_type(self) -> TypeId {
        if self.is_half { TypeId::HALFVEC } else { TypeId::VECTOR }
    }

    /// The name of its operator class.
    pub fn operator_class(self) -> String {
        self.metric.operator_class().replace("vector", self.column_type().sql_name())
    }

    /// The OID of the procedure of the operator that it orders by.
    pub fn procedure(self) -> u32 {
        if self.is_half { self.metric.half_procedure() } else { self.metric.procedure() }
    }

    /// Each operator class of an access method, with the default options.
    pub fn classes(is_ivfflat: bool) -> impl Iterator<Item = Self> {
        let class = move |is_half, metric| Self {
            metric,
            is_half,
            is_ivfflat,
            m: None,
            ef_construction: None,
        };
        [false, true].into_iter().flat_map(move |is_half| Metric::ALL.map(|it| class(is_half, it)))
    }

    /// The number of links of a node in each upper layer.
    pub fn links(self) -> u16 {
        self.m.filter(|_| !self.is_ivfflat).unwrap_or(16)
    }

    /// The number of candidates from which a node's links are chosen.
    pub fn build_candidates(self) -> u16 {
        self.ef_construction.unwrap_or(64)
    }

    /// The options that were given: name and value.
    pub fn options(self) -> impl Iterator<Item = (&'static str, u16)> {
        let all = [
            (if self.is_ivfflat { "lists" } else { "m" }, self.m),
            ("ef_construction", self.ef_construction),
        ];
        all.into_iter().filter_map(|(name, value)| Some((name, value?)))
    }

    /// Checks that a column can have such an index.
    ///
    /// # Errors
    /// `42804`, `22023` or `54000`, in pgvector's words.
    pub fn check_column(self, column: &Column) -> Result<()> {
        if column.ty != self.column_type() {
            let (class, ty) = (self.operator_class(), column.ty.sql_name());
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
            let message = format!(
                "column cannot have more than {DIMENSIONS_MAX} dimensions for {} index",
                self.method()
            );
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
        }
        Ok(())
    }

    /// Writes [metric and flags, `m` or null, `ef_construction` or null].
    pub fn write<W: Write>(
        self,
        out: &mut Encoder<W>,
    ) -> std::result::Result<(), EncodeError<W::Error>> {
        let flags = u8::from(self.is_half) * IS_HALF + u8::from(self.is_ivfflat) * IS_IVFFLAT;
        out.encode((self.metric as u8 | flags, self.m, self.ef_construction)).map(drop)
    }

    /// Reads the options, or a null in their place.
    pub(crate) fn read(input: &mut Decoder<'_>) -> std::result::Result<Option<Self>, DecodeError> {
        let fields: Option<(u8, _, _)> = input.decode()?;
        let Some((number, m, ef_construction)) = fields else { return Ok(None) };
        let metric = Metric::ALL
            .get(usize::from(number & !(IS_HALF | IS_IVFFLAT)))
            .ok_or_else(|| DecodeError::message("unknown metric"))?;
        let (is_half, is_ivfflat) = (number & IS_HALF != 0, number & IS_IVFFLAT != 0);
        Ok(Some(Self { metric: *metric, is_half, is_ivfflat, m, ef_construction }))
    }
}

impl Table {
    /// Whether it has an `hnsw` index.
    pub fn has_hnsw(&self) -> bool {
        self.indexes.iter().any(|index| index.method.hnsw().is_some())
    }

    /// Checks that the columns of its `hnsw` indexes fit them, as they may not after ALTER COLUMN.
    ///
    /// # Errors
    /// Errors from `Hnsw::check_column`.
    pub(super) fn check_hnsw(&self) -> Result<()> {
        let indexed = self.indexes.iter().filter_map(|index| {
            Some((index.method.hnsw()?, self.column(index.columns().next()?)?))
        });
        indexed.into_iter().try_for_each(|(hnsw, column)| hnsw.check_column(column))
    }
}
