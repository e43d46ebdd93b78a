//! The associative operations on packed values that aggregates repeat.

use phantom_base::Result;
use phantom_types::{Datum, TypeId};

use super::{bits, multiranges};

/// An operation whose result does not depend on the order of its operands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fold {
    /// The union of ranges or multiranges.
    Union,
    /// Their intersection.
    Intersection,
    /// The AND of bit strings.
    And,
    /// Their OR.
    Or,
    /// Their XOR.
    Xor,
}

impl Fold {
    /// The result, of type `ty`, for one value.
    pub fn of_one(self, ty: TypeId, value: Datum) -> Result<Datum> {
        if self == Self::Union { multiranges::union(ty, &[value]) } else { Ok(value) }
    }

    /// The result for two values. Fails with 22026 for bit strings of different lengths.
    pub fn of_two(self, ty: TypeId, pair: &[Datum; 2]) -> Result<Datum> {
        match self {
            Self::Union => multiranges::union(ty, pair),
            Self::Intersection => multiranges::intersection(ty, pair),
            Self::And => bits::bitwise(pair, "AND", |a, b| a & b),
            Self::Or => bits::bitwise(pair, "OR", |a, b| a | b),
            Self::Xor => bits::bitwise(pair, "XOR", |a, b| a ^ b),
        }
    }
}
