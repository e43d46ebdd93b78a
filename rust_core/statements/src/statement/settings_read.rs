//! The settings and other state of its session that a cursor's query has read ahead of its next fetch.
//!
//! A cursor starts its query when it is opened. PostgreSQL computes each row when it is fetched, with the settings of that time.

use phantom_base::{Error, Map, Result, Set};
use phantom_query::bound::{Expr, ExprKind, Query};
use phantom_query::catalog::built_in_routines::RANDOM;
use phantom_query::catalog::{LAST_VALUE, STATE};
use phantom_types::{Datum, TypeId};

use super::session_calls::{CURRENT_SETTING, CURRVAL, LASTVAL, LastValues};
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
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
struct Dependencies {
    /// Whether they are those of the first fetch.
    is_unfetched: bool,
    /// The settings that the query reads by a constant name.
    names: Vec<String>,
    /// Whether it may depend on formats, such as the time zone.
    has_formats: bool,
    /// Whether it may read any: it has a computed name, or a routine that runs before the first fetch.
    is_opaque: bool,
    /// Whether it may depend on the current role or the search path.
    has_role: bool,
    /// The sequences whose last values it reads. `None` stands for any.
    sequences: Set<Option<u32>>,
    /// Whether it calls `random()`, which `setseed` would affect.
    has_random: bool,
    /// Whether volatile routines decide its rows, and have all run at its start in order to lock those.
    has_early_calls: bool,
}

impl Dependencies {
    fn add_statement(&mut self, statement: &Prepared) {
        self.has_role |= statement.asks_session;
        if let Body::Staged(staged) = &statement.body {
            self.has_role |= staged.main.as_ref().is_some_and(|it| it.statement.asks_session);
            let calls_at_start = staged.only_call.is_some() || !staged.inputs.is_empty();
            self.is_opaque |= staged.has_stable_routine() || self.is_unfetched && calls_at_start;
        }
        if let Some(planned) = statement.main_query() {
            self.has_role |= planned.asks.catalog;
            self.add_query(&planned.query);

            // A query keeps track of the values that it draws itself.
            for (drawn, _) in planned.sequences.iter().filter(|(_, calls)| *calls > 0) {
                self.sequences.retain(|it| it.is_some_and(|oid| oid != *drawn));
            }
            self.has_early_calls = self.is_unfetched
                && planned.takes_locks()
                && planned.query.has_volatile_call()
                && !planned.query.locks_before_calls();
            self.is_opaque |= self.has_early_calls;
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
            ExprKind::Call(CURRVAL | LASTVAL, arguments) => self.add_sequence(arguments),
            // After the first fetch, it depends on the plan when PostgreSQL reads a sequence's state.
            ExprKind::Call(oid, arguments)
                if self.is_unfetched && (*oid == LAST_VALUE || STATE.contains(oid)) =>
            {
                self.add_sequence(arguments);
            }
            ExprKind::Call(RANDOM, _) => self.has_random = true,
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

    fn add_sequence(&mut self, arguments: &[Expr]) {
        self.sequences.insert(match arguments.first().map(|it| &it.kind) {
            Some(ExprKind::Const(Datum::Registered(_, oid))) => Some(*oid),
            _ => None,
        });
    }

    fn values(&self, settings: &Settings, drawn: &LastValues) -> Map<String, String> {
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
        let seed = self.has_random.then(|| ("seed".to_owned(), settings.is_seeded().to_string()));
        let last_value = |sequence: &Option<u32>| match sequence {
            Some(oid) => format!("{:?}", drawn.of_sequences.get(oid)),
            None => format!("{drawn:?}"),
        };
        let last_values = (!self.sequences.is_empty())
            .then(|| ("currval".to_owned(), self.sequences.iter().map(last_value).collect()));
        shown.chain(role).chain(seed).chain(last_values).collect()
    }
}

/// The values of the settings on which a query's rows may depend.
#[derive(Debug)]
pub struct SettingsRead {
    dependencies: Dependencies,
    values: Map<String, String>,
    /// Whether the next fetch is the first.
    pub is_unfetched: bool,
    /// Whether the session has written rows that the query's early calls should have seen.
    has_missed_write: bool,
}

impl SettingsRead {
    /// Records the present values for a query.
    pub fn of(statement: &Prepared, settings: &Settings, drawn: &LastValues) -> Self {
        Self::new(statement, settings, drawn, true)
    }

    /// Like `of`, after a fetch. `None` if PostgreSQL has computed all rows by then.
    pub fn after_fetch(
        statement: &Prepared,
        settings: &Settings,
        drawn: &LastValues,
    ) -> Option<Self> {
        let query = &statement.main_query()?.query;
        let is_streamed = !statement.is_write()
            && !query.from.is_empty()
            && query.grouping.as_ref().is_none_or(|it| !it.keys.is_empty());
        is_streamed.then(|| Self::new(statement, settings, drawn, false))
    }

    fn new(
        statement: &Prepared,
        settings: &Settings,
        drawn: &LastValues,
        is_unfetched: bool,
    ) -> Self {
        let mut dependencies = Dependencies { is_unfetched, ..Dependencies::default() };
        dependencies.add_statement(statement);
        Self {
            values: dependencies.values(settings, drawn),
            dependencies,
            is_unfetched,
            has_missed_write: false,
        }
    }

    /// Records a write by another statement of the session.
    pub fn note_write(&mut self) {
        self.has_missed_write |= self.dependencies.has_early_calls;
    }

    /// Compares them with the values at the next fetch.
    ///
    /// # Errors
    /// `0A000` if one has changed.
    pub fn check(&self, settings: &Settings, drawn: &LastValues) -> Result<()> {
        if self.has_missed_write {
            let error = Error::unsupported(
                "writing before the first fetch from a locking cursor whose rows a volatile function decides",
            );
            return Err(error
                .with_hint("Write before the cursor is opened, or declare the function STABLE."));
        }
        let now = self.dependencies.values(settings, drawn);
        let changed =
            now.keys().chain(self.values.keys()).find(|it| now.get(*it) != self.values.get(*it));
        let Some(name) = changed else { return Ok(()) };
        let fetch = if self.is_unfetched { "first" } else { "last" };
        let error = Error::unsupported(format!(
            "changing \"{name}\" between opening a cursor and its {fetch} fetch"
        ));
        Err(error.with_hint("Change it before the cursor is opened."))
    }
}
