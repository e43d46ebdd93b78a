//! The plan cache: the bound statements that the sessions of a front share.
//!
//! A cached statement is valid while the descriptors that it was bound to are current, which is checked once
//! for each catalog version. Texts that differ only in their literals have the same shape, and share one
//! statement.

use phantom_base::sync::Arc;
use phantom_leader::PLAN_BYTES_MAX;
use phantom_leader::cache::{Bounds, Cache};
use phantom_parser::Shape;
use phantom_settings::Settings;
use phantom_statement::{Body, Prepared, Utility};

use super::catalogs::SessionCatalogs;
use super::plans::PreparePurpose;
use super::state::Session;
use super::texts::{Bound, declared_types, is_valid};
use crate::pg::Piece;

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
    /// The database's name, which can change while its OID stays.
    database: Arc<str>,
}

impl PlanKey {
    fn of_text(settings: &Settings, text: &Arc<str>, types: &[u32]) -> Self {
        Self {
            text: text.clone(),
            is_shape: false,
            parameter_types: types.to_vec(),
            settings: settings.plan_key(),
            database: Arc::clone(settings.database()),
        }
    }

    fn of_shape(settings: &Settings, shape: &Shape) -> Self {
        Self {
            is_shape: true,
            ..Self::of_text(settings, &shape.text.as_str().into(), &shape.types())
        }
    }
}

/// Bound statements by their text.
pub(super) struct PlanCache {
    plans: Cache<PlanKey, Arc<Prepared>>,
}

impl Default for PlanCache {
    fn default() -> Self {
        Self { plans: Cache::new(BOUNDS) }
    }
}

impl PlanCache {
    /// The statement of a text, if it is cached and valid for a session.
    pub fn get(
        &mut self,
        session: &mut Session,
        catalogs: &mut SessionCatalogs,
        text: &Arc<str>,
        types: &[u32],
    ) -> Option<Arc<Prepared>> {
        self.look_up(&PlanKey::of_text(session.pg.settings(), text, types), session, catalogs)
    }

    /// Like `get`, for the statement that the texts of a shape share.
    pub fn get_shape(
        &mut self,
        session: &mut Session,
        catalogs: &mut SessionCatalogs,
        shape: &Shape,
    ) -> Option<Arc<Prepared>> {
        self.look_up(&PlanKey::of_shape(session.pg.settings(), shape), session, catalogs)
    }

    fn look_up(
        &mut self,
        key: &PlanKey,
        session: &mut Session,
        catalogs: &mut SessionCatalogs,
    ) -> Option<Arc<Prepared>> {
        let statement = self.plans.get(key)?.clone();
        let catalog = catalogs.of(session);
        let settings = session.pg.settings();
        if is_valid(&statement, &catalog, settings) && !refuses_role(settings, &statement) {
            return Some(statement);
        }
        self.plans.remove(key);
        None
    }

    /// Caches a result of the parse pool. It must be bound to the catalog that is applied now.
    pub fn keep(&mut self, settings: &Settings, wanted: &PreparePurpose, bound: &Bound) {
        let (text, types, statement) = match (wanted, bound) {
            (PreparePurpose::Split(text, shape), Bound::Pieces(pieces)) => {
                let [Piece { prepared: Some(statement), offset: 0, values, .. }] =
                    pieces.as_slice()
                else {
                    return;
                };
                if let Some(shape) = shape {
                    self.keep_plan(PlanKey::of_shape(settings, shape), statement);
                }
                if !values.is_empty() {
                    return;
                }
                (text, Vec::new(), statement)
            }
            (PreparePurpose::Statement(text, types), Bound::Statement(statement)) => {
                (text, types.clone(), statement)
            }
            (PreparePurpose::Renewed(old), Bound::Statement(statement))
                if !statement.has_former_literals(settings) =>
            {
                (&old.text, declared_types(old), statement)
            }
            _ => return,
        };
        self.keep_plan(PlanKey::of_text(settings, text, &types), statement);
    }

    fn keep_plan(&mut self, key: PlanKey, statement: &Arc<Prepared>) {
        // Binding a schema change evaluates defaults such as `now()` and salts passwords.
        let is_change = matches!(statement.body, Body::Schema(_));
        if key.text.len() > TEXT_BYTES_MAX || statement.is_single_use || is_change {
            return;
        }
        let tree = statement.query().map_or(0, |planned| planned.encoded.len());
        let size_bytes = key.text.len() + tree;
        self.plans.insert(key, statement.clone(), size_bytes);
    }
}

/// Whether a statement sets a role that this node's catalog does not allow. A newer one may.
pub(super) fn refuses_role(settings: &Settings, statement: &Prepared) -> bool {
    let Body::Utility(Utility::Set { name, value, .. }) = &statement.body else {
        return false;
    };
    matches!(name.as_str(), "role" | "session_authorization")
        && settings.clone().set(name, value.as_deref()).is_err()
}
