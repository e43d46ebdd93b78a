//! Finds the partitions that a statement needs, from the values that are known so far.
//!
//! The cost depends on the partitions that are found, and only logarithmically on the others.

use phantom_base::{Map, Set};
use phantom_functions::catalog::PARTITION_MATCHES;
use phantom_functions::partition_span;
use phantom_types::{Datum, TypeId};

use super::PartitionMap;
use crate::bound::{Expr, ExprKind};

/// The most spans of one test. A test with more rules nothing out.
const SPANS_MAX: usize = 4_096;

/// Encoded partition keys: the first, and the first key after them.
pub type KeySpan = (Vec<u8>, Vec<u8>);

/// Returns the value of an expression, if it is known.
pub type Evaluate<'a> = &'a dyn Fn(&Expr) -> Option<Datum>;

/// A condition on the first part of a partition key.
#[derive(Clone, Debug)]
pub enum KeyTest {
    /// AND.
    All(Vec<KeyTest>),
    /// OR.
    Any(Vec<KeyTest>),
    /// A comparison with a value, or `any` for equality with an element of an array.
    Compare(&'static str, Expr),
}

impl KeyTest {
    /// Whether it compares the key with a value that is not a constant.
    pub fn has_variables(&self) -> bool {
        match self {
            Self::All(of) | Self::Any(of) => of.iter().any(Self::has_variables),
            Self::Compare(_, value) => is_variable(value),
        }
    }

    /// A condition that is false if no key of a partition passes. `edges` are from `PartitionMap::edges`.
    pub fn gate(&self, edges: &Expr) -> Expr {
        let gates = |of: &[Self]| of.iter().map(|operand| operand.gate(edges)).collect();
        match self {
            Self::All(of) => Expr::all(gates(of)).unwrap_or(Expr::truth(true)),
            Self::Any(of) => Expr::condition(ExprKind::Or(gates(of))),
            Self::Compare(operator, value) => {
                let operator = Expr::constant(Datum::text(operator), TypeId::TEXT);
                Expr::call(
                    PARTITION_MATCHES,
                    vec![edges.clone(), operator, value.clone()],
                    TypeId::BOOL,
                )
            }
        }
    }

    /// The partitions with keys that may pass; `None` if none is ruled out.
    pub fn partitions(&self, map: &PartitionMap, evaluate: Evaluate<'_>) -> Option<Set<u32>> {
        let spans = self.spans(evaluate)?;
        Some(
            spans
                .iter()
                .filter(|(from, to)| from < to)
                .flat_map(|span| map.owners_of(span))
                .collect(),
        )
    }

    fn spans(&self, evaluate: Evaluate<'_>) -> Option<Vec<KeySpan>> {
        match self {
            Self::All(of) => {
                of.iter().filter_map(|operand| operand.spans(evaluate)).reduce(intersection)
            }
            Self::Any(of) => of.iter().try_fold(Vec::new(), |mut all, test| {
                all.extend(test.spans(evaluate)?);
                (all.len() <= SPANS_MAX).then_some(all)
            }),
            Self::Compare(operator, value) => match evaluate(value)? {
                Datum::Array(list) if *operator == "any" => {
                    let span = |at| partition_span("=", &list.elements().datum(at));
                    (list.len() <= SPANS_MAX).then(|| (0..list.len()).map(span).collect())
                }
                value => Some(vec![partition_span(operator, &value)]),
            },
        }
    }
}

/// The keys that are in both lists, or the shorter list if the pairs are too many.
fn intersection(left: Vec<KeySpan>, right: Vec<KeySpan>) -> Vec<KeySpan> {
    if left.len() * right.len() > SPANS_MAX {
        return std::cmp::min_by_key(left, right, Vec::len);
    }
    let mut both = Vec::new();
    for (from, to) in &left {
        let common =
            right.iter().map(|(start, end)| (from.max(start).clone(), to.min(end).clone()));
        both.extend(common.filter(|(start, end)| start < end));
    }
    both
}

/// Whether the value of an expression is unknown until its statement runs.
pub fn is_variable(value: &Expr) -> bool {
    !value.is_immutable()
        || value.any(&mut |expr| matches!(expr.kind, ExprKind::Param(_) | ExprKind::Column { .. }))
}

/// Selects among the partitions that have rows, at all levels below one table.
#[derive(Debug)]
pub enum Selector {
    /// A partition that is not partitioned itself.
    Leaf(u32),
    /// The partitions with keys that pass a test.
    Tested {
        /// The bounds.
        map: PartitionMap,
        /// The test.
        test: KeyTest,
        /// The selector of each direct partition.
        children: Map<u32, Selector>,
    },
    /// The partitions of written rows: for each row, an expression that yields the OID.
    Routed(Vec<Expr>),
}

impl Selector {
    /// Whether executions may select differently.
    pub fn has_variables(&self) -> bool {
        match self {
            Self::Leaf(_) => false,
            Self::Tested { test, children, .. } => {
                test.has_variables() || children.values().any(Self::has_variables)
            }
            Self::Routed(routes) => routes.iter().any(is_variable),
        }
    }

    /// The OIDs of the selected partitions; `None` if any partition may be needed.
    pub fn select(&self, evaluate: Evaluate<'_>) -> Option<Set<u32>> {
        match self {
            Self::Leaf(oid) => Some([*oid].into()),
            Self::Tested { map, test, children } => {
                let passed = test
                    .partitions(map, evaluate)
                    .unwrap_or_else(|| children.keys().copied().collect());
                let mut leaves = Set::new();
                for child in passed.iter().filter_map(|oid| children.get(oid)) {
                    leaves.extend(child.select(evaluate)?);
                }
                Some(leaves)
            }
            Self::Routed(routes) => {
                let oid = |route| match evaluate(route)? {
                    Datum::Oid(oid) => Some(oid),
                    _ => None,
                };
                routes.iter().map(oid).collect()
            }
        }
    }
}
