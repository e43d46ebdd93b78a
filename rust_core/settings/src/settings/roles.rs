//! A session's roles: the authenticated role, the session user and the current role.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_query::catalog::FIRST_DATABASE;

use super::{Settings, known};

impl Settings {
    /// Marks the refusal of a role, which a newer catalog may allow.
    pub const ROLE_CHECK: &str = "check_role";

    /// Sets `in_hot_standby`. Call it between transactions, so that no rollback reverts it.
    pub fn stand_by(&mut self, is_standby: bool) {
        let shown = if is_standby { "on" } else { "off" };
        for values in [&mut self.values, &mut self.startup] {
            if values.get("in_hot_standby").is_none_or(|it| it != shown) {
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

    /// SET ROLE and SET SESSION AUTHORIZATION: switches to a permitted role, or back.
    pub(super) fn set_role(&mut self, known: &known::Setting, value: Option<&str>) -> Result<()> {
        let is_role = known.name == "role";
        let own = if is_role { self.session_role() } else { self.login_role() };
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
        }

        // Store the new role, or reset it.
        match value {
            Some(name) if !is_role || name != "none" => {
                self.keep(known.name.to_owned(), name.to_owned());
            }
            _ if is_role => self.forget("role"),
            _ => {
                let own = self.login_role().to_owned();
                self.keep(known.name.to_owned(), own);
            }
        }
        if !is_role {
            self.forget("role"); // SET ROLE applied to the former session user.
        }
        self.read_again();
        Ok(())
    }

    fn forget(&mut self, lower: &str) {
        Arc::make_mut(&mut self.values).remove(lower);
        if let Some(lasting) = &mut self.lasting {
            Arc::make_mut(lasting).remove(lower);
        }
    }

    /// The current role, whose privileges apply.
    pub fn role(&self) -> &str {
        self.values.get("role").map_or_else(|| self.session_role(), String::as_str)
    }

    /// Whether `row_security` is off, so that a query fails if policies would apply to it.
    pub fn refuses_policies(&self) -> bool {
        self.values.get("row_security").is_some_and(|it| it == "off")
    }

    /// The session user.
    pub fn session_role(&self) -> &str {
        self.values.get("session_authorization").map_or("", String::as_str)
    }

    /// The authenticated role.
    fn login_role(&self) -> &str {
        self.startup.get("session_authorization").map_or("", String::as_str)
    }
}
