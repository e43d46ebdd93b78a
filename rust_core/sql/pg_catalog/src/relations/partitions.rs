//! Partitions in `pg_inherits` and `pg_partitioned_table`, and the texts of their keys and bounds.

use phantom_base::Result;
use phantom_catalog::system::numbers::{CLASSES, CONSTRAINTS};
use phantom_catalog::system::rows::{Cell, Rows};
use phantom_catalog::{
    BoundValue, CatalogSnapshot, Collation, ForeignKey, KeyExpression, PartitionBound, Table,
};
use phantom_ddl::operator_classes::operator_class;
use phantom_ir::bound::{Expr, shown};
use phantom_types::{Datum, TableFacts, TypeId};

use super::classes::indexes_of;
use super::dependencies;
use super::routines::literal;
use super::selection::Selection;
use super::types::collation_of;

pub fn pg_inherits(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    for table in catalog.tables() {
        let mut links: Vec<_> = table
            .inheritance
            .parents
            .iter()
            .zip(1..)
            .map(|(parent, number)| (table.oid, *parent, number))
            .collect();
        if let Some(parent) = catalog.parent_of(table) {
            links.push((table.oid, parent.oid, 1));
            links.extend(indexes_of(table).into_iter().filter_map(|index| {
                Some((index.oid, parent_index(catalog, table, index.name)?, 1))
            }));
        }
        for (own, parent, number) in links {
            rows.add(&[
                ("inhrelid", own.into()),
                ("inhparent", parent.into()),
                ("inhseqno", number.into()),
                ("inhdetachpending", false.into()),
            ])?;
        }
    }
    Ok(())
}

/// The columns of `pg_attribute` that tell whether a column is inherited.
pub(super) fn column_inheritance(
    catalog: &CatalogSnapshot,
    table: &Table,
    name: &String,
) -> [(&'static str, Cell<'static>); 2] {
    let parents =
        catalog.parents(table).iter().filter(|parent| parent.attnum(name).is_some()).count();
    [
        (
            "attislocal",
            (table.partition.is_none() && !table.inheritance.columns.contains(name)).into(),
        ),
        ("attinhcount", (parents + usize::from(table.partition.is_some())).into()),
    ]
}

/// Adds to `pg_depend` that the indexes of partitions, and their constraints, belong to those of their parents.
pub(super) fn add_dependencies(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    for table in catalog.tables() {
        let Some(parent) = catalog.parent_of(table) else { continue };
        let inherited = indexes_of(parent);
        for own in indexes_of(table) {
            let name = parent.name_like(table, own.name);
            let Some(whole) = inherited.iter().find(|index| Some(index.name) == name) else {
                continue;
            };
            let constraints =
                own.constraint(table).zip(whole.constraint(parent)).map(|oids| (CONSTRAINTS, oids));
            for (class, (own, whole)) in
                [(CLASSES, (own.oid, whole.oid))].into_iter().chain(constraints)
            {
                dependencies::add(rows, (class, own, 0), (class, whole, 0), "P")?;
                dependencies::add(rows, (class, own, 0), (CLASSES, table.oid, 0), "S")?;
            }
        }
    }
    Ok(())
}

pub fn pg_partitioned_table(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    for table in catalog.tables() {
        let Some(by) = &table.partitioning else { continue };
        let default = catalog
            .partitions(table)
            .into_iter()
            .find(|partition| bound_of(partition) == Some(&PartitionBound::Default));
        let numbers = |of: fn(&KeyExpression) -> u32| {
            Cell::Numbers(by.keys.iter().map(of).map(i64::from).collect())
        };
        let expressions: Vec<_> = by
            .keys
            .iter()
            .filter(|key| key.column().is_none())
            .map(|key| key.formula.text(table, false))
            .collect();
        rows.add(&[
            ("partrelid", table.oid.into()),
            ("partstrat", by.strategy.name().into()),
            ("partnatts", by.keys.len().into()),
            ("partdefid", default.map_or(0, |partition| partition.oid).into()),
            ("partattrs", numbers(|key| key.column().unwrap_or(0).into())),
            ("partclass", numbers(|key| operator_class(key.ty))),
            ("partcollation", numbers(|key| collation_of(key.ty, key.collation))),
            ("partexprs", Some(&expressions.join(", ")).filter(|text| !text.is_empty()).into()),
        ])?;
    }
    Ok(())
}

/// The OID of the parent's index to which a partition's index is attached.
pub(super) fn parent_index(catalog: &CatalogSnapshot, table: &Table, name: &str) -> Option<u32> {
    let parent = catalog.parent_of(table)?;
    catalog.relation_oid(&parent.schema, parent.name_like(table, name)?)
}

/// The place of an index among those of a partitioned table.
pub(super) fn index_facts(catalog: &CatalogSnapshot, oid: u32) -> Option<TableFacts> {
    let (table, index) = super::index(catalog, oid)?;
    Some(TableFacts {
        parent: parent_index(catalog, table, index.name),
        partitions: table
            .partitioning
            .as_ref()
            .map(|_| child_indexes(catalog, table, index.name).collect()),
        ..TableFacts::default()
    })
}

/// The OIDs of the partitions' indexes that are attached to an index of a table.
pub(super) fn child_indexes(
    catalog: &CatalogSnapshot,
    table: &Table,
    name: &str,
) -> impl Iterator<Item = u32> {
    catalog.partitions(table).into_iter().filter_map(move |partition| {
        catalog.relation_oid(&partition.schema, partition.name_like(table, name)?)
    })
}

/// For the branch of a foreign key to a partition, the OID of the constraint that references its parent.
pub(super) fn key_above(catalog: &CatalogSnapshot, table: &Table, key: &ForeignKey) -> Option<u32> {
    key.branch?;
    let above = catalog.parent_of(catalog.table_by_oid(key.parent)?)?;
    let found = table
        .foreign_keys
        .iter()
        .find(|candidate| candidate.oid == key.oid && candidate.parent == above.oid)?;
    Some(found.branch.unwrap_or(found.oid))
}

/// The columns of `pg_constraint` that tell whether a constraint is inherited.
pub(super) fn inheritance(
    catalog: &CatalogSnapshot,
    table: &Table,
    name: &str,
) -> [(&'static str, Cell<'static>); 3] {
    let inherited = catalog.parent_of(table).and_then(|parent| {
        let name = parent.name_like(table, name)?;
        let of_index = indexes_of(parent)
            .iter()
            .find(|index| index.name == name)
            .and_then(|index| index.constraint(parent));
        Some(
            of_index
                .or(parent.foreign_keys.iter().find(|key| key.name == name).map(|key| key.oid))
                .unwrap_or(0),
        )
    });
    let inherited = inherited.or_else(|| {
        key_above(catalog, table, table.foreign_keys.iter().find(|key| key.name == name)?)
    });
    let parents = catalog
        .parents(table)
        .iter()
        .filter(|parent| parent.inheritable_checks().any(|check| check.name == name))
        .count();
    [
        ("conparentid", inherited.unwrap_or(0).into()),
        (
            "conislocal",
            (inherited.is_none()
                && table.inheritance.checks.iter().all(|check_name| check_name != name))
            .into(),
        ),
        ("coninhcount", (parents + usize::from(inherited.is_some())).into()),
    ]
}

fn bound_of(table: &Table) -> Option<&PartitionBound> {
    table.partition.as_ref().map(|partition| &partition.bound)
}

/// The COLLATE of a key, unless its columns have that collation.
fn collate_clause(table: &Table, key: &KeyExpression) -> String {
    let columns = key.formula.columns();
    let is_inherited = columns
        .iter()
        .filter_map(|attnum| table.column(*attnum))
        .all(|column| column.collation == key.collation || column.ty == TypeId::NAME);
    if is_inherited || !matches!(key.collation, Collation::C | Collation::Posix) {
        return String::new();
    }
    format!(" COLLATE \"{}\"", key.collation.name())
}

/// The result of `pg_get_partkeydef`.
pub(super) fn key_definition(table: &Table) -> Option<String> {
    let by = table.partitioning.as_ref()?;
    let text = |key: &KeyExpression| {
        let value = if key.column().is_some() {
            key.formula.text(table, false)
        } else {
            key.text(table, false)
        };
        value + &collate_clause(table, key)
    };
    Some(format!(
        "{} ({})",
        by.strategy.name().to_uppercase(),
        by.keys.iter().map(text).collect::<Vec<_>>().join(", ")
    ))
}

/// A value as a constant of a stored expression.
fn constant(value: &BoundValue, ty: TypeId) -> String {
    shown(&Expr::constant(value.datum(ty), ty), false, &|_| String::new())
}

/// The FOR VALUES clause of a partition.
pub(super) fn bound_definition(catalog: &CatalogSnapshot, table: &Table) -> Option<String> {
    let keys = &catalog.parent_of(table)?.partitioning.as_ref()?.keys;
    let text = |(value, key): (&BoundValue, &KeyExpression)| match (value, value.datum(key.ty)) {
        (BoundValue::Min, _) => "MINVALUE".to_owned(),
        (BoundValue::Max, _) => "MAXVALUE".to_owned(),
        (_, Datum::Null) => "NULL".to_owned(),
        (_, Datum::Text(text) | Datum::Padded(text)) => literal(&text),
        // `pg_get_expr` needs the type to show the value in the session's format, and then drops it.
        _ if phantom_types::format::depends_on_session(key.ty) => constant(value, key.ty),
        _ => {
            let typed = super::catalog::with_names(catalog, &constant(value, key.ty));
            typed.rsplit_once("'::").map_or_else(|| typed.clone(), |(text, _)| format!("{text}'"))
        }
    };
    let list = |values: &[BoundValue]| {
        values.iter().zip(keys.iter().cycle()).map(text).collect::<Vec<_>>().join(", ")
    };
    Some(match bound_of(table)? {
        PartitionBound::Default => "DEFAULT".to_owned(),
        PartitionBound::List(values) => format!("FOR VALUES IN ({})", list(values)),
        PartitionBound::Range(from, to) => {
            format!("FOR VALUES FROM ({}) TO ({})", list(from), list(to))
        }
        PartitionBound::Hash(modulus, remainder) => {
            format!("FOR VALUES WITH (modulus {modulus}, remainder {remainder})")
        }
    })
}

fn joined(mut parts: Vec<String>, word: &str) -> Option<String> {
    if parts.len() > 1 { Some(format!("({})", parts.join(word))) } else { parts.pop() }
}

/// The result of `pg_get_partition_constraintdef`.
pub(super) fn constraint_definition(catalog: &CatalogSnapshot, table: &Table) -> Option<String> {
    let levels: Vec<&Table> =
        [table].into_iter().chain(catalog.ancestors(table).map(|ancestor| &**ancestor)).collect();
    joined(
        levels.into_iter().rev().filter_map(|level| conditions(catalog, level)).flatten().collect(),
        " AND ",
    )
}

/// The conditions of a partition's own bound.
fn conditions(catalog: &CatalogSnapshot, table: &Table) -> Option<Vec<String>> {
    let parent = catalog.parent_of(table)?;
    let keys = &parent.partitioning.as_ref()?.keys;
    let names: Vec<String> = keys
        .iter()
        .map(|key| key.formula.text(parent, false) + &collate_clause(parent, key))
        .collect();
    let constants = |values: &[BoundValue]| {
        let finite = values
            .iter()
            .zip(keys.iter().cycle())
            .filter(|(value, _)| matches!(value, BoundValue::Binary(_)));
        finite.map(|(value, key)| constant(value, key.ty)).collect::<Vec<_>>()
    };
    let not_null = names.iter().map(|name| format!("({name} IS NOT NULL)"));
    Some(match bound_of(table)? {
        PartitionBound::Hash(modulus, remainder) => {
            vec![format!(
                "satisfies_hash_partition('{}'::oid, {modulus}, {remainder}, {})",
                parent.oid,
                names.join(", ")
            )]
        }
        PartitionBound::List(values) => {
            let listed = match constants(values).as_slice() {
                [] => None,
                [only] => Some(format!("({} = {only})", names[0])),
                several => Some(format!("({} = ANY (ARRAY[{}]))", names[0], several.join(", "))),
            };
            if values.contains(&BoundValue::Null) {
                vec![joined(
                    [format!("({} IS NULL)", names[0])].into_iter().chain(listed).collect(),
                    " OR ",
                )?]
            } else {
                not_null.chain(listed).collect()
            }
        }
        PartitionBound::Range(from, to) => {
            let ends = [(from, [">=", ">"]), (to, ["<", "<="])].into_iter().filter_map(
                |(values, operators)| {
                    let (finite, operator) = (
                        constants(values),
                        operators[usize::from(values.contains(&BoundValue::Max))],
                    );
                    Some(format!(
                        "({} {operator} {})",
                        joined(names[..finite.len()].to_vec(), ", ")?,
                        joined(finite, ", ")?
                    ))
                },
            );
            not_null.chain(ends).collect()
        }
        PartitionBound::Default => {
            let others =
                catalog.partitions(parent).into_iter().filter(|sibling| sibling.oid != table.oid);
            let others =
                others.filter_map(|sibling| joined(conditions(catalog, sibling)?, " AND "));
            vec![format!("(NOT {})", joined(others.collect(), " OR ")?)]
        }
    })
}
