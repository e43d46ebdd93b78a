//! The best hits of a request: first within each segment, by numbers that stand for their sort values, then across
//! segments, by the values. Ties go by `_id`, which within a segment is the order of its documents.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use phantom_base::Result;
use serde_json::Value;

use super::bad_request;
use super::geo::Point;
use super::mapping::{Field, FieldType, Scalar};
use super::request::{Request, Sort, SortBy, SortMode};
use super::sort_values::{BoundObjects, Objects};
use super::text::{Column, ColumnKind, Compiler, TextBody, key_of};
use crate::derived::Segment;

/// Ranks of present values lie between those of missing ones.
const MISSING_FIRST: u128 = 0;
const PRESENT: u128 = 1 << 66;
const MISSING_LAST: u128 = 1 << 68;

/// A value to sort by.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SortValue {
    /// The bits of a number, as in a column.
    Number(u64),
    /// A keyword, or the key of a row.
    Bytes(Vec<u8>),
}

/// One of the best documents.
pub struct Hit {
    /// Its segment's position in the generation, and its row there.
    pub part: usize,
    pub row: usize,
    pub score: f32,
    pub values: Vec<Option<SortValue>>,
}

fn float_bits(value: f64) -> u64 {
    Scalar::Float(value).bits().expect("a float is numeric")
}

fn score_bits(score: f32) -> u64 {
    float_bits(score.into())
}

/// One sort key of a request.
pub struct Key {
    by: SortBy,
    field: usize,
    kind: ColumnKind,
    /// For a sort by distance: the point to measure from, and the unit in metres.
    origin: Point,
    unit_m: f64,
    is_descending: bool,
    takes_greatest: bool,
    /// Replaces `takes_greatest`, with the type of its result.
    mode: Option<(SortMode, FieldType)>,
    objects: Objects,
    missing_rank: u128,
    missing: Option<SortValue>,
    /// The value of `search_after`, if the request has one.
    after: Option<SortValue>,
}

impl Key {
    fn new(sort: &Sort, after: Option<&Value>, compiler: Compiler<'_>) -> Result<Self> {
        let at = sort.field.unwrap_or_default();
        let field = (sort.by == SortBy::Field).then(|| compiler.mapping.field(at)).transpose()?;
        if sort.mode.is_some() && field.is_some_and(Field::is_textual) {
            return Err(bad_request("the sort modes sum, avg and median need a numeric field"));
        }

        // `missing` and `search_after` are encoded like the values that they are compared with.
        let convert = |value: &Value| {
            let refused = || bad_request(format!("{value} is not a valid value for its sort key"));
            Ok::<_, phantom_base::Error>(match (field, sort.by) {
                (Some(field), _) => match field.operand(value)? {
                    Scalar::Text(text) => SortValue::Bytes(text.as_bytes().to_vec()),
                    number => SortValue::Number(number.bits().unwrap_or_default()),
                },
                (None, SortBy::Id) => SortValue::Bytes(key_of(value.as_str().ok_or_else(refused)?)),
                (None, SortBy::Distance) => {
                    SortValue::Number(float_bits(value.as_f64().ok_or_else(refused)?))
                }
                (None, _) => {
                    SortValue::Number(score_bits(value.as_f64().ok_or_else(refused)? as f32))
                }
            })
        };

        Ok(Self {
            by: sort.by,
            field: at,
            kind: field.map_or(Ok(ColumnKind::Float), ColumnKind::of)?,
            origin: sort.origin,
            unit_m: sort.unit_m,
            is_descending: sort.desc,
            takes_greatest: sort.max,
            mode: sort.mode.map(|mode| (mode, field.map_or(FieldType::Double, |field| field.ty))),
            objects: Objects::new(&sort.nested, compiler)?,
            missing_rank: if sort.missing_first { MISSING_FIRST } else { MISSING_LAST },
            missing: sort.missing.as_ref().map(convert).transpose()?,
            after: after.filter(|value| !value.is_null()).map(convert).transpose()?,
        })
    }

    /// The sort keys of a request.
    pub fn all(request: &Request, compiler: Compiler<'_>) -> Result<Vec<Self>> {
        let after = |at| request.after.as_ref().and_then(|after: &Vec<Value>| after.get(at));
        request
            .sort
            .iter()
            .enumerate()
            .map(|(at, sort)| Self::new(sort, after(at), compiler))
            .collect()
    }

    /// A hit's value, as JSON. `id` is its `_id`.
    pub fn json(&self, value: Option<&SortValue>, id: &str) -> Value {
        match value {
            _ if self.by == SortBy::Id => id.into(),
            None => Value::Null,
            Some(SortValue::Number(bits)) => self.kind.json(*bits),
            Some(SortValue::Bytes(keyword)) => String::from_utf8_lossy(keyword).into(),
        }
    }

    fn compare(&self, left: Option<&SortValue>, right: Option<&SortValue>) -> Ordering {
        let class = |value: Option<_>| value.map_or(self.missing_rank, |_| PRESENT);
        let by_value = if self.is_descending { right.cmp(&left) } else { left.cmp(&right) };
        class(left).cmp(&class(right)).then(by_value)
    }

    /// The rank of a value that occurs in the segment if `is_present`, or else of the gap before it.
    fn rank(&self, value: u64, is_present: bool) -> u128 {
        let doubled = 2 * u128::from(value) + u128::from(is_present);
        if self.is_descending { 2 * PRESENT - doubled } else { PRESENT + doubled }
    }
}

/// A sort key within one segment.
struct BoundKey<'a> {
    key: &'a Key,
    column: Option<&'a Column>,
    objects: BoundObjects<'a>,
    missing_rank: u128,
}

impl<'a> BoundKey<'a> {
    fn new(key: &'a Key, segment: &'a Segment<TextBody>) -> Result<Self> {
        let has_column = matches!(key.by, SortBy::Field | SortBy::Distance);
        let column =
            if has_column { segment.body().column(key.objects.level, key.field)? } else { None };
        let objects = key.objects.bind(segment)?;
        let mut bound = Self { key, column, objects, missing_rank: key.missing_rank };
        bound.missing_rank = bound.rank_of_value(key.missing.as_ref(), segment);
        Ok(bound)
    }

    fn rank_of_value(&self, value: Option<&SortValue>, segment: &Segment<TextBody>) -> u128 {
        let place = match value {
            None => return self.key.missing_rank,
            Some(SortValue::Number(bits)) => return self.key.rank(*bits, true),
            Some(SortValue::Bytes(key)) if self.key.by == SortBy::Id => segment.find(key),
            Some(SortValue::Bytes(keyword)) => {
                self.column.map_or(Err(0), |column| column.find(keyword))
            }
        };
        let (Ok(at) | Err(at)) = place;
        self.key.rank(at as u64, place.is_ok())
    }

    #[inline]
    fn raw(&self, doc: u32, score: f32) -> Option<u64> {
        match self.key.by {
            SortBy::Score => Some(score_bits(score)),
            SortBy::Id => Some(doc.into()),
            SortBy::Field if self.key.mode.is_some() || self.key.objects.level > 0 => {
                self.reduce(doc, |bits| bits)
            }
            SortBy::Field if self.key.takes_greatest => self.column?.doc_values(doc).max(),
            SortBy::Field => self.column?.doc_values(doc).min(),
            SortBy::Distance => self.distance(doc),
        }
    }

    fn distance(&self, doc: u32) -> Option<u64> {
        let Key { origin, unit_m, .. } = *self.key;
        self.reduce(doc, |bits| {
            float_bits(origin.distance_m(Point::decode(ColumnKind::int(bits))) / unit_m)
        })
    }

    /// One value for the converted values of all of a document's objects.
    fn reduce(&self, doc: u32, convert: impl Fn(u64) -> u64) -> Option<u64> {
        let column = self.column?;
        let values = self.objects.of(doc).flat_map(|object| column.doc_values(object)).map(convert);
        match self.key.mode {
            Some((mode, ty)) => mode.reduce(values.collect(), ty),
            None if self.key.takes_greatest => values.max(),
            None => values.min(),
        }
    }

    #[inline]
    fn rank(&self, doc: u32, score: f32) -> u128 {
        self.raw(doc, score).map_or(self.missing_rank, |raw| self.key.rank(raw, true))
    }

    fn value(&self, doc: u32, score: f32, segment: &Segment<TextBody>) -> Option<SortValue> {
        let Some(raw) = self.raw(doc, score) else { return self.key.missing.clone() };
        Some(match (self.key.by, self.column) {
            (SortBy::Id, _) => SortValue::Bytes(segment.key(doc as usize).to_vec()),
            (_, Some(column)) if self.key.kind == ColumnKind::Keyword => {
                SortValue::Bytes(column.keyword(raw).to_vec())
            }
            _ => SortValue::Number(raw),
        })
    }
}

/// The best documents of one segment.
pub struct TopHits<'a> {
    segment: &'a Segment<TextBody>,
    keys: Vec<BoundKey<'a>>,
    after: Option<Vec<u128>>,
    limit: usize,
    /// Ranks, document and the bits of its score. The worst is on top.
    heap: BinaryHeap<(Vec<u128>, u32, u32)>,
    ranks: Vec<u128>,
}

impl<'a> TopHits<'a> {
    /// Keeps at most `limit` documents, which is not 0.
    pub fn new(
        keys: &'a [Key],
        has_after: bool,
        limit: usize,
        segment: &'a Segment<TextBody>,
    ) -> Result<Self> {
        let keys =
            keys.iter().map(|key| BoundKey::new(key, segment)).collect::<Result<Vec<_>>>()?;
        let after = keys.iter().map(|key| key.rank_of_value(key.key.after.as_ref(), segment));
        let after = has_after.then(|| after.collect());
        Ok(Self { segment, keys, after, limit, heap: BinaryHeap::new(), ranks: Vec::new() })
    }

    /// Takes a match. Documents come in ascending order.
    #[inline]
    pub fn offer(&mut self, doc: u32, score: f32) {
        let worst =
            self.heap.peek().filter(|_| self.heap.len() == self.limit).map(|(ranks, ..)| ranks);
        let first = self.keys[0].rank(doc, score);
        if worst.is_some_and(|worst| first > worst[0] || first == worst[0] && worst.len() == 1) {
            return;
        }
        self.ranks.clear();
        self.ranks.push(first);
        self.ranks.extend(self.keys[1..].iter().map(|key| key.rank(doc, score)));
        if worst.is_some_and(|worst| self.ranks >= *worst)
            || self.after.as_ref().is_some_and(|after| self.ranks <= *after)
        {
            return;
        }
        let spare = worst.is_some().then(|| self.heap.pop()).flatten().map(|(ranks, ..)| ranks);
        let ranks = std::mem::replace(&mut self.ranks, spare.unwrap_or_default());
        self.heap.push((ranks, doc, score.to_bits()));
    }

    /// Returns the collected documents, with their values. `part` is the segment's position in the
    /// generation.
    pub fn into_hits(self, part: usize) -> impl Iterator<Item = Hit> {
        self.heap.into_iter().map(move |(_, doc, score)| {
            let score = f32::from_bits(score);
            let values = self.keys.iter().map(|key| key.value(doc, score, self.segment)).collect();
            Hit { part, row: doc as usize, score, values }
        })
    }
}

/// The order of two hits, without their `_id`.
pub fn compare(keys: &[Key], left: &Hit, right: &Hit) -> Ordering {
    let values = keys.iter().zip(left.values.iter().zip(&right.values));
    let mut orders = values.map(|(key, (left, right))| key.compare(left.as_ref(), right.as_ref()));
    orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}
