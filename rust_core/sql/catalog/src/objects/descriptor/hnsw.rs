//! The options of an index `USING hnsw`, or `USING ivfflat`, which builds the same with the default options.
//!
//! Such an index has no entries. Each replica derives it from its rows (`docs/internals/vectors.md`).
//!
//! The Hamming distance of bits is the squared Euclidean distance of their zeros and ones, so it has that metric.

use phantom_base::{Error, Result, sqlstate};
use phantom_types::TypeId;
use phantom_types::vector::distance::Metric;

use super::{Column, Table};

/// The most dimensions of an indexed column. pgvector stops at 2,000, to fit its pages.
const DIMENSIONS_MAX: i32 = 4_096;

/// pgvector's default for `lists`.
const DEFAULT_LISTS: u16 = 100;

/// Flags beside the number of the metric, in a descriptor.
const IS_BIT: u8 = 4;
const IS_CONVERTED: u8 = 8;
const IS_HALF: u8 = 16;
const IS_IVFFLAT: u8 = 32;
const FLAGS: u8 = IS_BIT | IS_CONVERTED | IS_HALF | IS_IVFFLAT;

/// The OID of `hamming_distance`.
const HAMMING_DISTANCE: u32 = 9540;

/// The options of an `hnsw` index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hnsw {
    /// The distance of its operator class.
    pub metric: Metric,
    /// The type of that class: `vector`, `halfvec` or `bit`.
    pub ty: TypeId,
    /// Whether its key is `column::halfvec(n)` or `binary_quantize(column)::bit(n)`, with the
    /// column's own dimensions.
    pub is_converted: bool,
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

    /// Whether `ivfflat.probes` covers all its lists. pgvector's search is then exact, so the graph must not serve it.
    pub fn is_probed_whole(self, probes: u32) -> bool {
        self.is_ivfflat && probes >= u32::from(self.m.unwrap_or(DEFAULT_LISTS))
    }

    /// The name of its operator class.
    pub fn operator_class(self) -> String {
        if self.ty == TypeId::BIT {
            return "bit_hamming_ops".to_owned();
        }
        self.metric.operator_class().replace("vector", self.ty.sql_name())
    }

    /// The OID of the procedure of the operator that it orders by.
    pub fn procedure(self) -> u32 {
        match self.ty {
            TypeId::BIT => HAMMING_DISTANCE,
            TypeId::HALFVEC => self.metric.half_procedure(),
            _ => self.metric.procedure(),
        }
    }

    /// Each operator class of an access method, with the default options.
    pub fn classes(is_ivfflat: bool) -> impl Iterator<Item = Self> {
        let class = move |ty, metric| Self {
            metric,
            ty,
            is_converted: false,
            is_ivfflat,
            m: None,
            ef_construction: None,
        };
        [TypeId::VECTOR, TypeId::HALFVEC]
            .into_iter()
            .flat_map(move |ty| Metric::ALL.map(|metric| class(ty, metric)))
            .chain([class(TypeId::BIT, Metric::L2)])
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
        let fits = if self.is_converted {
            column.ty != self.ty && [TypeId::VECTOR, TypeId::HALFVEC].contains(&column.ty)
        } else {
            column.ty == self.ty
        };
        if !fits {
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

    /// The stored form: the metric with the flags, `m` and `ef_construction`.
    pub(super) fn numbers(self) -> Vec<Option<u16>> {
        let flags = u8::from(self.ty == TypeId::BIT) * IS_BIT
            + u8::from(self.is_converted) * IS_CONVERTED
            + u8::from(self.ty == TypeId::HALFVEC) * IS_HALF
            + u8::from(self.is_ivfflat) * IS_IVFFLAT;
        vec![Some((self.metric as u8 | flags).into()), self.m, self.ef_construction]
    }

    /// Reads the stored form.
    pub(super) fn of_numbers(numbers: &[Option<u16>]) -> Option<Self> {
        let &[Some(number), m, ef_construction] = numbers else { return None };
        let number = u8::try_from(number).ok()?;
        let metric = *Metric::ALL.get(usize::from(number & !FLAGS))?;
        let ty = match number & (IS_BIT | IS_HALF) {
            0 => TypeId::VECTOR,
            IS_HALF => TypeId::HALFVEC,
            _ => TypeId::BIT,
        };
        let (is_converted, is_ivfflat) = (number & IS_CONVERTED != 0, number & IS_IVFFLAT != 0);
        Some(Self { metric, ty, is_converted, is_ivfflat, m, ef_construction })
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
