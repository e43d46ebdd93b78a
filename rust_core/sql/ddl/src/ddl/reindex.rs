//! Finds the indexes that REINDEX rebuilds. The control plane gives them new storage, which the core then fills.
//!
//! A table is stored in the order of its primary key, so that key has no index to rebuild.

use std::sync::Arc;

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ReindexObjectType as Kind};
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_binder::bind::access::{check_maintainer, check_owner, check_usage};
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::stored::formulas::formulas_of;
use phantom_binder::bind::{BindContext, Binder, node_of, objects};
use phantom_catalog::{CatalogSnapshot, Index, Table, Term};
use phantom_statement::schema::{Reindex, Step};
use phantom_statement::{Body, Utility};
use phantom_types::{Datum, FIRST_USER_OID, NO_TYPMOD, TypeId, format, is_temporary, quoted};

pub(super) fn bind(binder: &mut Binder<'_>, statement: &protobuf::ReindexStmt) -> Result<Reindex> {
    // The statement's privileges are checked only here, so it must not be cached.
    binder.dependencies.is_single_use = true;
    let catalog = binder.context.catalog;
    let mut bound = Reindex {
        is_concurrent: is_concurrent(&binder.context, &statement.params)?,
        ..Reindex::default()
    };
    let only_index =
        statement.relation.as_ref().filter(|_| statement.kind() == Kind::ReindexObjectIndex);

    let tables = tables_of(binder.resolver(), statement)?;
    let is_of_system = statement.kind() == Kind::ReindexObjectSystem
        || statement.relation.is_some() && tables.iter().any(|table| table.oid < FIRST_USER_OID);
    if bound.is_concurrent && is_of_system {
        return Err(Error::new(
            sqlstate::FEATURE_NOT_SUPPORTED,
            "cannot reindex system catalogs concurrently",
        ));
    }
    let command = if only_index.is_some() { "REINDEX INDEX" } else { "REINDEX TABLE" };
    bound.of_partitioned =
        tables.first().filter(|table| table.partitioning.is_some()).map(|_| command);
    let mut names: Map<u32, &str> = Map::new();
    for table in &tables {
        // A partition's index corresponds to that of its parent, which comes before it.
        let name = match only_index {
            Some(range) if table.oid == tables[0].oid => Some(range.relname.as_str()),
            _ => catalog
                .parent_of(table)
                .and_then(|other| table.name_like(other, names.get(&other.oid)?)),
        };
        names.extend(name.map(|name| (table.oid, name)));
        let is_chosen = |index: &&Index| only_index.is_none() || name == Some(&index.name);
        let indexes: Vec<_> = table.indexes.iter().filter(is_chosen).collect();
        if indexes.is_empty() || table.partitioning.is_some() || table.oid < FIRST_USER_OID {
            continue;
        }

        bound.tables.push(Arc::clone(table));
        bound.indexes.extend(indexes.iter().map(|index| index.oid));
        for index in indexes.into_iter().filter(|index| !index.is_plain()) {
            let formulas = formulas_of(binder, table, index)?;
            bound.formulas.insert((table.oid, index.name.clone()), formulas);
        }
    }
    Ok(bound)
}

/// Binds the REINDEX of a schema or a database as a step for each table. Locking all tables at once could
/// deadlock with any writer.
pub(super) fn table_by_table(
    binder: &mut Binder<'_>,
    statement: &protobuf::ReindexStmt,
) -> Result<Body> {
    let Reindex { tables, is_concurrent, .. } = bind(binder, statement)?;
    let step = |table: &Arc<Table>| {
        let (schema, name) = (quoted(&table.schema), quoted(&table.name));
        Step {
            commits: true,
            ..Step::of(format!("REINDEX (CONCURRENTLY {is_concurrent}) TABLE {schema}.{name}"))
        }
    };
    Ok(Body::Utility(Utility::Vacuum {
        tag: "REINDEX",
        notices: Vec::new(),
        steps: tables.iter().map(step).collect(),
    }))
}

fn is_concurrent(context: &BindContext<'_>, options: &[protobuf::Node]) -> Result<bool> {
    let mut is_concurrent = false;
    for option in options {
        let Some(Node::DefElem(option)) = &option.node else { continue };
        let value = match node_of(option.arg.as_deref()) {
            Some(Node::String(text)) => text.sval.clone(),
            Some(Node::Integer(number)) => number.ival.to_string(),
            _ => "true".to_owned(),
        };
        match option.defname.as_str() {
            "concurrently" => {
                let value = format::read_text(TypeId::BOOL, NO_TYPMOD, &value, context.eval)?;
                is_concurrent = value == Datum::Bool(true);
            }
            "tablespace" if value != "pg_default" => return Err(Error::unsupported("TABLESPACE")),
            "tablespace" | "verbose" => {}
            name => {
                let message = format!("unrecognized REINDEX option \"{name}\"");
                let error = Error::new(sqlstate::SYNTAX_ERROR, message);
                return Err(context.located(option.location, error));
            }
        }
    }
    Ok(is_concurrent)
}

/// Checks that the role owns the statement's target, and returns the tables within it.
fn tables_of(resolver: Resolver<'_>, statement: &protobuf::ReindexStmt) -> Result<Vec<Arc<Table>>> {
    let catalog = resolver.context.catalog;
    let name = &statement.name;
    let mut tables: Vec<_> = match (statement.kind(), &statement.relation) {
        (Kind::ReindexObjectIndex, Some(range)) => {
            if resolver.look_up(range).is_ok() {
                let message = format!("\"{}\" is not an index", range.relname);
                return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
            }
            let mut names = vec![range.schemaname.as_str(), range.relname.as_str()];
            names.retain(|name| !name.is_empty());
            let table = objects::indexed_table(resolver, &names)?;
            check_usage(resolver, &table.schema)?;
            check_maintainer(resolver.context, &table, "index", &range.relname)?;
            with_partitions(catalog, &table)
        }
        // The whole statement has checked the privileges. The table may have been dropped since.
        (_, Some(range)) if resolver.context.step_kind().is_some() => {
            catalog.table(&range.schemaname, &range.relname).into_iter().cloned().collect()
        }
        (_, Some(range)) => {
            let table = resolver.look_up(range).map_err(|error| error.with_position(0))?;
            check_maintainer(resolver.context, &table, table.kind(), &table.name)?;
            with_partitions(catalog, &table)
        }
        (Kind::ReindexObjectSchema, None) => {
            if !catalog.has_schema(name) {
                let message = format!("schema \"{name}\" does not exist");
                return Err(Error::new(sqlstate::INVALID_SCHEMA_NAME, message));
            }
            check_owner(resolver.context, catalog.access_of_schema(name).owner, "schema", name)?;
            catalog.tables_with(Term::Schema(name.clone())).cloned().collect()
        }
        (kind, None) if name.is_empty() || name == resolver.context.database() => {
            check_owner(
                resolver.context,
                catalog.database().access.owner,
                "database",
                resolver.context.database(),
            )?;
            catalog.tables().filter(|_| kind != Kind::ReindexObjectSystem).cloned().collect()
        }
        _ => {
            let message = "can only reindex the currently open database";
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        }
    };
    let temporary_schema = resolver.context.settings.temporary_schema().to_string();
    tables.retain(|table| !is_temporary(&table.schema) || table.schema == temporary_schema);
    Ok(tables)
}

fn with_partitions(catalog: &CatalogSnapshot, table: &Arc<Table>) -> Vec<Arc<Table>> {
    catalog.partition_tree(table).into_iter().cloned().collect()
}
