//! Finds the privileges that need release level 1. An older node would ignore them, and drop them at its next change.

use phantom_base::release::ReleaseLevel;
use phantom_query::catalog::Object;
use phantom_txn::catalog::OwnObjects;
use phantom_types::Right;

/// That level, if an object has grants on columns, MAINTAIN or options of a membership.
pub(super) fn needs(objects: &OwnObjects) -> u64 {
    let is_needed = objects.iter().any(|(_, object)| match object {
        Some(Object::Table(table)) => {
            table.access.columns.is_some()
                || table.access.all_grants().any(|it| it.rights & Right::Maintain as u16 != 0)
        }
        Some(Object::Role(role)) => {
            role.member_of.iter().any(|it| it.inherits.or(it.may_set).is_some())
        }
        _ => false,
    });
    if is_needed { ReleaseLevel(1).bits() } else { 0 }
}
