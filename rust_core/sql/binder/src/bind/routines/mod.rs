//! Binds calls of routines, the statements inside routines, and writes that fire triggers.
//!
//! A call first becomes an ordinary `Call` with a number from `FIRST_SESSION_CALL` on, unless it can be inlined. Once
//! the statement is bound, `staged` decides which calls precede it, and for which it pauses.
//!
//! ```text
//! resolve          named arguments, defaults and results
//! overloads        the choice among routines of one name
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
    COSTLY_CALL, Expr, ExprKind, LOOKUP_COST, Nested, Outer, Query, Rows, Subquery, SubqueryKind,
    Target, call_number, call_position,
};
use phantom_optimizer::simplify::{Values, replace};
use phantom_statement::Body;
use phantom_statement::routine::staged::{Callable, Input, Staged, Verb};
use phantom_statement::routine::{Callee, Code, Fields};
use phantom_types::TypeId;
pub(super) use resolve::Resolved;
use table_rows::TableRows;
use variables::Variables;

use super::expr::composites::named_row;
use super::scope::Visible;
use super::{Binder, Bound, BoundStatement, inner};
use crate::bind::query::populated::{after_checks, listed_fields, reads_json};

/// The state of binding one statement, as far as routines are concerned.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Routines {
    /// The callees of the calls that the session runs, by their numbers.
    callees: Vec<Arc<Callee>>,
    /// The OIDs of all routines that the statement calls, inlined ones too.
    pub called: Set<u32>,
    /// The function numbers of the set-returning routines in select lists.
    listed: Set<u32>,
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
    pub written: Map<i32, (usize, u32)>,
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
    /// The domain of each parameter that stands for a variable, if `pg_typeof` may ask for it.
    pub parameter_domains: Vec<Option<u32>>,
    /// For CALL: the position of each output among the arguments.
    outputs: Option<Vec<Option<usize>>>,
    /// Whether the statement depends on routines, so that any change of the catalog may change it.
    pub is_used: bool,
    /// Whether the statement is the action of a foreign key, which writes its table regardless of FORCE ROW LEVEL SECURITY.
    pub is_action: bool,
    /// Whether the statement is one of any other routine.
    pub is_in_users_routine: bool,
    /// Whether an expression is bound only to be printed, so that its calls must stay as they are.
    pub is_printed: bool,
    /// Whether stored calls take the session's zone, formats and overloads, instead of those of their definition.
    pub follows_writer: bool,
    /// Whether a stored value is compared with the one for the session's zone and formats, as they were at binding.
    compares_formats: bool,
    /// Whether it is only explained, so that triggers which the session would fire are left out.
    pub is_explained: bool,
    /// Whether it calls `setseed`.
    sets_seed: bool,
    /// Whether `current_user` and its kin become calls, because the statement may change their values.
    pub calls_identity: bool,
    /// Whether it is the query of a cursor that WHERE CURRENT OF may name.
    pub is_named_cursor: bool,
}

/// The function number of the callee at a position in its statement's list.
fn number_of(callee: &Callee, position: usize) -> u32 {
    let cost = callee.routine().and_then(|it| it.hints.cost.as_ref()?.parse::<f64>().ok());
    let is_costly = cost.is_some_and(|it| it > LOOKUP_COST.into());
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
            && let Some(callee) = self.callee(*number).filter(|it| !it.is_stable()).cloned()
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

    /// Whether the statement is one of a routine, whose variables are its parameters.
    pub fn has_variables(&self) -> bool {
        self.variables.is_some()
    }

    /// The callee of a function number, unless the function is built in.
    pub fn callee(&self, number: u32) -> Option<&Arc<Callee>> {
        self.callees.get(call_position(number)?)
    }
}

impl Binder<'_> {
    /// Runs `bind` for an expression that is only printed. Its calls of routines cannot run.
    pub fn for_printing<T>(&mut self, bind: impl FnOnce(&mut Self) -> T) -> T {
        let around = std::mem::replace(&mut self.routines.is_printed, true);
        let bound = bind(self);
        self.routines.is_printed = around;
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
        resolved: Resolved,
        field: Option<&str>,
    ) -> Result<Expr> {
        let table = TableRows::of(self, &resolved);
        let row_type = table.as_ref().filter(|_| field.is_none()).map(|it| it.table);
        let table = field.and(table);
        let (mut rows, mut columns, is_set, is_row, base) = match (resolved, field) {
            (Resolved::Rows { call, columns, is_set, is_row, base }, _)
                if is_row || field.is_none() =>
            {
                (call, columns, is_set, is_row, base)
            }
            (Resolved::Value(value, _), None) => return Ok(value),
            (resolved, field) => {
                let value = self.value_of_call(call, resolved, None)?;
                return self.field_named(value, field.unwrap_or_default(), call.location);
            }
        };
        if let Some(table) = &table {
            table.restore_names(self, &mut columns);
        }
        let mut names: Vec<_> = columns.iter().map(|it| it.name.clone()).enumerate().collect();
        names.retain(|(_, name)| field.is_none_or(|it| it == name));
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
        let combined = |mut fields: Vec<Visible>| {
            if is_whole { named_row(fields) } else { fields.swap_remove(0).value }
        };
        if is_set {
            self.check_set_allowed(call)?;
            self.routines.listed.insert(rows.procedure);
            let mut values = listed_fields(self, call, &rows, &columns)?;
            let selected = |(at, name): (usize, _)| Visible { name, value: values[at].clone() };
            let value = combined(names.iter().cloned().map(selected).collect());
            if !is_whole && reads_json(&rows) {
                values.remove(names[0].0);
                return after_checks(self, &values, value);
            }
            if !is_whole {
                return Ok(value);
            }
            let presence = self.list_call(call, rows, columns.len())?;
            let row = inline::either(presence, value, Expr::null(TypeId::RECORD));
            return Ok(super::described::as_row_of(self, row, row_type));
        }

        // A single row is a scalar subquery.
        let aggregates = hand_in_aggregates(self, &mut rows.arguments);
        let mut query = self.inside(|binder| presence::select_fields(binder, rows, columns))?.query;
        let selected =
            |(at, name): (usize, _)| Visible { name, value: query.targets[at].expr.clone() };
        let value = combined(names.into_iter().map(selected).collect());
        query.targets = vec![Target::of(value)];
        let (ty, typmod) = (query.targets[0].expr.ty, query.targets[0].expr.typmod);
        let mut nested = Nested::of(query);
        for outer in &mut nested.outer {
            replace(&mut outer.value, &aggregates);
        }
        if nested.query.is_volatile() {
            // Only a correlated subquery runs again for each row.
            nested.outer.push(Outer { relation: 0, attnum: 0, value: Expr::truth(true) });
        }
        self.subquery_row_types.insert(self.next_subquery, row_type);
        self.next_subquery += 1;
        let subquery =
            Subquery { number: self.next_subquery - 1, kind: SubqueryKind::Scalar, nested };
        Ok(Expr { kind: ExprKind::Subquery(Box::new(subquery)), ty, typmod })
    }

    /// Binds `(f(..)).field`, if `f` is a routine.
    pub(super) fn field_of_call(
        &mut self,
        call: &protobuf::FuncCall,
        field: &str,
    ) -> Result<Option<Expr>> {
        let resolved = self.routine_call(call, None)?;
        resolved.map(|it| self.value_of_call(call, it, Some(field))).transpose()
    }

    /// Binds `(f(..)).*`, if `f` is a routine that returns rows. As in PostgreSQL, each field calls it.
    pub(super) fn fields_of_call(
        &mut self,
        call: &protobuf::FuncCall,
    ) -> Result<Option<Vec<Visible>>> {
        let Some(resolved) = self.routine_call(call, None)? else { return Ok(None) };
        let table = TableRows::of(self, &resolved);
        let Resolved::Rows { mut columns, is_row: true, .. } = resolved else { return Ok(None) };
        if let Some(table) = table {
            table.restore_names(self, &mut columns);
            columns.truncate(table.added(self).start);
        }
        let mut fields = Vec::with_capacity(columns.len());
        for name in columns.into_iter().map(|it| it.name) {
            fields.extend(self.field_of_call(call, &name)?.map(|value| Visible { name, value }));
        }
        Ok(Some(fields))
    }

    /// Binds DO.
    pub(super) fn do_statement(block: &protobuf::DoStmt) -> Result<BoundStatement> {
        let option = |name: &str| {
            let mut values = block.args.iter().filter_map(|node| match inner(Some(node))? {
                Node::DefElem(it) if it.defname == name => super::string_of(it.arg.as_deref()?),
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

/// Replaces the arguments that have aggregates with placeholders, which a subquery can read. Returns their values.
fn hand_in_aggregates(binder: &mut Binder<'_>, arguments: &mut [Expr]) -> Values {
    let mut values = Values::new();
    for argument in arguments {
        if argument.any(&mut |it| matches!(it.kind, ExprKind::AggregateRef(_))) {
            let (placeholder, handed) = binder.handed_in(argument.clone());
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
