//! Clients that want to begin a session: what the catalog says of the role that they want to be, and how
//! fast somebody may guess its password.
//!
//! - Whoever is asked for a password is compared with the newest catalog, and so waits for it whether the
//!   role exists or not. Without a leader what this node knows has to do.
//! - After a few wrong passwords for a role from one place, others from there are asked for no more than
//!   one a second. Others who want to be the same role need not wait.

use std::net::SocketAddr;

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Nanos, sqlstate};
use phantom_sql::catalog::{Attribute, CatalogSnapshot, Database, FIRST_DATABASE, Role};
use phantom_sql::settings::{LOGIN_FROM, Networks};
use phantom_types::{Dictionary, Right};
use phantom_wire::pg::{Login, Outcome};
use phantom_wire::scram::{Source, Verifier};

use super::super::plans::Awaited;
use super::super::{Below, Door, SessionId, Sessions};
use crate::control;

/// Wrong passwords that cost nothing, and how long they are remembered.
const FREE: u32 = 5;
const REMEMBERED_NS: Nanos = 10_000_000_000;
/// How far apart those are that come then.
const APART_NS: Nanos = 1_000_000_000;
/// Roles and places that are remembered at once.
const PLACES_MAX: usize = 4_096;

/// What sessions of the readers' door begin with.
const OF_READERS: [(&str, &str); 2] =
    [("default_transaction_read_only", "on"), ("phantom.follower_reads", "bounded")];

/// What logging in needs beside the catalog.
#[derive(Debug)]
pub struct Logins {
    /// Where salts and nonces come from.
    pub source: Source,
    /// The same on all nodes and at all times: by it those look like others who have no password.
    cluster: Vec<u8>,
    wrong: Map<(String, String), Wrong>,
}

/// Wrong passwords for a role, from one place.
#[derive(Clone, Copy, Debug)]
struct Wrong {
    count: u32,
    last: Nanos,
    /// When the next client may be asked.
    next: Nanos,
}

/// A client that waits to be let in.
#[derive(Clone, Debug)]
pub struct Entering {
    role: String,
    /// The name of the database that it wants to be in.
    database: String,
    /// Until when it is not answered.
    until: Option<Nanos>,
}

impl Entering {
    /// Until when it is not answered, if it has to wait.
    pub fn waits_until(&self) -> Option<Nanos> {
        self.until
    }
}

impl Logins {
    /// What a cluster's nodes have in common, and a secret of this one alone.
    pub fn new(cluster: Vec<u8>, secret: [u8; 32]) -> Self {
        Self { source: Source::new(secret), cluster, wrong: Map::new() }
    }

    fn was_wrong(&mut self, place: String, role: String, now: Nanos) {
        if self.wrong.len() >= PLACES_MAX {
            self.wrong.retain(|_, wrong| now < wrong.last + REMEMBERED_NS);
        }
        let key = (place, role);
        if self.wrong.len() >= PLACES_MAX && !self.wrong.contains_key(&key) {
            // So many places are no person's; one of them is forgotten for another.
            self.wrong.pop_first();
        }
        let wrong = self.wrong.entry(key).or_insert(Wrong { count: 0, last: now, next: now });
        if now >= wrong.last + REMEMBERED_NS {
            wrong.count = 0;
        }
        (wrong.count, wrong.last) = (wrong.count.saturating_add(1), now);
    }

    /// When somebody may be asked for a password.
    fn may_ask_at(&mut self, place: String, role: String, now: Nanos) -> Nanos {
        let Some(wrong) = self.wrong.get_mut(&(place, role)) else { return now };
        if wrong.count < FREE || now >= wrong.last + REMEMBERED_NS {
            return now;
        }
        wrong.next = (wrong.next.max(now) + APART_NS).min(now + REMEMBERED_NS);
        wrong.next
    }
}

impl Sessions {
    /// Says what logging in needs.
    pub fn log_in_with(&mut self, logins: Logins) {
        self.logins = logins;
    }

    /// A client wants to be a role.
    pub(in crate::session) fn log_in(
        &mut self,
        below: &Below<'_>,
        id: SessionId,
        (role, database): (String, String),
        by_password: bool,
    ) {
        let catalog = self.snapshot();
        let from = self.live.get(&id).expect("it has just asked").from.clone();
        // Who seems to be refused may have been let in on another node.
        let is_let_in = match (catalog.role(&role), catalog.database_named(&database)) {
            (Some(role), Some(database)) => refusal_of(database, role, &catalog, &from).is_none(),
            _ => false,
        };
        let session = self.live.get_mut(&id).expect("it has just asked");
        let place = place_of(&session.from);
        let mut until = None;
        if by_password {
            let at = self.logins.may_ask_at(place, role.clone(), below.now);
            until = Some(at).filter(|at| *at > below.now);
        }
        session.entering = Some(Entering { role, database, until });
        if let Some(until) = until {
            self.deadlines.insert((until, id));
        } else if by_password || !is_let_in {
            self.wait_for_catalog(id, Awaited::Login);
        } else {
            self.answer_login(below, id);
        }
    }

    /// A client has waited long enough, if that is what it waited for; whether it was.
    pub(in crate::session) fn goes_on_entering(&mut self, id: SessionId, deadline: Nanos) -> bool {
        let entering = self.live.get_mut(&id).and_then(|session| session.entering.as_mut());
        let Some(entering) = entering.filter(|it| it.until == Some(deadline)) else { return false };
        entering.until = None;
        self.wait_for_catalog(id, Awaited::Login);
        true
    }

    /// Tells a session what is known of the role that its client wants to be.
    pub(in crate::session) fn answer_login(&mut self, below: &Below<'_>, id: SessionId) {
        let Some(session) = self.live.get_mut(&id) else { return };
        let Some(Entering { role: name, database, .. }) = session.entering.take() else { return };
        let from = session.from.clone();
        let catalog = self.catalog.snapshot();
        let database = catalog.database_named(&database).map(|it| it.oid);
        let other = database.filter(|oid| *oid != FIRST_DATABASE);
        session.pg.see(Dictionary::of(Arc::new(self.catalog.in_database(other))));
        let role = catalog.role(&name);
        // The narrower comes later, and wins.
        let mut settings = self.profile.settings.clone();
        if session.door == Door::PgRead {
            settings.extend(OF_READERS.map(|(name, value)| (name.to_owned(), value.to_owned())));
        }
        settings.extend(role.into_iter().flat_map(|role| role.settings.clone()));
        let refusal = match role {
            None => {
                let message = format!("role \"{name}\" does not exist");
                Some(Error::new(sqlstate::INVALID_AUTHORIZATION_SPECIFICATION, message))
            }
            Some(role) => self.refusal(role).or_else(|| {
                let database = catalog.database_by_oid(database.unwrap_or(FIRST_DATABASE))?;
                refusal_of(database, role, &catalog, &from)
            }),
        };
        let login = Login {
            verifier: self.verifier(below, &name, role),
            nonce: self.logins.source.draw(),
            refusal,
            settings,
            database,
        };
        self.resume(id, Outcome::Login(Box::new(login)));
    }

    /// What proves the password of a name; nobody can prove that of one without a valid password.
    fn verifier(&self, below: &Below<'_>, name: &str, role: Option<&Arc<Role>>) -> Verifier {
        let is_valid = |role: &&Arc<Role>| role.valid_until.is_none_or(|end| below.wall_us < end);
        let password = role.filter(is_valid).and_then(|role| role.password.as_deref());
        password
            .and_then(Verifier::read)
            .unwrap_or_else(|| Verifier::of_nobody(&self.logins.cluster, name))
    }

    /// What the control plane needs to let somebody in: [true, [OID, verifier, whether it is a superuser, [roles
    /// whose rights it inherits..]]]. The OID is 0 unless there is such a role, and it may log in from there.
    pub fn role(&self, below: &Below<'_>, name: &str, from: &str) -> Vec<u8> {
        let catalog = self.snapshot();
        let role =
            catalog.role(name).filter(|it| it.has(Attribute::Login) && may_come_from(it, from));
        let oid = role.map_or(0, |role| role.oid);
        let inherited = catalog.memberships(oid, |it| it.has(Attribute::Inherit)).into_iter();
        let names: Vec<&str> =
            inherited.filter_map(|it| Some(catalog.role_by_oid(it)?.name.as_str())).collect();
        let verifier = self.verifier(below, name, role).to_string();
        control::encode_ok(|out| {
            out.encode((oid, verifier, catalog.is_superuser(oid), names)).map(drop)
        })
    }

    /// Why a role may begin no session.
    fn refusal(&self, role: &Role) -> Option<Error> {
        let name = &role.name;
        if !role.has(Attribute::Login) {
            let message = format!("role \"{name}\" is not permitted to log in");
            return Some(Error::new(sqlstate::INVALID_AUTHORIZATION_SPECIFICATION, message));
        }
        let limit = usize::try_from(role.connection_limit).ok()?;
        let count = || self.live.values().filter(|session| session.pg.role() == name).count();
        if role.has(Attribute::Superuser) || count() < limit {
            return None;
        }
        let message = format!("too many connections for role \"{name}\"");
        Some(Error::new(sqlstate::TOO_MANY_CONNECTIONS, message))
    }

    /// A client did not know the password of the role that it wanted to be.
    pub(in crate::session) fn was_wrong(&mut self, below: &Below<'_>, id: SessionId, role: String) {
        let session = self.live.get(&id).expect("it has just told");
        self.logins.was_wrong(place_of(&session.from), role, below.now);
    }
}

/// Why a role may not come into a database from there.
fn refusal_of(
    database: &Database,
    role: &Role,
    catalog: &CatalogSnapshot,
    from: &str,
) -> Option<Error> {
    if !may_come_from(role, from) {
        let message = format!("role \"{}\" may not log in from {}", role.name, place_of(from));
        return Some(Error::new(sqlstate::INVALID_AUTHORIZATION_SPECIFICATION, message));
    }
    let access = database.granted_access();
    let held = catalog.rights_of(role.oid, &access, Right::OF_DATABASES);
    if held & Right::Connect as u16 != 0 {
        return None;
    }
    let message = format!("permission denied for database \"{}\"", database.name);
    let error = Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message);
    Some(error.with_detail("User does not have CONNECT privilege."))
}

/// Whether a role's sessions may begin there (`phantom.login_from`). Whoever comes by a socket of the file system
/// is on the machine: so nobody locks everybody out.
fn may_come_from(role: &Role, from: &str) -> bool {
    let said = role.settings.iter().find(|(name, _)| name == LOGIN_FROM);
    let networks = said.and_then(|(_, value)| Networks::read(value));
    let address = from.parse().ok().map(|it: SocketAddr| it.ip());
    networks.zip(address).is_none_or(|(networks, address)| networks.contain(address))
}

/// Where a client comes from: each connection has another port.
fn place_of(from: &str) -> String {
    from.rsplit_once(':').map_or(from, |(host, _)| host).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: Nanos = 1_000_000_000;

    #[test]
    fn who_guesses_waits_and_nobody_else() {
        let mut logins = Logins::new(Vec::new(), [0; 32]);
        let key = |place: &str| (place.to_owned(), "ada".to_owned());
        let mut now = S;
        for _ in 0..FREE {
            assert_eq!(logins.may_ask_at(key("here").0, key("here").1, now), now);
            logins.was_wrong(key("here").0, key("here").1, now);
            now += S;
        }
        let mut at = |place, now| logins.may_ask_at(key(place).0, key(place).1, now);
        assert_eq!(at("elsewhere", now), now);
        // However many come at once, they are asked one after the other.
        assert_eq!([at("here", now), at("here", now)], [now + S, now + 2 * S]);
        let worst = (0..100).map(|_| at("here", now)).max();
        assert_eq!(worst, Some(now + REMEMBERED_NS));
        let later = now + REMEMBERED_NS;
        assert_eq!(at("here", later), later, "it is forgotten");
    }

    #[test]
    fn no_flood_of_names_is_remembered() {
        let mut logins = Logins::new(Vec::new(), [0; 32]);
        for number in 0..2 * PLACES_MAX {
            logins.was_wrong("here".to_owned(), number.to_string(), 0);
        }
        assert_eq!(logins.wrong.len(), PLACES_MAX);
    }
}
