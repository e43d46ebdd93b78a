//! Finds the descriptors that need the feature bit `KEY_CASTS`. An older leader would compare the values of a
//! foreign key without converting them. An older gateway would drop a table's hints when it changes the table.

use phantom_query::catalog::{CatalogSnapshot, Hint, Object, Table};
use phantom_query::equality::refers_directly;
use phantom_replication::features::KEY_CASTS;
use phantom_txn::catalog::OwnObjects;

/// That bit if writing the objects over the catalog needs it, or else 0.
pub(super) fn needs(catalog: &CatalogSnapshot, objects: &OwnObjects) -> u64 {
    let changed = || objects.iter().filter_map(|(_, it)| it.as_ref().and_then(Object::table));
    let table = |oid: u32| -> Option<&Table> {
        let new = changed().find(|it| it.oid == oid).map(|it| -> &Table { it });
        new.or_else(|| catalog.table_by_oid(oid).map(|it| &**it))
    };
    let converts = |child: &Table| {
        child.foreign_keys.iter().any(|key| {
            let parent = table(key.parent);
            let columns =
                |(own, other): (&u16, &u16)| child.column(*own).zip(parent?.column(*other));
            let mut pairs = key.columns.iter().zip(&key.parent_columns).filter_map(columns);
            pairs.any(|(own, other)| !refers_directly(own.ty, other.ty))
        })
    };
    let is_needed = changed().any(|it| {
        let mut children = it.referenced_by.iter().filter_map(|oid| table(*oid));
        !it.hints.iter().all(was_ignored) || converts(it) || children.any(converts)
    });
    if is_needed { KEY_CASTS } else { 0 }
}

/// Whether older releases accept the hint without keeping it. Programs that send it must go on working.
fn was_ignored(hint: &Hint) -> bool {
    hint.name == "fillfactor" || hint.name.starts_with("autovacuum_")
}
