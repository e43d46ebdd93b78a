//! Creates catalog views and session formats that resolve the names of the built-in procedures.

use std::sync::Arc;

use phantom_types::context::catalog_view::ProcedureNames;
use phantom_types::signature::FunctionKind;
use phantom_types::{CatalogView, Relations, Routine, SessionFormat};

use super::{procedures_named, signature, signatures};

struct BuiltIn;

impl ProcedureNames for BuiltIn {
    fn name(&self, oid: u32) -> Option<&'static str> {
        let scalar = signature(oid).filter(|row| row.kind == FunctionKind::Scalar);
        scalar.map(|row| row.name).filter(|name| !name.is_empty())
    }

    fn oids(&self, name: &str) -> Vec<u32> {
        procedures_named(name).map(|row| row.oid).collect()
    }

    fn find(
        &self,
        is_wanted: &dyn Fn(u32, &str) -> bool,
        fits: &dyn Fn(&Routine) -> bool,
    ) -> Option<Routine> {
        signatures()
            .filter(|row| row.is_of_postgres() || row.properties.is_of_extension)
            .filter(|row| is_wanted(row.oid, row.name))
            .map(|row| Routine {
                schema: row.schema(),
                ..Routine::new(row.oid, row.name, row.args, row.ret)
            })
            .find(fits)
    }
}

/// A view of the built-in objects and of `relations`.
pub fn view_of(relations: Arc<dyn Relations>) -> CatalogView {
    CatalogView::new(&BuiltIn, Some(relations))
}

/// A view of the built-in objects alone.
pub fn built_in_view() -> CatalogView {
    CatalogView::new(&BuiltIn, None)
}

/// The format of a session that has changed no setting, and sees only the built-in objects.
pub fn default_format() -> SessionFormat {
    SessionFormat::new(built_in_view())
}
