//! Creates dictionaries and session formats that resolve the names of the built-in procedures.

use std::sync::Arc;

use super::{procedure, procedures_named};
use crate::context::catalog_view::ProcedureNames;
use crate::vector::SearchSettings;
use crate::{
    BytesOutput, CatalogView, DateOrder, DateOutput, IntervalOutput, Relations, SessionFormat,
    TimeZone,
};

struct BuiltIn;

impl ProcedureNames for BuiltIn {
    fn name(&self, oid: u32) -> Option<&'static str> {
        procedure(oid).map(|row| row.name).filter(|name| !name.is_empty())
    }

    fn oids(&self, name: &str) -> Vec<u32> {
        procedures_named(name).map(|row| row.oid).collect()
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
            hnsw: SearchSettings::default(),
            names: CatalogView::default(),
        }
    }
}
