//! Predicate implication: a scan may use a partial index only if its conditions imply the
//! predicate.
//!
//! Otherwise it would silently miss rows. An implication that a few steps cannot prove counts as
//! false, which only costs speed. (PostgreSQL's `predtest.c` proves more.)
//!
//! - A row qualifies if a condition is true, and not if it is false or NULL.
//! - Expressions are compared after normalisation by `bare`, and ranges by the keys of their
//!   bounds.

use std::sync::LazyLock;

use phantom_base::{Map, Set};
use phantom_catalog::equality::{is_equality, same_keys};
use phantom_functions::catalog;
use phantom_ir::bound::{Expr, ExprKind, Test};
use phantom_types::{Datum, NO_TYPMOD, codec};

/// A comparison of an expression on the left with a value on the right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Comparison {
    Less,
    LessOrEqual,
    Equal,
    NotEqual,
    GreaterOrEqual,
    Greater,
}

impl Comparison {
    /// The comparison that an operator's function implements.
    pub fn of(procedure: u32) -> Option<Self> {
        static ALL: LazyLock<Map<u32, Comparison>> = LazyLock::new(|| {
            let names = [
                ("=", Comparison::Equal),
                ("<", Comparison::Less),
                ("<=", Comparison::LessOrEqual),
                (">", Comparison::Greater),
                (">=", Comparison::GreaterOrEqual),
                ("<>", Comparison::NotEqual),
            ];
            let named = |(name, comparison)| {
                catalog::operators_named(name).map(move |operator| (operator.procedure, comparison))
            };
            names.into_iter().flat_map(named).collect()
        });
        ALL.get(&procedure).copied()
    }

    /// The equivalent comparison with its operands swapped.
    pub fn commuted(self) -> Self {
        match self {
            Self::Less => Self::Greater,
            Self::LessOrEqual => Self::GreaterOrEqual,
            Self::GreaterOrEqual => Self::LessOrEqual,
            Self::Greater => Self::Less,
            Self::Equal | Self::NotEqual => self,
        }
    }
}

/// Normalises an expression for comparison with an index expression: `relation` becomes relation 0,
/// and type modifiers, which do not affect values, are removed.
pub fn bare(expr: &Expr, relation: u16) -> Expr {
    let mut bare = expr.clone();
    strip(&mut bare, relation);
    bare
}

fn strip(expr: &mut Expr, own: u16) {
    expr.typmod = NO_TYPMOD;
    if let ExprKind::Column { relation, .. } = &mut expr.kind {
        // All other relations get a number that matches no table.
        *relation = if *relation == own { 0 } else { u16::MAX };
    }
    expr.for_each_operand_mut(&mut |operand| strip(operand, own));
}

/// The conditions that all rows of a scan satisfy.
pub struct Premises<'a> {
    /// The conditions.
    pub conditions: &'a [&'a Expr],
    /// The value of an expression, if that is known before any row is read.
    pub constant: &'a dyn Fn(&Expr) -> Option<Datum>,
}

impl Premises<'_> {
    /// Whether the premises imply a condition.
    pub fn imply(&self, condition: &Expr) -> bool {
        match &condition.kind {
            ExprKind::And(of) => of.iter().all(|condition| self.imply(condition)),
            _ => self.conditions.iter().any(|premise| self.implies(premise, condition)),
        }
    }

    fn implies(&self, premise: &Expr, condition: &Expr) -> bool {
        if premise == condition {
            return true;
        }
        match (&premise.kind, &condition.kind) {
            (_, ExprKind::And(of)) => of.iter().all(|of| self.implies(premise, of)),
            (ExprKind::Or(of), _) => of.iter().all(|of| self.implies(of, condition)),
            (ExprKind::And(of), _) => of.iter().any(|of| self.implies(of, condition)),
            (_, ExprKind::Or(of)) => of.iter().any(|of| self.implies(premise, of)),
            _ => {
                let implies_not_null =
                    not_null(condition).is_some_and(|of| rules_out_null(premise, of));
                implies_not_null || self.confines(premise, condition)
            }
        }
    }

    /// Whether both compare the same expression with values, and `condition` accepts every value
    /// that `premise` accepts.
    fn confines(&self, premise: &Expr, condition: &Expr) -> bool {
        let (Some((of, found)), Some((wanted_of, wanted))) =
            (self.span(premise), self.span(condition))
        else {
            return false;
        };
        of == wanted_of && wanted.contains_all(&found)
    }

    /// The expression that a condition compares with values, and the values that satisfy it.
    pub(crate) fn span<'e>(&self, condition: &'e Expr) -> Option<(&'e Expr, Span)> {
        match &condition.kind {
            ExprKind::Call(procedure, sides) => {
                let [left, right] = sides.as_slice() else { return None };
                let comparison = Comparison::of(*procedure)?;
                if let Some(key) = self.key(left, right) {
                    return Some((left, Span::Compared(comparison, key)));
                }
                Some((right, Span::Compared(comparison.commuted(), self.key(right, left)?)))
            }
            ExprKind::In { equal, needle, list } if is_equality(*equal) => {
                let keys = list.iter().map(|value| self.key(needle, value));
                Some((needle, Span::OneOf(keys.collect::<Option<_>>()?)))
            }
            ExprKind::AnyOf { procedure, all: false, needle, array } if is_equality(*procedure) => {
                let is_comparable = same_keys(needle.ty, array.ty.element()?);
                let Datum::Array(array) = (self.constant)(array).filter(|_| is_comparable)? else {
                    return None;
                };
                let values = (0..array.len()).map(|at| array.elements().datum(at));
                let keys = values.filter(|value| !value.is_null()).map(|value| key_of(&value));
                Some((needle, Span::OneOf(keys.collect())))
            }
            // A boolean column means `column = true`.
            ExprKind::Column { .. } => Some((condition, Span::truth(true))),
            ExprKind::Is(Test::True, of) => Some((of, Span::truth(true))),
            ExprKind::Is(Test::False, of) | ExprKind::Not(of) => Some((of, Span::truth(false))),
            _ => None,
        }
    }

    /// The key of a constant that is compared with `of`; `None` for NULL, which satisfies no
    /// comparison.
    fn key(&self, of: &Expr, value: &Expr) -> Option<Vec<u8>> {
        let is_comparable = same_keys(of.ty, value.ty) && of.reads_columns();
        let value = if is_comparable { (self.constant)(value)? } else { return None };
        (!value.is_null()).then(|| key_of(&value))
    }
}

fn key_of(value: &Datum) -> Vec<u8> {
    let mut key = Vec::new();
    codec::comparison::encode_column(value, &mut key);
    key
}

/// A set of values, described by their keys.
pub(crate) enum Span {
    OneOf(Set<Vec<u8>>),
    /// The values that satisfy a comparison with this key.
    Compared(Comparison, Vec<u8>),
}

impl Span {
    fn truth(value: bool) -> Self {
        Self::Compared(Comparison::Equal, key_of(&Datum::Bool(value)))
    }

    fn contains_all(&self, other: &Self) -> bool {
        use Comparison::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
        match (self, other) {
            (_, Self::OneOf(keys)) => keys.iter().all(|key| self.holds(key)),
            (_, Self::Compared(Equal, key)) => self.holds(key),
            (Self::OneOf(_), _) => false,
            (Self::Compared(wanted, end), Self::Compared(found, other)) => match (wanted, found) {
                // An inclusive bound must lie strictly inside an exclusive one.
                (Less | NotEqual, LessOrEqual) => other < end,
                (Greater | NotEqual, GreaterOrEqual) => other > end,
                (Less | LessOrEqual | NotEqual, Less) | (LessOrEqual, LessOrEqual) => other <= end,
                (Greater | GreaterOrEqual | NotEqual, Greater)
                | (GreaterOrEqual, GreaterOrEqual) => other >= end,
                (NotEqual, NotEqual) => other == end,
                _ => false,
            },
        }
    }

    fn holds(&self, key: &Vec<u8>) -> bool {
        match self {
            Self::OneOf(keys) => keys.contains(key),
            Self::Compared(Comparison::Less, end) => key < end,
            Self::Compared(Comparison::LessOrEqual, end) => key <= end,
            Self::Compared(Comparison::Equal, end) => key == end,
            Self::Compared(Comparison::NotEqual, end) => key != end,
            Self::Compared(Comparison::GreaterOrEqual, end) => key >= end,
            Self::Compared(Comparison::Greater, end) => key > end,
        }
    }
}

/// The operand of `IS NOT NULL`.
fn not_null(condition: &Expr) -> Option<&Expr> {
    match &condition.kind {
        ExprKind::Not(of) => match &of.kind {
            ExprKind::Is(Test::Null, of) => Some(of),
            _ => None,
        },
        _ => None,
    }
}

/// Whether a condition drops the rows in which all columns of these relations are NULL.
pub(crate) fn rejects_nulls_of(condition: &Expr, relations: &Set<u16>) -> bool {
    condition.any(&mut |expr| match &expr.kind {
        ExprKind::Column { relation, .. } => {
            relations.contains(relation) && rules_out_null(condition, expr)
        }
        _ => false,
    })
}

/// Whether a true condition implies that `operand` is not NULL.
fn rules_out_null(condition: &Expr, operand: &Expr) -> bool {
    match &condition.kind {
        ExprKind::In { needle, .. } => is_null_with(needle, operand),
        ExprKind::AnyOf { procedure, all: false, needle, .. } => {
            is_strict(*procedure) && is_null_with(needle, operand)
        }
        ExprKind::Is(Test::True | Test::False, inner) => is_null_with(inner, operand),
        _ => is_null_with(not_null(condition).unwrap_or(condition), operand),
    }
}

/// Whether an expression is NULL wherever another one is.
fn is_null_with(expr: &Expr, of: &Expr) -> bool {
    expr == of
        || match &expr.kind {
            ExprKind::Call(procedure, arguments) => {
                is_strict(*procedure) && arguments.iter().any(|argument| is_null_with(argument, of))
            }
            ExprKind::CastByText(inner) | ExprKind::Relabel(inner) | ExprKind::Not(inner) => {
                is_null_with(inner, of)
            }
            _ => false,
        }
}

fn is_strict(procedure: u32) -> bool {
    catalog::procedure(procedure).is_some_and(|procedure| procedure.strict)
}
