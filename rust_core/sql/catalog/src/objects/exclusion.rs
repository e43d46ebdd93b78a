//! EXCLUDE constraints: no two rows may satisfy the operators of all keys.
//!
//! Whatever its declared access method, the index is a B-tree whose keys are sorted by operator. The rows that are
//! equal in the keys with `=` thus have adjacent entries, and form a *group*. Only rows of one group can conflict.
//!
//! If conflicting entries need not be adjacent, an undeclared key before the first range sorts a group by the
//! width of that range (`phantom_functions::Extent`).

use minicbor::decode::Error as DecodeError;
use phantom_base::{Error, Result};
use phantom_functions::catalog::operators_named;
use phantom_types::TypeId;
use phantom_types::postgres::Operator;

use super::{Index, InvertedKind, Table};

/// The operator of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ExclusionOperator {
    /// `=`
    Equal,
    /// `&&`
    Overlaps,
    /// `-|-`
    Adjacent,
    /// `<>`
    NotEqual,
    /// Marks the undeclared key that sorts by width, and holds for any two values.
    WidthClass,
}

impl ExclusionOperator {
    /// All of them.
    pub const ALL: [Self; 5] =
        [Self::Equal, Self::Overlaps, Self::Adjacent, Self::NotEqual, Self::WidthClass];

    /// Its name in SQL.
    pub fn name(self) -> &'static str {
        ["=", "&&", "-|-", "<>", ""][self as usize]
    }

    /// Whether it can compare the keys of a type.
    pub fn takes(self, ty: TypeId) -> bool {
        match self {
            Self::Equal | Self::NotEqual | Self::WidthClass => true,
            Self::Overlaps => ty.is_range() || [TypeId::INET, TypeId::CIDR].contains(&ty),
            Self::Adjacent => ty.is_range(),
        }
    }

    /// Its row of `pg_operator` for a type.
    pub fn over(self, ty: TypeId) -> Option<&'static Operator> {
        let class = ty.operator_class()?.name;
        let (taken, _) =
            TypeId::operator_classes().find(|(_, candidate)| candidate.name == class)?;
        operators_named(self.name())
            .find(|operator| operator.left == Some(taken) && operator.right == taken)
    }
}

/// The part of an index that makes it an EXCLUDE constraint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exclusion {
    /// The declared access method; `None` is `btree`.
    pub method: Option<InvertedKind>,
    /// The operator of each key of the index. Those that were declared are in ascending order.
    pub operators: Vec<ExclusionOperator>,
    /// The position of each key in the declaration.
    pub positions: Vec<u8>,
}

impl Exclusion {
    /// The position of the key that is not declared.
    pub const HIDDEN: u8 = u8::MAX;

    /// Whether the keys of the group are followed by the undeclared key that sorts by width, and then by its
    /// range.
    pub fn has_width_class(&self) -> bool {
        self.operators.contains(&ExclusionOperator::WidthClass)
    }

    /// The number of keys that name a group.
    pub fn equal_keys(&self) -> usize {
        self.operators.partition_point(|operator| *operator == ExclusionOperator::Equal)
    }

    /// Whether a group with a conflict always has one between two adjacent entries.
    pub fn conflicts_are_adjacent(&self) -> bool {
        use ExclusionOperator::{NotEqual, Overlaps};
        matches!(self.operators[self.equal_keys()..], [] | [Overlaps | NotEqual])
    }

    /// Puts one item for each key into the declared order.
    pub fn as_declared<T>(&self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let mut numbered: Vec<_> = self
            .positions
            .iter()
            .zip(items)
            .filter(|(position, _)| **position != Self::HIDDEN)
            .collect();
        numbered.sort_by_key(|(position, _)| **position);
        numbered.into_iter().map(|(_, item)| item).collect()
    }

    /// The stored form: the method counted from 1, the operators, and the positions.
    pub fn numbers(&self) -> Vec<u8> {
        let mut numbers = vec![self.method.map_or(0, |kind| kind as u8 + 1)];
        numbers.extend(self.operators.iter().map(|operator| *operator as u8));
        numbers.extend(&self.positions);
        numbers
    }

    /// Reads the stored form, for an index with so many keys.
    pub(super) fn read(numbers: &[u8], keys: usize) -> std::result::Result<Self, DecodeError> {
        let read = || {
            let (method, rest) =
                numbers.split_first().filter(|(_, rest)| rest.len() == 2 * keys)?;
            let (operators, positions) = rest.split_at(keys);
            let method = match method.checked_sub(1) {
                Some(at) => Some(*InvertedKind::ALL.get(usize::from(at))?),
                None => None,
            };
            let operator = |at: &u8| ExclusionOperator::ALL.get(usize::from(*at)).copied();
            let operators = operators.iter().map(operator).collect::<Option<_>>()?;
            Some(Self { method, operators, positions: positions.to_vec() })
        };
        read().ok_or_else(|| DecodeError::message("an exclusion constraint of another release"))
    }
}

impl Index {
    /// Puts one item for each key into the declared order.
    pub fn as_declared<T>(&self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        match &self.exclusion {
            Some(exclusion) => exclusion.as_declared(items),
            None => items.into_iter().collect(),
        }
    }

    /// The columns in which conflicting rows are equal; 0 is an expression.
    pub fn equal_columns(&self) -> impl Iterator<Item = u16> {
        self.columns().take(self.exclusion.as_ref().map_or(usize::MAX, Exclusion::equal_keys))
    }

    /// Checks that the operators of its EXCLUDE constraint take its keys, as they may not after ALTER COLUMN.
    pub(super) fn check_exclusion(&self, table: &Table) -> Result<()> {
        let operators = self.exclusion.iter().flat_map(|exclusion| &exclusion.operators);
        match operators.zip(self.key_types(table)).find(|(operator, ty)| !operator.takes(*ty)) {
            Some((operator, ty)) => Err(Error::unsupported(format!(
                "{} of type {} in exclusion constraint \"{}\"",
                operator.name(),
                ty.sql_name(),
                self.name
            ))),
            None => Ok(()),
        }
    }
}
