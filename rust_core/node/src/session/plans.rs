//! Preparation of statements: the plan cache, with the parse pool behind it.
//!
//! A cached statement is valid while the descriptors that it was bound to are current, which is checked once
//! for each catalog version. An unknown name causes one barrier on the catalog's group and a second try,
//! because the table may be new. Texts that differ only in their literals have the same shape, and share one
//! statement.
//!
//! Long texts go to one dedicated worker. It splits scripts a chunk at a time, alternating between sessions,
//! so cancelling a script takes at most one chunk.

use phantom_base::panics::contain;
use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_base::{Error, sqlstate};
use phantom_sql::bind::Splitter;
use phantom_sql::parse::{CHUNK_BYTES, Shape};
use phantom_sql::routine::Binding;
use phantom_sql::schema::Exemptions;
use phantom_sql::statement;
use phantom_txn::cache::{Bounds, Cache};
use phantom_txn::leader::PLAN_BYTES_MAX;
use phantom_types::ENUM_IN;
use phantom_wire::pg::{Outcome, Piece};

use super::decisions::routes::Route;
pub(super) use super::texts::is_current;
use super::texts::{Bound, Stepped, Task, TextWork, bound_anew, declared_types, is_valid};
use super::{SessionId, Sessions};

/// Limits of the plan cache. An entry's size is that of its tree and its text.
const BOUNDS: Bounds = Bounds { count: 8_192, bytes: 8 << 20, largest: PLAN_BYTES_MAX };
/// The longest text that is cached, in bytes. Bulk statements are not repeated.
const TEXT_BYTES_MAX: usize = 16 << 10;

/// Everything that binding depends on, apart from the catalog.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PlanKey {
    text: Arc<str>,
    /// Whether the text is a shape. A client may send the same text with parameters of its own,
    /// which is another statement: only shapes are checked to keep the meaning of their literals.
    is_shape: bool,
    parameter_types: Vec<u32>,
    settings: String,
    /// Its name, which can change while its OID stays.
    database: Arc<str>,
}

/// Bound statements by their text.
pub(super) struct PlanCache {
    plans: Cache<PlanKey, Arc<statement::Prepared>>,
}

impl Default for PlanCache {
    fn default() -> Self {
        Self { plans: Cache::new(BOUNDS) }
    }
}

/// A result from the parse pool.
pub(super) struct Prepared {
    session: SessionId,
    /// The session's request number, which identifies stale results.
    preparing: u64,
    wanted: Wanted,
    result: Result<Bound, Error>,
    /// The catalog that it was bound to.
    catalog_version: u64,
    /// Whether a barrier was waited for already.
    is_second_try: bool,
}

/// The purpose for which a text is prepared.
#[derive(Clone)]
pub(super) enum Wanted {
    /// A simple query to split, with its shape unless that is known not to be shareable.
    Split(Arc<str>, Option<Arc<Shape>>),
    Statement(Arc<str>, Vec<u32>),
    /// A step with exemptions, which is never cached.
    Step(Arc<str>, Arc<Exemptions>),
    /// A statement whose tables are no longer those that it was bound to.
    Renewed(Arc<statement::Prepared>),
    Again,
    /// A part of a routine.
    Nested(Arc<Binding>),
}

impl Sessions {
    pub(super) fn split(&mut self, id: SessionId, text: Arc<str>) {
        let shape = Shape::of(&text);
        let known = shape.as_ref().and_then(|shape| {
            let prepared = self.look_up(id, &self.shape_key(id, shape))?;
            let session = self.live.get(&id).expect("it has just asked");
            let values = || Ok(shape.values(&prepared.parameters, &session.pg.eval()));
            // After a failure, the whole text is bound, which reports the error.
            Some((contain("input of values", values).ok().flatten(), prepared))
        });
        // A shape that cannot be shared caches one text's statement, which takes no values.
        let shape = shape.filter(|_| known.is_none());
        let found = match known {
            Some((Some(values), prepared)) => Some((prepared, values)),
            _ => self.cached(id, &text, &[]).map(|prepared| (prepared, Vec::new())),
        };
        let Some((prepared, values)) = found else {
            self.submit(id, Wanted::Split(text, shape.map(Arc::new)), false);
            return;
        };
        let is_write = prepared.is_write();
        let pieces = vec![Piece { text, offset: 0, is_write, prepared: Some(prepared), values }];
        self.keep_text(id, &pieces);
        self.resume(id, Outcome::Text(pieces));
    }

    /// Logs the client's text for a shared statement, whose own text lacks the literals.
    fn keep_text(&mut self, id: SessionId, pieces: &[Piece]) {
        let is_shared = pieces.iter().any(|piece| !piece.values.is_empty());
        if let Some(session) = self.live.get_mut(&id).filter(|_| is_shared) {
            session.timing.keep_text();
        }
    }

    /// Revalidates a statement that a session keeps, and binds it again if necessary.
    pub(super) fn renew(&mut self, id: SessionId, old: Arc<statement::Prepared>) {
        let snapshot = self.catalog_of(id);
        let session = self.live.get(&id).expect("it has just asked");
        if is_valid(&old, &snapshot, session.pg.settings()) {
            self.resume(id, Outcome::Prepared(old, snapshot.version()));
        } else if old.exemptions.is_none()
            && let Some(renewed) = self.cached(id, &old.text, &declared_types(&old))
        {
            let outcome = renewed_outcome(&old, renewed, snapshot.version());
            self.resume(id, outcome);
        } else {
            self.submit(id, Wanted::Renewed(old), false);
        }
    }

    pub(super) fn prepare(&mut self, id: SessionId, text: Arc<str>, types: Vec<u32>) {
        if let Some(prepared) = self.cached(id, &text, &types) {
            let version = self.catalog_of(id).version();
            self.resume(id, Outcome::Prepared(prepared, version));
            return;
        }
        self.submit(id, Wanted::Statement(text, types), false);
    }

    /// Binds the text of a statement that runs again.
    pub(super) fn prepare_again(&mut self, services: &mut super::TxnServices<'_>, id: SessionId) {
        if !self.run_nested_again(services, id, false) {
            self.submit(id, Wanted::Again, false);
        }
    }

    /// Binds a part of a routine. The session caches the result.
    pub(super) fn bind_nested(&mut self, id: SessionId, binding: Arc<Binding>) {
        self.submit(id, Wanted::Nested(binding), false);
    }

    fn key(&self, id: SessionId, text: &Arc<str>, types: &[u32]) -> PlanKey {
        let session = self.live.get(&id).expect("it has just asked");
        let settings = session.pg.settings();
        PlanKey {
            text: text.clone(),
            is_shape: false,
            parameter_types: types.to_vec(),
            settings: settings.plan_key(),
            database: Arc::clone(settings.database()),
        }
    }

    fn shape_key(&self, id: SessionId, shape: &Shape) -> PlanKey {
        PlanKey { is_shape: true, ..self.key(id, &shape.text.as_str().into(), &shape.types()) }
    }

    fn cached(
        &mut self,
        id: SessionId,
        text: &Arc<str>,
        types: &[u32],
    ) -> Option<Arc<statement::Prepared>> {
        self.look_up(id, &self.key(id, text, types))
    }

    fn look_up(&mut self, id: SessionId, key: &PlanKey) -> Option<Arc<statement::Prepared>> {
        let found = self.cache.plans.get(key)?.clone();
        let catalog = self.catalog_of(id);
        if is_valid(&found, &catalog, self.live.get(&id)?.pg.settings())
            && !self.refuses_role(id, &found)
        {
            return Some(found);
        }
        self.cache.plans.remove(key);
        None
    }

    /// Whether a statement sets a role that this node's catalog does not allow. A newer one may.
    fn refuses_role(&self, id: SessionId, statement: &statement::Prepared) -> bool {
        let statement::Body::Utility(statement::Utility::Set { name, value, .. }) = &statement.body
        else {
            return false;
        };
        matches!(name.as_str(), "role" | "session_authorization")
            && self
                .live
                .get(&id)
                .is_some_and(|it| it.pg.settings().clone().set(name, value.as_deref()).is_err())
    }

    pub(super) fn submit(&mut self, id: SessionId, wanted: Wanted, is_second_try: bool) {
        let catalog = self.catalog_of(id);
        let prepared = self.prepared.clone();
        let session = self.live.get_mut(&id).expect("it has just asked");
        session.preparing += 1;
        let preparing = session.preparing;
        let mut eval = session.pg.eval();
        let names = &mut Arc::make_mut(&mut eval.format).names;
        *names = std::mem::take(names).measured(Arc::clone(&self.sizes));
        let task = Task {
            catalog,
            settings: session.pg.settings().clone(),
            role: session.pg.settings().role().to_owned(),
            eval,
            source: self.logins.source.fork(),
        };
        let again = session.again.as_ref().map(|again| again.statement.clone());
        let (text, text_work): (Arc<str>, _) = match &wanted {
            Wanted::Split(text, shape) => {
                (text.clone(), TextWork::Split(Splitter::new(text.clone()), shape.clone()))
            }
            Wanted::Statement(text, types) => {
                (text.clone(), TextWork::Prepare(text.clone(), types.clone()))
            }
            Wanted::Step(text, exemptions) => {
                (text.clone(), TextWork::Step(text.clone(), Arc::clone(exemptions)))
            }
            Wanted::Nested(binding) => {
                let text = if let Binding::Sql(text, ..) = &**binding {
                    text.clone()
                } else {
                    Arc::default()
                };
                (text, TextWork::Nested(Arc::clone(binding)))
            }
            Wanted::Renewed(old) => bound_anew(old),
            Wanted::Again => bound_anew(&again.expect("only what runs is bound again")),
        };
        let given_up = Arc::new(AtomicBool::new(false));
        session.given_up = Arc::clone(&given_up);
        let is_long = text.len() > CHUNK_BYTES;
        let mut work = Some((wanted, text_work));
        let steps = move || {
            if given_up.load(Ordering::Relaxed) {
                return false;
            }
            let (wanted, text_work) = work.take().expect("it ends once");
            let result = match contain("binder", || task.step(text_work)) {
                Ok(Stepped::Done(bound)) => Ok(bound),
                Ok(Stepped::More(rest)) => {
                    work = Some((wanted, rest));
                    return true;
                }
                Err(error) => Err(error),
            };
            let catalog_version = task.catalog.version();
            prepared.post(Prepared {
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
        prepared: Prepared,
    ) {
        let id = prepared.session;
        let Some(session) = self.live.get(&id) else { return };
        if session.preparing != prepared.preparing {
            return; // The session has given it up.
        }
        let unknown = match &prepared.result {
            Ok(bound) => bound.statement().is_some_and(|it| self.refuses_role(id, it)),
            Err(error) => may_be_new(error),
        };
        if unknown && !prepared.is_second_try {
            self.wait_for_catalog(id, Awaited::Text(prepared.wanted));
            return;
        }
        match (prepared.wanted, prepared.result) {
            (Wanted::Again, Ok(Bound::Statement(statement))) => {
                self.run_again(services, id, statement);
            }
            (Wanted::Again, Err(error)) => self.fail_running(services, id, error),
            (wanted, Ok(bound)) => {
                let version = prepared.catalog_version;
                self.keep(id, &wanted, &bound, version);
                let outcome = match (bound, &wanted) {
                    (Bound::Pieces(pieces), _) => {
                        self.keep_text(id, &pieces);
                        Outcome::Text(pieces)
                    }
                    (Bound::Statement(new), Wanted::Renewed(old)) => {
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

    fn keep(&mut self, id: SessionId, wanted: &Wanted, bound: &Bound, catalog_version: u64) {
        let (text, types, statement) = match (wanted, bound) {
            (Wanted::Split(text, shape), Bound::Pieces(pieces)) => {
                let [Piece { prepared: Some(statement), offset: 0, values, .. }] =
                    pieces.as_slice()
                else {
                    return;
                };
                if let Some(shape) = shape {
                    self.keep_plan(self.shape_key(id, shape), statement, catalog_version);
                }
                if !values.is_empty() {
                    return;
                }
                (text, Vec::new(), statement)
            }
            (Wanted::Statement(text, types), Bound::Statement(statement)) => {
                (text, types.clone(), statement)
            }
            (Wanted::Renewed(old), Bound::Statement(statement)) => {
                (&old.text, declared_types(old), statement)
            }
            _ => return,
        };
        self.keep_plan(self.key(id, text, &types), statement, catalog_version);
    }

    fn keep_plan(&mut self, key: PlanKey, statement: &Arc<statement::Prepared>, version: u64) {
        let is_stale = statement.is_single_use || version != self.snapshot().version();
        // Binding a schema change evaluates defaults such as `now()` and salts passwords.
        let is_change = matches!(statement.body, statement::Body::Schema(_));
        if key.text.len() > TEXT_BYTES_MAX || is_stale || is_change {
            return;
        }
        let tree = statement.query().map_or(0, |planned| planned.encoded.len());
        let size_bytes = key.text.len() + tree;
        self.cache.plans.insert(key, statement.clone(), size_bytes);
    }

    /// Makes a session wait until this node has applied everything that the catalog's group has committed.
    pub(super) fn wait_for_catalog(&mut self, id: SessionId, awaited: Awaited) {
        let preparing = self.live.get(&id).map_or(0, |session| session.preparing);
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
        let Some(session) = self.live.get(&wait.session) else { return };
        if session.preparing != wait.preparing {
            return; // The session has given it up.
        }
        let id = wait.session;
        if !self.keeps_tables(id) {
            return;
        }
        match (wait.awaited, result) {
            (Awaited::Text(Wanted::Again), Ok(())) if self.run_nested_again(services, id, true) => {
            }
            (Awaited::Text(wanted), Ok(())) => self.submit(id, wanted, true),
            (Awaited::Query(statement, route), result) => {
                self.may_read_catalog(services, id, (statement, route), result);
            }
            (Awaited::Decision, Ok(())) => self.decide_change(services, id),
            (Awaited::TableLocks, Ok(())) => self.end_locking(services, id),
            // Without a leader, the local catalog must suffice.
            (Awaited::Login, _) => self.answer_login(services, id),
            // The change is committed even if the barrier failed.
            (Awaited::Commit, _) => self.end_commit(services, id),
            (
                Awaited::Text(Wanted::Again) | Awaited::Decision | Awaited::TableLocks,
                Err(error),
            ) => {
                self.fail_running(services, id, error);
            }
            (Awaited::Text(_), Err(error)) => self.resume(id, Outcome::Failed(error)),
        }
    }
}

/// Whether an error may only mean that this node's catalog is behind: an unknown table, schema, type,
/// routine or enum label, or a missing privilege.
fn may_be_new(error: &Error) -> bool {
    let unknown = [
        sqlstate::UNDEFINED_TABLE,
        sqlstate::INVALID_SCHEMA_NAME,
        sqlstate::UNDEFINED_OBJECT,
        sqlstate::UNDEFINED_FUNCTION,
        sqlstate::INSUFFICIENT_PRIVILEGE,
    ];
    unknown.contains(&error.sqlstate) || error.place.routine == ENUM_IN
}

/// The outcome of binding a statement again: an error if its result type has changed.
fn renewed_outcome(
    old: &statement::Prepared,
    new: Arc<statement::Prepared>,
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
    Text(Wanted),
    /// Run a query that reads the catalog, given its statement number and route.
    Query(u64, Route),
    /// Have the control plane decide a schema change.
    Decision,
    /// LOCK TABLE checks that it has locked the tables that its names now mean.
    TableLocks,
    /// Report to the client that its schema change has committed.
    Commit,
    /// Look up the role that a client logs in as.
    Login,
}
