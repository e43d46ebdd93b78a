//! The rows of `pg_depend` for relations and indexes, and for the objects that routines use.

use phantom_base::{Result, Set};
use phantom_catalog::system::numbers::{CLASSES, ROUTINES, SCHEMAS, TYPES};
use phantom_catalog::system::rows::Rows;
use phantom_catalog::{BoundName, Routine, Table};

use super::classes::schema;
use super::selection::Selection;

/// The OIDs of a catalog and of an object in it, and the number of a column or 0.
type Address = (u32, u32, u32);

/// Adds that one object depends on another. `kind` is the letter of `deptype`.
pub(super) fn add(
    rows: &mut Rows,
    dependent: Address,
    referenced: Address,
    kind: &str,
) -> Result<()> {
    rows.add(&[
        ("classid", dependent.0.into()),
        ("objid", dependent.1.into()),
        ("objsubid", dependent.2.into()),
        ("refclassid", referenced.0.into()),
        ("refobjid", referenced.1.into()),
        ("refobjsubid", referenced.2.into()),
        ("deptype", kind.into()),
    ])
}

/// Adds the dependencies of a relation on its schema and its type, and those of its parts on the relation.
pub(super) fn of_relation(catalog: &Selection<'_>, table: &Table, rows: &mut Rows) -> Result<()> {
    let part = |column: u16| (CLASSES, table.oid, column.into());
    add(rows, part(0), (SCHEMAS, schema(catalog, table), 0), "n")?;
    if table.sequence.is_none() {
        add(rows, (TYPES, table.oid, 0), part(0), "i")?;
    }
    if let Some(ty) = table.of_type() {
        add(rows, part(0), (TYPES, ty, 0), "n")?;
    }
    let keys = table.partitioning.iter().flat_map(|partitioning| &partitioning.keys);
    for column in keys.flat_map(|key| key.formula.columns()).collect::<Set<_>>() {
        add(rows, part(column), part(0), "i")?;
    }

    // An index without a plain column depends on the whole table. That of a constraint depends on the constraint.
    for index in table.indexes.iter().filter(|index| !index.is_constraint) {
        let keys = index.keys.iter().map(|key| key.column).filter(|attnum| *attnum != 0);
        let mut plain: Set<u16> = keys.chain(index.included.iter().copied()).collect();
        if plain.is_empty() {
            plain.insert(0);
        }
        let computed: Set<u16> =
            index.expressions.iter().flat_map(|expression| expression.formula.columns()).collect();
        let tested = index.condition.as_ref().map_or_default(phantom_catalog::Formula::columns);
        for column in plain.into_iter().chain(computed).chain(tested) {
            add(rows, (CLASSES, index.oid, 0), part(column), "a")?;
        }
    }
    Ok(())
}

/// Adds the dependencies of a routine on the objects that its signature and its standard body name.
pub(super) fn of_routine(
    catalog: &Selection<'_>,
    routine: &Routine,
    rows: &mut Rows,
) -> Result<()> {
    let own = (ROUTINES, routine.oid, 0);
    let columns: Set<_> = routine.bound_names().filter_map(BoundName::used_column).collect();
    for (table, column) in &columns {
        add(rows, own, (CLASSES, *table, *column), "n")?;
    }

    let named: Set<_> = routine.bound_names().filter_map(BoundName::dependency).collect();
    let declared =
        routine.parameters.iter().map(|parameter| parameter.declared).chain([routine.result]);
    let types: Set<_> = declared.map(phantom_catalog::Declared::oid).collect();
    for oid in routine.dependencies() {
        // A relation shares its OID with its row type.
        let is_relation =
            catalog.table_by_oid(oid).is_some() && (named.contains(&oid) || !types.contains(&oid));
        let classes = [
            (TYPES, types.contains(&oid) || catalog.user_type_by_oid(oid).is_some()),
            (ROUTINES, catalog.routine(oid).is_some()),
            (CLASSES, is_relation && columns.iter().all(|(table, _)| *table != oid)),
        ];
        for (class, _) in classes.into_iter().filter(|(_, applies)| *applies) {
            add(rows, own, (class, oid, 0), "n")?;
        }
    }
    Ok(())
}
