//! Set-returning functions, and the interface that produces their rows.

mod series;

use std::ops::Range;

use phantom_base::Result;
use phantom_types::keywords::{CATEGORIES, LABELS_WITH_AS};
use phantom_types::{Batch, Column, Datum, EvalContext, TypeId};
pub(crate) use series::{
    GENERATE_SERIES, GENERATE_SERIES_NUMERIC, GENERATE_SERIES_TIMESTAMP,
    GENERATE_SERIES_TIMESTAMPTZ, GENERATE_SUBSCRIPTS,
};

use super::definition::{Function, set_function};
use crate::Kernel;
use crate::builtins::arrays;

/// The rows of one call.
pub trait Rows: Send {
    /// Up to `most` more rows, as columns of equal length; no rows at the end.
    ///
    /// # Errors
    /// Any error from producing the rows.
    fn next(&mut self, most: usize, cx: &EvalContext) -> Result<Vec<Column>>;

    /// The bytes buffered, for memory accounting.
    fn size_bytes(&self) -> usize;
}

/// Creates the row source for a call whose result columns have these types.
pub type RowsFn = fn(&[TypeId], &[Datum], &EvalContext) -> Result<Box<dyn Rows>>;

/// Fully materialized rows.
pub(crate) struct MaterializedRows {
    columns: Vec<Column>,
    left: Range<usize>,
}

impl MaterializedRows {
    /// Rows from columns of equal length.
    pub fn of(columns: Vec<Column>) -> Box<dyn Rows> {
        let rows = columns.first().map_or(0, Column::len);
        assert!(
            columns.iter().all(|column| column.len() == rows),
            "columns must have the same length"
        );
        Box::new(Self { columns, left: 0..rows })
    }
}

impl Rows for MaterializedRows {
    fn next(&mut self, most: usize, _: &EvalContext) -> Result<Vec<Column>> {
        let part = self.left.start..self.left.end.min(self.left.start + most);
        self.left.start = part.end;
        if part.is_empty() {
            return Ok(Vec::new());
        }
        Ok(self.columns.iter().map(|column| column.slice(part.clone())).collect())
    }

    fn size_bytes(&self) -> usize {
        self.columns.iter().map(Column::size_bytes).sum()
    }
}

/// The elements of the array that a function returns; no rows for NULL.
pub(crate) fn elements(
    kernel: Kernel,
    types: &[TypeId],
    arguments: &[Datum],
    cx: &EvalContext,
) -> Result<Box<dyn Rows>> {
    let array = kernel.call((false, TypeId::TEXT_ARRAY), arguments, cx)?;
    UNNEST(types, &[array], cx)
}

/// `pg_options_to_table(array)`: `{a=1,b=2}`
const OPTIONS: RowsFn = |_, arguments, _| {
    let options = arrays::array(&arguments[0]).map(|array| array.elements().clone());
    let (mut names, mut values) = (Vec::new(), Vec::new());
    for row in 0..options.as_ref().map_or(0, Column::len) {
        let option = options.as_ref().map_or(Datum::Null, |options| options.datum(row));
        let Datum::Text(option) = option else { continue };
        let (name, value) = option.split_once('=').map_or((&*option, None), |(a, b)| (a, Some(b)));
        names.push(Datum::text(name));
        values.push(value.map_or(Datum::Null, Datum::text));
    }
    let columns = [names, values].map(|of| Column::from_datums(TypeId::TEXT, &of));
    Ok(MaterializedRows::of(columns.into()))
};

/// `unnest(array)`
pub(crate) const UNNEST: RowsFn = |types, arguments, _| {
    let elements = arrays::array(&arguments[0]).map(|array| array.elements().clone());
    let elements = elements.unwrap_or_else(|| Column::new(types[0]));
    Ok(MaterializedRows::of(vec![elements.relabel(types[0])]))
};

/// `information_schema._pg_expandarray(array)`: each element of the first dimension with its
/// position, from 1. The element is NULL if the array has several dimensions.
const EXPAND_ARRAY: RowsFn = |types, arguments, _| {
    let mut rows = Batch::with_types(types);
    if let Some(array) = arrays::array(&arguments[0]) {
        let dimensions = array.dimensions();
        for (at, place) in (1..=dimensions.first().map_or(0, |first| first.length)).enumerate() {
            let element =
                if dimensions.len() == 1 { array.elements().datum(at) } else { Datum::Null };
            rows.push_row(&[element, Datum::Int4(place)]);
        }
    }
    Ok(MaterializedRows::of(rows.into_columns()))
};

/// `pg_get_keywords()`
const KEYWORDS: RowsFn = |types, _, _| {
    let mut all = Vec::new();
    for (code, meaning, words) in CATEGORIES {
        all.extend(words.split_whitespace().map(|word| (word, code, meaning)));
    }
    all.sort_unstable();
    let mut rows = Batch::with_types(types);
    for (word, code, meaning) in all {
        let is_bare = !LABELS_WITH_AS.contains(&format!(" {word} "));
        let label = if is_bare { "can be bare label" } else { "requires AS" };
        let [word, meaning, label] = [word, meaning, label].map(Datum::text);
        rows.push_row(&[word, Datum::Char(code), Datum::Bool(is_bare), meaning, label]);
    }
    Ok(MaterializedRows::of(rows.into_columns()))
};

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    set_function("generate_series(timestamp, timestamp, interval)", GENERATE_SERIES_TIMESTAMP),
    set_function("generate_series(timestamptz, timestamptz, interval)", GENERATE_SERIES_TIMESTAMPTZ),
    set_function("generate_series(int4, int4, int4)", GENERATE_SERIES),
    set_function("generate_series(int4, int4)", GENERATE_SERIES),
    set_function("generate_series(int8, int8, int8)", GENERATE_SERIES),
    set_function("generate_series(int8, int8)", GENERATE_SERIES),
    set_function("generate_subscripts(anyarray, int4, bool)", GENERATE_SUBSCRIPTS),
    set_function("generate_subscripts(anyarray, int4)", GENERATE_SUBSCRIPTS),
    set_function("pg_get_keywords()", KEYWORDS),
    set_function("pg_options_to_table(text[])", OPTIONS),
    set_function("unnest(anyarray)", UNNEST),
    set_function("generate_series(numeric, numeric, numeric)", GENERATE_SERIES_NUMERIC),
    set_function("generate_series(numeric, numeric)", GENERATE_SERIES_NUMERIC),
    set_function("_pg_expandarray(anyarray, OUT x anyelement, OUT n int4) -> record set", EXPAND_ARRAY).oid(13_208),
    set_function("generate_series(timestamptz, timestamptz, interval, text) -> timestamptz set", series::GENERATE_SERIES_IN_ZONE).oid(9257).yielding(),
];
