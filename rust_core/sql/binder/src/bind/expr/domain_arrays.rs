//! Rounds and checks the values that PostgreSQL converts to an array of a domain.
//!
//! Such an array has the type of an array of the base type here, so an ordinary coercion would do nothing.

use phantom_base::{Error, Result};
use phantom_catalog::{CatalogSnapshot, Column, Term, UserType};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_optimizer::simplify::fold::fold;
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::coerce::Context;
use super::domains::{
    ARRAY_BIT, domain_of, given_domain, is_plain, is_same_family, rounds, takes_domain,
};
use crate::bind::Binder;
use crate::bind::routines::pure::applies_domains;
use crate::bind::stored::constants::is_stored;
use crate::bind::stored::{domain_rules, nested_domains};

/// Whether a declared type is an array that takes the domain of a call's arguments.
pub(in crate::bind) fn is_polymorphic_array(declared: TypeId) -> bool {
    matches!(declared, TypeId::ANYARRAY | TypeId::ANYCOMPATIBLEARRAY)
}

/// Whether a text may make an array of a domain. Each way to do so has that word, as `array_agg` does.
pub(in crate::bind) fn may_make_array(text: &str, catalog: &CatalogSnapshot) -> bool {
    catalog.find(Term::Domain).next().is_some()
        && text.as_bytes().windows(5).any(|it| it.eq_ignore_ascii_case(b"array"))
}

/// Gives up inlining a body that converts a value. It would see the domains of its arguments, and not those of its
/// parameters.
fn check_not_inlined(binder: &Binder<'_>) -> Result<()> {
    if binder.routines.inlining.is_empty() || binder.literals.is_in_storable_call {
        return Ok(());
    }
    Err(Error::unsupported("inlining a conversion to an array of a domain"))
}

/// An array of a domain.
#[derive(Clone, Copy)]
pub struct DomainArray<'c> {
    domain: &'c UserType,
    base: &'c Column,
    /// The array of the base type.
    pub ty: TypeId,
}

impl<'c> DomainArray<'c> {
    /// The array that a result of `domain_of` stands for, if it stands for one.
    pub fn of(catalog: &'c CatalogSnapshot, tracked: Option<u32>) -> Option<Self> {
        let domain = catalog.user_type_by_oid(tracked.filter(|it| !is_plain(*it))? & !ARRAY_BIT)?;
        let base = domain.base().filter(|it| !it.ty.is_array())?;
        Some(Self { domain, base, ty: base.ty.array()? })
    }

    /// Like `of`, where the binder may add conversions.
    pub fn in_statement(binder: &Binder<'c>, tracked: Option<u32>) -> Option<Self> {
        Self::of(binder.context.catalog, tracked).filter(|_| nested_domains::may_add_checks(binder))
    }

    /// The result of `domain_of` for such an array.
    pub fn tracked(self) -> u32 {
        self.domain.oid | ARRAY_BIT
    }

    /// Gives an array the domain without checking it.
    pub fn marked(self, binder: &Binder<'_>, value: Expr) -> Expr {
        domain_rules::marked(binder, value, self.tracked())
    }

    /// Rounds and checks the elements of an array. Its NULLs pass unless it `checks_nulls`.
    pub fn cast(self, binder: &mut Binder<'_>, value: Expr, checks_nulls: bool) -> Result<Expr> {
        let value = binder.coerce(value, self.ty, NO_TYPMOD, Context::Assignment, -1)?;
        match &value.kind {
            ExprKind::Const(Datum::Null) => return Ok(self.marked(binder, value)),
            ExprKind::Const(Datum::Array(it)) if it.is_empty() => {
                return Ok(self.marked(binder, value));
            }
            _ => check_not_inlined(binder)?,
        }

        binder.rest_on(self.domain.ty());
        let value = binder.coerce(value, self.ty, self.base.typmod, Context::Assignment, -1)?;
        let value =
            nested_domains::checked_elements(binder, value, Some(self.domain.oid), checks_nulls)?;
        Ok(self.marked(binder, value))
    }

    /// Rounds a value in a new index or partition key, whose text then has the cast. A stored one cannot change.
    fn round_in_key(self, binder: &mut Binder<'_>, value: &mut Expr) -> Result<()> {
        if !rounds(binder.context.catalog, self.domain.oid)
            || value.typmod == self.base.typmod
            || value.kind == ExprKind::Const(Datum::Null)
        {
            return Ok(());
        }
        if is_stored(binder) {
            let what = format!("an index that mixes an array of {} with others", self.domain.name);
            binder.routines.ignored_domain = Some(Error::unsupported(what));
        } else {
            *value =
                binder.coerce(value.clone(), self.ty, self.base.typmod, Context::Explicit, -1)?;
        }
        Ok(())
    }

    /// Converts a literal to the array, or to its element. A definition, which is kept as text, only rounds it.
    fn literal(self, binder: &mut Binder<'_>, literal: Expr, is_array: bool) -> Result<Expr> {
        if DomainArray::in_statement(binder, Some(self.tracked())).is_none() {
            if is_stored(binder) || !rounds(binder.context.catalog, self.domain.oid) {
                return Ok(literal);
            }
            let ty = if is_array { self.ty } else { self.base.ty };
            let mut rounded =
                binder.coerce(literal, ty, self.base.typmod, Context::Assignment, -1)?;
            fold(&mut rounded, binder.context.eval)?;
            return Ok(rounded);
        }
        if is_array {
            return self.cast(binder, literal, true);
        }
        check_not_inlined(binder)?;
        binder.rest_on(self.domain.ty());
        domain_rules::as_domain(binder, Some(literal), self.domain.oid)
    }
}

/// The domain that all typed arguments of a call give to the family of a polymorphic type.
fn family_domain(
    binder: &Binder<'_>,
    typed: &[(TypeId, &mut Expr)],
    declared: TypeId,
) -> Option<u32> {
    let family = typed.iter().filter(|(ty, _)| is_same_family(*ty, declared));
    let mut given = family.map(|(ty, value)| given_domain(binder, *ty, value));
    given.next().flatten().filter(|first| given.all(|it| it == Some(*first)))
}

/// Like `convert_literals`, for a call of a user's routine. That relies on the domain of every polymorphic argument.
pub(in crate::bind) fn convert_routine_literals<'e>(
    binder: &mut Binder<'_>,
    arguments: impl IntoIterator<Item = (TypeId, &'e mut Expr)>,
) -> Result<()> {
    let (literals, typed): (Vec<_>, Vec<_>) =
        arguments.into_iter().partition(|(_, value)| value.ty == TypeId::UNKNOWN);
    for (declared, literal) in literals {
        let domain = family_domain(binder, &typed, declared).filter(|it| is_plain(*it));
        let array = DomainArray::of(binder.context.catalog, domain.map(|it| it | ARRAY_BIT));
        let of_literal = if is_polymorphic_array(declared) {
            array.map(DomainArray::tracked)
        } else {
            domain.filter(|_| takes_domain(declared))
        };
        if let Some(oid) = of_literal {
            check_not_inlined(binder)?;
            *literal = domain_rules::as_domain(binder, Some(literal.clone()), oid)?;
        }
    }
    Ok(())
}

/// Converts the literals of a call with a polymorphic array to the domain of its other arguments. Each argument
/// comes with its declared type.
pub(in crate::bind) fn convert_literals<'e>(
    binder: &mut Binder<'_>,
    arguments: impl IntoIterator<Item = (TypeId, &'e mut Expr)>,
) -> Result<()> {
    if !binder.tracks_domains {
        return Ok(());
    }
    let (literals, typed): (Vec<_>, Vec<_>) =
        arguments.into_iter().partition(|(_, value)| value.ty == TypeId::UNKNOWN);
    for (declared, literal) in literals {
        let domain = family_domain(binder, &typed, declared);
        let Some(array) = DomainArray::of(binder.context.catalog, domain.map(|it| it | ARRAY_BIT))
        else {
            continue;
        };
        let is_array = is_polymorphic_array(declared);
        let is_family_array =
            |(ty, _): &(TypeId, _)| is_same_family(*ty, declared) && is_polymorphic_array(*ty);
        if is_array || takes_domain(declared) && typed.iter().any(is_family_array) {
            *literal = array.literal(binder, literal.clone(), is_array)?;
        }
    }
    Ok(())
}

/// Converts alternatives of the common type `ty` to an array of a domain, if the first that has a type is one.
pub(in crate::bind) fn convert_alternatives<'e>(
    binder: &mut Binder<'_>,
    ty: TypeId,
    values: impl IntoIterator<Item = &'e mut Expr>,
) -> Result<()> {
    if !binder.tracks_domains || !ty.is_array() {
        return Ok(());
    }
    let values: Vec<&mut Expr> = values.into_iter().collect();
    let first = values.iter().find(|it| it.ty == ty).and_then(|it| domain_of(binder, it));
    let Some(array) = DomainArray::of(binder.context.catalog, first).filter(|it| it.ty == ty)
    else {
        return Ok(());
    };
    for value in values {
        if domain_of(binder, value) == first {
            continue;
        }
        if nested_domains::may_add_checks(binder) {
            *value = array.cast(binder, std::mem::replace(value, Expr::null(ty)), true)?;
        } else if binder.is_kept() && !applies_domains(binder) {
            array.round_in_key(binder, value)?;
        }
    }
    Ok(())
}
