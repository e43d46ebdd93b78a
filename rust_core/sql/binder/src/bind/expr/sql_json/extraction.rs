//! `JSON_EXISTS`, `JSON_VALUE`, `JSON_QUERY` and `JSON_TABLE`.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{
    self, JsonBehavior, JsonBehaviorType as Behavior, JsonExprOp, JsonQuotes, JsonTableColumnType,
    JsonWrapper,
};
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_functions::catalog::JSON_TABLE;
use phantom_ir::bound::{Expr, JoinTree, Rows, SetCall};
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::{
    assignment_cast, call, cast, document, document_part, has_format, is_json_type, is_string,
    required, returned_type, text,
};
use crate::bind::expr::int4;
use crate::bind::query::rows::column;
use crate::bind::scope::{RangeColumn, Scope};
use crate::bind::{Binder, node_of};

/// PostgreSQL's limit on the columns of a function in FROM.
const COLUMNS_MAX: usize = 1_664;

/// The clauses of a function or a column. The module of the same name in `phantom_types` knows the modes.
struct Extraction<'n> {
    mode: &'static str,
    path: Expr,
    ty: TypeId,
    typmod: i32,
    on_empty: Option<&'n JsonBehavior>,
    on_error: Option<&'n JsonBehavior>,
}

impl Extraction<'_> {
    fn plain(mode: &'static str) -> Self {
        Self {
            mode,
            path: Expr::null(TypeId::JSONPATH),
            ty: TypeId::INT4,
            typmod: NO_TYPMOD,
            on_empty: None,
            on_error: None,
        }
    }

    fn into_arguments(self, binder: &mut Binder<'_>) -> Result<Vec<Expr>> {
        let results = [
            self.result(binder, self.on_empty, "EMPTY")?,
            self.result(binder, self.on_error, "ERROR")?,
        ];
        let typmod = int4(self.typmod);
        let mut arguments =
            vec![text(self.mode), cast(binder, self.path, TypeId::JSONPATH)?, typmod];
        for result in results {
            arguments
                .extend([Expr::truth(result.is_some()), result.unwrap_or(Expr::null(self.ty))]);
        }
        Ok(arguments)
    }

    /// The value of ON EMPTY or ON ERROR; `None` for ERROR.
    fn result(
        &self,
        binder: &mut Binder<'_>,
        clause: Option<&JsonBehavior>,
        event: &str,
    ) -> Result<Option<Expr>> {
        let is_query = !matches!(self.mode, "exists" | "value" | "rows");
        let value = match (self.mode, clause.map(JsonBehavior::btype)) {
            (_, Some(Behavior::JsonBehaviorError)) => return Ok(None),
            ("exists", None | Some(Behavior::JsonBehaviorFalse)) => self.truth(false),
            ("exists", Some(Behavior::JsonBehaviorTrue)) => self.truth(true),
            (_, None)
            | ("exists", Some(Behavior::JsonBehaviorUnknown))
            | ("rows", Some(Behavior::JsonBehaviorEmptyArray)) => Expr::null(self.ty),
            ("exists" | "rows", _) => return Err(invalid_behavior(event)),
            (_, Some(Behavior::JsonBehaviorNull)) => Expr::null(self.ty),
            (_, Some(Behavior::JsonBehaviorEmptyArray)) if is_query => {
                text(if self.ty.is_array() { "{}" } else { "[]" })
            }
            (_, Some(Behavior::JsonBehaviorEmptyObject)) if is_query => text("{}"),
            (_, Some(Behavior::JsonBehaviorDefault)) => default_value(binder, required(clause))?,
            _ => return Err(invalid_behavior(event)),
        };
        assignment_cast(binder, value, self.ty, self.typmod).map(Some)
    }

    fn truth(&self, value: bool) -> Expr {
        if is_json_type(self.ty) { text(&value.to_string()) } else { Expr::truth(value) }
    }
}

fn invalid_behavior(event: &str) -> Error {
    Error::new(sqlstate::SYNTAX_ERROR, format!("invalid ON {event} behavior"))
}

fn default_value(binder: &mut Binder<'_>, clause: &JsonBehavior) -> Result<Expr> {
    let value = binder.forbidding_set_functions("DEFAULT", |binder| {
        binder.bind_operand(clause.expr.as_deref())
    })?;
    if value.reads_columns() || value.has_subquery() {
        let message = "DEFAULT expression must not contain column references or subqueries";
        return Err(binder.error(sqlstate::DATATYPE_MISMATCH, clause.location, message));
    }
    // The default becomes an argument of the call, and so is evaluated for every row.
    if value.is_volatile() {
        return Err(
            binder.unsupported(clause.location, "a volatile DEFAULT of an SQL/JSON function")
        );
    }
    Ok(value.expr)
}

fn query_mode(wrapper: JsonWrapper, quotes: JsonQuotes) -> Result<&'static str> {
    match (wrapper, quotes) {
        (JsonWrapper::JswConditional | JsonWrapper::JswUnconditional, JsonQuotes::JsQuotesOmit) => {
            let message =
                "SQL/JSON QUOTES behavior must not be specified when WITH WRAPPER is used";
            Err(Error::new(sqlstate::SYNTAX_ERROR, message))
        }
        (JsonWrapper::JswConditional, _) => Ok("conditional"),
        (JsonWrapper::JswUnconditional, _) => Ok("wrapped"),
        (_, JsonQuotes::JsQuotesOmit) => Ok("unquoted"),
        _ => Ok("query"),
    }
}

/// The variables of PASSING, as an object.
fn variables(binder: &mut Binder<'_>, passing: &[protobuf::Node]) -> Result<Expr> {
    if passing.is_empty() {
        return cast(binder, Expr::constant(Datum::text("{}"), TypeId::UNKNOWN), TypeId::JSONB);
    }
    let times =
        [TypeId::DATE, TypeId::TIME, TypeId::TIMETZ, TypeId::TIMESTAMP, TypeId::TIMESTAMPTZ];
    let mut members = Vec::new();
    // Iterate in reverse: of two variables with one name the first must win, but an object keeps the last.
    for node in passing.iter().rev() {
        let Some(Node::JsonArgument(argument)) = node_of(Some(node)) else { continue };
        let value = document_part(binder, required(argument.val.as_deref()))?;
        if matches!(value.operands()[..], [operand] if times.contains(&operand.ty)) {
            return Err(Error::unsupported("PASSING a date or a time")
                .with_hint("Pass it as text, and apply .datetime() to the variable."));
        }
        members.extend([text(&argument.name), value]);
    }
    call(binder, "jsonb_build_object", members)
}

pub(super) fn function(binder: &mut Binder<'_>, function: &protobuf::JsonFuncExpr) -> Result<Expr> {
    let (mode, default_type) = match function.op() {
        JsonExprOp::JsonExistsOp => ("exists", TypeId::BOOL),
        JsonExprOp::JsonValueOp => ("value", TypeId::TEXT),
        _ => (query_mode(function.wrapper(), function.quotes())?, TypeId::JSONB),
    };
    let document = document(binder, required(function.context_item.as_deref()), TypeId::JSONB)?;
    let path = binder.bind_operand(function.pathspec.as_deref())?.expr;
    let mut arguments = vec![document, variables(binder, &function.passing)?];

    let (ty, typmod) = returned_type(binder, function.output.as_ref(), default_type)?;
    let (on_empty, on_error) = (function.on_empty.as_deref(), function.on_error.as_deref());
    arguments
        .extend(Extraction { mode, path, ty, typmod, on_empty, on_error }.into_arguments(binder)?);

    let exact =
        [TypeId::BOOL, TypeId::INT2, TypeId::INT4, TypeId::INT8, TypeId::NUMERIC, TypeId::UUID];
    let is_immutable = is_string(ty) || is_json_type(ty) || ty.is_float() || exact.contains(&ty);
    let name = if is_immutable { "phantom.json_extract" } else { "phantom.json_extract_stable" };
    Ok(Expr { typmod, ..call(binder, name, arguments)? })
}

/// The call behind `JSON_TABLE`, while its columns are bound.
struct TableCall<'n> {
    arguments: Vec<Expr>,
    columns: Vec<RangeColumn>,
    /// The names of the columns and paths.
    names: Set<&'n str>,
    on_error: Option<&'n JsonBehavior>,
}

impl<'n> TableCall<'n> {
    fn claim(&mut self, name: &'n str) -> Result<()> {
        if name.is_empty() || self.names.insert(name) {
            return Ok(());
        }
        Err(Error::new(
            sqlstate::DUPLICATE_ALIAS,
            format!("duplicate JSON_TABLE column or path name: {name}"),
        ))
    }

    /// Adds a path that yields rows. As in PostgreSQL, its own columns precede those of nested paths.
    fn add_rows(
        &mut self,
        binder: &mut Binder<'_>,
        path: &'n protobuf::JsonTablePathSpec,
        columns: &'n [protobuf::Node],
    ) -> Result<()> {
        self.claim(&path.name)?;
        let path = binder.bind_operand(path.string.as_deref())?.expr;
        let rows = Extraction { path, on_error: self.on_error, ..Extraction::plain("rows") };
        self.arguments.extend(rows.into_arguments(binder)?);

        let mut nested = Vec::new();
        for node in columns {
            let Some(Node::JsonTableColumn(column)) = node_of(Some(node)) else { continue };
            match column.coltype() {
                JsonTableColumnType::JtcNested => nested.push(column),
                _ => self.add_column(binder, column)?,
            }
        }
        for column in nested {
            self.add_rows(binder, required(column.pathspec.as_deref()), &column.columns)?;
        }
        self.arguments.extend(Extraction::plain("end").into_arguments(binder)?);
        Ok(())
    }

    fn add_column(
        &mut self,
        binder: &mut Binder<'_>,
        definition: &'n protobuf::JsonTableColumn,
    ) -> Result<()> {
        self.claim(&definition.name)?;
        if self.columns.len() == COLUMNS_MAX {
            let message = format!("functions in FROM can return at most {COLUMNS_MAX} columns");
            return Err(Error::new(sqlstate::TOO_MANY_COLUMNS, message));
        }
        let extraction = column_extraction(binder, definition)?;
        self.columns.push(column(&definition.name, extraction.ty, extraction.typmod));
        self.arguments.extend(extraction.into_arguments(binder)?);
        Ok(())
    }
}

fn column_extraction<'n>(
    binder: &mut Binder<'_>,
    column: &'n protobuf::JsonTableColumn,
) -> Result<Extraction<'n>> {
    let Some(name) = &column.type_name else { return Ok(Extraction::plain("ordinality")) };
    let (ty, typmod) = binder.resolve_type(name)?;
    let has_clauses = has_format(column.format.as_ref())?
        || column.wrapper() != JsonWrapper::JswUnspec
        || column.quotes() != JsonQuotes::JsQuotesUnspec;
    let mode = match column.coltype() {
        JsonTableColumnType::JtcExists => "exists",
        _ if has_clauses || is_json_type(ty) || ty.is_array() || ty.is_row() => {
            query_mode(column.wrapper(), column.quotes())?
        }
        _ => "value",
    };
    let path = match &column.pathspec {
        Some(path) => binder.bind_operand(path.string.as_deref())?.expr,
        None => text(&format!("$.\"{}\"", column.name.replace('\\', "\\\\").replace('"', "\\\""))),
    };
    Ok(Extraction {
        mode,
        path,
        ty,
        typmod,
        on_empty: column.on_empty.as_deref(),
        on_error: column.on_error.as_deref(),
    })
}

pub(crate) fn json_table(
    binder: &mut Binder<'_>,
    table: &protobuf::JsonTable,
) -> Result<(JoinTree, Scope)> {
    let outer_clause = binder.level.no_aggregates_in.replace("functions in FROM");
    let bound = binder.with_lateral_scope(|binder| {
        let document = document(binder, required(table.context_item.as_deref()), TypeId::JSONB)?;
        let arguments = vec![document, variables(binder, &table.passing)?];
        let mut call = TableCall {
            arguments,
            columns: Vec::new(),
            names: Set::new(),
            on_error: table.on_error.as_deref(),
        };
        call.add_rows(binder, required(table.pathspec.as_deref()), &table.columns)?;
        binder.collations().assign_each(&mut call.arguments)?;
        Ok(call)
    });
    binder.level.no_aggregates_in = outer_clause;
    let TableCall { arguments, columns, .. } = bound?;

    let call = SetCall {
        procedure: JSON_TABLE,
        arguments,
        types: columns.iter().map(|column| column.ty).collect(),
    };
    let unnamed = protobuf::Alias { aliasname: "json_table".to_owned(), colnames: Vec::new() };
    binder.range_of(
        Rows::Calls { of: vec![call], counted: false },
        columns,
        table.alias.as_ref().or(Some(&unnamed)),
    )
}
