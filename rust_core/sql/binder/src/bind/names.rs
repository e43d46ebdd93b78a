//! Names: the database, missing system catalogs, columns, and default names for result columns.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AExprKind, MinMaxOp, SqlValueFunctionOp, SubLinkType};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{Declared, NO_COLOCATION, Table, system};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_parser::unsupported;
use phantom_statement::Body;
use phantom_statement::schema::SchemaChange;

use super::routines::bound_names;
use super::scope::{FromItem, Scope};
use super::{
    BindContext, Binder, NO_LOCATION, RangeTable, TypedExpr, newer_columns, node_of, strings_of,
    system_columns,
};

/// PostgreSQL's system columns, which are unsupported here.
pub const SYSTEM_COLUMNS: [&str; 6] = ["tableoid", "cmax", "xmax", "cmin", "xmin", "ctid"];

/// Refuses an unsupported system catalog by name, instead of treating it as empty.
pub fn refuse_system_catalog(schema: &str, name: &str) -> Result<()> {
    let is_storage = (schema == "pg_toast" && name.starts_with("pg_toast_"))
        || (schema == "pg_catalog" && name.starts_with("pg_") && name.ends_with("_index"));
    if is_storage || unsupported::is_system_relation(schema, name) {
        return Err(Error::unsupported(format!("system catalog {schema}.{name}")));
    }
    Ok(())
}

/// Refuses writes and locks on system catalogs.
///
/// # Errors
/// `42501`; `0A000` for row locks and a superuser's writes, which PostgreSQL allows.
pub(super) fn refuse_system_writes(context: &BindContext<'_>, body: &Body) -> Result<()> {
    let refused = |name: &str| {
        let message = format!("permission denied: \"{name}\" is a system catalog");
        Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message))
    };
    match body {
        Body::Query(planned) => {
            let is_system_schema = |table: &&Arc<Table>| table.colocation == NO_COLOCATION;
            if let Some(table) = planned.written_tables().find(is_system_schema) {
                let catalog = context.catalog;
                if catalog.role(context.role).is_some_and(|role| catalog.is_superuser(role.oid)) {
                    return Err(Error::unsupported(format!(
                        "writing system catalog {}",
                        table.name
                    )));
                }
                return refused(&table.name);
            }
            let mut locked = planned.locks.iter();
            let locked = locked.find_map(|lock| {
                let table =
                    planned.tables.get(usize::from(lock.relation)).filter(is_system_schema)?;
                Some(format!("{} of system catalog {}", lock.strength, table.name))
            });
            locked.map_or(Ok(()), |what| Err(Error::unsupported(what)))
        }
        // The handler of a delegated statement refuses them, after the errors that PostgreSQL reports.
        Body::Schema(change) if !matches!(change, SchemaChange::Delegated(_)) => {
            let mut names = change.names().into_iter();
            let found = names.find(|(schema, name)| system::named(schema, name).is_some());
            found.map_or(Ok(()), |(_, name)| refused(&name))
        }
        // The statements that these run are bound, and so checked, separately.
        Body::Schema(_)
        | Body::Copy(_)
        | Body::Declare(_)
        | Body::Empty
        | Body::Lock(_)
        | Body::Staged(_)
        | Body::Utility(_) => Ok(()),
    }
}

/// Splits a qualified name into its optional schema and its name.
///
/// # Errors
/// `0A000` for another database, `42601` for too many dotted parts.
pub fn qualified<'a>(words: &[&'a str], database: &str) -> Result<(Option<&'a str>, &'a str)> {
    match *words {
        [name] => Ok((None, name)),
        [schema, name] => Ok((Some(schema), name)),
        [named_database, schema, name] if named_database == database => Ok((Some(schema), name)),
        [_, _, _] => {
            let shown = words.join(".");
            let message = format!("cross-database references are not implemented: {shown}");
            Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message))
        }
        _ => {
            let shown = words.join(".");
            let message = format!("improper qualified name (too many dotted names): {shown}");
            Err(Error::new(sqlstate::SYNTAX_ERROR, message))
        }
    }
}

impl RangeTable {
    /// The position of a column's first reference, preferring one outside aggregates.
    pub(super) fn used_at(&self, relation: u16, attnum: u16) -> i32 {
        let place = |inside| self.first_use.get(&(inside, relation, attnum)).copied();
        place(false).or_else(|| place(true)).unwrap_or(NO_LOCATION)
    }
}

impl Binder<'_> {
    /// Resolves a column reference.
    pub(super) fn column_reference(&mut self, column: &protobuf::ColumnRef) -> Result<TypedExpr> {
        let fields = strings_of(&column.fields);

        // The only field that is not a name is `*`.
        if fields.len() != column.fields.len() {
            let (schema, table) =
                self.at(column.location, qualified(&fields, self.context.database()))?;
            self.at(column.location, self.qualified_item(schema, table))?;
            return Err(
                self.unsupported(column.location, format!("whole-row reference to \"{table}\""))
            );
        }

        let bound = match fields.as_slice() {
            [name] => self.bare_column(name),
            [table, name] => self.qualified_column(None, table, name),
            [schema, table, name] => self.qualified_column(Some(schema), table, name),
            [database, schema, table, name] if *database == self.context.database() => {
                self.qualified_column(Some(schema), table, name)
            }
            [_, _, _, _] => Err(Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                format!("cross-database references are not implemented: {}", fields.join(".")),
            )),
            _ => Err(Error::new(
                sqlstate::SYNTAX_ERROR,
                format!("improper qualified name (too many dotted names): {}", fields.join(".")),
            )),
        };

        if self.level.is_table_expression() && fields.last() == Some(&"tableoid") {
            // It would be stored as a constant, which is wrong for a new table, a child and a restored table.
            return Err(self.unsupported(
                column.location,
                "tableoid in a constraint, an index or a generated column",
            ));
        }

        // The name may also be that of a routine's variable, or of a whole row.
        let bound = self.column_or_variable(&fields, bound);
        let bound = bound.map_err(|error| self.unless_row(fields.last().copied(), error));
        let bound = self.at(column.location, bound)?;
        self.note_use(&bound, column.location);
        bound_names::note_reference(self, &fields, &bound);
        self.note_column(&fields, column.location, &bound);
        Ok(bound)
    }

    /// Records the position of a column's first reference.
    pub(super) fn note_use(&mut self, expr: &Expr, location: i32) {
        if let ExprKind::Column { relation, attnum } = expr.kind {
            let place = (self.level.inside_aggregate, relation, attnum);
            self.range_table.first_use.entry(place).or_insert(location);
            if !self.level.is_table_expression() {
                self.seen.columns.read.insert((relation, attnum));
            }
        }
    }

    /// The scopes that names are looked up in, the nearest first.
    pub(super) fn scopes(&self) -> impl Iterator<Item = &Scope> {
        let outer = self.outer.levels.iter().rev().map(|level| &level.scope);
        std::iter::once(&self.level.scope)
            .chain(outer)
            .chain(self.variables().map(|variables| &variables.scope))
    }

    fn bare_column(&self, name: &str) -> Result<TypedExpr> {
        for scope in self.scopes() {
            if let Some(found) = scope.unqualified_column(name)? {
                return Ok(found);
            }
            if name == "tableoid"
                && let Some(oid) = scope.table_oid()?
            {
                return Ok(oid.into());
            }
        }
        if let Some(newer) = self
            .scopes()
            .flat_map(|scope| &scope.items)
            .find_map(|item| newer_columns::value(item, name))
        {
            return Ok(newer.into());
        }
        if SYSTEM_COLUMNS.contains(&name) && self.scopes().any(|scope| !scope.items.is_empty()) {
            return system_columns::bare(self, name)?
                .map(TypedExpr::from)
                .ok_or_else(|| Error::unsupported(format!("system column \"{name}\"")));
        }
        if let Some(item) = self.scopes().find_map(|scope| scope.item(name)) {
            return match item.columns.as_slice() {
                [column] if item.is_scalar => Ok(column.value.clone()),
                _ => Err(Error::unsupported(format!("whole-row reference to \"{name}\""))),
            };
        }
        let message = format!("column \"{name}\" does not exist");
        Err(Error::new(sqlstate::UNDEFINED_COLUMN, message))
    }

    /// The FROM item that a qualifier names.
    ///
    /// # Errors
    /// `42P01` if there is none.
    pub(super) fn qualified_item(&self, schema: Option<&str>, table: &str) -> Result<&FromItem> {
        let schema = schema.map(|schema| self.context.resolve_schema_alias(schema));
        // A view was checked at its creation, and its tables may have moved since.
        let is_in_schema = |item: &&FromItem| {
            schema.is_none_or(|schema| {
                item.schema
                    .as_ref()
                    .is_some_and(|candidate| candidate == schema || !self.source.views.is_empty())
            })
        };
        let found = self.scopes().find_map(|scope| scope.item(table).filter(is_in_schema));
        let Some(item) = found else {
            let mut items = self.scopes().flat_map(|scope| &scope.items);
            let hidden = items.find(|item| {
                item.aliased && item.table.as_ref().is_some_and(|candidate| candidate.name == table)
            });
            return Err(match hidden {
                Some(hidden) => Error::new(
                    sqlstate::UNDEFINED_TABLE,
                    format!("invalid reference to FROM-clause entry for table \"{table}\""),
                )
                .with_hint(format!(
                    "Perhaps you meant to reference the table alias \"{}\".",
                    hidden.name
                )),
                None if self.outer.hidden_names.iter().any(|beside| beside == table) || self.is_in_named_join(table) => Error::new(
                    sqlstate::UNDEFINED_TABLE,
                    format!("invalid reference to FROM-clause entry for table \"{table}\""),
                )
                .with_hint(format!(
                    "There is an entry for table \"{table}\", but it cannot be referenced from this \
                     part of the query."
                )),
                None => Error::new(
                    sqlstate::UNDEFINED_TABLE,
                    format!("missing FROM-clause entry for table \"{table}\""),
                ),
            });
        };
        Ok(item)
    }

    /// Whether the alias of a join hides an item of this name.
    fn is_in_named_join(&self, name: &str) -> bool {
        let has_name = |relation| {
            self.range_table.entries.get(relation).is_some_and(|range| range.name == name)
        };
        self.scopes().any(|scope| {
            scope.items.iter().any(|item| item.is_join) && scope.relations.iter().any(has_name)
        })
    }

    fn qualified_column(&self, schema: Option<&str>, table: &str, name: &str) -> Result<TypedExpr> {
        let item = self.qualified_item(schema, table)?;
        if let Some(column) = item.column(name)? {
            return Ok(column);
        }
        let system_column = match name {
            "tableoid" => item.table_oid()?,
            "ctid" if self.context.settings.is_applying_changes() => item.row_key(),
            _ => {
                newer_columns::value(item, name).or_else(|| system_columns::value(self, item, name))
            }
        };
        system_column.map(TypedExpr::from).ok_or_else(|| {
            if SYSTEM_COLUMNS.contains(&name) {
                return Error::unsupported(format!("system column \"{table}.{name}\""));
            }
            let schemas = self.context.settings.path().iter();
            let takes_row = schemas
                .flat_map(|schema| self.context.catalog.routines(schema, name))
                .filter_map(|routine| routine.inputs().next())
                .any(|first| matches!(first.declared, Declared::Row(_)));
            if takes_row || OF_ROWS.contains(&name) {
                return Error::unsupported(format!("a call written as {table}.{name}"))
                    .with_hint(format!("Write {name}({table})."));
            }
            let message = format!("column {table}.{name} does not exist");
            Error::new(sqlstate::UNDEFINED_COLUMN, message)
        })
    }
}

/// The functions of one row, which PostgreSQL also calls as `table.function`.
const OF_ROWS: [&str; 12] = [
    "array_agg",
    "concat",
    "count",
    "json_agg",
    "jsonb_agg",
    "pg_column_size",
    "pg_typeof",
    "quote_literal",
    "quote_nullable",
    "row_to_json",
    "to_json",
    "to_jsonb",
];

/// The name of an unnamed result column (PostgreSQL's `FigureColname`).
pub(super) fn column_name(node: &Node) -> String {
    figure(node).map_or_else(|| "?column?".to_owned(), |(name, _)| name)
}

/// The name of an index expression's column (PostgreSQL's `FigureIndexColname`).
pub fn key_name(node: &Node) -> String {
    figure(node).map_or_else(|| "expr".to_owned(), |(name, _)| name)
}

/// A name and whether it is a strong one; a cast gives its type's name only where its operand has
/// no strong one.
fn figure(node: &Node) -> Option<(String, bool)> {
    let strong = |name: &str| Some((name.to_owned(), true));
    match node {
        Node::ColumnRef(column) => strings_of(&column.fields).last().and_then(|name| strong(name)),
        Node::FuncCall(call) => strings_of(&call.funcname).last().and_then(|name| strong(name)),
        Node::AExpr(expr) if expr.kind() == AExprKind::AexprNullif => strong("nullif"),
        Node::GroupingFunc(_) => strong("grouping"),
        Node::MergeSupportFunc(_) => strong("merge_action"),
        Node::TypeCast(cast) => {
            let operand = node_of(cast.arg.as_deref()).and_then(figure);
            if operand.as_ref().is_some_and(|(_, strong)| *strong) {
                return operand;
            }
            let names = cast.type_name.as_ref().map_or_default(|ty| strings_of(&ty.names));
            names.last().map(|name| ((*name).to_owned(), false))
        }
        Node::CollateClause(collate) => node_of(collate.arg.as_deref()).and_then(figure),
        Node::CaseExpr(case) => {
            let otherwise = node_of(case.defresult.as_deref()).and_then(figure);
            if otherwise.as_ref().is_some_and(|(_, strong)| *strong) {
                return otherwise;
            }
            Some(("case".to_owned(), false))
        }
        Node::AIndirection(of) => match strings_of(&of.indirection).last() {
            Some(field) => strong(field),
            None => node_of(of.arg.as_deref()).and_then(figure),
        },
        Node::AArrayExpr(_) => strong("array"),
        Node::RowExpr(_) => strong("row"),
        Node::CoalesceExpr(_) => strong("coalesce"),
        Node::SubLink(link) => match link.sub_link_type() {
            SubLinkType::ExistsSublink => strong("exists"),
            SubLinkType::ArraySublink => strong("array"),
            SubLinkType::ExprSublink => {
                let Some(Node::SelectStmt(select)) = node_of(link.subselect.as_deref()) else {
                    return None;
                };
                let Some(Node::ResTarget(target)) = node_of(select.target_list.first()) else {
                    return None;
                };
                if !target.name.is_empty() {
                    return strong(&target.name);
                }
                node_of(target.val.as_deref()).and_then(figure)
            }
            _ => None,
        },
        Node::MinMaxExpr(extreme) => {
            strong(if extreme.op() == MinMaxOp::IsGreatest { "greatest" } else { "least" })
        }
        Node::SqlvalueFunction(function) => strong(sql_value_function_name(function.op())),
        other => super::expr::sql_json::name_of(other).and_then(strong),
    }
}

/// The name of a function that is written without parentheses.
pub(super) fn sql_value_function_name(op: SqlValueFunctionOp) -> &'static str {
    match op {
        SqlValueFunctionOp::SvfopCurrentDate => "current_date",
        SqlValueFunctionOp::SvfopCurrentTime | SqlValueFunctionOp::SvfopCurrentTimeN => {
            "current_time"
        }
        SqlValueFunctionOp::SvfopCurrentTimestamp | SqlValueFunctionOp::SvfopCurrentTimestampN => {
            "current_timestamp"
        }
        SqlValueFunctionOp::SvfopLocaltime | SqlValueFunctionOp::SvfopLocaltimeN => "localtime",
        SqlValueFunctionOp::SvfopLocaltimestamp | SqlValueFunctionOp::SvfopLocaltimestampN => {
            "localtimestamp"
        }
        SqlValueFunctionOp::SvfopCurrentRole => "current_role",
        SqlValueFunctionOp::SvfopCurrentUser => "current_user",
        SqlValueFunctionOp::SvfopUser => "user",
        SqlValueFunctionOp::SvfopSessionUser => "session_user",
        SqlValueFunctionOp::SvfopCurrentCatalog => "current_catalog",
        SqlValueFunctionOp::SvfopCurrentSchema => "current_schema",
        SqlValueFunctionOp::SqlvalueFunctionOpUndefined => "?column?",
    }
}
