//! Temporary schemas. Each session keeps its temporary tables in a schema whose name is never reused.
//!
//! - The name identifies the owner: the node, its incarnation and the session. A restarted node therefore
//!   never adopts old tables, and the cleanup knows which node to ask.
//! - The schema lasts as long as its session. If it is dropped earlier because the cluster gave the node up,
//!   the session is terminated before it can run anything else.
//! - The control plane drops orphaned temporary schemas
//!   (`phantomdb/control/cluster/orphaned_schemas.py`).
//! - As in PostgreSQL, an ended session keeps its advisory locks until then, so the next holder finds no leftovers.

use phantom_base::cbor;
use phantom_base::sync::Arc;
use phantom_base::{Error, Nanos, Severity, sqlstate};
use phantom_gateway::Input;
use phantom_groups::entry::TxnId;
use phantom_leader::catalog::Catalog;
use phantom_types::{TEMPORARY, is_temporary};

use super::directory::Directory;
use super::signals::pid_of;
use super::state::Session;
use super::{SessionId, Sessions, TxnServices};

/// The limit on the time for which advisory locks outlast their session. The drop may wait for one of their waiters.
const LINGERING_MAX_NS: Nanos = 5_000_000_000;
/// The interval at which such locks look for their schema.
const LOOK_AGAIN_NS: Nanos = 5_000_000;

/// The advisory locks of an ended session whose temporary schema still exists.
struct LingeringLocks {
    owner: TxnId,
    schema: String,
    until: Nanos,
}

/// The owner of a temporary schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Owner {
    node: u32,
    /// The node's incarnation: the count of its starts.
    incarnation: u32,
    session: SessionId,
}

impl Owner {
    fn schema(self) -> String {
        let Self { node, incarnation, session } = self;
        format!("{TEMPORARY}_{node}_{incarnation}_{session}")
    }

    fn of(schema: &str) -> Option<Self> {
        let mut parts = schema.strip_prefix(TEMPORARY)?.strip_prefix('_')?.split('_');
        let node = parts.next()?.parse().ok()?;
        let incarnation = parts.next()?.parse().ok()?;
        let session = parts.next()?.parse().ok()?;
        parts.next().is_none().then_some(Self { node, incarnation, session })
    }
}

/// Names the temporary schemas of a front's sessions, and lists those of the cluster.
pub struct TemporarySchemas {
    node: u32,
    /// The node's incarnation: the count of its starts.
    incarnation: u32,
    /// Whether a session has ended that may have left an orphaned temporary schema.
    has_orphans: bool,
    lingering: Vec<LingeringLocks>,
    /// The time of the next `release_locks`, while any linger.
    pub(super) wakes_at: Option<Nanos>,
    directory: Arc<Directory>,
    catalog: Catalog,
}

impl TemporarySchemas {
    pub(super) fn new(node: u32, directory: Arc<Directory>, catalog: Catalog) -> Self {
        Self {
            node,
            incarnation: 0,
            has_orphans: false,
            lingering: Vec::new(),
            wakes_at: None,
            directory,
            catalog,
        }
    }

    /// Sets the node's incarnation: the count of its starts.
    pub fn set_incarnation(&mut self, incarnation: u32) {
        self.incarnation = incarnation;
    }

    /// The schema in which a session makes temporary tables.
    pub(super) fn schema_of(&self, session: SessionId) -> String {
        Owner { node: self.node, incarnation: self.incarnation, session }.schema()
    }

    /// Takes over the advisory locks of a closing session, if it may have a temporary schema.
    pub(super) fn adopt_locks(&mut self, session: &mut Session, now: Nanos) {
        let Some(held) = session.held().filter(|_| session.pg.settings().uses_temporary()) else {
            return;
        };
        session.locks = None;
        let schema = self.schema_of(session.id);
        self.lingering.push(LingeringLocks {
            owner: held.txn,
            schema,
            until: now + LINGERING_MAX_NS,
        });
        self.wakes_at = Some(now);
    }

    /// Releases the adopted locks whose schemas are gone, or whose time is over.
    pub(super) fn release_locks(&mut self, services: &mut TxnServices<'_>) {
        let now = services.now;
        if self.wakes_at.is_none_or(|at| at > now) {
            return;
        }
        let catalog = self.catalog.snapshot();
        for locks in self
            .lingering
            .extract_if(.., |locks| locks.until <= now || !catalog.has_schema(&locks.schema))
        {
            services.send(Input::End(locks.owner));
        }
        self.wakes_at = (!self.lingering.is_empty()).then_some(now + LOOK_AGAIN_NS);
    }

    /// Whether the schema of an ended session, or the locks that wait for its drop, still exist.
    pub(super) fn has_remains_of(&self, session: SessionId) -> bool {
        let schema = self.schema_of(session);
        self.lingering.iter().any(|locks| locks.schema == schema)
            || self.catalog.snapshot().has_schema(&schema)
    }

    /// Asks for the drop of an ended session's schema. Returns whether that exists.
    pub(super) fn request_drop(&mut self, session: SessionId) -> bool {
        let exists = self.catalog.snapshot().has_schema(&self.schema_of(session));
        self.has_orphans |= exists;
        exists
    }

    pub(super) fn on_session_closed(&mut self, session: &Session) {
        self.has_orphans |= session.pg.settings().uses_temporary();
    }

    /// Whether a session that may have left an orphaned temporary schema has ended since the last call.
    pub fn take_has_orphans(&mut self) -> bool {
        std::mem::take(&mut self.has_orphans)
    }

    /// Lists all temporary schemas, as CBOR: [[name, node, incarnation, whether its session is live here]..].
    pub fn list(&self) -> Vec<u8> {
        let catalog = self.catalog.snapshot();
        let names = catalog.schemas().map(|(_, name)| name).filter(|name| is_temporary(name));
        let schemas = names.filter_map(|name| {
            let Owner { node, incarnation, session } = Owner::of(name)?;
            let is_own = (node, incarnation) == (self.node, self.incarnation);
            let listed =
                self.directory.by_pid.lock().get(&pid_of(self.node, session)).map(|entry| entry.id);
            Some((name, node, incarnation, is_own && listed == Some(session)))
        });
        cbor::encode(schemas.collect::<Vec<_>>())
    }
}

impl Sessions {
    /// Checks that a session's database, and its temporary schema if it had one, still exist. Otherwise
    /// terminates the session and returns false.
    pub(super) fn check_tables_exist(&mut self, id: SessionId) -> bool {
        let Some(session) = self.live.get_mut(id) else { return true };
        if let Some(database) = session.pg.settings().other_database()
            && self.catalog.snapshot().database_by_oid(database).is_none()
        {
            let message = "terminating connection because its database was dropped";
            let error = Error::new(sqlstate::ADMIN_SHUTDOWN, message);
            session.cancel(error.with_severity(Severity::Fatal));
            self.ready.insert(id);
            return false;
        }
        if !session.pg.settings().uses_temporary() {
            return true;
        }
        let is_there = self.catalog.snapshot().has_schema(session.pg.settings().temporary_schema());
        if is_there || !session.has_tables {
            session.has_tables = is_there;
            return true;
        }
        let message = "terminating connection because its temporary tables were lost";
        let error = Error::new(sqlstate::ADMIN_SHUTDOWN, message)
            .with_detail("The node was unreachable for so long that the cluster dropped them.");
        session.cancel(error.with_severity(Severity::Fatal));
        self.ready.insert(id);
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_schema_tells_whose_it_is() {
        let owner = Owner { node: 3, incarnation: 17, session: 1 << 40 };
        assert_eq!(owner.schema(), "pg_temp_3_17_1099511627776");
        assert_eq!(Owner::of(&owner.schema()), Some(owner));
        for other in
            ["pg_temp", "pg_temp_", "pg_temp_3", "pg_temp_1_2", "pg_temp_1_2_3_4", "public"]
        {
            assert_eq!(Owner::of(other), None, "{other}");
        }
    }
}
