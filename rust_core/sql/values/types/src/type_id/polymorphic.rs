//! The pseudo-types that stand for the types of a call's arguments.

use super::TypeId;

impl TypeId {
    /// The polymorphic family of this type (0 for `anyelement`, 1 for `anycompatible`), and
    /// whether it is that family's array type.
    pub fn polymorphic_family(self) -> Option<(usize, bool)> {
        match self {
            Self::ANYELEMENT
            | Self::ANYNONARRAY
            | Self::ANYENUM
            | Self::ANYRANGE
            | Self::ANYMULTIRANGE => Some((0, false)),
            Self::ANYARRAY => Some((0, true)),
            Self::ANYCOMPATIBLE
            | Self::ANYCOMPATIBLENONARRAY
            | Self::ANYCOMPATIBLERANGE
            | Self::ANYCOMPATIBLEMULTIRANGE => Some((1, false)),
            Self::ANYCOMPATIBLEARRAY => Some((1, true)),
            _ => None,
        }
    }

    /// Whether it belongs to the family of `anycompatible`.
    pub fn is_any_compatible(self) -> bool {
        matches!(self.polymorphic_family(), Some((1, _)))
    }

    /// Whether it is a polymorphic type of ranges or multiranges.
    pub fn is_any_range(self) -> bool {
        matches!(
            self,
            Self::ANYRANGE
                | Self::ANYMULTIRANGE
                | Self::ANYCOMPATIBLERANGE
                | Self::ANYCOMPATIBLEMULTIRANGE
        )
    }

    /// The element type that an argument gives to this polymorphic type; `None` if it does not fit.
    pub fn element_in(self, given: Self) -> Option<Self> {
        match self {
            Self::ANYRANGE | Self::ANYCOMPATIBLERANGE => given.subtype(),
            Self::ANYMULTIRANGE | Self::ANYCOMPATIBLEMULTIRANGE => given.member_range()?.subtype(),
            Self::ANYARRAY | Self::ANYCOMPATIBLEARRAY => given.element(),
            Self::ANYNONARRAY | Self::ANYCOMPATIBLENONARRAY if given.is_array() => None,
            _ => Some(given),
        }
    }
}
