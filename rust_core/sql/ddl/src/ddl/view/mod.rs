//! CREATE VIEW, and the stored form of a query.

mod layout;
pub(super) mod materialized;
pub(crate) mod print;

use pg_query::DeparseOptions;
use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ViewCheckOption};
use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_binder::bind::access::check_named_tables;
use phantom_binder::bind::query::nested::BoundSelect;
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::stored::constants::{
    DefinitionLiterals, bind_definition, write_literals,
};
use phantom_binder::bind::view::layers::allow_check_option;
use phantom_binder::bind::view::{Definition, columns_of, expand};
use phantom_binder::bind::{BindContext, Binder, node_of, string_of};
use phantom_catalog::{Column, Hint, Table, View, ViewTable};
use phantom_ir::bound::{JoinTree, Query, ROW_KEY, Rows};
use phantom_parser::editor::Editor;
use phantom_statement::Body;
use phantom_statement::schema::{CreateView, SchemaChange};
use phantom_types::{STORED_ROUTINE_SCHEMA, TypeId, is_temporary, quoted};

use super::{hints, table, user_type};

pub(crate) fn create_view(binder: &mut Binder<'_>, create: &protobuf::ViewStmt) -> Result<Body> {
    binder.definition.is_view = true;
    Ok(Body::Schema(SchemaChange::CreateView(Box::new(new_view(binder, create)?))))
}

fn new_view(binder: &mut Binder<'_>, create: &protobuf::ViewStmt) -> Result<CreateView> {
    let range = create.view.as_ref().expect("CREATE VIEW has a name");
    let mut options = hints::parameters(&create.options, true)?;
    let check_option = match create.with_check_option() {
        ViewCheckOption::LocalCheckOption => Some("local"),
        ViewCheckOption::CascadedCheckOption => Some("cascaded"),
        _ => None,
    };
    options.extend(check_option.map(|option| (Hint::CHECK_OPTION.to_owned(), option.to_owned())));
    let node = node_of(create.query.as_deref()).expect("the grammar gives a query");
    if matches!(node, Node::SelectStmt(select) if select.into_clause.is_some()) {
        return Err(Error::unsupported("SELECT INTO in a view"));
    }
    let (view, BoundSelect { query, columns }) = stored_query(binder, node)?;
    allow_options(binder, &query, &options)?;
    if binder.has_parameters() {
        return Err(Error::unsupported("a parameter in CREATE VIEW"));
    }
    let is_permanent = range.relpersistence == "p";
    let mut tables_read =
        view.tables.iter().filter_map(|table| binder.context.catalog.table_by_oid(table.oid));
    let becomes_temporary = is_permanent && tables_read.any(|table| is_temporary(&table.schema));
    let mut range = range.clone();
    if becomes_temporary {
        "t".clone_into(&mut range.relpersistence);
    }
    let name = (table::creation_schema(binder.resolver(), &range)?, range.relname);
    let names: Vec<&str> = create.aliases.iter().filter_map(string_of).collect();
    if names.len() > columns.len() {
        let message = "CREATE VIEW specifies more column names than columns";
        return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
    }
    let mut view_columns: Vec<Column> = Vec::with_capacity(columns.len());
    for (at, column) in columns.iter().enumerate() {
        let name = names.get(at).copied().unwrap_or(&column.name);
        if view_columns.iter().any(|earlier| earlier.name == name) {
            let message = format!("column \"{name}\" specified more than once");
            return Err(Error::new(sqlstate::DUPLICATE_COLUMN, message));
        }
        let ty = if column.ty == TypeId::UNKNOWN { TypeId::TEXT } else { column.ty };
        let (typmod, collation, domain) =
            (column.typmod, column.collation, column.declared.domain());
        view_columns.push(Column { typmod, collation, domain, ..Column::new(name, ty) });
    }

    let bound = binder.context.catalog.table(&name.0, &name.1).cloned();
    if let Some(old) = bound.as_ref().filter(|old| create.replace && old.is_view()) {
        check_columns(binder.resolver(), &old.columns, &view_columns)?;
    }
    let (columns, replaces) = (view_columns, create.replace);
    Ok(CreateView {
        name,
        columns,
        view,
        replaces,
        becomes_temporary,
        bound,
        filling: None,
        hints: hints::on(Hint::TABLE, options).collect(),
        if_not_exists: false,
    })
}

/// Checks that a view with this query can have some options.
fn allow_options(
    binder: &mut Binder<'_>,
    query: &Query,
    options: &[(String, String)],
) -> Result<()> {
    let has_check_option = options.iter().any(|(name, _)| name == Hint::CHECK_OPTION);
    if has_check_option { allow_check_option(binder, query) } else { Ok(()) }
}

/// Checks the options of ALTER VIEW .. SET.
pub(super) fn allow_new_options(
    binder: &mut Binder<'_>,
    view: &Table,
    options: &[protobuf::Node],
) -> Result<()> {
    let range = protobuf::RangeVar {
        schemaname: view.schema.clone(),
        relname: view.name.clone(),
        ..Default::default()
    };
    if let Some((JoinTree::Derived(derived), _)) = expand(binder, &range)?
        && let Rows::Query(nested) = &derived.rows
    {
        allow_options(binder, &nested.query, &hints::parameters(options, true)?)?;
    }
    Ok(())
}

/// Binds the statement's query. Returns its stored form and the bound query.
pub(super) fn stored_query(binder: &mut Binder<'_>, node: &Node) -> Result<(View, BoundSelect)> {
    let (BoundSelect { query, columns }, mut literals) =
        bind_definition(binder, |binder| binder.inner_select(node, true))?;
    check_named_tables(binder)?;
    binder.dependencies.additions |= query.additions();
    // The view's list of tables records the relations that literals name.
    literals.retain(|_, values| values.iter().all(|(ty, _)| *ty != TypeId::REGCLASS));
    let (tables, types) = (seen_tables(binder, &query), user_type::seen_types(binder.resolver()));
    Ok((
        View { text: view_text(binder, &literals)?, tables, types },
        BoundSelect { query, columns },
    ))
}

/// The query of the statement that was bound.
fn view_text(binder: &mut Binder<'_>, literals: &DefinitionLiterals) -> Result<String> {
    let calls = std::mem::take(&mut binder.routines.calls_by_location);
    let statement = with_schemas_and(&binder.context, &mut binder.definition, &calls, literals)?;
    let query = match &statement {
        Node::ViewStmt(create) => node_of(create.query.as_deref()),
        Node::CreateTableAsStmt(create) => node_of(create.query.as_deref()),
        query => Some(query),
    };
    let query = query.expect("the grammar gives a query");
    let text = query.deparse(DeparseOptions::default());
    text.map_err(|error| Error::internal(format!("cannot deparse a query: {error}")))
}

/// The bound statement with every table name qualified, because unqualified names could resolve
/// differently when it is parsed again.
pub(super) fn with_schemas(context: &BindContext<'_>, definition: &mut Definition) -> Result<Node> {
    with_schemas_and(context, definition, &Map::new(), &Map::new())
}

/// Also qualifies the names of these calls, by the OIDs of their routines, and writes the values of literals.
fn with_schemas_and(
    context: &BindContext<'_>,
    definition: &mut Definition,
    calls: &Map<i32, (usize, u32)>,
    literals: &DefinitionLiterals,
) -> Result<Node> {
    let mut editor = Editor::new(context.text)?;
    write_literals(&mut editor, literals, context.eval)?;
    for (at, schema) in std::mem::take(&mut definition.unqualified) {
        editor.insert(at, format!("{}.", quoted(&schema)));
    }
    for (location, (parts, oid)) in calls {
        // A call with special syntax has no name in the text.
        let tokens = editor.name_at(*location, *parts).filter(|span| editor.word(span.end) == "(");
        if let Some((tokens, routine)) = tokens.zip(context.catalog.routine(*oid)) {
            editor.replace(
                tokens,
                format!(" {STORED_ROUTINE_SCHEMA}.\"{oid}\".{}", quoted(&routine.name)),
            );
        }
    }
    let statement = phantom_parser::parse(&editor.finish())?.into_iter().next();
    statement
        .map(|statement| statement.node)
        .ok_or_else(|| Error::internal("rewritten view is empty"))
}

/// The tables that a query reads, with the columns that it uses.
fn seen_tables(binder: &mut Binder<'_>, query: &Query) -> Vec<ViewTable> {
    // The bound query lacks the columns that EXISTS ignores, but the text still names them.
    let mut used = binder
        .range_table
        .first_use
        .keys()
        .map(|(_, relation, attnum)| (*relation, *attnum))
        .collect();
    columns_of(query, &mut used);
    let used: Set<(u32, u16)> = used
        .into_iter()
        .filter_map(|(relation, attnum)| {
            let named = binder
                .range_table
                .tables
                .get(usize::from(relation))
                .map(|relation| (relation.table, attnum));
            named.or_else(|| binder.routines.table_columns.get(&(relation, attnum)).copied())
        })
        .collect();
    let mut tables = std::mem::take(&mut binder.definition.tables);
    for table in &mut tables {
        let columns = used.iter().filter(|(oid, attnum)| *oid == table.oid && *attnum != ROW_KEY);
        table.used.extend(columns.map(|(_, attnum)| *attnum));
        table.used.sort_unstable();
        table.used.dedup();
    }
    tables
}

/// Checks that a replaced view keeps its existing columns.
///
/// # Errors
/// `42P16` if it does not.
fn check_columns(resolver: Resolver<'_>, old: &[Column], new: &[Column]) -> Result<()> {
    let refused = |message: String| Error::new(sqlstate::INVALID_TABLE_DEFINITION, message);
    if new.len() < old.len() {
        return Err(refused("cannot drop columns from view".to_owned()));
    }
    for (old, new) in old.iter().zip(new) {
        if old.name != new.name {
            let names = format!("\"{}\" to \"{}\"", old.name, new.name);
            let hint =
                "Use ALTER VIEW ... RENAME COLUMN ... to change name of view column instead.";
            let message = format!("cannot change name of view column {names}");
            return Err(refused(message).with_hint(hint));
        }
        // The views of earlier releases recorded no domains.
        let loses_domain = old.domain.is_some() && old.domain != new.domain;
        if loses_domain || (old.ty, old.typmod) != (new.ty, new.typmod) {
            let shown = |column: &Column| match column.domain {
                Some(domain) => resolver.type_name(phantom_types::TypeId(domain)),
                None => resolver.type_name_with_modifier(column.ty, column.typmod),
            };
            let types = format!("from {} to {}", shown(old), shown(new));
            let message =
                format!("cannot change data type of view column \"{}\" {types}", old.name);
            return Err(refused(message));
        }
        if old.collation != new.collation && !old.collation.is_default() {
            let names =
                format!("from \"{}\" to \"{}\"", old.collation.name(), new.collation.name());
            return Err(refused(format!(
                "cannot change collation of view column \"{}\" {names}",
                old.name
            )));
        }
    }
    Ok(())
}
