//! The settings that a cursor's query has read ahead of its next fetch.
//!
//! A cursor starts its query when it is opened. PostgreSQL computes each row when it is fetched, with the settings of that time.

use phantom_base::{Error, Map, Result};
use phantom_query::bound::{Expr, ExprKind, Query};
use phantom_types::{Datum, TypeId};

use super::session_calls::CURRENT_SETTING;
use super::{Body, Prepared};
use crate::settings::{FORMATS, Settings};

/// The OID of `now()`, which is stable but reads no setting.
const NOW: u32 = 1299;
/// The OIDs of `||`, `concat`, `concat_ws` and `format`, which depend only on the text of their arguments.
const JOINS_TEXTS: [u32; 6] = [2003, 2004, 3058, 3059, 3539, 3540];
/// Common types whose text and JSON no setting changes.
const PLAIN_TYPES: [TypeId; 5] =
    [TypeId::INT4, TypeId::INT8, TypeId::TEXT, TypeId::JSON, TypeId::JSONB];

/// The settings on which a query's rows may depend.
#[derive(Debug, Default)]
struct Dependencies {
    /// The settings that the query reads by a constant name.
    names: Vec<String>,
    /// Whether it may depend on formats, such as the time zone.
    has_formats: bool,
    /// Whether it may read any: it has a computed name, or a routine that runs before the first fetch.
    is_opaque: bool,
    /// Whether it may depend on the current role or the search path.
    has_role: bool,
}

impl Dependencies {
    fn add_statement(&mut self, statement: &Prepared, is_unfetched: bool) {
        self.has_role |= statement.asks_session;
        if let Body::Staged(staged) = &statement.body {
            self.has_role |= staged.main.as_ref().is_some_and(|it| it.statement.asks_session);
            let calls_at_start = staged.only_call.is_some() || !staged.inputs.is_empty();
            self.is_opaque |= staged.has_stable_routine() || is_unfetched && calls_at_start;
        }
        if let Some(planned) = statement.main_query() {
            self.has_role |= planned.asks.catalog;
            self.add_query(&planned.query);
        }
    }

    fn add_query(&mut self, query: &Query) {
        let aggregates =
            query.grouping.iter().flat_map(|it| &it.aggregates).map(|it| (it.ty, &it.arguments));
        let calls = query.windows.iter().flat_map(|it| &it.calls).map(|it| (it.ty, &it.arguments));
        let as_json =
            aggregates.chain(calls).filter(|(ty, _)| matches!(*ty, TypeId::JSON | TypeId::JSONB));
        self.has_formats |=
            as_json.flat_map(|(_, arguments)| arguments).any(|it| !PLAIN_TYPES.contains(&it.ty));
        query.for_each_expr(&mut |expr| self.add_expr(expr));
        query.for_each_query(&mut |inside| self.add_query(inside));
    }

    fn add_expr(&mut self, expr: &Expr) {
        match &expr.kind {
            ExprKind::Call(oid, arguments) if CURRENT_SETTING.contains(oid) => {
                match &arguments[0].kind {
                    ExprKind::Const(Datum::Text(name)) => self.names.push(name.to_string()),
                    _ => self.is_opaque = true,
                }
            }
            ExprKind::Call(oid, arguments) if JOINS_TEXTS.contains(oid) => {
                self.has_formats |= arguments.iter().any(|it| !PLAIN_TYPES.contains(&it.ty));
            }
            ExprKind::Call(NOW, _) | ExprKind::Param(_) | ExprKind::Subquery(_) => {}

            ExprKind::CastByText(of)
                if matches!(of.ty, TypeId::FLOAT4 | TypeId::FLOAT8 | TypeId::BYTEA) =>
            {
                self.has_formats = true;
            }
            _ => self.has_formats |= expr.is_mutable_node(),
        }
        expr.for_each_operand(&mut |operand| self.add_expr(operand));
    }

    fn values(&self, settings: &Settings) -> Map<String, String> {
        let mut names: Vec<&str> = self.names.iter().map(String::as_str).collect();
        if self.has_formats || self.is_opaque {
            names.extend(FORMATS);
        }
        if self.is_opaque {
            names.extend(settings.custom_names());
        }
        names.extend((self.has_role || self.is_opaque).then_some("search_path"));
        let shown =
            names.into_iter().filter_map(|it| Some((it.to_owned(), settings.show(it).ok()?)));
        let role = (self.has_role || self.is_opaque)
            .then(|| ("role".to_owned(), settings.role().to_owned()));
        shown.chain(role).collect()
    }
}

/// The values of the settings on which a query's rows may depend.
#[derive(Debug)]
pub struct SettingsRead {
    dependencies: Dependencies,
    values: Map<String, String>,
    /// Whether the next fetch is the first.
    pub is_unfetched: bool,
}

impl SettingsRead {
    /// Records the present values for a query.
    pub fn of(statement: &Prepared, settings: &Settings) -> Self {
        Self::new(statement, settings, true)
    }

    /// Like `of`, after a fetch. `None` if PostgreSQL has computed all rows by then.
    pub fn after_fetch(statement: &Prepared, settings: &Settings) -> Option<Self> {
        let query = &statement.main_query()?.query;
        let is_streamed = !statement.is_write()
            && !query.from.is_empty()
            && query.grouping.as_ref().is_none_or(|it| !it.keys.is_empty());
        is_streamed.then(|| Self::new(statement, settings, false))
    }

    fn new(statement: &Prepared, settings: &Settings, is_unfetched: bool) -> Self {
        let mut dependencies = Dependencies::default();
        dependencies.add_statement(statement, is_unfetched);
        Self { values: dependencies.values(settings), dependencies, is_unfetched }
    }

    /// Compares them with the values at the next fetch.
    ///
    /// # Errors
    /// `0A000` if one has changed.
    pub fn check(&self, settings: &Settings) -> Result<()> {
        let now = self.dependencies.values(settings);
        let changed =
            now.keys().chain(self.values.keys()).find(|it| now.get(*it) != self.values.get(*it));
        let Some(name) = changed else { return Ok(()) };
        let fetch = if self.is_unfetched { "first" } else { "last" };
        let error = Error::unsupported(format!(
            "changing \"{name}\" between opening a cursor and its {fetch} fetch"
        ));
        Err(error.with_hint("Change the setting before the cursor is opened."))
    }
}
