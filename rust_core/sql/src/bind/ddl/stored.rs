//! Binds text that the catalog stores, outside any session's statement.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_query::bound::{IndexFormulas, Relation};
use phantom_query::catalog::{CatalogSnapshot, Table};
use phantom_types::{EvalContext, Meter, VolatileState};

use crate::bind::{Binder, Context};
use crate::parse;
use crate::settings::{Settings, version_text};

/// Runs `body` with a binder that has the default settings and no role.
pub(in crate::bind) fn with_binder<T>(
    catalog: &CatalogSnapshot,
    body: impl FnOnce(&mut Binder<'_>) -> Result<T>,
) -> Result<T> {
    let settings = Settings::new("");
    let eval = EvalContext {
        transaction_time: 0,
        statement_time: 0,
        format: Arc::clone(settings.format()),
        database: Arc::clone(settings.database()),
        server_version: version_text(),
        meter: Meter::folding(),
        draws: VolatileState::default(),
    };
    body(&mut Binder::new(
        "",
        &[],
        Context { catalog, settings: &settings, role: "", eval: &eval },
    )?)
}

/// The expressions and predicates of a table's indexes. SQL workers may call this.
pub fn index_formulas(catalog: &CatalogSnapshot, table: &Table) -> Result<Vec<IndexFormulas>> {
    let (catalog, relation) =
        (catalog.clone(), Relation { table: table.oid, version: table.version });
    parse::on_parser_thread(move || {
        with_binder(&catalog, |binder| binder.index_formulas(&[relation]))
    })
}
