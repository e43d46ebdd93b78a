//! USAGE on the types that a stored expression names.
//!
//! The expression depends on such a type, and so limits what its owner can do with it. As in PostgreSQL, casts and
//! literals name a type. Columns and the results of functions do not.

use phantom_base::{Result, Set};
use phantom_catalog::types_in;
use phantom_types::{STORED_TYPE_SCHEMA, TypeId};

use super::constants::is_stored;
use crate::bind::Binder;
use crate::bind::access::is_step;

/// Runs `bind` for an expression or a query that will be stored, and checks the types that it names.
///
/// # Errors
/// Those of `bind`, or `42501`.
pub fn storing<'a, T>(
    binder: &mut Binder<'a>,
    bind: impl FnOnce(&mut Binder<'a>) -> Result<T>,
) -> Result<T> {
    let outer_types = binder.lookups.named_types.replace(Set::new());
    let bound = bind(binder);
    let named = std::mem::replace(&mut binder.lookups.named_types, outer_types);
    let bound = bound?;
    check_types(binder, named.into_iter().flatten())?;
    Ok(bound)
}

/// Checks the types in the copy of a stored expression.
///
/// # Errors
/// `42501`.
pub fn check_copy(binder: &mut Binder<'_>, text: &str) -> Result<()> {
    check_types(binder, types_in(text))
}

/// Records a type, unless it comes from the catalog or from the body of a called routine.
pub(crate) fn note(binder: &mut Binder<'_>, ty: TypeId) {
    if !is_stored(&binder.source)
        && binder.routines.inlining.is_empty()
        && let Some(named) = &mut binder.lookups.named_types
    {
        named.insert(ty.0);
    }
}

/// Whether the text that is being bound may name a type by its OID. Only stored and generated texts may: in a
/// client's, the OID would pass the privileges of the type's schema, and reach a dump.
pub(crate) fn may_name_by_oid(binder: &Binder<'_>) -> bool {
    // The body of a routine with RETURN or BEGIN ATOMIC is stored text, but the definitions in a body are not.
    let is_in_body = binder.routines.has_variables() && binder.lookups.named_types.is_none();
    if is_stored(&binder.source)
        || is_step(binder.resolver())
        || is_in_body
        || !binder.routines.inlining.is_empty()
    {
        return true;
    }
    // A statement may bind the printed forms of its own parts. The name is from one if the statement cannot spell it.
    let text = binder.context.text.to_ascii_lowercase();
    !text.contains(STORED_TYPE_SCHEMA) && !text.contains("u&\"")
}

fn check_types(binder: &mut Binder<'_>, oids: impl Iterator<Item = u32>) -> Result<()> {
    let catalog = binder.context.catalog;
    let Some(role) = catalog.role(binder.context.role).filter(|_| !is_step(binder.resolver()))
    else {
        return Ok(());
    };
    for used in oids.filter_map(|oid| TypeId(oid).user_type()) {
        // Nothing checks the privilege when a cached statement runs.
        binder.dependencies.is_single_use = true;
        catalog.check_type_usage(role.oid, used.0)?;
    }
    Ok(())
}
