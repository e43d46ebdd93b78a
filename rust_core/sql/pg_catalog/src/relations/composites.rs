//! The relations that describe the attributes of composite types. Each has the OID of its type.

use phantom_base::Result;
use phantom_catalog::UserType;
use phantom_catalog::system::numbers::{CLASSES, ROUTINES, TYPES};
use phantom_catalog::system::rows::Rows;

use super::classes;
use super::selection::Selection;

fn all<'c>(catalog: &Selection<'c>) -> impl Iterator<Item = &'c UserType> {
    catalog.user_types().map(|ty| &**ty).filter(|ty| ty.ty().is_composite())
}

pub fn pg_class(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    classes::pg_class(catalog, rows)?;
    all(catalog).try_for_each(|of| {
        rows.add(&[
            ("oid", of.oid.into()),
            ("relname", (&of.name).into()),
            ("relnamespace", catalog.schema_oid(&of.schema).unwrap_or_default().into()),
            ("reltype", of.oid.into()),
            ("relowner", of.access.owner.into()),
            ("relam", 0.into()),
            ("relkind", "c".into()),
            ("relnatts", of.columns.len().into()),
            ("relreplident", "n".into()),
        ])
    })
}

pub fn pg_attribute(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    classes::pg_attribute(catalog, rows)?;
    for of in all(catalog) {
        for (attnum, column) in (1..).zip(&of.columns) {
            classes::attribute(rows, of.oid, attnum, column, [])?;
        }
    }
    Ok(())
}

/// Adds the dependencies of users' types to `pg_depend`.
pub(super) fn add_dependencies(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    for of in catalog.user_types() {
        let relation = of.ty().is_composite().then_some((CLASSES, (TYPES, of.oid), "i"));
        let class_of = |oid| if catalog.routine(oid).is_some() { ROUTINES } else { TYPES };
        let parts = of.dependencies().into_iter().map(|oid| (TYPES, (class_of(oid), oid), "n"));
        for (class, on, kind) in relation.into_iter().chain(parts) {
            rows.add(&[
                ("classid", class.into()),
                ("objid", of.oid.into()),
                ("objsubid", 0.into()),
                ("refclassid", on.0.into()),
                ("refobjid", on.1.into()),
                ("refobjsubid", 0.into()),
                ("deptype", kind.into()),
            ])?;
        }
    }
    Ok(())
}
