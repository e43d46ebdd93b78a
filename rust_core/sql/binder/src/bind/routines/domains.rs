//! Decides which domains of a call's arguments a routine must know, and finds the domain of its result.
//!
//! A routine is bound once for each list of domains that can matter to it. Its source tells whether any can.

use phantom_base::{Error, Map, Result, Set};
use phantom_catalog::{
    CatalogSnapshot, Check, Column, Declared, Mode, Routine, Table, Term, may_ask_for_type,
};
use phantom_functions::catalog::{is_polymorphic, procedures_named};
use phantom_statement::routine::Callee;
use phantom_statement::routine::program::Op;
use phantom_statement::routine::staged::Firing;
use phantom_types::TypeId;

use super::load::program_of;
use super::pure::applies_domains;
use crate::bind::expr::domain_arrays::{DomainArray, may_make_array, rounds};
use crate::bind::expr::polymorphic;
use crate::bind::expr::polymorphic::{
    check_type_is_known, given_domain, is_polymorphic_array, is_same_family, takes_domain,
};
use crate::bind::stored::constants::is_stored;
use crate::bind::stored::type_usage;
use crate::bind::{BindContext, Binder, DeclaredType, TypedExpr};

/// The words of a routine's body that may be names.
fn names_in(routine: &Routine) -> Set<String> {
    names_in_text(&routine.source)
}

/// The words of a text that may be names.
pub(crate) fn names_in_text(text: &str) -> Set<String> {
    let words = text.split(|text: char| !text.is_alphanumeric() && text != '_');
    words.flat_map(|word| [word.to_owned(), word.to_ascii_lowercase()]).collect()
}

/// Whether a routine may call a function whose overload depends on the domain of an argument.
pub(crate) fn may_choose_overload(catalog: &CatalogSnapshot, routine: &Routine) -> bool {
    catalog.find(Term::TakesDomains).next().is_some()
        && names_in(routine).iter().any(|name| {
            let named = || catalog.find_name(name).filter_map(|oid| catalog.routine(oid));
            named().any(|routine| routine.has_domain_input())
                && named().count() + procedures_named(name).count() > 1
        })
}

/// Whether a test holds for a routine, or for a polymorphic one that it may call.
fn reaches(catalog: &CatalogSnapshot, routine: &Routine, test: impl Fn(&Routine) -> bool) -> bool {
    let (mut pending, mut seen) = (vec![routine], Set::from([routine.oid]));
    while let Some(routine) = pending.pop() {
        if test(routine) {
            return true;
        }
        let names = names_in(routine);
        let found = names
            .iter()
            .flat_map(|name| catalog.find_name(name))
            .filter_map(|oid| catalog.routine(oid));
        pending.extend(
            found
                .filter(|routine| routine.is_polymorphic() && seen.insert(routine.oid))
                .map(|routine| &**routine),
        );
    }
    false
}

/// Whether a routine may convert a value to the type of a polymorphic parameter: its result, or a variable.
fn may_convert(routine: &Routine) -> bool {
    let mut results = routine.outputs().map(|parameter| parameter.declared).chain([routine.result]);
    results.any(|declared| takes_domain(TypeId(declared.oid())))
        || has_polymorphic_variable(routine)
}

/// Whether a routine may assign a variable that has the type of a polymorphic parameter.
fn has_polymorphic_variable(routine: &Routine) -> bool {
    let is_polymorphic = |slot: usize| {
        routine
            .parameters
            .get(slot)
            .is_some_and(|parameter| takes_domain(TypeId(parameter.declared.oid())))
    };
    program_of(routine).is_ok_and(|program| {
        let mut assigned = program.code.iter().flat_map(|instruction| instruction.op.targets());
        assigned.any(|target| is_polymorphic(target.slot))
            || routine.source.to_ascii_lowercase().contains("%type")
    })
}

/// Whether a routine takes or returns an array that may have a domain.
fn has_polymorphic_array(routine: &Routine) -> bool {
    let mut declared =
        routine.parameters.iter().map(|parameter| parameter.declared).chain([routine.result]);
    declared.any(|declared| is_polymorphic_array(TypeId(declared.oid())))
}

/// Whether a routine may call one that converts values to the domains of its arguments.
fn reaches_conversion(catalog: &CatalogSnapshot, routine: &Routine) -> bool {
    reaches(catalog, routine, |routine| routine.is_polymorphic() && may_convert(routine))
}

fn has_handler(routine: &Routine) -> bool {
    program_of(routine).is_ok_and(|program| {
        program.code.iter().any(|instruction| matches!(instruction.op, Op::Try { .. }))
    })
}

/// Refuses a call whose handler could catch an error that is not raised here: that of NULL as an element of an array
/// with a `NOT NULL` domain. A routine cannot tell such a NULL from one that a subscript or an outer join has given.
fn check_nulls_are_not_handled(
    catalog: &CatalogSnapshot,
    routine: &Routine,
    domain: u32,
) -> Result<()> {
    let refuses_null = catalog.types_within(TypeId(domain)).iter().any(|user_type| {
        let may_test_null = |check: &Check| check.condition.to_ascii_uppercase().contains("NULL");
        user_type.base().is_some_and(|base| base.not_null)
            || user_type.checks.iter().any(may_test_null)
    });
    if refuses_null && reaches(catalog, routine, has_handler) {
        let what = format!(
            "an exception handler in polymorphic function {} on an array of a NOT NULL domain",
            routine.name
        );
        return Err(Error::unsupported(what).with_hint("Cast the array to its base type first."));
    }
    Ok(())
}

/// Whether the domains of NEW and OLD may matter to a trigger's function. Only the interpreter knows them.
pub(crate) fn matter_to_trigger(catalog: &CatalogSnapshot, firing: &Firing, table: &Table) -> bool {
    let Some(routine) = firing.callee.routine() else { return false };
    let may_name = |column: &Column| {
        let source = routine.source.to_lowercase();
        column.name.contains('"') || source.contains(&column.name.to_lowercase())
    };
    // An array of a domain and a polymorphic routine convert other values to it. A handler can catch its check.
    let is_converted = |column: &Column| {
        column.domain.is_some_and(|domain| match catalog.element_domain(domain) {
            Some(_) => firing.condition.is_some() || may_name(column),
            None => {
                may_name(column)
                    && (has_handler(routine) || reaches(catalog, routine, Routine::is_polymorphic))
            }
        })
    };
    table.columns.iter().any(is_converted)
        || may_ask_for_type(&routine.source)
        || may_make_array(&routine.source, catalog)
            && catalog.find(Term::Domain).any(|oid| rounds(catalog, oid))
        || reaches_conversion(catalog, routine)
        || reaches(catalog, routine, |routine| may_choose_overload(catalog, routine))
}

/// Records the domains to which a call casts its arguments. `given` is as for `parameter_domains`.
pub(crate) fn note_cast_arguments(
    binder: &mut Binder<'_>,
    routine: &Routine,
    given: &[(usize, TypeId, &TypedExpr)],
) {
    for (place, _, value) in given {
        if let Declared::Domain(domain) = routine.parameters[*place].declared
            && value.declared != DeclaredType::Domain(domain)
        {
            type_usage::note(binder, TypeId(domain));
        }
    }
}

/// The domain of each polymorphic input, by its position, if it can matter to the routine. `given` has the
/// position, the declared type and the value of each argument.
pub(crate) fn parameter_domains(
    binder: &mut Binder<'_>,
    routine: &Routine,
    given: &[(usize, TypeId, &TypedExpr)],
) -> Result<Map<usize, u32>> {
    let (catalog, mut domains) = (binder.context.catalog, Map::new());
    let polymorphic = given.iter().filter(|argument| is_polymorphic(argument.1));
    if polymorphic
        .clone()
        .all(|(.., value)| matches!(value.declared, DeclaredType::Base | DeclaredType::Row(_)))
    {
        return Ok(domains);
    }
    let is_asked = reaches(catalog, routine, Routine::asks_for_type);
    let converts = reaches_conversion(catalog, routine);
    let has_array = (has_polymorphic_array(routine) || may_make_array(&routine.source, catalog))
        && polymorphic.clone().any(|(_, ty, value)| {
            DomainArray::of(catalog, given_domain(catalog, *ty, value).array()).is_some()
        });
    if !is_asked
        && !converts
        && !has_array
        && !reaches(catalog, routine, |routine| may_choose_overload(catalog, routine))
    {
        return Ok(domains);
    }

    for &(place, declared, value) in polymorphic {
        if is_asked {
            check_type_is_known(value)?;
        }
        let typed = given.iter().filter(|(.., value)| value.ty != TypeId::UNKNOWN);
        let typed = typed.map(|(_, ty, value)| (*ty, *value));
        let domain = polymorphic::family_domain(catalog, typed, declared).plain_domain();
        let is_array = routine.parameters[place].mode == Mode::Variadic;
        if domain.is_some() && is_array && is_asked {
            return Err(Error::unsupported("pg_typeof of a variadic array over a domain"));
        }
        if let Some(domain) = domain.filter(|_| has_array && !binder.level.is_table_expression()) {
            check_nulls_are_not_handled(catalog, routine, domain)?;
        }
        domains
            .extend(domain.filter(|_| value.ty != TypeId::UNKNOWN).map(|domain| (place, domain)));
    }

    // The entries of an index must not change with a domain.
    if binder.level.is_table_expression() && !applies_domains(binder) && !domains.is_empty() {
        match check_base_types_suffice(&binder.context, routine, &domains) {
            Err(refusal) if is_stored(&binder.source) => {
                binder.routines.ignored_domain = Some(refusal);
            }
            checked => checked?,
        }
        domains.clear();
    }
    Ok(domains)
}

/// Refuses a new index, if its call could have another value with the base types of these domains.
fn check_base_types_suffice(
    context: &BindContext<'_>,
    routine: &Routine,
    domains: &Map<usize, u32>,
) -> Result<()> {
    let catalog = context.catalog;
    let may_round =
        reaches_conversion(catalog, routine) || is_polymorphic_array(TypeId(routine.result.oid()));
    let reason = if may_round && domains.values().any(|oid| rounds(catalog, *oid)) {
        "with a precision"
    } else if reaches(catalog, routine, Routine::asks_for_type) {
        "that pg_typeof would name"
    } else if reaches(catalog, routine, |routine| may_choose_overload(catalog, routine)) {
        "that may choose an overload"
    } else {
        return Ok(());
    };
    let what =
        format!("storing a call of polymorphic function {} on a domain {reason}", routine.name);
    Err(Error::unsupported(what).with_hint("Cast the value to its base type first."))
}

/// A type of a routine's declaration, or the domain that a call gives it.
pub(crate) fn resolved(callee: &Callee, declared: Declared) -> Declared {
    let domain = family_domain(callee, declared).filter(|_| takes_domain(TypeId(declared.oid())));
    domain.map_or(declared, Declared::Domain)
}

/// The array of a domain that a call makes of a type of its routine's declaration.
pub(crate) fn resolved_array<'c>(
    catalog: &'c CatalogSnapshot,
    callee: &Callee,
    declared: Declared,
) -> Option<DomainArray<'c>> {
    let domain =
        family_domain(callee, declared).filter(|_| is_polymorphic_array(TypeId(declared.oid())));
    DomainArray::of(catalog, DeclaredType::of_domain(domain).array())
}

/// The domain that a call gives to the family of a polymorphic type.
fn family_domain(callee: &Callee, declared: Declared) -> Option<u32> {
    let routine = callee.routine()?;
    let type_at = |place: usize| TypeId(routine.parameters[place].declared.oid());
    let found = callee
        .domains
        .iter()
        .find(|(place, _)| is_same_family(type_at(**place), TypeId(declared.oid())));
    found.map(|(_, domain)| *domain)
}

/// The declared type of a routine's result column, by its position.
pub(crate) fn column_type(catalog: &CatalogSnapshot, callee: &Callee, at: usize) -> DeclaredType {
    let Some(routine) = callee.routine() else { return DeclaredType::Base };
    let output = routine.outputs().nth(at);
    match resolved(callee, output.map_or(routine.result, |output| output.declared)) {
        Declared::Domain(oid) => DeclaredType::Domain(oid),
        Declared::Row(_) => {
            DeclaredType::of_domain(callee.columns.get(at).and_then(|column| column.domain))
        }
        declared => resolved_array(catalog, callee, declared).map_or_default(DomainArray::declared),
    }
}

/// The declared type of a scalar function's result.
pub(super) fn result_type(
    catalog: &CatalogSnapshot,
    callee: &Callee,
    arguments: &[TypedExpr],
) -> DeclaredType {
    match (column_type(catalog, callee, 0), callee.routine()) {
        (DeclaredType::Base, Some(routine)) => {
            let parameters = routine.inputs().map(|input| TypeId(input.declared.oid()));
            polymorphic::result_domain(
                catalog,
                parameters.zip(arguments),
                TypeId(routine.result.oid()),
            )
        }
        (declared, _) => declared,
    }
}
