//! The range of one key column that a condition allows.

use phantom_query::bound::{Expr, ExprKind, Test};
use phantom_types::{Datum, codec};

use super::Part;
use super::access::Finder;
use crate::implied::Comparison;

/// The function of `LIKE` over texts.
const TEXT_LIKE: u32 = 850;

/// The keys from `start`, inclusive, to `end`, exclusive; `None` is unbounded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub start: Vec<u8>,
    pub end: Option<Vec<u8>>,
}

impl Span {
    /// All keys with this prefix.
    pub fn under(prefix: &[u8]) -> Self {
        Self { start: prefix.to_vec(), end: codec::key::after_prefix(prefix) }
    }

    pub fn is_empty(&self) -> bool {
        self.end.as_ref().is_some_and(|end| *end <= self.start)
    }

    /// The intersection.
    pub fn and(self, other: Self) -> Self {
        let end = match (self.end, other.end) {
            (Some(a), Some(b)) => Some(a.min(b)),
            (a, b) => a.or(b),
        };
        Self { start: self.start.max(other.start), end }
    }

    /// The smallest span that covers both.
    fn or(self, other: Self) -> Self {
        match (self.is_empty(), other.is_empty()) {
            (true, _) => other,
            (_, true) => self,
            _ => Self {
                start: self.start.min(other.start),
                end: self.end.zip(other.end).map(|(a, b)| a.max(b)),
            },
        }
    }

    /// Splits it into the keys before `at` and the rest.
    pub fn split(self, at: &[u8]) -> [Self; 2] {
        let ends_before = self.end.as_deref().is_some_and(|end| end <= at);
        let before = if ends_before { self.end.clone() } else { Some(at.to_vec()) };
        let after = Self { start: self.start.clone().max(at.to_vec()), end: self.end };
        [Self { start: self.start, end: before }, after]
    }
}

/// The first key under a prefix whose next value is NULL. NULL sorts last.
pub(super) fn first_null(prefix: &[u8]) -> Vec<u8> {
    with(prefix, &Datum::Null)
}

pub(super) fn with(prefix: &[u8], value: &Datum) -> Vec<u8> {
    let mut key = prefix.to_vec();
    codec::key::encode_column(value, &mut key);
    key
}

impl Finder<'_> {
    /// The keys under `prefix` whose next part satisfies a condition; `None` if the condition does
    /// not restrict that part.
    pub fn span(&self, part: Part<'_>, prefix: &[u8], condition: &Expr) -> Option<Span> {
        let values = || Span { end: Some(first_null(prefix)), ..Span::under(prefix) };
        let span = |operand| self.span(part, prefix, operand);
        match &condition.kind {
            ExprKind::And(of) => of.iter().filter_map(span).reduce(Span::and),
            ExprKind::Or(of) => {
                let spans = of.iter().map(span).collect::<Option<Vec<Span>>>()?;
                spans.into_iter().reduce(Span::or)
            }
            ExprKind::Is(Test::Null, of) if self.is_part(of, part) => {
                Some(Span::under(&first_null(prefix)))
            }
            ExprKind::Not(of) => match &of.kind {
                ExprKind::Is(Test::Null, of) if self.is_part(of, part) => Some(values()),
                _ => None,
            },
            ExprKind::Call(TEXT_LIKE, sides) => {
                let [of, pattern] = sides.as_slice() else { return None };
                let is_text = self.is_part(of, part) && part.ty(self.table)?.is_text();
                let pattern = self.constant(pattern).filter(|_| is_text)?;
                let beginning = pattern.as_str()?.split(['%', '_', '\\']).next()?;
                // The key of a text is its bytes and a terminator.
                let beginning = [prefix, beginning.as_bytes()].concat();
                Some(Span::under(&beginning).and(values()))
            }
            _ => {
                let (comparison, value) = self.compared(part, condition)?;
                let value = self.known(part, value)?;
                let start = with(prefix, &value);
                let after = codec::key::after_prefix(&start);
                Some(match comparison {
                    // A comparison with NULL is never true.
                    _ if value.is_null() => {
                        Span { end: Some(prefix.to_vec()), ..Span::under(prefix) }
                    }
                    Comparison::NotEqual => values(),
                    Comparison::Equal => Span::under(&start),
                    Comparison::GreaterOrEqual => Span { start, ..values() },
                    Comparison::Greater => Span { start: after?, ..values() },
                    Comparison::Less => Span { end: Some(start), ..values() },
                    Comparison::LessOrEqual => Span { end: after, ..values() },
                })
            }
        }
    }
}
