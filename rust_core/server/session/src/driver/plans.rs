//! Preparation of statements: from the plan cache, or else on the parse pool.
//!
//! An error of the binder causes one barrier on the catalog's group and a second try, because this node may be behind.
//!
//! Long texts go to one dedicated worker. It splits scripts a chunk at a time, alternating between sessions,
//! so cancelling a script takes at most one chunk.

use phantom_base::panics::contain;
use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_base::{Error, sqlstate};
use phantom_binder::bind::SessionObjects;
use phantom_functions::catalog::built_in_view;
use phantom_parser::{CHUNK_BYTES, PARSER_ROUTINE, Shape, Splitter};
use phantom_statement::partition_choice::Selection;
use phantom_statement::routine::Binding;
use phantom_statement::schema::Exemptions;

use super::decisions::colocation::recheck_change;
use super::decisions::routes::Route;
use super::plan_cache::refuses_role;
use super::state::PendingStatement;
pub(super) use super::texts::is_current;
use super::texts::{Bound, Stepped, Task, TextWork, bound_anew, declared_types, is_valid};
use super::{SessionId, Sessions};
use crate::pg::{Outcome, Piece, named_statements};

/// A result from the parse pool.
pub(super) struct PrepareResult {
    session: SessionId,
    /// The session's request number, which identifies stale results.
    preparing: u64,
    wanted: PreparePurpose,
    result: Result<Bound, Error>,
    /// The catalog that it was bound to.
    catalog_version: u64,
    /// Whether a barrier was waited for already.
    is_second_try: bool,
}

/// The purpose for which a text is prepared.
#[derive(Clone)]
pub(super) enum PreparePurpose {
    /// A simple query to split, with its shape unless that is known not to be shareable.
    Split(Arc<str>, Option<Arc<Shape>>),
    Statement(Arc<str>, Vec<u32>),
    /// A step with exemptions, which is never cached.
    Step(Arc<str>, Arc<Exemptions>),
    /// A statement whose tables are no longer those that it was bound to.
    Renewed(Arc<phantom_statement::Prepared>),
    /// The running statement, which is bound again after a schema change.
    Again,
    /// A part of a routine.
    Nested(Arc<Binding>),
    /// The partitions that the waiting statement has selected.
    Partitions(Selection),
}

impl PreparePurpose {
    /// The text and the work on it. `waiting` is the statement that has begun, if one has.
    fn work(&self, waiting: Option<Arc<phantom_statement::Prepared>>) -> (Arc<str>, TextWork) {
        let waiting = || waiting.expect("a statement waits to be bound again");
        match self {
            Self::Split(text, shape) => {
                (text.clone(), TextWork::Split(Splitter::new(text.clone()), shape.clone()))
            }
            Self::Statement(text, types) => {
                (text.clone(), TextWork::Prepare(text.clone(), types.clone()))
            }
            Self::Step(text, exemptions) => {
                (text.clone(), TextWork::Step(text.clone(), Arc::clone(exemptions)))
            }
            Self::Nested(binding) => {
                let text = if let Binding::Sql(text, ..) = &**binding {
                    text.clone()
                } else {
                    Arc::default()
                };
                (text, TextWork::Nested(Arc::clone(binding)))
            }
            Self::Renewed(old) => bound_anew(old),
            Self::Again => bound_anew(&waiting()),
            Self::Partitions(selection) => {
                let statement = waiting();
                (statement.text.clone(), TextWork::Partitions(statement, selection.clone()))
            }
        }
    }
}

impl Sessions {
    pub(super) fn split(&mut self, id: SessionId, text: Arc<str>) {
        let session = &mut self.live[id];
        let shape = Shape::of(&text);
        let shared_plan = shape.as_ref().and_then(|shape| {
            let prepared = self.cache.get_shape(session, &mut self.catalogs, shape)?;
            let values = || Ok(shape.values(&prepared.parameters, &session.pg.eval()));
            // After a failure, the whole text is bound, which reports the error.
            Some((contain("input of values", values).ok().flatten(), prepared))
        });
        // A shape that cannot be shared caches one text's statement, which takes no values.
        let shape = shape.filter(|_| shared_plan.is_none());
        let cached = match shared_plan {
            Some((Some(values), prepared)) => Some((prepared, values)),
            _ => self
                .cache
                .get(session, &mut self.catalogs, &text, &[])
                .map(|prepared| (prepared, Vec::new())),
        };
        let Some((prepared, values)) = cached else {
            self.submit(id, PreparePurpose::Split(text, shape.map(Arc::new)), false);
            return;
        };
        let is_write = prepared.is_write();
        let pieces = vec![Piece { text, offset: 0, is_write, prepared: Some(prepared), values }];
        self.resume(id, Outcome::Text(pieces));
    }

    /// Revalidates a statement that a session keeps, and binds it again if necessary.
    pub(super) fn renew(&mut self, id: SessionId, old: Arc<phantom_statement::Prepared>) {
        let session = &mut self.live[id];
        let snapshot = self.catalogs.of(session);
        if old.cursor.is_some() || !old.cursor_tables.is_empty() {
            self.submit(id, PreparePurpose::Renewed(old), false);
        } else if is_valid(&old, &snapshot, session.pg.settings()) {
            self.resume(id, Outcome::Prepared(old, snapshot.version()));
        } else if old.exemptions.is_none()
            && !old.has_former_literals(session.pg.settings())
            && let Some(renewed) =
                self.cache.get(session, &mut self.catalogs, &old.text, &declared_types(&old))
        {
            let outcome = renewed_outcome(&old, renewed, snapshot.version());
            self.resume(id, outcome);
        } else {
            self.submit(id, PreparePurpose::Renewed(old), false);
        }
    }

    pub(super) fn prepare(&mut self, id: SessionId, text: Arc<str>, types: Vec<u32>) {
        let session = &mut self.live[id];
        if let Some(prepared) = self.cache.get(session, &mut self.catalogs, &text, &types) {
            let version = self.catalogs.of(session).version();
            self.resume(id, Outcome::Prepared(prepared, version));
            return;
        }
        self.submit(id, PreparePurpose::Statement(text, types), false);
    }

    /// Binds the text of a statement that runs again.
    pub(super) fn prepare_again(&mut self, services: &mut super::TxnServices<'_>, id: SessionId) {
        if !self.run_nested_again(services, id, false) {
            self.submit(id, PreparePurpose::Again, false);
        }
    }

    pub(super) fn submit(&mut self, id: SessionId, wanted: PreparePurpose, is_second_try: bool) {
        let session = &mut self.live[id];
        let catalog = self.catalogs.of(session);
        let prepared = self.prepared.clone();
        session.preparing += 1;
        let preparing = session.preparing;

        // Copy the session's state, since binding runs on a worker.
        let mut eval = session.pg.eval();
        let names = &mut Arc::make_mut(&mut eval.format).names;
        *names = std::mem::replace(names, built_in_view()).with_sizes(Arc::clone(&self.sizes));
        let task = Task {
            catalog,
            objects: SessionObjects {
                prepared: named_statements(&session.pg),
                cluster: self.catalog.snapshot(),
            },
            settings: session.pg.settings().clone(),
            role: session.pg.settings().role().to_owned(),
            eval,
            source: self.logins.source.fork(),
        };

        let again = session.rebinding.as_ref().map(|again| again.statement.clone());
        let (text, text_work) = wanted.work(again);

        // The job runs in steps, and stops between them if the session abandons it.
        let given_up = Arc::new(AtomicBool::new(false));
        session.given_up = Arc::clone(&given_up);
        let is_long = text.len() > CHUNK_BYTES;
        let mut work = Some((wanted, text_work));
        let steps = move || {
            if given_up.load(Ordering::Relaxed) {
                return false;
            }
            let (wanted, text_work) = work.take().expect("the job has not ended");
            let result = match contain("binder", || task.step(text_work)) {
                Ok(Stepped::Done(bound)) => Ok(bound),
                Ok(Stepped::More(rest)) => {
                    work = Some((wanted, rest));
                    return true;
                }
                Err(error) => Err(error),
            };
            let catalog_version = task.catalog.version();
            prepared.post(PrepareResult {
                session: id,
                preparing,
                wanted,
                result,
                catalog_version,
                is_second_try,
            });
            false
        };
        self.runtime.submit_steps(Box::new(steps), is_long);
    }

    pub(super) fn on_prepared(
        &mut self,
        services: &mut super::TxnServices<'_>,
        prepared: PrepareResult,
    ) {
        let id = prepared.session;
        let Some(session) = self.live.get_mut(id) else { return };
        if session.preparing != prepared.preparing {
            return; // The session has abandoned this request.
        }

        // An error or a missing privilege may be due to a stale catalog, so catch up and retry once.
        let may_be_stale = match &prepared.result {
            Ok(bound) => bound
                .statement()
                .is_some_and(|statement| refuses_role(session.pg.settings(), statement)),
            Err(error) => may_be_due_to_stale_catalog(error),
        };
        if may_be_stale && !prepared.is_second_try {
            self.wait_for_catalog(id, Awaited::Text(prepared.wanted));
            return;
        }

        match (prepared.wanted, prepared.result) {
            (PreparePurpose::Again, Ok(Bound::Statement(statement))) => {
                self.run_again(services, id, statement);
            }
            (PreparePurpose::Partitions(_), Ok(Bound::Statement(plan))) => {
                if let Some(begun) = session.rebinding.take() {
                    self.begin(services, id, PendingStatement { chosen: Some(plan), ..begun });
                }
            }
            (PreparePurpose::Again | PreparePurpose::Partitions(_), Err(error)) => {
                self.fail_running(services, id, error);
            }
            (wanted, Ok(bound)) => {
                // Cache the result only if the catalog has not changed meanwhile.
                let version = prepared.catalog_version;
                if version == self.catalog.snapshot().version() {
                    self.cache.keep(session.pg.settings(), &wanted, &bound);
                }
                let outcome = match (bound, &wanted) {
                    (Bound::Pieces(pieces), _) => Outcome::Text(pieces),
                    (Bound::Statement(new), PreparePurpose::Renewed(old)) => {
                        renewed_outcome(old, new, version)
                    }
                    (Bound::Statement(new), _) => Outcome::Prepared(new, version),
                    (Bound::Nested(bound), _) => Outcome::Bound(bound),
                };
                self.resume(id, outcome);
            }
            (_, Err(error)) => self.resume(id, Outcome::Failed(error)),
        }
    }

    /// Makes a session wait until this node has applied everything that the catalog's group has committed.
    pub(super) fn wait_for_catalog(&mut self, id: SessionId, awaited: Awaited) {
        let preparing = self.live.get(id).map_or(0, |session| session.preparing);
        self.catalog_waits.push(CatalogWait { session: id, preparing, awaited });
    }

    /// Takes the pending catalog waits. The caller requests a barrier, then calls `catalog_is_new`.
    pub fn take_catalog_waits(&mut self) -> Vec<CatalogWait> {
        std::mem::take(&mut self.catalog_waits)
    }

    /// Resumes a session whose catalog barrier has opened or failed.
    pub fn catalog_is_new(
        &mut self,
        services: &mut super::TxnServices<'_>,
        wait: CatalogWait,
        result: Result<(), Error>,
    ) {
        let Some(session) = self.live.get(wait.session) else { return };
        if session.preparing != wait.preparing {
            return; // The session has abandoned this request.
        }
        let id = wait.session;
        if !self.check_tables_exist(id) {
            return;
        }
        match (wait.awaited, result) {
            (Awaited::Text(PreparePurpose::Again), Ok(()))
                if self.run_nested_again(services, id, true) => {}
            (Awaited::Text(wanted), Ok(())) => self.submit(id, wanted, true),
            (Awaited::Query(statement, route), result) => {
                self.may_read_catalog(services, id, (statement, route), result);
            }
            (Awaited::Decision, Ok(())) => self.decide_change(services, id),
            (Awaited::Recheck, Ok(())) => recheck_change(self, services, id),
            (Awaited::Sequences, Ok(())) => super::sequences::on_catalog(self, services, id),
            (Awaited::TableLocks, Ok(())) => self.end_locking(services, id),
            // Without a leader, the local catalog must suffice.
            (Awaited::Login, _) => self.answer_login(services, id),
            // The change is committed even if the barrier failed.
            (Awaited::Commit, _) => self.end_commit(services, id),
            (
                Awaited::Text(PreparePurpose::Again)
                | Awaited::Decision
                | Awaited::Recheck
                | Awaited::Sequences
                | Awaited::TableLocks,
                Err(error),
            ) => {
                self.fail_running(services, id, error);
            }
            (Awaited::Text(_), Err(error)) => self.resume(id, Outcome::Failed(error)),
        }
    }
}

/// Whether an error may only mean that this node's catalog is behind. A new column, type or index can mend
/// nearly any error, except the parser's, an exceeded limit (classes 53 and 54), a cancellation (57) and an
/// internal error (XX).
fn may_be_due_to_stale_catalog(error: &Error) -> bool {
    let class = &error.sqlstate.as_str()[..2];
    error.place.routine != PARSER_ROUTINE && !["53", "54", "57", "XX"].contains(&class)
}

/// The outcome of binding a statement again: an error if its result type has changed.
fn renewed_outcome(
    old: &phantom_statement::Prepared,
    new: Arc<phantom_statement::Prepared>,
    version: u64,
) -> Outcome {
    if new.has_result_of(old) {
        Outcome::Prepared(new, version)
    } else {
        Outcome::Failed(other_result())
    }
}

/// The error for a changed result type. Drivers recognise PostgreSQL's message and routine, and prepare the
/// statement again.
pub(super) fn other_result() -> Error {
    Error::new(sqlstate::FEATURE_NOT_SUPPORTED, "cached plan must not change result type")
        .with_routine("RevalidateCachedQuery")
}

/// A session that waits for the newest catalog.
pub struct CatalogWait {
    /// The session that waits.
    pub session: SessionId,
    /// The session's request number when the wait began.
    preparing: u64,
    awaited: Awaited,
}

/// The action to take once this node has the newest catalog.
pub(super) enum Awaited {
    /// Bind a text whose tables were unknown.
    Text(PreparePurpose),
    /// Run a query that reads the catalog, given its statement number and route.
    Query(u64, Route),
    /// Have the control plane decide a schema change.
    Decision,
    /// A schema change that holds the lock of its colocation.
    Recheck,
    /// Write the positions of sequences again.
    Sequences,
    /// LOCK TABLE checks that it has locked the tables that its names now mean.
    TableLocks,
    /// Report to the client that its schema change has committed.
    Commit,
    /// Look up the role that a client logs in as.
    Login,
}
