//! Rounds and checks the values that PostgreSQL converts to an array of a domain.
//!
//! Such an array has the type of an array of the base type here, so an ordinary coercion would do nothing.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_query::bound::{Expr, ExprKind, Pure, PureOp};
use phantom_query::catalog::{CatalogSnapshot, Column, Term, UserType, Volatility};
use phantom_types::catalog::DOMAIN_CAST;
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::coerce::Context;
use super::domains::{
    LOST, domain_of, given_domain, is_known, is_same_family, rounds, takes_domain,
};
use super::is_null_test;
use crate::bind::Binder;
use crate::bind::stored::constants::is_stored;
use crate::bind::stored::{checks, domain_rules, generation};
use crate::simplify::fold::fold;

/// The variables of the loop that checks an array.
const ELEMENT: u16 = 0;
const ARRAY: u16 = 1;
const POSITION: u16 = 2;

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

/// An array of a domain that rounds or refuses some values.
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
        let domain = catalog.user_type_by_oid(tracked.filter(|it| !is_known(*it))? & !LOST)?;
        let base = domain.base().filter(|it| !it.ty.is_array())?;
        let has_rules = base.not_null || base.typmod != NO_TYPMOD || !domain.checks.is_empty();
        has_rules.then_some(Self { domain, base, ty: base.ty.array()? })
    }

    /// Like `of`, where the binder may add conversions. The text of a definition cannot express them, and the entries
    /// of an index must not change with the domain.
    pub fn in_statement(binder: &Binder<'c>, tracked: Option<u32>) -> Option<Self> {
        let array = Self::of(binder.context.catalog, tracked)?;
        let is_written = is_stored(binder)
            && matches!(binder.level.no_aggregates_in, Some(checks::WHERE | generation::CLAUSE));
        (!binder.routines.is_printed && (is_written || !binder.is_kept())).then_some(array)
    }

    /// The result of `domain_of` for such an array.
    pub fn tracked(self) -> u32 {
        self.domain.oid | LOST
    }

    /// Gives an array the domain without checking it.
    pub fn marked(self, binder: &Binder<'_>, value: Expr) -> Expr {
        let text = |text: &str| Expr::constant(Datum::text(text), TypeId::TEXT);
        let arguments = vec![
            value,
            Expr::constant(Datum::Oid(self.tracked()), TypeId::OID),
            text(&format!("{}[]", binder.type_name(self.domain.ty()))),
            text(&self.domain.schema),
            text(&self.domain.name),
            Expr::truth(false),
        ];
        Expr { kind: ExprKind::Call(DOMAIN_CAST, arguments), ty: self.ty, typmod: NO_TYPMOD }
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
        let mut value = binder.coerce(value, self.ty, self.base.typmod, Context::Assignment, -1)?;
        if self.base.not_null || !self.domain.checks.is_empty() {
            let kind =
                ExprKind::Pure(Arc::new(self.checking_loop(binder, checks_nulls)?), vec![value]);
            value = Expr { kind, ty: self.ty, typmod: NO_TYPMOD };
        }
        Ok(self.marked(binder, value))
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

    /// A body that returns its argument once each element has passed the domain's constraints.
    fn checking_loop(self, binder: &mut Binder<'_>, checks_nulls: bool) -> Result<Pure> {
        const NEXT: u32 = 2;
        const END: u32 = 7;
        let variable = |slot, ty| Expr { kind: ExprKind::Param(slot), ty, typmod: NO_TYPMOD };
        let number = |value| Expr::constant(Datum::Int8(value), TypeId::INT8);
        let following =
            binder.binary_operator("+", variable(POSITION, TypeId::INT8), number(1), -1)?;
        let is_skipped = if checks_nulls {
            Expr::truth(false)
        } else {
            is_null_test(variable(ELEMENT, self.base.ty))
        };

        // The argument arrives in the first variable, which the domain's cast reads too.
        let code = vec![
            PureOp::Set { slot: ARRAY, value: variable(ELEMENT, self.ty) },
            PureOp::Set { slot: POSITION, value: number(0) },
            PureOp::Element { array: ARRAY, index: POSITION, slot: ELEMENT, to: END },
            PureOp::Set { slot: POSITION, value: following },
            PureOp::Branch { condition: is_skipped, when: true, to: NEXT },
            PureOp::Set {
                slot: ELEMENT,
                value: domain_rules::parameter_as_domain(binder, self.domain.oid)?,
            },
            PureOp::Branch { condition: Expr::truth(true), when: true, to: NEXT },
            PureOp::Return(variable(ARRAY, self.ty)),
        ];
        Ok(Pure {
            routine: 0,
            is_variadic: false,
            volatility: Volatility::Immutable,
            is_strict: true,
            ignores_session: false,
            zone: None,
            slots: POSITION + 1,
            code,
        })
    }

    /// The error for a table's column of this type, whose later writes nothing would check.
    pub fn column_error(self, column: &str) -> Error {
        let what =
            format!("an array of domain {} as the type of column \"{column}\"", self.domain.name);
        Error::unsupported(what).with_hint("Cast the value to an array of the base type.")
    }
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
        let mut family = typed.iter().filter(|(ty, _)| is_same_family(*ty, declared));
        let mut given = family.clone().map(|(ty, value)| given_domain(binder, *ty, value));
        let domain = given.next().flatten().filter(|first| given.all(|it| it == Some(*first)));
        let Some(array) = DomainArray::of(binder.context.catalog, domain.map(|it| it | LOST))
        else {
            continue;
        };
        let is_array = is_polymorphic_array(declared);
        if is_array || takes_domain(declared) && family.any(|(ty, _)| is_polymorphic_array(*ty)) {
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
    let Some(array) = DomainArray::in_statement(binder, first).filter(|it| it.ty == ty) else {
        return Ok(());
    };
    for value in values {
        if domain_of(binder, value) != first {
            *value = array.cast(binder, std::mem::replace(value, Expr::null(ty)), true)?;
        }
    }
    Ok(())
}
