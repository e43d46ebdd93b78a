//! Faster forms of the expressions that loops repeat most: arithmetic, and appending to an array.
//!
//! A shortcut handles only the ordinary case. On NULL, an overflow or any other error it gives up without an effect,
//! and the general evaluation runs. Results and errors therefore do not depend on it.

use std::cmp::Ordering;

use phantom_functions::catalog;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_statement::Prepared;
use phantom_statement::routine::Source;
use phantom_types::postgres::CastMethod;
use phantom_types::{Datum, TypeId};

/// A faster form of an inline expression.
#[derive(Debug)]
pub(crate) enum Shortcut {
    /// Arithmetic with a result of this type.
    Arithmetic(Term, TypeId),
    /// `array || element`, with the slot of the array.
    Append(usize, Expr),
}

/// An expression over words. A word is an integer, a boolean as 0 or 1, or the bits of a `double precision`.
#[derive(Debug)]
pub(crate) enum Term {
    Constant(i64),
    /// The variable in a slot.
    Variable(usize),
    /// An operation, and the greatest word of its type. An operation of one operand ignores the second.
    Apply(Operation, i64, Box<[Term; 2]>),
    /// AND, which 0 decides, or OR, which 1 decides.
    Connective(i64, Vec<Term>),
}

type Operation = fn(i64, i64) -> Option<i64>;

/// The variables that a term reads.
pub(crate) trait Words {
    /// The word in a slot; `None` for NULL.
    fn word(&self, slot: usize) -> Option<i64>;
}

impl Shortcut {
    /// The shortcut of an inline statement, if it has one.
    pub fn of(statement: &Prepared) -> Option<Self> {
        let (query, nested) = (&statement.query()?.query, statement.nested.as_ref()?);
        let ([target], None, false) = (query.targets.as_slice(), &query.filter, nested.yields_row)
        else {
            return None;
        };
        if let ExprKind::Call(catalog::ARRAY_APPEND, arguments) = &target.expr.kind
            && let [array, element] = arguments.as_slice()
        {
            // A modifier would have to be applied to the element.
            let slot = slot_of(array, &nested.sources).filter(|_| array.typmod < 0)?;
            return Some(Self::Append(slot, element.clone()));
        }
        Some(Self::Arithmetic(Term::of(&target.expr, &nested.sources)?, target.expr.ty))
    }
}

fn slot_of(expr: &Expr, sources: &[Source]) -> Option<usize> {
    let ExprKind::Param(at) = expr.kind else { return None };
    if let Source::Scalar(slot) = sources[usize::from(at)] { Some(slot) } else { None }
}

impl Term {
    fn of(expr: &Expr, sources: &[Source]) -> Option<Self> {
        let greatest = match expr.ty {
            TypeId::INT2 => i16::MAX.into(),
            TypeId::INT4 => i32::MAX.into(),
            TypeId::INT8 | TypeId::FLOAT8 | TypeId::BOOL => i64::MAX,
            _ => return None,
        };
        let term_of = |operand: &Expr| Self::of(operand, sources);
        let all = |operands: &[Expr]| operands.iter().map(term_of).collect::<Option<_>>();
        let apply = |operation: Operation, left, right| {
            Self::Apply(operation, greatest, Box::new([left, right]))
        };
        Some(match &expr.kind {
            ExprKind::Const(value) => Self::Constant(word_of(value)?),
            ExprKind::Param(_) => Self::Variable(slot_of(expr, sources)?),
            ExprKind::Relabel(operand) if operand.ty == expr.ty => term_of(operand)?,
            ExprKind::And(operands) => Self::Connective(0, all(operands)?),
            ExprKind::Or(operands) => Self::Connective(1, all(operands)?),
            ExprKind::Not(operand) => apply(i64::checked_sub, Self::Constant(1), term_of(operand)?),
            ExprKind::Call(oid, operands) => match operands.as_slice() {
                [only] => {
                    apply(conversion(*oid, only.ty, expr.ty)?, term_of(only)?, Self::Constant(0))
                }
                [left, right] => {
                    apply(operation(*oid, left.ty, right.ty)?, term_of(left)?, term_of(right)?)
                }
                _ => return None,
            },
            _ => return None,
        })
    }

    /// Its value; `None` if the general evaluation must decide.
    pub fn value(&self, variables: &impl Words) -> Option<i64> {
        match self {
            Self::Constant(word) => Some(*word),
            Self::Variable(slot) => variables.word(*slot),
            Self::Apply(operation, greatest, operands) => {
                let word = operation(operands[0].value(variables)?, operands[1].value(variables)?)?;
                if word <= *greatest && word >= !*greatest { Some(word) } else { None }
            }
            Self::Connective(decides, operands) => {
                for operand in operands {
                    if operand.value(variables)? == *decides {
                        return Some(*decides);
                    }
                }
                Some(1 - decides)
            }
        }
    }
}

/// The operation of a procedure, if that is a cast of an integer.
#[expect(clippy::cast_precision_loss, reason = "SQL's cast rounds too")]
fn conversion(procedure: u32, from: TypeId, to: TypeId) -> Option<Operation> {
    match to {
        _ if !from.is_integer()
            || catalog::cast(from, to)?.how != CastMethod::Function(procedure) =>
        {
            None
        }
        TypeId::FLOAT8 => Some(|a, _| finite(a as f64)),
        _ => to.is_integer().then_some(|a, _| Some(a)),
    }
}

/// The operation of a procedure, if that is a common operator.
fn operation(procedure: u32, left: TypeId, right: TypeId) -> Option<Operation> {
    let name =
        || Some(catalog::OPERATORS.iter().find(|operator| operator.procedure == procedure)?.name);
    if left.is_integer() && right.is_integer() {
        return Some(match name()? {
            "+" => i64::checked_add,
            "-" => i64::checked_sub,
            "*" => i64::checked_mul,
            "/" => i64::checked_div,
            "%" => i64::checked_rem,
            "&" => |a, b| Some(a & b),
            "|" => |a, b| Some(a | b),
            "#" => |a, b| Some(a ^ b),
            "=" => |a, b| Some((a == b).into()),
            "<>" => |a, b| Some((a != b).into()),
            "<" => |a, b| Some((a < b).into()),
            "<=" => |a, b| Some((a <= b).into()),
            ">" => |a, b| Some((a > b).into()),
            ">=" => |a, b| Some((a >= b).into()),
            _ => return None,
        });
    }
    Some(match (left == TypeId::FLOAT8 && right == left).then(name)?? {
        "+" => |a, b| finite(float(a) + float(b)),
        "-" => |a, b| finite(float(a) - float(b)),
        // A result of zero may be an underflow.
        "*" => |a, b| finite(float(a) * float(b)).filter(|word| float(*word) != 0.0),
        "/" => |a, b| finite(float(a) / float(b)).filter(|word| float(*word) != 0.0),
        "<" => |a, b| Some(order(a, b)?.is_lt().into()),
        "<=" => |a, b| Some(order(a, b)?.is_le().into()),
        ">" => |a, b| Some(order(a, b)?.is_gt().into()),
        ">=" => |a, b| Some(order(a, b)?.is_ge().into()),
        _ => return None,
    })
}

fn float(word: i64) -> f64 {
    f64::from_bits(word.cast_unsigned())
}

fn finite(value: f64) -> Option<i64> {
    value.is_finite().then_some(value.to_bits().cast_signed())
}

fn order(a: i64, b: i64) -> Option<Ordering> {
    float(a).partial_cmp(&float(b))
}

/// The word of a value; `None` for NULL and for other types.
#[inline]
pub(crate) fn word_of(value: &Datum) -> Option<i64> {
    match *value {
        Datum::Bool(value) => Some(value.into()),
        Datum::Int2(value) => Some(value.into()),
        Datum::Int4(value) => Some(value.into()),
        Datum::Int8(value) => Some(value),
        Datum::Float8(value) => finite(value),
        _ => None,
    }
}

/// Converts a word for a variable; `None` if that takes a general cast.
#[inline]
pub(crate) fn datum_of(word: i64, from: TypeId, to: TypeId) -> Option<Datum> {
    match (from, to) {
        (TypeId::BOOL, TypeId::BOOL) => Some(Datum::Bool(word != 0)),
        (TypeId::FLOAT8, TypeId::FLOAT8) => Some(Datum::Float8(float(word))),
        (TypeId::BOOL | TypeId::FLOAT8, _) => None,
        (_, TypeId::INT2) => Some(Datum::Int2(word.try_into().ok()?)),
        (_, TypeId::INT4) => Some(Datum::Int4(word.try_into().ok()?)),
        (_, TypeId::INT8) => Some(Datum::Int8(word)),
        _ => None,
    }
}
