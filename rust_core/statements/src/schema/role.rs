//! CREATE, ALTER and DROP ROLE, and GRANT of one role to another.

use std::fmt;

use phantom_base::Map;
use phantom_base::sync::Arc;
use phantom_query::catalog::{CatalogSnapshot, Role};

use super::Written;
use super::write::Out;

/// A change of roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleChange {
    /// The calling roles: the current one, and the session's.
    pub by: [String; 2],
    /// The action.
    pub action: RoleAction,
}

/// An action on roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RoleAction {
    /// CREATE ROLE, USER or GROUP.
    Create {
        /// Its name.
        name: String,
        /// Its attributes and other options.
        options: RoleOptions,
        /// IN ROLE: the roles that it becomes a member of.
        member_of: Vec<String>,
        /// ROLE and ADMIN: its ordinary members, and those with the admin option.
        members: [Vec<String>; 2],
    },
    /// ALTER ROLE.
    Alter(String, RoleOptions),
    /// RENAME TO: its name, and the new one.
    Rename([String; 2]),
    /// ALTER ROLE .. SET: a default for the role's sessions. No value means RESET, and no setting
    /// means RESET ALL.
    Set(String, Option<(String, Option<String>)>),
    /// COMMENT ON ROLE; `None` removes the comment.
    Comment(String, Option<String>),
    /// GRANT and REVOKE of roles.
    Grant {
        /// The roles that are granted or revoked.
        roles: Vec<String>,
        /// The grantees.
        members: Vec<String>,
        /// WITH ADMIN OPTION, or ADMIN OPTION FOR.
        is_admin: bool,
        /// REVOKE.
        revokes: bool,
        /// Whether the statement was written as ALTER GROUP.
        is_alter: bool,
    },
    /// DROP ROLE.
    Drop {
        /// The names to drop.
        names: Vec<String>,
        /// IF EXISTS.
        if_exists: bool,
    },
}

/// The role options that a statement specifies. Others are unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoleOptions {
    /// The bitmask of the `Attribute`s to set.
    pub given: u8,
    /// The bitmask of those to clear.
    pub taken: u8,
    /// CONNECTION LIMIT.
    pub connection_limit: Option<i32>,
    /// VALID UNTIL, in microseconds since 2000-01-01 UTC.
    pub valid_until: Option<i64>,
    /// PASSWORD.
    pub password: Option<Password>,
}

/// A password, before or after hashing.
#[derive(Clone, PartialEq, Eq)]
pub enum Password {
    /// No password.
    None,
    /// The plain text, which must not be exposed.
    Plaintext(String),
    /// The stored form.
    Kept(String),
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password")
    }
}

impl RoleChange {
    pub(super) fn tag(&self) -> &'static str {
        match &self.action {
            RoleAction::Create { .. } => "CREATE ROLE",
            RoleAction::Alter(..)
            | RoleAction::Rename(_)
            | RoleAction::Set(..)
            | RoleAction::Grant { is_alter: true, .. } => "ALTER ROLE",
            RoleAction::Comment(..) => "COMMENT",
            RoleAction::Grant { revokes: false, .. } => "GRANT ROLE",
            RoleAction::Grant { .. } => "REVOKE ROLE",
            RoleAction::Drop { .. } => "DROP ROLE",
        }
    }

    /// The password that it sets.
    pub fn password_mut(&mut self) -> Option<&mut Password> {
        match &mut self.action {
            RoleAction::Create { options, .. } | RoleAction::Alter(_, options) => {
                options.password.as_mut()
            }
            _ => None,
        }
    }

    /// The calling roles, and all roles that the change names.
    fn names(&self) -> Vec<&String> {
        let mut names: Vec<&String> = self.by.iter().collect();
        match &self.action {
            RoleAction::Create { name, member_of, members: [members, admins], .. } => {
                names.push(name);
                names.extend(member_of.iter().chain(members).chain(admins));
            }
            RoleAction::Alter(name, _)
            | RoleAction::Set(name, _)
            | RoleAction::Comment(name, _) => names.push(name),
            RoleAction::Rename(both) => names.extend(both),
            RoleAction::Grant { roles, members, .. } => names.extend(roles.iter().chain(members)),
            RoleAction::Drop { names: dropped, .. } => names.extend(dropped),
        }
        names
    }

    /// The roles needed to decide the change: the named ones, the roles that they belong to, and
    /// the members of dropped roles.
    pub fn concerned<'c>(&self, catalog: &'c CatalogSnapshot) -> Vec<&'c Arc<Role>> {
        let named = self.names().into_iter().filter_map(|name| catalog.role(name));
        let all = named.flat_map(|role| catalog.memberships(role.oid, |_| true));
        let all = all.filter_map(|oid| catalog.role_by_oid(oid));
        let mut found: Map<u32, &Arc<Role>> = all.map(|role| (role.oid, role)).collect();
        if let RoleAction::Drop { names, .. } = &self.action {
            let gone = names.iter().filter_map(|name| catalog.role(name));
            let gone: Vec<u32> = gone.map(|role| role.oid).collect();
            let is_member =
                |role: &&Arc<Role>| role.member_of.iter().any(|it| gone.contains(&it.role));
            found.extend(catalog.roles().filter(is_member).map(|role| (role.oid, role)));
        }
        found.into_values().collect()
    }

    pub(super) fn write(&self, catalog: &CatalogSnapshot, out: &mut Out<'_>) -> Written {
        let [by, session] = &self.by;
        let mut begin = |kind: &str, fields: u64| -> Written {
            out.array(3 + fields)?.str(kind)?.str(by)?.str(session)?;
            Ok(())
        };
        match &self.action {
            RoleAction::Create { name, options, member_of, members } => {
                begin("create_role", 5)?;
                out.str(name)?;
                options.write(out)?;
                for names in [member_of].into_iter().chain(members) {
                    write_names(names, out)?;
                }
            }
            RoleAction::Alter(name, options) => {
                begin("alter_role", 2)?;
                out.str(name)?;
                options.write(out)?;
            }
            RoleAction::Rename([name, new]) => {
                begin("rename_role", 2)?;
                out.str(name)?.str(new)?;
            }
            RoleAction::Set(name, setting) => {
                begin("set_role", 3)?;
                out.str(name)?;
                let (setting, value) = setting.clone().unwrap_or_default();
                out.str(&setting)?;
                write_option(value.as_deref(), out)?;
            }
            RoleAction::Comment(name, text) => {
                begin("comment_role", 2)?;
                out.str(name)?;
                write_option(text.as_deref(), out)?;
            }
            RoleAction::Grant { roles, members, is_admin, revokes, .. } => {
                begin("grant_role", 4)?;
                write_names(roles, out)?;
                write_names(members, out)?;
                out.bool(*is_admin)?.bool(*revokes)?;
            }
            RoleAction::Drop { names, if_exists } => {
                begin("drop_role", 3)?;
                write_names(names, out)?;
                out.bool(*if_exists)?.array(names.len() as u64)?;
                for name in names {
                    let role = catalog.role(name).map(|role| role.oid);
                    let held = role.map(|role| catalog.held_by(role)).unwrap_or_default();
                    write_names(&held, out)?;
                }
            }
        }
        Ok(())
    }
}

impl RoleOptions {
    /// Writes [given, taken, connection limit, valid until, password]. Null means unchanged, and
    /// `false` removes the password.
    fn write(&self, out: &mut Out<'_>) -> Written {
        out.array(5)?.u8(self.given)?.u8(self.taken)?;
        match self.connection_limit {
            Some(limit) => out.i32(limit)?,
            None => out.null()?,
        };
        match self.valid_until {
            Some(end) => out.i64(end)?,
            None => out.null()?,
        };
        match &self.password {
            None => out.null()?,
            Some(Password::None) => out.bool(false)?,
            Some(Password::Kept(verifier)) => out.str(verifier)?,
            Some(Password::Plaintext(_)) => {
                unreachable!("passwords are hashed before they are encoded")
            }
        };
        Ok(())
    }
}

fn write_names(names: &[String], out: &mut Out<'_>) -> Written {
    out.array(names.len() as u64)?;
    for name in names {
        out.str(name)?;
    }
    Ok(())
}

fn write_option(text: Option<&str>, out: &mut Out<'_>) -> Written {
    match text {
        Some(text) => out.str(text)?,
        None => out.null()?,
    };
    Ok(())
}
