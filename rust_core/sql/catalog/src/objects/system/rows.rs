//! Builds rows of system relations from named values and column defaults.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_types::{Array, CatalogKey, Column, ColumnFilter, Datum, Interval, RowRequest, TypeId};

use super::Relation;

/// A value that is converted to the type of its column.
pub enum Cell<'a> {
    /// NULL.
    Null,
    /// A `bool`.
    Flag(bool),
    /// An integer, an OID, or a time in microseconds.
    Number(i64),
    /// A `float4`.
    Real(f32),
    /// A `numeric`.
    Decimal(phantom_types::Numeric),
    /// A `bytea`.
    Bytes(&'a [u8]),
    /// A string or a `"char"`.
    Text(&'a str),
    /// An array of integers or OIDs.
    Numbers(Vec<i64>),
    /// An array of strings.
    Texts(Vec<&'a str>),
    /// An array of `float4`.
    Reals(Vec<f32>),
}

impl Cell<'_> {
    /// Parses a default value of type `ty`.
    pub fn read(ty: TypeId, text: &str) -> Datum {
        let cell = match ty {
            TypeId::BOOL => Cell::Flag(text == "t"),
            _ if ty.is_text() || ty == TypeId::CHAR => Cell::Text(text),
            _ => Cell::Number(if text == "-" { 0 } else { text.parse().expect("a number") }),
        };
        cell.datum(ty)
    }

    fn datum(&self, ty: TypeId) -> Datum {
        const FITS: &str = "catalog rows match their columns";
        match *self {
            Self::Null => Datum::Null,
            Self::Flag(flag) => Datum::Bool(flag),
            Self::Decimal(ref value) => Datum::Numeric(value.clone()),
            Self::Text(text) if ty == TypeId::CHAR => {
                Datum::Char(text.bytes().next().unwrap_or_default())
            }
            Self::Text(text) => Datum::text(text),
            Self::Bytes(bytes) => Datum::Bytes(bytes.into()),
            Self::Real(number) => Datum::Float4(number),
            Self::Number(number) => match ty {
                TypeId::OID => Datum::Oid(u32::try_from(number).expect(FITS)),
                TypeId::INT2 => Datum::Int2(i16::try_from(number).expect(FITS)),
                TypeId::INT4 => Datum::Int4(i32::try_from(number).expect(FITS)),
                TypeId::INT8 => Datum::Int8(number),
                TypeId::PG_LSN => Datum::Lsn(number.cast_unsigned()),
                TypeId::INTERVAL => {
                    Datum::Interval(Interval { months: 0, days: 0, micros: number })
                }
                TypeId::TIMESTAMPTZ => Datum::TimestampTz(number),
                TypeId::FLOAT8 => Datum::Float8(i32::try_from(number).expect(FITS).into()),
                TypeId::FLOAT4 => Datum::Float4(i16::try_from(number).expect(FITS).into()),
                _ => Datum::Registered(ty, u32::try_from(number).expect(FITS)),
            },
            Self::Numbers(ref numbers) => {
                list(ty, numbers.iter().map(|number| Cell::Number(*number)))
            }
            Self::Reals(ref numbers) => list(ty, numbers.iter().map(|number| Cell::Real(*number))),
            Self::Texts(ref texts) => list(ty, texts.iter().map(|text| Cell::Text(text))),
        }
    }
}

fn list<'a>(ty: TypeId, cells: impl Iterator<Item = Cell<'a>>) -> Datum {
    let element = ty.element().expect("a list's column has an array type");
    let values: Vec<Datum> = cells.map(|cell| cell.datum(element)).collect();
    // An `int2vector` or `oidvector` has one dimension even if it is empty.
    let array = if values.is_empty() && !ty.is_vector() {
        Array::empty(ty)
    } else {
        Array::list(ty, Column::from_datums(element, &values))
    };
    Datum::Array(Arc::new(array))
}

impl From<bool> for Cell<'_> {
    fn from(flag: bool) -> Self {
        Self::Flag(flag)
    }
}

impl From<f32> for Cell<'_> {
    fn from(number: f32) -> Self {
        Self::Real(number)
    }
}

impl<'a> From<&'a str> for Cell<'a> {
    fn from(text: &'a str) -> Self {
        Self::Text(text)
    }
}

impl<'a> From<&'a String> for Cell<'a> {
    fn from(text: &'a String) -> Self {
        Self::Text(text)
    }
}

impl From<TypeId> for Cell<'_> {
    fn from(ty: TypeId) -> Self {
        Self::Number(ty.shown_oid().into())
    }
}

impl From<usize> for Cell<'_> {
    fn from(count: usize) -> Self {
        Self::Number(i64::try_from(count).expect("the count is in range"))
    }
}

macro_rules! numbers {
    ($($number:ty),+) => { $(
        impl From<$number> for Cell<'_> {
            fn from(number: $number) -> Self {
                Self::Number(number.into())
            }
        }
    )+ };
}

numbers!(u16, u32, i16, i32, i64);

impl<'a, T: Into<Cell<'a>>> From<Option<T>> for Cell<'a> {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

/// A list of texts.
pub fn texts(texts: &[String]) -> Cell<'_> {
    Cell::Texts(texts.iter().map(String::as_str).collect())
}

/// A builder for the encoded rows of a system relation.
pub struct Rows {
    relation: &'static Relation,
    encoded: Vec<Vec<u8>>,
    /// The role that reads them; `None` for a superuser.
    role: Option<u32>,
    filters: Vec<ColumnFilter>,
}

impl Rows {
    /// An empty set of rows.
    pub fn of(relation: &'static Relation) -> Self {
        Self { relation, encoded: Vec::new(), role: None, filters: Vec::new() }
    }

    /// An empty set of rows for a query. It ignores the rows that fail the request's filters.
    pub fn for_request(relation: &'static Relation, request: RowRequest<'_>) -> Self {
        let role = request.eval.format.names.current_role();
        Self { relation, encoded: Vec::new(), role, filters: request.filters.to_vec() }
    }

    /// Whether the filters let a row have this value in a column.
    pub fn accepts(&self, column: &str, value: Cell<'_>) -> bool {
        let values = [(column, value)];
        let mut own = self
            .filters
            .iter()
            .filter(|filter| self.relation.table.columns[filter.column].name == column);
        own.all(|filter| self.passes(filter, &values))
    }

    fn passes(&self, filter: &ColumnFilter, values: &[(&str, Cell<'_>)]) -> bool {
        let column = &self.relation.table.columns[filter.column];
        let key = match values.iter().rfind(|(name, _)| *name == column.name) {
            Some((_, value)) => CatalogKey::of(&value.datum(column.ty)),
            None => CatalogKey::of(&self.relation.defaults[filter.column]),
        };
        key.is_some_and(|key| filter.keys.contains(&key))
    }

    /// The session's role; `None` for a superuser.
    pub fn role(&self) -> Option<u32> {
        self.role
    }

    /// Adds a row that has these values in columns of these names.
    ///
    /// # Errors
    /// `54000` for one that is too long.
    pub fn add(&mut self, values: &[(&str, Cell<'_>)]) -> Result<()> {
        if !self.filters.iter().all(|filter| self.passes(filter, values)) {
            return Ok(());
        }

        let Relation { table, defaults, layout, .. } = self.relation;
        let mut row = defaults.clone();
        let mut from = 0;
        for (name, value) in values {
            // The values usually come in column order.
            let columns = table.columns.iter().enumerate();
            let mut around = columns.clone().skip(from).chain(columns.take(from));
            let (at, column) = around
                .find(|(_, column)| column.name == *name)
                .unwrap_or_else(|| panic!("{} has no column {name}", table.name));
            *row.get_mut(at).expect("a default for each column") = value.datum(column.ty);
            from = at + 1;
        }
        let mut bytes = Vec::new();
        layout.encode(&row, &mut bytes)?;
        self.encoded.push(bytes);
        Ok(())
    }

    /// Returns the encoded rows.
    pub fn finish(self) -> Arc<[Vec<u8>]> {
        self.encoded.into()
    }
}
