//! Function calls: ordinary functions, and the few that are constants of a session.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};
use phantom_query::bound::{Expr, ExprKind};
use phantom_query::window_functions;
use phantom_types::{Datum, NO_TYPMOD, TypeId, catalog};

use super::builtin;
use super::coerce::{Context, casts_without_function};
use super::operator::{Unresolved, choose};
use super::percentile::is_percentile;
use super::polymorphic::resolve;
use crate::bind::ddl::{citus, extension};
use crate::bind::names::qualified;
use crate::bind::query::rows::set_named;
use crate::bind::{Binder, foreign, inner, strings_of};

/// Whether the schema `phantom` has a function of this name.
fn is_own(name: &str) -> bool {
    catalog::procedures_named(&format!("phantom.{name}")).next().is_some()
}

/// Whether a call has a clause that only aggregates take.
fn is_aggregating(call: &protobuf::FuncCall) -> bool {
    call.agg_star || call.agg_distinct || call.agg_filter.is_some() || !call.agg_order.is_empty()
}

/// Whether a call has nothing but its arguments.
fn is_plain(call: &protobuf::FuncCall) -> bool {
    !(is_aggregating(call) || call.func_variadic || call.over.is_some())
}

/// The operand of a cast to `regdictionary`. That type is absent, and `unaccent` takes the name as text.
fn dictionary_name(argument: &protobuf::Node) -> Option<&protobuf::Node> {
    let Node::TypeCast(cast) = inner(Some(argument))? else { return None };
    let ty = strings_of(&cast.type_name.as_ref()?.names);
    cast.arg.as_deref().filter(|_| ty.last() == Some(&"regdictionary"))
}

impl Binder<'_> {
    /// Binds `name(..)`.
    pub(super) fn function_call(&mut self, call: &protobuf::FuncCall) -> Result<Expr> {
        if let Some(resolved) = self.routine_call(call, None)? {
            return self.value_of_call(call, resolved, None);
        }
        let words = strings_of(&call.funcname);
        let name = match self.at(call.location, qualified(&words, self.database()))? {
            (None | Some("pg_catalog"), name) => name.to_owned(),
            (Some("public"), name) if extension::has_function(name) => name.to_owned(),
            (_, name) if set_named(call).is_some() => name.to_owned(),
            (Some("phantom"), name) if is_own(name) && is_plain(call) => {
                let arguments = self.arguments(name, call)?;
                return self.call_by_name(&[&format!("phantom.{name}")], arguments, call.location);
            }
            (Some(schema), name) => {
                self.at(call.location, self.check_schema(schema))?;
                return Err(self.no_function_in(schema, name, call)?);
            }
        };
        self.at(call.location, citus::refuse_misplaced(&name))?;
        if call.func_variadic && !super::subscripts::takes_keys(&name) {
            return Err(self.unsupported(call.location, "a VARIADIC argument"));
        }
        if call.agg_within_group || is_percentile(&name) {
            return self.ordered_set_call(&name, call);
        }
        if let Some(over) = &call.over {
            return self.window_call(&words, call, over);
        }
        if window_functions::named(&name).next().is_some() {
            let message = format!("window function {name} requires an OVER clause");
            return Err(self.error(sqlstate::WRONG_OBJECT_TYPE, call.location, message));
        }
        if builtin::aggregates(&name).next().is_some() {
            return self.aggregate_call(&name, &words.join("."), call);
        }
        if set_named(call).is_some() {
            return self.listed_call(call, None);
        }
        let is_aggregating = is_aggregating(call);
        if let ("row_to_json", [row], false) = (name.as_str(), call.args.as_slice(), is_aggregating)
            && let Some(object) = self.row_as_json(row)?
        {
            return Ok(object);
        }
        let mut arguments = self.arguments(&name, call)?;
        if !call.func_variadic {
            arguments = self.pack_keys(&name, arguments, call.location)?;
        }
        if is_aggregating {
            // A missing function is reported first: it may be an aggregate that is unsupported
            // here.
            self.call_by_name(&words, arguments, call.location)?;
            return Err(self.check_clauses(call).expect_err("it has such a clause"));
        }
        if name == "current_schema" && arguments.is_empty() {
            return Ok(self.current_schema());
        }
        if let ("current_schemas", [Expr { kind: ExprKind::Const(Datum::Bool(with_system)), .. }]) =
            (name.as_str(), arguments.as_slice())
        {
            return Ok(self.current_schemas(*with_system));
        }
        if let ("pg_typeof", [argument]) = (name.as_str(), arguments.as_slice()) {
            let ty = Datum::Registered(TypeId::REGTYPE, argument.ty.shown_oid());
            return Ok(Expr::constant(ty, TypeId::REGTYPE));
        }
        self.call_by_name(&words, arguments, call.location)
    }

    /// The arguments of a call in their order. Where a function has defaults, some may be named and
    /// others left out.
    pub(in crate::bind) fn arguments(
        &mut self,
        name: &str,
        call: &protobuf::FuncCall,
    ) -> Result<Vec<Expr>> {
        let defaults = builtin::defaults(name);
        let mut arguments = Vec::with_capacity(call.args.len());
        let mut named: Vec<(usize, Expr)> = Vec::new();
        for argument in &call.args {
            if let Some(Node::NamedArgExpr(one)) = inner(Some(argument))
                && let Some(at) = defaults.iter().position(|(known, _)| *known == one.name)
                && at >= arguments.len()
                && !named.iter().any(|(taken, _)| *taken == at)
            {
                named.push((at, self.child(one.arg.as_deref())?));
            } else {
                let dictionary = dictionary_name(argument).filter(|_| name == "unaccent");
                arguments.push(self.argument(call, dictionary.unwrap_or(argument))?);
            }
        }
        for (at, (_, default)) in defaults.iter().enumerate().skip(arguments.len()) {
            let given = named.iter().position(|(taken, _)| *taken == at);
            let Some(value) = given.map(|at| named.swap_remove(at).1).or_else(|| default.clone())
            else {
                break;
            };
            arguments.push(value);
        }
        self.ignore_case(name, &mut arguments)?;
        Ok(arguments)
    }

    /// The error for a function in another schema. Those of `information_schema` are unsupported.
    fn no_function_in(
        &mut self,
        schema: &str,
        name: &str,
        call: &protobuf::FuncCall,
    ) -> Result<Error> {
        if schema == "information_schema" && name.starts_with("_pg_") {
            return Ok(self.unsupported(call.location, format!("function {schema}.{name}")));
        }
        let mut types = Vec::with_capacity(call.args.len());
        for argument in &call.args {
            types.push(self.child(Some(argument))?.ty);
        }
        let shown = format!("{schema}.{name}");
        Ok(self.no_function(name, &shown, (&types, Unresolved::Nothing), call.location))
    }

    /// Resolves an overloaded function, named by the last of `words`, and coerces the arguments.
    pub(in crate::bind) fn call_by_name(
        &mut self,
        words: &[&str],
        arguments: Vec<Expr>,
        location: i32,
    ) -> Result<Expr> {
        let name = words.last().copied().unwrap_or_default();
        let types: Vec<TypeId> = arguments.iter().map(|argument| argument.ty).collect();
        let candidates: Vec<_> = catalog::procedures_named(name).collect();
        let ours = candidates.iter().map(|row| builtin::signature(row, types.len())).collect();
        let signatures = foreign::beside(ours, foreign::overloads(name));
        if !signatures.contains(&types)
            && let Some(cast) = self.call_as_cast(name, &arguments, location)?
        {
            return Ok(cast);
        }
        let chosen = choose(&types, &signatures);
        let Some(row) = chosen.and_then(|at| candidates.get(at)) else {
            if name == "substring" && chosen.is_some() {
                return Err(self.unsupported(location, "substring by a pattern of SIMILAR TO"));
            }
            let why = Unresolved::of(chosen, &types, &signatures);
            return Err(self.no_function(name, &words.join("."), (&types, why), location));
        };
        let wanted = builtin::signature(row, types.len());
        let (wanted, ty) = self.at(location, resolve((&wanted, row.ret), &types))?;
        let mut coerced = Vec::with_capacity(arguments.len());
        for (argument, wanted) in arguments.into_iter().zip(wanted) {
            let is_any = wanted == TypeId::ANY;
            let argument = if is_any { self.any(argument, location)? } else { argument };
            coerced.push(self.coerce(argument, wanted, NO_TYPMOD, Context::Implicit, location)?);
        }
        let kind = ExprKind::Call(row.oid, coerced);
        Ok(Expr { kind, ty, typmod: NO_TYPMOD })
    }

    /// Binds an argument of type `"any"`. A literal becomes text, and a parameter stays untyped.
    pub(in crate::bind) fn any(&mut self, argument: Expr, location: i32) -> Result<Expr> {
        match argument.kind {
            ExprKind::Param(_) => Ok(argument),
            _ => self.settle(argument, location),
        }
    }

    /// `int4('5')`: a call of a type's name with one argument is a cast where the argument is a
    /// literal, or becomes that type without a function.
    fn call_as_cast(
        &mut self,
        name: &str,
        arguments: &[Expr],
        location: i32,
    ) -> Result<Option<Expr>> {
        let [argument] = arguments else { return Ok(None) };
        let Some(ty) = TypeId::from_name(name) else { return Ok(None) };
        let is_literal =
            argument.ty == TypeId::UNKNOWN && matches!(argument.kind, ExprKind::Const(_));
        if ty == TypeId::UNKNOWN
            || ty.is_pseudo()
            || !(is_literal || casts_without_function(argument.ty, ty))
        {
            return Ok(None);
        }
        let argument = self.copy(argument)?;
        self.coerce(argument, ty, NO_TYPMOD, Context::Explicit, location).map(Some)
    }

    pub(in crate::bind) fn no_function(
        &self,
        name: &str,
        shown: &str,
        (given, why): (&[TypeId], Unresolved<'_>),
        location: i32,
    ) -> Error {
        let is_unheard_of = catalog::procedures_named(name).next().is_none()
            && catalog::set_procedures_named(name).next().is_none()
            && builtin::aggregates(name).next().is_none()
            && window_functions::named(name).next().is_none()
            && !super::percentile::is_percentile(name)
            && (!shown.contains('.') || shown.contains("pg_catalog."));
        if is_unheard_of && foreign::is_foreign_function(name)
            || extension::is_absent_function(name)
        {
            return self.unsupported(location, format!("function {name}"));
        }
        let with = |types: &[TypeId]| {
            let types: Vec<String> = types.iter().map(|ty| self.called(*ty)).collect();
            format!("{shown}({})", types.join(", "))
        };
        let shown = with(given);
        let error = match why {
            Unresolved::Foreign(types) => Error::unsupported(format!("function {}", with(types))),
            Unresolved::Ambiguous => {
                Error::new(sqlstate::AMBIGUOUS_FUNCTION, format!("function {shown} is not unique"))
                    .with_hint(
                        "Could not choose a best candidate function. You might need to add explicit type casts.",
                    )
            }
            Unresolved::Nothing => {
                Error::new(sqlstate::UNDEFINED_FUNCTION, format!("function {shown} does not exist"))
                    .with_hint(
                        "No function matches the given name and argument types. You might need to add explicit type casts.",
                    )
            }
        };
        self.located(location, error)
    }
}
