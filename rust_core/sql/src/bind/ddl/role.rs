//! Binds CREATE, ALTER and DROP ROLE, and GRANT of roles. Further checks follow when the change
//! runs.

use pg_query::protobuf::{self, DefElem, RoleSpec, RoleSpecType, RoleStmtType, VariableSetKind};
use phantom_base::{Error, Result, sqlstate};
use phantom_query::catalog::Attribute;
use phantom_types::{Datum, NO_TYPMOD, TypeId, format};

use super::key;
use crate::bind::utility::setting_words;
use crate::bind::{Binder, Node, inner};
use crate::schema::{Password, RoleAction, RoleChange, RoleOptions, SchemaChange};
use crate::statement::Body;

/// The options and membership clauses of CREATE ROLE and ALTER ROLE.
#[derive(Default)]
struct Specified {
    options: RoleOptions,
    member_of: Vec<String>,
    members: Vec<String>,
    admins: Vec<String>,
    /// The names of the options seen so far.
    seen: Vec<String>,
}

impl Binder<'_> {
    /// Binds a statement if it is about roles.
    pub(in crate::bind) fn role_statement(&mut self, node: &Node) -> Result<Option<Body>> {
        Ok(Some(match node {
            Node::CreateRoleStmt(create) => self.create_role(create)?,
            Node::AlterRoleStmt(alter) => self.alter_role(alter)?,
            Node::AlterRoleSetStmt(alter) => self.alter_role_settings(alter)?,
            Node::DropRoleStmt(drop) => self.drop_roles(drop)?,
            Node::GrantRoleStmt(grant) => self.grant_roles(grant)?,
            Node::GrantStmt(grant) => self.grant_rights(grant)?,
            Node::AlterDefaultPrivilegesStmt(alter) => self.default_privileges(alter)?,
            _ => return Ok(None),
        }))
    }

    fn role_change(&self, action: RoleAction) -> Body {
        let settings = self.context.settings;
        let by = [self.context.role, settings.session_role()].map(str::to_owned);
        Body::Schema(SchemaChange::Role(Box::new(RoleChange { by, action })))
    }

    /// Resolves a role specification, such as `CURRENT_USER`, to a name.
    ///
    /// # Errors
    /// `42704` for PUBLIC, which is not a role.
    pub(super) fn role_name(&self, role: &RoleSpec) -> Result<String> {
        Ok(match role.roletype() {
            RoleSpecType::RolespecCurrentRole | RoleSpecType::RolespecCurrentUser => {
                self.context.role.to_owned()
            }
            RoleSpecType::RolespecSessionUser => self.context.settings.session_role().to_owned(),
            RoleSpecType::RolespecPublic => {
                let message = "role \"public\" does not exist";
                return Err(Error::new(sqlstate::UNDEFINED_OBJECT, message));
            }
            _ => role.rolename.clone(),
        })
    }

    fn role_names(&self, nodes: &[protobuf::Node]) -> Result<Vec<String>> {
        let specs = nodes.iter().filter_map(|node| match inner(Some(node)) {
            Some(Node::RoleSpec(role)) => Some(self.role_name(role)),
            _ => None,
        });
        specs.collect()
    }

    fn create_role(&mut self, create: &protobuf::CreateRoleStmt) -> Result<Body> {
        let name = create.role.clone();
        if name.starts_with("pg_") {
            let message = format!("role name \"{name}\" is reserved");
            return Err(Error::new(sqlstate::RESERVED_NAME, message)
                .with_detail("Role names starting with \"pg_\" are reserved."));
        }
        let mut specified = self.role_options(&create.options)?;
        let is_user = create.stmt_type() == RoleStmtType::RolestmtUser;
        for (attribute, is_usual) in [(Attribute::Login, is_user), (Attribute::Inherit, true)] {
            let bit = attribute as u8;
            if is_usual && specified.options.taken & bit == 0 {
                specified.options.given |= bit;
            }
        }
        let Specified { options, member_of, members, admins, .. } = specified;
        let members = [members, admins];
        Ok(self.role_change(RoleAction::Create { name, options, member_of, members }))
    }

    fn alter_role(&mut self, alter: &protobuf::AlterRoleStmt) -> Result<Body> {
        let name = self.role_name(alter.role.as_ref().expect("the role is named"))?;
        check_systems(&name)?;
        let specified = self.role_options(&alter.options)?;
        if specified.seen == ["rolemembers"] {
            let (roles, members, revokes) = (vec![name], specified.members, alter.action < 0);
            let (is_admin, is_alter) = (false, true);
            let grant = RoleAction::Grant { roles, members, is_admin, revokes, is_alter };
            return Ok(self.role_change(grant));
        }
        Ok(self.role_change(RoleAction::Alter(name, specified.options)))
    }

    fn alter_role_settings(&self, alter: &protobuf::AlterRoleSetStmt) -> Result<Body> {
        let name = alter.role.as_ref().map(|role| self.role_name(role)).transpose()?;
        name.iter().try_for_each(|it| check_systems(it))?;
        if !alter.database.is_empty() {
            key::known_role(self, alter.role.as_ref())?;
            return self.set_in_database(&alter.database, name, alter.setstmt.as_ref());
        }
        let name = name.ok_or_else(|| Error::unsupported("ALTER ROLE ALL"))?;
        Ok(self.role_change(RoleAction::Set(name, self.initial_setting(alter.setstmt.as_ref())?)))
    }

    /// The name and the value of a setting that sessions begin with; `None` for RESET ALL.
    pub(super) fn initial_setting(
        &self,
        set: Option<&protobuf::VariableSetStmt>,
    ) -> Result<Option<(String, Option<String>)>> {
        let set = set.expect("the statement has SET");
        let setting = set.name.to_ascii_lowercase();
        let value = match set.kind() {
            VariableSetKind::VarResetAll => return Ok(None),
            VariableSetKind::VarReset | VariableSetKind::VarSetDefault => None,
            VariableSetKind::VarSetValue => Some(setting_words(set, &setting)?.join(", ")),
            _ => return Err(Error::unsupported("SET .. FROM CURRENT for a role or a database")),
        };
        // Report an unknown setting or an invalid value now, not at the next login.
        self.context.settings.check_for_role(&setting, value.as_deref())?;
        Ok(Some((setting, value)))
    }

    pub(super) fn rename_role(&self, rename: &protobuf::RenameStmt) -> Body {
        let names = [rename.subname.clone(), rename.newname.clone()];
        self.role_change(RoleAction::Rename(names))
    }

    pub(super) fn comment_on_role(&self, name: &str, text: Option<String>) -> Body {
        self.role_change(RoleAction::Comment(name.to_owned(), text))
    }

    fn drop_roles(&self, drop: &protobuf::DropRoleStmt) -> Result<Body> {
        let mut names = Vec::with_capacity(drop.roles.len());
        for role in &drop.roles {
            let Some(Node::RoleSpec(role)) = inner(Some(role)) else { continue };
            if role.roletype() != RoleSpecType::RolespecCstring {
                let message = "cannot use special role specifier in DROP ROLE";
                return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
            }
            names.push(role.rolename.clone());
        }
        Ok(self.role_change(RoleAction::Drop { names, if_exists: drop.missing_ok }))
    }

    fn grant_roles(&self, grant: &protobuf::GrantRoleStmt) -> Result<Body> {
        // GRANTED BY is only checked, since `pg_dumpall` writes it. The caller is the grantor.
        key::known_role(self, grant.grantor.as_ref())?;
        let mut is_admin = false;
        for option in &grant.opt {
            let Some(Node::DefElem(option)) = inner(Some(option)) else { continue };
            if option.defname != "admin" {
                let what = format!("{} of a membership", option.defname.to_uppercase());
                return Err(Error::unsupported(what));
            }
            // In REVOKE ADMIN OPTION FOR, the option's value is false.
            is_admin = !grant.is_grant || flag(option);
        }
        let mut roles = Vec::with_capacity(grant.granted_roles.len());
        for role in &grant.granted_roles {
            let Some(Node::AccessPriv(role)) = inner(Some(role)) else { continue };
            if !role.cols.is_empty() {
                let message = "column names cannot be included in GRANT/REVOKE ROLE";
                return Err(Error::new(sqlstate::INVALID_GRANT_OPERATION, message));
            }
            roles.push(role.priv_name.clone());
        }
        let members = self.role_names(&grant.grantee_roles)?;
        let (revokes, is_alter) = (!grant.is_grant, false);
        Ok(self.role_change(RoleAction::Grant { roles, members, is_admin, revokes, is_alter }))
    }

    fn role_options(&mut self, options: &[protobuf::Node]) -> Result<Specified> {
        let mut specified = Specified::default();
        for option in options {
            let Some(Node::DefElem(option)) = inner(Some(option)) else { continue };
            if specified.seen.contains(&option.defname) {
                let message = "conflicting or redundant options";
                return Err(self.error(sqlstate::SYNTAX_ERROR, option.location, message));
            }
            specified.seen.push(option.defname.clone());
            self.role_option(option, &mut specified)?;
        }
        Ok(specified)
    }

    fn role_option(&mut self, option: &DefElem, specified: &mut Specified) -> Result<()> {
        let names = || match inner(option.arg.as_deref()) {
            Some(Node::List(list)) => self.role_names(&list.items),
            _ => Ok(Vec::new()),
        };
        let attribute = match option.defname.as_str() {
            "superuser" => Attribute::Superuser,
            "inherit" => Attribute::Inherit,
            "createrole" => Attribute::CreateRole,
            "createdb" => Attribute::CreateDb,
            "canlogin" => Attribute::Login,
            "isreplication" => Attribute::Replication,
            "bypassrls" => Attribute::BypassRls,
            "connectionlimit" => {
                let limit = match inner(option.arg.as_deref()) {
                    Some(Node::Integer(limit)) => limit.ival,
                    _ => 0,
                };
                if limit < -1 {
                    let message = format!("invalid connection limit: {limit}");
                    return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
                }
                specified.options.connection_limit = Some(limit);
                return Ok(());
            }
            "validUntil" => {
                specified.options.valid_until =
                    Some(self.instant(text_of(option).unwrap_or_default())?);
                return Ok(());
            }
            "password" => {
                // The statement contains a password, so neither its plan nor its text may be
                // cached.
                self.dependencies.is_single_use = true;
                specified.options.password = Some(match text_of(option) {
                    None => Password::None,
                    // An empty password also clears it, with a notice.
                    Some("") => Password::Kept(String::new()),
                    Some(text) if is_md5(text) => {
                        return Err(Error::unsupported("a password that was hashed with MD5")
                            .with_hint("Give the plain password; it is stored as SCRAM-SHA-256."));
                    }
                    Some(text) => Password::Plaintext(text.to_owned()),
                });
                return Ok(());
            }
            "addroleto" => {
                specified.member_of = names()?;
                return Ok(());
            }
            "rolemembers" => {
                specified.members = names()?;
                return Ok(());
            }
            "adminmembers" => {
                specified.admins = names()?;
                return Ok(());
            }
            other => return Err(Error::unsupported(format!("{} of a role", other.to_uppercase()))),
        };
        let of =
            if flag(option) { &mut specified.options.given } else { &mut specified.options.taken };
        *of |= attribute as u8;
        Ok(())
    }

    /// Parses a `timestamptz` into microseconds since 2000-01-01 UTC.
    fn instant(&self, text: &str) -> Result<i64> {
        match format::read_text(TypeId::TIMESTAMPTZ, NO_TYPMOD, text, self.context.eval)? {
            Datum::TimestampTz(instant) => Ok(instant),
            other => unreachable!("an instant was read, not {other:?}"),
        }
    }
}

/// # Errors
/// `42939` for a reserved role.
fn check_systems(name: &str) -> Result<()> {
    if !name.starts_with("pg_") {
        return Ok(());
    }
    Err(Error::new(sqlstate::RESERVED_NAME, format!("role name \"{name}\" is reserved"))
        .with_detail("Cannot alter reserved roles."))
}

fn text_of(option: &DefElem) -> Option<&str> {
    match inner(option.arg.as_deref()) {
        Some(Node::String(text)) => Some(&text.sval),
        _ => None,
    }
}

fn flag(option: &DefElem) -> bool {
    match inner(option.arg.as_deref()) {
        Some(Node::Boolean(flag)) => flag.boolval,
        Some(Node::Integer(flag)) => flag.ival != 0,
        Some(Node::String(flag)) => matches!(flag.sval.as_str(), "true" | "on" | "option"),
        _ => true,
    }
}

/// Whether a text looks like an MD5 password hash from older PostgreSQL versions.
fn is_md5(text: &str) -> bool {
    let digits = text.strip_prefix("md5").filter(|digits| digits.len() == 32);
    digits.is_some_and(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()))
}
