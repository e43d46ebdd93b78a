//! Decides whether an equality can be tested by comparing encoded keys, as hash tables and indexes do.

use std::sync::LazyLock;

use phantom_base::Set;
use phantom_functions::catalog;
use phantom_types::TypeId;
use phantom_types::postgres::CastContext;

/// Whether a function implements an `=` operator.
pub fn is_equality(procedure: u32) -> bool {
    static ALL: LazyLock<Set<u32>> = LazyLock::new(|| {
        catalog::operators_named("=").map(|operator| operator.procedure).collect()
    });
    ALL.contains(&procedure)
}

/// Whether two types have the same representation in columns: they are equal, or both are text.
#[inline]
pub fn same_form(a: TypeId, b: TypeId) -> bool {
    a == b || (a.is_text() && b.is_text())
}

/// Whether equal values of both types have equal keys.
#[inline]
pub fn same_keys(a: TypeId, b: TypeId) -> bool {
    let families = [TypeId::is_integer, TypeId::is_float, TypeId::is_ip_address, TypeId::is_bits];
    same_form(a, b) || families.iter().any(|is_in| is_in(a) && is_in(b))
}

/// Whether a foreign key compares the encoded values of two types as they are. `char(n)` loses its padding in keys.
pub fn refers_directly(column: TypeId, referenced: TypeId) -> bool {
    same_keys(column, referenced) || column == TypeId::BPCHAR && referenced.is_text()
}

/// Whether a column of one type can reference a key of another: as in PostgreSQL, if their B-tree operators
/// compare them, or if it casts implicitly.
pub fn can_refer(column: TypeId, referenced: TypeId) -> bool {
    let is_moment = |ty| matches!(ty, TypeId::DATE | TypeId::TIMESTAMP | TypeId::TIMESTAMPTZ);
    let compared = match referenced {
        ty if ty.is_text() => TypeId::TEXT,
        ty if ty.is_registered() && !ty.is_enum() => TypeId::OID,
        ty => ty,
    };
    refers_directly(column, referenced)
        || column == compared
        || is_moment(column) && is_moment(referenced)
        || catalog::cast(column, compared).is_some_and(|cast| cast.context == CastContext::Implicit)
}

/// Whether equal values of a type can have different stored keys, so that one key does not find them all.
/// Only earlier releases have made primary and partition keys of such a type.
pub fn has_several_keys(ty: TypeId) -> bool {
    ty.element().unwrap_or(ty) == TypeId::TSQUERY
}
