//! The sort keys of values. A value's key has the value's type, with each text in it replaced by that text's key.

use phantom_text::characters::lower;
use phantom_text::collator::Collator;
use phantom_types::json::{Json, View};
use phantom_types::{Array, Column, Datum, TypeId, ValueRef, codec, json, record};

use super::definition::{Function, function};
use crate::Kernel;
use crate::oids::{COLLATED_LOWER, COLLATED_UPPER, MARKED_PATTERN, SORT_KEY, VALUE_OF_SORT_KEY};

/// Appends a column of an index entry, which holds the sort key if the column has a collator.
#[inline]
pub fn encode_key_column<'v>(
    value: impl Into<ValueRef<'v>>,
    collator: Option<&Collator>,
    key: &mut Vec<u8>,
) {
    match collator {
        None => codec::key::encode_column(value, key),
        Some(collator) => codec::key::encode_column(
            &Conversion::ToKey(collator).value(&value.into().to_datum()),
            key,
        ),
    }
}

#[derive(Clone, Copy)]
enum Conversion<'c> {
    ToKey(&'c Collator),
    FromKey,
    /// Appends a `Ctype::mark` to a pattern.
    Mark(&'c str),
}

impl Conversion<'_> {
    fn text(self, text: &str, significant: &str) -> String {
        match self {
            Self::ToKey(collator) => collator.key(text, significant),
            Self::FromKey => Collator::text_of(text).to_owned(),
            Self::Mark(mark) => [text, mark].concat(),
        }
    }

    fn value(self, value: &Datum) -> Datum {
        match value {
            Datum::Text(text) => Datum::text(&self.text(text, text)),
            Datum::Padded(text) => {
                Datum::Padded(self.text(text, text.trim_end_matches(' ')).into())
            }
            Datum::Packed(TypeId::CITEXT, bytes) => {
                let text = String::from_utf8_lossy(bytes);
                Datum::packed(TypeId::CITEXT, self.text(&text, &lower(&text)).into_bytes())
            }
            Datum::Packed(ty, bytes) if ty.is_row() => {
                // A `name` has the collation C.
                record::map_fields(*ty, bytes, |ty, field| {
                    if ty.element().unwrap_or(ty) == TypeId::NAME {
                        field
                    } else {
                        self.value(&field)
                    }
                })
            }
            Datum::Jsonb(bytes) => Datum::Jsonb(self.json(Json::new(bytes)).into()),
            Datum::Array(array) => {
                let elements: Vec<Datum> =
                    (0..array.len()).map(|at| self.value(&array.elements().datum(at))).collect();
                let elements = Column::from_datums(array.elements().ty(), &elements);
                Datum::Array(
                    Array::new(array.ty(), array.dimensions().to_vec(), elements)
                        .expect("the shape is valid")
                        .into(),
                )
            }
            other => other.clone(),
        }
    }

    fn json(self, value: Json<'_>) -> Vec<u8> {
        let string = |text| json::scalar(&View::String(&self.text(text, text)));
        match (value.view(), self) {
            (View::String(text), _) => string(text),
            (View::Array(items), _) => {
                json::array(&items.iter().map(|item| self.json(item)).collect::<Vec<_>>())
            }
            // Members are compared in their stored order, which depends on their names. Replacing the names
            // with sort keys would change that order, so names and values both become values, named by their
            // positions.
            (View::Object(members), Self::ToKey(_)) => {
                let parts =
                    members.iter().flat_map(|(name, value)| [string(name), self.json(value)]);
                json::object(parts.enumerate().map(|(at, part)| (at.to_string(), part)).collect())
            }
            (View::Object(members), Self::FromKey) => {
                let mut parts = members.iter().map(|(_, part)| part);
                let member = || {
                    let View::String(name) = parts.next()?.view() else { return None };
                    Some((Collator::text_of(name), self.json(parts.next()?)))
                };
                json::object(std::iter::from_fn(member).collect())
            }
            _ => value.bytes().to_vec(),
        }
    }
}

fn text(value: &Datum) -> &str {
    value.as_str().unwrap_or_default()
}

kernels! {
    TO_KEY = |arguments, cx| {
        cx.meter.spend(arguments[0].heap_bytes())?;
        cx.meter.afford(4 * arguments[0].heap_bytes())?;
        Ok(Conversion::ToKey(Collator::of(text(&arguments[1]))?).value(&arguments[0]))
    };
    FROM_KEY = |arguments, _| Ok(Conversion::FromKey.value(&arguments[0]));
    MARK = |arguments, _| Ok(Conversion::Mark(text(&arguments[1])).value(&arguments[0]));
    LOWER = |arguments, _| Ok(Datum::text(&Collator::of(text(&arguments[1]))?.lower(text(&arguments[0]))));
    UPPER = |arguments, _| Ok(Datum::text(&Collator::of(text(&arguments[1]))?.upper(text(&arguments[0]))));
}

#[rustfmt::skip] // A line a function.
pub(crate) const FUNCTIONS: &[Function] = &[
    function("(anyelement, text) -> anyelement", TO_KEY).oid(SORT_KEY),
    function("(anyelement) -> anyelement", FROM_KEY).oid(VALUE_OF_SORT_KEY),
    function("(anyelement, text) -> anyelement", MARK).oid(MARKED_PATTERN),
    function("(text, text) -> text", LOWER).oid(COLLATED_LOWER),
    function("(text, text) -> text", UPPER).oid(COLLATED_UPPER),
];
