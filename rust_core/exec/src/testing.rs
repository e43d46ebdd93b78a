//! Stand-ins for unit tests. Tests that need the parser are in `rust_core/sql/tests/it`.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_query::catalog::Table;
use phantom_types::EvalContext;

use crate::storage::{Fetch, RowSource, Storage, StoredRow};

pub fn eval() -> EvalContext {
    EvalContext {
        transaction_time: 0,
        statement_time: 0,
        format: Arc::default(),
        database: "postgres".into(),
        server_version: "x".into(),
        meter: phantom_types::Meter::default(),
        draws: phantom_types::Draws::default(),
    }
}

/// The storage of an operator that must not read.
pub struct NoStorage;

impl Storage for NoStorage {
    fn get(&self, _: &Table, _: &[u8]) -> Result<Option<StoredRow>> {
        unreachable!()
    }

    fn get_cached(&self, _: &Table, _: &[u8]) -> Result<Fetch> {
        unreachable!()
    }

    fn scan(&self, _: &Table, _: Option<&[u8]>, _: Option<&[u8]>) -> Result<Box<dyn RowSource>> {
        unreachable!()
    }

    fn scan_back(
        &self,
        _: &Table,
        _: Option<&[u8]>,
        _: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        unreachable!()
    }
}
