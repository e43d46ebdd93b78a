//! Expressions, with the types that PostgreSQL gives them.
//!
//! The executor knows only base types: a domain is its base type there, and a table's row is a record. The binder
//! needs the rest to choose overloads, to check writes and to describe results, so it returns a `TypedExpr`. A value
//! keeps its declared type while it is only selected, chosen among values of that type, or collected in an array.

use phantom_catalog::CatalogSnapshot;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_statement::routine::{ARRAY_BIT, UNKNOWN_DOMAIN};
use phantom_types::{Datum, TypeId, row_array};

use super::row_types::common_table;

/// The part of a value's type that its `Expr` leaves out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeclaredType {
    /// The type of the `Expr` is the whole type.
    #[default]
    Base,
    /// The domain, or the array of a domain, with this OID.
    Domain(u32),
    /// The row type of the table or view with this OID, or an array of it.
    Row(u32),
    /// The value mixes a domain with other types, and PostgreSQL might give it either.
    Mixed,
}

/// A bound expression.
#[derive(Clone, Debug, PartialEq)]
pub struct TypedExpr {
    /// The expression, with its base type and modifier.
    pub expr: Expr,
    /// Its domain or row type.
    pub declared: DeclaredType,
}

impl DeclaredType {
    /// The type of a column or a field with this `domain`.
    pub fn of_domain(domain: Option<u32>) -> Self {
        match domain {
            None => Self::Base,
            Some(UNKNOWN_DOMAIN) => Self::Mixed,
            Some(oid) => Self::Domain(oid),
        }
    }

    /// The OID of the domain, or of the array of a domain.
    pub fn domain(self) -> Option<u32> {
        if let Self::Domain(oid) = self { Some(oid) } else { None }
    }

    /// Like `domain`, but not for an array of a domain.
    pub(super) fn plain_domain(self) -> Option<u32> {
        self.domain().filter(|oid| oid & ARRAY_BIT == 0)
    }

    /// The OID of the table whose rows the value has.
    pub(super) fn table(self) -> Option<u32> {
        if let Self::Row(table) = self { Some(table) } else { None }
    }

    /// The type of an array of such values.
    pub(super) fn array(self) -> Self {
        self.domain().map_or(self, |oid| Self::Domain(oid | ARRAY_BIT))
    }

    /// The OID that clients see for a value whose base type is `base`.
    pub(super) fn oid(self, base: TypeId) -> u32 {
        match (self, base) {
            (Self::Row(table), TypeId::RECORD) => table,
            (Self::Row(table), TypeId::RECORD_ARRAY) => row_array::of(table),
            (Self::Domain(oid), _) => oid,
            _ => base.shown_oid(),
        }
    }

    /// The type of a value that has either this type or the `other`.
    pub(super) fn or(self, other: Self, catalog: &CatalogSnapshot) -> Self {
        match (self, other) {
            _ if self == other => self,
            (Self::Row(one), Self::Row(other)) => {
                common_table(catalog, &[one, other]).map_or(Self::Base, Self::Row)
            }
            (Self::Mixed, Self::Domain(_)) | (Self::Domain(_), Self::Mixed) => Self::Mixed,
            _ => Self::Base,
        }
    }

    /// The type of a choice among values of one base type, as in CASE and COALESCE.
    pub(super) fn common<'e>(
        catalog: &CatalogSnapshot,
        values: impl Iterator<Item = &'e TypedExpr> + Clone,
    ) -> Self {
        let mut rest = values.clone();
        let first = match rest.next() {
            Some(first) if has_records(first.ty) => return Self::common_row(catalog, values),
            Some(first) if first.declared != Self::Base => first.declared,
            _ => return Self::Base,
        };

        // An empty array fits any array of a domain.
        let is_plain = first.plain_domain().is_some();
        let others = rest.filter(|value| is_plain || !is_empty_array(value));
        match others.fold(first, |common, value| common.or(value.declared, catalog)) {
            Self::Base if !is_plain => Self::Mixed,
            common => common,
        }
    }

    /// The row type of all records among some values. NULL and an empty array fit any.
    pub(super) fn common_row<'e>(
        catalog: &CatalogSnapshot,
        values: impl Iterator<Item = &'e TypedExpr>,
    ) -> Self {
        let has_rows = |value: &&TypedExpr| {
            has_records(value.ty)
                && !matches!(value.kind, ExprKind::Const(Datum::Null))
                && !is_empty_array(value)
        };
        let tables: Option<Vec<_>> =
            values.filter(has_rows).map(|value| value.declared.table()).collect();
        tables.and_then(|tables| common_table(catalog, &tables)).map_or(Self::Base, Self::Row)
    }
}

impl TypedExpr {
    /// An expression of a declared type.
    pub fn new(expr: Expr, declared: DeclaredType) -> Self {
        Self { expr, declared }
    }

    /// Wraps the expression in one that has the same type.
    pub(super) fn map(self, wrap: impl FnOnce(Expr) -> Expr) -> Self {
        Self::new(wrap(self.expr), self.declared)
    }

    /// The table or composite type of a row, if that is known.
    pub(super) fn row_type(&self) -> Option<u32> {
        match self.ty {
            TypeId::RECORD => self.declared.table(),
            ty => ty.is_composite().then_some(ty.0),
        }
    }
}

impl From<Expr> for TypedExpr {
    fn from(expr: Expr) -> Self {
        Self::new(expr, DeclaredType::Base)
    }
}

impl std::ops::Deref for TypedExpr {
    type Target = Expr;

    fn deref(&self) -> &Expr {
        &self.expr
    }
}

/// The expressions of some values, as the operands of another.
pub(super) fn exprs_of(values: Vec<TypedExpr>) -> Vec<Expr> {
    values.into_iter().map(|value| value.expr).collect()
}

/// Whether the values of a base type can have a table's row type.
pub(super) fn has_records(ty: TypeId) -> bool {
    matches!(ty, TypeId::RECORD | TypeId::RECORD_ARRAY)
}

fn is_empty_array(value: &Expr) -> bool {
    matches!(&value.kind, ExprKind::Const(Datum::Array(array)) if array.is_empty())
}
