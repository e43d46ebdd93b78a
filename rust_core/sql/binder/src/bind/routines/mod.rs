//! Binds calls of routines, the statements inside routines, and writes that fire triggers.
//!
//! A call first becomes an ordinary `Call` with a number from `FIRST_SESSION_CALL` on, unless it can be inlined. Once
//! the statement is bound, `staged` decides which calls precede it, and for which it pauses.
//!
//! ```text
//! resolve          named arguments, defaults and results
//! overloads        the choice among routines of one name
//! domains          the domains of arguments and results
//! variables        the variables that a statement can read
//! inline           bodies that become expressions
//! nested           the statements and expressions of a body
//! once             volatile values that are reused
//! presence         NULL, as opposed to a row of NULLs
//! load             programs, and the types of variables
//! rows             expressions whose value is a row
//! triggers         the triggers that a write fires
//! staged           the plan of a statement with calls
//! inputs           calls that precede their statement
//! pauses           calls inside the executor
//! policy_calls     policies that gain such a call
//! early_items      calls in FROM that precede their joins
//! setting_changes  settings that change while a statement runs
//! cascades         the changes that foreign keys make
//! subqueries       bodies that become subqueries
//! lazy_sets        sets whose rows have effects
//! pure             bodies that the executor runs
//! zones            the time zone of an IMMUTABLE body
//! table_rows       a view's dependency on the table whose rows a function returns
//! index_domains    the indexes whose calls would ignore a domain
//! ```

mod aggregates;
pub mod bound_names;
pub mod built_in;
mod cascades;
pub(super) mod domains;
mod early_items;
mod executable;
pub mod index_domains;
mod inline;
mod inputs;
pub(super) mod key_defaults;
pub(super) mod lazy_sets;
pub(super) mod load;
pub(super) mod nested;
pub(super) mod once;
mod overloads;
mod pauses;
mod policy_calls;
pub(super) mod presence;
pub(super) mod pure;
mod resolve;
mod rows;
pub(super) mod setting_changes;
mod shared_names;
mod shared_state;
pub(super) mod staged;
pub mod stars;
pub(super) mod subqueries;
pub(super) mod table_rows;
mod triggers;
pub(super) mod variables;
pub(super) mod zones;

pub(super) use inline::expression_of;
use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_ir::bound::{
    COSTLY_CALL, Expr, ExprKind, LOOKUP_COST, Nested, Outer, Query, Rows, SubqueryKind, Target,
    call_number, call_position,
};
use phantom_optimizer::simplify::{Values, replace};
use phantom_statement::Body;
use phantom_statement::routine::staged::{Callable, Input, Staged, Verb};
use phantom_statement::routine::{Callee, Code, Fields};
use phantom_types::TypeId;

use super::expr::composites::named_row;
use super::query::nested::BoundSelect;
use super::row_types::row_of_table;
use super::scope::NamedValue;
use super::{Binder, Bound, BoundStatement, node_of};
use crate::bind::query::populated::{after_checks, listed_fields, reads_json};
use crate::bind::{RangeTable, TypedExpr, exprs_of};
pub(super) use resolve::ResolvedCall;
use table_rows::TableRows;
use variables::Variables;

/// The state of binding one statement, as far as routines are concerned.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Routines {
    /// The callees of the calls that the session runs, by their numbers.
    callees: Vec<Arc<Callee>>,
    /// The OIDs of all routines that the statement calls, inlined ones too.
    pub called: Set<u32>,
    /// The function numbers of the set-returning routines in select lists.
    target_set_functions: Set<u32>,
    /// See `Staged::fetch_refusal`.
    fetch_refusal: Option<Error>,
    /// The routines that the bodies of pure routines call.
    pub indirect: Set<u32>,
    /// While an index's stored text is bound: the only routines that names in bodies can mean.
    pub pinned: Option<Set<u32>>,
    /// The number of constraints of domains that are being bound inside each other.
    pub domain_depth: usize,
    /// Whether this is the binder of a pure body that may have domains.
    applies_domains: bool,
    /// Set when a call in a stored index ignores a domain that may matter: the error that a new index would get.
    pub ignored_domain: Option<Error>,
    /// See `Prepared::absent_routines`.
    pub absent: Set<phantom_statement::schema::TableName>,
    /// The calls in the statement's own text, by location: the number of words in the name, and the routine's OID.
    pub calls_by_location: Map<i32, (usize, u32)>,
    /// The table and column behind each column of a function in FROM that returns a table's rows.
    pub table_columns: Map<(u16, u16), (u32, u16)>,
    /// While a standard body is defined: the names that it relies on.
    pub bound_names: Option<std::cell::RefCell<Set<phantom_catalog::BoundName>>>,
    /// While a standard body is defined: the columns of its stars.
    pub stars: stars::Stars,
    /// The variables that the text being bound can read.
    variables: Option<Variables>,
    /// The bodies being inlined, innermost last, and the count of all so far.
    pub inlining: Vec<u32>,
    inlined: usize,
    /// The SECURITY DEFINER function whose role this binder has.
    definer: Option<u32>,
    /// The receiver of the statement's rows.
    pub reader: phantom_statement::internal_requests::RowReader,
    /// See `Staged::locking`.
    pub locking: Option<phantom_statement::LockingCursor>,
    /// See `Prepared::cursor`.
    pub cursor: Option<phantom_ir::bound::CursorLocks>,

    /// For CALL: the position of each output among the arguments.
    outputs: Option<Vec<Option<usize>>>,
    /// Whether the statement depends on routines, so that any change of the catalog may change it.
    pub is_used: bool,
    /// Whether the statement is the action of a foreign key, which writes its table regardless of FORCE ROW LEVEL SECURITY.
    pub is_action: bool,
    /// Whether the statement belongs to a routine that a user wrote.
    pub is_in_users_routine: bool,
    /// Whether an expression is bound only to be printed, so that its calls must stay as they are.
    pub is_printed: bool,
    /// Whether stored calls take the session's zone, formats and overloads, instead of those of their definition.
    pub follows_writer: bool,
    /// Whether a stored value is compared with the one for the session's zone and formats, as they were at binding.
    compares_formats: bool,
    /// Whether the statement is only explained, so that triggers which the session would fire are left out.
    pub is_explained: bool,
    /// Whether the statement calls `setseed`.
    sets_seed: bool,
    /// Whether `current_user` and similar keywords become calls, because the statement may change their
    /// values.
    pub calls_identity: bool,
    /// Whether the statement is the query of a cursor that WHERE CURRENT OF may name.
    pub is_named_cursor: bool,
}

/// The function number of the callee at a position in its statement's list.
fn number_of(callee: &Callee, position: usize) -> u32 {
    let cost =
        callee.routine().and_then(|routine| routine.hints.cost.as_ref()?.parse::<f64>().ok());
    let is_costly = cost.is_some_and(|cost| cost > LOOKUP_COST.into());
    call_number(position, !callee.is_stable()) | if is_costly { COSTLY_CALL } else { 0 }
}

impl Routines {
    /// The function number for a call of a callee. Equal calls get the same one, so that GROUP BY can match them.
    fn number(&mut self, callee: Arc<Callee>) -> u32 {
        let at =
            self.callees.iter().position(|known| known.key == callee.key).unwrap_or_else(|| {
                self.callees.push(callee);
                self.callees.len() - 1
            });
        number_of(&self.callees[at], at)
    }

    /// Renumbers the volatile calls of an expression, so that it equals no other.
    pub fn make_distinct(&mut self, expr: &mut Expr) {
        expr.for_each_operand_mut(&mut |operand| self.make_distinct(operand));
        if let ExprKind::Call(number, _) = &mut expr.kind
            && let Some(callee) = self.callee(*number).filter(|callee| !callee.is_stable()).cloned()
        {
            *number = number_of(&callee, self.callees.len());
            self.callees.push(callee);
        }
    }

    /// Whether the limits allow binding a routine's body into the statement.
    fn may_enter(&self, routine: u32) -> bool {
        /// The limits on bodies inside each other, and in one statement.
        const NESTED_MAX: usize = 4;
        const BODIES_MAX: usize = 256;
        self.inlining.len() < NESTED_MAX
            && self.inlined < BODIES_MAX
            && !self.inlining.contains(&routine)
    }

    /// Whether the statement belongs to a routine, whose variables are its parameters.
    pub fn has_variables(&self) -> bool {
        self.variables.is_some()
    }

    /// Whether any of those variables, or a field of one, may have a domain.
    pub fn has_domain_variables(&self) -> bool {
        self.variables.as_ref().is_some_and(Variables::has_domains)
    }

    /// The callee of a function number, unless the function is built in.
    pub fn callee(&self, number: u32) -> Option<&Arc<Callee>> {
        self.callees.get(call_position(number)?)
    }
}

impl Binder<'_> {
    /// Runs `bind` for an expression that is only printed. Its calls of routines cannot run.
    pub fn for_printing<T>(&mut self, bind: impl FnOnce(&mut Self) -> T) -> T {
        let was_printed = std::mem::replace(&mut self.routines.is_printed, true);
        let bound = bind(self);
        self.routines.is_printed = was_printed;
        bound
    }

    /// Binds CALL as a query of the procedure's outputs.
    pub(super) fn call_statement(&mut self, call: &protobuf::CallStmt) -> Result<BoundStatement> {
        let call = call.funccall.as_deref().expect("CALL has a call");
        self.level.no_aggregates_in = Some("CALL arguments");
        let (rows, columns, outputs) = self.procedure_call(call)?;
        if rows.arguments.iter().any(Expr::has_subquery) {
            let message = "cannot use subquery in CALL argument";
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        }
        let rows = Rows::Calls { of: vec![rows], counted: false };
        let mut selected = self.select_from(rows, columns);
        if outputs.is_empty() {
            selected.query.targets.clear();
            selected.columns.clear();
        }
        self.routines.outputs = Some(outputs);
        Ok(self.outermost(selected))
    }

    /// The value of a call in an expression, or of one `field` of its result. A set is joined with the query's rows.
    pub(super) fn value_of_call(
        &mut self,
        call: &protobuf::FuncCall,
        resolved: ResolvedCall,
        field: Option<&str>,
    ) -> Result<TypedExpr> {
        let table = TableRows::of(&self.context, &self.routines, &resolved);
        let row_type = row_of_table(&self.level, table.as_ref().map(|rows| rows.table));
        let table = field.and(table);
        let (mut rows, mut columns, is_set, is_row, base) = match (resolved, field) {
            (ResolvedCall::Rows { call, columns, is_set, is_row, base }, _)
                if is_row || field.is_none() =>
            {
                (call, columns, is_set, is_row, base)
            }
            (ResolvedCall::Value(value, _), None) => return Ok(value),
            (resolved, field) => {
                let value = self.value_of_call(call, resolved, None)?;
                return self.field_named(value.expr, field.unwrap_or_default(), call.location);
            }
        };
        if let Some(table) = &table {
            table.restore_names(&self.source, &mut columns);
        }
        let mut names: Vec<_> =
            columns.iter().map(|column| column.name.clone()).enumerate().collect();
        names.retain(|(_, name)| field.is_none_or(|field| field == name));
        if let Some(field) = field.filter(|_| names.is_empty()) {
            let message = format!("could not identify column \"{field}\" in record data type");
            return Err(self.error(sqlstate::UNDEFINED_COLUMN, call.location, message));
        }
        if let Some(table) = table {
            table.record(self, names.iter().map(|(at, _)| *at));
        }

        // The fields of a set share one call with its whole rows.
        let is_whole = is_row && field.is_none();
        if is_whole || is_row && is_set {
            presence::mark_null(self, &mut rows, base)?;
        }
        let combined = |mut fields: Vec<NamedValue>| {
            if is_whole {
                TypedExpr::new(named_row(fields), row_type)
            } else {
                fields.swap_remove(0).value
            }
        };
        if is_set {
            self.check_set_allowed(call)?;
            self.routines.target_set_functions.insert(rows.procedure);
            let mut values = listed_fields(self, call, &rows, &columns)?;
            let selected = |(at, name): (usize, _)| NamedValue { name, value: values[at].clone() };
            let value = combined(names.iter().cloned().map(selected).collect());
            if !is_whole && reads_json(&rows) {
                values.remove(names[0].0);
                let checked = after_checks(self, &exprs_of(values), value.expr)?;
                return Ok(TypedExpr::new(checked, value.declared));
            }
            if !is_whole {
                return Ok(value);
            }
            let presence = self.add_target_set_call(call, rows, columns.len())?;
            return Ok(value.map(|row| inline::either(presence, row, Expr::null(TypeId::RECORD))));
        }

        // A single row is a scalar subquery.
        let aggregates = hand_in_aggregates(&mut self.range_table, &mut rows.arguments);
        let BoundSelect { mut query, columns } =
            self.in_subquery(|binder| presence::select_fields(binder, rows, columns))?;
        let selected = |(at, name): (usize, _)| NamedValue {
            name,
            value: TypedExpr::new(query.targets[at].expr.clone(), columns[at].declared),
        };
        let TypedExpr { expr: value, declared } =
            combined(names.into_iter().map(selected).collect());
        let shape = (value.ty, value.typmod);
        query.targets = vec![Target::of(value)];
        let nested = correlated(query, &aggregates);
        Ok(TypedExpr::new(self.range_table.subquery(SubqueryKind::Scalar, nested, shape), declared))
    }

    /// Binds `(f(..)).field`, if `f` is a routine.
    pub(super) fn field_of_call(
        &mut self,
        call: &protobuf::FuncCall,
        field: &str,
    ) -> Result<Option<TypedExpr>> {
        let resolved = self.routine_call(call, None)?;
        resolved.map(|found| self.value_of_call(call, found, Some(field))).transpose()
    }

    /// Binds `(f(..)).*`, if `f` is a routine that returns rows. As in PostgreSQL, each field calls it.
    pub(super) fn fields_of_call(
        &mut self,
        call: &protobuf::FuncCall,
    ) -> Result<Option<Vec<NamedValue>>> {
        let Some(resolved) = self.routine_call(call, None)? else { return Ok(None) };
        let table = TableRows::of(&self.context, &self.routines, &resolved);
        let ResolvedCall::Rows { mut columns, is_row: true, .. } = resolved else {
            return Ok(None);
        };
        if let Some(table) = table {
            table.restore_names(&self.source, &mut columns);
            columns.truncate(table.added(&self.source).start);
        }
        let mut fields = Vec::with_capacity(columns.len());
        for name in columns.into_iter().map(|column| column.name) {
            fields.extend(self.field_of_call(call, &name)?.map(|value| NamedValue { name, value }));
        }
        Ok(Some(fields))
    }

    /// Binds DO.
    pub(super) fn do_statement(block: &protobuf::DoStmt) -> Result<BoundStatement> {
        let option = |name: &str| {
            let mut values = block.args.iter().filter_map(|node| match node_of(Some(node))? {
                Node::DefElem(option) if option.defname == name => {
                    super::string_of(option.arg.as_deref()?)
                }
                _ => None,
            });
            match (values.next(), values.next()) {
                (_, Some(_)) => {
                    Err(Error::new(sqlstate::SYNTAX_ERROR, "conflicting or redundant options"))
                }
                (only, None) => Ok(only),
            }
        };

        let source = option("as")?;
        let source =
            source.ok_or_else(|| Error::new(sqlstate::SYNTAX_ERROR, "no inline code specified"))?;
        match option("language")?.unwrap_or("plpgsql") {
            "plpgsql" => {}
            name @ ("sql" | "c" | "internal") => {
                let message = format!("language \"{name}\" does not support inline code execution");
                return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
            }
            name => {
                let message = format!("language \"{name}\" does not exist");
                return Err(Error::new(sqlstate::UNDEFINED_OBJECT, message));
            }
        }

        Ok(block_statement(source, Verb::Do))
    }
}

/// The statement that runs a block of PL/pgSQL, as a routine without arguments.
pub(super) fn block_statement(source: &str, verb: Verb) -> BoundStatement {
    let callee = Callee::new(Code::Block(source.into()), Vec::new(), Fields::default(), true);
    let staged = Staged {
        only_call: Some(Input { arguments: None, callable: Some(0) }),
        callables: vec![Callable::Routine(Arc::new(callee))],
        ..Staged::new(verb)
    };
    (Bound::Other(Box::new(Body::Staged(Arc::new(staged)))), Vec::new())
}

/// The subquery of a call, which reads the `aggregates` of its caller.
fn correlated(query: Query, aggregates: &Values) -> Nested {
    let mut nested = Nested::of(query);
    for outer in &mut nested.outer {
        replace(&mut outer.value, aggregates);
    }
    if nested.query.is_volatile() {
        // Only a correlated subquery runs again for each row.
        nested.outer.push(Outer { relation: 0, attnum: 0, value: Expr::truth(true) });
    }
    nested
}

/// Replaces the arguments that have aggregates with placeholders, which a subquery can read. Returns their values.
fn hand_in_aggregates(range_table: &mut RangeTable, arguments: &mut [Expr]) -> Values {
    let mut values = Values::new();
    for argument in arguments {
        if argument.any(&mut |node| matches!(node.kind, ExprKind::AggregateRef(_))) {
            let (placeholder, handed) = range_table.pass_into_subquery(argument.clone());
            *argument = placeholder;
            values.extend(handed.map(|(relation, value)| ((relation, 1), value)));
        }
    }
    values
}

/// Calls `visit` for a query and for all queries inside it.
pub(super) fn for_all_queries(query: &mut Query, visit: &mut dyn FnMut(&mut Query)) {
    visit(query);
    query.for_each_query_mut(&mut |inside| for_all_queries(inside, visit));
}

/// Calls `visit` for each node of each expression in a query, at any depth.
pub(super) fn for_all_nodes(query: &mut Query, visit: &mut dyn FnMut(&mut Expr)) {
    fn walk(expr: &mut Expr, visit: &mut dyn FnMut(&mut Expr)) {
        visit(expr);
        expr.for_each_operand_mut(&mut |operand| walk(operand, visit));
    }
    for_all_queries(query, &mut |query| query.for_each_expr_mut(&mut |expr| walk(expr, visit)));
}

/// Numbers the parameters that a query reads from 0 on, and returns their former numbers.
fn compact_parameters(query: &mut Query) -> Vec<u16> {
    let (mut used, mut numbers) = (Vec::new(), Map::new());
    for_all_nodes(query, &mut |expr| {
        if let ExprKind::Param(number) = &mut expr.kind {
            let former = *number;
            *number = *numbers.entry(former).or_insert_with(|| {
                used.push(former);
                (used.len() - 1) as u16
            });
        }
    });
    used
}

/// The OIDs of `current_setting`.
pub(super) const CURRENT_SETTING: [u32; 2] = [2077, 3294];
