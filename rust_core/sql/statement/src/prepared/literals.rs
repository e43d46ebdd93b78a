//! The time and the formats in which a statement has read its literals.
//!
//! A statement is bound again more often than PostgreSQL parses one again: after any schema change if it calls a routine,
//! for example. Its literals must keep their values then.

use phantom_base::sync::Arc;
use phantom_catalog::{CatalogSnapshot, Routine, Table};
use phantom_functions::catalog::built_in_view;
use phantom_types::{EvalContext, SessionFormat};

use phantom_settings::Settings;

/// One reading of a statement's literals, and the conditions under which it lasts.
#[derive(Debug)]
pub struct LiteralReading {
    format: SessionFormat,
    /// The `Settings::format_key` of `format`.
    format_key: Arc<str>,
    /// The value of `'now'`.
    time: i64,
    /// The tables and views that the statement names.
    relations: Vec<Arc<Table>>,
    routines: Vec<Arc<Routine>>,
    /// The schemas of the search path that exist.
    path: Vec<String>,
    is_replica: bool,
    /// `Settings::names_rest_on`, if row security makes the role matter.
    identity: Option<Arc<str>>,
}

impl LiteralReading {
    /// Records a reading in the session's present state.
    pub fn new(
        relations: Vec<Arc<Table>>,
        routines: Vec<Arc<Routine>>,
        catalog: &CatalogSnapshot,
        settings: &Settings,
        eval: &EvalContext,
    ) -> Self {
        // A kept statement must not keep a catalog alive through its names.
        let names = built_in_view();
        let has_policies = relations.iter().any(|table| table.security.is_enabled);
        Self {
            format: SessionFormat { names, ..SessionFormat::clone(&eval.format) },
            format_key: Arc::clone(settings.format_key()),
            time: eval.transaction_time,
            relations,
            routines,
            path: settings
                .path()
                .iter()
                .filter(|schema| catalog.has_schema(schema))
                .cloned()
                .collect(),
            is_replica: settings.is_replica(),
            identity: has_policies.then(|| Arc::clone(settings.names_rest_on())),
        }
    }

    /// Whether the literals keep their values.
    pub fn is_current(&self, catalog: &CatalogSnapshot, settings: &Settings) -> bool {
        self.relations.iter().all(|table| catalog.holds(table))
            && self.routines.iter().all(|routine| catalog.routine(routine.oid) == Some(routine))
            && settings.path().iter().filter(|schema| catalog.has_schema(schema)).eq(&self.path)
            && self.is_replica == settings.is_replica()
            && self.identity.as_ref().is_none_or(|identity| identity == settings.names_rest_on())
    }

    /// Whether a session has the formats of this reading.
    pub fn has_formats_of(&self, settings: &Settings) -> bool {
        self.format_key == *settings.format_key()
    }

    /// Gives a context the time and the formats of this reading.
    pub fn restore(&self, eval: &mut EvalContext) {
        let names = eval.format.names.clone();
        eval.format = Arc::new(SessionFormat { names, ..self.format.clone() });
        eval.transaction_time = self.time;
    }
}
