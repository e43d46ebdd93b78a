//! Evaluates the predicate of a partial vector index, on the workers that build its segments.

use phantom_base::sync::{Arc, JobMutex};
use phantom_base::{Error, Result};
use phantom_binder::bind::index_formulas;
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_functions::catalog::default_format;
use phantom_index::vectors::Predicate;
use phantom_ir::bound::Expr;
use phantom_ir::scalar::Scope;
use phantom_memory::Meter;
use phantom_pg_catalog::catalog_view;
use phantom_settings::version_text;
use phantom_types::{Datum, EvalContext, SessionFormat, VolatileState};

/// A stored predicate. The first row binds it, so that the reactor's thread does not.
pub(crate) struct StoredPredicate {
    catalog: Arc<CatalogSnapshot>,
    table: Arc<Table>,
    /// The OID of the index.
    index: u32,
    bound: JobMutex<Option<(Expr, EvalContext)>>,
}

impl StoredPredicate {
    pub fn new(catalog: Arc<CatalogSnapshot>, table: Arc<Table>, index: u32) -> Self {
        Self { catalog, table, index, bound: JobMutex::new(None) }
    }

    fn bind(&self) -> Result<(Expr, EvalContext)> {
        let mut formulas = index_formulas(&self.catalog, &self.table)?.into_iter();
        let condition = formulas
            .find(|formula| formula.index == self.index)
            .and_then(|formula| formula.condition);
        let condition =
            condition.ok_or_else(|| Error::internal("a partial index lacks its predicate"))?;
        Ok((condition, formula_context(Arc::clone(&self.catalog), Meter::binding())))
    }
}

impl Predicate for StoredPredicate {
    fn admits(&self, row: &[Datum]) -> Result<bool> {
        let mut bound = self.bound.lock();
        let (condition, eval) = match &mut *bound {
            Some(bound) => bound,
            unbound => unbound.insert(self.bind()?),
        };
        eval.meter = Meter::binding();
        // A scan evaluates its conditions on every candidate, so a spare row is harmless.
        Ok(Scope::new(&[], eval).is_true(condition, row).unwrap_or(true))
    }
}

/// The context for the expressions of indexes. They are immutable, so they need no session.
pub fn formula_context(catalog: Arc<CatalogSnapshot>, meter: Meter) -> EvalContext {
    EvalContext {
        transaction_time: 0,
        statement_time: 0,
        format: Arc::new(SessionFormat { names: catalog_view(catalog), ..default_format() }),
        database: "".into(),
        server_version: version_text(),
        meter,
        volatile_state: VolatileState::default(),
    }
}
