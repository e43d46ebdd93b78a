//! The parameters of a statement, whose types are declared by the client or inferred from their first use.

use phantom_base::{Error, Map, Result, sqlstate};
use phantom_catalog::CatalogSnapshot;
use phantom_ir::bound::{Expr, ExprKind, Query};
use phantom_parser::unsupported;
use phantom_statement::described::ParameterDomain;
use phantom_types::TypeId;

use super::BindContext;

/// The type of one parameter.
#[derive(Clone, Copy, Default)]
pub(super) struct Parameter {
    /// Its base type; `None` until that is inferred.
    pub ty: Option<TypeId>,
    pub domain: Option<ParameterDomain>,
}

/// `$1`, `$2`, .., as far as they were seen or declared.
#[derive(Default)]
pub(super) struct Parameters(pub Vec<Parameter>);

impl Parameter {
    pub fn of(ty: TypeId) -> Self {
        Self { ty: Some(ty), domain: None }
    }
}

impl Parameters {
    /// The parameters with the types that a client declared; 0 means "infer".
    pub fn declared(oids: &[u32], catalog: &CatalogSnapshot) -> Result<Self> {
        let parameter = |&oid: &u32| match catalog.domain_column(oid) {
            Some(base) => {
                let domain = Some(ParameterDomain { oid, is_declared: true });
                Ok(Parameter { ty: Some(base.ty), domain })
            }
            None => Ok(Parameter { ty: declared_type(oid, catalog)?, domain: None }),
        };
        oids.iter().map(parameter).collect::<Result<_>>().map(Self)
    }

    /// The type of a parameter, if it has one yet.
    pub fn type_of(&self, index: u16) -> Option<TypeId> {
        self.0.get(usize::from(index))?.ty
    }

    /// Gives a domain to an untyped parameter that is about to be converted to it.
    pub fn infer_domain(&mut self, value: &Expr, domain: Option<u32>) {
        if let (ExprKind::Param(index), TypeId::UNKNOWN, Some(oid)) =
            (&value.kind, value.ty, domain)
        {
            let inferred = ParameterDomain { oid, is_declared: false };
            self.0[usize::from(*index)].domain.get_or_insert(inferred);
        }
    }

    /// Refuses an untyped use of a parameter that has a type. A later use can infer the type after an earlier one
    /// accepted any (`$1 IS NULL`).
    pub fn check_uses(&self, context: &BindContext<'_>, query: &Query) -> Result<()> {
        let Some((index, location)) = self.untyped_use(query) else { return Ok(()) };
        let message = format!("could not determine data type of parameter ${}", index + 1);
        Err(context.error(sqlstate::AMBIGUOUS_PARAMETER, location, message))
    }

    /// The first such use, and its position.
    fn untyped_use(&self, query: &Query) -> Option<(u16, i32)> {
        let mut untyped = None;
        query.for_each_expr(&mut |expr| {
            expr.any(&mut |expr| {
                if let ExprKind::Param(index) = expr.kind
                    && expr.ty == TypeId::UNKNOWN
                    && self.type_of(index).is_some()
                {
                    untyped = untyped.or(Some((index, expr.typmod)));
                }
                untyped.is_some()
            });
        });
        query.for_each_query(&mut |inside| untyped = untyped.or_else(|| self.untyped_use(inside)));
        untyped
    }

    /// The types of all parameters, once the statement is bound.
    pub fn types(&self) -> Result<Vec<TypeId>> {
        let type_of = |(number, parameter): (usize, &Parameter)| {
            parameter.ty.ok_or_else(|| {
                let message = format!("could not determine data type of parameter ${number}");
                Error::new(sqlstate::INDETERMINATE_DATATYPE, message)
            })
        };
        (1..).zip(&self.0).map(type_of).collect()
    }

    /// The value of `Prepared::parameter_domains`.
    pub fn domains(&self) -> Map<usize, ParameterDomain> {
        (0..)
            .zip(&self.0)
            .filter_map(|(index, parameter)| Some((index, parameter.domain?)))
            .collect()
    }
}

/// The type that a client declared for a parameter; `None` means that it is inferred.
fn declared_type(oid: u32, catalog: &CatalogSnapshot) -> Result<Option<TypeId>> {
    match TypeId::from_oid(oid).filter(|ty| catalog.has_type(*ty)) {
        Some(TypeId::UNKNOWN) => Ok(None),
        Some(ty) if ty.is_pseudo() => {
            let message = format!("cannot accept a value of type {}", ty.name());
            Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message))
        }
        Some(ty) => Ok(Some(ty)),
        None if oid == 0 => Ok(None),
        None => Err(Error::unsupported(match unsupported::type_of_oid(oid) {
            Some(name) => format!("type {name}"),
            None => format!("type with OID {oid}"),
        })),
    }
}
