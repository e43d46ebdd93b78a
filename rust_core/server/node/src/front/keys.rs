//! The node as the Redis protocol's shortcut (its fast path) uses it: statements, and lookups that need none.
//!
//! A lookup is the leader's point read without its bookkeeping. It answers only where that read
//! would not wait: under a lease, with no commit in flight on the key, and from memory. In every
//! other case the shortcut runs the statement. The core's front asks the leader for these facts, and a
//! session thread asks the leader's gate.

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Random, Timestamp};
use phantom_catalog::{CatalogSnapshot, POSTGRES, Table, Term, layout_of};
use phantom_leader::{ReadClock, storage_key_of};
use phantom_lsm::Cached;
use phantom_mvcc::key::group_of_set;
use phantom_mvcc::{Reader, Row};
use phantom_pg_catalog::catalog_view;
use phantom_raft::BarrierOutcome;
use phantom_session::caller::{CallOutcome, Caller, Parameter};
use phantom_session::resp::{Binding, Entry, Mode, Store};
use phantom_session::{Recipient, SessionId};
use phantom_statement::needs::{self, Extent, Need};
use phantom_types::codec::row::RowLayout;
use phantom_types::{Datum, Right, TypeId, codec};

use super::{Front, Host};

/// The first columns of a table of keys.
const COLUMNS: [(&str, TypeId); 4] = [
    ("id", TypeId::BYTEA),
    ("kind", TypeId::INT2),
    ("value", TypeId::BYTEA),
    ("expires", TypeId::INT8),
];
/// How long a statement of many connections waits for a lock.
const LANE_LOCK_TIMEOUT: &str = "100ms";
/// A larger row is left to the statement, which copies it on a worker.
const ROW_BYTES_MAX: usize = 256 << 10;

/// The state that one connection keeps between its uses of the node.
#[derive(Debug, Default)]
pub struct KeyAccess {
    /// The internal session, opened for the first statement, and its role.
    session: Option<(SessionId, String)>,
    /// The catalog version and the mode for which `table` was resolved.
    resolved: Option<(u64, Mode)>,
    /// The table of keys, if it exists and the role may read it.
    table: Option<(Arc<Table>, RowLayout)>,
    is_lane: bool,
}

impl KeyAccess {
    /// The state of a lane of the combiner, whose statements wait only briefly for locks.
    pub fn of_lane() -> Self {
        Self { is_lane: true, ..Self::default() }
    }

    /// The internal session. The connection must close it with `Front::close_own_session`.
    pub fn session(&self) -> Option<SessionId> {
        self.session.as_ref().map(|(id, _)| *id)
    }
}

/// A connection's use of the node during one step.
pub struct KeyStore<'a> {
    front: Front<'a>,
    access: &'a mut KeyAccess,
    /// The groups whose leases were checked in this step, which began after its commands arrived.
    opened: Vec<(GroupId, OpenBarrier)>,
    /// On a session thread, the time of this step.
    now: Option<Timestamp>,
    is_resolved: bool,
    has_started: bool,
}

/// An open read barrier, and the rows as of its timestamp.
struct OpenBarrier {
    stamp: Timestamp,
    reader: Reader,
}

impl<'a> Front<'a> {
    /// Lends the front to a connection of the Redis listener.
    pub fn key_store(self, access: &'a mut KeyAccess) -> KeyStore<'a> {
        let (opened, now, is_resolved, has_started) = Default::default();
        KeyStore { front: self, access, opened, now, is_resolved, has_started }
    }

    /// The tables with key prefixes, unless the catalog is still at `version`, which is updated.
    pub fn key_bindings(&self, version: &mut u64) -> Option<Vec<Binding>> {
        let catalog = self.state.resources.catalog.snapshot();
        let is_new = std::mem::replace(version, catalog.version()) != catalog.version();
        is_new.then(|| {
            catalog
                .tables_with(Term::KeyPrefixes)
                .filter_map(|table| binding(&catalog, table))
                .collect()
        })
    }

    /// Executes a command of the control plane for one of its sessions. Returns the result if it
    /// is known at once; otherwise that arrives in `Effects::results`.
    pub fn command_session(&mut self, token: u64, command: &[u8]) -> Option<Vec<u8>> {
        self.host.cluster().clock_now();
        let (sessions, mut services) = self.split(self.now());
        sessions.command_own(&mut services, token, command)
    }

    /// Closes the internal session of a connection.
    pub fn close_own_session(&mut self, id: SessionId) {
        let (sessions, mut services) = self.split(self.now());
        sessions.close_internal(&mut services, id);
    }
}

impl KeyStore<'_> {
    /// Whether a statement was started, which gives the next turn work.
    pub fn has_started(&self) -> bool {
        self.has_started
    }

    /// Resolves the table of keys again if the catalog or the mode has changed.
    fn resolve(&mut self, mode: &Mode) {
        if std::mem::replace(&mut self.is_resolved, true) {
            return;
        }
        let catalog = self.front.state.resources.catalog.snapshot();
        let is_same = |(version, resolved_mode): &(u64, Mode)| {
            *version == catalog.version() && resolved_mode == mode
        };
        if !self.access.resolved.as_ref().is_some_and(is_same) {
            self.access.resolved = Some((catalog.version(), mode.clone()));
            self.access.table =
                readable_table(&catalog, mode).map(|table| (table.clone(), layout_of(table)));
        }
    }

    fn find(&mut self, id: &[u8], found: &mut dyn FnMut(Option<Entry<'_>>)) -> Option<()> {
        let (table, layout) = self.access.table.as_ref()?;
        let key = storage_key_of(table, &codec::key::lookup(&[Datum::Bytes(id.into())])?);
        let group = group_of_set(u32::from_be_bytes(*key.first_chunk()?));

        // Read the row only if that needs no waiting: under a lease, and from memory.
        let (row, stamp): (Option<Row>, _) = match &mut self.front.host {
            Host::Core(replication, leaders) => {
                let (leader, shared) = leaders.get(group)?;
                if self.opened.iter().all(|(opened_group, _)| *opened_group != group) {
                    let BarrierOutcome::Open { timestamp: stamp, term, .. } =
                        replication.barrier_by_lease(group)?
                    else {
                        return None;
                    };
                    let reader = leader.reader_at_once(shared, table, (stamp, term))?;
                    self.opened.push((group, OpenBarrier { stamp, reader }));
                }
                let (_, OpenBarrier { stamp, reader }) =
                    self.opened.iter().find(|(opened_group, _)| *opened_group == group)?;
                if leader.is_committing(&key, *stamp) {
                    return None;
                }
                let Cached::Hit(row) = reader.get_cached(&key).ok()? else { return None };
                (row, *stamp)
            }
            Host::Thread(view, reads) => {
                let now = *self.now.insert(self.now.or_else(|| view.present())?);
                let Cached::Hit(row) = reads.get((group, table), &key, (&**view, now)) else {
                    return None;
                };
                self.front.state.lease_reads += 1;
                (row, now)
            }
        };
        let Some(row) = row else {
            found(None);
            return Some(());
        };

        // Decode the entry. An expired key counts as absent.
        let row =
            layout.open(Some(row.bytes()).filter(|bytes| bytes.len() <= ROW_BYTES_MAX)?).ok()?;
        let column = |at| row.column(at).ok().flatten();
        let (kind, value) = (column(1)?, column(2)?);
        let ttl_ms = match column(3)? {
            Datum::Int8(expires) => {
                let now_ms = self.front.host.cluster().wall_ms(stamp);
                Some(expires.checked_sub(now_ms.cast_signed())?)
            }
            _ => None,
        };
        let bytes = if let Datum::Bytes(bytes) = &value { &bytes[..] } else { &[] };
        let string = matches!(kind, Datum::Int2(Entry::STRING)).then_some(bytes);
        let is_live =
            !matches!(kind, Datum::Int2(Entry::FOLLOWER)) && ttl_ms.is_none_or(|ms| ms > 0);
        found(is_live.then_some(Entry { string, ttl_ms }));
        Some(())
    }
}

impl Store for KeyStore<'_> {
    fn start(&mut self, role: &str, text: &str, parameters: &[Parameter<'_>]) -> bool {
        self.has_started = true;
        self.opened.clear();
        let (sessions, mut services) = self.front.split(self.front.now());
        let is_unusable = |(id, session_role): &mut (SessionId, String)| {
            session_role != role || sessions.is_closing(*id)
        };
        if let Some((id, _)) = self.access.session.take_if(is_unusable) {
            sessions.close_internal(&mut services, id);
        }
        let open = || {
            let id = sessions.open_internal(role, None);
            if self.access.is_lane {
                sessions.limit_lock_waits(id, LANE_LOCK_TIMEOUT);
            }
            (id, role.to_owned())
        };
        let (id, _) = self.access.session.get_or_insert_with(open);
        let write = |caller: &mut Caller| {
            caller.add(text, parameters, false);
            caller.sync();
        };
        sessions.call(&mut services, *id, Recipient::Connection, write).is_ok()
    }

    fn take_result(&mut self) -> Option<CallOutcome> {
        self.front.state.sessions.take_called(self.access.session()?)
    }

    fn look_up(
        &mut self,
        mode: &Mode,
        id: &[u8],
        found: &mut dyn FnMut(Option<Entry<'_>>),
    ) -> bool {
        self.resolve(mode);
        self.find(id, found).is_some()
    }

    fn shard_of(&mut self, mode: &Mode, id: &[u8]) -> Option<u32> {
        self.resolve(mode);
        let (table, _) = self.access.table.as_ref()?;
        if table.sets().len() == 1 {
            return Some(table.sets().first());
        }
        Some(table.set_of(&codec::key::lookup(&[Datum::Bytes(id.into())])?))
    }

    fn draw(&mut self) -> u64 {
        self.front.state.resources.random.next_u64()
    }
}

/// The table of a database's keys, if it has the expected form and the role may read it.
fn readable_table<'a>(catalog: &'a Arc<CatalogSnapshot>, mode: &Mode) -> Option<&'a Arc<Table>> {
    let table = catalog.table("kv", &format!("keys{}", mode.database))?;
    let columns = table.columns.iter().map(|column| (column.name.as_str(), column.ty));
    let has_form = table.primary_key == [1] && columns.take(COLUMNS.len()).eq(COLUMNS);
    let role = match mode.role.as_deref()? {
        "" => POSTGRES,
        name => catalog.role(name)?.oid,
    };
    let need = Need {
        object: table.oid,
        rights: Right::Select as u16,
        any: false,
        by: None,
        is_named: true,
        extent: Extent::Whole,
    };
    let names = catalog_view(catalog.clone()).with_role(Some(role));
    (has_form && needs::check(&[need], &names).is_ok()).then_some(table)
}

/// A table's binding. Its prefixes have no effect until it has a primary key, as during a restore.
fn binding(catalog: &CatalogSnapshot, table: &Table) -> Option<Binding> {
    let ([attnum], false) = (&table.primary_key[..], table.prefixes.is_empty()) else {
        return None;
    };
    let columns = table.columns.iter().filter(|column| !column.is_dropped);
    Some(Binding {
        table: table.oid,
        schema: table.schema.clone(),
        name: table.name.clone(),
        key_prefix: table.prefixes.key.clone(),
        follow_prefix: table.prefixes.follow.clone(),
        key_column: table.column(*attnum)?.name.clone(),
        columns: columns
            .map(|column| (column.name.clone(), catalog.type_name(column.ty)))
            .collect(),
    })
}
