//! Finds the domain that PostgreSQL would give as a value's type, for `pg_typeof`, the columns of CREATE TABLE AS
//! and the checks of a write.
//!
//! A bound value has its base type. It keeps its domain as long as it is only selected or chosen among values
//! of the same domain.

use phantom_base::{Error, Map, Result, Set};
use phantom_catalog::{
    CatalogSnapshot, Check, Column, Declared, Mode, Routine, Table, Term, may_ask_for_type,
};
use phantom_functions::catalog::{
    DOMAIN_CAST, DOMAIN_TEST, ROW_FIELD, is_polymorphic, procedures_named, signature,
};
use phantom_ir::bound::{Command, Expr, ExprKind, Query, SubqueryKind};
use phantom_statement::routine::program::Op;
use phantom_statement::routine::staged::Firing;
pub(in crate::bind) use phantom_statement::routine::{ARRAY_BIT, LOST};
use phantom_statement::routine::{Callee, Environment, Shape, Source};
use phantom_statement::schema::StepKind;
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::domain_arrays::{DomainArray, is_polymorphic_array, may_make_array};
use crate::bind::Binder;
use crate::bind::routines::load::program_of;
use crate::bind::routines::pure::applies_domains;
use crate::bind::stored::constants::is_stored;
use crate::bind::stored::type_usage;

/// Whether a parameter takes the type of its argument even if that is a domain.
pub(super) fn takes_domain(declared: TypeId) -> bool {
    matches!(
        declared,
        TypeId::ANYELEMENT
            | TypeId::ANYNONARRAY
            | TypeId::ANYCOMPATIBLE
            | TypeId::ANYCOMPATIBLENONARRAY
    )
}

/// Whether a result of `domain_of` is the OID of a domain or of its array type.
pub(in crate::bind) fn is_known(domain: u32) -> bool {
    domain != LOST
}

/// Whether a result of `domain_of` is the OID of a domain itself.
pub(super) fn is_plain(domain: u32) -> bool {
    domain & ARRAY_BIT == 0
}

/// The domain that an argument gives to the family of its polymorphic parameter.
pub(super) fn given_domain(binder: &Binder<'_>, declared: TypeId, value: &Expr) -> Option<u32> {
    let domain = domain_of(binder, value)?;
    if takes_domain(declared) || domain == LOST {
        return Some(domain);
    }
    binder.context.catalog.element_domain(domain)
}

/// The domain that the arguments of a call give to a result of a declared type.
fn carried_domain(
    binder: &Binder<'_>,
    declared: impl Iterator<Item = TypeId>,
    arguments: &[Expr],
    result: TypeId,
) -> Option<u32> {
    let family = declared.zip(arguments).filter(|(ty, _)| is_same_family(*ty, result));
    let mut given = family.map(|(ty, it)| given_domain(binder, ty, it));
    let first = given.next()?;
    if given.any(|it| it != first) {
        return Some(LOST);
    }
    first.map(|it| if takes_domain(result) { it } else { it | ARRAY_BIT })
}

/// Like `carried_domain`, for the result of a routine.
fn carried_by_routine(binder: &Binder<'_>, routine: &Routine, arguments: &[Expr]) -> Option<u32> {
    let declared = routine.inputs().map(|it| TypeId(it.declared.oid()));
    carried_domain(binder, declared, arguments, TypeId(routine.result.oid()))
}

/// Like `carried_domain`, for the result of a built-in function.
pub(in crate::bind) fn of_built_in(
    binder: &Binder<'_>,
    procedure: u32,
    arguments: &[Expr],
) -> Option<u32> {
    let called = signature(procedure)?;
    let domain = carried_domain(binder, called.args.iter().copied(), arguments, called.ret)?;
    // Functions such as `json_populate_record` make a new row, and do not check it.
    Some(if arguments.first()?.ty.is_row() { LOST } else { domain })
}

/// A value as one of its base type.
pub(in crate::bind) fn without_domain(binder: &Binder<'_>, value: Expr) -> Expr {
    if domain_of(binder, &value).is_none() {
        return value;
    }
    Expr { ty: value.ty, typmod: value.typmod, kind: ExprKind::Relabel(Box::new(value)) }
}

/// Undoes `without_domain` for a column that is passed to a built-in function, if the declared type removes the domain
/// anyway. `lower(name::text)` then equals `lower(name)`, as in GROUP BY.
pub(in crate::bind) fn as_argument(declared: TypeId, value: Expr) -> Expr {
    let is_same_column = |of: &Expr| {
        matches!(of.kind, ExprKind::Column { .. }) && (of.ty, of.typmod) == (value.ty, value.typmod)
    };
    match value.kind {
        ExprKind::Relabel(of) if !declared.is_pseudo() && is_same_column(&of) => *of,
        _ => value,
    }
}

/// Gives a call that the executor runs the domain of its routine's result, instead of that of its body.
pub(in crate::bind) fn as_result(binder: &Binder<'_>, routine: &Routine, call: Expr) -> Expr {
    match routine.result {
        Declared::Polymorphic(_) | Declared::Domain(_) => call,
        _ => without_domain(binder, call),
    }
}

/// The domain of the result of an aggregate or a window function. Only those that return their arguments have one.
pub(in crate::bind) fn of_aggregate(
    binder: &Binder<'_>,
    name: &str,
    arguments: &[Expr],
) -> Option<u32> {
    let domain = domain_of(binder, arguments.first()?)?;
    match name {
        "array_agg" if is_plain(domain) && arguments[0].ty.is_array() => Some(LOST),
        "array_agg" => Some(domain | ARRAY_BIT),
        "min" | "max" if !is_plain(domain) && arguments[0].ty.is_array() => Some(domain),
        // The third argument is the default, and the second an offset.
        "lag" | "lead" => common_domain(binder, arguments.iter().step_by(2)),
        "first_value" | "last_value" | "nth_value" => Some(domain),
        _ => None,
    }
}

/// Refuses to reveal the type of a value that has lost a domain.
pub(in crate::bind) fn check_type_is_known(binder: &Binder<'_>, value: &Expr) -> Result<()> {
    if domain_of(binder, value).is_none_or(is_known) {
        return Ok(());
    }
    let error = Error::unsupported("pg_typeof of a value that mixes a domain with other types");
    Err(error.with_hint("Cast the value to its base type first."))
}

/// The words of a routine's body that may be names.
fn names_in(routine: &Routine) -> Set<String> {
    names_in_text(&routine.source)
}

/// The words of a text that may be names.
pub(in crate::bind) fn names_in_text(text: &str) -> Set<String> {
    let words = text.split(|it: char| !it.is_alphanumeric() && it != '_');
    words.flat_map(|it| [it.to_owned(), it.to_ascii_lowercase()]).collect()
}

/// Whether a routine may call a function whose overload depends on the domain of an argument.
pub(in crate::bind) fn may_choose_overload(catalog: &CatalogSnapshot, routine: &Routine) -> bool {
    catalog.find(Term::TakesDomains).next().is_some()
        && names_in(routine).iter().any(|name| {
            let named = || catalog.find_name(name).filter_map(|oid| catalog.routine(oid));
            named().any(|it| it.has_domain_input())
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
        pending
            .extend(found.filter(|it| it.is_polymorphic() && seen.insert(it.oid)).map(|it| &**it));
    }
    false
}

/// Whether a routine may convert a value to the type of a polymorphic parameter: its result, or a variable.
fn may_convert(routine: &Routine) -> bool {
    let mut results = routine.outputs().map(|it| it.declared).chain([routine.result]);
    results.any(|it| takes_domain(TypeId(it.oid()))) || has_polymorphic_variable(routine)
}

/// Whether a routine may assign a variable that has the type of a polymorphic parameter.
fn has_polymorphic_variable(routine: &Routine) -> bool {
    let is_polymorphic = |slot: usize| {
        routine.parameters.get(slot).is_some_and(|it| takes_domain(TypeId(it.declared.oid())))
    };
    program_of(routine).is_ok_and(|program| {
        let mut assigned = program.code.iter().flat_map(|it| it.op.targets());
        assigned.any(|it| is_polymorphic(it.slot))
            || routine.source.to_ascii_lowercase().contains("%type")
    })
}

/// Whether a routine takes or returns an array that may have a domain.
fn has_polymorphic_array(routine: &Routine) -> bool {
    let mut declared = routine.parameters.iter().map(|it| it.declared).chain([routine.result]);
    declared.any(|it| is_polymorphic_array(TypeId(it.oid())))
}

/// Whether a routine may call one that converts values to the domains of its arguments.
fn reaches_conversion(catalog: &CatalogSnapshot, routine: &Routine) -> bool {
    reaches(catalog, routine, |it| it.is_polymorphic() && may_convert(it))
}

fn has_handler(routine: &Routine) -> bool {
    program_of(routine).is_ok_and(|it| it.code.iter().any(|it| matches!(it.op, Op::Try { .. })))
}

/// Refuses a call whose handler could catch an error that is not raised here: that of NULL as an element of an array
/// with a `NOT NULL` domain. A routine cannot tell such a NULL from one that a subscript or an outer join has given.
fn check_nulls_are_not_handled(
    catalog: &CatalogSnapshot,
    routine: &Routine,
    domain: u32,
) -> Result<()> {
    let refuses_null = catalog.types_within(TypeId(domain)).iter().any(|it| {
        let may_test_null = |check: &Check| check.condition.to_ascii_uppercase().contains("NULL");
        it.base().is_some_and(|base| base.not_null) || it.checks.iter().any(may_test_null)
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
pub(in crate::bind) fn matter_to_trigger(
    catalog: &CatalogSnapshot,
    firing: &Firing,
    table: &Table,
) -> bool {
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
            && catalog.find(Term::Domain).any(|it| rounds(catalog, it))
        || reaches_conversion(catalog, routine)
        || reaches(catalog, routine, |it| may_choose_overload(catalog, it))
}

/// Whether a cast to a domain can change a value, and not only refuse it.
pub(super) fn rounds(catalog: &CatalogSnapshot, domain: u32) -> bool {
    let base = catalog.user_type_by_oid(domain).and_then(|it| it.base());
    base.is_some_and(|it| it.typmod != NO_TYPMOD && it.ty != TypeId::VARCHAR)
}

/// Records the domains to which a call casts its arguments. `given` is as for `parameter_domains`.
pub(in crate::bind) fn note_cast_arguments(
    binder: &mut Binder<'_>,
    routine: &Routine,
    given: &[(usize, TypeId, &Expr)],
) {
    for (place, _, value) in given {
        if let Declared::Domain(domain) = routine.parameters[*place].declared
            && domain_of(binder, value) != Some(domain)
        {
            type_usage::note(binder, TypeId(domain));
        }
    }
}

/// The domain of each polymorphic input, by its position, if it can matter to the routine. `given` has the
/// position, the declared type and the value of each argument.
pub(in crate::bind) fn parameter_domains(
    binder: &mut Binder<'_>,
    routine: &Routine,
    given: &[(usize, TypeId, &Expr)],
) -> Result<Map<usize, u32>> {
    let (catalog, mut domains) = (binder.context.catalog, Map::new());
    let polymorphic = given.iter().filter(|it| is_polymorphic(it.1));
    if polymorphic.clone().all(|it| domain_of(binder, it.2).is_none()) {
        return Ok(domains);
    }
    let is_asked = reaches(catalog, routine, Routine::asks_for_type);
    let converts = reaches_conversion(catalog, routine);
    let has_array = (has_polymorphic_array(routine) || may_make_array(&routine.source, catalog))
        && polymorphic.clone().any(|it| {
            DomainArray::of(catalog, given_domain(binder, it.1, it.2).map(|it| it | ARRAY_BIT))
                .is_some()
        });
    if !is_asked
        && !converts
        && !has_array
        && !reaches(catalog, routine, |it| may_choose_overload(catalog, it))
    {
        return Ok(domains);
    }

    for &(place, declared, value) in polymorphic {
        if is_asked {
            check_type_is_known(binder, value)?;
        }
        let family =
            given.iter().filter(|it| is_same_family(it.1, declared) && it.2.ty != TypeId::UNKNOWN);
        let mut of_family = family.map(|it| given_domain(binder, it.1, it.2));
        let domain = of_family
            .next()
            .flatten()
            .filter(|first| is_plain(*first) && of_family.all(|it| it == Some(*first)));
        let is_array = routine.parameters[place].mode == Mode::Variadic;
        if domain.is_some() && is_array && is_asked {
            return Err(Error::unsupported("pg_typeof of a variadic array over a domain"));
        }
        if let Some(domain) = domain.filter(|_| has_array && !binder.is_kept()) {
            check_nulls_are_not_handled(catalog, routine, domain)?;
        }
        domains.extend(domain.filter(|_| value.ty != TypeId::UNKNOWN).map(|it| (place, it)));
    }

    // The entries of an index must not change with a domain.
    if binder.is_kept() && !applies_domains(binder) && !domains.is_empty() {
        match check_base_types_suffice(binder, routine, &domains) {
            Err(refusal) if is_stored(binder) => binder.routines.ignored_domain = Some(refusal),
            checked => checked?,
        }
        domains.clear();
    }
    Ok(domains)
}

/// Refuses a new index, if its call could have another value with the base types of these domains.
fn check_base_types_suffice(
    binder: &Binder<'_>,
    routine: &Routine,
    domains: &Map<usize, u32>,
) -> Result<()> {
    let catalog = binder.context.catalog;
    let may_round =
        reaches_conversion(catalog, routine) || is_polymorphic_array(TypeId(routine.result.oid()));
    let reason = if may_round && domains.values().any(|it| rounds(catalog, *it)) {
        "with a precision"
    } else if reaches(catalog, routine, Routine::asks_for_type) {
        "that pg_typeof would name"
    } else if reaches(catalog, routine, |it| may_choose_overload(catalog, it)) {
        "that may choose an overload"
    } else {
        return Ok(());
    };
    let what =
        format!("storing a call of polymorphic function {} on a domain {reason}", routine.name);
    Err(Error::unsupported(what).with_hint("Cast the value to its base type first."))
}

/// Whether two declared types take the same domain from a call's arguments.
pub(super) fn is_same_family(a: TypeId, b: TypeId) -> bool {
    is_polymorphic(a) && is_polymorphic(b) && a.is_any_compatible() == b.is_any_compatible()
}

/// A type of a routine's declaration, or the domain that a call gives it.
pub(in crate::bind) fn resolved(callee: &Callee, declared: Declared) -> Declared {
    let domain = family_domain(callee, declared).filter(|_| takes_domain(TypeId(declared.oid())));
    domain.map_or(declared, Declared::Domain)
}

/// The array of a domain that a call makes of a type of its routine's declaration.
pub(in crate::bind) fn resolved_array<'c>(
    catalog: &'c CatalogSnapshot,
    callee: &Callee,
    declared: Declared,
) -> Option<DomainArray<'c>> {
    let domain =
        family_domain(callee, declared).filter(|_| is_polymorphic_array(TypeId(declared.oid())));
    DomainArray::of(catalog, domain.map(|it| it | ARRAY_BIT))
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

/// Records the domains of the parameters that stand for a routine's variables.
pub fn track_variables(binder: &mut Binder<'_>, environment: &Environment, sources: &[Source]) {
    if !binder.tracks_domains {
        return;
    }
    let domain = |source: &Source| match *source {
        Source::Scalar(slot) => match environment.domains.get(&slot) {
            Some(cast) => domain_of(binder, cast),
            None => *environment.using_domains.get(slot)?,
        },
        Source::Field(slot, at) => {
            let Shape::Row(fields) = environment.shapes.get(slot)? else { return None };
            let field = fields.get(at)?;
            field.domain.or_else(|| {
                binder.context.catalog.table_by_oid(field.table)?.column(field.attnum)?.domain
            })
        }
        Source::Presence(_) | Source::Table(_) => None,
    };
    binder.routines.parameter_domains = sources.iter().map(domain).collect();
}

/// The OID of a value's domain, if the statement tracks domains.
pub(in crate::bind) fn domain_of(binder: &Binder<'_>, value: &Expr) -> Option<u32> {
    if !binder.tracks_domains {
        return None;
    }
    match &value.kind {
        ExprKind::Column { relation, attnum } => {
            binder.ranges.get(relation)?.columns.get(usize::from(*attnum) - 1)?.domain
        }
        ExprKind::Call(DOMAIN_CAST, arguments) => match arguments.get(1)?.kind {
            ExprKind::Const(Datum::Oid(oid)) => Some(oid),
            _ => None,
        },
        ExprKind::Call(ROW_FIELD, of) => {
            let ExprKind::Const(Datum::Int4(at)) = of[1].kind else { return None };
            let composite = binder.context.catalog.user_type_by_oid(of[0].ty.0)?;
            composite.columns.get(usize::try_from(at).ok()?)?.domain
        }
        ExprKind::Call(super::array::OF_ELEMENTS, of) => {
            common_domain(binder, of.iter()).map(|it| it | ARRAY_BIT)
        }
        ExprKind::Call(super::array::OF_ARRAYS, of) => {
            common_domain(binder, of.iter()).filter(|it| !is_plain(*it))
        }
        ExprKind::Call(number, arguments) => {
            if let Some(callee) = binder.routines.callee(*number) {
                return result_domain(binder.context.catalog, callee, 0)
                    .or_else(|| carried_by_routine(binder, callee.routine()?, arguments));
            }
            of_built_in(binder, *number, arguments)
        }
        ExprKind::Pure(pure, arguments) => {
            let routine = binder.context.catalog.routine(pure.routine)?;
            match routine.result {
                Declared::Domain(oid) => Some(oid),
                _ => carried_by_routine(binder, routine, arguments),
            }
        }
        ExprKind::AggregateRef(_) => {
            // The aggregates of different queries can have the same number.
            let mut found =
                binder.array_aggregates.iter().filter(|(it, _)| it == value).map(|it| it.1);
            let first = found.next()?;
            if found.all(|it| it == first) { first } else { Some(LOST) }
        }
        ExprKind::Param(at) => *binder.routines.parameter_domains.get(usize::from(*at))?,
        ExprKind::Collate(_, of) => domain_of(binder, of),

        ExprKind::Coalesce(of) | ExprKind::Extreme { of, .. } => common_domain(binder, of.iter()),
        ExprKind::Case { whens, otherwise } => {
            let values = whens.iter().map(|(_, value)| value);
            common_domain(binder, values.chain([otherwise.as_deref()?]))
        }
        ExprKind::Subquery(subquery) if matches!(subquery.kind, SubqueryKind::Scalar) => {
            let query = &subquery.nested.query;
            let target = &query.targets.first()?.expr;
            match (&target.kind, &query.grouping) {
                (ExprKind::GroupKey(at), Some(grouping)) => {
                    domain_of(binder, grouping.keys.get(usize::from(*at))?)
                }
                _ => domain_of(binder, target),
            }
        }
        _ => None,
    }
}

/// The domain that all of these values have.
pub(in crate::bind) fn common_domain<'e>(
    binder: &Binder<'_>,
    mut values: impl Iterator<Item = &'e Expr>,
) -> Option<u32> {
    let first = domain_of(binder, values.next()?)?;
    let is_empty =
        |it: &Expr| matches!(&it.kind, ExprKind::Const(Datum::Array(array)) if array.is_empty());
    let mut others = values.filter(|it| is_plain(first) || !is_empty(it));
    let common =
        others.try_fold(first, |common, it| shared_domain(Some(common), domain_of(binder, it)));
    common.or((!is_plain(first)).then_some(LOST))
}

/// The domain of a value that is one of two others.
pub(in crate::bind) fn shared_domain(one: Option<u32>, other: Option<u32>) -> Option<u32> {
    let (one, other) = one.zip(other)?;
    if one == other { Some(one) } else { (one == LOST || other == LOST).then_some(LOST) }
}

/// The domain of a routine's result column, by its position.
pub(in crate::bind) fn result_domain(
    catalog: &CatalogSnapshot,
    callee: &Callee,
    at: usize,
) -> Option<u32> {
    let routine = callee.routine()?;
    let output = routine.parameters.iter().filter(|it| it.mode.is_output()).nth(at);
    match resolved(callee, output.map_or(routine.result, |it| it.declared)) {
        Declared::Domain(oid) => Some(oid),
        Declared::Row(table) => {
            catalog.table_by_oid(table)?.column(callee.columns.get(at)?.attnum)?.domain
        }
        declared => resolved_array(catalog, callee, declared).map(DomainArray::tracked),
    }
}

/// Removes a write's checks of values that already have their column's domain. Such a value can violate it: an outer
/// join gives NULL, and a constraint can be NOT VALID.
pub(in crate::bind) fn trust_domain_values(binder: &Binder<'_>, table: &Table, write: &mut Query) {
    // A trigger can assign any column, and a schema change can give a column another domain.
    if !table.triggers.is_empty() && !table.is_view()
        || binder.step_kind().is_some_and(StepKind::covers_all_rows)
    {
        return;
    }

    let has_domain = |attnum: u16| {
        let Some(column) = table.column(attnum).filter(|it| it.generated.is_none()) else {
            return false;
        };
        match &write.command {
            Command::Update { assignments } => assignments.iter().all(|(at, _)| *at != attnum),
            Command::Insert(insert) if insert.update.is_none() && !write.from.is_empty() => {
                let values = insert.rows.iter().map(|row| &row[usize::from(attnum) - 1]);
                // Routines do not check the fields of the rows that they return, nor polymorphic inputs.
                // A client's composite parameters are not checked either.
                column.domain.is_some()
                    && binder.dependencies.types.iter().all(|it| !it.ty().is_composite())
                    && !binder.routines.is_used
                    && binder.routines.parameter_domains.iter().all(Option::is_none)
                    && common_domain(binder, values) == column.domain
            }
            _ => false,
        }
    };
    write.checks.retain(|check| {
        let ExprKind::Call(DOMAIN_TEST, arguments) = &check.condition.kind else { return true };
        !matches!(arguments[0].kind, ExprKind::Column { attnum, .. } if has_domain(attnum))
    });
}
