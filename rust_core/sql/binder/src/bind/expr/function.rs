//! Function calls: ordinary functions, and the few that are constants of a session.

use pg_query::protobuf;
use phantom_base::{Error, Result, sqlstate};
use phantom_functions::catalog;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_ir::window_functions;
use phantom_types::{Datum, TypeId};

use super::operator::ResolutionFailure;
use super::percentile::is_percentile;
use crate::bind::calls::{CallSite, builtin, extensions, value_of, without_void_parameters};
use crate::bind::names::qualified;
use crate::bind::query::citus_calls;
use crate::bind::query::rows::set_function_named;
use crate::bind::routines::built_in::or_routine;
use crate::bind::{Binder, TypedExpr, strings_of};

/// Whether the schema `phantom` or `information_schema` has a function of this name.
fn is_system_schema_function(schema: &str, name: &str) -> bool {
    catalog::procedures_named(&format!("{schema}.{name}")).next().is_some()
}

/// Whether a call has a clause that only aggregates take.
fn is_aggregating(call: &protobuf::FuncCall) -> bool {
    call.agg_star || call.agg_distinct || call.agg_filter.is_some() || !call.agg_order.is_empty()
}

/// Whether a call has nothing but its arguments.
fn is_plain(call: &protobuf::FuncCall) -> bool {
    !(is_aggregating(call) || call.func_variadic || call.over.is_some())
}

impl Binder<'_> {
    /// Binds `name(..)`.
    pub(super) fn function_call(&mut self, call: &protobuf::FuncCall) -> Result<TypedExpr> {
        let shorter = without_void_parameters(self, call)?;
        let call = shorter.as_deref().unwrap_or(call);
        if let Some(resolved) = self.routine_call(call, None)? {
            return self.value_of_call(call, resolved, None);
        }

        // No user-defined routine was chosen, so the name must be that of a built-in.
        let words = strings_of(&call.funcname);
        let name = match self.at(call.location, qualified(&words, self.context.database()))? {
            (None | Some("pg_catalog"), name) => name.to_owned(),
            (Some("public"), name) if extensions::has_function(name) => name.to_owned(),
            (_, name) if set_function_named(call).is_some() => name.to_owned(),
            (Some(schema), name) if is_system_schema_function(schema, name) && is_plain(call) => {
                let arguments = self.arguments(name, call)?;
                return scalar_call(self, call, arguments);
            }
            (Some(schema), _) => {
                self.at(call.location, self.context.check_schema(schema))?;
                return Err(no_function_in(self, schema, call)?);
            }
        };
        self.at(call.location, citus_calls::refuse_misplaced(&name))?;

        // Aggregate, window and set-returning calls have their own rules.
        if call.agg_within_group || is_percentile(&name) {
            return self.ordered_set_call(&name, call);
        }
        if let Some(over) = &call.over {
            return self.window_call(&name, call, over);
        }
        if window_functions::named(&name).next().is_some() {
            let message = format!("window function {name} requires an OVER clause");
            return Err(self.error(sqlstate::WRONG_OBJECT_TYPE, call.location, message));
        }
        if builtin::aggregates(&name).next().is_some() {
            return self.aggregate_call(call);
        }
        if set_function_named(call).is_some() {
            return self.target_set_call(call, None);
        }

        if let ("row_to_json", [row]) = (name.as_str(), call.args.as_slice())
            && !is_aggregating(call)
            && let Some(object) = self.row_as_json(row)?
        {
            return Ok(object.into());
        }
        let arguments = self.arguments(&name, call)?;
        scalar_call(self, call, arguments)
    }

    /// The values of a call's arguments, in the order in which they are written.
    pub(crate) fn arguments(
        &mut self,
        name: &str,
        call: &protobuf::FuncCall,
    ) -> Result<Vec<TypedExpr>> {
        let mut arguments = Vec::with_capacity(call.args.len());
        for argument in &call.args {
            arguments.push(self.argument(call, value_of(argument))?);
        }
        self.ignore_case(name, &mut arguments)?;
        Ok(arguments)
    }
}

/// Binds a call of a scalar function, whose arguments are bound.
// Nested calls recurse through the caller, whose stack frame must stay small.
#[inline(never)]
fn scalar_call(
    binder: &mut Binder<'_>,
    call: &protobuf::FuncCall,
    arguments: Vec<TypedExpr>,
) -> Result<TypedExpr> {
    let site = CallSite::of(&binder.context, call)?;
    if let [.., schema @ ("phantom" | "information_schema"), name] = site.words[..] {
        // The names of these functions include their schema.
        let name = format!("{schema}.{name}");
        return builtin::scalar_call(binder, &CallSite { words: vec![&name], ..site }, arguments);
    }
    if is_aggregating(call) {
        // A missing function is reported first: it may be an aggregate that is unsupported here.
        builtin::scalar_call(binder, &site, arguments)?;
        return Err(binder
            .context
            .check_clauses(call)
            .expect_err("the call has an aggregate's clause"));
    }

    let value = match (site.name(), arguments.as_slice(), site.names.as_slice()) {
        ("version", [], [])
            if !binder.level.is_table_expression() && !binder.level.is_default() =>
        {
            binder.dependencies.follows_formats = true;
            binder.dependencies.asks_session = true;
            Expr::constant(Datum::Text(binder.context.settings.version_text()), TypeId::TEXT)
        }
        ("timezone", [_, _], [])
            if binder.level.is_table_expression()
                && call.funcformat() == protobuf::CoercionForm::CoerceExplicitCall =>
        {
            as_written_call(builtin::scalar_call(binder, &site, arguments)?.expr)
        }
        ("pg_collation_is_visible", [_], []) => {
            let call = builtin::scalar_call(binder, &site, arguments)?;
            super::collation::visibility(binder, call.expr)?
        }
        ("current_schema", [], []) => super::identity::current_schema(binder),
        ("current_schemas", [argument], [])
            if let ExprKind::Const(Datum::Bool(with_system)) = argument.kind =>
        {
            super::identity::current_schemas(binder, with_system)
        }
        // In PostgreSQL this selects the field of that name, and is never a cast.
        (name @ ("name" | "text" | "varchar" | "bpchar"), [row], []) if row.ty.is_row() => {
            return binder.field_named(row.expr.clone(), name, call.location);
        }
        ("pg_typeof", [argument], []) => {
            super::polymorphic::check_type_is_known(argument)?;
            let oid = argument.declared.oid(argument.ty);
            Expr::constant(Datum::Registered(TypeId::REGTYPE, oid), TypeId::REGTYPE)
        }
        ("pg_collation_for", [argument], []) => {
            super::collation::name_for(binder, argument.expr.clone())?
        }
        _ => {
            let call = builtin::scalar_call(binder, &site, arguments)?;
            return Ok(call.map(|call| or_routine(binder, call)));
        }
    };
    Ok(value.into())
}

/// The error for a function in another schema. The remaining ones of `information_schema` are unsupported.
fn no_function_in(
    binder: &mut Binder<'_>,
    schema: &str,
    call: &protobuf::FuncCall,
) -> Result<Error> {
    let site = CallSite::of(&binder.context, call)?;
    let name = site.name();
    if schema == "information_schema" && name.starts_with("_pg_") {
        return Ok(binder.unsupported(call.location, format!("function {schema}.{name}")));
    }
    let types = builtin::types_of(&binder.arguments(name, call)?);
    Ok(builtin::no_function(binder.resolver(), &site, &types, ResolutionFailure::Nothing))
}

/// Marks `timezone('UTC', t)` so that it is not printed with AT TIME ZONE. Constant folding removes the mark.
fn as_written_call(mut call: Expr) -> Expr {
    if let ExprKind::Call(_, arguments) = &mut call.kind
        && let Some(zone @ Expr { kind: ExprKind::Const(_), .. }) = arguments.first_mut()
    {
        zone.kind = ExprKind::Relabel(Box::new(zone.clone()));
    }
    call
}
