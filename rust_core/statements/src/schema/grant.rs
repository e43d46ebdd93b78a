//! GRANT and REVOKE of privileges on tables, sequences, schemas, databases and routines.

use phantom_query::catalog::{Access, CatalogSnapshot, PUBLIC_ROLE, Routine};
use phantom_types::Right;

use super::write::Out;
use super::{TableName, Written};

/// The kind of object that privileges are granted on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Granted {
    /// Tables, and sequences that are named with the TABLE syntax.
    Tables,
    /// Sequences.
    Sequences,
    /// Schemas.
    Schemas,
    /// Databases.
    Databases,
    /// Routines: procedures if true, functions if false, and otherwise both.
    Routines(Option<bool>),
}

impl Granted {
    fn name(self) -> &'static str {
        match self {
            Self::Tables => "table",
            Self::Sequences => "sequence",
            Self::Schemas => "schema",
            Self::Databases => "database",
            Self::Routines(_) => "function",
        }
    }

    /// The bitmask of all privileges on this kind of object.
    pub fn all(self) -> u16 {
        match self {
            Self::Tables => Right::OF_TABLES,
            Self::Sequences => Right::OF_SEQUENCES,
            Self::Schemas => Right::OF_SCHEMAS,
            Self::Databases => Right::OF_DATABASES,
            Self::Routines(_) => Right::Execute as u16,
        }
    }
}

/// GRANT or REVOKE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrantChange {
    /// The role that runs the statement.
    pub by: String,
    /// The kind of the objects.
    pub to: Granted,
    /// The objects.
    pub names: Vec<TableName>,
    /// The schemas of ALL .. IN SCHEMA, from which `names` was expanded.
    pub all_in: Vec<String>,
    /// The bitmask of the privileges; 0 means ALL.
    pub rights: u16,
    /// The grantees; an empty name is PUBLIC.
    pub grantees: Vec<String>,
    /// WITH GRANT OPTION, or GRANT OPTION FOR.
    pub is_option: bool,
    /// REVOKE.
    pub revokes: bool,
    /// CASCADE: also revokes the privileges that the grantees have passed on.
    pub cascades: bool,
}

impl GrantChange {
    /// All tables, sequences or routines of some schemas.
    pub fn all_of(catalog: &CatalogSnapshot, to: Granted, schemas: &[String]) -> Vec<TableName> {
        if let Granted::Routines(is_procedure) = to {
            let routines = catalog.all_routines().filter(|it| {
                is_procedure.is_none_or(|is| is == it.is_procedure) && schemas.contains(&it.schema)
            });
            return routines.map(|it| (Routine::names_of(&it.schema), it.unique_name())).collect();
        }
        let is_sequence = to == Granted::Sequences;
        let tables = catalog.tables().filter(|table| {
            table.sequence.is_some() == is_sequence && schemas.contains(&table.schema)
        });
        tables.map(|table| (table.schema.clone(), table.name.clone())).collect()
    }

    /// Whether the grantees still exist, and ALL .. IN SCHEMA still expands to the same objects.
    pub(super) fn is_current(&self, catalog: &CatalogSnapshot) -> bool {
        let has_all = || Self::all_of(catalog, self.to, &self.all_in) == self.names;
        let named = self.grantees.iter().filter(|name| !name.is_empty());
        let is_there = |(place, name): &TableName| catalog.routine_named(place, name).is_some();
        (self.all_in.is_empty() || has_all())
            && (!matches!(self.to, Granted::Routines(_)) || self.names.iter().all(is_there))
            && named.into_iter().all(|name| catalog.role(name).is_some())
    }

    /// Writes [`grant`, kind, names, privileges, grantees, option, revoke, cascade, role, the roles
    /// whose privileges it has, each object's ACL].
    pub(super) fn write(&self, catalog: &CatalogSnapshot, out: &mut Out<'_>) -> Written {
        let oid = |name: &str| catalog.role(name).map_or(PUBLIC_ROLE, |role| role.oid);
        let by = oid(&self.by);
        out.array(11)?.str("grant")?.str(self.to.name())?.array(self.names.len() as u64)?;
        for (_, name) in &self.names {
            out.str(name)?;
        }
        out.u16(self.rights)?.array(self.grantees.len() as u64)?;
        for name in &self.grantees {
            out.u32(oid(name))?;
        }
        out.bool(self.is_option)?.bool(self.revokes)?.bool(self.cascades)?.u32(by)?;
        let owners = self.names.iter().map(|name| self.access(catalog, name).owner);
        let grantors = self.names.iter().flat_map(|name| {
            self.access(catalog, name).grants(self.to.all()).into_iter().map(|it| it.grantee)
        });
        let mut roles: Vec<u32> = owners.chain(grantors).filter(|it| *it != PUBLIC_ROLE).collect();
        roles.sort_unstable();
        roles.dedup();
        roles.retain(|role| catalog.acts_for(by, *role));
        out.array(roles.len() as u64)?;
        for role in roles {
            out.u32(role)?;
        }
        out.array(self.names.len() as u64)?;
        self.names.iter().try_for_each(|name| out.encode(self.access(catalog, name)).map(drop))
    }

    fn access(&self, catalog: &CatalogSnapshot, (schema, name): &TableName) -> Access {
        match self.to {
            Granted::Schemas => catalog.access_of_schema(name),
            Granted::Databases => {
                catalog.database_named(name).map(|it| it.granted_access()).unwrap_or_default()
            }
            Granted::Routines(_) => catalog
                .routine_named(schema, name)
                .map(|it| it.granted_access())
                .unwrap_or_default(),
            Granted::Tables | Granted::Sequences => {
                catalog.table(schema, name).map(|table| table.access.clone()).unwrap_or_default()
            }
        }
    }
}
