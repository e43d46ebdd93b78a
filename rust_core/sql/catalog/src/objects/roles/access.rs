//! Access control for an object: its owner and its granted privileges.
//!
//! Owners and superusers may do everything, and a role has the privileges of the roles that it
//! inherits from. Grants are stored and shown as in PostgreSQL.

use minicbor::{Decode, Encode};
use phantom_base::cbor::never_omitted;
use phantom_base::{Error, Result, sqlstate};
use phantom_types::Right;

use super::POSTGRES;
use super::Role;
use super::database::schema_shown;
use crate::objects::{CatalogSnapshot, NO_COLOCATION, Table};

/// The OID that stands for PUBLIC.
pub const PUBLIC_ROLE: u32 = 0;
/// The roles `pg_read_all_data` and `pg_write_all_data`.
const READS_ALL: u32 = 6181;
const WRITES_ALL: u32 = 6182;
/// The role `pg_database_owner`, of which the database's owner is an implicit member.
pub(super) const DATABASE_OWNER: u32 = 6171;

/// Privileges that one role has granted to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Grant {
    /// The role that holds the privileges; 0 is PUBLIC.
    #[n(0)]
    pub grantee: u32,
    /// The role that granted them.
    #[n(1)]
    pub grantor: u32,
    /// The privileges, as a mask of `Right`s.
    #[n(2)]
    pub rights: u16,
    /// The privileges that were granted WITH GRANT OPTION.
    #[n(3)]
    pub options: u16,
}

/// The owner of an object, and the privileges granted on it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Access {
    /// The OID of the owner.
    #[n(0)]
    pub owner: u32,
    /// The grants, including the owner's; `None` until the first GRANT or REVOKE.
    #[cbor(n(1), with = "never_omitted", has_nil)]
    pub grants: Option<Vec<Grant>>,
    /// The grants on single columns of a table, each with its column's number.
    #[n(2)]
    pub columns: Option<Vec<(u16, Grant)>>,
}

impl Default for Access {
    fn default() -> Self {
        Self::of(POSTGRES)
    }
}

impl Access {
    /// The access of a new object.
    pub fn of(owner: u32) -> Self {
        Self { owner, grants: None, columns: None }
    }

    /// The access of a built-in schema, as `initdb` sets it.
    pub fn of_known_schema(name: &str) -> Self {
        let owner = if name == "public" { DATABASE_OWNER } else { POSTGRES };
        let grant = |grantee, rights| Grant { grantee, grantor: owner, rights, options: 0 };
        let grants = vec![grant(owner, Right::OF_SCHEMAS), grant(PUBLIC_ROLE, Right::Usage as u16)];
        Self { owner, grants: (name != "pg_toast").then_some(grants), columns: None }
    }

    /// The grants, which default to the privileges `all` for the owner.
    pub fn grants(&self, all: u16) -> Vec<Grant> {
        let owners = Grant { grantee: self.owner, grantor: self.owner, rights: all, options: 0 };
        self.grants.clone().unwrap_or_else(|| vec![owners])
    }

    /// The grants on the object and on its columns.
    pub fn all_grants(&self) -> impl Iterator<Item = &Grant> {
        self.grants.iter().flatten().chain(self.columns.iter().flatten().map(|(_, grant)| grant))
    }

    /// The access of a column. Its `grants` are `None` if there are none.
    #[must_use]
    pub fn of_column(&self, number: u16) -> Self {
        let own = self.columns.iter().flatten().filter(|(column, _)| *column == number);
        let grants: Vec<_> = own.map(|(_, grant)| *grant).collect();
        Self { grants: (!grants.is_empty()).then_some(grants), ..Self::of(self.owner) }
    }

    /// The grants in PostgreSQL's notation: `grantee=rights/grantor`.
    pub fn shown(&self, catalog: &CatalogSnapshot) -> Option<Vec<String>> {
        let name = |oid: u32| match catalog.role_by_oid(oid) {
            Some(role) => phantom_types::quoted(&role.name),
            None if oid == PUBLIC_ROLE => String::new(),
            None => oid.to_string(),
        };
        let shown = |grant: &Grant| {
            let letters = Right::letters(grant.rights, grant.options);
            format!("{}={letters}/{}", name(grant.grantee), name(grant.grantor))
        };
        Some(self.grants.as_ref()?.iter().map(shown).collect())
    }
}

/// The mask of all privileges that apply to a table or a sequence.
pub fn rights_to(table: &Table) -> u16 {
    if table.sequence.is_some() { Right::OF_SEQUENCES } else { Right::OF_TABLES }
}

impl CatalogSnapshot {
    /// Checks that a role has USAGE on the user-defined type with this OID, if there is one.
    ///
    /// # Errors
    /// `42501` if it has not.
    pub fn check_type_usage(&self, role: u32, oid: u32) -> Result<()> {
        let usage = Right::Usage as u16;
        match self.user_type_by_oid(oid) {
            Some(used) if self.rights_of(role, &used.granted_access(), usage) == 0 => {
                let message = format!("permission denied for type {}", self.type_name(used.ty()));
                Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message))
            }
            _ => Ok(()),
        }
    }

    /// The privileges of a role on an object. `all` is the mask of those that apply to the object.
    pub fn rights_of(&self, role: u32, access: &Access, all: u16) -> u16 {
        if self.is_superuser(role) {
            return all;
        }
        let roles = self.memberships(role, Role::inherits);
        let is_its =
            |grant: &&Grant| grant.grantee == PUBLIC_ROLE || roles.contains(&grant.grantee);
        let mut held =
            access.grants(all).iter().filter(is_its).fold(0, |of, grant| of | grant.rights);
        if roles.contains(&access.owner) || roles.contains(&Role::MAINTAIN) {
            held |= Right::Maintain as u16;
        }
        // These roles may use all schemas, but no sequence or type.
        let usage = if all == Right::OF_SCHEMAS { Right::Usage as u16 } else { 0 };
        if roles.contains(&READS_ALL) {
            held |= Right::Select as u16 | usage;
        }
        if roles.contains(&WRITES_ALL) {
            let writes = [Right::Insert, Right::Update, Right::Delete];
            held |= writes.into_iter().fold(usage, |of, right| of | right as u16);
        }
        held & all
    }

    /// The grants that apply to a role on a column, or else on any column. Those on the table are not included.
    pub fn column_grants_to(
        &self,
        role: u32,
        table: &Table,
        column: Option<u16>,
    ) -> impl Iterator<Item = Grant> {
        let roles = self.memberships(role, Role::inherits);
        let grants = table
            .access
            .columns
            .iter()
            .flatten()
            .filter(move |(number, _)| column.is_none_or(|attnum| attnum == *number));
        grants
            .map(|(_, grant)| *grant)
            .filter(move |grant| grant.grantee == PUBLIC_ROLE || roles.contains(&grant.grantee))
    }

    /// Whether a role has a privilege on a table or on one given column.
    pub fn has_column_right(&self, role: u32, table: &Table, column: u16, right: Right) -> bool {
        self.rights_of(role, &self.access_of(table), right as u16) != 0
            || self
                .column_grants_to(role, table, Some(column))
                .any(|grant| grant.rights & right as u16 != 0)
    }

    /// Whether a role may vacuum, analyse, reindex and refresh a table.
    pub fn may_maintain(&self, role: u32, table: &Table) -> bool {
        self.rights_of(role, &table.access, Right::Maintain as u16) != 0
    }

    /// The privileges on an object that a role may grant to others.
    pub fn options_of(&self, role: u32, access: &Access, all: u16) -> u16 {
        if self.acts_for(role, access.owner) {
            return all;
        }
        let roles = self.memberships(role, Role::inherits);
        let grants = access.grants(all);
        let own = grants.iter().filter(|grant| roles.contains(&grant.grantee));
        own.fold(0, |of, grant| of | grant.options)
    }

    /// Describes the ownerships and grants that prevent dropping a role, for the error's detail.
    pub fn held_by(&self, role: u32) -> Vec<String> {
        let how = |access: &Access| {
            if access.owner == role {
                return Some("owner of");
            }
            access
                .all_grants()
                .any(|grant| grant.grantee == role || grant.grantor == role)
                .then_some("privileges for")
        };
        let qualified = |schema: &str, name: &str| match schema_shown(schema) {
            "public" => name.to_owned(),
            schema => format!("{schema}.{name}"),
        };

        // Objects that the role owns or has privileges on.
        let schemas = self.schemas().filter_map(|(oid, name)| {
            Some((
                oid,
                format!("{} schema {}", how(&self.access_of_schema(name))?, schema_shown(name)),
            ))
        });
        let tables = self.tables().filter_map(|table| {
            let kind = table.kind();
            let name = qualified(&table.schema, &table.name);
            Some((table.oid, format!("{} {kind} {name}", how(&table.access)?)))
        });
        let types = self.user_types().filter_map(|of| {
            Some((of.oid, format!("{} type {}", how(&of.access)?, qualified(&of.schema, &of.name))))
        });
        let databases = self.databases().filter_map(|database| {
            Some((database.oid, format!("{} database {}", how(&database.access)?, database.name)))
        });
        let routines = self.all_routines().filter_map(|routine| {
            Some((
                routine.oid,
                format!("{} function {}", how(&routine.access)?, routine.signature(self)),
            ))
        });
        let objects = schemas.chain(tables).chain(types).chain(databases).chain(routines);
        let mut all: Vec<(u32, String)> = objects.collect();

        // Policies and default privileges that name the role.
        for table in self.tables() {
            for object in table.statistics.iter().filter(|object| object.owner == role) {
                let name = qualified(&object.schema, &object.name);
                all.push((object.oid, format!("owner of statistics object {name}")));
            }
            let policies =
                table.security.policies.iter().filter(|policy| policy.roles.contains(&role));
            all.extend(policies.map(|policy| {
                (policy.oid, format!("target of policy {} on table {}", policy.name, table.name))
            }));
        }
        for default in self.databases().flat_map(|database| &database.default_access) {
            let described = how(&default.access).zip(default.described(self));
            all.extend(
                described.map(|(how, description)| (default.oid, format!("{how} {description}"))),
            );
        }
        let collations = self.databases().flat_map(|database| &database.collations);
        for owned in collations.filter(|collation| collation.owner == role) {
            let name = owned.collation.name();
            all.push((owned.collation.oid(), format!("owner of collation {name}")));
        }
        let publications = self.databases().flat_map(|database| &database.publications);
        for owned in publications.filter(|publication| publication.owner == role) {
            all.push((owned.oid, format!("owner of publication {}", owned.name)));
        }

        // List them in the order of their OIDs.
        all.sort_unstable();
        all.into_iter().map(|(_, shown)| shown).collect()
    }

    /// The access of a table. PUBLIC may read the system relations, except those that PostgreSQL keeps from it.
    pub fn access_of(&self, table: &Table) -> Access {
        let is_shown = table.colocation == NO_COLOCATION
            && !matches!(
                &*table.name,
                "pg_authid"
                    | "pg_shadow"
                    | "pg_user_mapping"
                    | "pg_statistic_ext_data"
                    | "pg_ident_file_mappings"
                    | "pg_replication_origin_status"
            );
        let reads = Grant {
            grantee: PUBLIC_ROLE,
            grantor: POSTGRES,
            rights: Right::Select as u16,
            options: 0,
        };
        let grants = is_shown.then(|| vec![reads]);
        if is_shown {
            Access { owner: POSTGRES, grants, columns: None }
        } else {
            table.access.clone()
        }
    }

    /// The access of a schema.
    pub fn access_of_schema(&self, name: &str) -> Access {
        let stored = self.namespace(name).and_then(|schema| schema.access.clone());
        stored.unwrap_or_else(|| Access::of_known_schema(name))
    }
}
