//! The functions behind `JSON_EXISTS`, `JSON_VALUE`, `JSON_QUERY` and `JSON_TABLE`.
//!
//! Their arguments are the document, the variables, and the fields of an `Extraction`. `JSON_TABLE` passes
//! one `Extraction` for each of its paths and columns, and one with the mode `end` after the columns of each
//! path.

use phantom_base::{Error, Result, SqlState};
use phantom_types::json::{Json, View};
use phantom_types::{Batch, Datum, EvalContext, TypeId, format, json};

use super::super::records::literal;
use super::{evaluated, exists, invalid, jsonb_datum};
use crate::builtins::definition::{Function, function, set_function};
use crate::builtins::regex::PatternCache;
use crate::builtins::sets::{MaterializedRows, RowsFn};
use crate::kernel::Kernel;
use crate::oids;

/// The number of arguments that describe an `Extraction`.
const FIELDS: usize = 7;

/// How one value is taken from a document.
struct Extraction<'a> {
    mode: &'a str,
    path: &'a Datum,
    typmod: i32,
    /// The results of ON EMPTY and ON ERROR; `None` raises the error.
    on_empty: Option<&'a Datum>,
    on_error: Option<&'a Datum>,
    variables: &'a Datum,
    cx: &'a EvalContext,
}

impl<'a> Extraction<'a> {
    fn of(fields: &'a [Datum], variables: &'a Datum, cx: &'a EvalContext) -> Result<Self> {
        let [
            Datum::Text(mode),
            path,
            Datum::Int4(typmod),
            Datum::Bool(allows_empty),
            on_empty,
            Datum::Bool(allows_error),
            on_error,
        ] = fields
        else {
            return Err(invalid("the options of an SQL/JSON function cannot be null"));
        };
        let (on_empty, on_error) =
            (allows_empty.then_some(on_empty), allows_error.then_some(on_error));
        Ok(Self { mode, path, typmod: *typmod, on_empty, on_error, variables, cx })
    }

    fn path_arguments(&self, document: &Datum) -> [Datum; 4] {
        [
            document.clone(),
            self.path.clone(),
            self.variables.clone(),
            Datum::Bool(self.on_error.is_some()),
        ]
    }

    /// The items of the path; `None` after an error that ON ERROR handles.
    fn items(&self, document: &Datum, patterns: &mut PatternCache) -> Result<Option<Vec<Vec<u8>>>> {
        let mut items = Vec::new();
        let outcome = evaluated(&self.path_arguments(document), patterns, self.cx, |evaluation| {
            evaluation.collect(&mut items)
        })?;
        Ok(outcome.map(|()| items))
    }

    fn value(&self, ty: TypeId, document: &Datum, patterns: &mut PatternCache) -> Result<Datum> {
        if [document, self.path, self.variables].into_iter().any(Datum::is_null) {
            return Ok(Datum::Null);
        }
        let converted = if self.mode == "exists" {
            let found = exists(&self.path_arguments(document), patterns, self.cx)?.as_bool();
            found.map(|does_exist| {
                if ty == TypeId::INT4 {
                    Ok(Datum::Int4(does_exist.into()))
                } else {
                    self.read(ty, &does_exist.to_string())
                }
            })
        } else {
            let items = self.items(document, patterns)?;
            if items.as_ref().is_some_and(Vec::is_empty) {
                let message = "no SQL/JSON item found for specified path";
                return self
                    .on_empty
                    .cloned()
                    .ok_or_else(|| Error::new(SqlState(*b"22035"), message));
            }
            items.map(|matches| {
                if self.mode == "value" {
                    self.scalar(ty, &matches)
                } else {
                    self.fragment(ty, &matches)
                }
            })
        };

        // ON ERROR handles only data exceptions.
        match (converted, self.on_error) {
            (Some(Err(error)), Some(default)) if error.sqlstate.0.starts_with(b"22") => {
                Ok(default.clone())
            }
            (Some(converted), _) => converted,
            (None, default) => Ok(default.cloned().unwrap_or(Datum::Null)),
        }
    }

    /// The result of `JSON_VALUE`.
    fn scalar(&self, ty: TypeId, items: &[Vec<u8>]) -> Result<Datum> {
        let message = "JSON path expression in JSON_VALUE must return single scalar item";
        let [item] = items else { return Err(Error::new(SqlState(*b"22034"), message)) };
        let is_json = [TypeId::JSON, TypeId::JSONB].contains(&ty);
        match Json::new(item).view() {
            View::Array(_) | View::Object(_) => Err(Error::new(SqlState(*b"2203F"), message)),
            View::Null => Ok(Datum::Null),
            View::String(text) if !is_json => self.read(ty, text),
            View::Bool(value) if !is_json => self.read(ty, if value { "t" } else { "f" }),
            _ => self.read(ty, &text_of(item)),
        }
    }

    /// The result of `JSON_QUERY`.
    fn fragment(&self, ty: TypeId, items: &[Vec<u8>]) -> Result<Datum> {
        let text = match (self.mode, items) {
            ("wrapped", _) | ("conditional", [_, _, ..]) => text_of(&json::array(items)),
            (_, [item]) => match Json::new(item).view() {
                View::String(text) if self.mode == "unquoted" => return self.read(ty, text),
                _ => text_of(item),
            },
            _ => {
                let message = "JSON path expression in JSON_QUERY must return single item when no wrapper is requested";
                return Err(Error::new(SqlState(*b"22034"), message));
            }
        };
        if (ty.is_array() || ty.is_composite()) && !text.starts_with('"') {
            let text = literal(ty, &text, &Datum::Null, self.cx)?;
            return text.map_or(Ok(Datum::Null), |literal_text| self.read(ty, &literal_text));
        }
        self.read(ty, &text)
    }

    fn read(&self, ty: TypeId, text: &str) -> Result<Datum> {
        format::read_text(ty, self.typmod, text, self.cx)
    }
}

fn text_of(item: &[u8]) -> String {
    let mut text = String::new();
    json::write_text(Json::new(item), &mut text);
    text
}

const EXTRACT: Kernel = Kernel::typed(|ty, arguments, cx| {
    Extraction::of(&arguments[2..], &arguments[1], cx)?.value(
        ty,
        &arguments[0],
        &mut PatternCache::default(),
    )
});

/// A path of `JSON_TABLE`, which yields rows.
struct RowPattern<'a> {
    path: Extraction<'a>,
    /// Its columns, each with its position in the result.
    columns: Vec<(usize, Extraction<'a>)>,
    nested: Vec<Self>,
}

impl<'a> RowPattern<'a> {
    /// Reads the parts of a path up to its `end`. `width` counts the columns.
    fn read(
        path: Extraction<'a>,
        parts: &mut impl Iterator<Item = Extraction<'a>>,
        width: &mut usize,
    ) -> Self {
        let mut pattern = Self { path, columns: Vec::new(), nested: Vec::new() };
        while let Some(part) = parts.next().filter(|next_part| next_part.mode != "end") {
            if part.mode == "rows" {
                pattern.nested.push(Self::read(part, parts, width));
            } else {
                pattern.columns.push((*width, part));
                *width += 1;
            }
        }
        pattern
    }
}

/// Collects the rows of `JSON_TABLE`.
struct TableBuilder<'a> {
    types: &'a [TypeId],
    row: Vec<Datum>,
    rows: Batch,
    size_bytes: usize,
    patterns: PatternCache,
}

impl TableBuilder<'_> {
    /// Adds the rows of a path. Sibling paths follow each other, and an item without nested rows gets one row.
    fn add(&mut self, pattern: &RowPattern<'_>, document: &Datum) -> Result<()> {
        let items = pattern.path.items(document, &mut self.patterns)?.unwrap_or_default();
        for (number, item) in (1..).zip(items.into_iter().map(jsonb_datum)) {
            for (at, column) in &pattern.columns {
                self.row[*at] = match column.mode {
                    "ordinality" => Datum::Int4(number),
                    _ => column.value(self.types[*at], &item, &mut self.patterns)?,
                };
            }
            let before = self.rows.rows();
            pattern.nested.iter().try_for_each(|nested| self.add(nested, &item))?;
            if self.rows.rows() == before {
                self.size_bytes += self
                    .row
                    .iter()
                    .map(|value| size_of::<Datum>() + value.heap_bytes())
                    .sum::<usize>();
                pattern.path.cx.meter.afford(self.size_bytes)?;
                self.rows.push_row(&self.row);
            }
        }
        for (at, _) in &pattern.columns {
            self.row[*at] = Datum::Null;
        }
        Ok(())
    }
}

const TABLE: RowsFn = |types, arguments, cx| {
    let parts =
        arguments[2..].chunks(FIELDS).map(|fields| Extraction::of(fields, &arguments[1], cx));
    let mut parts = parts.collect::<Result<Vec<_>>>()?.into_iter();
    let mut table = TableBuilder {
        types,
        row: vec![Datum::Null; types.len()],
        rows: Batch::with_types(types),
        size_bytes: 0,
        patterns: PatternCache::default(),
    };
    if let Some(root) = parts.next().filter(|_| !arguments[0].is_null()) {
        table.add(&RowPattern::read(root, &mut parts, &mut 0), &arguments[0])?;
    }
    Ok(MaterializedRows::of(table.rows.into_columns()))
};

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("phantom.json_extract(jsonb, jsonb, text, jsonpath, int4, bool, anyelement, bool, anyelement) -> anyelement nonstrict", EXTRACT).oid(9374),
    // For the types whose input depends on settings or on the catalog.
    function("phantom.json_extract_stable(jsonb, jsonb, text, jsonpath, int4, bool, anyelement, bool, anyelement) -> anyelement stable nonstrict", EXTRACT).oid(9375),
    set_function("JSON table(jsonb, jsonb) -> record set stable nonstrict", TABLE).oid(oids::JSON_TABLE),
];
