//! Statistics objects in `pg_statistic_ext`, and their definitions.

use phantom_base::{Error, Result};
use phantom_catalog::system::rows::{Cell, Rows, texts};
use phantom_catalog::{CatalogSnapshot, StatisticsObject, Table};
use phantom_types::{CatalogView, quoted};

use super::selection::Selection;

/// The kinds that a statement can name, by their letters.
const KINDS: [(char, &str); 3] = [('d', "ndistinct"), ('f', "dependencies"), ('m', "mcv")];

pub fn pg_statistic_ext(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    for table in catalog.tables() {
        for object in &table.statistics {
            let kinds: Vec<String> = object.kinds.chars().map(String::from).collect();
            let expressions: Vec<String> = object
                .expressions
                .iter()
                .map(|expression| expression.formula.text(table, false))
                .collect();
            let expressions = (!expressions.is_empty()).then(|| expressions.join(", "));
            rows.add(&[
                ("oid", object.oid.into()),
                ("stxrelid", table.oid.into()),
                ("stxname", (&object.name).into()),
                ("stxnamespace", catalog.schema_oid(&object.schema).unwrap_or_default().into()),
                ("stxowner", object.owner.into()),
                ("stxstattarget", object.target.into()),
                ("stxkeys", Cell::Numbers(object.columns.iter().copied().map(i64::from).collect())),
                ("stxkind", texts(&kinds)),
                ("stxexprs", expressions.as_ref().into()),
            ])?;
        }
    }
    Ok(())
}

/// ANALYZE computes nothing for these objects. So the relations of their data are empty only until it has run.
pub fn refuse_data(catalog: &Selection<'_>, relation: &str) -> Result<()> {
    let mut analyzed = catalog.tables().filter(|table| catalog.statistics(table).is_some());
    match analyzed.find_map(|table| table.statistics.iter().find(|object| object.target != 0)) {
        Some(_) => {
            Err(Error::unsupported(format!("the data of extended statistics in {relation}")))
        }
        None => Ok(()),
    }
}

fn find(catalog: &CatalogSnapshot, oid: u32) -> Option<(&Table, &StatisticsObject)> {
    let table: &Table = catalog.table_by_oid(catalog.container_of(oid))?;
    Some((table, table.statistics.iter().find(|object| object.oid == oid)?))
}

/// The statement that creates an object.
pub fn definition(catalog: &CatalogSnapshot, oid: u32, names: &CatalogView) -> Option<String> {
    let (table, object) = find(catalog, oid)?;
    let kinds = KINDS.iter().filter(|(letter, _)| object.kinds.contains(*letter));
    let kinds: Vec<&str> = kinds.map(|(_, name)| *name).collect();
    let is_default = kinds.is_empty() || kinds.len() == KINDS.len();
    Some(format!(
        "CREATE STATISTICS {}.{}{} ON {} FROM {}",
        quoted(&object.schema),
        quoted(&object.name),
        if is_default { String::new() } else { format!(" ({})", kinds.join(", ")) },
        keys(catalog, oid, names)?,
        names.relation_name(table.oid)?,
    ))
}

/// The list of an object's columns and expressions.
pub fn keys(catalog: &CatalogSnapshot, oid: u32, names: &CatalogView) -> Option<String> {
    let (table, object) = find(catalog, oid)?;
    let columns = object
        .columns
        .iter()
        .filter_map(|attnum| table.column(*attnum))
        .map(|column| quoted(&column.name));
    let expressions = object
        .expressions
        .iter()
        .map(|expression| names.with_object_names(&expression.text(table, true)));
    Some(columns.chain(expressions).collect::<Vec<_>>().join(", "))
}

/// An object's expression at a position.
pub fn expression(
    catalog: &CatalogSnapshot,
    oid: u32,
    at: usize,
    names: &CatalogView,
) -> Option<String> {
    let (table, object) = find(catalog, oid)?;
    Some(names.with_object_names(&object.expressions.get(at)?.formula.text(table, false)))
}

/// An object's name, which is empty unless the search path finds the object.
pub fn visible_name(catalog: &CatalogSnapshot, oid: u32, names: &CatalogView) -> Option<String> {
    let (_, object) = find(catalog, oid)?;
    let has_name = |schema: &&String| {
        catalog.holder(&StatisticsObject::names_of(schema), &object.name).is_some()
    };
    let is_visible = match names.path() {
        Some(path) => path.iter().find(has_name) == Some(&object.schema),
        None => object.schema == "public",
    };
    Some(if is_visible { object.name.clone() } else { String::new() })
}
