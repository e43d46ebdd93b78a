//! Array types and their element types, by PostgreSQL's OIDs.
//!
//! `int2vector` and `oidvector`, which the system catalogs use, are arrays too. Their lower bound
//! is 0, and they print without braces.

use crate::TypeId;

impl TypeId {
    /// Whether this is the array type of a user-defined type. Its OID follows that type's.
    pub(super) const fn is_users_array(self) -> bool {
        self.user_type().is_some() && self.0 & 1 == 1
    }

    /// The element type; `None` if this is not an array type.
    pub const fn element(self) -> Option<Self> {
        match self.record() {
            _ if self.is_users_array() => self.user_type(),
            Some(record) => record.element,
            None => None,
        }
    }

    /// The array type with this element type, if one exists.
    pub fn array(self) -> Option<Self> {
        if self.user_type() == Some(self) {
            return Some(Self(self.0 + 1));
        }
        if self == Self::RECORD {
            return Some(Self::RECORD_ARRAY);
        }
        self.record()?.array
    }

    /// Whether values of the type are arrays.
    pub const fn is_array(self) -> bool {
        self.element().is_some()
    }

    /// Whether this is `int2vector` or `oidvector`.
    pub const fn is_vector(self) -> bool {
        matches!(self, Self::INT2VECTOR | Self::OIDVECTOR)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_and_their_arrays_find_each_other() {
        for array in TypeId::ALL.into_iter().filter(|ty| ty.is_array()) {
            let element = array.element().expect("an array type has an element type");
            let is_its_own = element.array() == Some(array);
            assert_eq!(is_its_own, !array.is_vector(), "{array}");
            assert!(!element.is_array());
        }
        assert_eq!((TypeId::UNKNOWN.array(), TypeId::INT4.element()), (None, None));
    }
}
