//! Resolves the polymorphic types of a call: `anyarray`, `anyelement` and `anycompatible`.
//!
//! Arguments of the `anyelement` family must have exactly the same type. Those of `anycompatible`
//! are coerced to a common type, like the branches of a CASE.

use phantom_base::{Error, Result, sqlstate};
use phantom_functions::catalog::{ResolvedTypes, is_polymorphic};
use phantom_types::TypeId;

use super::coerce::{Context, can_coerce, common_of};

/// Treats `int2vector` and `oidvector` as ordinary arrays.
fn plain(ty: TypeId) -> TypeId {
    let array = ty.element().and_then(TypeId::array);
    if ty.is_vector() { array.unwrap_or(ty) } else { ty }
}

/// Resolves the polymorphic types of a signature; `None` if the argument types conflict.
fn meaning(wanted: &[TypeId], given: &[TypeId]) -> Option<ResolvedTypes> {
    let is_compatible = |ty: &TypeId| ty.is_any_compatible();
    let mut elements = Vec::new();
    let mut exact = Vec::with_capacity(given.len());
    for (wanted, given) in wanted.iter().zip(given) {
        let given = plain(*given);
        let is_free = is_compatible(wanted) || !is_polymorphic(*wanted);
        exact.push(if is_free { TypeId::UNKNOWN } else { given });
        if is_compatible(wanted) && given != TypeId::UNKNOWN {
            elements.push((*wanted, wanted.element_in(given)?));
        }
    }
    let meaning = ResolvedTypes::of(wanted, &exact)?;
    if !wanted.iter().any(is_compatible) {
        return Some(meaning);
    }
    let common = common_of(elements.iter().map(|(_, ty)| (*ty, -1))).ok()?;
    if common.is_array() && wanted.contains(&TypeId::ANYCOMPATIBLENONARRAY) {
        return None;
    }
    // Ranges have no casts.
    let fits = |(wanted, ty): &(TypeId, TypeId)| {
        *ty == common || !wanted.is_any_range() && can_coerce(*ty, common, Context::Implicit)
    };
    elements.iter().all(fits).then(|| meaning.compatible(common))
}

/// Whether the argument types are consistent with a signature's polymorphic types.
pub(in crate::bind) fn fits(wanted: &[TypeId], given: &[TypeId]) -> bool {
    !wanted.iter().any(|ty| is_polymorphic(*ty)) || meaning(wanted, given).is_some()
}

/// The concrete argument types and result type of a call.
///
/// # Errors
/// `42804` if no argument determines a polymorphic type.
pub fn resolve(
    (wanted, returns): (&[TypeId], TypeId),
    given: &[TypeId],
) -> Result<(Vec<TypeId>, TypeId)> {
    if !is_polymorphic(returns) && !wanted.iter().any(|ty| is_polymorphic(*ty)) {
        return Ok((wanted.to_vec(), returns));
    }
    let unknown = || {
        let message = "could not determine polymorphic type because input has type unknown";
        Error::new(sqlstate::DATATYPE_MISMATCH, message)
    };
    let meaning = meaning(wanted, given).ok_or_else(unknown)?;
    let ranges =
        wanted.iter().zip(given).filter(|(ty, _)| ty.is_any_compatible() && ty.is_any_range());
    if let Some((ty, _)) = ranges.clone().next()
        && ranges.clone().all(|(_, given)| *given == TypeId::UNKNOWN)
    {
        let message =
            format!("could not determine polymorphic type {ty} because input has type unknown");
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
    }
    let concrete = |ty: &TypeId| {
        meaning.type_of(*ty).ok_or_else(|| match meaning.type_of(TypeId::ANYELEMENT) {
            // The element type has no array type here.
            Some(element) => no_array_type(element),
            None => unknown(),
        })
    };
    Ok((wanted.iter().map(concrete).collect::<Result<_>>()?, concrete(&returns)?))
}

/// The error for a type that has no array type.
pub(super) fn no_array_type(element: TypeId) -> Error {
    let message = format!("could not find array type for data type {}", element.sql_name());
    Error::new(sqlstate::UNDEFINED_OBJECT, message)
}

/// Refuses arrays of `int2vector` and `oidvector`, which are not arrays of two dimensions.
pub(super) fn check_element(ty: TypeId) -> Result<()> {
    if ty.is_vector() { Err(Error::unsupported(format!("type {ty}[]"))) } else { Ok(()) }
}
