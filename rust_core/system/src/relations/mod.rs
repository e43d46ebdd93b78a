//! The relations of `pg_catalog` and `information_schema`, which the executor reads like any table.
//!
//! ```text
//! catalog     the snapshot as functions see it   classes      tables, columns, keys, indexes
//! cluster     schemas, the database, roles       types        types, collations, operator classes, casts
//! sequences   sequences and defaults             functions    functions and operators
//! statistics  pg_stats                           information  information_schema
//! extensions  installed and available ones       live         sessions, locks, replicas, shards
//! hints       storage parameters                 usage        pg_stat_user_tables and the like
//! routines    functions and procedures of users  triggers     triggers
//! policies    row security                       partitions   partition keys and bounds
//! viewer      the objects that a role may see
//! ```
//!
//! - They have descriptors (`phantom_query::catalog::system`) but no stored rows.
//!   Rows are generated once per query, from its catalog
//!   snapshot. Only the binder tracks which statement reads which relation.
//! - A relation that neither `MAKERS` nor `usage` knows is empty, because this release has no such objects.
//!   Where an empty result would be wrong, the relation is not listed and using it is `0A000`.
//! - The binder refuses writes to them.

mod catalog;
mod classes;
mod cluster;
mod composites;
mod constraints;
mod domains;
mod extensions;
mod functions;
mod hints;
mod information;

mod inverted;
mod live;
mod partitions;
mod policies;
#[cfg(test)]
mod role_tests;
mod routines;
mod sequences;
mod statistics;
#[cfg(test)]
mod tests;
mod triggers;
mod types;
mod usage;
mod viewer;

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_query::catalog::system::rows::Rows;
use phantom_query::catalog::system::{named, numbers, relation};
use phantom_query::catalog::{CatalogSnapshot, Table};
use phantom_types::functions::extensions::PG_TRGM_MARKER;
use phantom_types::{CatalogView, Definition, EncodedRows, SessionFormat};

pub use catalog::{SystemCatalog, catalog_view};
pub use live::databases::{ARCHIVER, BACKGROUND_WRITER, DATABASES, Usage, databases, idle_process};
use live::labels;
pub use live::replicas::{REPLICATION, SLOTS, ShownReplica, replication, slots};
pub use live::{ACTIVITY, Activity, LockedBy, ShownLock, activity, is_live, locks};
pub use live::{progress, shards};

use classes::{ShownIndex, indexes_of};
use statistics::pg_stats;

/// Makes all rows of a relation.
type Maker = fn(&CatalogSnapshot, &mut Rows) -> Result<()>;

/// The relations that have rows, by name: those of `pg_catalog` begin with `pg_`.
const MAKERS: &[(&str, Maker)] = &[
    ("pg_am", cluster::pg_am),
    ("pg_amop", types::pg_amop),
    ("pg_amproc", types::pg_amproc),
    ("pg_attrdef", sequences::pg_attrdef),
    ("pg_attribute", composites::pg_attribute),
    ("pg_auth_members", cluster::pg_auth_members),
    ("pg_authid", cluster::pg_authid),
    ("pg_available_extensions", extensions::pg_available_extensions),
    ("pg_cast", types::pg_cast),
    ("pg_class", composites::pg_class),
    ("pg_collation", types::pg_collation),
    ("pg_constraint", domains::pg_constraint),
    ("pg_database", cluster::pg_database),
    ("pg_db_role_setting", cluster::pg_db_role_setting),
    ("pg_default_acl", cluster::pg_default_acl),
    ("pg_depend", |catalog, rows| {
        sequences::pg_depend(catalog, rows)?;
        composites::add_dependencies(catalog, rows)
    }),
    ("pg_description", cluster::pg_description),
    ("pg_dist_colocation", shards::pg_dist_colocation),
    ("pg_dist_partition", shards::pg_dist_partition),
    ("pg_dist_shard", shards::pg_dist_shard),
    ("pg_enum", types::pg_enum),
    ("pg_extension", extensions::pg_extension),
    ("pg_group", cluster::pg_group),
    ("pg_index", classes::pg_index),
    ("pg_indexes", classes::pg_indexes),
    ("pg_inherits", partitions::pg_inherits),
    ("pg_init_privs", cluster::pg_init_privs),
    ("pg_language", routines::pg_language),
    ("pg_matviews", classes::pg_matviews),
    ("pg_namespace", cluster::pg_namespace),
    ("pg_opclass", inverted::pg_opclass),
    ("pg_operator", functions::pg_operator),
    ("pg_opfamily", types::pg_opfamily),
    ("pg_partitioned_table", partitions::pg_partitioned_table),
    ("pg_policies", policies::pg_policies),
    ("pg_policy", policies::pg_policy),
    ("pg_proc", functions::pg_proc),
    ("pg_range", types::pg_range),
    ("pg_rewrite", classes::pg_rewrite),
    ("pg_roles", cluster::pg_roles),
    ("pg_seclabel", labels::pg_seclabel),
    ("pg_seclabels", labels::pg_seclabels),
    ("pg_sequence", sequences::pg_sequence),
    ("pg_sequences", sequences::pg_sequences),
    ("pg_shadow", cluster::pg_shadow),
    ("pg_shdescription", cluster::pg_shdescription),
    ("pg_stats", pg_stats),
    ("pg_tables", classes::pg_tables),
    ("pg_tablespace", cluster::pg_tablespace),
    ("pg_trigger", triggers::pg_trigger),
    ("pg_ts_config", types::pg_ts_config),
    ("pg_type", types::pg_type),
    ("pg_user", cluster::pg_user),
    ("pg_views", classes::pg_views),
    ("character_sets", information::character_sets),
    ("check_constraints", information::check_constraints),
    ("column_domain_usage", domains::column_domain_usage),
    ("columns", information::columns),
    ("constraint_column_usage", information::constraint_column_usage),
    ("domain_constraints", domains::domain_constraints),
    ("domains", domains::domains),
    ("information_schema_catalog_name", information::information_schema_catalog_name),
    ("key_column_usage", information::key_column_usage),
    ("parameters", routines::parameters),
    ("referential_constraints", information::referential_constraints),
    ("role_table_grants", information::role_table_grants),
    ("routines", routines::routines),
    ("schemata", information::schemata),
    ("sequences", sequences::sequences_of_schema),
    ("table_constraints", information::table_constraints),
    ("table_privileges", information::table_privileges),
    ("tables", information::tables),
    ("triggered_update_columns", triggers::triggered_update_columns),
    ("triggers", triggers::triggers),
    ("views", information::views),
];

/// The rows of a system relation, from a catalog snapshot.
///
/// # Errors
/// `54000` for a row that is too long.
pub fn rows(catalog: &CatalogSnapshot, oid: u32, format: &SessionFormat) -> Result<EncodedRows> {
    let relation = relation(oid).expect("the binder found it");
    let mut rows = Rows::for_session(relation, format.clone());
    match MAKERS.iter().find(|(name, _)| *name == relation.table.name) {
        Some((_, maker)) => maker(catalog, &mut rows)?,
        None => usage::add_rows(&relation.table.name, catalog, &mut rows)?,
    }
    Ok(rows.finish())
}

/// The index of an OID, that of a primary key or another one, and its table.
fn index(catalog: &CatalogSnapshot, oid: u32) -> Option<(&Arc<Table>, ShownIndex<'_>)> {
    let table = match numbers::table_of_index(oid) {
        Some(table) => catalog.table_by_oid(table)?,
        None => catalog.index_by_oid(oid)?.0,
    };
    let index = indexes_of(table).into_iter().find(|index| index.oid == oid)?;
    Some((table, index))
}

/// An object's COMMENT ON text. `class` names the system catalog that lists the object.
pub fn comment(
    catalog: &CatalogSnapshot,
    class: Option<&str>,
    oid: u32,
    column: i32,
) -> Option<String> {
    let class = class.map(|name| named("pg_catalog", name).map_or(0, |found| found.table.oid));
    if class == Some(numbers::AUTHIDS) {
        return catalog.role_by_oid(oid)?.comment.clone();
    }
    let is_meant = |of: u32| class.is_none_or(|class| class == of);
    if let Some(of) = catalog.enumeration_by_oid(oid).filter(|_| is_meant(numbers::TYPES)) {
        return of.comment.clone().filter(|_| column == 0);
    }
    if let Some(routine) = catalog.routine(oid).filter(|_| is_meant(numbers::ROUTINES)) {
        return routine.comment.clone().filter(|_| column == 0);
    }
    let mut schemas = catalog.schemas().filter(|_| column == 0 && is_meant(numbers::SCHEMAS));
    if let Some((_, schema)) = schemas.find(|(known, _)| *known == oid) {
        return cluster::comment_of_schema(catalog, schema).map(str::to_owned);
    }
    // Most requests name the table that holds the comment, so search it first.
    let own = catalog.table_by_oid(oid).into_iter();
    let mut all = own.chain(catalog.tables()).flat_map(|table| &table.comments);
    let found = all.find(|comment| {
        (comment.oid, i32::from(comment.column)) == (oid, column) && is_meant(comment.class)
    });
    found.map(|comment| comment.text.clone())
}

/// An object's SQL definition.
pub fn definition(
    catalog: &CatalogSnapshot,
    of: Definition,
    names: &CatalogView,
) -> Option<String> {
    match of {
        Definition::Constraint { oid, brief } => {
            let of_table = classes::check_definition(catalog, oid, brief);
            if let Some(check) = of_table.or_else(|| domains::check_definition(catalog, oid, brief))
            {
                return Some(names.named(&check));
            }
            if let Some((table, key)) = catalog.foreign_key_by_oid(oid) {
                let parent = catalog.table_by_oid(key.parent)?;
                let called = names.relation_name(parent.oid)?;
                return Some(classes::foreign_key_definition(table, key, (parent, &called)));
            }
            let of = numbers::table_of_constraint(oid)?;
            let index = index(catalog, of).or_else(|| index(catalog, numbers::index_of(of)));
            index.map(|(_, index)| index.constraint_definition())
        }
        Definition::View(oid) => {
            phantom_sql::bind::view_definition(catalog, catalog.table_by_oid(oid)?)
        }
        Definition::PartitionKey(oid) => {
            partitions::key_definition(catalog.table_by_oid(oid)?).map(|it| names.named(&it))
        }
        Definition::PartitionConstraint(oid) => {
            partitions::constraint_definition(catalog, catalog.table_by_oid(oid)?)
                .map(|it| names.named(&it))
        }
        Definition::Rule(oid) => {
            let view = catalog.table_by_oid(numbers::table_of_constraint(oid)?)?;
            let query = phantom_sql::bind::view_definition(catalog, view)?;
            let name = names.relation_name(view.oid)?;
            Some(format!("CREATE RULE \"_RETURN\" AS\n    ON SELECT TO {name} DO INSTEAD {query}"))
        }
        Definition::Routine(oid, part) => routines::definition(catalog.routine(oid)?, part, names),
        Definition::Trigger { oid, brief } => {
            let (table, trigger) = catalog.trigger_by_oid(oid)?;
            triggers::definition((table, trigger), brief, names)
        }
        Definition::Index { oid, brief } => {
            let (table, mut index) = index(catalog, oid)?;
            let is_hidden = index
                .method
                .hnsw()
                .map_or(names.hides(PG_TRGM_MARKER), |_| names.hides_extension());
            index.qualifier = if is_hidden { "public." } else { "" };
            Some(names.named(&index.definition(table, brief)))
        }
        Definition::IndexColumn { oid, column, brief } => {
            let (table, index) = index(catalog, oid)?;
            let at = usize::from(column).checked_sub(1)?;
            // A column number beyond the index's columns gives an empty text.
            let key = index.shown_keys(table, brief).into_iter().nth(at).unwrap_or_default();
            Some(names.named(&key))
        }
    }
}
