//! Binds the expressions that the catalog stores as text. Both queries and DDL use them.

pub mod checks;
pub mod constants;
pub mod defaults;
pub mod domain_rules;
pub mod formulas;
pub mod generation;
pub(crate) mod nested_domains;
pub mod row_scope;
pub mod type_usage;

use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_ir::bound::{IndexFormulas, Relation};
use phantom_memory::Meter;
use phantom_settings::{Settings, version_text};
use phantom_types::{EvalContext, VolatileState};

use crate::bind::{Binder, SessionContext, node_of};

/// Runs `body` with a binder that has the default settings and no role.
pub(crate) fn with_binder<T>(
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
        volatile_state: VolatileState::default(),
    };
    body(&mut Binder::new(
        "",
        &[],
        SessionContext {
            catalog,
            settings: &settings,
            role: "",
            eval: &eval,
            session: None,
            ddl: |_, _| Ok(None),
        },
    )?)
}

/// The expressions and predicates of a table's indexes. SQL workers may call this.
pub fn index_formulas(catalog: &CatalogSnapshot, table: &Table) -> Result<Vec<IndexFormulas>> {
    let (catalog, relation) =
        (catalog.clone(), Relation { table: table.oid, version: table.version });
    phantom_parser::on_parser_thread(move || {
        with_binder(&catalog, |binder| formulas::index_formulas(binder, &[relation]))
    })
}

/// Parses a stored expression.
///
/// # Errors
/// `XX000` if the text is not an expression.
pub fn parsed(text: &str) -> Result<Node> {
    let parsed = phantom_parser::parse(&format!("SELECT {text}"))?;
    let value = match parsed.first().map(|statement| &statement.node) {
        Some(Node::SelectStmt(select)) => match node_of(select.target_list.first()) {
            Some(Node::ResTarget(target)) => node_of(target.val.as_deref()),
            _ => None,
        },
        _ => None,
    };
    value.cloned().ok_or_else(|| Error::internal(format!("{text} is not an expression")))
}
