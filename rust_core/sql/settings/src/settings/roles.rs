//! A session's roles: the authenticated role, the session user and the current role.
//!
//! They are stored as the values of `session_authorization` and `role`, so transactions and routines save and
//! restore them like other settings. Such a value is a name, and then a NUL and an OID if it is *pinned* to one
//! role. A pinned role is followed when it is renamed, and is never confused with a later role of its name.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::FIRST_DATABASE;
use phantom_types::CatalogView;

use super::{Settings, known};

pub(super) const SESSION_USER: &str = "session_authorization";
/// The OID that stands for a role which does not exist.
pub(super) const NO_ROLE: u32 = u32::MAX;

/// Whether a setting holds one of the roles.
pub(super) fn is_role_setting(name: &str) -> bool {
    name == "role" || name == SESSION_USER
}

/// The name in a stored role.
pub(super) fn name_of(stored: &str) -> &str {
    stored.split_once('\0').map_or(stored, |(name, _)| name)
}

fn oid_of(stored: &str) -> Option<u32> {
    stored.split_once('\0')?.1.parse().ok()
}

fn pinned(name: &str, oid: u32) -> String {
    format!("{name}\0{oid}")
}

/// The value that pins the role which has this name now, if there is one.
pub(super) fn pinned_by_name(name: &str, names: &CatalogView) -> String {
    names.role(name).map_or_else(|| name.to_owned(), |oid| pinned(name, oid))
}

/// The OID of a stored role, or one that no role has.
fn resolved(stored: Option<&String>, names: &CatalogView) -> u32 {
    stored.and_then(|value| oid_of(value).or_else(|| names.role(value))).unwrap_or(NO_ROLE)
}

/// A name for a dropped role that no other role has.
fn placeholder(oid: u32, names: &CatalogView) -> String {
    let mut name = format!("unknown (OID={oid})");
    while names.role(&name).is_some() {
        name.push('?');
    }
    name
}

/// The new value of a pinned role, if it was renamed or another role has taken its name.
fn renamed(stored: &str, names: &CatalogView) -> Option<String> {
    let (name, oid) = (name_of(stored), oid_of(stored)?);
    let holder = names.role(name);
    if holder == Some(oid) {
        return None;
    }
    let new_name = names.role_name(oid).or_else(|| holder.map(|_| placeholder(oid, names)))?;
    Some(pinned(&new_name, oid))
}

/// Gives a session's pinned roles their current names. Returns whether any has changed.
pub(super) fn follow_renames(settings: &mut Settings, names: &CatalogView) -> bool {
    let mut has_changed = false;
    for values in [&mut settings.values, &mut settings.startup] {
        for key in ["role", SESSION_USER] {
            if let Some(value) = values.get(key).and_then(|stored| renamed(stored, names)) {
                Arc::make_mut(values).insert(key.to_owned(), value);
                has_changed = true;
            }
        }
    }
    has_changed
}

impl Settings {
    /// The routine name that marks the error for a refused role, which a newer catalog may allow.
    pub const ROLE_CHECK: &str = "check_role";

    /// Sets `in_hot_standby`. Call it between transactions, so that no rollback reverts it.
    pub fn stand_by(&mut self, is_standby: bool) {
        let shown = if is_standby { "on" } else { "off" };
        for values in [&mut self.values, &mut self.startup] {
            if values.get("in_hot_standby").is_none_or(|current| current != shown) {
                Arc::make_mut(values).insert("in_hot_standby".into(), shown.into());
            }
        }
    }

    /// The name of the session's database.
    pub fn database(&self) -> &Arc<str> {
        &self.database.0
    }

    /// The OID of the session's database, unless it is the initial one.
    pub fn other_database(&self) -> Option<u32> {
        self.database.1
    }

    /// Sets the session's database, by name and OID.
    pub fn enter_database(&mut self, name: &str, oid: u32) {
        self.database = (name.into(), Some(oid).filter(|oid| *oid != FIRST_DATABASE));
        self.read_path();
    }

    /// Pins the role as which a client has just logged in. Internal sessions identify their role by name
    /// instead, because their users are authenticated by name for each request.
    pub fn pin_login_role(&mut self, oid: u32) {
        let stored = pinned(self.login_role(), oid);
        for values in [&mut self.values, &mut self.startup] {
            Arc::make_mut(values).insert(SESSION_USER.to_owned(), stored.clone());
        }
    }

    /// SET ROLE and SET SESSION AUTHORIZATION: switches to a permitted role, or back.
    pub(super) fn set_role(&mut self, known: &known::Setting, value: Option<&str>) -> Result<()> {
        let is_role = known.name == "role";
        let own_values = if is_role { &self.values } else { &self.startup };
        let mut stored = own_values.get(SESSION_USER).cloned().unwrap_or_default();
        let own = name_of(&stored);
        let other = value.filter(|name| *name != own && (!is_role || *name != "none"));

        // Switching to another role requires the right to do so.
        if let Some(name) = other {
            let names = &self.format.names;
            let role = names.role(name).ok_or_else(|| {
                let message = format!("role \"{name}\" does not exist");
                Error::new(sqlstate::INVALID_PARAMETER_VALUE, message)
                    .with_routine(Self::ROLE_CHECK)
            })?;
            let own = names.role(own);
            let may = |own| {
                if is_role { names.may_become(own, role) } else { names.is_superuser(own) }
            };
            if !own.is_some_and(may) {
                let what = if is_role {
                    format!("permission denied to set role \"{name}\"")
                } else {
                    "permission denied to set session authorization".to_owned()
                };
                return Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, what)
                    .with_routine(Self::ROLE_CHECK));
            }
            stored = pinned(name, role);
        }

        // Store the new role, or reset it.
        let role = match value {
            None => self.startup.get("role").filter(|role| !role.is_empty()).cloned(),
            Some(name) if is_role && name != "none" => Some(stored.clone()),
            // A former SET ROLE does not apply to a new session user.
            Some(_) => None,
        };
        if !is_role {
            self.store_value(SESSION_USER.to_owned(), stored);
        }
        match role {
            Some(role) => self.store_value("role".to_owned(), role),
            None => self.forget("role"),
        }
        self.refresh_parsed_values();
        Ok(())
    }

    fn forget(&mut self, lower: &str) {
        Arc::make_mut(&mut self.values).remove(lower);
        if let Some(lasting) = &mut self.session_values {
            Arc::make_mut(lasting).remove(lower);
            *self.session_changes.entry(lower.to_owned()).or_default() += 1;
        }
    }

    /// The current role, whose privileges apply.
    pub fn role(&self) -> &str {
        self.values.get("role").map_or_else(|| self.session_role(), |role| name_of(role))
    }

    /// Whether `row_security` is off, so that a query fails if policies would apply to it.
    pub fn refuses_policies(&self) -> bool {
        self.values.get("row_security").is_some_and(|value| value == "off")
    }

    /// The session user.
    pub fn session_role(&self) -> &str {
        self.values.get(SESSION_USER).map_or("", |user| name_of(user))
    }

    /// The authenticated role.
    pub fn login_role(&self) -> &str {
        self.startup.get(SESSION_USER).map_or("", |user| name_of(user))
    }

    /// The OID of the authenticated role, or one that no role has.
    pub fn login_role_oid(&self) -> u32 {
        resolved(self.startup.get(SESSION_USER), &self.format.names)
    }

    /// The OID of the current role, even if that was dropped.
    pub fn role_oid(&self) -> u32 {
        let stored = self.values.get("role").or_else(|| self.values.get(SESSION_USER));
        resolved(stored, &self.format.names)
    }
}
