//! CREATE TABLE AS and SELECT INTO: creates a table with a query's columns, then inserts its rows,
//! in one transaction.

use pg_query::DeparseOptions;
use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ObjectType};
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::access::check_named_tables;
use phantom_binder::bind::query::nested::BoundSelect;
use phantom_binder::bind::scope::RangeColumn;
use phantom_binder::bind::temporary::on_commit;
use phantom_binder::bind::view::Definition;
use phantom_binder::bind::{BindContext, Binder, node_of, strings_of};
use phantom_catalog::{Column, Hint, Inheritance};
use phantom_statement::Body;
use phantom_statement::dependencies::Dependencies;
use phantom_statement::schema::{CreateTable, SchemaChange, Step};
use phantom_types::{FIRST_USER_OID, TypeId, quoted};

use super::table::refuse_absent_options;
use super::{table, view};
use crate::ddl::view::materialized;

/// CREATE TABLE .. AS.
pub(crate) fn create_table_as(
    binder: &mut Binder<'_>,
    create: &protobuf::CreateTableAsStmt,
) -> Result<Body> {
    if create.objtype() != ObjectType::ObjectTable {
        return materialized::create_materialized(binder, create);
    }
    let into = create.into.as_ref().expect("the statement has INTO");
    let query = node_of(create.query.as_deref()).expect("the grammar gives a query");
    table_of_query(binder, query, into, create.if_not_exists)
}

/// SELECT .. INTO.
pub(crate) fn select_into(binder: &mut Binder<'_>, select: &protobuf::SelectStmt) -> Result<Body> {
    let into = select.into_clause.as_ref().expect("SELECT has INTO");
    let query = protobuf::SelectStmt { into_clause: None, ..select.clone() };
    table_of_query(binder, &Node::SelectStmt(Box::new(query)), into, false)
}

/// The table's column for a column of the query.
fn stored_column(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    name: &str,
    column: &RangeColumn,
) -> Result<Column> {
    let ty = if column.ty == TypeId::UNKNOWN { TypeId::TEXT } else { column.ty };
    if ty == TypeId::VOID {
        let message = format!("column \"{name}\" has pseudo-type void");
        return Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message));
    }
    let (mut typmod, domain) = (column.typmod, column.declared.domain());
    if let Some(declared) = domain.and_then(|domain| context.catalog.domain_column(domain)) {
        typmod = declared.typmod;
        dependencies.add_type(context.catalog, declared.declared_type());
    }
    Ok(Column { typmod, collation: column.collation, domain, ..Column::new(name, ty) })
}

fn table_of_query(
    binder: &mut Binder<'_>,
    query: &Node,
    into: &protobuf::IntoClause,
    if_not_exists: bool,
) -> Result<Body> {
    let range = into.rel.as_ref().expect("INTO names a table");
    let like = protobuf::CreateStmt {
        options: into.options.clone(),
        tablespacename: into.table_space_name.clone(),
        access_method: into.access_method.clone(),
        ..protobuf::CreateStmt::default()
    };
    refuse_absent_options(&like)?;

    // The query is bound here only for its columns.
    let BoundSelect { columns, .. } = binder.inner_select(query, true)?;
    check_named_tables(binder)?;
    if binder.has_parameters() && !binder.routines.has_variables() {
        return Err(Error::unsupported("a parameter in CREATE TABLE AS"));
    }

    let name = (table::creation_schema(binder.resolver(), range)?, range.relname.clone());
    let on_commit = on_commit(into.on_commit(), &name.0)?;
    let exists = binder.context.catalog.table(&name.0, &name.1).is_some();
    let is_skipped = exists && if_not_exists;

    // Derive the table's columns. Explicit names replace the leading ones.
    let renamed = strings_of(&into.col_names);
    if renamed.len() > columns.len() {
        let message = "too many column names were specified";
        return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
    }
    let mut table_columns: Vec<Column> = Vec::with_capacity(columns.len());
    for (at, column) in columns.iter().enumerate() {
        let name = renamed.get(at).copied().unwrap_or(&column.name);
        if !is_skipped && table_columns.iter().any(|earlier| earlier.name == name) {
            let message = format!("column \"{name}\" specified more than once");
            return Err(Error::new(sqlstate::DUPLICATE_COLUMN, message));
        }
        table_columns.push(stored_column(&binder.context, &mut binder.dependencies, name, column)?);
    }

    // A later step fills the table with INSERT.
    let mut steps = Vec::new();
    let mut hints =
        super::hints::with_persistence(super::hints::of_new_table(&like.options)?, range);
    if !into.skip_data && !is_skipped {
        let text = query_text(&binder.context, &mut binder.definition)?;
        let table = format!("{}.{}", quoted(&name.0), quoted(&name.1));
        steps.push(Step::of(format!("INSERT INTO {table} {text}")));
        if binder.range_table.tables.iter().any(|relation| relation.table < FIRST_USER_OID) {
            hints.extend(super::hints::on(
                Hint::TABLE,
                vec![(Hint::UNLISTED.to_owned(), String::new())],
            ));
            steps.push(Step::of(format!("ALTER TABLE {table} RESET (\"{}\")", Hint::UNLISTED)));
        }
    }

    Ok(Body::Schema(SchemaChange::CreateTable(CreateTable {
        prefixes: phantom_catalog::KeyPrefixes::default(),
        search_mapping: None,
        like: Vec::new(),
        comments: Vec::new(),
        hints,
        is_invalid: false,
        partitioning: None,
        inheritance: Inheritance::default(),
        statistics: Vec::new(),
        name,
        columns: table_columns,
        primary_key: Vec::new(),
        primary_key_name: String::new(),
        sequences: Vec::new(),
        indexes: Vec::new(),
        checks: Vec::new(),
        foreign_keys: Vec::new(),
        of_query: Some(steps),
        if_not_exists,
        on_commit,
        position: 0,
    })))
}

/// The text of the bound query, with qualified table names. It runs after the new table exists,
/// which could otherwise hide a table that the query reads.
fn query_text(context: &BindContext<'_>, definition: &mut Definition) -> Result<String> {
    let query = match view::with_schemas(context, definition)? {
        Node::CreateTableAsStmt(create) => create.query.and_then(|query| query.node),
        Node::SelectStmt(select) => {
            let query = protobuf::SelectStmt { into_clause: None, ..*select };
            Some(Node::SelectStmt(Box::new(query)))
        }
        _ => None,
    };
    let query = query.ok_or_else(|| Error::internal("CREATE TABLE AS has no query"))?;
    let text = query.deparse(DeparseOptions::default());
    text.map_err(|error| Error::internal(format!("cannot deparse a query: {error}")))
}
