//! The routines that could take the arguments of a call, and the choice among them.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{CatalogSnapshot, Declared, Mode, Parameter, Routine};
use phantom_functions::catalog;
use phantom_ir::bound::ExprKind;
use phantom_types::{Datum, TypeId};

use super::rows::RowValue;
use super::shared_names::is_replaced;
use crate::bind::calls::matching::ArgumentMapping;
use crate::bind::calls::{CallSite, builtin};
use crate::bind::expr::operator::{choose, choose_with_domains};
use crate::bind::{BindContext, DeclaredType, Resolver, TypedExpr};

/// An argument as it was written.
pub(super) struct Argument {
    pub value: ArgumentValue,
    pub location: i32,
}

pub(super) enum ArgumentValue {
    Value(TypedExpr),
    Row(RowValue),
}

/// A routine that can take the arguments of a call.
pub(super) struct Candidate {
    pub routine: Arc<Routine>,
    /// The position of each argument's parameter.
    pub places: Vec<usize>,
    /// The type that each argument must have.
    pub types: Vec<TypeId>,
    /// The same, with domains in place of their base types.
    pub declared: Vec<TypeId>,
    /// Whether the last arguments are elements of a variadic parameter.
    pub is_expanded: bool,
}

/// Stands for all row types while overloads are compared. Only rows fit row parameters.
pub(super) const ROW: TypeId = TypeId::BOOL;

impl Argument {
    pub fn ty(&self) -> TypeId {
        match &self.value {
            ArgumentValue::Value(value) => value.ty,
            ArgumentValue::Row(_) => ROW,
        }
    }
}

/// The parameters that a call supplies. CALL also has an argument for each OUT parameter.
pub(super) fn supplied(routine: &Routine) -> impl Iterator<Item = (usize, &Parameter)> {
    routine
        .parameters
        .iter()
        .enumerate()
        .filter(|(_, parameter)| parameter.mode.is_input() || routine.is_procedure)
}

/// The type of a parameter or result that is not a row.
pub(super) fn scalar_type(declared: Declared, catalog: &CatalogSnapshot) -> Option<TypeId> {
    match declared.base(catalog) {
        Declared::Scalar(ty) => Some(ty),
        Declared::Polymorphic(oid) => Some(TypeId(oid)),
        Declared::Void => Some(TypeId::VOID),
        Declared::Domain(_) | Declared::Row(_) | Declared::Record | Declared::Trigger => None,
    }
}

impl Candidate {
    /// Matches arguments with parameters; `None` if they do not fit.
    pub fn of(
        routine: &Arc<Routine>,
        site: &CallSite<'_>,
        arguments: &[Argument],
        catalog: &CatalogSnapshot,
    ) -> Option<Self> {
        let parameters: Vec<(usize, &Parameter)> = supplied(routine).collect();
        let inputs = parameters.iter().map(|(_, parameter)| phantom_types::signature::Parameter {
            name: parameter.name.as_deref(),
            default: parameter.default.as_deref(),
            is_variadic: parameter.mode == Mode::Variadic,
        });
        let matching = ArgumentMapping::of(site, arguments.len(), &inputs.collect::<Vec<_>>())?;

        let mut places = Vec::new();
        let mut types = Vec::new();
        let mut declared = Vec::new();
        for (at, argument) in matching.parameter_positions.iter().zip(arguments) {
            let (place, parameter) = parameters[*at];
            let ty = match (scalar_type(parameter.declared, catalog), &argument.value) {
                (Some(ty), ArgumentValue::Value(_)) => matching.argument_type(*at, ty),
                (Some(ty), ArgumentValue::Row(_)) if ty.is_composite() => ROW,
                (None | Some(TypeId::ANYELEMENT), ArgumentValue::Row(_)) => ROW,
                (None, ArgumentValue::Value(value))
                    if value.kind == ExprKind::Const(Datum::Null) =>
                {
                    ROW
                }
                _ => return None,
            };
            places.push(place);
            types.push(ty);
            declared.push(if let Declared::Domain(oid) = parameter.declared {
                TypeId(oid)
            } else {
                ty
            });
        }
        Some(Self {
            routine: Arc::clone(routine),
            places,
            types,
            declared,
            is_expanded: matching.expanded.is_some(),
        })
    }
}

/// Refuses to choose an overload by an argument that may have lost its domain.
pub(super) fn check_domains_are_known(
    arguments: &[Argument],
    candidates: &[Candidate],
) -> Result<()> {
    for (at, argument) in arguments.iter().enumerate() {
        let ArgumentValue::Value(value) = &argument.value else { continue };
        let may_match = |candidate: &Candidate| {
            candidate.declared[at] != candidate.types[at] && candidate.types[at] == value.ty
        };
        if candidates.iter().any(may_match) && value.declared == DeclaredType::Mixed {
            let error = Error::unsupported("choosing an overload by the domain of this value");
            return Err(error.with_hint("Cast the value to its domain or its base type."));
        }
    }
    Ok(())
}

/// Refuses to pass over the overloads for tables' rows, if an argument may be such a row that has lost its type.
pub(super) fn check_rows_are_known(
    context: &BindContext<'_>,
    site: &CallSite<'_>,
    routines: &[Arc<Routine>],
    arguments: &[Argument],
) -> Result<()> {
    let is_passed_over = |routine: &Arc<Routine>| {
        routine.inputs().any(|parameter| matches!(parameter.declared, Declared::Row(_)))
            && Candidate::of(routine, site, arguments, context.catalog).is_none()
    };
    let is_record = |argument: &Argument| matches!(&argument.value, ArgumentValue::Value(value) if value.ty == TypeId::RECORD);
    if arguments.iter().any(is_record) && routines.iter().any(is_passed_over) {
        let error = Error::unsupported("choosing an overload by the row type of this value");
        return Err(
            error.with_hint("Pass the table's row directly, not through a subquery or an array.")
        );
    }
    Ok(())
}

/// The position of the best signature. Those of the candidates are the last ones.
pub(super) fn best_overload(
    arguments: &[Argument],
    signatures: &[Vec<TypeId>],
    candidates: &[Candidate],
) -> Option<usize> {
    let built_in = signatures.len() - candidates.len();
    let with_domain = |argument: &Argument| match &argument.value {
        ArgumentValue::Value(value) => value.declared.domain().map_or(value.ty, TypeId),
        ArgumentValue::Row(_) => ROW,
    };
    let is_exact = |candidate: &Candidate| {
        candidate.declared != candidate.types
            && arguments.iter().map(with_domain).eq(candidate.declared.iter().copied())
    };
    if let Some(at) = candidates.iter().position(is_exact) {
        return Some(built_in + at);
    }

    // Without an exact match, an argument counts as a value of its base type.
    let types: Vec<TypeId> = arguments.iter().map(Argument::ty).collect();
    choose_with_domains(&types, signatures, &|at, place| {
        at >= built_in && candidates[at - built_in].declared[place].is_domain()
    })
}

/// The argument types of the built-in functions that compete with routines for a call.
pub(super) fn competing_built_ins(
    resolver: Resolver<'_>,
    site: &CallSite<'_>,
    routines: &[Arc<Routine>],
    arguments: &[Argument],
) -> Vec<Vec<TypeId>> {
    let types: Vec<TypeId> = arguments.iter().map(Argument::ty).collect();
    let fits = |routine| {
        Candidate::of(routine, site, arguments, resolver.context.catalog)
            .is_some_and(|candidate| choose(&types, &[candidate.types]).is_some())
    };
    let visible = catalog::procedures_named(site.name()).filter(|signature| {
        !(is_replaced(signature, routines)
            || signature.properties.is_yielding && routines.iter().any(fits))
    });
    builtin::overloads(resolver, site, &types, visible)
        .into_iter()
        .map(|overload| overload.wanted)
        .collect()
}

/// A call with the types of its arguments, for errors.
pub(super) fn shown_call(
    resolver: Resolver<'_>,
    site: &CallSite<'_>,
    arguments: &[Argument],
) -> String {
    let type_name = |argument: &Argument| match &argument.value {
        ArgumentValue::Value(value) => resolver.type_name(value.ty),
        ArgumentValue::Row(_) => "record".to_owned(),
    };
    site.display_with_types(arguments.iter().map(type_name).collect())
}

/// The error for a procedure that is called as a function, or the reverse.
pub(super) fn wrong_kind(
    resolver: Resolver<'_>,
    site: &CallSite<'_>,
    arguments: &[Argument],
    is_procedure: bool,
) -> Error {
    let (what, hint) = if is_procedure {
        ("is a procedure", "To call a procedure, use CALL.")
    } else {
        ("is not a procedure", "To call a function, use SELECT.")
    };
    let message = format!("{} {what}", shown_call(resolver, site, arguments));
    resolver.context.error(sqlstate::WRONG_OBJECT_TYPE, site.location, message).with_hint(hint)
}
