//! JSON values: `json` keeps its text, and `jsonb` is a tree encoded in one byte string.
//!
//! ```text
//! value    0 null | 1 false | 2 true | 3 text | 4 number, as rows hold a numeric
//!          5 count u32 | where each element ends u32 .. | elements
//!          6 count u32 | where each name ends u32 .. | where each value ends u32 .. | names | values
//! ```
//!
//! Little endian; ends count from the first element, name or value. The names of an object are
//! sorted by length, then by bytes, and are unique, so a look-up need not scan the members. Rows
//! store these bytes, so the format must stay readable.

mod change;
mod merge;
mod parse;
pub mod path;
mod print;

use std::cmp::Ordering;
use std::sync::Arc;

use phantom_base::{Error, sqlstate};

use crate::Numeric;
pub use change::{Change, change, without, without_element, without_nulls, without_path};
pub use merge::{concat, contains};
pub use parse::{Token, Tokens, check, parse, unquoted};
pub use print::{write_pretty, write_quoted, write_text};

const NULL: u8 = 0;
const FALSE: u8 = 1;
const TRUE: u8 = 2;
const STRING: u8 = 3;
const NUMBER: u8 = 4;
const ARRAY: u8 = 5;
const OBJECT: u8 = 6;

/// The maximum nesting depth of arrays and objects, since readers recurse.
pub const DEPTH_MAX: usize = 1_000;

/// A `jsonb`, or a part of one.
#[derive(Clone, Copy, Debug)]
pub struct Json<'a>(&'a [u8]);

/// The decoded top level of a value.
#[derive(Clone, Debug)]
pub enum View<'a> {
    /// `null`
    Null,
    /// `true` or `false`
    Bool(bool),
    /// A string, without its escapes.
    String(&'a str),
    /// A number.
    Number(Numeric),
    /// An array.
    Array(Items<'a>),
    /// An object.
    Object(Members<'a>),
}

/// The elements of an array.
#[derive(Clone, Copy, Debug)]
pub struct Items<'a> {
    ends: &'a [u8],
    bytes: &'a [u8],
}

/// The members of an object.
#[derive(Clone, Copy, Debug)]
pub struct Members<'a> {
    names: Items<'a>,
    values: Items<'a>,
}

const VALIDATED: &str = "the bytes were checked when they were read";

fn number(bytes: &[u8], at: usize) -> usize {
    let bytes = bytes.get(at * 4..at * 4 + 4).expect(VALIDATED);
    u32::from_le_bytes(bytes.try_into().expect("four bytes")) as usize
}

impl<'a> Items<'a> {
    /// Whether there are no elements.
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// The number of elements.
    pub fn len(self) -> usize {
        self.ends.len() / 4
    }

    fn at(self, at: usize) -> &'a [u8] {
        let start = if at == 0 { 0 } else { number(self.ends, at - 1) };
        self.bytes.get(start..number(self.ends, at)).expect(VALIDATED)
    }

    /// The element at index `at`. A negative index counts from the end.
    pub fn get(self, at: i64) -> Option<Json<'a>> {
        let at = usize::try_from(if at < 0 { at + self.len() as i64 } else { at }).ok()?;
        (at < self.len()).then(|| Json(self.at(at)))
    }

    /// The elements, in order.
    pub fn iter(self) -> impl ExactSizeIterator<Item = Json<'a>> {
        (0..self.len()).map(move |at| Json(self.at(at)))
    }
}

impl<'a> Members<'a> {
    /// Whether there are no members.
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// The number of members.
    pub fn len(self) -> usize {
        self.names.len()
    }

    fn name(self, at: usize) -> &'a str {
        std::str::from_utf8(self.names.at(at)).expect(VALIDATED)
    }

    /// The names and values of the members, in their stored order.
    pub fn iter(self) -> impl ExactSizeIterator<Item = (&'a str, Json<'a>)> {
        (0..self.len()).map(move |at| (self.name(at), Json(self.values.at(at))))
    }

    /// The value of the member with this key.
    pub fn get(self, name: &str) -> Option<Json<'a>> {
        let (mut from, mut to) = (0, self.len());
        while from < to {
            let middle = usize::midpoint(from, to);
            match name_order(self.name(middle), name) {
                Ordering::Equal => return Some(Json(self.values.at(middle))),
                Ordering::Less => from = middle + 1,
                Ordering::Greater => to = middle,
            }
        }
        None
    }
}

/// By length, then by bytes.
fn name_order(a: &str, b: &str) -> Ordering {
    a.len().cmp(&b.len()).then_with(|| a.as_bytes().cmp(b.as_bytes()))
}

impl<'a> Json<'a> {
    /// Wraps bytes that this module has encoded or validated.
    pub fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    /// The stored form.
    pub fn bytes(self) -> &'a [u8] {
        self.0
    }

    /// A copy of the stored form.
    pub fn to_owned(self) -> Arc<[u8]> {
        self.0.into()
    }

    /// The kind and the contents of the outermost value.
    pub fn view(self) -> View<'a> {
        let (tag, rest) = self.0.split_first().expect(VALIDATED);
        match *tag {
            NULL => View::Null,
            FALSE => View::Bool(false),
            TRUE => View::Bool(true),
            STRING => View::String(std::str::from_utf8(rest).expect(VALIDATED)),
            NUMBER => View::Number(Numeric::read_stored(rest).expect(VALIDATED)),
            ARRAY => {
                let (ends, bytes) = rest[4..].split_at(number(rest, 0) * 4);
                View::Array(Items { ends, bytes })
            }
            _ => {
                let count = number(rest, 0);
                let (name_ends, rest) = rest[4..].split_at(count * 4);
                let (value_ends, rest) = rest.split_at(count * 4);
                let names = if count == 0 { 0 } else { number(name_ends, count - 1) };
                let (names, values) = rest.split_at(names);
                View::Object(Members {
                    names: Items { ends: name_ends, bytes: names },
                    values: Items { ends: value_ends, bytes: values },
                })
            }
        }
    }

    /// `jsonb_typeof`
    pub fn kind(self) -> &'static str {
        match self.view() {
            View::Null => "null",
            View::Bool(_) => "boolean",
            View::String(_) => "string",
            View::Number(_) => "number",
            View::Array(_) => "array",
            View::Object(_) => "object",
        }
    }

    /// Whether it is neither array nor object.
    pub fn is_scalar(self) -> bool {
        !matches!(self.0.first(), Some(&(ARRAY | OBJECT)))
    }

    /// Follows one path step: an object's key or an array's index.
    pub fn step(self, name: &str) -> Option<Self> {
        match self.view() {
            View::Object(members) => members.get(name),
            View::Array(items) => items.get(index(name)?.into()),
            _ => None,
        }
    }

    /// PostgreSQL's order: by kind (null, texts, numbers, booleans, arrays, objects, but an empty
    /// array before all), containers by their length first.
    pub fn compare(self, other: Self) -> Ordering {
        let rank = |json: Self| match json.view() {
            View::Array(items) if items.is_empty() => 0,
            View::Null => 1,
            View::String(_) => 2,
            View::Number(_) => 3,
            View::Bool(_) => 4,
            View::Array(_) => 5,
            View::Object(_) => 6,
        };
        match (self.view(), other.view()) {
            (View::String(a), View::String(b)) => a.as_bytes().cmp(b.as_bytes()),
            (View::Number(a), View::Number(b)) => a.compare(&b),
            (View::Bool(a), View::Bool(b)) => a.cmp(&b),
            (View::Array(a), View::Array(b)) => a.len().cmp(&b.len()).then_with(|| {
                let orders = a.iter().zip(b.iter()).map(|(a, b)| a.compare(b));
                first_difference(orders)
            }),
            (View::Object(a), View::Object(b)) => a.len().cmp(&b.len()).then_with(|| {
                let orders = a.iter().zip(b.iter()).map(|((name, a), (other, b))| {
                    name.as_bytes().cmp(other.as_bytes()).then_with(|| a.compare(b))
                });
                first_difference(orders)
            }),
            _ => rank(self).cmp(&rank(other)),
        }
    }
}

fn first_difference(mut orders: impl Iterator<Item = Ordering>) -> Ordering {
    orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}

/// Parses a path step as an array index.
pub fn index(step: &str) -> Option<i32> {
    step.trim_start().parse().ok()
}

/// Encodes a scalar.
pub fn scalar(value: &View<'_>) -> Vec<u8> {
    match value {
        View::Null => vec![NULL],
        View::Bool(value) => vec![if *value { TRUE } else { FALSE }],
        View::String(text) => [&[STRING], text.as_bytes()].concat(),
        View::Number(value) => {
            let mut out = vec![NUMBER];
            value.write_stored(&mut out);
            out
        }
        View::Array(_) | View::Object(_) => unreachable!("the value is a scalar"),
    }
}

/// An array of these values.
pub fn array<T: AsRef<[u8]>>(elements: &[T]) -> Vec<u8> {
    let mut out = vec![ARRAY];
    out.extend_from_slice(&(elements.len() as u32).to_le_bytes());
    write_ends(elements.iter().map(|element| element.as_ref().len()), &mut out);
    for element in elements {
        out.extend_from_slice(element.as_ref());
    }
    out
}

/// Encodes an object. Of duplicate keys, the last wins.
pub fn object<N: AsRef<str>, T: AsRef<[u8]>>(mut members: Vec<(N, T)>) -> Vec<u8> {
    members.reverse();
    members.sort_by(|(a, _), (b, _)| name_order(a.as_ref(), b.as_ref()));
    members.dedup_by(|(later, _), (kept, _)| later.as_ref() == kept.as_ref());
    let mut out = vec![OBJECT];
    out.extend_from_slice(&(members.len() as u32).to_le_bytes());
    write_ends(members.iter().map(|(name, _)| name.as_ref().len()), &mut out);
    write_ends(members.iter().map(|(_, value)| value.as_ref().len()), &mut out);
    for (name, _) in &members {
        out.extend_from_slice(name.as_ref().as_bytes());
    }
    for (_, value) in &members {
        out.extend_from_slice(value.as_ref());
    }
    out
}

fn write_ends(lengths: impl Iterator<Item = usize>, out: &mut Vec<u8>) {
    let mut end = 0;
    for length in lengths {
        end += length;
        // Values are far below 4 GiB, because rows, messages and texts are.
        out.extend_from_slice(&(end as u32).to_le_bytes());
    }
}

/// Whether stored bytes are a well-formed value, at every depth.
pub fn is_valid(bytes: &[u8], depth: usize) -> bool {
    let Some((tag, rest)) = bytes.split_first() else { return false };
    match *tag {
        NULL | FALSE | TRUE => rest.is_empty(),
        STRING => std::str::from_utf8(rest).is_ok(),
        NUMBER => Numeric::read_stored(rest).is_some(),
        ARRAY | OBJECT if depth < DEPTH_MAX => validate_container(*tag, rest, depth).is_some(),
        _ => false,
    }
}

fn validate_container(tag: u8, bytes: &[u8], depth: usize) -> Option<()> {
    let count = u32::from_le_bytes(*bytes.first_chunk()?) as usize;
    // An array has one table of end offsets. An object has two: for its names and its values.
    let mut rest = &bytes[4..];
    let mut tables = Vec::with_capacity(2);
    for _ in 0..if tag == OBJECT { 2 } else { 1 } {
        let (ends, after) = rest.split_at_checked(count.checked_mul(4)?)?;
        (rest, ()) = (after, tables.push(ends));
    }
    let is_ascending = |ends: &[u8]| (1..count).all(|at| number(ends, at - 1) <= number(ends, at));
    let mut lengths =
        tables.iter().map(|ends| if count == 0 { 0 } else { number(ends, count - 1) });
    let total: usize = lengths.by_ref().sum();
    if total != rest.len() || !tables.iter().all(|ends| is_ascending(ends)) {
        return None;
    }

    // The names of an object must be valid texts, sorted and distinct.
    if let [ends, _] = tables[..] {
        let names;
        (names, rest) = rest.split_at(if count == 0 { 0 } else { number(ends, count - 1) });
        let names = Items { ends, bytes: names };
        let names: Option<Vec<&str>> =
            (0..count).map(|at| std::str::from_utf8(names.at(at)).ok()).collect();
        if !names?.is_sorted_by(|a, b| name_order(a, b).is_lt()) {
            return None;
        }
    }
    let values = Items { ends: tables.last()?, bytes: rest };
    (0..count).all(|at| is_valid(values.at(at), depth + 1)).then_some(())
}

/// The error of a document that nests too deeply.
pub fn too_deep() -> Error {
    let message = format!("JSON nests deeper than {DEPTH_MAX}");
    Error::new(sqlstate::STATEMENT_TOO_COMPLEX, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(text: &str) -> Vec<u8> {
        parse(text).unwrap()
    }

    fn shown(bytes: &[u8]) -> String {
        let mut out = String::new();
        write_text(Json::new(bytes), &mut out);
        out
    }

    #[test]
    fn the_bytes_are_as_drawn() {
        let object = encoded(r#"{"b": [true, null], "a": "x"}"#);
        let names = [6, 2, 0, 0, 0, 1, 0, 0, 0, 2, 0, 0, 0];
        let values = [2, 0, 0, 0, 17, 0, 0, 0, b'a', b'b', 3, b'x'];
        let array = [5, 2, 0, 0, 0, 1, 0, 0, 0, 2, 0, 0, 0, 2, 0];
        assert_eq!(object, [&names[..], &values, &array].concat());
    }

    #[test]
    fn members_are_sorted_and_the_last_of_a_name_counts() {
        assert_eq!(
            shown(&encoded(r#"{"bb":1,"c":2,"a":3,"c":4}"#)),
            r#"{"a": 3, "c": 4, "bb": 1}"#
        );
    }

    #[test]
    fn damaged_bytes_are_no_value_and_never_a_panic() {
        let whole = encoded(r#"{"a":[1,2.5,{"b":"x"}],"cc":{},"d":[[]]}"#);
        assert!(is_valid(&whole, 0));
        for at in 0..whole.len() {
            assert!(!is_valid(&whole[..at], 0), "cut at {at}");
            for damage in [0, 1, 5, 6, 0x7F, 0xFF] {
                let mut copy = whole.clone();
                copy[at] = damage;
                if is_valid(&copy, 0) {
                    shown(&copy);
                }
            }
        }
    }
}
