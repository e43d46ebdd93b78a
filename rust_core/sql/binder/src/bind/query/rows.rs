//! Set-returning functions, in FROM and in a select list, and LATERAL.
//!
//! In a select list, the results of all such functions are zipped and joined with each input row.
//! In a grouped query, functions in GROUP BY are joined with the rows, and the others with the
//! groups.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, JoinType};
use phantom_base::{Error, Map, Result, Set, sqlstate};
use phantom_catalog::Collation;
use phantom_functions::catalog;
use phantom_ir::bound::{
    Derived, Expr, ExprKind, JoinTree, Nested, Query, Rows, SetCall, Target, Test,
};
use phantom_types::signature::Signature;
use phantom_types::{NO_TYPMOD, TypeId, quoted};

use super::populated::reads_json;
use super::rows_from;
use super::select::{TARGETS_MAX, too_many_targets};
use crate::bind::calls::CallSite;
use crate::bind::calls::builtin::{Overload, types_of};
use crate::bind::expr::location_of;
use crate::bind::expr::polymorphic::built_in_result_type;
use crate::bind::names::column_name;
use crate::bind::routines::ResolvedCall;
use crate::bind::routines::table_rows::TableRows;
use crate::bind::scope::{NamedValue, RangeColumn, Scope};
use crate::bind::stored::domain_rules::checked_input;
use crate::bind::stored::nested_domains::may_add_checks;
use crate::bind::{
    Binder, DeclaredType, QueryLevel, TextSource, TypedExpr, exprs_of, node_of, strings_of,
};

/// The set-returning functions of a select list.
pub struct TargetSetCalls {
    relation: u16,
    calls: Vec<SetCall>,
}

/// Whether a FROM item is lateral, so that it may read the preceding ones.
pub(super) fn is_lateral(node: &protobuf::Node) -> bool {
    match node_of(Some(node)) {
        Some(Node::RangeFunction(_) | Node::JsonTable(_)) => true,
        Some(Node::RangeSubselect(range)) => range.lateral,
        Some(Node::JoinExpr(join)) => {
            [&join.larg, &join.rarg].into_iter().flatten().any(|side| is_lateral(side))
        }
        _ => false,
    }
}

/// Any overload of the set-returning function that a call names.
pub(crate) fn set_function_named(call: &protobuf::FuncCall) -> Option<&'static Signature> {
    let mut words = strings_of(&call.funcname);
    let (name, schema) = (words.pop()?, words.pop().unwrap_or("pg_catalog"));
    catalog::set_procedures_named(name)
        .find(|row| row.schema() == schema || schema == "public" && row.properties.is_of_extension)
}

/// Whether a node is a call of a set-returning function.
fn is_set(node: &Node) -> bool {
    matches!(node, Node::FuncCall(call) if set_function_named(call).is_some())
}

/// Whether the view being expanded calls a function's only column by the function's alias. Earlier
/// releases gave it that name even if an OUT parameter had another.
fn is_named_by_alias(source: &TextSource, alias: &str) -> bool {
    source.views.last().and_then(|table| table.view.as_ref()).is_some_and(|view| {
        let reference = format!("{0}.{0}", quoted(alias));
        view.text.split([' ', ',', '(', ')', ':', '[']).any(|word| word == reference)
    })
}

pub(crate) fn column(name: &str, ty: TypeId, typmod: i32) -> RangeColumn {
    let (name, collation) = (name.to_owned(), Collation::Default);
    RangeColumn { name, ty, typmod, collation, origin: (0, 0), declared: DeclaredType::Base }
}

impl QueryLevel {
    /// Whether an expression has an aggregate, itself or in an argument of a set-returning function.
    pub(super) fn has_aggregate(&self, expr: &Expr) -> bool {
        expr.any(&mut |expr| match (&expr.kind, &self.target_set_calls) {
            (ExprKind::AggregateRef(_), _) => true,
            (ExprKind::Column { relation, attnum }, Some(listed))
                if *relation == listed.relation =>
            {
                let mut calls = with_columns(&listed.calls);
                let call = calls.find(|(_, columns)| columns.contains(&usize::from(*attnum)));
                call.is_some_and(|(call, _)| {
                    call.arguments.iter().any(|argument| self.has_aggregate(argument))
                })
            }
            _ => false,
        })
    }
}

impl Binder<'_> {
    /// Runs `bind` with the preceding FROM items in scope, as LATERAL has them.
    pub(crate) fn with_lateral_scope<T>(
        &mut self,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let mut scope = Scope::default();
        for sibling in self.level.siblings.iter().flatten() {
            scope = scope.concat(sibling.clone())?;
        }
        let outer_scope = std::mem::replace(&mut self.level.scope, scope);
        let bound = bind(self);
        self.level.scope = outer_scope;
        bound
    }

    /// Refuses lateral references that an outer join cannot support, between its sides or to other
    /// FROM items.
    pub(super) fn check_lateral_references(
        &self,
        kind: JoinType,
        left: &JoinTree,
        right: &JoinTree,
    ) -> Result<()> {
        let Some(siblings) = &self.level.siblings else { return Ok(()) };
        let siblings: Set<u16> =
            siblings.iter().flat_map(|scope| scope.relations.iter().copied()).collect();
        let ((left_relations, left_read), (right_relations, right_read)) =
            (left.relations(), right.relations());

        // Only the right side of a LEFT JOIN may read the other side.
        let reads_left = !right_read.is_disjoint(&left_relations);
        if reads_left && kind != JoinType::JoinLeft {
            let table = right_read.intersection(&left_relations).next();
            let name = table
                .and_then(|table| self.range_table.entries.get(table))
                .map_or("", |entry| &entry.name);
            let message = format!("invalid reference to FROM-clause entry for table \"{name}\"");
            return Err(Error::new(sqlstate::INVALID_COLUMN_REFERENCE, message).with_detail(
                "The combining JOIN type must be INNER or LEFT for a LATERAL reference.",
            ));
        }

        // PostgreSQL allows the following cases, but they cannot be planned here.
        let mut read = left_read.union(&right_read);
        let reads_beyond = read.any(|relation| {
            siblings.contains(relation)
                && !left_relations.contains(relation)
                && !right_relations.contains(relation)
        });
        if reads_beyond || reads_left && !matches!(right, JoinTree::Derived(_)) {
            return Err(Error::unsupported("LATERAL across an outer join"));
        }
        Ok(())
    }

    /// Binds a function in FROM, or several whose rows are zipped.
    pub(super) fn range_function(
        &mut self,
        range: &protobuf::RangeFunction,
    ) -> Result<(JoinTree, Scope)> {
        let listed = rows_from::functions(self, range)?;
        let [(function, defined)] = listed.as_slice() else {
            return rows_from::bind(self, range, &listed);
        };
        if range.alias.is_none() && !range.is_rowsfrom {
            self.note_for_printing(|notes| notes.unaliased_calls.extend([location_of(function)]));
        }

        let outer_clause = self.level.no_aggregates_in.replace("functions in FROM");
        let mut table = None;
        let bound = self.with_lateral_scope(|binder| {
            if !defined.is_empty() {
                let (call, columns) = binder.defined_rows(function, defined)?;
                return Ok(rows_from::rows(vec![call], columns, range.ordinality));
            }
            let resolved = rows_from::resolve(binder, function)?;
            table = resolved
                .as_ref()
                .and_then(|call| TableRows::of(&binder.context, &binder.routines, call));
            binder.rows_of(function, resolved, range.ordinality)
        });
        self.level.no_aggregates_in = outer_clause;
        let (rows, mut columns) = bound?;
        let first = column_name(function);
        let alias = range
            .alias
            .clone()
            .unwrap_or_else(|| protobuf::Alias { aliasname: first.clone(), colnames: Vec::new() });
        let call = if let Rows::Calls { of, .. } = &rows { of.first() } else { None };
        if let Some(table) = table {
            return table.range(self, rows, columns, alias);
        }
        let callee = call.and_then(|call| self.routines.callee(call.procedure));
        let is_row = !defined.is_empty() || callee.is_some_and(|callee| callee.is_row);
        if let (None, false, [only]) = (call, is_row, columns.as_mut_slice())
            && is_named_by_alias(&self.source, &alias.aliasname)
        {
            only.name.clear();
        }

        // An unnamed column takes the name of the function or of its alias.
        let nameless = columns.iter().filter(|column| column.name.is_empty()).count();
        for column in columns.iter_mut().filter(|column| column.name.is_empty()) {
            let name = if nameless == 1 { &alias.aliasname } else { &first };
            name.clone_into(&mut column.name);
        }
        if !is_row && columns.iter().any(|column| column.ty.is_composite()) {
            let bare = protobuf::Alias { colnames: Vec::new(), ..alias.clone() };
            let (tree, mut scope) = self.range_of(rows, columns, Some(&bare))?;
            self.spread_rows(&mut scope, &alias)?;
            return Ok((tree, scope));
        }
        let is_scalar = columns.len() == 1 && !is_row;
        if is_scalar && nameless == 1 && alias.colnames.is_empty() && range.alias.is_some() {
            self.note_for_printing(|notes| {
                notes.function_columns.extend([(location_of(function), alias.aliasname.clone())]);
            });
        }
        let (tree, mut scope) = self.range_of(rows, columns, Some(&alias))?;
        scope.items.iter_mut().for_each(|item| item.is_scalar = is_scalar);
        Ok((tree, scope))
    }

    /// The rows and columns of one function in FROM. A column that is named after its function has an
    /// empty name here. `resolved` is the call, if a routine is called.
    fn rows_of(
        &mut self,
        node: &Node,
        resolved: Option<ResolvedCall>,
        counted: bool,
    ) -> Result<(Rows, Vec<RangeColumn>)> {
        if counted || is_set(node) || matches!(resolved, Some(ResolvedCall::Rows { .. })) {
            let (call, columns) = rows_from::as_set(self, node, resolved)?;
            return Ok(rows_from::rows(vec![call], columns, counted));
        }

        let (value, column) = rows_from::scalar(self, node, resolved)?;
        if !value.reads_columns() && !value.has_subquery() && !value.may_be_volatile() {
            return Ok((Rows::Values(vec![vec![value]]), vec![column]));
        }
        let query = Query::select(Vec::new(), vec![Target::of(value)]);
        Ok((Rows::Query(Box::new(Nested::of(query))), vec![column]))
    }

    /// Binds a call of a set-returning function. Also returns its columns. One that is named after the function
    /// has an empty name.
    pub(crate) fn set_call(
        &mut self,
        call: &protobuf::FuncCall,
    ) -> Result<(SetCall, Vec<RangeColumn>)> {
        let (words, location) = (strings_of(&call.funcname), call.location);
        let name = words.last().copied().unwrap_or_default();
        if call.agg_star || call.agg_distinct || call.agg_filter.is_some() || call.over.is_some() {
            let message = format!("{name} is not an aggregate function");
            return Err(self.error(sqlstate::WRONG_OBJECT_TYPE, location, message));
        }
        let arguments = self.arguments(name, call)?;
        let site = CallSite::of(&self.context, call)?;
        let supported = catalog::set_procedures_named(name);
        let overload = Overload::choose(self.resolver(), &site, &types_of(&arguments), supported)?;
        let row = overload.signature;
        let types = row.columns.iter().map(|(_, ty)| overload.concrete(*ty)).collect();
        let types: Vec<_> = self.at(location, types)?;
        let arguments = overload.bind(self, arguments, location)?;

        let result_column = |((name, _), ty): (&(&str, _), &TypeId)| RangeColumn {
            declared: match arguments.first() {
                // The rows that are populated from JSON are checked against the domain of the base row.
                Some(base) if row.name.ends_with("populate_recordset") && may_add_checks(self) => {
                    base.declared
                }
                _ => built_in_result_type(self.context.catalog, row.oid, &arguments, *ty),
            },
            ..column(name, *ty, NO_TYPMOD)
        };
        let columns = row.columns.iter().zip(&types).map(result_column).collect();
        let mut arguments = exprs_of(arguments);
        self.collations().assign_each(&mut arguments)?;
        Ok((SetCall { procedure: row.oid, arguments, types }, columns))
    }

    /// Binds a set-returning function in a select list. `field` selects one of several result
    /// columns.
    pub(crate) fn target_set_call(
        &mut self,
        call: &protobuf::FuncCall,
        field: Option<usize>,
    ) -> Result<TypedExpr> {
        self.check_set_allowed(call)?;
        let (call_of, columns) =
            self.forbidding_set_functions("each other", |binder| binder.set_call(call))?;
        if field.is_none() && columns.len() > 1 {
            let fields = columns.into_iter().enumerate().map(|(at, column)| {
                Ok(NamedValue {
                    name: column.name,
                    value: self.add_target_set_call(call, call_of.clone(), at)?.into(),
                })
            });
            let fields: Vec<NamedValue> = fields.collect::<Result<_>>()?;
            // The first column is NULL only once the function has no more rows.
            let is_exhausted = fields[0].value.expr.clone().is(Test::Null);
            let has_row = is_exhausted.is(Test::False);
            return Ok(crate::bind::expr::composites::named_row(fields).only_if(has_row).into());
        }
        if field.is_none() && columns.is_empty() {
            return Err(self.unsupported(call.location, "a row value"));
        }
        let mut arguments = call_of.arguments.clone();
        let needs_check = reads_json(&call_of) && may_add_checks(self);
        let field = field.unwrap_or(0);
        let mut value = TypedExpr::new(
            self.add_target_set_call(call, call_of, field)?,
            columns[field].declared,
        );
        if needs_check {
            value = checked_input(self, value)?;
        }
        Ok(value.map(|value| {
            crate::bind::expr::collation::inherit(&mut self.collations(), value, &mut arguments)
        }))
    }

    /// Refuses a set-returning function outside a select list.
    pub(crate) fn check_set_allowed(&self, call: &protobuf::FuncCall) -> Result<()> {
        if self.level.inside_aggregate {
            let message = "aggregate function calls cannot contain set-returning function calls";
            return Err(self.error(sqlstate::FEATURE_NOT_SUPPORTED, call.location, message));
        }
        if let Some(clause) = self.level.no_aggregates_in.or(self.level.no_set_functions_in) {
            let message = format!("set-returning functions are not allowed in {clause}");
            return Err(self.error(sqlstate::FEATURE_NOT_SUPPORTED, call.location, message));
        }
        Ok(())
    }

    /// Adds a bound call to those of the select list, and returns one of its columns.
    pub(crate) fn add_target_set_call(
        &mut self,
        call: &protobuf::FuncCall,
        bound_call: SetCall,
        field: usize,
    ) -> Result<Expr> {
        let ty = *bound_call.types.get(field).expect("overloads have the same columns");

        // All set-returning calls of a select list form one derived relation.
        if self.level.target_set_calls.is_none() {
            let relation = self.range_table.add_derived("", Vec::new());
            self.level.target_set_calls = Some(TargetSetCalls { relation, calls: Vec::new() });
        }
        let listed = self.level.target_set_calls.as_mut().expect("the list exists");
        let relation = listed.relation;

        let mut is_listed = |expr: &Expr| matches!(expr.kind, ExprKind::Column { relation: of, .. } if of == relation);
        if bound_call.arguments.iter().any(|argument| argument.any(&mut is_listed)) {
            return Err(self.unsupported(
                call.location,
                "a set-returning function as the argument of another",
            ));
        }

        // Equal calls share their columns.
        let existing = listed.calls.iter().position(|existing| *existing == bound_call);
        let before = listed.calls.iter().take(existing.unwrap_or(usize::MAX));
        let at = before.map(|call| call.types.len()).sum::<usize>() + field;
        if existing.is_none() {
            let name = strings_of(&call.funcname).last().copied().unwrap_or_default();
            let range =
                self.range_table.entries.get_mut(&relation).expect("the relation is in scope");
            range.columns.extend(bound_call.types.iter().map(|ty| column(name, *ty, NO_TYPMOD)));
            listed.calls.push(bound_call);
        }

        let attnum = u16::try_from(at + 1).map_err(|_| {
            self.error(sqlstate::PROGRAM_LIMIT_EXCEEDED, call.location, "too many functions")
        })?;
        let expr = Expr { kind: ExprKind::Column { relation, attnum }, ty, typmod: NO_TYPMOD };
        self.note_use(&expr, call.location);
        Ok(expr)
    }

    /// Runs `bind` with set-returning functions forbidden. Errors name `clause`.
    pub fn forbidding_set_functions<T>(
        &mut self,
        clause: &'static str,
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let outer_clause = self.level.no_set_functions_in.replace(clause);
        let bound = bind(self);
        self.level.no_set_functions_in = outer_clause;
        bound
    }

    /// Takes the select list's set-returning functions, as a relation to join with FROM.
    pub(super) fn take_target_set_calls(&mut self) -> Option<Derived> {
        let TargetSetCalls { relation, mut calls } = self.level.target_set_calls.take()?;
        crate::bind::expr::collation::clauses::pass_to_columns(
            &mut self.collations(),
            &mut calls,
            &mut [],
        );
        let types = calls.iter().flat_map(|call| call.types.iter().copied()).collect();
        let rows = Rows::Calls { of: calls, counted: false };
        Some(Derived { relation, types, rows })
    }

    /// Makes a relation of those `listed` functions that some expressions use, and points the expressions at it.
    pub(super) fn used_calls<'e>(
        &mut self,
        listed: &Derived,
        exprs: impl Iterator<Item = &'e mut Expr>,
    ) -> Option<Derived> {
        let Rows::Calls { of: calls, .. } = &listed.rows else { return None };
        let references: Vec<&mut Expr> = exprs.collect();

        // Find the columns that the expressions read.
        let mut used = Set::new();
        for expr in &references {
            expr.any(&mut |expr| {
                if let ExprKind::Column { relation, attnum } = expr.kind
                    && relation == listed.relation
                {
                    used.insert(usize::from(attnum));
                }
                false
            });
        }

        // Keep the calls that produce any of those columns.
        let (of, columns): (Vec<&SetCall>, Vec<_>) = with_columns(calls)
            .filter(|(_, columns)| columns.clone().any(|at| used.contains(&at)))
            .unzip();
        if of.is_empty() {
            return None;
        }
        let moved: Map<usize, u16> = columns.into_iter().flatten().zip(1..).collect();
        let all = &self
            .range_table
            .entries
            .get(&listed.relation)
            .expect("the relation is in scope")
            .columns;
        let columns = moved.keys().filter_map(|at| all.get(at - 1)).cloned().collect();
        let rows = Rows::Calls { of: of.into_iter().cloned().collect(), counted: false };
        let derived = self.derived("", rows, columns);

        // Renumber the references.
        let renumbered = |kind: &ExprKind| match *kind {
            ExprKind::Column { relation, attnum } if relation == listed.relation => {
                let attnum = *moved.get(&usize::from(attnum))?;
                Some(ExprKind::Column { relation: derived.relation, attnum })
            }
            _ => None,
        };
        for expr in references {
            rewrite(expr, &renumbered);
        }
        Some(derived)
    }

    /// Moves the FROM, WHERE and grouping of a query into a subquery, whose columns are the keys and then the
    /// aggregates.
    pub(super) fn groups_as_subquery(&mut self, query: &mut Query) -> Result<Derived> {
        let grouping = query.grouping.take().expect("the query has a grouping");
        if grouping.keys.len() + grouping.aggregates.len() > TARGETS_MAX {
            return Err(too_many_targets(TARGETS_MAX));
        }
        let keys = (0..).zip(&grouping.keys).map(|(at, key)| (ExprKind::GroupKey(at), key.ty));
        let aggregates = (0..).zip(&grouping.aggregates);
        let aggregates = aggregates.map(|(at, of)| (ExprKind::AggregateRef(at), of.ty));
        let target = |(kind, ty)| {
            let expr = Expr { kind, ty, typmod: NO_TYPMOD };
            Target::of(expr)
        };
        let targets: Vec<Target> = keys.chain(aggregates).map(target).collect();
        let columns =
            targets.iter().map(|target| column("?column?", target.expr.ty, NO_TYPMOD)).collect();
        let groups = Query {
            filter: query.filter.take(),
            grouping: Some(grouping),
            ..Query::select(std::mem::take(&mut query.from), targets)
        };
        Ok(self.derived("", Rows::Query(Box::new(Nested::of(groups))), columns))
    }
}

/// Each call with the 1-based numbers of its columns.
pub(super) fn with_columns(
    calls: &[SetCall],
) -> impl Iterator<Item = (&SetCall, std::ops::Range<usize>)> {
    calls.iter().scan(1, |next, call| {
        let first = *next;
        *next += call.types.len();
        Some((call, first..*next))
    })
}

/// Refuses a function of a subquery that is written both in GROUP BY and in the select list. Subqueries are not
/// compared, so it is unknown whether the second call means the grouping key.
///
/// # Errors
/// `0A000`.
pub(super) fn refuse_repeated_subqueries(
    per_row: Option<&Derived>,
    per_group: Option<&Derived>,
) -> Result<()> {
    let with_subqueries = |derived: Option<&Derived>| -> Set<u32> {
        let Some(Rows::Calls { of, .. }) = derived.map(|derived| &derived.rows) else {
            return Set::new();
        };
        let calls = of.iter().filter(|call| call.arguments.iter().any(Expr::has_subquery));
        calls.map(|call| call.procedure).collect()
    };
    if with_subqueries(per_row).is_disjoint(&with_subqueries(per_group)) {
        return Ok(());
    }
    Err(Error::unsupported(
        "a set-returning function of a subquery in both GROUP BY and the select list",
    )
    .with_hint("Group by the output column's name or position."))
}

/// The arguments of a relation's set-returning functions.
pub(super) fn arguments_mut(derived: &mut Derived) -> impl Iterator<Item = &mut Expr> {
    let calls = match &mut derived.rows {
        Rows::Calls { of, .. } => of.as_mut_slice(),
        _ => &mut [],
    };
    calls.iter_mut().flat_map(|call| &mut call.arguments)
}

/// Replaces each part of an expression for which `new` returns another.
pub(crate) fn rewrite(expr: &mut Expr, new: &dyn Fn(&ExprKind) -> Option<ExprKind>) {
    match new(&expr.kind) {
        Some(kind) => expr.kind = kind,
        None => expr.for_each_operand_mut(&mut |operand| rewrite(operand, new)),
    }
}
