//! Rounds and checks the values that PostgreSQL converts to an array of a domain.
//!
//! Such an array has the type of an array of the base type here, so an ordinary coercion would do nothing.

use phantom_base::{Error, Result};
use phantom_catalog::{CatalogSnapshot, Column, Term, UserType};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_optimizer::simplify::fold::fold;
use phantom_types::postgres::CastContext;
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::polymorphic::{family_domain, is_polymorphic_array, is_same_family, takes_domain};
use crate::bind::routines::pure::applies_domains;
use crate::bind::stored::constants::is_stored;
use crate::bind::stored::{domain_rules, nested_domains};
use crate::bind::{Binder, DeclaredType, NO_LOCATION, TypedExpr};

/// Whether a cast to a domain can change a value, and not only refuse it.
pub(crate) fn rounds(catalog: &CatalogSnapshot, domain: u32) -> bool {
    let base = catalog.user_type_by_oid(domain).and_then(|user_type| user_type.base());
    base.is_some_and(|column| column.typmod != NO_TYPMOD && column.ty != TypeId::VARCHAR)
}

/// Whether a statement may build an array of a domain. Every way to do so contains the word "array", as
/// `array_agg` does.
pub(crate) fn may_make_array(text: &str, catalog: &CatalogSnapshot) -> bool {
    catalog.find(Term::Domain).next().is_some()
        && text.as_bytes().windows(5).any(|word| word.eq_ignore_ascii_case(b"array"))
}

/// Gives up inlining a body that converts a value. Only the interpreter knows the domains that a call gives to its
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
    /// The array that a declared type is, if it is one.
    pub fn of(catalog: &'c CatalogSnapshot, declared: DeclaredType) -> Option<Self> {
        let domain = catalog.user_type_by_oid(TypeId(declared.domain()?).element()?.0)?;
        let base = domain.base().filter(|base| !base.ty.is_array())?;
        Some(Self { domain, base, ty: base.ty.array()? })
    }

    /// Like `of`, where the binder may add conversions.
    pub fn in_statement(binder: &Binder<'c>, declared: DeclaredType) -> Option<Self> {
        Self::of(binder.context.catalog, declared)
            .filter(|_| nested_domains::may_add_checks(binder))
    }

    /// The declared type of such an array.
    pub fn declared(self) -> DeclaredType {
        DeclaredType::Domain(self.domain.oid).array()
    }

    /// Rounds and checks the elements of an array. NULL elements are checked only if `checks_nulls`.
    pub fn cast(
        self,
        binder: &mut Binder<'_>,
        value: Expr,
        checks_nulls: bool,
    ) -> Result<TypedExpr> {
        let value =
            binder.coerce(value, self.ty, NO_TYPMOD, CastContext::Assignment, NO_LOCATION)?;
        match &value.kind {
            ExprKind::Const(Datum::Null) => return Ok(TypedExpr::new(value, self.declared())),
            ExprKind::Const(Datum::Array(array)) if array.is_empty() => {
                return Ok(TypedExpr::new(value, self.declared()));
            }
            _ => check_not_inlined(binder)?,
        }

        binder.dependencies.add_type(binder.context.catalog, self.domain.ty());
        let value = binder.coerce(
            value,
            self.ty,
            self.base.typmod,
            CastContext::Assignment,
            NO_LOCATION,
        )?;
        let value =
            nested_domains::checked_elements(binder, value, Some(self.domain.oid), checks_nulls)?;
        Ok(TypedExpr::new(value, self.declared()))
    }

    /// Rounds a value in a new index or partition key, so that the key's text includes the cast. A key that
    /// is already stored cannot change.
    fn round_in_key(self, binder: &mut Binder<'_>, value: &mut TypedExpr) -> Result<()> {
        if !rounds(binder.context.catalog, self.domain.oid)
            || value.typmod == self.base.typmod
            || value.kind == ExprKind::Const(Datum::Null)
        {
            return Ok(());
        }
        if is_stored(&binder.source) {
            let what = format!("an index that mixes an array of {} with others", self.domain.name);
            binder.routines.ignored_domain = Some(Error::unsupported(what));
        } else {
            *value = binder.coerce_typed(
                value.clone(),
                self.ty,
                self.base.typmod,
                CastContext::Explicit,
                NO_LOCATION,
            )?;
        }
        Ok(())
    }

    /// Converts a literal to the array, or to its element. A definition, which is kept as text, only rounds it.
    fn literal(self, binder: &mut Binder<'_>, literal: Expr, is_array: bool) -> Result<TypedExpr> {
        if !nested_domains::may_add_checks(binder) {
            if is_stored(&binder.source) || !rounds(binder.context.catalog, self.domain.oid) {
                return Ok(literal.into());
            }
            let ty = if is_array { self.ty } else { self.base.ty };
            let mut rounded = binder.coerce(
                literal,
                ty,
                self.base.typmod,
                CastContext::Assignment,
                NO_LOCATION,
            )?;
            fold(&mut rounded, binder.context.eval)?;
            return Ok(rounded.into());
        }
        if is_array {
            return self.cast(binder, literal, true);
        }
        check_not_inlined(binder)?;
        binder.dependencies.add_type(binder.context.catalog, self.domain.ty());
        domain_rules::as_domain(binder, Some(literal), self.domain.oid)
    }
}

/// Like `convert_literals`, for a call of a user's routine, which relies on the domain of every polymorphic
/// argument.
pub(crate) fn convert_routine_literals<'e>(
    binder: &mut Binder<'_>,
    arguments: impl IntoIterator<Item = (TypeId, &'e mut TypedExpr)>,
) -> Result<()> {
    let (literals, typed): (Vec<_>, Vec<_>) =
        arguments.into_iter().partition(|(_, value)| value.ty == TypeId::UNKNOWN);
    for (declared, literal) in literals {
        let catalog = binder.context.catalog;
        let domain =
            family_domain(catalog, typed.iter().map(|(ty, value)| (*ty, &**value)), declared);
        let Some(oid) = domain.plain_domain() else { continue };
        let of_literal = if is_polymorphic_array(declared) {
            DomainArray::of(catalog, domain.array()).and_then(|array| array.declared().domain())
        } else {
            takes_domain(declared).then_some(oid)
        };
        if let Some(oid) = of_literal {
            check_not_inlined(binder)?;
            *literal = domain_rules::as_domain(binder, Some(literal.expr.clone()), oid)?;
        }
    }
    Ok(())
}

/// Converts the literals of a call with a polymorphic array to the domain of its other arguments.
pub(crate) fn convert_literals(
    binder: &mut Binder<'_>,
    parameters: &[TypeId],
    arguments: &mut [TypedExpr],
) -> Result<()> {
    if arguments.iter().all(|argument| argument.declared.domain().is_none()) {
        return Ok(());
    }
    let catalog = binder.context.catalog;
    let (literals, typed): (Vec<_>, Vec<_>) = parameters
        .iter()
        .copied()
        .zip(arguments)
        .partition(|(_, value)| value.ty == TypeId::UNKNOWN);
    for (declared, literal) in literals {
        let domain =
            family_domain(catalog, typed.iter().map(|(ty, value)| (*ty, &**value)), declared);
        let Some(array) = DomainArray::of(catalog, domain.array()) else { continue };
        let is_array = is_polymorphic_array(declared);
        let is_family_array =
            |(ty, _): &(TypeId, _)| is_same_family(*ty, declared) && is_polymorphic_array(*ty);
        if is_array || takes_domain(declared) && typed.iter().any(is_family_array) {
            *literal = array.literal(binder, literal.expr.clone(), is_array)?;
        }
    }
    Ok(())
}

/// Converts alternatives of the common type `ty` to an array of a domain, if the first that has a type is one.
pub(crate) fn convert_alternatives<'e>(
    binder: &mut Binder<'_>,
    ty: TypeId,
    values: impl IntoIterator<Item = &'e mut TypedExpr>,
) -> Result<()> {
    if !ty.is_array() {
        return Ok(());
    }
    let values: Vec<&mut TypedExpr> = values.into_iter().collect();
    let first = values.iter().find(|value| value.ty == ty).map_or_default(|value| value.declared);
    let Some(array) = DomainArray::of(binder.context.catalog, first).filter(|array| array.ty == ty)
    else {
        return Ok(());
    };
    for value in values {
        if value.declared == first {
            continue;
        }
        if nested_domains::may_add_checks(binder) {
            *value =
                array.cast(binder, std::mem::replace(&mut value.expr, Expr::null(ty)), true)?;
        } else if binder.level.is_table_expression() && !applies_domains(binder) {
            array.round_in_key(binder, value)?;
        }
    }
    Ok(())
}
