//! The settings and other state of its session that the query of a cursor or a loop has read ahead of its next fetch.
//!
//! A cursor starts its query when it is opened. PostgreSQL computes each row when it is fetched, with the settings of that time.
//! The same dependencies matter to a statement whose own calls change a setting.

use phantom_base::{Error, Map, Result, Set};
use phantom_catalog::built_in_routines::RANDOM;
use phantom_catalog::{LAST_VALUE, Language, STATE};
use phantom_functions::catalog;
use phantom_ir::bound::{Expr, ExprKind, FIRST_SESSION_CALL, Query, Rows, call_position};
use phantom_settings::{FORMATS, Settings};
use phantom_types::signature::Volatility;
use phantom_types::{Datum, TypeId};

use super::late_parts::{LateParts, LaterFetch};
use super::name_reads::{NameRead, has_qualified_text};
use super::routine::staged::{Callable, Input, Staged};
use super::session_calls::{CURRENT_SETTING, CURRVAL, LASTVAL, LastValues, RAW, is_session_call};
use super::{Body, Planned, Prepared};

/// The OID of `now()`, which is stable but reads no setting.
const NOW: u32 = 1299;
/// The OIDs of `||`, `concat`, `concat_ws` and `format`, which depend only on the text of their arguments.
const JOINS_TEXTS: [u32; 6] = [2003, 2004, 3058, 3059, 3539, 3540];
/// Common types whose text and JSON no setting changes.
const PLAIN_TYPES: [TypeId; 9] = [
    TypeId::INT4,
    TypeId::INT8,
    TypeId::OID,
    TypeId::TEXT,
    TypeId::VARCHAR,
    TypeId::NAME,
    TypeId::UUID,
    TypeId::JSON,
    TypeId::JSONB,
];

/// The settings on which a query's rows may depend.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
struct Dependencies {
    /// Whether these are the dependencies of the first fetch.
    is_unfetched: bool,
    /// The settings that the query reads by a constant name.
    names: Vec<String>,
    /// Whether it may depend on formats, such as the time zone.
    has_formats: bool,
    /// Whether the query may read any setting: it has a computed name, or a routine that runs ahead of the
    /// fetch.
    is_opaque: bool,
    /// Whether it may depend on the current role or the search path.
    identity: NameRead,
    /// The numbers of the session's calls that it makes.
    calls: Set<u32>,
    /// The same for set-returning calls, each with whether it may start after the first fetch.
    set_calls: Set<(u32, bool)>,
    /// The number of leading parameters that it reads.
    parameter_count: usize,
    /// The sequences whose last values it reads. `None` stands for any.
    sequences: Set<Option<u32>>,
    /// Whether it calls `random()`, which `setseed` would affect.
    has_random: bool,
    /// Whether volatile routines decide the query's rows, and have all run at its start so that those rows
    /// could be locked.
    has_early_calls: bool,
}

impl Dependencies {
    /// The dependencies of the first fetch.
    fn of_whole(statement: &Prepared) -> Self {
        let mut all = Self { is_unfetched: true, ..Self::default() };
        all.add_constants(statement);
        if let Body::Staged(staged) = &statement.body {
            all.is_opaque |= staged.has_stable_routine()
                || staged.only_call.is_some()
                || !staged.inputs.is_empty();
        }
        if let Some(planned) = statement.main_query() {
            all.add_query(&planned.query);
            all.forget_allocated_sequences(planned);
            all.has_formats |= !all.calls.is_empty();
            all.has_early_calls = planned.takes_locks()
                && planned.query.has_volatile_call()
                && !planned.query.locks_before_calls();
            all.is_opaque |= all.has_early_calls;
        }
        all
    }

    /// The dependencies of a later fetch.
    fn of_rest(statement: &Prepared, planned: &Planned, fetch: LaterFetch) -> Self {
        let mut rest = Self::default();
        let late = LateParts::of(planned, fetch);
        if late.has_constant() {
            rest.add_constants(statement);
        }
        late.nodes.iter().for_each(|node| rest.add_node(node));
        late.whole_queries.iter().for_each(|query| rest.add_query(query));
        late.streamed_queries.iter().for_each(|query| rest.add_json_aggregates(query));
        rest.set_calls
            .extend(late.set_calls.iter().map(|(call, is_late)| (call.procedure, *is_late)));
        if let Body::Staged(staged) = &statement.body {
            rest.add_calls(staged, planned, statement.parameters.len());
        }
        rest.forget_allocated_sequences(planned);
        rest
    }

    /// Adds the values that the binder has made constants of.
    fn add_constants(&mut self, statement: &Prepared) {
        if statement.asks_path {
            self.identity = NameRead::Path;
        } else if statement.asks_session {
            self.identity = self.identity.max(NameRead::Role);
        }
    }

    /// Removes the sequences from which a query allocates values, because the query keeps track of those
    /// values itself.
    fn forget_allocated_sequences(&mut self, planned: &Planned) {
        for (allocated, _) in planned.sequences.iter().filter(|(_, calls)| *calls > 0) {
            self.sequences.retain(|sequence| sequence.is_some_and(|oid| oid != *allocated));
        }
    }

    /// Adds the code behind the calls that run ahead of their fetch. A volatile routine waits for its fetch.
    fn add_calls(&mut self, staged: &Staged, planned: &Planned, given_parameters: usize) {
        let mut positions: Vec<usize> =
            self.calls.iter().filter_map(|call| call_position(*call)).collect();
        if self.parameter_count > given_parameters {
            for Input { arguments, callable } in &staged.inputs {
                let computed = arguments.iter().filter_map(|argument| argument.statement.query());
                computed.for_each(|planned| self.add_query(&planned.query));
                positions.extend(callable);
            }
        }
        for callable in positions.iter().filter_map(|at| staged.callables.get(*at)) {
            match callable {
                Callable::Routine(callee) => self.is_opaque |= callee.shares_view(),
                Callable::BuiltIn(part) if !planned.query.pauses_for_effects() => {
                    part.statement
                        .query()
                        .into_iter()
                        .for_each(|planned| self.add_query(&planned.query));
                }
                Callable::BuiltIn(_) | Callable::BeforeRow(_) => {}
            }
        }

        // PostgreSQL reads a set in SQL row by row in a select list, and may inline a stable one in FROM.
        for (number, starts_late) in &self.set_calls {
            let callable = call_position(*number).and_then(|at| staged.callables.get(at));
            let Some(Callable::Routine(callee)) = callable else { continue };
            let is_sql = callee.routine().is_some_and(|routine| routine.language == Language::Sql);
            let is_listed = staged.listed_sets.contains(number);
            self.is_opaque |= if callee.is_stable() {
                is_sql || *starts_late || is_listed && planned.query.from.len() > 1
            } else {
                is_sql && is_listed
            };
        }
    }

    fn add_query(&mut self, query: &Query) {
        self.add_json_aggregates(query);
        for derived in query.derived() {
            if let Rows::Calls { of, .. } = &derived.rows {
                self.set_calls.extend(of.iter().map(|call| (call.procedure, true)));
            }
        }
        query.for_each_expr(&mut |expr| self.add_expr(expr));
        query.for_each_query(&mut |inside| self.add_query(inside));
    }

    fn add_json_aggregates(&mut self, query: &Query) {
        let aggregates = query
            .grouping
            .iter()
            .flat_map(|grouping| &grouping.aggregates)
            .map(|aggregate| (aggregate.ty, &aggregate.arguments));
        let calls = query
            .windows
            .iter()
            .flat_map(|window| &window.calls)
            .map(|call| (call.ty, &call.arguments));
        let as_json =
            aggregates.chain(calls).filter(|(ty, _)| matches!(*ty, TypeId::JSON | TypeId::JSONB));
        for argument in as_json.flat_map(|(_, arguments)| arguments) {
            self.has_formats |= !PLAIN_TYPES.contains(&argument.ty);
            if has_qualified_text(argument.ty) {
                self.identity = NameRead::Path;
            }
        }
    }

    fn add_expr(&mut self, expr: &Expr) {
        self.add_node(expr);
        expr.for_each_operand(&mut |operand| self.add_expr(operand));
    }

    /// Adds an expression without its operands.
    fn add_node(&mut self, expr: &Expr) {
        if let Some(read) = NameRead::of_catalog_call(expr) {
            self.identity = self.identity.max(read);
            self.has_formats |= read == NameRead::Path;
            return;
        }
        self.identity = self.identity.max(NameRead::of_conversion(expr));

        match &expr.kind {
            ExprKind::Call(oid, arguments) if CURRENT_SETTING.contains(oid) => {
                match &arguments[0].kind {
                    ExprKind::Const(Datum::Text(name)) => self.names.push(name.to_string()),
                    _ => self.is_opaque = true,
                }
            }
            ExprKind::Call(oid, arguments) if JOINS_TEXTS.contains(oid) => {
                self.has_formats |=
                    arguments.iter().any(|argument| !PLAIN_TYPES.contains(&argument.ty));
            }
            ExprKind::Call(CURRVAL | LASTVAL, arguments) => self.add_sequence(arguments),
            // After the first fetch, it depends on the plan when PostgreSQL reads a sequence's state.
            ExprKind::Call(oid, arguments)
                if self.is_unfetched && (*oid == LAST_VALUE || STATE.contains(oid)) =>
            {
                self.add_sequence(arguments);
            }
            // The first fetch reads all of `pg_settings`.
            ExprKind::Call(RAW, _) => self.has_formats |= self.is_unfetched,
            ExprKind::Call(RANDOM, _) => self.has_random = true,
            ExprKind::Call(number @ FIRST_SESSION_CALL.., _) => _ = self.calls.insert(*number),
            ExprKind::Param(at) => {
                self.parameter_count = self.parameter_count.max(usize::from(*at) + 1);
            }
            ExprKind::Call(NOW, _) | ExprKind::Subquery(_) => {}

            ExprKind::CastByText(of) if of.ty.is_enum() => {}
            ExprKind::CastByText(of)
                if matches!(of.ty, TypeId::FLOAT4 | TypeId::FLOAT8 | TypeId::BYTEA) =>
            {
                self.has_formats = true;
            }
            _ => self.has_formats |= expr.is_mutable_node(),
        }
    }

    fn add_sequence(&mut self, arguments: &[Expr]) {
        self.sequences.insert(match arguments.first().map(|argument| &argument.kind) {
            Some(ExprKind::Const(Datum::Registered(_, oid))) => Some(*oid),
            _ => None,
        });
    }

    fn values(&self, settings: &Settings, session_values: &LastValues) -> Map<String, String> {
        let mut names: Vec<&str> = self.names.iter().map(String::as_str).collect();
        if self.has_formats || self.is_opaque {
            names.extend(FORMATS);
        }
        if self.is_opaque {
            names.extend(settings.custom_names());
        }
        let identity = if self.is_opaque { NameRead::Path } else { self.identity };
        names.extend((identity == NameRead::Path).then_some("search_path"));
        let shown =
            names.into_iter().filter_map(|name| Some((name.to_owned(), settings.show(name).ok()?)));
        // The setting `role` can change although the current role does not, and the reverse.
        let reads_setting = self.is_opaque || self.names.iter().any(|name| name == "role");
        let setting = settings.show("role").ok().filter(|_| reads_setting).unwrap_or_default();
        let role = (identity != NameRead::Nothing)
            .then(|| ("role".to_owned(), format!("{}\0{setting}", settings.role())));
        let seed = self.has_random.then(|| ("seed".to_owned(), settings.is_seeded().to_string()));
        let last_value = |sequence: &Option<u32>| match sequence {
            Some(oid) => format!("{:?}", session_values.of_sequences.get(oid)),
            None => format!("{session_values:?}"),
        };
        let last_values = (!self.sequences.is_empty())
            .then(|| ("currval".to_owned(), self.sequences.iter().map(last_value).collect()));
        shown.chain(role).chain(seed).chain(last_values).collect()
    }
}

/// The lower-case names of the settings on which an expression itself may depend, apart from its operands and routines.
pub fn settings_read_by(expr: &Expr) -> Vec<String> {
    let mut read = Dependencies::default();
    read.add_node(expr);
    let mut names: Vec<&str> = read.names.iter().map(String::as_str).collect();
    if read.has_formats && may_use_formats(expr) {
        names.extend(FORMATS);
    }
    names.extend((read.identity != NameRead::Nothing).then_some("role"));
    names.extend((read.identity == NameRead::Path).then_some("search_path"));
    names.into_iter().map(str::to_ascii_lowercase).collect()
}

/// Whether an expression that is not immutable may be so because of formats, and not for an effect or as a policy's mark.
fn may_use_formats(expr: &Expr) -> bool {
    let ExprKind::Call(oid, arguments) = &expr.kind else { return true };
    !matches!(*oid, catalog::POLICY | catalog::REQUIRE)
        && !arguments.is_empty()
        && !is_session_call(expr)
        && catalog::procedure(*oid)
            .is_some_and(|procedure| procedure.volatility == Volatility::Stable)
}

/// Checks that the calls of a statement have changed none of the settings that its query has read at its start.
///
/// # Errors
/// `0A000`.
pub fn check_unchanged(names: &Set<String>, start: &Settings, now: &Settings) -> Result<()> {
    if now.has_values_of(start) {
        return Ok(());
    }
    let has_changed = |name: &&String| match name.as_str() {
        "role" if now.role() != start.role() => true,
        name => now.show(name).ok() != start.show(name).ok(),
    };
    let Some(name) = names.iter().find(has_changed) else { return Ok(()) };
    let error = Error::unsupported(format!(
        "changing \"{name}\" during a statement that has read it at its start"
    ));
    Err(error
        .with_hint("Change it in an earlier statement, or restore it before the routine returns."))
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
    pub fn of(statement: &Prepared, settings: &Settings, last_values: &LastValues) -> Self {
        Self::new(Dependencies::of_whole(statement), settings, last_values)
    }

    /// Like `of`, after a fetch. `None` if PostgreSQL has computed all rows by then.
    pub fn after_fetch(
        statement: &Prepared,
        next: LaterFetch,
        settings: &Settings,
        last_values: &LastValues,
    ) -> Option<Self> {
        let planned = statement.main_query().filter(|_| !statement.is_write())?;
        Some(Self::new(Dependencies::of_rest(statement, planned, next), settings, last_values))
    }

    fn new(dependencies: Dependencies, settings: &Settings, last_values: &LastValues) -> Self {
        Self {
            values: dependencies.values(settings, last_values),
            is_unfetched: dependencies.is_unfetched,
            dependencies,
            has_missed_write: false,
        }
    }

    /// Records a write by another statement of the session.
    pub fn note_write(&mut self) {
        self.has_missed_write |= self.dependencies.has_early_calls;
    }

    /// Compares the recorded values with those at the next fetch.
    ///
    /// # Errors
    /// `0A000` if one has changed.
    pub fn check(&self, settings: &Settings, last_values: &LastValues) -> Result<()> {
        if self.has_missed_write {
            let error = Error::unsupported(
                "writing before the first fetch from a locking cursor whose rows a volatile function decides",
            );
            return Err(error
                .with_hint("Write before the cursor is opened, or declare the function STABLE."));
        }
        let Some(name) = self.changed(settings, last_values) else { return Ok(()) };
        let fetch = if self.is_unfetched { "first" } else { "last" };
        let error = Error::unsupported(format!(
            "changing \"{name}\" between opening a cursor and its {fetch} fetch"
        ));
        Err(error.with_hint("Change it before the cursor is opened."))
    }

    /// The name of a value that has changed.
    fn changed(&self, settings: &Settings, last_values: &LastValues) -> Option<String> {
        let now = self.dependencies.values(settings, last_values);
        now.keys()
            .chain(self.values.keys())
            .find(|name| now.get(*name) != self.values.get(*name))
            .cloned()
    }
}

/// The settings with which the query of a FOR loop has started. The query is analysed only once they have changed.
#[derive(Debug)]
pub struct LoopSettings {
    settings: Settings,
    /// The values of `currval`, if the query may read any.
    last_values: Option<LastValues>,
}

impl LoopSettings {
    /// Records the present values for a query.
    pub fn of(statement: &Prepared, settings: &Settings, last_values: &LastValues) -> Self {
        let asks_session = statement.main_query().is_some_and(|planned| planned.asks.session);
        Self { settings: settings.clone(), last_values: asks_session.then(|| last_values.clone()) }
    }

    /// Compares the recorded values with those at a later fetch.
    ///
    /// # Errors
    /// `0A000` if that fetch depends on one that has changed.
    pub fn check(
        &self,
        statement: &Prepared,
        fetch: LaterFetch,
        settings: &Settings,
        last_values: &LastValues,
    ) -> Result<()> {
        let values_before = self.last_values.as_ref().unwrap_or(last_values);
        if settings.has_values_of(&self.settings)
            && self.last_values.as_ref().is_none_or(|recorded| recorded == last_values)
        {
            return Ok(());
        }
        let read = SettingsRead::after_fetch(statement, fetch, &self.settings, values_before);
        let Some(name) = read.and_then(|read| read.changed(settings, last_values)) else {
            return Ok(());
        };
        let error = Error::unsupported(format!(
            "changing \"{name}\" in a FOR loop whose query depends on it"
        ));
        Err(error.with_hint(
            "Restore it before the end of the loop's body, or collect the rows in an array first.",
        ))
    }
}
