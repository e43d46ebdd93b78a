//! Finds the expressions that depend on a setting which their own statement may change.
//!
//! A query normally reads the settings once, at its start. `pauses` turns these expressions into calls that
//! the session runs, so that each is evaluated at its turn. If a setting changes that was not predicted here,
//! and the query depends on it, the statement fails (`Staged::fixed_settings`).

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set};
use phantom_catalog::{CatalogSnapshot, ChangedSettings, Routine, Term, Timing};
use phantom_ir::bound::{Command, Expr, ExprKind, Query, Rows, SetCall, call_position};
use phantom_settings::FORMATS;
use phantom_statement::{Body, Prepared, SessionUse, settings_read_by};

use super::lazy_sets::{has_expr, may_use};
use super::shared_state::SharedState;
use super::triggers::Triggers;
use super::{for_all_nodes, for_all_queries};
use crate::bind::routines::Routines;
use crate::bind::{BindContext, Binder, Resolver};

/// The built-in settings that routines change most.
const OFTEN_CHANGED: [&str; 3] = ["role", "search_path", "timezone"];

/// The settings that a statement may change while its query runs.
#[derive(Default)]
pub(super) struct SettingChanges {
    /// The changes by its calls.
    pub by_calls: ChangedSettings,
    /// The changes by its calls and by its BEFORE ROW triggers.
    pub all: ChangedSettings,
    /// Whether one of these changes, or a BEFORE STATEMENT trigger, may outdate a constant such as
    /// `current_user`.
    pub outdates_identity: bool,
    /// Whether one of them may outdate the formats with which stored values are checked (`Routines::compares_formats`).
    outdates_formats: bool,
    /// Whether a BEFORE STATEMENT trigger may outdate those formats.
    starts_with_other_formats: bool,
}

impl SettingChanges {
    pub fn of(binder: &Binder<'_>, query: &mut Query, triggers: &Triggers) -> Self {
        let catalog = binder.context.catalog;
        let callees = binder.routines.callees.iter().filter_map(|callee| callee.routine());
        let mut by_calls = ChangedSettings::default();
        let mut passed = Vec::new();
        for_all_nodes(query, &mut |expr| {
            let ExprKind::Call(number, arguments) = &expr.kind else { return };
            if SessionUse::of(expr) == Some(SessionUse::SetSetting) {
                by_calls.add(constant_text(&arguments[0]));
            } else if call_position(*number).is_some() {
                passed.extend(arguments.iter().filter_map(constant_text).map(str::to_owned));
            }
        });
        by_calls.extend(changed_by(catalog, &callees.collect::<Vec<_>>(), &passed));

        let by_triggers = |is_for_each_row: bool| {
            let firings =
                triggers.watched.iter().flat_map(|watched| &watched.firings).filter(|firing| {
                    firing.trigger.timing != Timing::After
                        && firing.trigger.is_for_each_row == is_for_each_row
                });
            let passed: Vec<_> = firings
                .clone()
                .flat_map(|firing| firing.trigger.arguments.iter().cloned())
                .collect();
            let routines: Vec<_> = firings.filter_map(|firing| firing.callee.routine()).collect();
            changed_by(catalog, &routines, &passed)
        };
        let mut all = by_triggers(true);
        all.extend(by_calls.clone());
        let by_statement_triggers = by_triggers(false);
        let is_outdated = |name: &str| all.contains(name) || by_statement_triggers.contains(name);
        let outdates_identity = bound_identity(binder.resolver()).any(is_outdated);
        let outdates = |changed: &ChangedSettings| {
            binder.routines.compares_formats && FORMATS.iter().any(|name| changed.contains(name))
        };
        Self {
            outdates_formats: outdates(&all),
            starts_with_other_formats: outdates(&by_statement_triggers),
            by_calls,
            all,
            outdates_identity,
        }
    }

    /// Refuses a statement trigger that may change the formats with which a generated column or the key of ON CONFLICT is
    /// checked. Other changes fail only once they happen (`fixed_in`).
    ///
    /// # Errors
    /// `0A000`.
    pub fn check_stored_values(&self) -> Result<()> {
        if self.starts_with_other_formats {
            let error = Error::unsupported(
                "changing a setting that a generated column or the key of ON CONFLICT may depend on",
            );
            return Err(error.with_hint("Change it in an earlier statement."));
        }
        Ok(())
    }

    /// Whether a query without routines must be staged, so that it reads and changes its settings in the right order.
    pub fn needs_stages(&self, query: &Query) -> bool {
        if self.all.is_empty() {
            return false;
        }
        // The session answers the calls of a single select list from left to right.
        let is_flat = query.command == Command::Select
            && query.from.is_empty()
            && query.with.is_empty()
            && !query.is_nested();
        self.outdates_identity
            || self.outdates_formats
            || has_expr(query, &|expr| {
                depends_on(expr, &self.all) && !(is_flat && SessionUse::of(expr).is_some())
            })
    }

    /// Refuses the sets of a select list whose arguments depend on a changed setting, if other targets have effects. The
    /// arguments are computed before those targets.
    ///
    /// # Errors
    /// `0A000`.
    pub fn check_listed_sets(&self, query: &Query) -> Result<()> {
        for derived in query.derived() {
            let Rows::Calls { of, .. } = &derived.rows else { continue };
            let mut arguments = of.iter().flat_map(|call| &call.arguments);
            if of.iter().any(SetCall::is_end_row)
                && arguments
                    .any(|argument| argument.any(&mut |node| depends_on(node, &self.by_calls)))
            {
                let error = Error::unsupported(
                    "changing a setting beside a set-returning function whose arguments depend on it",
                );
                return Err(error.with_hint("Change it in an earlier statement."));
            }
        }
        Ok(())
    }

    /// The settings that a converted query reads only at its start.
    pub fn fixed_in(&self, binder: &Binder<'_>, query: &mut Query) -> Set<String> {
        let mut fixed = Set::new();
        let mut has_constant = false;
        for_all_nodes(query, &mut |expr| {
            fixed.extend(settings_read_by(expr));
            has_constant |= matches!(expr.kind, ExprKind::Const(_));
        });
        fixed.retain(|name| !self.all.contains(name));
        if binder.routines.compares_formats {
            fixed.extend(FORMATS.map(str::to_ascii_lowercase));
        }
        fixed.extend(bound_identity(binder.resolver()).filter(|_| has_constant).map(str::to_owned));

        // A table's own constraints cannot pause for `current_setting`.
        if query.pauses() {
            let mut add = |expr: &Expr| {
                if SessionUse::of(expr) == Some(SessionUse::ReadSetting) {
                    fixed.extend(settings_read_by(expr));
                }
                false
            };
            for_all_queries(query, &mut |query| {
                query.checks.iter().for_each(|check| _ = check.condition.any(&mut add));
            });
        }
        fixed
    }
}

/// Whether an expression itself, apart from its operands, depends on one of some settings.
pub(super) fn depends_on(expr: &Expr, changed: &ChangedSettings) -> bool {
    let has_computed_name = || {
        SessionUse::of(expr) == Some(SessionUse::ReadSetting)
            && !matches!(expr.operands()[0].kind, ExprKind::Const(_))
    };
    !changed.is_empty()
        && (has_computed_name() || settings_read_by(expr).iter().any(|name| changed.contains(name)))
}

/// Whether the statement calls a stable routine that may depend on one of some settings. One that keeps its own result in
/// a setting does not count.
pub(super) fn has_stable_reader(
    context: &BindContext<'_>,
    routines: &Routines,
    changed: &ChangedSettings,
) -> bool {
    let catalog = context.catalog;
    let stable = routines.callees.iter().filter(|callee| callee.is_stable());
    !changed.is_empty()
        && stable.filter_map(|callee| callee.routine()).any(|routine| {
            may_use(catalog, &routine.source, false, |text, _| changed.may_affect(text))
                && changed_by(catalog, &[routine], &[]) != *changed
        })
}

/// Binds a statement, and binds it again if it may outdate a constant such as `current_user`. The argument of `bind` is
/// the value for `Routines::calls_identity`.
pub(crate) fn with_current_identity(bind: impl Fn(bool) -> Result<Prepared>) -> Result<Prepared> {
    let prepared = bind(false)?;
    let query =
        if let Body::Declare(declare) = &prepared.body { &declare.query } else { &prepared };
    if matches!(&query.body, Body::Staged(staged) if staged.outdates_identity) {
        return bind(true);
    }
    Ok(prepared)
}

/// The settings whose values the binder has replaced with constants.
fn bound_identity(resolver: Resolver<'_>) -> impl Iterator<Item = &'static str> {
    let role = resolver.dependencies.asks_session.then_some("role");
    role.into_iter().chain(resolver.dependencies.asks_path.then_some("search_path"))
}

fn constant_text(expr: &Expr) -> Option<&str> {
    expr.known_value(&[])?.as_str()
}

/// The settings that some routines may change, given the constant texts that are `passed` to them.
fn changed_by(
    catalog: &CatalogSnapshot,
    routines: &[&Arc<Routine>],
    passed: &[String],
) -> ChangedSettings {
    let has_text = |wanted: &str| {
        let is_match = |text: &str, _| text.to_ascii_lowercase().contains(wanted);
        routines.iter().any(|routine| may_use(catalog, &routine.source, false, is_match))
    };

    // A routine may execute its argument.
    let mut changed = ChangedSettings::of_text(&passed.join(";\n"));
    if !changed.is_empty() && !has_text("execute") {
        changed = ChangedSettings::default();
    }
    if routines.is_empty() || catalog.find(Term::ChangesSettings).next().is_none() {
        return changed;
    }
    changed.extend(
        SharedState::of_routines(catalog, routines.iter().map(|routine| &***routine))
            .changed_settings,
    );

    // A variable may also hold the name of a built-in setting, if that is written somewhere.
    if changed.has_variable_name {
        for name in passed.iter().filter(|setting| {
            FORMATS.iter().chain(&OFTEN_CHANGED).any(|name| setting.eq_ignore_ascii_case(name))
        }) {
            changed.add(Some(name));
        }
        for name in OFTEN_CHANGED.into_iter().filter(|name| has_text(&format!("'{name}'"))) {
            changed.add(Some(name));
        }
    }
    changed
}
