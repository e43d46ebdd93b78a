//! The relations of `pg_catalog` and `information_schema`, which the executor reads like any table.
//!
//! ```text
//! catalog     the snapshot as functions see it   classes      tables, columns, keys, indexes
//! cluster     schemas, the database, roles       types        types, collations, operator classes, casts
//! sequences   sequences and defaults             functions    functions and operators
//! statistics  pg_stats                           selection    the objects that a query asks for
//! extensions  installed and available ones       live         sessions, locks, replicas, shards
//! hints       storage parameters                 text_search  configurations and dictionaries
//! routines    functions and procedures of users  triggers     triggers
//! policies    row security                       partitions   partition keys and bounds
//! owners      dependencies on roles              views        SQL views that a plan scans
//! ```
//!
//! - They have descriptors (`phantom_catalog::system`) but no stored rows.
//!   Rows are generated once per query, from its catalog
//!   snapshot. Only the binder tracks which statement reads which relation.
//! - A view that can be derived from these is SQL, beside the descriptors, and has no code here.
//! - Reading any other relation is an error unless `generate` knows it, or it is declared `empty`.
//! - The binder refuses writes to them.

mod catalog;
mod classes;
mod cluster;
mod composites;
mod constraints;
mod dependencies;
mod domains;
mod extensions;
mod functions;
mod hints;
mod inverted;
mod key_triggers;
mod live;
mod owners;
mod partitions;
mod policies;
mod publications;
#[cfg(test)]
mod role_tests;
mod routines;
mod selection;
mod sequences;
mod statistics;
mod statistics_objects;
#[cfg(test)]
mod tests;
mod text_search;
mod time_zones;
mod triggers;
mod types;
mod views;

pub use catalog::{SystemCatalog, catalog_view};
use classes::{ShownIndex, indexes_of};
pub use live::databases::{ARCHIVER, BACKGROUND_WRITER, DATABASES, Usage, databases, idle_process};
use live::labels;
pub use live::replicas::{
    REPLICATION, SLOT_STATISTICS, SLOT_VIEWS, SLOTS, ShownReplica, replication, slots,
};
pub use live::transport::{ClientCertificate, Encryption, SSL, Transport, ssl};
pub use live::{
    ACTIVITY, Activity, CURSORS, GSSAPI, LockedObject, NOTIFICATION_QUEUES, PREPARED_STATEMENTS,
    ShownLock, activity, gssapi, is_live, locks, notification_queues, progress, shards,
};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_catalog::system::rows::Rows;
use phantom_catalog::system::{named, numbers, relation};
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_functions::builtins::extensions::PG_TRGM_MARKER;
use phantom_types::{CatalogView, Definition, EncodedRows, EvalContext, RowRequest};
use selection::Selection;
use statistics::pg_stats;

/// Generates the rows of a relation.
fn generate(
    name: &str,
    catalog: &Selection<'_>,
    eval: &EvalContext,
    rows: &mut Rows,
) -> Result<()> {
    match name {
        "pg_aggregate" => functions::pg_aggregate(catalog, rows),
        "pg_am" => cluster::pg_am(catalog, rows),
        "pg_amop" => types::pg_amop(catalog, rows),
        "pg_amproc" => types::pg_amproc(catalog, rows),
        "pg_attrdef" => sequences::pg_attrdef(catalog, rows),
        "pg_attribute" => composites::pg_attribute(catalog, rows),
        "pg_auth_members" => cluster::pg_auth_members(catalog, rows),
        "pg_authid" => cluster::pg_authid(catalog, rows),
        "pg_available_extension_versions" => {
            extensions::pg_available_extension_versions(catalog, rows)
        }
        "pg_available_extensions" => extensions::pg_available_extensions(catalog, rows),
        "pg_cast" => types::pg_cast(catalog, rows),
        "pg_class" => composites::pg_class(catalog, rows),
        "pg_collation" => types::pg_collation(catalog, rows),
        "pg_constraint" => domains::pg_constraint(catalog, rows),
        "pg_database" => cluster::pg_database(catalog, rows),
        "pg_db_role_setting" => cluster::pg_db_role_setting(catalog, rows),
        "pg_default_acl" => cluster::pg_default_acl(catalog, rows),
        "pg_depend" => sequences::pg_depend(catalog, rows),
        "pg_description" => cluster::pg_description(catalog, rows),
        "pg_dist_colocation" => shards::pg_dist_colocation(catalog, rows),
        "pg_dist_partition" => shards::pg_dist_partition(catalog, rows),
        "pg_dist_shard" => shards::pg_dist_shard(catalog, rows),
        "pg_enum" => types::pg_enum(catalog, rows),
        "pg_extension" => extensions::pg_extension(catalog, rows),
        "pg_index" => classes::pg_index(catalog, rows),
        "pg_inherits" => partitions::pg_inherits(catalog, rows),
        "pg_init_privs" => cluster::pg_init_privs(catalog, rows),
        "pg_language" => routines::pg_language(catalog, rows),
        "pg_namespace" => cluster::pg_namespace(catalog, rows),
        "pg_opclass" => inverted::pg_opclass(catalog, rows),
        "pg_operator" => functions::pg_operator(catalog, rows),
        "pg_opfamily" => types::pg_opfamily(catalog, rows),
        "pg_partitioned_table" => partitions::pg_partitioned_table(catalog, rows),
        "pg_policy" => policies::pg_policy(catalog, rows),
        "pg_proc" => functions::pg_proc(catalog, rows),
        "pg_publication" => publications::pg_publication(catalog, rows),
        "pg_publication_namespace" => publications::pg_publication_namespace(catalog, rows),
        "pg_publication_rel" => publications::pg_publication_rel(catalog, rows),
        "pg_publication_tables" => publications::pg_publication_tables(catalog, rows),
        "pg_range" => types::pg_range(catalog, rows),
        "pg_rewrite" => classes::pg_rewrite(catalog, rows),
        "pg_seclabel" => labels::pg_seclabel(catalog, rows),
        "pg_sequence" => sequences::pg_sequence(catalog, rows),
        "pg_sequences" => sequences::pg_sequences(catalog, rows),
        "pg_shdepend" => owners::pg_shdepend(catalog, rows),
        "pg_shdescription" => cluster::pg_shdescription(catalog, rows),
        "pg_statistic_ext" => statistics_objects::pg_statistic_ext(catalog, rows),
        "pg_statistic_ext_data" | "pg_stats_ext" | "pg_stats_ext_exprs" => {
            statistics_objects::refuse_data(catalog, name)
        }
        "pg_stats" => pg_stats(catalog, rows),
        "pg_tablespace" => cluster::pg_tablespace(catalog, rows),
        "pg_timezone_abbrevs" => time_zones::pg_timezone_abbrevs(eval, rows),
        "pg_timezone_names" => time_zones::pg_timezone_names(eval, rows),
        "pg_trigger" => triggers::pg_trigger(catalog, rows),
        "pg_ts_config" => text_search::pg_ts_config(rows),
        "pg_ts_config_map" => text_search::pg_ts_config_map(rows),
        "pg_ts_dict" => text_search::pg_ts_dict(rows),
        "pg_ts_parser" => text_search::pg_ts_parser(rows),
        "pg_ts_template" => text_search::pg_ts_template(rows),
        "pg_type" => types::pg_type(catalog, rows),
        _ => Err(Error::internal(format!("system relation {name} has no source of rows"))),
    }
}

/// The rows of a system relation, from a catalog snapshot.
///
/// # Errors
/// `54000` for a row that is too long.
pub fn rows(catalog: &CatalogSnapshot, request: RowRequest<'_>) -> Result<EncodedRows> {
    let relation = relation(request.relation).expect("only system relations are requested");
    if relation.table.is_view() {
        return views::rows(catalog, relation, request);
    }
    if is_live(&relation.table) {
        // A session supplies these rows only to the queries that it runs itself.
        return Err(Error::unsupported(format!("reading {} in this context", relation.table.name)));
    }

    let mut rows = Rows::for_request(relation, request);
    if !relation.is_empty {
        generate(
            &relation.table.name,
            &Selection::new(catalog, relation, request.filters),
            request.eval,
            &mut rows,
        )?;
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
    if class == Some(cluster::DATABASES) {
        return catalog.database_by_oid(oid)?.comment.clone();
    }
    let is_meant = |of: u32| class.is_none_or(|class| class == of);
    if let Some(of) = catalog.user_type_by_oid(oid).filter(|_| is_meant(numbers::TYPES)) {
        return of.comment.clone().filter(|_| column == 0);
    }
    if let Some(found) =
        catalog.database().collations.iter().find(|created| created.collation.oid() == oid)
    {
        return Some(found.comment.clone())
            .filter(|comment| !comment.is_empty() && is_meant(cluster::COLLATIONS));
    }
    if let Some(routine) = catalog.routine(oid).filter(|_| is_meant(numbers::ROUTINES)) {
        return routine.comment.clone().filter(|_| column == 0);
    }
    if let Some(schema) =
        catalog.schema_name(oid).filter(|_| column == 0 && is_meant(numbers::SCHEMAS))
    {
        return cluster::comment_of_schema(catalog, schema).map(str::to_owned);
    }
    if let Some(domain) = catalog.user_type_by_oid(catalog.container_of(oid)) {
        let check = domain.checks.iter().find(|check| check.oid == oid)?;
        return check.comment.clone().filter(|_| column == 0 && is_meant(numbers::CONSTRAINTS));
    }
    let table = catalog.table_by_oid(catalog.container_of(oid))?;
    let found = table.comments.iter().find(|comment| {
        (comment.oid, i32::from(comment.column)) == (oid, column) && is_meant(comment.class)
    });
    found.map(|comment| comment.text.clone())
}

fn constraint_definition(
    catalog: &CatalogSnapshot,
    oid: u32,
    brief: bool,
    names: &CatalogView,
) -> Option<String> {
    let of_table = classes::check_definition(catalog, oid, brief);
    if let Some(check) = of_table.or_else(|| domains::check_definition(catalog, oid, brief)) {
        return Some(names.with_object_names(&check));
    }
    if let Some((table, key)) = catalog.foreign_key_by_oid(oid) {
        let parent = catalog.table_by_oid(key.parent)?;
        let called = names.relation_name(parent.oid)?;
        return Some(constraints::foreign_key_definition(table, key, (parent, &called)));
    }
    let of = numbers::table_of_constraint(oid)?;
    if let Some((_, trigger)) = catalog.trigger_by_oid(of) {
        return trigger
            .constraint
            .as_ref()
            .map(|constraint| format!("TRIGGER{}", constraint.deferral.clause()));
    }
    let index = index(catalog, of).or_else(|| index(catalog, numbers::index_of(of)));
    index.map(|(table, index)| names.with_object_names(&index.constraint_definition(table, brief)))
}

/// An object's SQL definition.
pub fn definition(
    catalog: &CatalogSnapshot,
    of: Definition,
    names: &CatalogView,
) -> Option<String> {
    let query_of = |view, width| phantom_ddl::view_definition(catalog, view, Some(names), width);
    match of {
        Definition::Constraint { oid, brief } => constraint_definition(catalog, oid, brief, names),
        Definition::View(oid) => query_of(catalog.table_by_oid(oid)?, 0),
        Definition::WrappedView(oid, width) => query_of(catalog.table_by_oid(oid)?, width),
        Definition::Statistics(oid) => statistics_objects::definition(catalog, oid, names),
        Definition::StatisticsKeys(oid) => statistics_objects::keys(catalog, oid, names),
        Definition::StatisticsExpression(oid, at) => {
            statistics_objects::expression(catalog, oid, at, names)
        }
        Definition::StatisticsVisibleName(oid) => {
            statistics_objects::visible_name(catalog, oid, names)
        }
        Definition::PartitionKey(oid) => partitions::key_definition(catalog.table_by_oid(oid)?)
            .map(|definition| names.with_object_names(&definition)),
        Definition::PartitionConstraint(oid) => {
            partitions::constraint_definition(catalog, catalog.table_by_oid(oid)?)
                .map(|definition| names.with_object_names(&definition))
        }
        Definition::Rule(oid) => {
            let view = catalog.table_by_oid(numbers::table_of_constraint(oid)?)?;
            let query = query_of(view, 0)?;
            let name = names.relation_name(view.oid)?;
            Some(format!("CREATE RULE \"_RETURN\" AS\n    ON SELECT TO {name} DO INSTEAD {query}"))
        }
        Definition::Routine(oid, part) => {
            routines::definition(catalog, catalog.routine(oid)?, part, names)
        }
        Definition::Trigger { oid, brief } => match catalog.trigger_by_oid(oid) {
            Some((table, trigger)) => triggers::definition((table, trigger), brief, names),
            None => key_triggers::definition(catalog, oid, brief, names),
        },
        Definition::ConflictQuery(oid) => {
            let (table, index) = catalog.index_by_oid(oid)?;
            phantom_ddl::conflict_query_of(table, index)
        }
        Definition::Index { oid, brief } => {
            let (table, mut index) = index(catalog, oid)?;
            let is_hidden = index
                .method
                .hnsw()
                .map_or(names.hides(PG_TRGM_MARKER), |_| names.hides_extension());
            index.qualifier = if is_hidden { "public." } else { "" };
            Some(names.with_object_names(&index.definition(table, brief)))
        }
        Definition::IndexOrder(oid, column) => index(catalog, oid)?.1.order_of(column),
        Definition::IndexColumn { oid, column, brief } => {
            let (table, index) = index(catalog, oid)?;
            let at = usize::from(column).checked_sub(1)?;
            // A column number beyond the index's columns gives an empty text.
            let key = index.shown_keys(table, brief).into_iter().nth(at).unwrap_or_default();
            Some(names.with_object_names(&key))
        }
    }
}
