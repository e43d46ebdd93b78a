//! Logins: looks up a client's role in the catalog, and throttles password guessing.
//!
//! - A password is checked against the newest catalog, and the client waits for that catalog whether or not
//!   the role exists. Without a leader, the local catalog is used.
//! - After a few wrong passwords for a role from one host, further attempts from that host are limited to one
//!   a second. Clients of the same role on other hosts are not delayed.

use std::net::SocketAddr;

use phantom_base::sync::{Arc, Mutex};
use phantom_base::{Error, Map, Nanos, sqlstate};
use phantom_catalog::{Attribute, CatalogSnapshot, Database, FIRST_DATABASE, Role, Term};
use phantom_functions::catalog::view_of;
use phantom_leader::answers;
use phantom_protocol::scram::{Source, Verifier};
use phantom_settings::{LOGIN_FROM, Networks};
use phantom_types::Right;

use super::super::plans::Awaited;
use super::super::{Protocol, SessionId, Sessions, TxnServices};
use crate::pg::{Login, Outcome};

/// The number of wrong passwords before throttling starts, and how long they are remembered.
const UNTHROTTLED_FAILURES: u32 = 5;
const REMEMBERED_NS: Nanos = 10_000_000_000;
/// The interval between throttled attempts.
const THROTTLE_INTERVAL_NS: Nanos = 1_000_000_000;
/// The limit on remembered pairs of host and role.
const TRACKED_PAIRS_MAX: usize = 4_096;

/// The initial settings of sessions on the read-only listener.
const READER_SETTINGS: [(&str, &str); 2] =
    [("default_transaction_read_only", "on"), ("phantom.follower_reads", "bounded")];

/// The state for logins that is not in the catalog.
#[derive(Debug)]
pub struct Logins {
    /// The source of salts and nonces.
    pub source: Source,
    /// Seeds mock verifiers, which make names without a password look like others. It is the same on all
    /// nodes and never changes.
    cluster: Vec<u8>,
    /// All fronts share this.
    wrong: Arc<Mutex<Map<(String, String), WrongPasswords>>>,
}

/// The wrong passwords for one role from one host.
#[derive(Clone, Copy, Debug)]
struct WrongPasswords {
    count: u32,
    last: Nanos,
    /// The earliest time of the next attempt.
    next: Nanos,
}

/// A login in progress.
#[derive(Clone, Debug)]
pub struct PendingLogin {
    role: String,
    /// The name of the requested database.
    database: String,
    /// The end of the throttling delay.
    until: Option<Nanos>,
}

impl PendingLogin {
    /// The end of the throttling delay, if there is one.
    pub fn waits_until(&self) -> Option<Nanos> {
        self.until
    }
}

impl Logins {
    /// Creates the state from a seed common to the cluster and a secret of this node.
    pub fn new(cluster: Vec<u8>, secret: [u8; 32]) -> Self {
        Self { source: Source::new(secret), cluster, wrong: Arc::default() }
    }

    /// The state for another front of the node.
    #[must_use]
    pub fn fork(&mut self) -> Self {
        let (cluster, wrong) = (self.cluster.clone(), Arc::clone(&self.wrong));
        Self { source: self.source.fork(), cluster, wrong }
    }

    /// Records a wrong password from a client's address, for throttling.
    pub(in crate::driver) fn record_wrong_password(
        &mut self,
        from: &str,
        role: String,
        now: Nanos,
    ) {
        let mut all = self.wrong.lock();
        if all.len() >= TRACKED_PAIRS_MAX {
            all.retain(|_, wrong| now < wrong.last + REMEMBERED_NS);
        }
        let key = (host_of(from), role);
        if all.len() >= TRACKED_PAIRS_MAX && !all.contains_key(&key) {
            // The table is full, as under an attack: evict one entry.
            all.pop_first();
        }
        let wrong = all.entry(key).or_insert(WrongPasswords { count: 0, last: now, next: now });
        if now >= wrong.last + REMEMBERED_NS {
            wrong.count = 0;
        }
        (wrong.count, wrong.last) = (wrong.count.saturating_add(1), now);
    }

    /// Schedules a password attempt, and returns the time at which it may proceed.
    fn may_ask_at(&mut self, host: String, role: String, now: Nanos) -> Nanos {
        let mut all = self.wrong.lock();
        let Some(wrong) = all.get_mut(&(host, role)) else { return now };
        if wrong.count < UNTHROTTLED_FAILURES || now >= wrong.last + REMEMBERED_NS {
            return now;
        }
        wrong.next = (wrong.next.max(now) + THROTTLE_INTERVAL_NS).min(now + REMEMBERED_NS);
        wrong.next
    }

    /// The password verifier for a role name. A name without a valid password gets one that nothing matches.
    fn verifier(&self, wall_us: i64, name: &str, role: Option<&Arc<Role>>) -> Verifier {
        let is_valid = |role: &&Arc<Role>| role.valid_until.is_none_or(|end| wall_us < end);
        let password = role.filter(is_valid).and_then(|role| role.password.as_deref());
        password.and_then(Verifier::read).unwrap_or_else(|| Verifier::mock(&self.cluster, name))
    }
}

impl Sessions {
    /// Sets the state for logins.
    pub fn log_in_with(&mut self, logins: Logins) {
        self.logins = logins;
    }

    /// Starts a client's login as a role.
    pub(in crate::driver) fn log_in(
        &mut self,
        services: &TxnServices<'_>,
        id: SessionId,
        role: String,
        database: String,
        by_password: bool,
    ) {
        let catalog = self.snapshot();
        let session = &mut self.live[id];
        // A login that the local catalog refuses may have been allowed through another node.
        let is_let_in = match (catalog.role(&role), catalog.database_named(&database)) {
            (Some(role), Some(database)) => {
                refusal_of(database, role, &catalog, &session.from).is_none()
            }
            _ => false,
        };
        let host = host_of(&session.from);
        let mut until = None;
        if by_password {
            let at = self.logins.may_ask_at(host, role.clone(), services.now);
            until = Some(at).filter(|at| *at > services.now);
        }
        session.pending_login = Some(PendingLogin { role, database, until });
        if let Some(until) = until {
            self.deadlines.insert((until, id));
        } else if by_password || !is_let_in {
            self.wait_for_catalog(id, Awaited::Login);
        } else {
            self.answer_login(services, id);
        }
    }

    /// Resumes a throttled login if `deadline` is the end of its delay. Returns whether it was.
    pub(in crate::driver) fn resume_login(&mut self, id: SessionId, deadline: Nanos) -> bool {
        let pending_login =
            self.live.get_mut(id).and_then(|session| session.pending_login.as_mut());
        let Some(pending_login) = pending_login.filter(|login| login.until == Some(deadline))
        else {
            return false;
        };
        pending_login.until = None;
        self.wait_for_catalog(id, Awaited::Login);
        true
    }

    /// Gives a session the verifier and settings of its role, and any reason to refuse the login.
    pub(in crate::driver) fn answer_login(&mut self, services: &TxnServices<'_>, id: SessionId) {
        let Some(session) = self.live.get_mut(id) else { return };
        let Some(PendingLogin { role: name, database, .. }) = session.pending_login.take() else {
            return;
        };
        let from = session.from.clone();
        let catalog = self.catalog.snapshot();
        let database = catalog.database_named(&database).map(|database| database.oid);
        let other = database.filter(|oid| *oid != FIRST_DATABASE);
        session.pg.set_catalog_view(view_of(Arc::new(self.catalog.in_database(other))));
        let role = catalog.role(&name);
        // More specific settings come later and override the others.
        let mut settings = self.profile.settings.clone();
        if session.protocol == Protocol::PgRead {
            settings
                .extend(READER_SETTINGS.map(|(name, value)| (name.to_owned(), value.to_owned())));
        }
        let entered = catalog.database_by_oid(database.unwrap_or(FIRST_DATABASE));
        if let Some(locale) = entered.and_then(|database| database.collation.locale()) {
            settings.extend([
                ("lc_collate".into(), locale.collate.into()),
                ("lc_ctype".into(), locale.ctype.into()),
            ]);
        }
        settings.extend(initial_settings(
            entered.map(|database| &**database),
            role.map(|role| &**role),
        ));
        let refusal = match role {
            None => {
                let message = format!("role \"{name}\" does not exist");
                Some(Error::new(sqlstate::INVALID_AUTHORIZATION_SPECIFICATION, message))
            }
            Some(role) => refusal_of_role(role).or_else(|| {
                let database = catalog.database_by_oid(database.unwrap_or(FIRST_DATABASE))?;
                refusal_of(database, role, &catalog, &from)
            }),
        };
        let login = Login {
            role: role.map_or(0, |role| role.oid),
            verifier: self.logins.verifier(services.wall_us, &name, role),
            nonce: self.logins.source.draw(),
            refusal,
            settings,
            database,
            is_read_only: session.protocol == Protocol::PgRead,
            connection_limit: role
                .filter(|role| !role.has(Attribute::Superuser))
                .and_then(|role| usize::try_from(role.connection_limit).ok()),
            may_replicate: role.is_some_and(|role| {
                role.has(Attribute::Replication) || catalog.is_superuser(role.oid)
            }),
        };
        self.resume(id, Outcome::Login(Box::new(login)));
    }

    /// Describes a role for the control plane's authentication, as CBOR.
    ///
    /// The form is [true, [OID, verifier, whether it is a superuser, [roles whose rights it inherits..],
    /// whether it lacks BYPASSRLS while a table has row security]].
    /// The OID is 0 unless the role exists and may log in from the address `from`.
    pub fn role(&self, services: &TxnServices<'_>, name: &str, from: &str) -> Vec<u8> {
        let catalog = self.snapshot();
        let role = catalog
            .role(name)
            .filter(|role| role.has(Attribute::Login) && may_come_from(role, from));
        let oid = role.map_or(0, |role| role.oid);
        let inherited = catalog.memberships(oid, Role::inherits).into_iter();
        let names: Vec<&str> =
            inherited.filter_map(|oid| Some(catalog.role_by_oid(oid)?.name.as_str())).collect();
        let verifier = self.logins.verifier(services.wall_us, name, role).to_string();
        let bypasses =
            catalog.is_superuser(oid) || role.is_some_and(|role| role.has(Attribute::BypassRls));
        let is_restricted = !bypasses && catalog.find(Term::RowSecurity).next().is_some();
        answers::encode_ok((oid, verifier, catalog.is_superuser(oid), names, is_restricted))
    }
}

/// The error for a role that may not connect to a database from this address, if any.
fn refusal_of(
    database: &Database,
    role: &Role,
    catalog: &CatalogSnapshot,
    from: &str,
) -> Option<Error> {
    if !may_come_from(role, from) {
        let message = format!("role \"{}\" may not log in from {}", role.name, host_of(from));
        return Some(Error::new(sqlstate::INVALID_AUTHORIZATION_SPECIFICATION, message));
    }
    if !database.allows_connections {
        let message =
            format!("database \"{}\" is not currently accepting connections", database.name);
        return Some(Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    let access = database.granted_access();
    let rights = catalog.rights_of(role.oid, &access, Right::OF_DATABASES);
    if rights & Right::Connect as u16 != 0 {
        return None;
    }
    let message = format!("permission denied for database \"{}\"", database.name);
    let error = Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message);
    Some(error.with_detail("User does not have CONNECT privilege."))
}

/// Whether a role may log in from an address (`phantom.login_from`). Unix sockets are always allowed, so that
/// the setting cannot lock everybody out.
fn may_come_from(role: &Role, from: &str) -> bool {
    let setting = role.settings.iter().find(|(name, _)| name == LOGIN_FROM);
    let networks = setting.and_then(|(_, value)| Networks::read(value));
    let address = from.parse().ok().map(|socket: SocketAddr| socket.ip());
    networks.zip(address).is_none_or(|(networks, address)| networks.contain(address))
}

/// The host of a client's address. The port is dropped because it differs for each connection.
fn host_of(from: &str) -> String {
    from.rsplit_once(':').map_or(from, |(host, _)| host).to_owned()
}

/// The settings of a database, of a role, and of that role in that database, in this order.
fn initial_settings(database: Option<&Database>, role: Option<&Role>) -> Vec<(String, String)> {
    let Some(role) = role else { return Vec::new() };
    let settings_for = |role: u32| {
        let all = database
            .into_iter()
            .flat_map(|database| &database.settings)
            .filter(move |setting| setting.0 == role);
        all.map(|(_, name, value)| (name.clone(), value.clone()))
    };
    // Role 0 stands for the settings that the database has for all roles.
    settings_for(0).chain(role.settings.clone()).chain(settings_for(role.oid)).collect()
}

/// The error for a role that lacks LOGIN.
fn refusal_of_role(role: &Role) -> Option<Error> {
    (!role.has(Attribute::Login)).then(|| {
        let message = format!("role \"{}\" is not permitted to log in", role.name);
        Error::new(sqlstate::INVALID_AUTHORIZATION_SPECIFICATION, message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Nanos = 1_000_000_000;

    #[test]
    fn only_a_client_that_guesses_passwords_is_delayed() {
        let mut logins = Logins::new(Vec::new(), [0; 32]);
        let key = |place: &str| (place.to_owned(), "ada".to_owned());
        let mut now = S;
        for _ in 0..UNTHROTTLED_FAILURES {
            assert_eq!(logins.may_ask_at(key("here").0, key("here").1, now), now);
            logins.record_wrong_password("here", key("here").1, now);
            now += S;
        }
        let mut at = |place, now| logins.may_ask_at(key(place).0, key(place).1, now);
        assert_eq!(at("elsewhere", now), now);
        // Simultaneous attempts are scheduled one after another.
        assert_eq!([at("here", now), at("here", now)], [now + S, now + 2 * S]);
        let worst = (0..100).map(|_| at("here", now)).max();
        assert_eq!(worst, Some(now + REMEMBERED_NS));
        let later = now + REMEMBERED_NS;
        assert_eq!(at("here", later), later, "it is forgotten");
    }

    #[test]
    fn no_flood_of_names_is_remembered() {
        let mut logins = Logins::new(Vec::new(), [0; 32]);
        for number in 0..2 * TRACKED_PAIRS_MAX {
            logins.record_wrong_password("here", number.to_string(), 0);
        }
        assert_eq!(logins.wrong.lock().len(), TRACKED_PAIRS_MAX);
    }
}
