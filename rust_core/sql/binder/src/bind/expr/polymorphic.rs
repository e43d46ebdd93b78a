//! Resolves the polymorphic types of a call: `anyarray`, `anyelement` and `anycompatible`.
//!
//! Arguments of the `anyelement` family must have exactly the same type. Those of `anycompatible`
//! are coerced to a common type, like the branches of a CASE.

use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::CatalogSnapshot;
use phantom_functions::catalog::{ResolvedTypes, is_polymorphic, signature};
use phantom_types::TypeId;
use phantom_types::postgres::CastContext;

use super::coerce::{can_coerce, common_of};
use crate::bind::typed::has_records;
use crate::bind::{DeclaredType, NO_LOCATION, TypedExpr};

/// Treats `int2vector` and `oidvector` as ordinary arrays.
fn plain(ty: TypeId) -> TypeId {
    let array = ty.element().and_then(TypeId::array);
    if ty.is_vector() { array.unwrap_or(ty) } else { ty }
}

/// Resolves the polymorphic types of a signature; `None` if the argument types conflict.
fn resolve_families(wanted: &[TypeId], given: &[TypeId]) -> Option<ResolvedTypes> {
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
    let common = common_of(elements.iter().map(|(_, ty)| (*ty, NO_LOCATION))).ok()?;
    if common.is_array() && wanted.contains(&TypeId::ANYCOMPATIBLENONARRAY) {
        return None;
    }
    // Ranges have no casts.
    let fits = |(wanted, ty): &(TypeId, TypeId)| {
        *ty == common || !wanted.is_any_range() && can_coerce(*ty, common, CastContext::Implicit)
    };
    elements.iter().all(fits).then(|| meaning.compatible(common))
}

/// Whether the argument types are consistent with a signature's polymorphic types.
pub(crate) fn fits(wanted: &[TypeId], given: &[TypeId]) -> bool {
    !wanted.iter().any(|ty| is_polymorphic(*ty)) || resolve_families(wanted, given).is_some()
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
    let meaning = resolve_families(wanted, given).ok_or_else(unknown)?;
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

/// Whether a parameter takes the type of its argument even if that is a domain.
pub(crate) fn takes_domain(parameter: TypeId) -> bool {
    matches!(
        parameter,
        TypeId::ANYELEMENT
            | TypeId::ANYNONARRAY
            | TypeId::ANYCOMPATIBLE
            | TypeId::ANYCOMPATIBLENONARRAY
    )
}

/// Whether a parameter is an array that takes the domain of a call's arguments.
pub(crate) fn is_polymorphic_array(parameter: TypeId) -> bool {
    matches!(parameter, TypeId::ANYARRAY | TypeId::ANYCOMPATIBLEARRAY)
}

/// Whether two parameters take the same domain from a call's arguments.
pub(crate) fn is_same_family(a: TypeId, b: TypeId) -> bool {
    is_polymorphic(a) && is_polymorphic(b) && a.is_any_compatible() == b.is_any_compatible()
}

/// The domain that an argument gives to the family of its polymorphic parameter.
pub(crate) fn given_domain(
    catalog: &CatalogSnapshot,
    parameter: TypeId,
    argument: &TypedExpr,
) -> DeclaredType {
    match argument.declared {
        DeclaredType::Domain(oid) if !takes_domain(parameter) => {
            DeclaredType::of_domain(catalog.element_domain(oid))
        }
        DeclaredType::Row(_) => DeclaredType::Base,
        declared => declared,
    }
}

/// The domain that the arguments of a call give to one family. Each comes with the type of its parameter.
pub(crate) fn family_domain<'e>(
    catalog: &CatalogSnapshot,
    arguments: impl Iterator<Item = (TypeId, &'e TypedExpr)>,
    family: TypeId,
) -> DeclaredType {
    let members = arguments.filter(|(parameter, _)| is_same_family(*parameter, family));
    let given = members.map(|(parameter, argument)| given_domain(catalog, parameter, argument));
    given
        .reduce(|first, next| if first == next { first } else { DeclaredType::Mixed })
        .unwrap_or_default()
}

/// The domain that those arguments give to a `result` of a polymorphic type.
pub(crate) fn result_domain<'e>(
    catalog: &CatalogSnapshot,
    arguments: impl Iterator<Item = (TypeId, &'e TypedExpr)>,
    result: TypeId,
) -> DeclaredType {
    let domain = family_domain(catalog, arguments, result);
    if takes_domain(result) { domain } else { domain.array() }
}

/// The declared type of a built-in function's result, whose base type is `ty`.
pub(crate) fn built_in_result_type(
    catalog: &CatalogSnapshot,
    procedure: u32,
    arguments: &[TypedExpr],
    ty: TypeId,
) -> DeclaredType {
    if arguments.iter().all(|argument| argument.declared == DeclaredType::Base) {
        return DeclaredType::Base;
    }
    let Some(called) = signature(procedure).filter(|called| is_polymorphic(called.ret)) else {
        return DeclaredType::Base;
    };
    if has_records(ty) {
        return DeclaredType::common_row(catalog, arguments.iter());
    }
    match result_domain(catalog, called.args.iter().copied().zip(arguments), called.ret) {
        // Functions such as `json_populate_record` make a new row, and do not check it.
        DeclaredType::Domain(_) if arguments[0].ty.is_row() => DeclaredType::Mixed,
        declared => declared,
    }
}

/// The declared type of the result of an aggregate or a window function. Only those that return their
/// arguments keep a domain.
pub(super) fn aggregate_result_type(
    catalog: &CatalogSnapshot,
    name: &str,
    arguments: &[TypedExpr],
    ty: TypeId,
) -> DeclaredType {
    if has_records(ty) {
        return DeclaredType::common_row(catalog, arguments.iter());
    }
    let Some(first) = arguments.first().filter(|first| !has_records(first.ty)) else {
        return DeclaredType::Base;
    };
    let is_plain = first.declared.plain_domain().is_some();
    match name {
        "array_agg" if is_plain && first.ty.is_array() => DeclaredType::Mixed,
        "array_agg" => first.declared.array(),
        "min" | "max" if !is_plain && first.ty.is_array() => first.declared,
        // The third argument is the default, and the second an offset.
        "lag" | "lead" => DeclaredType::common(catalog, arguments.iter().step_by(2)),
        "first_value" | "last_value" | "nth_value" => first.declared,
        _ => DeclaredType::Base,
    }
}

/// Refuses to name the type of a value that mixes a domain with other types.
pub(crate) fn check_type_is_known(value: &TypedExpr) -> Result<()> {
    if value.declared != DeclaredType::Mixed {
        return Ok(());
    }
    let error = Error::unsupported("pg_typeof of a value that mixes a domain with other types");
    Err(error.with_hint("Cast the value to its base type first."))
}
