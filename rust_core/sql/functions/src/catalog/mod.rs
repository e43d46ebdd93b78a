//! The built-in operators, casts and procedures, under PostgreSQL's OIDs.
//!
//! The binder resolves names, overloads and coercions over these tables as PostgreSQL does over
//! `pg_operator`, `pg_cast` and `pg_proc`; a bound expression then holds a procedure's OID. The
//! binder reports 0A000 for PostgreSQL entries that these tables lack.

mod array_casts;
mod casts;
mod catalog_view;
mod introspection;
mod operators;
mod polymorphic;
mod procedures;
mod variadic;

pub use casts::CASTS;
pub use catalog_view::{built_in_view, default_format, view_of};
pub use operators::OPERATORS;
use phantom_types::TypeId;
use phantom_types::postgres::{CastContext, CastRow, Operator};
pub use polymorphic::{ResolvedTypes, is_polymorphic};
pub use procedures::{
    PROCEDURES, Procedure, SetProcedure, asks_catalog, is_of_extension, of_ascii, procedure,
    procedures_named, set_procedure, set_procedures_named, signature, signatures, sql_body,
};

pub use crate::oids::*;

/// The operator with this OID.
pub fn operator(oid: u32) -> Option<&'static Operator> {
    OPERATORS.binary_search_by_key(&oid, |operator| operator.oid).ok().map(|at| &OPERATORS[at])
}

/// The operators of this name.
pub fn operators_named(name: &str) -> impl Iterator<Item = &'static Operator> {
    OPERATORS.iter().filter(move |operator| operator.name == name)
}

/// The cast from `source` to `target`. If they are equal, the cast that applies a type modifier.
pub fn cast(source: TypeId, target: TypeId) -> Option<&'static CastRow> {
    CASTS.iter().find(|cast| (cast.source, cast.target) == (source, target))
}

/// The context in which an I/O conversion (`format::write_text`, then `format::read_text`) casts
/// `source` to `target`. Applies if `cast` finds nothing.
pub fn in_out_cast(source: TypeId, target: TypeId) -> Option<CastContext> {
    use phantom_types::Category::{Pseudo, String};
    match (source.category(), target.category()) {
        (Pseudo, String) if source == TypeId::VOID => Some(CastContext::Assignment),
        (Pseudo, _) | (_, Pseudo) => None,
        (_, String) => Some(CastContext::Assignment),
        (String, _) => Some(CastContext::Explicit),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_found_by_oid_and_name() {
        assert!(PROCEDURES.is_sorted_by(|a, b| a.oid < b.oid));
        assert!(OPERATORS.is_sorted_by(|a, b| a.oid < b.oid));
        for row in PROCEDURES.iter() {
            assert_eq!(procedure(row.oid).map(|found| found.oid), Some(row.oid));
            assert!(procedures_named(row.name).any(|found| found.oid == row.oid));
            let twin = of_ascii(row.oid).map(|oid| procedure(oid).expect("a row"));
            assert!(twin.is_none_or(|twin| (twin.args, twin.ret) == (row.args, row.ret)));
        }
        assert!(procedure(1).is_none() && operator(1).is_none());
    }

    #[test]
    fn operators_are_procedures_of_their_types() {
        for row in OPERATORS.iter() {
            let code = procedure(row.procedure).unwrap();
            let sides: Vec<TypeId> = row.left.into_iter().chain([row.right]).collect();
            assert_eq!((code.args, code.ret), (&sides[..], row.ret), "operator {}", row.oid);
            assert!(operators_named(row.name).any(|found| found.oid == row.oid));
            for other in [row.commutator, row.negator] {
                assert!(other == 0 || operator(other).is_some(), "operator {}", row.oid);
            }
        }
    }

    #[test]
    fn casts_are_procedures_from_source_to_target() {
        for row in CASTS.iter() {
            assert!(cast(row.source, row.target).is_some());
            if let phantom_types::postgres::CastMethod::Function(oid) = row.how {
                let code = procedure(oid).unwrap();
                // A function of text takes varchar too.
                let taken = code.args[0];
                let fits = |of: TypeId, ty: TypeId| {
                    of == ty || of.is_text() && ty.is_text() || of.is_pseudo()
                };
                assert!(fits(taken, row.source) && fits(code.ret, row.target), "{row:?}");
            }
        }
        assert_eq!(in_out_cast(TypeId::DATE, TypeId::TEXT), Some(CastContext::Assignment));
        assert_eq!(in_out_cast(TypeId::TEXT, TypeId::INT4), Some(CastContext::Explicit));
        assert_eq!(in_out_cast(TypeId::DATE, TypeId::INT4), None);
    }
}
