//! Binds the statements and expressions of a routine's body, for the interpreter.
//!
//! Each variable and field gets a parameter. Those that the statement does not read are then removed.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, SelectStmt};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_functions::catalog::ASSIGN_ELEMENT;
use phantom_ir::bound::{Expr, ExprKind, PARAMETERS_MAX, Query, Target};
use phantom_memory::Meter;
use phantom_statement::Prepared;
use phantom_statement::internal_requests::RowReader;
use phantom_statement::routine::{Binding, Bound, Environment, NestedUse, Shape, Source, Usage};
use phantom_types::postgres::CastContext;
use phantom_types::{Datum, EvalContext, NO_TYPMOD, TypeId};

use super::rows::RowValue;
use super::setting_changes::with_current_identity;
use super::variables::{VariableValue, Variables};
use super::{ResolvedCall, compact_parameters, presence};
use crate::bind::expr::coerce::can_coerce;
use crate::bind::expr::parts::with_part;
use crate::bind::expr::{collation, variable};
use crate::bind::parameters::Parameter;
use crate::bind::query::nested::BoundSelect;
use crate::bind::scope::{NamedValue, RangeColumn};
use crate::bind::stored::constants::TextOrigin;
use crate::bind::stored::domain_rules::cast_target;
use crate::bind::{
    Binder, Bound as Statement, BoundStatement, DeclaredType, NO_LOCATION, SessionContext,
    TypedExpr, execute, explain, locking_cursor, node_of,
};

/// Answers a request of the interpreter.
///
/// # Errors
/// The errors of `prepare`, without positions: the client has not sent the text.
pub fn bind_nested(binding: &Binding, context: SessionContext<'_>) -> Result<Bound> {
    let eval = EvalContext { meter: Meter::folding(), ..context.eval.clone() };
    let context = SessionContext { eval: &eval, ..context };
    let bound = match binding {
        Binding::Routine(callee, compiled) => {
            let loaded = Binder::new("", &[], context)?.load(callee, compiled.as_deref());
            loaded.map(|loaded| Bound::Routine(Arc::new(loaded)))
        }
        Binding::Cast(from, (ty, typmod)) => {
            let value = variable(0, *from);
            let cast = Binder::new("", &[], context)?.assigned_value(value, *ty, *typmod);
            cast.map(|expr| Bound::Cast(Arc::new(expr)))
        }
        Binding::Sql(text, usage, environment) => bind_text(text, usage, environment, context),
    };
    bound.map_err(|error| error.with_position(0))
}

pub(crate) fn bind_text(
    text: &str,
    usage: &Usage,
    environment: &Environment,
    context: SessionContext<'_>,
) -> Result<Bound> {
    let text = &match usage {
        Usage::Statement | Usage::FirstRow | Usage::Perform => text.to_owned(),
        Usage::Expression => format!("SELECT {text}"),
        Usage::Element(..) => format!("UPDATE t SET {text}"),
    };
    let statements = phantom_parser::parse(text)?;
    let node = match statements.as_slice() {
        [] => return Ok(Bound::Script(Vec::new())),
        [only] => &only.node,
        several => {
            let texts =
                several.iter().map(|statement| text[statement.start..][..statement.length].into());
            return Ok(Bound::Script(texts.collect()));
        }
    };
    if environment.is_cursor {
        execute::check_cursor(node, context)?;
    }
    if environment.is_dynamic
        && let Some(expanded) = execute::expand(text, node, context)?
    {
        return bind_text(&expanded.text, usage, environment, context)
            .map(|bound| expanded.with_names(bound));
    }
    bind_statement(text, node, usage, environment, context)
}

fn bind_statement(
    text: &str,
    node: &Node,
    usage: &Usage,
    environment: &Environment,
    context: SessionContext<'_>,
) -> Result<Bound> {
    if let Node::ExplainStmt(explained) = node {
        let prepared = explain::explain(text, explained, &[], context)?;
        return Ok(Bound::Statement(Arc::new(Prepared {
            nested: Some(Arc::default()),
            ..prepared
        })));
    }
    let prepared = with_current_identity(|calls_identity| {
        let mut binder = Binder::new(text, &[], context)?;
        binder.routines.calls_identity = calls_identity;
        prepare_nested(binder, node, usage, environment)
    })?;
    Ok(Bound::Statement(Arc::new(prepared)))
}

fn prepare_nested(
    mut binder: Binder<'_>,
    node: &Node,
    usage: &Usage,
    environment: &Environment,
) -> Result<Prepared> {
    let context = *binder.context;
    if environment.is_stored {
        binder.source.origin = TextOrigin::Stored;
    }
    binder.literals.earlier_reading = environment
        .literals
        .clone()
        .filter(|reading| reading.is_current(context.catalog, context.settings));
    binder.routines.is_action = environment.is_action;
    binder.routines.is_in_users_routine = !environment.is_action;
    binder.routines.reader = reader_of(usage, environment);
    locking_cursor::enter(&mut binder.routines, environment);
    let takes_variables = matches!(
        node,
        Node::SelectStmt(_)
            | Node::InsertStmt(_)
            | Node::UpdateStmt(_)
            | Node::MergeStmt(_)
            | Node::DeleteStmt(_)
            | Node::CallStmt(_)
            | Node::DeclareCursorStmt(_)
            | Node::CreateTableAsStmt(_)
    );
    let sources = if takes_variables { binder.declare_variables(environment)? } else { Vec::new() };

    let ((mut body, columns), yields_row) =
        binder.nested_statement(node, usage, environment.target)?;
    let mut used = Vec::new();
    if let Statement::Query(query) = &mut body {
        if *usage == Usage::FirstRow && !query.is_write() && query.has_locks() {
            limit_to_one_row(query);
        }
        locking_cursor::split(&mut binder, node, query, Some(environment));
        used = compact_parameters(query);
    }
    // The steps of CREATE TABLE AS are bound later, and may read any variable.
    let has_steps = takes_variables && matches!(body, Statement::Other(_));
    if has_steps {
        used = (0..sources.len()).map(|at| at as u16).collect();
    }
    if let Some(at) = used.iter().find(|at| usize::from(**at) >= sources.len()) {
        let message = format!("there is no parameter ${}", at + 1);
        return Err(Error::new(sqlstate::UNDEFINED_PARAMETER, message));
    }
    let environment = has_steps.then(|| environment.clone());
    binder.parameters.0 = used.iter().map(|at| binder.parameters.0[usize::from(*at)]).collect();
    let sources = used.iter().map(|at| sources[usize::from(*at)]).collect();
    let nested = Some(Arc::new(NestedUse { sources, yields_row, environment }));
    // A cursor's query runs as a statement of the routine, so it is declared last.
    let declared = binder.extras.declared.take();
    let mut prepared = Prepared { nested, ..binder.finish((body, columns))?.0 };
    if let Some(declared) = declared {
        prepared = prepared.declared(declared);
    }
    Ok(prepared)
}

fn limit_to_one_row(query: &mut Query) {
    let one = Expr::constant(Datum::Int8(1), TypeId::INT8);
    query.with_ties = false;
    query.limit = Some(match query.limit.take() {
        Some(limit) => Expr {
            kind: ExprKind::Extreme { greatest: false, of: vec![limit, one.clone()] },
            ..one
        },
        None => one,
    });
}

/// The only value of a SELECT that has no other clause.
pub(super) fn only_value(select: &SelectStmt) -> Option<&Node> {
    let [target] = select.target_list.as_slice() else { return None };
    let lists = [
        &select.from_clause,
        &select.group_clause,
        &select.sort_clause,
        &select.distinct_clause,
        &select.window_clause,
    ];
    let clauses =
        [&select.where_clause, &select.having_clause, &select.limit_count, &select.limit_offset];
    let is_bare = lists.iter().all(|list| list.is_empty())
        && clauses.iter().all(|clause| clause.is_none())
        && select.with_clause.is_none()
        && select.into_clause.is_none();
    match node_of(Some(target)) {
        Some(Node::ResTarget(target)) if is_bare => node_of(target.val.as_deref()),
        _ => None,
    }
}

impl Binder<'_> {
    /// Makes a parameter of each variable, and returns their origins.
    pub fn declare_variables(&mut self, environment: &Environment) -> Result<Vec<Source>> {
        let catalog = self.context.catalog;
        let mut sources = Vec::new();
        let mut parameter = |source, ty, typmod| {
            self.parameters.0.push(Parameter::of(ty));
            sources.push(source);
            Expr { kind: ExprKind::Param((sources.len() - 1) as u16), ty, typmod }
        };

        // A row takes one parameter per field, and one that says whether it is present.
        let mut variable_of = |(slot, shape): (usize, &Shape)| match shape {
            Shape::Unassigned => VariableValue::Unassigned,
            Shape::Scalar(ty, typmod) => {
                let domain = match environment.domains.get(&slot) {
                    Some(cast) => cast_target(cast),
                    None => environment.using_domains.get(slot).copied().flatten(),
                };
                let value = parameter(Source::Scalar(slot), *ty, *typmod);
                VariableValue::Scalar(TypedExpr::new(value, DeclaredType::of_domain(domain)))
            }
            Shape::Row(fields) => {
                let presence = parameter(Source::Presence(slot), TypeId::BOOL, NO_TYPMOD);
                let values = fields.iter().enumerate();
                let values = values.map(|(at, field)| {
                    let mut value = parameter(Source::Field(slot, at), field.ty, field.typmod);
                    if let Some(field_collation) = collation::result_field_collation(catalog, field)
                    {
                        value = collation::implicit(value, field_collation);
                    }
                    let domain = field.domain.or_else(|| {
                        catalog.table_by_oid(field.table)?.column(field.attnum)?.domain
                    });
                    NamedValue {
                        name: field.name.clone(),
                        value: TypedExpr::new(value, DeclaredType::of_domain(domain)),
                    }
                });
                VariableValue::Row(RowValue { presence, values: values.collect(), table: None })
            }
        };
        let values = environment.shapes.iter().enumerate().map(&mut variable_of).collect();

        // Each transition table is one parameter, which holds its packed rows.
        let Environment { names, positional, conflict, tables, .. } = environment;
        let mut variables =
            Variables::new(names, values, *positional, *conflict).collated(&environment.collations);
        variables.aggregate_owner = environment.aggregate_owner;
        for (at, (name, fields)) in tables.iter().enumerate() {
            let packed = parameter(Source::Table(at), TypeId::BYTEA, NO_TYPMOD);
            variables.tables.push((name.clone(), Arc::clone(fields), packed));
        }

        if sources.len() > PARAMETERS_MAX {
            let message =
                format!("a routine can have at most {PARAMETERS_MAX} variables and fields");
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
        }
        self.routines.variables = Some(variables);
        Ok(sources)
    }

    /// Binds a statement of a routine. Also returns whether it is an expression whose value is a row.
    fn nested_statement(
        &mut self,
        node: &Node,
        usage: &Usage,
        target: Option<(TypeId, i32)>,
    ) -> Result<(BoundStatement, bool)> {
        let unnamed = |value| NamedValue { name: String::new(), value };
        let value = match (node, usage) {
            (Node::UpdateStmt(update), Usage::Element(slot, field)) => {
                let (value, assigned) = self.assigned_element(update, *slot, field.as_deref())?;
                if let ExprKind::Call(ASSIGN_ELEMENT, arguments) = value.kind {
                    let typed = |part: Expr| {
                        if part == assigned.expr { assigned.clone() } else { part.into() }
                    };
                    let parts = arguments.into_iter().skip(1).map(typed).map(unnamed);
                    return Ok((self.select_values(parts.collect(), None)?, true));
                }
                return Ok((self.select_values(vec![unnamed(value.into())], None)?, false));
            }
            (Node::SelectStmt(select), _) => only_value(select),
            _ => None,
        };

        // An assigned literal is read now, and not by a cast in each execution.
        if let (Some(literal @ Node::AConst(_)), Some((ty, typmod))) = (value, target)
            && let literal @ Expr { ty: TypeId::UNKNOWN, .. } = self.expr(literal)?.expr
        {
            let value = self.assigned_value(literal, ty, typmod)?;
            return Ok((self.select_values(vec![unnamed(value.into())], None)?, false));
        }

        // A row expression selects its fields, or no row if it is NULL.
        let is_expression = *usage == Usage::Expression;
        if let Some(value) = value.filter(|_| is_expression)
            && let Some(row) = self.row_expression(value)?
        {
            let filter = (!row.is_present()).then(|| row.presence.clone());
            return Ok((self.select_values(row.values, filter)?, true));
        }

        // A lone call is bound directly, since its result may be a row.
        if let Some(Node::FuncCall(call)) =
            value.filter(|_| is_expression || *usage == Usage::Perform)
            && self.routines_named(call)?.iter().all(|routine| routine.aggregate.is_none())
            && let Some(resolved) = self.routine_call(call, None)?
        {
            return Ok(match resolved {
                ResolvedCall::Value(value, _) => {
                    (self.select_values(vec![unnamed(value)], None)?, false)
                }
                ResolvedCall::Rows { mut call, columns, is_row, base, .. } => {
                    if is_row && is_expression {
                        presence::mark_null(self, &mut call, base)?;
                    }
                    let selected = presence::select_fields(self, call, columns)?;
                    (self.outermost(selected), is_row)
                }
            });
        }

        // Anything else is an ordinary statement.
        let (body, columns) = self.statement(node)?;
        if is_expression && columns.len() != 1 {
            let message = format!("query returned {} columns", columns.len());
            return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
        }
        Ok(((body, columns), false))
    }

    /// A query without FROM.
    fn select_values(
        &mut self,
        values: Vec<NamedValue>,
        filter: Option<Expr>,
    ) -> Result<BoundStatement> {
        let (mut targets, mut columns) = (Vec::new(), Vec::new());
        for NamedValue { name, value } in values {
            let value = self.resolve_unknown_typed(value, NO_LOCATION)?;
            columns.push(RangeColumn::of(&name, &value));
            targets.push(Target { name, ..Target::of(value.expr) });
        }
        self.collations().assign_each(targets.iter_mut().map(|target| &mut target.expr))?;
        let mut query = Query { filter, ..Query::select(Vec::new(), targets) };
        self.collations().assign_each(&mut query.filter)?;
        Ok(self.outermost(BoundSelect { query, columns }))
    }

    /// Binds `SET target[..] = value` as the new value of the whole variable or field. Also returns `value`.
    fn assigned_element(
        &mut self,
        update: &protobuf::UpdateStmt,
        slot: usize,
        field: Option<&str>,
    ) -> Result<(Expr, crate::bind::TypedExpr)> {
        let Some(Node::ResTarget(target)) = node_of(update.target_list.first()) else {
            return Err(Error::internal("an assignment has no target"));
        };
        let old = self.variables().and_then(|variables| variables.target(slot, field));
        let old = old.ok_or_else(|| Error::unsupported("a subscript of a row"))??;
        let mut value = self.bind_operand(target.val.as_deref())?;
        let is_slice =
            |node| matches!(node_of(Some(node)), Some(Node::AIndices(index)) if index.is_slice);
        if let Some(element) = old.ty.element().filter(|_| !target.indirection.iter().any(is_slice))
        {
            // A value that needs no conversion keeps its domain, and so is not checked again.
            let converted = self.assigned_value(value.expr.clone(), element, old.typmod)?;
            if converted != value.expr {
                value = converted.into();
            }
        }
        Ok((with_part(self, old.expr, target, (value.clone(), NO_LOCATION))?, value))
    }

    /// Converts a value as PL/pgSQL does: by an assignment cast, or else through its text.
    pub(super) fn assigned_value(
        &mut self,
        mut value: Expr,
        ty: TypeId,
        typmod: i32,
    ) -> Result<Expr> {
        let how = CastContext::Assignment;
        if !can_coerce(value.ty, ty, how) {
            let by_text =
                |of, ty| Expr { kind: ExprKind::CastByText(Box::new(of)), ty, typmod: NO_TYPMOD };
            value = by_text(value, TypeId::TEXT);
            return match self.cast(value.clone(), ty, NO_LOCATION) {
                Ok(cast) => self.coerce(cast, ty, typmod, how, NO_LOCATION),
                Err(_) => self.coerce(by_text(value, ty), ty, typmod, how, NO_LOCATION),
            };
        }
        self.coerce(value, ty, typmod, how, NO_LOCATION)
    }
}

fn reader_of(usage: &Usage, environment: &Environment) -> RowReader {
    match usage {
        Usage::Perform => RowReader::Perform,
        _ if environment.is_cursor || *usage == Usage::FirstRow => RowReader::Cursor,
        _ => RowReader::Any,
    }
}
