//! Chooses the overload of a built-in function, aggregate or window function, and binds its arguments.

use phantom_base::{Error, Result, sqlstate};
use phantom_functions::catalog;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_ir::window_functions;
use phantom_parser::unsupported;
use phantom_types::postgres::CastContext;
use phantom_types::signature::{Signature, Volatility};
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::matching::ArgumentMapping;
use super::{CallSite, extensions, no_overload, sql_body};
use crate::bind::expr::array::of_elements;
use crate::bind::expr::coerce::{as_argument, casts_without_function};
use crate::bind::expr::domain_arrays::convert_literals;
use crate::bind::expr::operator::{ResolutionFailure, choose};
use crate::bind::expr::percentile::is_percentile;
use crate::bind::expr::polymorphic;
use crate::bind::stored::constants::allows_former_syntax;
use crate::bind::stored::domain_rules::checked_input;
use crate::bind::stored::nested_domains::may_add_checks;
use crate::bind::{Binder, NO_LOCATION, Resolver, TypedExpr, exprs_of};

/// An overload that has a parameter for each argument of a call.
pub(crate) struct Overload {
    pub signature: &'static Signature,
    /// The type that each argument must have.
    pub wanted: Vec<TypeId>,
    /// The type that each argument has.
    given: Vec<TypeId>,
    matching: ArgumentMapping,
}

/// The aggregates of a name.
pub(crate) fn aggregates(name: &str) -> impl Iterator<Item = &'static Signature> {
    phantom_functions::aggregates::aggregates_named(name).map(|row| &row.signature)
}

/// The types of some arguments.
pub(crate) fn types_of(arguments: &[TypedExpr]) -> Vec<TypeId> {
    arguments.iter().map(|argument| argument.ty).collect()
}

/// The overloads that match a call. Of two with the same types, one without VARIADIC or defaults is kept.
pub(crate) fn overloads(
    resolver: Resolver<'_>,
    site: &CallSite<'_>,
    given: &[TypeId],
    signatures: impl Iterator<Item = &'static Signature>,
) -> Vec<Overload> {
    let mut candidates: Vec<Overload> = Vec::new();
    for new in signatures.filter_map(|signature| Overload::of(resolver, site, given, signature)) {
        let is_exact = new.matching.expanded.is_none() && new.signature.args.len() == given.len();
        match candidates.iter_mut().find(|candidate| candidate.wanted == new.wanted) {
            None => candidates.push(new),
            Some(candidate) if is_exact => *candidate = new,
            Some(_) => {}
        }
    }
    candidates
}

impl Overload {
    fn of(
        resolver: Resolver<'_>,
        site: &CallSite<'_>,
        given: &[TypeId],
        signature: &'static Signature,
    ) -> Option<Self> {
        let mut matching = ArgumentMapping::of(site, given.len(), signature.parameters)?;
        // Earlier releases took the array without the word VARIADIC.
        if let Some(place) = matching.expanded
            && !signature.repeats_last()
            && matches!(given[place..], [only] if only.is_array())
            && allows_former_syntax(resolver)
        {
            matching.expanded = None;
        }
        let places = matching.parameter_positions.iter();
        let wanted = places.map(|at| matching.argument_type(*at, signature.args[*at])).collect();
        Some(Self { signature, wanted, given: given.to_vec(), matching })
    }

    /// Chooses the best of the `supported` overloads. PostgreSQL's other overloads compete with them.
    ///
    /// # Errors
    /// `42883` if no overload fits, `42725` if several do, `0A000` if an unimplemented one fits best.
    pub fn choose(
        resolver: Resolver<'_>,
        site: &CallSite<'_>,
        given: &[TypeId],
        supported: impl Iterator<Item = &'static Signature>,
    ) -> Result<Self> {
        let mut implemented = overloads(resolver, site, given, supported);
        if let Some(exact) = implemented.iter().position(|overload| overload.wanted == given) {
            return Ok(implemented.swap_remove(exact));
        }

        let in_postgres = overloads(resolver, site, given, unsupported::overloads(site.name()));
        let wanted =
            |overloads: &[Self]| overloads.iter().map(|overload| overload.wanted.clone()).collect();
        let signatures = unsupported::beside(wanted(&implemented), wanted(&in_postgres));
        match choose(given, &signatures) {
            Some(at) if at < implemented.len() => Ok(implemented.swap_remove(at)),
            chosen => Err(no_function(
                resolver,
                site,
                given,
                ResolutionFailure::of(chosen, given, &signatures),
            )),
        }
    }

    /// The type that a possibly polymorphic type of the signature has in this call.
    pub fn concrete(&self, declared: TypeId) -> Result<TypeId> {
        polymorphic::resolve((&self.wanted, declared), &self.given).map(|(_, ty)| ty)
    }

    /// Coerces the arguments, and returns the values of the parameters in their order.
    pub fn bind(
        &self,
        binder: &mut Binder<'_>,
        mut arguments: Vec<TypedExpr>,
        location: i32,
    ) -> Result<Vec<TypedExpr>> {
        let Signature { args, parameters, ret, .. } = *self.signature;
        let (wanted, _) = polymorphic::resolve((&self.wanted, ret), &self.given)?;
        convert_literals(binder, &self.wanted, &mut arguments)?;

        let mut placed = Vec::with_capacity(arguments.len());
        let arguments =
            self.wanted.iter().zip(arguments).map(|(ty, value)| as_argument(*ty, value));
        for ((value, ty), place) in arguments.zip(wanted).zip(&self.matching.parameter_positions) {
            let value = if ty == TypeId::ANY {
                TypedExpr::new(any_argument(binder, value.expr, location)?, value.declared)
            } else {
                binder.coerce_operand(value, ty, location)?
            };
            placed.push((*place, value));
        }

        for (place, parameter) in parameters.iter().enumerate() {
            if let Some(default) =
                parameter.default.filter(|_| !self.matching.parameter_positions.contains(&place))
            {
                let value = binder.cast_implicitly(literal(default), args[place], NO_LOCATION)?;
                placed.push((place, value.into()));
            }
        }

        placed.sort_by_key(|(place, _)| *place);
        let mut values: Vec<_> = placed.into_iter().map(|(_, value)| value).collect();
        if let Some(place) = self.matching.expanded.filter(|_| !self.signature.repeats_last()) {
            let elements = values.split_off(place);
            values.push(of_elements(args[place], exprs_of(elements)).into());
        }
        Ok(values)
    }
}

/// Binds an argument of type `"any"`. A literal becomes text, and a parameter stays untyped.
pub(crate) fn any_argument(binder: &mut Binder<'_>, value: Expr, location: i32) -> Result<Expr> {
    if matches!(value.kind, ExprKind::Param(_)) {
        Ok(value)
    } else {
        binder.resolve_unknown(value, location)
    }
}

/// A default such as `false` or `'{}'::jsonb` as an untyped literal. All built-in defaults are constants.
fn literal(default: &str) -> Expr {
    Expr::constant(Datum::text(default.split('\'').nth(1).unwrap_or(default)), TypeId::UNKNOWN)
}

/// Binds a call of a scalar function that other syntax stands for.
pub(crate) fn call_by_name(
    binder: &mut Binder<'_>,
    name: &str,
    arguments: Vec<Expr>,
    location: i32,
) -> Result<Expr> {
    let arguments = arguments.into_iter().map(TypedExpr::from).collect();
    Ok(scalar_call(binder, &CallSite::positional(name, location), arguments)?.expr)
}

/// Binds a call of a scalar function.
pub(crate) fn scalar_call(
    binder: &mut Binder<'_>,
    site: &CallSite<'_>,
    mut arguments: Vec<TypedExpr>,
) -> Result<TypedExpr> {
    let location = site.location;
    if let Some(ty) = cast_target(site, &arguments) {
        return binder.coerce_typed(
            arguments.remove(0),
            ty,
            NO_TYPMOD,
            CastContext::Explicit,
            location,
        );
    }

    let supported = catalog::procedures_named(site.name());
    let overload = Overload::choose(binder.resolver(), site, &types_of(&arguments), supported)?;
    let signature = overload.signature;
    let ty = binder.at(location, overload.concrete(signature.ret))?;
    // An empty `int2vector` or `oidvector` would lose its dimension as an ordinary array.
    let reads_bounds = matches!(
        signature.name,
        "array_dims" | "array_ndims" | "array_length" | "array_lower" | "array_upper"
    );
    let vector = arguments.first().filter(|value| reads_bounds && value.ty.is_vector()).cloned();
    let mut values = overload.bind(binder, arguments, location)?;
    if let Some(vector) = vector {
        values[0] = vector;
    }
    if signature.name.ends_with("populate_record") && may_add_checks(binder) {
        let declared = values[0].declared;
        let row = Expr::call(signature.oid, exprs_of(values), ty);
        return checked_input(binder, TypedExpr::new(row, declared));
    }

    let declared =
        polymorphic::built_in_result_type(binder.context.catalog, signature.oid, &values, ty);
    let values = exprs_of(values);
    let kind = if let Some(body) = catalog::sql_body(signature.oid) {
        sql_body::call(signature, body, values, ty)?
    } else if let Some(location) = site.variadic_location.filter(|_| signature.repeats_last()) {
        binder.at(location, variadic_array_call(signature, values))?
    } else {
        ExprKind::Call(signature.oid, values)
    };
    Ok(TypedExpr::new(Expr { kind, ty, typmod: NO_TYPMOD }, declared))
}

/// A call whose last value is an array of the arguments for a `VARIADIC "any"` parameter.
fn variadic_array_call(signature: &Signature, mut values: Vec<Expr>) -> Result<ExprKind> {
    if !values.last().is_some_and(|value| value.ty.is_array()) {
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, "VARIADIC argument must be an array"));
    }
    let oid = match signature.volatility {
        Volatility::Immutable if signature.is_of_postgres() => catalog::SPREAD_IMMUTABLE,
        Volatility::Stable if signature.is_of_postgres() => catalog::SPREAD_STABLE,
        _ => return Err(Error::unsupported(format!("a VARIADIC argument of {}", signature.name))),
    };
    values.insert(0, Expr::constant(Datum::Oid(signature.oid), TypeId::OID));
    Ok(ExprKind::Call(oid, values))
}

/// `int4('5')`: a call of a type's name with one argument is a cast, if no function takes exactly
/// that argument, and it is a literal or becomes that type without a function.
fn cast_target(site: &CallSite<'_>, arguments: &[TypedExpr]) -> Option<TypeId> {
    let ([argument], []) = (arguments, site.names.as_slice()) else { return None };
    let name = site.name();
    let ty = TypeId::from_name(name).filter(|ty| *ty != TypeId::UNKNOWN && !ty.is_pseudo())?;
    let mut functions = catalog::procedures_named(name).chain(unsupported::overloads(name));
    if functions.any(|signature| signature.args == [argument.ty]) {
        return None;
    }
    let is_literal = argument.ty == TypeId::UNKNOWN && matches!(argument.kind, ExprKind::Const(_));
    (is_literal || casts_without_function(argument.ty, ty)).then_some(ty)
}

/// The error for a call that resolves to no supported overload.
pub(crate) fn no_function(
    resolver: Resolver<'_>,
    site: &CallSite<'_>,
    given: &[TypeId],
    why: ResolutionFailure<'_>,
) -> Error {
    let name = site.name();
    let has_overloads = catalog::procedures_named(name).next().is_some()
        || catalog::set_procedures_named(name).next().is_some()
        || aggregates(name).next().is_some()
        || window_functions::named(name).next().is_some()
        || is_percentile(name)
        || name == "pg_typeof";
    let is_in_catalog = matches!(site.words[..], [_] | [.., "pg_catalog", _]);
    if !has_overloads && is_in_catalog && unsupported::is_foreign_function(name)
        || extensions::is_absent_function(name)
    {
        return resolver.context.unsupported(site.location, format!("function {name}"));
    }

    let shown = |types: &[TypeId]| {
        site.display_with_types(types.iter().map(|ty| resolver.type_name(*ty)).collect())
    };
    let error = match why {
        ResolutionFailure::Foreign(types) => {
            Error::unsupported(format!("function {}", shown(types)))
        }
        // The system catalogs show transaction IDs as `oid`.
        _ if name == "age" && given == [TypeId::OID] => Error::unsupported("function age(xid)"),
        _ => no_overload("function", &shown(given), why == ResolutionFailure::Ambiguous),
    };
    resolver.context.located(site.location, error)
}
