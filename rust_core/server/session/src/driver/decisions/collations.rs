//! Refuses schema changes that would leave a collation in use without a name, or compare its texts by bytes.

use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{CatalogSnapshot, Collation, Object, Strategy, Table};
use phantom_leader::catalog::OwnObjects;

/// Checks the descriptors that a change would write.
pub(super) fn check(catalog: &CatalogSnapshot, objects: &OwnObjects) -> Result<()> {
    let tables = objects.iter().filter_map(|(_, object)| object.as_ref()?.table());
    for table in tables.clone() {
        check_keys(table)?;
        let children = table.referenced_by.iter().chain([&table.oid]).filter_map(|oid| {
            tables
                .clone()
                .find(|changed| changed.oid == *oid)
                .or_else(|| catalog.table_by_oid(*oid).map(|stored| &**stored))
        });
        let referencing_keys =
            children.flat_map(|child| &child.foreign_keys).filter(|key| key.parent == table.oid);
        let mut columns = referencing_keys
            .flat_map(|key| &key.parent_columns)
            .chain(table.foreign_keys.iter().flat_map(|key| &key.columns));
        if table.columns.iter().any(|column| !column.collation.is_deterministic())
            && columns.any(|column| !is_deterministic(table, *column))
        {
            return Err(Error::unsupported("a nondeterministic collation in a foreign key"));
        }
    }

    let old = catalog.database();
    let Some((_, Some(Object::Database(new)))) = objects.iter().find(|(oid, _)| *oid == old.oid)
    else {
        return Ok(());
    };
    let gone = old.collations.iter().map(|entry| entry.collation);
    gone.filter(|gone| new.collations.iter().all(|entry| entry.collation != *gone))
        .try_for_each(|collation| check_unused(collation, catalog, objects))
}

fn is_deterministic(table: &Table, column: u16) -> bool {
    table.column(column).is_none_or(|column| column.collation.is_deterministic())
}

/// Rows are stored, routed and partitioned by the bytes of their values.
fn check_keys(table: &Table) -> Result<()> {
    let routing = table.hashing().map(|hashing| hashing.column);
    let partition_keys = table.partitioning.iter().flat_map(|partitioning| &partitioning.keys);
    let is_placed_by = |column| {
        Some(column) == routing
            || partition_keys.clone().any(|key| key.formula.columns().contains(&column))
    };
    let unique = table.indexes.iter().filter(|index| index.is_unique || index.is_constraint);
    let mut inexact = unique
        .flat_map(|index| index.keys.iter().zip(index.collations(table)))
        .filter(|(_, collation)| !collation.is_deterministic());

    if !table.primary_key.iter().chain(&routing).all(|column| is_deterministic(table, *column))
        || partition_keys.clone().any(|key| !key.collation.is_deterministic())
        || inexact.any(|(key, _)| key.pattern_class.is_some() || is_placed_by(key.column))
    {
        let error = Error::unsupported(
            "a nondeterministic collation in a primary, partition or distribution key",
        );
        return Err(error.with_hint("Use another key, and make this column UNIQUE."));
    }
    let has_ranges = table
        .partitioning
        .as_ref()
        .is_some_and(|partitioning| partitioning.strategy == Strategy::Range);
    if has_ranges && partition_keys.clone().any(|key| key.collation.collator().is_some()) {
        let error =
            Error::unsupported("the collation of a language in the key of range partitions");
        return Err(error.with_hint("Give the column COLLATE \"C\"."));
    }
    Ok(())
}

/// Columns and keys hold a collation's definition, and stored expressions its name.
fn check_unused(
    collation: Collation,
    catalog: &CatalogSnapshot,
    objects: &OwnObjects,
) -> Result<()> {
    let unchanged =
        catalog.objects().filter(|object| objects.iter().all(|(oid, _)| *oid != object.oid()));
    let clause = collation.clause();
    for mut object in unchanged.chain(objects.iter().filter_map(|(_, new)| new.clone())) {
        let name = match &mut object {
            Object::Table(table) => {
                table
                    .columns
                    .iter_mut()
                    .filter(|column| column.is_dropped)
                    .for_each(|column| column.collation = Collation::Default);
                format!("{} {}", table.kind(), table.name)
            }
            Object::UserType(ty) => format!("type {}", ty.name),
            Object::Routine(routine) => format!("function {}", routine.name),
            _ => continue,
        };
        let text = String::from_utf8_lossy(&object.encode()).into_owned();
        let ends_name = |rest: &str| {
            !rest.starts_with(|character: char| {
                character.is_ascii_alphanumeric() || character == '_'
            })
        };
        if text.contains(collation.stored()) || text.split(&clause).skip(1).any(ends_name) {
            let collation_name = collation.name();
            return Err(Error::new(
                sqlstate::DEPENDENT_OBJECTS_STILL_EXIST,
                format!("cannot drop or rename collation {collation_name} because other objects depend on it"),
            )
            .with_detail(format!("{name} depends on collation {collation_name}"))
            .with_hint("Alter or drop the dependent objects first. CASCADE does not do so."));
        }
    }
    Ok(())
}
