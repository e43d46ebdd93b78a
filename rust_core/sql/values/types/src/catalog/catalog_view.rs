//! Creates dictionaries and session formats that resolve the names of the built-in procedures.

use std::sync::Arc;

use super::{FunctionKind, procedures_named, signature, signatures};
use crate::context::catalog_view::ProcedureNames;
use crate::vector::SearchSettings;
use crate::{
    BytesOutput, CatalogView, DateOrder, DateOutput, IntervalOutput, Locales, Relations, Routine,
    SessionFormat, TextSettings, TimeZone,
};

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

impl CatalogView {
    /// A view of this catalog.
    pub fn of(relations: Arc<dyn Relations>) -> Self {
        Self::new(&BuiltIn, Some(relations))
    }
}

impl Default for CatalogView {
    fn default() -> Self {
        Self::new(&BuiltIn, None)
    }
}

impl Default for SessionFormat {
    fn default() -> Self {
        Self {
            date_output: DateOutput::Iso,
            date_order: DateOrder::Mdy,
            time_zone: TimeZone::utc(),
            extra_float_digits: 1,
            interval_output: IntervalOutput::Postgres,
            bytea_output: BytesOutput::Hex,
            quotes_all: false,
            locales: Locales::C,
            hnsw: SearchSettings::default(),
            text: TextSettings::default(),
            names: CatalogView::default(),
        }
    }
}
