//! Sets of keys, and sets of the values of one key column. Values are compared by their encoding.

use phantom_types::{Datum, codec};

/// The keys from `start`, inclusive, to `end`, exclusive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// The lower bound; empty is unbounded.
    pub start: Vec<u8>,
    /// The upper bound; `None` is unbounded.
    pub end: Option<Vec<u8>>,
}

/// One key or one span of keys, of a table or of an index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// The row or entry with this key.
    Key(Vec<u8>),
    /// All rows or entries of a span.
    Span(Span),
}

impl Span {
    /// All keys with this prefix.
    pub fn under(prefix: &[u8]) -> Self {
        Self { start: prefix.to_vec(), end: codec::key::after_prefix(prefix) }
    }

    /// Whether no key lies in the span.
    pub fn is_empty(&self) -> bool {
        self.ends_by(&self.start)
    }

    pub(crate) fn is_whole(&self) -> bool {
        self.start.is_empty() && self.end.is_none()
    }

    /// Whether all of its keys sort before `key`.
    pub fn ends_by(&self, key: &[u8]) -> bool {
        self.end.as_deref().is_some_and(|end| end <= key)
    }

    /// Its bounds, as storage takes them.
    pub fn bounds(&self) -> (Option<&[u8]>, Option<&[u8]>) {
        ((!self.start.is_empty()).then_some(self.start.as_slice()), self.end.as_deref())
    }

    /// The intersection.
    #[must_use]
    pub fn and(&self, other: &Self) -> Self {
        let end = [&self.end, &other.end].into_iter().flatten().min().cloned();
        Self { start: (&self.start).max(&other.start).clone(), end }
    }

    /// Extends it to the end of a span that does not start before it.
    pub(super) fn extend(&mut self, other: Self) {
        self.end = self.end.take().zip(other.end).map(|(a, b)| a.max(b));
    }

    /// The keys that have a prefix, and then continue in this span.
    pub(super) fn behind(&self, prefix: &[u8]) -> Self {
        let end = self.end.as_deref().map(|end| [prefix, end].concat());
        let end = end.or_else(|| codec::key::after_prefix(prefix));
        Self { start: [prefix, &self.start].concat(), end }
    }
}

impl Place {
    /// Its first key, or a lower bound.
    pub(super) fn start(&self) -> &[u8] {
        match self {
            Self::Key(key) => key,
            Self::Span(span) => &span.start,
        }
    }

    /// Whether all of its keys sort before `key`.
    pub(super) fn ends_by(&self, key: &[u8]) -> bool {
        match self {
            Self::Key(own) => own.as_slice() < key,
            Self::Span(span) => span.ends_by(key),
        }
    }
}

/// The encoding of a value in a key.
pub(super) fn encoded(value: &Datum) -> Vec<u8> {
    let mut key = Vec::new();
    codec::key::encode_column(value, &mut key);
    key
}

/// Consecutive values of a column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Interval {
    pub span: Span,
    /// Whether it has only the value `span.start`.
    pub is_point: bool,
}

/// The values that conditions allow in a column.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Values {
    /// Sorted and disjoint.
    pub intervals: Vec<Interval>,
    /// Whether the bounds change from run to run, so that estimates must not depend on them.
    pub is_generic: bool,
    /// Whether the bounds are placeholders, which serve for estimates only.
    pub is_unknown: bool,
}

impl Values {
    /// The values with these encodings.
    pub fn points(keys: impl IntoIterator<Item = Vec<u8>>) -> Self {
        let point = |start: Vec<u8>| {
            let end = codec::key::after_prefix(&start);
            Interval { span: Span { start, end }, is_point: true }
        };
        Self { intervals: keys.into_iter().map(point).collect(), ..Self::default() }.normalized()
    }

    /// The values of a span.
    pub fn range(span: Span) -> Self {
        let interval = (!span.is_empty()).then_some(Interval { span, is_point: false });
        Self { intervals: interval.into_iter().collect(), ..Self::default() }
    }

    pub fn len(&self) -> usize {
        self.intervals.len()
    }

    /// Whether it lists single values.
    pub fn is_list(&self) -> bool {
        self.intervals.iter().all(|interval| interval.is_point)
    }

    /// The encoding of its only value.
    pub fn single(&self) -> Option<&[u8]> {
        match self.intervals.as_slice() {
            [Interval { span, is_point: true }] => Some(&span.start),
            _ => None,
        }
    }

    /// The intersection.
    pub fn and(&self, other: &Self) -> Self {
        let (mut left, mut right) = (self.intervals.as_slice(), other.intervals.as_slice());
        let mut intervals = Vec::new();
        while let ([a, after_a @ ..], [b, after_b @ ..]) = (left, right) {
            let span = a.span.and(&b.span);
            (left, right) = if span.end == a.span.end { (after_a, right) } else { (left, after_b) };
            if !span.is_empty() {
                intervals.push(Interval { span, is_point: a.is_point || b.is_point });
            }
        }
        let is_unknown = self.is_unknown || other.is_unknown;
        if is_unknown && intervals.is_empty() {
            intervals.clone_from(&if other.is_list() { other } else { self }.intervals);
        }
        Self { intervals, is_generic: self.is_generic || other.is_generic, is_unknown }
    }

    /// The union.
    pub fn any_of(all: impl IntoIterator<Item = Self>) -> Self {
        let mut union = Self::default();
        for values in all {
            union.intervals.extend(values.intervals);
            union.is_generic |= values.is_generic;
            union.is_unknown |= values.is_unknown;
        }
        union.normalized()
    }

    /// Sorts the intervals, and merges those that overlap.
    fn normalized(mut self) -> Self {
        if self.len() < 2 {
            return self;
        }
        self.intervals.sort_unstable_by(|a, b| a.span.start.cmp(&b.span.start));
        let mut merged: Vec<Interval> = Vec::with_capacity(self.len());
        for interval in self.intervals {
            match merged.last_mut().filter(|last| !last.span.ends_by(&interval.span.start)) {
                Some(last) => {
                    last.is_point &= interval.is_point;
                    last.span.extend(interval.span);
                }
                None => merged.push(interval),
            }
        }
        Self { intervals: merged, ..self }
    }
}
