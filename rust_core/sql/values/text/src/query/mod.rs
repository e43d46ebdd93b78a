//! `tsquery`: lexemes under NOT, AND, OR and FOLLOWED BY.
//!
//! A value is packed as its binary form, which rows store: a count, then the nodes with each operator
//! before its right and its left operand.
//!
//! ```text
//! operand   1 | weights u8 | is prefix u8 | lexeme | 0
//! operator  2 | 1 NOT, 2 AND, 3 OR, or 4 FOLLOWED BY and its distance u16
//! ```

mod matching;
mod order;
mod parse;
mod rewrite;

use std::borrow::Cow;
use std::fmt::Write as _;

use phantom_base::{Error, Result, sqlstate};

use crate::config::LEXEME_BYTES_MAX;
use crate::literal::{Binary, invalid_binary, write_lexeme};
use crate::vector::Position;
pub use order::comparison_key;
pub use parse::{Syntax, of_text, read_text};

/// The deepest nesting of operators, since all walks recurse.
const DEPTH_MAX: usize = 1_000;
/// The most nodes of a query.
const NODES_MAX: usize = 100_000;
/// The greatest distance of FOLLOWED BY.
const DISTANCE_MAX: u16 = 16_384;

/// A query; `None` is the empty one, which matches nothing.
#[derive(Clone)]
pub struct Query<'a>(pub Option<Node<'a>>);

/// A part of a query.
#[derive(Clone)]
pub enum Node<'a> {
    /// A lexeme.
    Operand(Operand<'a>),
    /// NOT.
    Not(Box<Node<'a>>),
    /// An operator with its left and right operand.
    Binary(Operator, Box<[Node<'a>; 2]>),
}

/// A lexeme of a query.
#[derive(Clone)]
pub struct Operand<'a> {
    /// Its text.
    pub lexeme: Cow<'a, str>,
    /// One bit for each weight that the operand matches. If no bit is set, it matches all weights.
    pub weights: u8,
    /// Whether it matches all lexemes that begin with it.
    pub is_prefix: bool,
    /// Its position in `Query::operands`, if the query was unpacked.
    pub(crate) number: usize,
}

/// The operators with two operands.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Operator {
    /// `|`
    Or,
    /// `&`
    And,
    /// `<N>`
    FollowedBy(u16),
}

impl Operator {
    /// `<distance>`
    ///
    /// # Errors
    /// `22023` if the distance is out of range.
    pub fn followed_by(distance: i64) -> Result<Self> {
        let distance = u16::try_from(distance).ok().filter(|distance| *distance <= DISTANCE_MAX);
        distance.map(Self::FollowedBy).ok_or_else(|| {
            let message = format!(
                "distance in phrase operator must be an integer value between zero and {DISTANCE_MAX} inclusive"
            );
            Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
        })
    }

    fn precedence(self) -> u8 {
        match self {
            Self::Or => 1,
            Self::And => 2,
            Self::FollowedBy(_) => 3,
        }
    }
}

const NOT_PRECEDENCE: u8 = 4;

fn too_complex() -> Error {
    Error::new(sqlstate::STATEMENT_TOO_COMPLEX, "tsquery is too complex").with_detail(format!(
        "A query can have {NODES_MAX} lexemes and operators, nested {DEPTH_MAX} deep."
    ))
}

impl Operand<'_> {
    pub(crate) fn matches_weight(&self, position: Position) -> bool {
        self.weights == 0 || self.weights >> position.weight & 1 == 1
    }
}

impl<'a> Node<'a> {
    fn read(input: &mut Binary<'a>, depth: usize, operands: &mut usize) -> Option<Self> {
        let mut child = |input: &mut Binary<'a>| {
            (depth < DEPTH_MAX).then(|| Self::read(input, depth + 1, operands))?
        };
        let operator = match (input.u8()?, input.u8()?) {
            (1, weights @ 0..=15) => {
                let is_prefix = input.u8().filter(|flag| *flag <= 1)? == 1;
                let lexeme =
                    input.text().filter(|text| (1..=LEXEME_BYTES_MAX).contains(&text.len()))?;
                let number = std::mem::replace(operands, *operands + 1);
                return Some(Self::Operand(Operand {
                    lexeme: lexeme.into(),
                    weights,
                    is_prefix,
                    number,
                }));
            }
            (2, 1) => return Some(Self::Not(Box::new(child(input)?))),
            (2, 2) => Operator::And,
            (2, 3) => Operator::Or,
            (2, 4) => Operator::followed_by(input.u16()?.into()).ok()?,
            _ => return None,
        };
        let (right, left) = (child(input)?, child(input)?);
        Some(Self::Binary(operator, Box::new([left, right])))
    }

    /// Calls `visit` with this node and all nodes below it in their packed order, each with its depth.
    fn walk<'n>(&'n self, mut visit: impl FnMut(&'n Self, usize)) {
        let mut pending = vec![(self, 0)];
        while let Some((node, depth)) = pending.pop() {
            visit(node, depth);
            match node {
                Self::Operand(_) => {}
                Self::Not(child) => pending.push((child, depth + 1)),
                Self::Binary(_, sides) => {
                    pending.extend(sides.iter().map(|side| (side, depth + 1)));
                }
            }
        }
    }

    /// Appends its text. It needs parentheses if it binds less tightly than `precedence`.
    fn write(&self, precedence: u8, out: &mut String) {
        match self {
            Self::Operand(operand) => {
                write_lexeme(operand.lexeme.as_bytes(), out);
                out.extend((operand.weights != 0 || operand.is_prefix).then_some(':'));
                out.extend(operand.is_prefix.then_some('*'));
                let weights = (0..4).rev().filter(|weight| operand.weights >> weight & 1 == 1);
                out.extend(weights.map(|weight| Position { at: 0, weight }.letter()));
            }
            Self::Not(child) => {
                out.push('!');
                child.write(NOT_PRECEDENCE, out);
            }
            Self::Binary(operator, sides) => {
                let own_precedence = operator.precedence();
                out.push_str(if own_precedence < precedence { "( " } else { "" });
                sides[0].write(own_precedence, out);
                match operator {
                    Operator::Or => out.push_str(" | "),
                    Operator::And => out.push_str(" & "),
                    Operator::FollowedBy(1) => out.push_str(" <-> "),
                    Operator::FollowedBy(distance) => {
                        write!(out, " <{distance}> ").expect("writing to a String cannot fail");
                    }
                }
                // FOLLOWED BY is not associative.
                sides[1].write(
                    own_precedence + u8::from(matches!(operator, Operator::FollowedBy(_))),
                    out,
                );
                out.push_str(if own_precedence < precedence { " )" } else { "" });
            }
        }
    }

    fn indexable(self) -> Option<Self> {
        match self {
            Self::Operand(_) => Some(self),
            Self::Not(_) => None,
            Self::Binary(operator, sides) => match sides.map(Self::indexable) {
                [Some(left), Some(right)] => Some(Self::Binary(operator, Box::new([left, right]))),
                [left, right] => left.or(right).filter(|_| operator != Operator::Or),
            },
        }
    }
}

impl<'a> Query<'a> {
    /// Reads a packed value, which is also the binary form.
    ///
    /// # Errors
    /// `22P03` for bytes that are no `tsquery`.
    pub fn unpack(packed: &'a [u8]) -> Result<Self> {
        let read = || {
            let mut input = Binary(packed);
            let count = input.u32().filter(|count| *count <= NODES_MAX)?;
            let root = if count == 0 { None } else { Some(Node::read(&mut input, 0, &mut 0)?) };
            Some(Self(root)).filter(|query| input.0.is_empty() && query.count() == count)
        };
        read().ok_or_else(|| invalid_binary("tsquery"))
    }

    /// The packed value.
    ///
    /// # Errors
    /// `54001` if it is too large or too deep.
    pub fn pack(&self) -> Result<Vec<u8>> {
        let count = self.count();
        let (mut out, mut deepest) = ((count as u32).to_be_bytes().to_vec(), 0);
        self.walk(|node, depth| {
            deepest = deepest.max(depth);
            match node {
                Node::Operand(Operand { lexeme, weights, is_prefix, .. }) => {
                    out.extend([1, *weights, u8::from(*is_prefix)]);
                    out.extend(lexeme.bytes().chain([0]));
                }
                Node::Not(_) => out.extend([2, 1]),
                Node::Binary(Operator::And, _) => out.extend([2, 2]),
                Node::Binary(Operator::Or, _) => out.extend([2, 3]),
                Node::Binary(Operator::FollowedBy(distance), _) => {
                    out.extend([2, 4].into_iter().chain(distance.to_be_bytes()));
                }
            }
        });
        if count > NODES_MAX || deepest > DEPTH_MAX { Err(too_complex()) } else { Ok(out) }
    }

    fn walk<'n>(&'n self, visit: impl FnMut(&'n Node<'a>, usize)) {
        if let Some(root) = &self.0 {
            root.walk(visit);
        }
    }

    /// The number of its lexemes and operators.
    pub fn count(&self) -> usize {
        let mut count = 0;
        self.walk(|_, _| count += 1);
        count
    }

    /// Its lexemes, from right to left.
    pub fn operands(&self) -> Vec<&Operand<'a>> {
        let mut operands = Vec::new();
        self.walk(|node, _| {
            if let Node::Operand(operand) = node {
                operands.push(operand);
            }
        });
        operands
    }

    /// Appends its text form.
    pub fn write_text(&self, out: &mut String) {
        self.0.iter().for_each(|root| root.write(0, out));
    }

    /// Joins two queries. An empty one is left out.
    #[must_use]
    pub fn join(self, operator: Operator, other: Self) -> Self {
        Self(match (self.0, other.0) {
            (Some(left), Some(right)) => Some(Node::Binary(operator, Box::new([left, right]))),
            (left, right) => left.or(right),
        })
    }

    /// Its negation.
    #[must_use]
    pub fn negated(self) -> Self {
        Self(self.0.map(|root| Node::Not(Box::new(root))))
    }

    /// The part that an index can search for, which has no negation.
    #[must_use]
    pub fn indexable(self) -> Self {
        Self(self.0.and_then(Node::indexable))
    }
}
