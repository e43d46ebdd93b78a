//! EXECUTE in EXPLAIN, in CREATE TABLE AS, and in the dynamic statements of routines.
//!
//! These need the prepared statement's query, not its plan. Its text takes the place of the EXECUTE, with the values
//! as typed literals, and the result is bound like any other statement.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ExecuteStmt};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_ir::bound::Expr;
use phantom_parser::editor::Editor;
use phantom_statement::Prepared;
use phantom_statement::routine::Bound;
use phantom_types::postgres::CastContext;
use phantom_types::{NO_TYPMOD, TypeId, always_quoted};

use super::cursor::{INVALID_CURSOR_DEFINITION, executed_values, text_of};
use super::expr::coerce::can_coerce;
use super::{Binder, SessionContext, node_of, prepare_again, statement_of, wrap_node};

/// A statement whose EXECUTE has been replaced.
pub(super) struct ExpandedExecute {
    pub text: String,
    /// The names of its result's columns, which the literals may have changed.
    names: Vec<String>,
}

impl ExpandedExecute {
    /// Restores the original column names in the bound statement.
    pub fn with_names(self, mut bound: Bound) -> Bound {
        if let Bound::Statement(statement) = &mut bound {
            for (column, name) in Arc::make_mut(statement).columns.iter_mut().zip(self.names) {
                column.name = name;
            }
        }
        bound
    }
}

/// Replaces a statement's EXECUTE, if it has one.
pub(super) fn expand(
    text: &str,
    node: &Node,
    context: SessionContext<'_>,
) -> Result<Option<ExpandedExecute>> {
    let inside = match node {
        Node::ExplainStmt(explain) => node_of(explain.query.as_deref()),
        Node::CreateTableAsStmt(create) => node_of(create.query.as_deref()),
        other => Some(other),
    };
    let Some(Node::ExecuteStmt(execute)) = inside else { return Ok(None) };
    let target = target_of(execute, context)?;
    let query = with_values(&mut Binder::new(text, &[], context)?, execute, target)?;
    let names: Vec<_> = target.columns.iter().map(|field| field.name.clone()).collect();

    let child = |node| wrap_node(node);
    let mut node = node.clone();
    match (&mut node, statement_of(&query)?) {
        (Node::ExplainStmt(explain), query) => explain.query = Some(Box::new(child(query))),
        (Node::CreateTableAsStmt(create), Node::SelectStmt(mut query)) => {
            let into = create.into.as_mut().expect("the statement has INTO");
            // WITH NO DATA still checks privileges here, and reports a count.
            if std::mem::take(&mut into.skip_data) {
                query.limit_count = Some(Box::new(child(super::stored::parsed("0")?)));
                query.set_limit_option(protobuf::LimitOption::Count);
            }
            create.query = Some(Box::new(child(Node::SelectStmt(query))));
            let listed = &mut into.col_names;
            let others = names.into_iter().skip(listed.len());
            listed.extend(others.map(|sval| child(Node::String(protobuf::String { sval }))));
        }
        (Node::CreateTableAsStmt(_), _) => {
            return Err(Error::new(
                sqlstate::WRONG_OBJECT_TYPE,
                "prepared statement is not a SELECT",
            ));
        }
        _ => return Ok(Some(ExpandedExecute { text: query, names })),
    }
    Ok(Some(ExpandedExecute { text: text_of(&node)?, names: Vec::new() }))
}

/// Refuses to open a cursor for the EXECUTE of a statement that has no rows, or does not exist.
pub(super) fn check_cursor(node: &Node, context: SessionContext<'_>) -> Result<()> {
    let Node::ExecuteStmt(execute) = node else { return Ok(()) };
    if context
        .session
        .and_then(|session| session.prepared.get(&execute.name))
        .is_some_and(|statement| statement.returns_rows())
    {
        return Ok(());
    }
    Err(Error::new(INVALID_CURSOR_DEFINITION, "cannot open EXECUTE query as cursor"))
}

/// The statement that an EXECUTE names, if its text still has the same meaning.
fn target_of<'a>(execute: &ExecuteStmt, context: SessionContext<'a>) -> Result<&'a Prepared> {
    let name = &execute.name;
    let Some(target) = context.session.and_then(|session| session.prepared.get(name)) else {
        return Err(Error::new(
            sqlstate::INVALID_SQL_STATEMENT_NAME,
            format!("prepared statement \"{name}\" does not exist"),
        ));
    };
    let wanted = target.parameters.len();
    if wanted != 0 && wanted != execute.params.len() {
        let message = format!("wrong number of parameters for prepared statement \"{name}\"");
        return Err(Error::new(sqlstate::SYNTAX_ERROR, message).with_detail(format!(
            "Expected {wanted} parameters but got {}.",
            execute.params.len()
        )));
    }
    if target.explains || target.main_query().is_none() {
        return Err(Error::unsupported("a nested EXECUTE of a utility statement"));
    }
    if target.has_former_literals(context.settings)
        || target.literals.is_some() && target.is_single_use
    {
        return Err(Error::unsupported(
            "a nested EXECUTE of a statement whose literals would now have other values",
        ));
    }

    let types: Vec<_> = target.parameters.iter().map(|ty| ty.0).collect();
    if !prepare_again(target, &types, context)
        .map_err(|error| error.with_position(0))?
        .has_result_of(target)
    {
        return Err(Error::new(
            sqlstate::FEATURE_NOT_SUPPORTED,
            "cached plan must not change result type",
        ));
    }
    Ok(target)
}

/// The text of a prepared statement with the values of an EXECUTE.
fn with_values(
    binder: &mut Binder<'_>,
    execute: &ExecuteStmt,
    target: &Prepared,
) -> Result<String> {
    /// The limit on the size of the literals, each of which may occur many times.
    const LITERAL_BYTES_MAX: usize = 16 << 20;
    let values = executed_values(binder, execute, &target.parameters)?;
    let mut editor = Editor::new(&target.text)?;
    let mut size_bytes = 0;
    for token in 0..editor.token_count() {
        let Some(Ok(number)) = editor.word(token).strip_prefix('$').map(str::parse::<usize>) else {
            continue;
        };
        let ty = target.parameters[number - 1];
        let ty = match ty.user_type() {
            Some(_) => binder.type_name(ty),
            None => always_quoted(ty.name()),
        };
        let literal = match &values[number - 1].text {
            Some(text) => format!("'{}'", text.replace('\'', "''")),
            None => "NULL".to_owned(),
        };
        size_bytes += literal.len();
        if size_bytes > LITERAL_BYTES_MAX {
            return Err(Error::unsupported(format!(
                "a nested EXECUTE with more than {LITERAL_BYTES_MAX} bytes of values"
            )));
        }
        editor.replace(token..token + 1, format!("({literal}::{ty})"));
    }
    Ok(editor.finish())
}

/// Converts a value of an EXECUTE to the type of the parameter with index `at`.
pub(super) fn as_parameter(
    binder: &mut Binder<'_>,
    value: Expr,
    ty: TypeId,
    at: usize,
    location: i32,
) -> Result<Expr> {
    let how = CastContext::Assignment;
    if binder.has_parameters() {
        return Err(binder.unsupported(location, "a parameter in EXECUTE"));
    }
    if !can_coerce(value.ty, ty, how) {
        let error = wrong_parameter_type(at, &binder.type_name(value.ty), &binder.type_name(ty));
        return Err(binder.context.located(location, error));
    }
    binder.coerce(value, ty, NO_TYPMOD, how, location)
}

/// The error for a value without an assignment cast to the type of the parameter with index `at`.
pub(super) fn wrong_parameter_type(at: usize, given: &str, wanted: &str) -> Error {
    let number = at + 1;
    let message = format!(
        "parameter ${number} of type {given} cannot be coerced to the expected type {wanted}"
    );
    Error::new(sqlstate::DATATYPE_MISMATCH, message)
        .with_hint("You will need to rewrite or cast the expression.")
}
