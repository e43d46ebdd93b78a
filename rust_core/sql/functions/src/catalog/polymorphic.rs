//! Polymorphic procedures, such as `array_append(anycompatiblearray, anycompatible)`.
//!
//! The binder has already coerced the arguments. This module derives and validates their types
//! again, because a plan is untrusted input. `anyelement`, `anynonarray` and `anyenum` all resolve
//! to the element type of `anyarray`. `anycompatible` and its kin form a second
//! family.

use phantom_types::TypeId;

/// Whether `ty` is resolved from the actual argument types.
pub fn is_polymorphic(ty: TypeId) -> bool {
    ty.polymorphic_family().is_some()
}

/// The resolved polymorphic types of a call: the element type of the `anyelement` family, then that of the
/// `anycompatible` family.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResolvedTypes([Option<TypeId>; 2]);

impl ResolvedTypes {
    /// Resolves the declared types `wanted` against the actual types `given`; `None` if they
    /// conflict. Arguments of unknown type are ignored.
    pub fn of(wanted: &[TypeId], given: &[TypeId]) -> Option<Self> {
        let mut resolved = Self::default();
        for (wanted, given) in wanted.iter().zip(given) {
            let Some((family, _)) = wanted.polymorphic_family() else { continue };
            if *given == TypeId::UNKNOWN {
                continue;
            }
            let element = wanted.element_in(*given)?;
            if resolved.0[family].replace(element).is_some_and(|other| other != element) {
                return None;
            }
        }
        let is_enum = resolved.0[0].is_some_and(TypeId::is_enum);
        (is_enum || !wanted.contains(&TypeId::ANYENUM)).then_some(resolved)
    }

    /// Overrides the type that `anycompatible` resolves to.
    #[must_use]
    pub fn compatible(self, element: TypeId) -> Self {
        Self([self.0[0], Some(element)])
    }

    /// The concrete type for `ty`. A type that is not polymorphic is returned unchanged.
    pub fn type_of(self, ty: TypeId) -> Option<TypeId> {
        let Some((family, is_array)) = ty.polymorphic_family() else { return Some(ty) };
        let element = self.0[family]?;
        match ty {
            TypeId::ANYRANGE | TypeId::ANYCOMPATIBLERANGE => element.range(),
            TypeId::ANYMULTIRANGE | TypeId::ANYCOMPATIBLEMULTIRANGE => {
                element.range()?.multirange()
            }
            _ if is_array => element.array(),
            _ => Some(element),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_types_of_a_call_fit_each_other() {
        use TypeId as T;
        let append = [T::ANYCOMPATIBLEARRAY, T::ANYCOMPATIBLE];
        let meaning = ResolvedTypes::of(&append, &[T::INT4_ARRAY, T::INT4]).unwrap();
        assert_eq!(meaning.type_of(T::ANYCOMPATIBLEARRAY), Some(T::INT4_ARRAY));
        assert_eq!(meaning.type_of(T::ANYELEMENT), None);
        assert_eq!(meaning.type_of(T::BOOL), Some(T::BOOL));
        assert_eq!(ResolvedTypes::of(&append, &[T::INT4_ARRAY, T::TEXT]), None);
        assert_eq!(ResolvedTypes::of(&append, &[T::INT4, T::INT4]), None);
        assert_eq!(ResolvedTypes::of(&[T::ANYNONARRAY], &[T::INT4_ARRAY]), None);
        assert!(ResolvedTypes::of(&append, &[T::INT4_ARRAY, T::UNKNOWN]).is_some());
        let label = T(phantom_types::FIRST_USER_OID);
        assert!(ResolvedTypes::of(&[T::ANYENUM], &[label]).is_some());
        assert_eq!(ResolvedTypes::of(&[T::ANYENUM], &[T::UNKNOWN]), None);
        assert_eq!(ResolvedTypes::of(&[T::ANYENUM], &[T::TEXT]), None);
    }
}
