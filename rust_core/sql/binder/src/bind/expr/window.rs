//! OVER and WINDOW: binds window definitions and calls.
//!
//! Calls with equal windows share one. Each call is replaced by a column of its window, so GROUP
//! BY, ORDER BY and other clauses treat it as an ordinary value of the row.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};
use phantom_ir::bound::{Expr, ExprKind, SortKey, Window, WindowCall};
use phantom_ir::window_functions;
use phantom_parser::words;
use phantom_types::{NO_TYPMOD, TypeId};

use super::aggregate::choose_aggregate;
use super::collation::clauses;
use super::frame::option;
use super::polymorphic::aggregate_result_type;
use super::{collation, frame, location_of};
use crate::bind::calls::builtin::Overload;
use crate::bind::calls::{CallSite, builtin};
use crate::bind::query::order::order_of;
use crate::bind::query::rows::column;
use crate::bind::query::select;
use crate::bind::stored::domain_rules::as_domain;
use crate::bind::{BindContext, Binder, TypedExpr, exprs_of, node_of};

/// The marker in `no_windows_in` while the arguments of a window function are bound.
const IN_WINDOW_ARGUMENTS: &str = "another";

/// Takes the default out of `lag` or `lead` if it may fail or have an effect, because a window computes its
/// arguments for all rows. Also returns a call that tells which rows need it.
fn take_default(call: &mut WindowCall) -> Option<(Expr, WindowCall)> {
    let [_, offset, default] = call.arguments.as_mut_slice() else { return None };
    let is_grouped = default.any(&mut |node| matches!(node.kind, ExprKind::AggregateRef(_)));
    let is_harmless = default.is_leakproof()
        && !(is_grouped || default.may_be_volatile() || default.has_subquery());
    if is_harmless || offset.may_be_volatile() || offset.has_subquery() {
        return None;
    }
    let [inside, outside] =
        [false, true].map(|value| Expr::constant(phantom_types::Datum::Bool(value), TypeId::BOOL));
    let is_needed = WindowCall {
        procedure: call.procedure,
        arguments: vec![inside, offset.clone(), outside],
        filter: None,
        ty: TypeId::BOOL,
    };
    Some((std::mem::replace(default, Expr::null(call.ty)), is_needed))
}

impl BindContext<'_> {
    /// Refuses a window definition that overrides clauses of the window that it copies.
    fn check_copy(
        &self,
        written: &protobuf::WindowDef,
        referenced: &protobuf::WindowDef,
    ) -> Result<()> {
        let name = &referenced.name;
        let refused =
            |message| Err(self.error(sqlstate::WINDOWING_ERROR, written.location, message));
        if !written.partition_clause.is_empty() {
            return refused(format!("cannot override PARTITION BY clause of window \"{name}\""));
        }
        if !written.order_clause.is_empty() && !referenced.order_clause.is_empty() {
            return refused(format!("cannot override ORDER BY clause of window \"{name}\""));
        }
        if referenced.frame_options & option::GIVEN == 0 {
            return Ok(());
        }
        let message = format!("cannot copy window \"{name}\" because it has a frame clause");
        let is_bare = written.name.is_empty()
            && written.order_clause.is_empty()
            && written.frame_options & option::GIVEN == 0;
        let hint = "Omit the parentheses in this OVER clause.";
        refused(message).map_err(|error: Error| if is_bare { error.with_hint(hint) } else { error })
    }
}

impl Binder<'_> {
    /// Binds `name(..) OVER ..`.
    #[inline(never)]
    pub(super) fn window_call(
        &mut self,
        name: &str,
        call: &protobuf::FuncCall,
        over: &protobuf::WindowDef,
    ) -> Result<TypedExpr> {
        self.check_window_place(call.location)?;
        let outer_clause = self.level.no_windows_in.replace(IN_WINDOW_ARGUMENTS);
        let operands = self.aggregate_operands(call);
        self.level.no_windows_in = outer_clause;
        let (mut arguments, filter) = operands?;
        if let ("lag" | "lead", [value, _, default]) = (name, &mut arguments[..])
            && default.ty == TypeId::UNKNOWN
        {
            if let Some(domain) = value.declared.plain_domain() {
                *default = as_domain(self, Some(default.expr.clone()), domain)?;
            }
            super::domain_arrays::convert_alternatives(self, value.ty, [value, default])?;
        }
        let (procedure, arguments, ty) = self.window_function(name, arguments, call)?;
        let declared = aggregate_result_type(self.context.catalog, name, &arguments, ty);
        let mut arguments = exprs_of(arguments);
        let mut window = self.window(over)?;
        clauses::adapt_window(&mut self.collations(), &mut window)?;
        let is_key = clauses::adapt_extreme(
            &mut self.collations(),
            procedure,
            &mut arguments,
            !window.order.is_empty(),
        )?;
        let domain = declared.plain_domain();
        let typmod = domain.map_or(NO_TYPMOD, |_| arguments[0].typmod);
        let mut call_of = WindowCall { procedure, arguments: arguments.clone(), filter, ty };
        let is_lazy = matches!(name, "lag" | "lead") && domain.is_none();
        let default = is_lazy.then(|| take_default(&mut call_of)).flatten();
        let mut column_of = |bound: WindowCall| -> Result<Expr> {
            let ty = bound.ty;
            let (relation, attnum) =
                self.add_window_call(window.clone(), bound, name).ok_or_else(|| {
                    self.error(
                        sqlstate::PROGRAM_LIMIT_EXCEEDED,
                        call.location,
                        "too many window functions",
                    )
                })?;
            let expr = Expr { kind: ExprKind::Column { relation, attnum }, ty, typmod };
            self.note_use(&expr, call.location);
            Ok(expr)
        };
        let mut expr = column_of(call_of)?;
        if let Some((default, is_needed)) = default {
            let kind = ExprKind::Coalesce(vec![expr, default.only_if(column_of(is_needed)?)]);
            expr = Expr { kind, ty, typmod };
        }
        if is_key {
            expr.uncollate();
        }
        Ok(TypedExpr::new(
            collation::inherit(&mut self.collations(), expr, &mut arguments),
            declared,
        ))
    }

    fn check_window_place(&self, location: i32) -> Result<()> {
        if self.level.inside_aggregate {
            let message = "aggregate function calls cannot contain window function calls";
            return Err(self.error(sqlstate::GROUPING_ERROR, location, message));
        }
        let message = match self.level.no_aggregates_in.or(self.level.no_windows_in) {
            None => return Ok(()),
            Some(IN_WINDOW_ARGUMENTS) => "window function calls cannot be nested".to_owned(),
            Some(clause) => format!("window functions are not allowed in {clause}"),
        };
        Err(self.error(sqlstate::WINDOWING_ERROR, location, message))
    }

    /// Resolves a window function. Returns its OID, the coerced arguments and the result type.
    fn window_function(
        &mut self,
        name: &str,
        arguments: Vec<TypedExpr>,
        call: &protobuf::FuncCall,
    ) -> Result<(u32, Vec<TypedExpr>, TypeId)> {
        let site = CallSite::of(&self.context, call)?;
        let aggregate_error = builtin::aggregates(name).next().is_some();
        let candidates: Vec<_> = window_functions::named(name).map(|row| &row.signature).collect();

        // Resolve a scalar function first, so that a missing one is reported as missing.
        if !aggregate_error && candidates.is_empty() {
            builtin::scalar_call(self, &site, arguments)?;
            let message = format!(
                "OVER specified, but {name} is not a window function nor an aggregate function"
            );
            return Err(self.error(sqlstate::WRONG_OBJECT_TYPE, call.location, message));
        }

        // PostgreSQL does not implement these clauses either.
        let absent = [
            (call.agg_distinct, "DISTINCT is not implemented for window functions"),
            (
                !call.agg_order.is_empty(),
                "aggregate ORDER BY is not implemented for window functions",
            ),
            (
                call.agg_filter.is_some() && !aggregate_error,
                "FILTER is not implemented for non-aggregate window functions",
            ),
        ];
        if let Some((_, message)) = absent.iter().find(|(is_there, _)| *is_there) {
            return Err(self.error(sqlstate::FEATURE_NOT_SUPPORTED, call.location, *message));
        }

        let overload = if aggregate_error {
            choose_aggregate(self.resolver(), call, &arguments)?
        } else {
            Overload::choose(
                self.resolver(),
                &site,
                &builtin::types_of(&arguments),
                candidates.into_iter(),
            )?
        };
        let ty = overload.concrete(overload.signature.ret)?;
        Ok((overload.signature.oid, overload.bind(self, arguments, call.location)?, ty))
    }

    /// Adds a call to an equal existing window, or to a new one. Returns the column for its result.
    fn add_window_call(
        &mut self,
        window: Window,
        call: WindowCall,
        name: &str,
    ) -> Option<(u16, u16)> {
        // Each distinct window is a derived relation.
        let is_same = |existing: &Window| {
            (&existing.partition, &existing.order, &existing.sort, &existing.frame)
                == (&window.partition, &window.order, &window.sort, &window.frame)
        };
        let at = self.level.windows.iter().position(is_same).unwrap_or_else(|| {
            let relation = self.range_table.add_derived("", Vec::new());
            self.level.windows.push(Window { relation, ..window });
            self.level.windows.len() - 1
        });

        // Each distinct call is one of its columns.
        let window = self.level.windows.get_mut(at)?;
        let existing = window.calls.iter().position(|existing| *existing == call);
        if existing.is_none() {
            self.range_table
                .entries
                .get_mut(&window.relation)?
                .columns
                .push(column(name, call.ty, NO_TYPMOD));
            window.calls.push(call);
        }
        let attnum = existing.unwrap_or(window.calls.len() - 1) + 1;
        Some((window.relation, u16::try_from(attnum).ok()?))
    }

    /// Records the named windows of the WINDOW clause, once FROM is bound.
    ///
    /// # Errors
    /// `42P20` for a duplicate name, and any error in a definition, even an unused one.
    pub(crate) fn window_clause(&mut self, clause: &[protobuf::Node]) -> Result<()> {
        for node in clause {
            let Some(Node::WindowDef(named)) = node_of(Some(node)) else {
                return Err(Error::unsupported(words::of(node_of(Some(node)))));
            };
            if self.level.named_windows.iter().any(|known| known.name == named.name) {
                let message = format!("window \"{}\" is already defined", named.name);
                return Err(self.error(sqlstate::WINDOWING_ERROR, named.location, message));
            }
            self.definition(named)?;
            self.level.named_windows.push(named.as_ref().clone());
        }
        Ok(())
    }

    /// Resolves the window of an OVER clause.
    fn window(&mut self, over: &protobuf::WindowDef) -> Result<Window> {
        if over.name.is_empty() {
            return self.definition(over);
        }
        let named = self.window_named(&over.name, over.location)?;
        self.definition(&named)
    }

    fn window_named(&self, name: &str, location: i32) -> Result<protobuf::WindowDef> {
        let named = self.level.named_windows.iter().find(|known| known.name == name);
        named.cloned().ok_or_else(|| {
            let message = format!("window \"{name}\" does not exist");
            self.error(sqlstate::UNDEFINED_OBJECT, location, message)
        })
    }

    fn definition(&mut self, written: &protobuf::WindowDef) -> Result<Window> {
        let outer_clause = self.level.no_windows_in.replace("window definitions");
        let bound = self.definition_of(written);
        self.level.no_windows_in = outer_clause;
        bound
    }

    fn definition_of(&mut self, written: &protobuf::WindowDef) -> Result<Window> {
        let mut referenced = None;
        if !written.refname.is_empty() {
            let named = self.window_named(&written.refname, written.location)?;
            self.context.check_copy(written, &named)?;
            referenced = Some(self.definition_of(&named)?);
        }

        let mut partition = Vec::with_capacity(written.partition_clause.len());
        for node in written.partition_clause.iter().filter_map(|node| node_of(Some(node))) {
            let bound = self.expr(node)?;
            let key = self.resolve_unknown(bound.expr, location_of(node))?;
            self.context.check_comparable(key.ty, "equality", location_of(node))?;
            partition.push(key);
        }

        let (mut order, mut sort): (Vec<Expr>, Vec<SortKey>) = (Vec::new(), Vec::new());
        for node in &written.order_clause {
            let Some(Node::SortBy(by)) = node_of(Some(node)) else {
                return Err(Error::unsupported(words::of(node_of(Some(node)))));
            };
            let node = node_of(by.node.as_deref()).expect("ORDER BY has an expression");
            let bound = self.expr(node)?;
            let key = self.resolve_unknown(bound.expr, location_of(node))?;
            self.context.check_comparable(key.ty, "ordering", location_of(node))?;
            let target = u16::try_from(order.len())
                .map_err(|_| select::too_many_targets(select::GROUPED_MAX))?;
            sort.push(self.at(by.location, order_of(by, target))?);
            order.push(key);
        }

        // A referenced window supplies the partitioning, and the order unless one is given here.
        if let Some(referenced) = referenced {
            partition = referenced.partition;
            if order.is_empty() {
                (order, sort) = (referenced.order, referenced.sort);
            }
        }
        let frame = frame::bind(self, written, &order)?;
        Ok(Window { relation: 0, partition, order, sort, frame, calls: Vec::new() })
    }
}
